"""The last boot as evidence: what came up by itself then will do so again, if none of its files has changed since."""

import os
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from apply.volumes.boot.tools import Tools, change_times, host_path
from apply.volumes.boot.unit_runs import Run, read_runs
from apply.volumes.boot.units import Units
from store.errors import UnavailableError
from store.threads import run_in_thread

MAX_BOOT_SECONDS = 600
"""The uptime after which nothing counts as a part of the boot. An admin may have helped a boot that took longer."""
ADMINS_PLACES = ("/etc/", "/usr/local/", "/opt/")
"""The directories in which an old mtime is no sign of a package, because admins copy files there with `cp -p`, rsync or tar."""
_INSTALLED_SECONDS = 5
"""A package manager keeps the time at which a file was built, so the ctime of its files is at least this much later than the mtime."""


class LastBoot(NamedTuple):
    """The boot of the host below `root`. All methods block."""

    root: Path
    started: float
    """The wall-clock time at which the kernel started."""
    seconds: float = 0.0
    """The uptime at which the boot had ended, or 0 if that is unknown."""
    has_systemd: bool = False
    """Whether systemd has booted the host (sd_booted(3))."""
    runs: Mapping[str, Run] = {}
    """The last start of each unit. See `read_runs`."""
    unread_runs: str = ""
    """The reason why `runs` is empty, if systemd should have answered."""
    systemd_started: float = 0.0
    """The uptime at which systemd started, or 0 if that is unknown. It then loaded the units that the initramfs had written too."""

    @property
    def loaded(self) -> float:
        """The wall-clock time before which a unit, a udev rule or a program must have been written to be used by this boot."""
        return self.started + self.systemd_started

    def includes(self, uptime: float | None) -> bool:
        """Return whether something that appeared at this uptime came up during the boot. 0 and None stand for an unknown time."""
        return bool(uptime and uptime <= self.seconds)

    def changed(self, paths: Iterable[str], *, after: float = 0.0) -> str:
        """Return the first of these files of the host that has changed since the uptime `after`, or an empty string.

        A directory includes everything below it. An absent path may have been removed, so its nearest directory counts instead.
        The default is the start of the kernel, because the initramfs sets devices up before systemd starts.
        """
        since = (self.started + after) * 1e9
        for path in paths:
            file = self.root / path.lstrip("/")
            if os.path.lexists(file):
                times: Iterable[tuple[str, int]] = change_times(file)
            else:
                directory = next(parent for parent in file.parents if os.path.exists(parent))  # noqa: PTH110 (never raises)
                times = [(str(directory), directory.stat().st_ctime_ns)]
            for name, changed in times:
                if changed >= since:
                    return host_path(self.root, name)
        return ""

    def was_edited(self, file: Path) -> bool:
        """Return whether a file was written after systemd had started, other than by a package manager."""
        status = file.stat()
        is_admins_setting = file.suffix in (".conf", ".rules") and host_path(self.root, file).startswith(ADMINS_PLACES)
        if is_admins_setting and file.lstat().st_ctime >= self.loaded:  # it can be a new link to an old file
            return True
        if host_path(self.root.resolve(), file.resolve()).startswith(ADMINS_PLACES):
            return status.st_ctime >= self.loaded
        return status.st_ctime >= self.loaded and status.st_mtime >= max(self.loaded, status.st_ctime - _INSTALLED_SECONDS)


async def read_last_boot(root: Path, tools: Tools) -> LastBoot:
    """Return the last boot. Only systemd knows when it ended, and asking it starts no daemon."""
    uptime = time.clock_gettime(time.CLOCK_BOOTTIME)
    boot = LastBoot(root, time.time() - uptime, has_systemd=await run_in_thread((root / "run/systemd/system").is_dir))
    if not boot.has_systemd or root != Path("/"):
        return boot
    try:
        minute = min(uptime, MAX_BOOT_SECONDS) // 60  # the answer is 0 until the boot has ended
        output = await tools.output("systemctl", "show", "--property=UserspaceTimestampMonotonic,FinishTimestampMonotonic", state=minute)
        times = {name: int(value) / 1e6 for name, value in (line.split("=") for line in output.stdout.split())}
        seconds = min(times["FinishTimestampMonotonic"], MAX_BOOT_SECONDS)
        return boot._replace(seconds=seconds, systemd_started=times["UserspaceTimestampMonotonic"])
    except (UnavailableError, KeyError, ValueError):
        return boot


async def with_runs(boot: LastBoot, tools: Tools, units: Units) -> LastBoot:
    """Return the boot with the last starts of its units."""
    if not boot.has_systemd or boot.root != Path("/"):
        return boot
    try:
        return boot._replace(runs=await read_runs(boot.root, tools, units, boot.seconds))
    except UnavailableError as error:
        return boot._replace(unread_runs=error.message)
