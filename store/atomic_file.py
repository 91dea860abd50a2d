"""Files of our own: whole or not there at all, and on the disk when a call returns, whatever happens to the machine.

What is written goes to `NAME.tmp` beside the file, is synced, and takes the file's name; then the directory is synced. A crash in between
leaves the former file, and perhaps a temporary one, which the next write replaces. All functions raise OSError; then too the former file
stands, unless only the last sync, that of the directory, failed.
"""

import contextlib
import errno
import os
from collections.abc import Callable, Iterator
from pathlib import Path

TEMPORARY_SUFFIX = ".tmp"


def write(path: Path, content: bytes, mode: int = 0o600, *, before_rename: Callable[[], None] = lambda: None) -> None:
    """Put `content` in place of whatever file `path` is, with exactly this `mode`."""
    with _temporary(path, content, mode) as temporary:
        before_rename()
        temporary.rename(path)
    sync_directory(path.parent)


def create(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Like `write`, for a file that must not be there yet; after an error it is not.

    FileExistsError, which names the path, if anything is there; that stays as it is.
    """
    with _temporary(path, content, mode) as temporary:
        try:
            path.hardlink_to(temporary)
        except FileExistsError:
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(path)) from None
        try:
            temporary.unlink()
            sync_directory(path.parent)
        except OSError:
            path.unlink()
            raise


def prepare(path: Path, content: bytes, mode: int) -> Path:
    """Write what is to take its place later by a rename, which needs no room; returns where it waits: `path` with the temporary suffix."""
    with _temporary(path, content, mode) as temporary:
        return temporary


def make_directory(directory: Path, mode: int) -> None:
    """Make the directory, and those above it, unless it is there."""
    if not directory.is_dir():
        directory.mkdir(mode=mode, parents=True, exist_ok=True)
        sync_directory(directory.parent)


def sync_directory(directory: Path) -> None:
    """Which names the directory has is on the disk."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def _temporary(path: Path, content: bytes, mode: int) -> Iterator[Path]:
    """The file under its temporary name, synced; removed again if it cannot be used, so that it takes no space of a full disk."""
    temporary = path.with_name(path.name + TEMPORARY_SUFFIX)
    temporary.unlink(missing_ok=True)
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fchmod(descriptor, mode)
            os.fsync(descriptor)
        yield temporary
    except OSError:
        with contextlib.suppress(OSError):
            temporary.unlink()
        raise
