"""Operations on the database's files that bypass SQLite: locking the directory, preallocating the WAL, disk checks and quarantine."""

import errno
import fcntl
import os
import re
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import IO

from store.codes.node_lifecycle import ALREADY_RUNNING, DATABASE_FAILED, DATABASE_READ_ONLY, DISK_FULL, STATE_DIR
from store.errors import UnavailableError

MAX_QUARANTINED = 3
"""How many damaged databases are kept."""
_FILE_SUFFIXES = ("", "-wal", "-shm")
_QUARANTINE_SUFFIX = re.compile(r"\.damaged-(\d+)")
_READ_BYTES = 1024 * 1024
_TEST_WRITE_BYTES = 64 * 1024
"""Enough for the files that a start creates, of which SQLite's -shm file takes 32 KiB."""


def database_exists(database: Path) -> bool:
    """Return whether the file exists. Raises UnavailableError for a disk error, which `Path.exists` can take for a missing file."""
    try:
        database.stat()
    except (FileNotFoundError, NotADirectoryError):
        return False
    except OSError as error:
        raise _read_error(database, error) from None
    return True


def require_readable(database: Path) -> None:
    """Read a database and its journal completely. Raises UnavailableError (`database-failed`) if the disk returns an error.

    SQLite reports EIO as corruption. A file is therefore damaged only if this read works and a new connection finds the damage again.
    Close all connections first, because closing any descriptor of a file releases this process's locks on it.
    """
    for suffix in ("", "-wal", "-journal"):
        path = database.with_name(database.name + suffix)
        try:
            with suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
                while os.read(file.fileno(), _READ_BYTES):
                    pass
        except OSError as error:
            raise _read_error(path, error) from None


def _read_error(path: Path, error: OSError) -> UnavailableError:
    hint = "Keep the file, which may be intact. Check its disk, and look for I/O errors with `journalctl -k` on this host"
    return UnavailableError(f"{path}: cannot be read: {error.strerror}", code=DATABASE_FAILED, hint=hint)


def unwritable_disk_error(database: Path) -> UnavailableError | None:
    """Return the error if the database's file system is full or read-only. This call blocks, and leaves no file behind.

    Only a write can tell: SQLite may report both as "disk I/O error", and ext4 can refuse writes after an error but stay mounted `rw`.
    """
    try:
        with tempfile.TemporaryFile(dir=database.parent) as file:
            file.write(bytes(_TEST_WRITE_BYTES))
    except OSError as error:
        if error.errno == errno.EROFS:
            return UnavailableError(f"{database}: the file system is read-only", code=DATABASE_READ_ONLY)
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            return UnavailableError(f"{database}: the disk is full", code=DISK_FULL)
    return None


def quarantine_database(database: Path, reason: str) -> Path:
    """Move a closed database and its journal to `<name>.damaged-<n>` to keep it for inspection. Return that path.

    `reason` is written to a `.why` file next to it. The oldest copies beyond `MAX_QUARANTINED` are deleted. Raises UnavailableError
    (`state-dir`) if the directory cannot be changed.
    """
    existing = {
        int(match[1]): path
        for path in database.parent.glob(f"{database.name}.damaged-*")
        if (match := _QUARANTINE_SUFFIX.fullmatch(path.suffix))
    }
    target = database.with_name(f"{database.name}.damaged-{max(existing, default=0) + 1}")
    try:
        for number in sorted(existing, reverse=True)[MAX_QUARANTINED - 1 :]:
            for suffix in (*_FILE_SUFFIXES, ".why"):
                existing[number].with_name(existing[number].name + suffix).unlink(missing_ok=True)
        for suffix in _FILE_SUFFIXES:
            with suppress(FileNotFoundError):
                database.with_name(database.name + suffix).replace(target.with_name(target.name + suffix))
        target.with_name(target.name + ".why").write_text(reason + "\n", encoding="utf-8")
    except OSError as error:
        raise UnavailableError(f"{database}: cannot move the damaged file: {error.strerror}", code=STATE_DIR) from None
    return target


ZERO_PAGE = bytes(4096)
WAL_PAGES = 1024
"""The preallocated size in pages, slightly more than SQLite writes between WAL checkpoints."""
MIN_FREE_BYTES = 256 * 1024 * 1024
"""Preallocation is skipped if the disk has less free space than this."""


def preallocate(database: Path) -> None:
    """Extend the WAL to its full size if the disk has space.

    A commit that extends the file must also wait for the file system's journal. SQLite reuses the file from its beginning after
    each WAL checkpoint, but deletes it on a clean shutdown. Zeros are not valid frames, so SQLite ignores the padding
    (sqlite.org/fileformat.html, 4.1).

    The caller holds the write lock. Closing the file here is safe, because SQLite holds no lock on the WAL file itself.
    """
    with suppress(OSError), Path(f"{database}-wal").open("r+b", buffering=0) as log:
        if shutil.disk_usage(database).free >= MIN_FREE_BYTES:
            for _ in range(log.seek(0, os.SEEK_END) // len(ZERO_PAGE), WAL_PAGES):
                # Write page by page. The kernel would cache one large write in large chunks and process a whole chunk at every commit.
                log.write(ZERO_PAGE)
            os.fdatasync(log)


def lock_directory(state_dir: Path) -> IO[bytes]:
    """Lock the state directory until the returned file is closed. Raises UnavailableError if that fails."""
    try:
        state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = (state_dir / "lock").open("ab")
    except OSError as error:
        raise UnavailableError(f"{state_dir}: cannot be used as the state directory: {error.strerror}", code=STATE_DIR) from None
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        lock.close()
        raise UnavailableError(f"{state_dir}: another pathmesh process uses this directory", code=ALREADY_RUNNING) from None
    return lock
