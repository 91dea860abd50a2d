"""The directory that contains all files of a demo.

A demo holds a lock on its claim file, which lists the entries that the next demo may remove:

    claim file   state of the demo                the next demo
    locked       starting, running or stopping    is refused
    not locked   killed                           removes the listed entries, unless there are others; with --keep, none are listed
    missing      ended, or failed                 is refused, unless the directory is empty
"""

import fcntl
import os
import shutil
import stat
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from agent.cli.running_demo import MARKER, short_path
from agent.demo.san import STATE_FILE
from store.errors import UsageError

CLAIM_FILE = "pathmesh-demo.lock"
_SHARED_FILES = (STATE_FILE, Path(STATE_FILE).with_suffix(".new").name, MARKER)
_HINT = "Specify a new directory with --dir, such as /tmp/demo"


@contextmanager
def demo_directory(chosen: Path | None, nodes: int, *, keep: bool) -> Iterator[Path]:
    """Yield the short path of an unused directory. Afterwards, remove the demo's own files, unless `keep` is set or an error has occurred.

    Raises UsageError or OSError if the directory is unsuitable.
    """
    is_new = chosen is None or not chosen.exists()
    directory = Path(os.path.realpath(chosen or tempfile.mkdtemp(prefix="pathmesh-demo-")))
    try:
        _check_path(directory)
        directory.mkdir(0o700, parents=True, exist_ok=True)
        _check_access(directory)
        node_names = [f"n{number + 1}" for number in range(nodes)]
        disposable = [] if keep else [*node_names, *_SHARED_FILES]
        with _claimed(directory, disposable), _linked(directory) as path:
            for name in node_names:
                (directory / name).mkdir(0o700)
            yield path
            with suppress(FileNotFoundError), locked(directory):
                _remove(directory, disposable)
    finally:
        if is_new:
            with suppress(OSError):
                directory.rmdir()


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Exclude other processes that change or remove the files of the demo's SAN."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


@contextmanager
def _claimed(directory: Path, disposable: Iterable[str]) -> Iterator[None]:
    """Reserve the directory for this demo. If the demo is killed, the next one removes the entries in `disposable`."""
    path = directory / CLAIM_FILE
    with ExitStack() as stack:
        with locked(directory):  # Two demos may start together.
            _clear_killed_demo(directory)
            claim = stack.enter_context(path.open("x"))
            stack.callback(path.unlink, missing_ok=True)
            fcntl.flock(claim, fcntl.LOCK_EX)
            print(*disposable, file=claim, flush=True)
        yield


def _clear_killed_demo(directory: Path) -> None:
    """Remove the files of a killed demo. Raises UsageError, and removes nothing, if the directory contains anything else."""
    entries = {path.name for path in directory.iterdir()} - {CLAIM_FILE}
    if not entries <= _abandoned_entries(directory):
        raise _not_empty_error(directory)
    _remove(directory, [*entries, CLAIM_FILE])


def _abandoned_entries(directory: Path) -> set[str]:
    """Return the names in the claim file. Raises UsageError if its demo still runs."""
    try:
        with (directory / CLAIM_FILE).open(errors="replace") as claim:
            fcntl.flock(claim, fcntl.LOCK_SH | fcntl.LOCK_NB)
            return set(claim.read().split())
    except FileNotFoundError:
        return set()
    except BlockingIOError:
        raise UsageError(f"a demo is already running in {directory}", hint="Use that demo, or end it with Ctrl-C in its terminal") from None


def _remove(directory: Path, names: Iterable[str]) -> None:
    for name in names:
        path = directory / name
        if path.is_dir():
            shutil.rmtree(path, ignore_errors=True)
        else:
            path.unlink(missing_ok=True)


@contextmanager
def _linked(directory: Path) -> Iterator[Path]:
    """Yield the short path of the directory, and provide the link if it needs one."""
    link = short_path(directory)
    if link == directory:
        yield directory
        return
    with suppress(FileExistsError):  # A killed demo leaves its link behind.
        link.symlink_to(directory)
    is_own_link = link.is_symlink() and link.lstat().st_uid == os.geteuid()
    if not is_own_link or link.readlink() != directory:
        raise UsageError(f"{directory} is too long for the path of a socket, and the name of its link, {link}, is in use", hint=_HINT)
    try:
        yield link
    finally:
        link.unlink(missing_ok=True)


def _not_empty_error(directory: Path) -> UsageError:
    if (directory / STATE_FILE).exists():
        hint = "Save any files that you need, remove the directory, and start the demo again"
        return UsageError(f"{directory} contains the files of another demo", hint=hint)
    return UsageError(f"{directory} is not empty", hint=_HINT)


def _check_path(directory: Path) -> None:
    if not str(directory).isprintable():
        raise UsageError(f"{str(directory)!r} contains an unprintable character", hint=_HINT)


def _check_access(directory: Path) -> None:
    """Refuse a directory in which another user could replace the agents' settings."""
    user = os.geteuid()
    # An ordinary user often has a private group with write access.
    shared = stat.S_IWOTH | (stat.S_IWGRP if user == 0 else 0)
    for path in (directory, *directory.parents) if user == 0 else (directory,):
        status = path.lstat()
        protects_entries = path != directory and status.st_mode & stat.S_ISVTX
        if status.st_uid != user or (status.st_mode & shared and not protects_entries):
            raise UsageError(f"another user can change {path}", hint=_HINT)
