"""Access to a host's kernel files that distinguishes an absent file from an unreadable one."""

import errno
import os
from pathlib import Path

_ABSENT = frozenset({errno.ENOENT, errno.ESRCH, errno.ENODEV, errno.ENXIO, errno.EINVAL})
"""The errors for a device or a process that does not exist, or is being removed."""
_CHUNK_BYTES = 16384
_PAGE = 4096
"""The maximum size of a sysfs attribute in bytes (Documentation/filesystems/sysfs.rst)."""


class KernelFiles:
    """The files below `root`. Paths are relative strings, because `Path` objects would cost more than the reads of a poll."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.prefix = f"{root}".rstrip("/") + "/"
        self.unread: set[str] = set()
        """The sources that could not be read, each with the reason."""

    def text(self, path: str, *, required: bool = False) -> str:
        """Return the stripped content of a file, or an empty string. A `required` file also counts as unread if it is absent."""
        chunks = []
        try:
            descriptor = os.open(self.prefix + path, os.O_RDONLY)
            try:
                while chunk := os.read(descriptor, _CHUNK_BYTES):
                    chunks.append(chunk)
            finally:
                os.close(descriptor)
        except OSError as error:
            self.record(path, error, required=required)
            return ""
        return b"".join(chunks).decode("utf-8", "replace").strip()

    def names(self, path: str, *, required: bool = False) -> list[str]:
        """Return the sorted entries of a directory, or none."""
        try:
            return sorted(os.listdir(self.prefix + path))  # noqa: PTH208
        except NotADirectoryError:
            return []
        except OSError as error:
            self.record(path, error, required=required)
            return []

    def record(self, path: str, error: OSError, *, required: bool = False) -> None:
        """Record a failed access, unless it only shows that an optional file is absent."""
        if error.errno in _ABSENT and not required:
            return
        top, _, rest = path.partition("/")
        pid = rest.partition("/")[0]
        if top == "proc" and pid.isdecimal():
            if not (self.root / top / pid).exists():  # the kernel denies access to a process that has just exited
                return
            path = path.replace(pid, "PID", 1)  # otherwise the report would change with every new process
        self.unread.add(f"/{path} ({error.strerror})")


def kernel_name(node: str, root: Path) -> str:
    """Return the kernel name of a device node, following symbolic links, or an empty string if it does not exist."""
    try:
        return (root / node.lstrip("/")).resolve(strict=True).name if node.startswith("/dev/") else ""
    except (OSError, RuntimeError, ValueError):
        return ""


def read_attribute(path: str) -> str:
    """Like `read_or_empty`, but in a third of the time. Used for attributes that are read for every map in every poll."""
    try:
        file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except (OSError, ValueError):
        return ""
    try:
        return os.read(file, _PAGE).decode("utf-8", "replace").strip()
    except OSError:
        return ""
    finally:
        os.close(file)


def read_or_empty(path: Path) -> str:
    """Return the stripped content of a small kernel file, or an empty string if it is unreadable."""
    return read_bytes_or_empty(path).decode("utf-8", "replace").strip()


def read_bytes_or_empty(path: Path) -> bytes:
    """Return the content of a small kernel file, or no bytes if it is unreadable."""
    try:
        return path.read_bytes()
    except (OSError, ValueError):
        return b""
