"""The ownership file, which records what Pathmesh wrote on this host and outlives the node's database and keys.

A node that rejoins starts with an empty database, and a restored node with an old one. This file still identifies the managed
allow-list lines and drop-in contents. It is stored next to multipath's files, but multipathd does not read it. It is valid only on
the host that wrote it. A copy from another host, a damaged file and a file of another format version are ignored.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import msgspec

from store import atomic_file

OWNERSHIP_FORMAT = "pathmesh-written-1"
MAX_OWNERSHIP_BYTES = 8 * 1024 * 1024
"""The maximum valid file size. The record of the largest configuration needs a tenth of it."""


class OwnershipRecord(msgspec.Struct, frozen=True):
    """The managed items: the hash of each drop-in as last verified, and the map name of each managed allow-list line, by WWID.

    `number` increases with each change, in this file and in the database, so the higher number marks the newer record. `cluster`
    is the ID of the cluster whose configuration the files contain. It is unset if they mix several, or date from before 0.2.
    """

    number: int = 0
    files: Mapping[str, str] = {}
    lines: Mapping[str, str] = {}
    cluster: str | msgspec.UnsetType = msgspec.UNSET


class _File(msgspec.Struct, frozen=True):
    kind: str
    host: str
    sha256: str
    written: msgspec.Raw


@dataclass(frozen=True)
class OwnershipFile:
    """The ownership file at `path`, which belongs to the host that `machine_id` identifies (machine-id(5))."""

    path: Path
    machine_id: Path = Path("/etc/machine-id")

    def read(self) -> OwnershipRecord | None:
        """Return the record, or None if there is none that is valid on this host."""
        try:
            with self.path.open("rb") as file:
                return decode_ownership(file.read(MAX_OWNERSHIP_BYTES + 1), self._host())
        except OSError:
            return None

    def write(self, written: OwnershipRecord) -> None:
        """Durably replace the record, or remove the file if nothing is managed. Raise OSError on failure."""
        if written.files or written.lines:
            atomic_file.write(self.path, encode_ownership(written, self._host()))
        elif self.path.exists():
            self.path.unlink()
            atomic_file.sync_directory(self.path.parent)

    def _host(self) -> str:
        """Return a host identifier that does not reveal the machine ID, as machine-id(5) requires."""
        try:
            machine_id = self.machine_id.read_bytes().strip()
        except OSError:
            machine_id = b""
        return hashlib.sha256(b"pathmesh " + machine_id).hexdigest()[:32]


def encode_ownership(written: OwnershipRecord, host: str) -> bytes:
    """Return the contents of the file for a record."""
    content = msgspec.json.encode(written, order="deterministic")
    return msgspec.json.encode(_File(OWNERSHIP_FORMAT, host, _checksum(host, content), msgspec.Raw(content))) + b"\n"


@lru_cache(maxsize=1)
def decode_ownership(data: bytes, host: str) -> OwnershipRecord | None:
    """Decode the output of `encode_ownership`. Return None for another host's file or any invalid data."""
    try:
        file = msgspec.json.decode(data[: MAX_OWNERSHIP_BYTES + 1], type=_File)
        expected = (OWNERSHIP_FORMAT, host, _checksum(host, bytes(file.written)))
        if len(data) > MAX_OWNERSHIP_BYTES or (file.kind, file.host, file.sha256) != expected:
            return None
        return msgspec.json.decode(file.written, type=OwnershipRecord)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def _checksum(host: str, content: bytes) -> str:
    return hashlib.sha256(host.encode() + b"\n" + content).hexdigest()
