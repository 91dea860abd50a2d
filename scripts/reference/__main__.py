"""Command that writes the generated reference pages."""

from collections.abc import Callable, Mapping
from pathlib import Path

from scripts.reference import api, codes, commands, diagnosis, dump, limits, messages, options, settings

ROOT = Path(__file__).parents[2]

DOCUMENTS: Mapping[str, Callable[[], str]] = {
    "docs/api.md": api.reference,
    "docs/codes.md": codes.reference,
    "docs/commands.md": commands.reference,
    "docs/dump.schema.json": dump.reference,
    "docs/limits.md": limits.reference,
    "docs/options.md": options.reference,
    "docs/protocol.md": lambda: messages.replace_message_table((ROOT / "docs/protocol.md").read_text(encoding="utf-8")),
    "docs/settings.md": settings.reference,
    "docs/situations.md": diagnosis.reference,
    "packaging/pathmesh.toml.example": settings.example,
}
"""The function that generates each file's content."""

if __name__ == "__main__":
    for name, text in DOCUMENTS.items():
        (ROOT / name).write_text(text(), encoding="utf-8")
