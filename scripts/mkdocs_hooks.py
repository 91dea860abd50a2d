"""MkDocs hooks that give headings the same anchors as GitHub does, so that one link works in both places.

Python-Markdown's own anchors differ: it collapses repeated dashes, drops non-ASCII letters, and numbers duplicates with `_1`.
"""

import re
from typing import Any


class GitHubAnchors:
    """The anchors of one page's headings."""

    def __init__(self) -> None:
        self._used: set[str] = set()

    def __call__(self, heading: str, separator: str) -> str:
        """Return the anchor of the next heading. The signature is that of the `slugify` option of the `toc` extension."""
        anchor = base = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)
        duplicates = 0
        while anchor in self._used:
            duplicates += 1
            anchor = f"{base}{separator}{duplicates}"
        self._used.add(anchor)
        return anchor


def on_page_markdown(markdown: str, *, config: Any, **_: object) -> str:
    """Start a new set of anchors. MkDocs calls this before it renders each page."""
    config.mdx_configs.setdefault("toc", {})["slugify"] = GitHubAnchors()
    return markdown
