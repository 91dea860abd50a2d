"""The directory that contains all files of a demo."""

import fcntl
import os
import shutil
import stat
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from agent.base.settings.value_types import UNIX_PATH_BYTES
from agent.cli.running_demo import MARKER, is_own_demo
from agent.demo.san import STATE_FILE
from store.errors import UsageError

_LONGEST_SOCKET = "n32/run/pathmesh.sock"
_HINT = "Specify a new directory with --dir, such as /tmp/demo"


@contextmanager
def demo_directory(chosen: Path | None, nodes: int, *, keep: bool) -> Iterator[Path]:
    """Yield an empty directory. Afterwards, remove the demo's own files, unless `keep` is set or an error has occurred.

    Raises UsageError or OSError if the directory is unsuitable.
    """
    is_new = chosen is None or not chosen.exists()
    directory = Path(os.path.realpath(chosen or tempfile.mkdtemp(prefix="pathmesh-demo-")))
    try:
        _check_path(directory)
        directory.mkdir(0o700, parents=True, exist_ok=True)
        _check_access(directory)
        if any(directory.iterdir()):
            raise _not_empty_error(directory)
        node_directories = [directory / f"n{number + 1}" for number in range(nodes)]
        for path in node_directories:
            path.mkdir(0o700)  # fails for the second of two demos that start together
        yield directory
        if not keep:
            with suppress(FileNotFoundError), locked(directory):
                for path in node_directories:
                    shutil.rmtree(path, ignore_errors=True)
                for name in (STATE_FILE, MARKER):
                    (directory / name).unlink(missing_ok=True)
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


def _not_empty_error(directory: Path) -> UsageError:
    if is_own_demo(directory):
        return UsageError(f"a demo is already running in {directory}", hint="Use that demo, or end it with Ctrl-C in its terminal")
    if (directory / STATE_FILE).exists():
        hint = "Unless that demo is still starting, remove the directory, and start the demo again"
        return UsageError(f"{directory} contains the files of another demo", hint=hint)
    return UsageError(f"{directory} is not empty", hint=_HINT)


def _check_path(directory: Path) -> None:
    if not str(directory).isprintable():
        raise UsageError(f"{str(directory)!r} contains an unprintable character", hint=_HINT)
    if len(bytes(directory / _LONGEST_SOCKET)) > UNIX_PATH_BYTES:
        raise UsageError(f"{directory} is too long for the path of a socket", hint=_HINT)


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
