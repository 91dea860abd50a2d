"""A cache of the canonical text of configuration documents, which serializes only the sections that changed."""

from bisect import bisect_left
from collections.abc import Sequence
from typing import NamedTuple

from store.document import Document, changed_keys, config_keys, config_rank
from store.section_config import write_section

TEXT_CACHE_SIZE = 2
"""The cache capacity: the current document, and the result of one proposed edit."""


class ConfigText(NamedTuple):
    """The canonical text of a document: its ordered keys, the section of each key, and the joined text."""

    document: Document
    keys: Sequence[str] = ()
    sections: Sequence[str] = ()
    joined: str = ""

    def span(self, key: str) -> slice:
        """Return the slice of a key's section. For an absent key, return the empty slice at its insertion point."""
        index = bisect_left(self.keys, config_rank(key), key=config_rank)
        return slice(index, index + (key in self.document))

    def updated_for(self, document: Document) -> "ConfigText":
        """Return the text of another document, reusing unchanged sections. Raises UsageError like `write`."""
        changed = config_keys(changed_keys(self.document, document))
        if not changed:
            return self._replace(document=document)
        written = {key: write_section(key, document[key]) for key in changed if key in document}
        keys, sections = [*self.keys], [*self.sections]
        for key in reversed(changed):
            span = self.span(key)
            keys[span], sections[span] = ([key], [written[key]]) if key in written else ([], [])
        return ConfigText(document, keys, sections, "".join(sections))


class ConfigTextCache:
    """A caching replacement for `write` that may be called from any thread. Documents must not be mutated afterwards."""

    def __init__(self) -> None:
        self._cache = [ConfigText({})]

    def __call__(self, document: Document) -> str:
        return self.by_section(document).joined

    def by_section(self, document: Document) -> ConfigText:
        """Return the text together with its sections."""
        cached = self._cache
        result = next((text for text in cached if text.document is document), None) or cached[0].updated_for(document)
        self._cache = [result, *(text for text in cached if text.sections is not result.sections)][:TEXT_CACHE_SIZE]
        return result
