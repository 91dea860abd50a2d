"""The format of multipathd's allow-list file (`wwids`). This module does no I/O.

A line is `/WWID/`, starting in column 0. Anything after the second slash is ignored. `multipath -w` disables a line by replacing
its first slash with `#`. The tools never re-enable a line and append a new one instead. Source: libmultipath/wwids.c.
"""

import hashlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from sys import intern

WWIDS_FILE_HEADER = (
    b"# Multipath wwids, Version : 1.0\n"
    b"# NOTE: This file is automatically maintained by multipath and multipathd.\n"
    b"# You should not need to edit this file in normal circumstances.\n"
    b"#\n"
    b"# Valid WWIDs:\n"
)


@dataclass(frozen=True)
class Addition:
    """A change that allows more LUNs: the bytes to append, and the offsets by WWID of disabled lines to enable in place."""

    payload: bytes = b""
    enable: Mapping[str, int] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.payload or self.enable)


@dataclass(frozen=True)
class AllowList:
    """A snapshot of the file. `content` is empty if the file does not exist."""

    content: bytes

    @property
    def active(self) -> frozenset[str]:
        """The WWIDs that are allowed now."""
        return _active(self.content)

    @property
    def sha256(self) -> str:
        """SHA-256 of the bytes, in hex."""
        return hashlib.sha256(self.content).hexdigest()

    def addition(self, wwids: Collection[str]) -> Addition:
        """Return the change that allows `wwids`, skipping those that are already allowed.

        The first disabled line of a WWID is re-enabled, so that the file does not grow each time a LUN is added and removed. A line
        with text after the WWID is not reused, because it is someone's comment.
        """
        missing = set(wwids) - self.active
        if not missing:
            return Addition()
        enable = {
            wwid: offset
            for offset, wwid in reversed([*_lines(self.content, b"#")])
            if wwid in missing and self._has_only_wwid(offset, wwid)
        }
        new = sorted(missing - enable.keys())
        if not new:
            return Addition(b"", enable)
        start = WWIDS_FILE_HEADER if not self.content else b"" if self.content.endswith(b"\n") else b"\n"
        return Addition(start + b"".join(b"/%s/\n" % wwid.encode() for wwid in new), enable)

    def _has_only_wwid(self, offset: int, wwid: str) -> bool:
        end = offset + len(wwid.encode("utf-8", "surrogateescape")) + 2
        return self.content[end : end + 1] in (b"", b"\n")


@lru_cache(maxsize=1)
def _active(content: bytes) -> frozenset[str]:
    """Return the active WWIDs. The result is cached because an apply reads the file before each of its steps."""
    return frozenset(intern(wwid) for _, wwid in active_lines(content))


def active_lines(content: bytes) -> Iterator[tuple[int, str]]:
    """Yield the offset and WWID of each active line. Invalid UTF-8 is escaped, so it never equals a managed WWID."""
    return _lines(content, b"/")


def with_marks(content: bytes, offsets: Collection[int], mark: bytes) -> bytes:
    """Return the content with `mark` as the first byte of the lines at `offsets`. Offsets past the end are ignored."""
    changed = bytearray(content)
    for offset in offsets:
        if offset < len(changed):
            changed[offset : offset + 1] = mark
    return bytes(changed)


def _lines(content: bytes, mark: bytes) -> Iterator[tuple[int, str]]:
    offset = 0
    for line in content.split(b"\n"):
        wwid, slash, _ = line[1:].partition(b"/")
        if line.startswith(mark) and slash and wwid:
            yield offset, wwid.decode("utf-8", "surrogateescape")
        offset += len(line) + 1
