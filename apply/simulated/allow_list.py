"""The simulated daemon's access to the `wwids` file, which lists the LUNs that may become maps."""

import fcntl
import os
from collections.abc import Iterable
from pathlib import Path

WWIDS_HEADER = (
    b"# Multipath wwids, Version : 1.0\n"
    b"# NOTE: This file is automatically maintained by multipath and multipathd.\n"
    b"# You should not need to edit this file in normal circumstances.\n"
    b"#\n"
    b"# Valid WWIDs:\n"
)


def parse_wwids(content: bytes) -> frozenset[str]:
    """Return the WWID between the first two slashes of each line that starts with a slash. All other lines are ignored."""
    wwids = set()
    for line in content.split(b"\n"):
        parts = line.split(b"/", 2)
        if len(parts) == 3 and not parts[0]:
            wwids.add(parts[1].decode("utf-8", "surrogateescape"))
    return frozenset(wwids)


def read_allowed_wwids(file: Path) -> frozenset[str]:
    """Return the allowed WWIDs. A missing or unreadable file allows none."""
    try:
        return parse_wwids(file.read_bytes())
    except OSError:
        return frozenset()


def append_wwids(file: Path, wwids: Iterable[str]) -> bool:
    """Add a line for each missing WWID while holding the file's fcntl write lock. A new or empty file also gets the header.

    Return False if another process holds the lock or the file cannot be written. Nothing was changed then, and the caller retries
    later. The real daemon waits up to 30 seconds for the lock, which would block an event loop.
    """
    try:
        with os.fdopen(os.open(file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600), "r+b") as stream:
            fcntl.lockf(stream, fcntl.LOCK_EX | fcntl.LOCK_NB)
            content = stream.read()
            present = parse_wwids(content)
            new = b"" if content else WWIDS_HEADER
            new += b"".join(f"/{w}/\n".encode("utf-8", "surrogateescape") for w in dict.fromkeys(wwids) if w not in present)
            if new:
                stream.write(b"\n" + new if content and not content.endswith(b"\n") else new)
                stream.flush()
                os.fsync(stream.fileno())
    except OSError:
        return False
    return True
