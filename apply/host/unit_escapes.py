"""The escapes in the names of systemd's units (systemd-escape(1))."""

import re

_UNSAFE = re.compile(rb"^\.|[^A-Za-z0-9:_./]")
_ESCAPES = re.compile(r"(?:\\x[0-9a-f]{2})+")


def escape(name: bytes) -> str:
    """Return a part of a unit's name with systemd's escapes. Slashes remain."""
    return _UNSAFE.sub(lambda match: b"\\x%02x" % match[0][0], name).decode()


def unescape(text: str) -> str:
    """Return a text with its escapes undone. Each escape is one byte, so a run of them is decoded together."""
    return _ESCAPES.sub(lambda match: bytes.fromhex(match[0].replace("\\x", "")).decode("utf-8", "replace"), text)
