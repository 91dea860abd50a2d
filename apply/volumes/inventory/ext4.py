"""The mounted ext4 file systems of all namespaces (Documentation/ABI/testing/sysfs-fs-ext4). All values come from the kernel's memory."""

import os

from apply.host.kernel.files import KernelFiles

_DIRECTORY = "sys/fs/ext4"
_START_TIME_INDEX = 19
"""The position of `starttime` among the fields that follow the name in proc_pid_stat(5)."""


class Ext4Mounts:
    """The ext4 mounts of one host, by the kernel name of their device. An unknown value is None."""

    def __init__(self, files: KernelFiles) -> None:
        self._files = files

    def identities(self) -> dict[str, int]:
        """Return a number for each mount that changes when it is mounted again: the inode of its sysfs directory. Raises OSError."""
        try:
            with os.scandir(self._files.prefix + _DIRECTORY) as entries:
                return {entry.name: entry.inode() for entry in entries}
        except FileNotFoundError:
            return {}

    def is_read_only(self, kernel: str) -> bool | None:
        """Return whether the file system is read-only. The kernel also shows this after a lazy unmount."""
        options = self._files.text(f"proc/fs/ext4/{kernel}/options").split()
        return "ro" in options if options else None

    def error_count(self, kernel: str) -> int | None:
        """Return the number of errors since the last file system check."""
        return self._number(kernel, "errors_count")

    def last_error_time(self, kernel: str) -> int | None:
        """Return the time of the last error in Unix seconds."""
        return self._number(kernel, "last_error_time")

    def mount_uptime(self, kernel: str) -> float | None:
        """Return the seconds from the boot to the mount. The kernel shows no such time, but the mount starts the journal's thread."""
        pid = self._number(kernel, "journal_task")
        if not pid:
            return None
        name, _, rest = self._files.text(f"proc/{pid}/stat").rpartition(")")
        fields = rest.split()
        if "(jbd2/" not in name or len(fields) <= _START_TIME_INDEX:
            return None
        return int(fields[_START_TIME_INDEX]) / os.sysconf("SC_CLK_TCK")

    def boot_time(self, wall: float) -> float | None:
        """Return the time at which the uptime began, given the current time in Unix seconds."""
        uptime = self._files.text("proc/uptime").partition(" ")[0]
        return wall - float(uptime) if uptime else None

    def _number(self, kernel: str, attribute: str) -> int | None:
        text = self._files.text(f"{_DIRECTORY}/{kernel}/{attribute}")
        return int(text) if text.isdecimal() else None
