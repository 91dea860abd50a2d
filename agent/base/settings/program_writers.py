"""The check that no other user can replace the alert program, which the agent runs with its own rights.

Root and the agent's own user are trusted. The path is followed as the kernel does it, so every directory on the way counts, also behind
a symbolic link. In a sticky directory such as /tmp, only an entry's owner can replace it. All functions block.
"""

import contextlib
import errno
import grp
import os
import pwd
import stat
import struct
from collections.abc import Iterator
from pathlib import Path

from agent.base.settings.schema import Settings
from store.codes.finding import Finding, finding_at
from store.codes.host import ALERT_PROGRAM_UNSAFE
from store.shell import in_sentence, shell_command

SETTING = "alerts.program"
NOT_RUN = "is not run, because other users can replace it"
_MAX_LINKS = 40
"""The kernel's limit for one path."""
_ACL_ENTRY = struct.Struct("<HHI")
"""The tag, the permissions and the ID of an entry in `system.posix_acl_access`. The entries follow a header of four bytes."""
_ACL_USER, _ACL_GROUP_OWNER, _ACL_GROUP = 0x02, 0x04, 0x08


def program_issues(settings: Settings) -> list[Finding]:
    """Return the issue of an alert program that others can replace. The delivery reports a program that cannot be examined."""
    with contextlib.suppress(OSError):
        if settings.alerts.program is not None and (step := protection_step(settings.alerts.program)):
            return [finding_at(ALERT_PROGRAM_UNSAFE, SETTING, NOT_RUN, hint=step)]
    return []


def protection_step(program: Path) -> str:
    """Return the step that keeps other users from replacing the program, or "" if none can. Raises OSError."""
    commands = []
    for path, status, is_in_open_directory in _entries(program):
        is_directory = stat.S_ISDIR(status.st_mode)
        is_link = stat.S_ISLNK(status.st_mode)
        if not _is_trusted(status.st_uid) and (is_in_open_directory or not is_link):
            if is_directory:  # it may be that user's home
                return (
                    f"Move it out of {in_sentence(str(path))}, which user {status.st_uid} owns. Then set its new path and restart the agent"
                )
            commands.append(shell_command("chown", "-h", "root", path))
        is_sticky = is_directory and status.st_mode & stat.S_ISVTX
        if not is_link and not is_sticky and _may_others_write(path, status):
            commands.append(shell_command("chmod", "go-w", path))
    return f"Run `{' && '.join(dict.fromkeys(commands))}`" if commands else ""


def _entries(program: Path) -> Iterator[tuple[Path, os.stat_result, bool]]:
    """Yield each directory, link and file on the way to the program, and whether more than its owner may write to its directory."""
    directory = Path("/")
    names = list(program.parts)
    links = 0
    while names:
        path = Path(os.path.normpath(directory / names.pop(0)))  # `directory` has no link, so ".." is its parent
        status = path.lstat()
        yield path, status, bool(directory.stat().st_mode & (stat.S_IWGRP | stat.S_IWOTH))
        if not stat.S_ISLNK(status.st_mode):
            directory = path
            continue
        links += 1
        if links > _MAX_LINKS:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
        names[:0] = path.readlink().parts


def _is_trusted(uid: int) -> bool:
    return uid in (0, os.geteuid())


def _may_others_write(path: Path, status: os.stat_result) -> bool:
    if status.st_mode & stat.S_IWOTH:
        return True
    if not status.st_mode & stat.S_IWGRP:  # with an ACL, this bit is the mask of all named users and groups
        return False
    for tag, permissions, number in _acl(path):
        if not permissions & os.W_OK:
            continue
        if tag == _ACL_USER and not _is_trusted(number):
            return True
        if tag in (_ACL_GROUP_OWNER, _ACL_GROUP) and _has_other_members(number if tag == _ACL_GROUP else status.st_gid):
            return True
    return False


def _acl(path: Path) -> list[tuple[int, int, int]]:
    """Return the entries of a group-writable file's ACL, or the equivalent entry if it has none."""
    try:
        return list(_ACL_ENTRY.iter_unpack(os.getxattr(path, "system.posix_acl_access")[4:]))
    except OSError:
        return [(_ACL_GROUP_OWNER, os.W_OK, 0)]


def _has_other_members(gid: int) -> bool:
    """Return whether the group has an untrusted member. A group does not list the users whose primary group it is."""
    users = pwd.getpwall()
    if any(user.pw_gid == gid and not _is_trusted(user.pw_uid) for user in users):
        return True
    try:
        members = grp.getgrgid(gid).gr_mem
    except KeyError:
        return False
    trusted_names = {user.pw_name for user in users if _is_trusted(user.pw_uid)}
    return not trusted_names.issuperset(members)
