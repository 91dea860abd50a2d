"""Generator of the table of wire messages in `docs/internals/protocol.md`."""

import inspect
import re

from gossip.wire.codec import size_limit
from gossip.wire.messages import MESSAGE_TYPES, WireMessage, class_name


def message_table() -> str:
    """Return the message table as Markdown."""
    lines = ["| class | name | meaning | fields | answered by | maximum KiB |", "|--|--|--|--|--|--|"]
    return "\n".join([*lines, *map(_message, MESSAGE_TYPES.values())]) + "\n"


def _message(kind: type[WireMessage]) -> str:
    text = " ".join((inspect.getdoc(kind) or "").split())
    summary = re.split(r"(?<=[.?]) ", text)[0].removesuffix(".")
    fields = ", ".join(f"`{field}`" for field in kind.__struct_fields__)
    return f"| {kind.CLASS} | {class_name(kind)} | {summary} | {fields} | {kind.ANSWER} | {size_limit(kind) // 1024:,} |"


def replace_message_table(text: str) -> str:
    """Return the text of `docs/internals/protocol.md` with its message table regenerated."""
    before, start, rest = text.partition("| class |")
    _, end, after = rest.partition("\n\n")
    assert start and end, "docs/internals/protocol.md has no table of messages"
    return f"{before}{message_table()}\n{after}"
