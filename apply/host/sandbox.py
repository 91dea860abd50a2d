"""Detection of the systemd unit's sandbox, and of directories that it should leave writable, but that are read-only for the agent.

systemd applies `ReadWritePaths` once, when the agent starts, and skips directories that do not exist then. A directory that a package
creates later, or that is deleted and created again, stays read-only for the agent and its programs until the agent restarts.
"""

import os
from collections.abc import Iterable, Sequence
from pathlib import Path

KEYS_DIRECTORY = "/etc/pathmesh/keys"
LVM_DIRECTORIES = ("/etc/lvm", "/run/lvm", "/run/lock")
ISCSI_DIRECTORIES = ("/etc/iscsi", "/var/lib/iscsi", "/run/lock")
READ_ONLY_UNDER_UNIT = ("/", "/etc", "/var/log")
"""A host with a read-only root can still write to one of the others. /run is no sign, because systemd 257 leaves it writable."""
RESTART_HINT = "Run `systemctl restart pathmesh`. Restarting the agent does not interrupt I/O"
_HOST_VIEW = "proc/1/root"
"""The file system as systemd sees it, without the unit's restrictions. Access requires CAP_SYS_PTRACE, which the unit grants."""


def is_under_unit() -> bool:
    """Return whether the mounts of this process are read-only, as under `ProtectSystem=strict`.

    An ordinary host fails at the first directory, so no other file system is touched.
    """
    try:
        return all(_is_read_only(Path(name)) for name in READ_ONLY_UNDER_UNIT)
    except OSError:
        return False


def blocked_directories(directories: Iterable[str], root: Path = Path("/")) -> list[str]:
    """Return those of the directories that are read-only for this process, but writable for the rest of the host.

    A directory that is missing, or on a file system that is really read-only, is not returned, because a restart would not help.
    """
    return [name for name in dict.fromkeys(directories) if _is_blocked(root, name.lstrip("/"))]


def describe_blocked(directories: Sequence[str]) -> str:
    """Return a message that names the blocked directories and the usual cause."""
    subject = "it was" if len(directories) == 1 else "they were"
    return f"the agent cannot write to {', '.join(directories)}, probably because {subject} created after the agent started"


def _is_blocked(root: Path, relative: str) -> bool:
    try:
        return _is_read_only(root / relative) and not _is_read_only(root / _HOST_VIEW / relative)
    except OSError:
        return False


def _is_read_only(path: Path) -> bool:
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)
