"""The file of a backup: MessagePack values, one after the other.

They are the text `pathmesh-backup`, the number of the format, the label, the key files by name, `[table, {column: value}]` for each row,
nil, and the SHA-256 of all bytes before it. The first two and the last stay so in every format. One row is in memory at a time.
"""

import hashlib
import os
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import IO, Any

import msgpack
import msgspec

from agent.statedir.key_change import KEY_FILES
from store.database.export import Row
from store.database.schema import REVISION
from store.errors import UsageError
from store.limits import limit

FORMAT = 1
_KIND = "pathmesh-backup"
_SUM_BYTES = 34
_READ_BYTES = 64 * 1024


class Label(msgspec.Struct, frozen=True):
    """Whose backup it is, when it was made (RFC 3339) and by which version; `revision` is the schema of its rows."""

    node: str
    cluster: str
    made: str
    version: str
    revision: str


def packed(label: Label, keys: Mapping[str, bytes], rows: Iterable[Row]) -> Iterator[bytes]:
    """The file, piece by piece. ValueError for a row that could not be read again."""
    packer, checksum = msgpack.Packer(), hashlib.sha256()
    for value in chain((_KIND, FORMAT, msgspec.structs.asdict(label), dict(keys)), rows, (None,)):
        piece = packer.pack(value)
        if len(piece) > limit("backup_row_bytes"):
            raise ValueError(f"a row has {len(piece):,} bytes, more than {limit('backup_row_bytes'):,}")
        checksum.update(piece)
        yield piece
    yield packer.pack(checksum.digest())


def unpacked(file: IO[bytes]) -> tuple[Label, dict[str, bytes], Iterator[Row]]:
    """Label, keys and rows of a file that was found whole. UsageError: `not-a-backup`, `backup-damaged`, `backup-newer`."""
    _check(file)
    file.seek(0)
    values = msgpack.Unpacker(file, read_size=_READ_BYTES, max_buffer_size=limit("backup_row_bytes"), max_array_len=64, max_map_len=64)

    def take(kind: Any) -> Any:
        try:
            return msgspec.convert(values.unpack(), kind)
        except (msgpack.UnpackException, msgspec.ValidationError, ValueError):
            raise damaged(file.name, f"what stands before byte {values.tell():,} cannot be read") from None

    take(str)
    if (number := take(int)) > FORMAT:
        raise _newer(file.name, f"format {number}, this version reads up to {FORMAT}")
    label, keys = take(Label), take(dict[str, bytes])
    if label.revision > REVISION:
        raise _newer(file.name, f"schema {label.revision} (pathmesh {label.version}), this version reads up to {REVISION}")
    if not keys.keys() <= set(KEY_FILES):
        raise damaged(file.name, "it has a file that is no key")
    return label, keys, iter(lambda: take(Row | None), None)


def _check(file: IO[bytes]) -> None:
    beginning = msgpack.Packer().pack(_KIND)
    if not beginning.startswith(file.read(len(beginning))):
        raise UsageError(f"{file.name}: not a backup", code="not-a-backup", hint="name a file that `pathmesh backup` wrote, unpacked")
    size = file.seek(0, os.SEEK_END)
    file.seek(0)
    checksum = hashlib.sha256()
    for left in range(size - _SUM_BYTES, 0, -_READ_BYTES):
        checksum.update(file.read(min(left, _READ_BYTES)))
    if file.read(_SUM_BYTES) != msgpack.Packer().pack(checksum.digest()):
        raise damaged(file.name, f"its {size:,} bytes do not end with their checksum")


def damaged(file: object, why: str) -> UsageError:
    """The error for a backup that cannot be used."""
    message = f"{file}: cut off or damaged: {why}; nothing was changed"
    return UsageError(message, code="backup-damaged", hint="copy it again, or take another backup")


def _newer(file: object, what: str) -> UsageError:
    return UsageError(f"{file}: the backup has {what}; nothing was changed", code="backup-newer", hint="upgrade pathmesh first")
