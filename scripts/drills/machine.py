"""The host capabilities that some drills require, and checks for them."""

import enum
import os
import subprocess
from pathlib import Path

RELEASED = "048aaa6"
CHECKOUT = Path(__file__).parents[2]
UNSHARE_MOUNTS = ("unshare", "--mount") if os.geteuid() == 0 else ("unshare", "--map-root-user", "--mount")


class Requirement(enum.Enum):
    """A capability that is not available to every user on every machine."""

    ROOT = "root and setpriv, to be other users"
    MOUNTS = "a tmpfs in a mount namespace of its own"
    LOOP = "root and a loop device, for a file system that can be frozen"
    HISTORY = f"the commit {RELEASED} in git's history"


class Unavailable(Exception):
    """The machine lacks something that the drill requires, so the drill is skipped."""


def skip_reason(need: Requirement, directory: Path) -> str:
    """Test a requirement. Return the reason why it is not met, or an empty string if it is."""
    probe = {
        Requirement.ROOT: ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "true"),
        Requirement.MOUNTS: (*UNSHARE_MOUNTS, "mount", "-t", "tmpfs", "none", str(directory)),
        Requirement.LOOP: ("unshare", "--mount", "sh", "-c", 'type mkfs.ext4 fsfreeze >&2 && test -w "$(losetup --find)"'),
        Requirement.HISTORY: ("git", "-C", str(CHECKOUT), "cat-file", "-e", f"{RELEASED}^{{tree}}"),
    }[need]
    try:
        result = subprocess.run(probe, capture_output=True, text=True, timeout=60, check=False)
    except FileNotFoundError:
        return f"needs {need.value}: {probe[0]} is not installed"
    return f"needs {need.value}: {result.stderr}" if result.returncode else ""
