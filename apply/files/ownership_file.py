"""What Pathmesh has written on this host, noted beside multipath's own files: it outlives the node's database and keys.

A node that joins again begins with an empty database, and one that was restored with an old one. This file still tells them which lines of
the allow-list are ours, and which bytes of a drop-in. multipathd does not read it. It counts on the host alone that wrote it: a copy on
another one, a damaged one or one of another version says nothing.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import msgspec

from store import atomic_file

KIND = "pathmesh-written-1"
MAX_BYTES = 8 * 1024 * 1024
"""A record of the largest configuration has a tenth of it; a longer file is none."""


class Written(msgspec.Struct, frozen=True):
    """What is ours: the hash of each drop-in as it was last verified, and our lines, WWID to the name of its map.

    `number` grows with each change, here and in the database: the greater one is the newer.
    """

    number: int = 0
    files: Mapping[str, str] = {}
    lines: Mapping[str, str] = {}


class _File(msgspec.Struct, frozen=True):
    kind: str
    host: str
    sha256: str
    written: msgspec.Raw


@dataclass(frozen=True)
class WrittenRecord:
    """The file at `path`, of the host that `machine_id` (machine-id(5)) names."""

    path: Path
    machine_id: Path = Path("/etc/machine-id")

    def read(self) -> Written | None:
        """What it says; None if there is none that counts here."""
        try:
            with self.path.open("rb") as file:
                return decode_written(file.read(MAX_BYTES + 1), self._host())
        except OSError:
            return None

    def write(self, written: Written) -> None:
        """Replace it, durably; where nothing is ours it goes. Raises OSError."""
        if written.files or written.lines:
            atomic_file.write(self.path, encode_written(written, self._host()))
        elif self.path.exists():
            self.path.unlink()
            atomic_file.sync_directory(self.path.parent)

    def _host(self) -> str:
        """A name of this host that does not tell its machine-id, as that page asks for."""
        try:
            found = self.machine_id.read_bytes().strip()
        except OSError:
            found = b""
        return hashlib.sha256(b"pathmesh " + found).hexdigest()[:32]


def encode_written(written: Written, host: str) -> bytes:
    """The bytes of the file."""
    content = msgspec.json.encode(written, order="deterministic")
    return msgspec.json.encode(_File(KIND, host, _sum(host, content), msgspec.Raw(content))) + b"\n"


@lru_cache(maxsize=1)
def decode_written(data: bytes, host: str) -> Written | None:
    """Read `encode_written`'s bytes; None for those of another host, and for anything else."""
    try:
        file = msgspec.json.decode(data[: MAX_BYTES + 1], type=_File)
        if len(data) > MAX_BYTES or (file.kind, file.host, file.sha256) != (KIND, host, _sum(host, bytes(file.written))):
            return None
        return msgspec.json.decode(file.written, type=Written)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def _sum(host: str, content: bytes) -> str:
    return hashlib.sha256(host.encode() + b"\n" + content).hexdigest()
