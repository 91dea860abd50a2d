"""Access to multipathd's allow-list file, which is always modified in place and under the lock that multipath-tools uses.

The tools may append at any time. They take an fcntl write lock and wait up to 30 s for it. Renaming a new file over the old one
would lose the lines that a waiting process appends, so this module never renames. Format and lock: libmultipath/wwids.c and file.c.

If a LUN already has a disabled line, that line is enabled instead of appending another.
"""

import asyncio
import errno
import fcntl
import os
import struct
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import TypeVar

from apply.files.allow_list import Addition, AllowList, active_lines
from store import atomic_file
from store.codes.host import WRITE_FAILED, WWIDS_READONLY
from store.errors import UnavailableError
from store.shell import shell_command
from store.threads import run_in_thread, run_uninterrupted

ALLOW_LIST_LOCK_SECONDS = 30.0
"""How long to wait for the lock, as the tools do."""
_POLL_SECONDS = 0.02
_FLOCK = struct.Struct("hhqqi0q")
"""struct flock, for an open file description (OFD) lock.

An OFD lock excludes the tools' lock like any other. Unlike a plain fcntl lock, it survives when another part of this process closes
the same file.
"""

_Result = TypeVar("_Result")


class WwidsError(UnavailableError):
    """The allow-list cannot be read, locked or written."""


class WwidsChanged(Exception):
    """The file changed since the caller read it. Nothing was written."""


def read_allow_list(path: Path) -> AllowList:
    """Return the current contents of the file. A missing file allows nothing."""
    try:
        return AllowList(path.read_bytes())
    except FileNotFoundError:
        return AllowList(b"")
    except OSError as error:
        raise _to_wwids_error(path, error) from error


async def append_to_allow_list(path: Path, before: AllowList, wwids: Collection[str], *, wait: float = ALLOW_LIST_LOCK_SECONDS) -> Addition:
    """Allow `wwids` in the file that `before` was read from, and return the addition once it is durable.

    A missing file is created with the tools' header and mode 0600. Raise WwidsChanged if another process has written since: the
    caller must read the file again and redetermine which lines it owns. Raise WwidsError on failure, after undoing a partial write
    if possible.
    """
    addition = before.addition(wwids)
    if addition:
        await _run_locked(path, wait, lambda fd: _append(fd, before.content, addition))
    return addition


async def truncate_allow_list(path: Path, before: AllowList, size: int, *, wait: float = ALLOW_LIST_LOCK_SECONDS) -> None:
    """Durably truncate the file that `before` was read from to `size` bytes. Raise the same errors as `append_to_allow_list`."""
    await _run_locked(path, wait, lambda fd: _truncate(fd, before.content, size))


async def disable(path: Path, wwids: Collection[str], *, wait: float = ALLOW_LIST_LOCK_SECONDS) -> frozenset[str]:
    """Durably disable the first active line of each of `wwids`, and return the WWIDs that had one. Raise WwidsError on failure.

    A second line for the same WWID is left alone. Someone else added it to keep the LUN allowed regardless of Pathmesh.
    """
    if not wwids or not await run_in_thread(path.exists):
        return frozenset()
    return await _run_locked(path, wait, lambda fd: _disable(fd, wwids))


def _append(fd: int, before: bytes, addition: Addition) -> None:
    """Enable existing lines first and append afterwards, so that the owner of a partially written line can still be determined."""
    if _content(fd) != before:
        raise WwidsChanged
    try:
        _mark(fd, addition.enable.values(), b"/")
        _write(fd, addition.payload, len(before))
        os.fsync(fd)
    except OSError:
        with suppress(OSError, WwidsChanged):
            _mark(fd, addition.enable.values(), b"#")
            part = _content(fd)[len(before) :]
            _truncate(fd, before + addition.payload[: len(part)], len(before))
        raise


def _truncate(fd: int, before: bytes, size: int) -> None:
    if _content(fd) != before:
        raise WwidsChanged
    os.ftruncate(fd, size)
    os.fsync(fd)


def _disable(fd: int, wwids: Collection[str]) -> frozenset[str]:
    first: dict[str, int] = {}
    for offset, wwid in active_lines(_content(fd)):
        if wwid in wwids:
            first.setdefault(wwid, offset)
    _mark(fd, first.values(), b"#")
    os.fsync(fd)
    return frozenset(first)


def _mark(fd: int, offsets: Iterable[int], mark: bytes) -> None:
    """Enable or disable lines by overwriting one byte each, so that no other content moves."""
    for offset in offsets:
        _write(fd, mark, offset)


def _content(fd: int) -> bytes:
    parts = []
    offset = 0
    while part := os.pread(fd, 1 << 20, offset):
        parts.append(part)
        offset += len(part)
    return b"".join(parts)


def _write(fd: int, data: bytes, offset: int) -> None:
    while data:
        written = os.pwrite(fd, data, offset)
        data, offset = data[written:], offset + written


async def _run_locked(path: Path, wait: float, work: Callable[[int], _Result]) -> _Result:
    """Run `work` on the open file in a thread, under the write lock. The wait for the lock is on the event loop and is cancellable."""
    try:
        is_new = not await run_in_thread(path.exists)
        with ExitStack() as stack:
            fd = await run_uninterrupted(_open, path, stack)
            async with _lock(path, fd, wait):
                result = await run_uninterrupted(work, fd)
            if is_new:
                await run_uninterrupted(atomic_file.sync_directory, path.parent)
            return result
    except OSError as error:
        raise _to_wwids_error(path, error) from error


def _open(path: Path, stack: ExitStack) -> int:
    """Open or create the file. `stack` closes it, also if the caller is cancelled before it gets the descriptor."""
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    stack.callback(os.close, fd)
    return fd


@asynccontextmanager
async def _lock(path: Path, fd: int, wait: float) -> AsyncIterator[None]:
    clock = asyncio.get_running_loop().time
    deadline = clock() + wait
    while not _try_lock(fd):
        if clock() >= deadline:
            raise WwidsError(
                f"{path}: another process has held the lock for more than {wait:g} s",
                code=WRITE_FAILED,
                hint=f"Run `{shell_command('fuser', '-v', path)}` to find the process. The usual cause is a stuck `multipath` command",
            )
        await asyncio.sleep(_POLL_SECONDS)
    try:
        yield
    finally:
        fcntl.fcntl(fd, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_UNLCK, os.SEEK_SET, 0, 0, 0))


def _try_lock(fd: int) -> bool:
    try:
        fcntl.fcntl(fd, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))
    except OSError as error:
        if error.errno not in (errno.EACCES, errno.EAGAIN):
            raise
        return False
    return True


def _to_wwids_error(path: Path, error: OSError) -> WwidsError:
    if error.errno in (errno.EROFS, errno.EACCES, errno.EPERM):
        return WwidsError(f"{path}: {error.strerror}", code=WWIDS_READONLY)
    return WwidsError(f"{path}: {error.strerror}", code=WRITE_FAILED, hint="Check the disk, and that the file is a regular file")
