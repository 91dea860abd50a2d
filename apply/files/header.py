"""The header of each managed file: a marker, the configuration digest, and a checksum. This module does no I/O.

The digest identifies the configuration and survives a manual edit of the file. The checksum covers all the rest of the file, so a
valid checksum shows that Pathmesh wrote the file even if no record of it remains. Files from older versions have no checksum until
their content changes.
"""

import hashlib
import re

MARKER = "# Written by pathmesh."
SCHEMA_REVISION = 1
_FIRST = f"{MARKER} Do not edit: change the cluster's configuration instead, with 'pathmesh'.\n# schema {SCHEMA_REVISION}\n"
_CHECKSUM = re.compile(rb"^# sha256 ([0-9a-f]{64})\n(?=\n)", re.MULTILINE)


def headed(text: str, digest: str = "") -> bytes:
    """Return `text` with a header. Pass the configuration's `digest` if the text is derived from the configuration."""
    return _sealed((_FIRST + (f"# digest {digest}\n" if digest else "")).encode(), text.encode())


def is_ours(content: bytes) -> bool:
    """Return whether a file begins with Pathmesh's marker."""
    return content.startswith(MARKER.encode())


def is_intact(content: bytes) -> bool:
    """Return whether a file is exactly as Pathmesh wrote it. A file without a checksum is not considered intact."""
    head, blank, text = content.partition(b"\n\n")
    checksum = _CHECKSUM.search(head + blank)
    return is_ours(content) and checksum is not None and _sealed(head[: checksum.start()], text) == content


def body(content: bytes) -> bytes:
    """Return a managed file without its header. Any other file is returned unchanged."""
    return content.partition(b"\n\n")[2] if is_ours(content) else content


def with_body(content: bytes, text: str) -> bytes:
    """Return a managed file with its body replaced by `text`, and its checksum, if it has one, updated."""
    head = content.partition(b"\n\n")[0] + b"\n\n"
    checksum = _CHECKSUM.search(head)
    return _sealed(head[: checksum.start()], text.encode()) if checksum else head + text.encode()


def _sealed(lines: bytes, text: bytes) -> bytes:
    return lines + b"# sha256 " + hashlib.sha256(lines + b"\n" + text).hexdigest().encode() + b"\n\n" + text
