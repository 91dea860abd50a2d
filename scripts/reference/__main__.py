"""Command that writes the generated reference pages."""

from collections.abc import Callable, Mapping
from pathlib import Path

from scripts.reference import api, codes, commands, diagnosis, dump, limits, messages, options, settings

ROOT = Path(__file__).parents[2]

DOCUMENTS: Mapping[str, Callable[[], str]] = {
    "docs/reference/api.md": api.reference,
    "docs/reference/codes.md": codes.reference,
    "docs/reference/commands.md": commands.reference,
    "docs/reference/dump.schema.json": dump.reference,
    "docs/reference/limits.md": limits.reference,
    "docs/internals/limits.md": limits.internal_reference,
    "docs/reference/options.md": options.reference,
    "docs/internals/protocol.md": lambda: messages.replace_message_table((ROOT / "docs/internals/protocol.md").read_text(encoding="utf-8")),
    "docs/reference/settings.md": settings.reference,
    "docs/reference/situations.md": diagnosis.reference,
    "packaging/pathmesh.toml.example": settings.example,
}
"""The function that generates each file's content."""

if __name__ == "__main__":
    for name, text in DOCUMENTS.items():
        (ROOT / name).write_text(text(), encoding="utf-8")
