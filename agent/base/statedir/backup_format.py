"""The backup file format, which is a sequence of MessagePack values.

The values are: the string `pathmesh-backup`, the format number, the label, the key files by name, `[table, {column: value}]` for
each row, nil, and the SHA-256 of all preceding bytes. The first two values and the last are the same in every format version. Only
one row is in memory at a time.
"""

import hashlib
import os
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import IO, Any

import msgpack
import msgspec

from agent.base.statedir.key_change import KEY_FILES
from store.database.export import TableRow
from store.database.schema import REVISION
from store.errors import UsageError
from store.limits import limit

BACKUP_FORMAT_VERSION = 1
_MAGIC = "pathmesh-backup"
_CHECKSUM_BYTES = 34
_READ_BYTES = 64 * 1024


class BackupLabel(msgspec.Struct, frozen=True):
    """The node that a backup belongs to, when it was made (RFC 3339) and by which version. `revision` is the database schema."""

    node: str
    cluster: str
    made: str
    version: str
    revision: str


def pack_backup(label: BackupLabel, keys: Mapping[str, bytes], rows: Iterable[TableRow]) -> Iterator[bytes]:
    """Yield the backup file in chunks. Raises ValueError for a row that is too large to be read back."""
    packer, checksum = msgpack.Packer(), hashlib.sha256()
    for value in chain((_MAGIC, BACKUP_FORMAT_VERSION, msgspec.structs.asdict(label), dict(keys)), rows, (None,)):
        chunk = packer.pack(value)
        if len(chunk) > limit("backup_row_bytes"):
            raise ValueError(f"a row has {len(chunk):,} bytes, more than {limit('backup_row_bytes'):,}")
        checksum.update(chunk)
        yield chunk
    yield packer.pack(checksum.digest())


def unpack_backup(file: IO[bytes]) -> tuple[BackupLabel, dict[str, bytes], Iterator[TableRow]]:
    """Verify the file's checksum and return its label, keys and rows.

    Raises UsageError: `not-a-backup`, `backup-damaged` or `backup-newer`.
    """
    _verify(file)
    file.seek(0)
    values = msgpack.Unpacker(file, read_size=_READ_BYTES, max_buffer_size=limit("backup_row_bytes"), max_array_len=64, max_map_len=64)

    def read_next(kind: Any) -> Any:
        try:
            return msgspec.convert(values.unpack(), kind)
        except (msgpack.UnpackException, msgspec.ValidationError, ValueError):
            raise damaged_backup_error(file.name, f"the data before byte {values.tell():,} cannot be read") from None

    read_next(str)
    if (number := read_next(int)) > BACKUP_FORMAT_VERSION:
        raise _too_new_error(file.name, f"format {number}, but this version supports up to {BACKUP_FORMAT_VERSION}")
    label, keys = read_next(BackupLabel), read_next(dict[str, bytes])
    if label.revision > REVISION:
        raise _too_new_error(file.name, f"schema {label.revision} (pathmesh {label.version}), but this version supports up to {REVISION}")
    if not keys.keys() <= set(KEY_FILES):
        raise damaged_backup_error(file.name, "it contains an unexpected file among the keys")
    return label, keys, iter(lambda: read_next(TableRow | None), None)


def _verify(file: IO[bytes]) -> None:
    magic = msgpack.Packer().pack(_MAGIC)
    if not magic.startswith(file.read(len(magic))):
        raise UsageError(f"{file.name}: not a backup", code="not-a-backup", hint="Specify an uncompressed file from `pathmesh backup`")
    size = file.seek(0, os.SEEK_END)
    file.seek(0)
    checksum = hashlib.sha256()
    for remaining in range(size - _CHECKSUM_BYTES, 0, -_READ_BYTES):
        checksum.update(file.read(min(remaining, _READ_BYTES)))
    if file.read(_CHECKSUM_BYTES) != msgpack.Packer().pack(checksum.digest()):
        raise damaged_backup_error(file.name, f"the checksum does not match its {size:,} bytes")


def damaged_backup_error(file: object, why: str) -> UsageError:
    """Return the error for a backup that cannot be used."""
    message = f"{file} is truncated or damaged: {why}; nothing was changed"
    return UsageError(message, code="backup-damaged", hint="Copy the file again, or use another backup")


def _too_new_error(file: object, detail: str) -> UsageError:
    return UsageError(f"{file}: the backup has {detail}; nothing was changed", code="backup-newer", hint="Upgrade Pathmesh first")
