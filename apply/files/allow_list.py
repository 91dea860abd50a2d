"""What multipathd's allow-list file says. Pure.

A line is `/WWID/` from column 0; anything after the second slash is ignored, and `multipath -w` disables a line by turning its first slash
into `#`. The tools never turn one back: they append. (libmultipath/wwids.c)
"""

import hashlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from sys import intern

HEADER = (
    b"# Multipath wwids, Version : 1.0\n"
    b"# NOTE: This file is automatically maintained by multipath and multipathd.\n"
    b"# You should not need to edit this file in normal circumstances.\n"
    b"#\n"
    b"# Valid WWIDs:\n"
)


@dataclass(frozen=True)
class Addition:
    """What allows more LUNs: the bytes to append, and disabled lines to enable in place, WWID to offset."""

    payload: bytes = b""
    enable: Mapping[str, int] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.payload or self.enable)


@dataclass(frozen=True)
class AllowList:
    """One reading of the file; `content` is its bytes, empty if it is absent."""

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
        """What allows `wwids`; those that are allowed already are left out.

        The first disabled line of a WWID is enabled, so that a file does not grow by a dead line each time a LUN comes and goes. Only one
        that holds nothing else: with more behind it, it is somebody's note.
        """
        missing = set(wwids) - self.active
        if not missing:
            return Addition()
        enable = {wwid: offset for offset, wwid in reversed([*_lines(self.content, b"#")]) if wwid in missing and self._bare(offset, wwid)}
        new = sorted(missing - enable.keys())
        if not new:
            return Addition(b"", enable)
        start = HEADER if not self.content else b"" if self.content.endswith(b"\n") else b"\n"
        return Addition(start + b"".join(b"/%s/\n" % wwid.encode() for wwid in new), enable)

    def _bare(self, offset: int, wwid: str) -> bool:
        end = offset + len(wwid.encode("utf-8", "surrogateescape")) + 2
        return self.content[end : end + 1] in (b"", b"\n")


@lru_cache(maxsize=1)
def _active(content: bytes) -> frozenset[str]:
    """An apply reads the file before each of its steps."""
    return frozenset(intern(wwid) for _, wwid in active_lines(content))


def active_lines(content: bytes) -> Iterator[tuple[int, str]]:
    """Offset and WWID of each active line. Bytes that are no UTF-8 stay distinguishable, so they never equal a managed WWID."""
    return _lines(content, b"/")


def with_marks(content: bytes, offsets: Collection[int], mark: bytes) -> bytes:
    """The content with this first byte in the lines at `offsets`; those beyond its end are left out."""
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
