"""The header of each managed file: a marker, the configuration digest, and a checksum. This module does no I/O.

The digest identifies the configuration and survives a manual edit of the file. The checksum covers all the rest of the file, so a
valid checksum shows that Pathmesh wrote the file even if no record of it remains. Files from older versions have no checksum until
their content changes.
"""

import hashlib
import re

MARKER = "# Written by pathmesh."
SCHEMA_REVISION = 1
_PREAMBLE = f"{MARKER} Do not edit: change the cluster's configuration instead, with 'pathmesh'.\n# schema {SCHEMA_REVISION}\n"
_CHECKSUM = re.compile(rb"^# sha256 ([0-9a-f]{64})\n(?=\n)", re.MULTILINE)


def with_header(text: str, digest: str = "") -> bytes:
    """Return `text` with a header. Pass the configuration's `digest` if the text is derived from the configuration."""
    return _with_checksum((_PREAMBLE + (f"# digest {digest}\n" if digest else "")).encode(), text.encode())


def has_marker(content: bytes) -> bool:
    """Return whether a file begins with Pathmesh's marker."""
    return content.startswith(MARKER.encode())


def is_intact(content: bytes) -> bool:
    """Return whether a file is exactly as Pathmesh wrote it. A file without a checksum is not considered intact."""
    head, blank, text = content.partition(b"\n\n")
    checksum = _CHECKSUM.search(head + blank)
    return has_marker(content) and checksum is not None and _with_checksum(head[: checksum.start()], text) == content


def strip_header(content: bytes) -> bytes:
    """Return a managed file without its header. Any other file is returned unchanged."""
    return content.partition(b"\n\n")[2] if has_marker(content) else content


def with_body(content: bytes, text: str) -> bytes:
    """Return a managed file with its body replaced by `text`, and its checksum, if it has one, updated."""
    head = content.partition(b"\n\n")[0] + b"\n\n"
    checksum = _CHECKSUM.search(head)
    return _with_checksum(head[: checksum.start()], text.encode()) if checksum else head + text.encode()


def _with_checksum(lines: bytes, text: bytes) -> bytes:
    return lines + b"# sha256 " + hashlib.sha256(lines + b"\n" + text).hexdigest().encode() + b"\n\n" + text
