"""Atomic, durable file writes: a file is complete or absent, and is on disk when the call returns.

Content is written to `NAME.tmp` in the same directory, synced and renamed. Then the directory is synced. A crash in between leaves
the previous file intact. It may also leave a temporary file, which the next write replaces.

All functions raise OSError on failure. The previous file is then still in place, unless only the final sync of the directory failed.
"""

import contextlib
import errno
import os
from collections.abc import Callable, Iterator
from pathlib import Path

TEMPORARY_SUFFIX = ".tmp"


def write(path: Path, content: bytes, mode: int = 0o600, *, before_rename: Callable[[], None] = lambda: None) -> None:
    """Atomically replace `path` with `content`, with exactly the given `mode`."""
    with _temporary(path, content, mode) as temporary:
        before_rename()
        temporary.rename(path)
    sync_directory(path.parent)


def create(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Atomically create a file that must not exist yet. A failed call leaves no new file behind.

    Raises FileExistsError, with the path, if the path already exists. The existing file is not changed.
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
    """Write `content` to the temporary file for `path` and return its path. The later rename needs no free disk space."""
    with _temporary(path, content, mode) as temporary:
        return temporary


def make_directory(directory: Path, mode: int) -> None:
    """Create the directory and its parents if they do not exist."""
    if not directory.is_dir():
        directory.mkdir(mode=mode, parents=True, exist_ok=True)
        sync_directory(directory.parent)


def sync_directory(directory: Path) -> None:
    """Flush the directory's entries to disk."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def _temporary(path: Path, content: bytes, mode: int) -> Iterator[Path]:
    """Write and sync the temporary file. It is removed on OSError, so that it uses no space on a full disk."""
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
