"""Access to a host's kernel files.

`KernelFiles` distinguishes an absent file from an unreadable one, which the search for a device's users needs. The functions return an
empty value for both.
"""

import errno
import os
from fnmatch import fnmatchcase
from pathlib import Path

from apply.cells.audit.boot import UNLIMITED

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
        try:
            return _read_file(self.prefix + path).decode("utf-8", "replace").strip()
        except OSError as error:
            self.record(path, error, required=required)
            return ""

    def attribute(self, path: str) -> str:
        """Like `text`, but with one system call less, and only for an attribute in sysfs. A file in /proc can need several reads."""
        try:
            return _read_page(self.prefix + path)
        except OSError as error:
            self.record(path, error)
            return ""

    def names(self, path: str, *, required: bool = False) -> list[str]:
        """Return the sorted entries of a directory, or none."""
        try:
            return sorted(os.listdir(self.prefix + path))  # noqa: PTH208
        except NotADirectoryError:
            return []
        except OSError as error:
            self.record(path, error, required=required)
            return []

    def matching(self, pattern: str) -> list[str]:
        """Return the paths that match a pattern, or the pattern itself if its last part has no wildcard. Hidden files never match."""
        directory, _, last = pattern.rpartition("/")
        if {"*", "?", "["}.isdisjoint(last):
            return [pattern]
        return [f"{directory}/{name}" for name in self.names(directory) if fnmatchcase(name, last) and not name.startswith(".")]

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


def read_attribute(path: str | Path) -> str:
    """Like `read_or_empty`, but with one system call less, and only for a file of at most one page, such as an attribute in sysfs."""
    try:
        return _read_page(path)
    except (OSError, ValueError):
        return ""


def _read_page(path: str | Path) -> str:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        return os.read(descriptor, _PAGE).decode("utf-8", "replace").strip()
    finally:
        os.close(descriptor)


def _read_file(path: str | Path) -> bytes:
    chunks = []
    descriptor = os.open(path, os.O_RDONLY)
    try:
        while chunk := os.read(descriptor, _CHUNK_BYTES):
            chunks.append(chunk)
    finally:
        os.close(descriptor)
    return b"".join(chunks)


def read_or_empty(path: str | Path) -> str:
    """Return the stripped content of a small kernel file, or an empty string if it is unreadable."""
    return read_bytes_or_empty(path).decode("utf-8", "replace").strip()


def read_bytes_or_empty(path: str | Path) -> bytes:
    """Return the content of a small kernel file, or no bytes if it is unreadable."""
    try:
        return _read_file(path)
    except (OSError, ValueError):
        return b""


def read_number(path: str | Path) -> int | None:
    """Return a decimal or hexadecimal attribute, or None if it is unreadable."""
    try:
        return int(read_attribute(path), 0)
    except ValueError:
        return None


def read_timeout(path: str) -> int:
    """Return a timeout in seconds, or `UNLIMITED` if it is turned off. Raises ValueError if it is unreadable."""
    text = read_attribute(path)
    return UNLIMITED if text == "off" or int(text) < 0 else int(text)


def list_names(directory: str | Path, prefix: str = "") -> list[str]:
    """Return the sorted entries of a directory that start with `prefix`, or none if it is unreadable."""
    try:
        return sorted(name for name in os.listdir(directory) if name.startswith(prefix))  # noqa: PTH208
    except (OSError, ValueError):
        return []


def link_name(link: Path) -> str:
    """Return the name of a symbolic link's target, or an empty string if there is no such link."""
    try:
        return link.readlink().name
    except OSError:
        return ""


def device_location(sysfs: Path, link: str | Path) -> str:
    """Return the place below `sysfs` to which a link leads, such as `/devices/pci0000:00/0000:00:17.0/ata1`."""
    try:
        place = _real_path(link)
        root = str(sysfs)
        is_real_root = place.startswith(f"{root}/")  # the start of a real path contains no link either
        return place.removeprefix(root if is_real_root else _real_path(sysfs))
    except (OSError, ValueError):  # a link has vanished while it was followed
        return ""


def _real_path(path: str | Path) -> str:
    """Like `os.path.realpath`, which needs some 30 system calls for a disk in sysfs. The kernel resolves an existing path in three."""
    try:
        descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
        try:
            resolved = os.readlink(f"/proc/self/fd/{descriptor}")  # noqa: PTH115
        finally:
            os.close(descriptor)
    except OSError:
        return os.path.realpath(path)
    return os.path.realpath(path) if resolved.endswith(" (deleted)") else resolved
