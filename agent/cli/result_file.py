"""The option `--file`, with which a command replaces a file with its complete result, or leaves the file as it is.

This does not use `atomic_file.write`. The directory belongs to the user, so `NAME.tmp` may be another file, and two commands may write
at the same time.
"""

import errno
import io
import os
import stat
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout, suppress
from pathlib import Path

import click

from store import atomic_file
from store.errors import UsageError

_ACL = "system.posix_acl_access"


def _parse_path(ctx: click.Context, param: click.Parameter, text: str | None) -> Path | None:
    if text is None:
        return None
    if text in ("", "-") or text.endswith("/"):
        raise click.BadParameter(f"{text!r} is not a file name. To print the result, omit the option", ctx, param)
    return Path(text)


file_option = click.option(
    "--file",
    metavar="PATH",
    callback=_parse_path,
    help="Replace this regular file atomically, or keep it if the command fails. Its mode and owner are kept. A new file gets mode 0600.",
)


@contextmanager
def results_to(file: Path | None) -> Iterator[None]:
    """Collect the block's standard output, and replace `file` with it if the block succeeds. With None, leave the output as it is.

    Raises `UsageError` if the file cannot be replaced.
    """
    if file is None:
        yield
        return
    collected = io.BytesIO()
    with redirect_stdout(io.TextIOWrapper(collected, encoding="utf-8", write_through=True)):
        yield
        content = collected.getvalue()
    try:
        _replace(file, content)
    except OSError as error:
        raise _refusal(file, str(error.strerror), "Check the directory's permissions and free space, or choose another location") from None


def _replace(file: Path, content: bytes) -> None:
    previous = _regular_file_status(file)
    directory = Path(os.path.realpath(file.parent))  # `tempfile` would resolve `link/..` as text
    descriptor, name = tempfile.mkstemp(".tmp", ".pathmesh-", directory)
    temporary = Path(name)
    try:
        with os.fdopen(descriptor, "wb") as stream:
            stream.write(content)
            stream.flush()
            if previous is not None:
                _copy_access(file, previous, descriptor)
            os.fsync(descriptor)
        temporary.rename(file)
    finally:
        temporary.unlink(missing_ok=True)
    with suppress(OSError):  # the directory may be unreadable, and a crash would only bring back the previous file
        atomic_file.sync_directory(directory)


def _regular_file_status(file: Path) -> os.stat_result | None:
    """Return the status of a regular file, or None if the name is free. Raises `UsageError` for anything else."""
    try:
        status = file.lstat()
    except FileNotFoundError:
        return None
    if stat.S_ISLNK(status.st_mode):
        raise _refusal(file, "it is a symbolic link", "Specify the file that the link points to")
    if not stat.S_ISREG(status.st_mode):
        raise _refusal(file, "it is not a regular file", "Specify a regular file, or omit --file to print the result")
    return status


def _copy_access(file: Path, previous: os.stat_result, descriptor: int) -> None:
    """Give the new file the owner, the ACL and the mode of the previous one."""
    created = os.fstat(descriptor)
    if (created.st_uid, created.st_gid) != (previous.st_uid, previous.st_gid):
        try:
            os.fchown(descriptor, previous.st_uid, previous.st_gid)
        except PermissionError:
            raise _refusal(file, "its owner and group cannot be kept", "Run the command as root, or choose another file") from None
    # With an ACL, the mode's group bits are its mask. The mode alone could therefore let more users read the file.
    if (acl := _acl_of(file)) is not None:
        os.setxattr(descriptor, _ACL, acl)
    elif _acl_of(descriptor) is not None:
        os.removexattr(descriptor, _ACL)  # inherited from the directory
    os.fchmod(descriptor, stat.S_IMODE(previous.st_mode))


def _acl_of(file: Path | int) -> bytes | None:
    try:
        return os.getxattr(file, _ACL)
    except OSError as error:
        if error.errno in (errno.ENODATA, errno.ENOTSUP):
            return None
        raise


def _refusal(file: Path, reason: str, hint: str) -> UsageError:
    return UsageError(f"cannot write {file}: {reason}; nothing was changed", code="file-unwritable", hint=hint)
