"""udev change events for the paths of a LUN that was added to or removed from the allow-list.

udev classifies a path (`DM_MULTIPATH_DEVICE_PATH`) when the path appears, and keeps the result until a change event. Without the
event, LVM and other tools would keep treating the paths of a new LUN as plain disks, and those of a removed LUN as reserved for
multipath.

A path that the host uses directly gets no event. udev would mark it as not ready and delete its partitions, and systemd would then
unmount it. The event follows with the first apply that writes after the use has ended, unless the agent has restarted.

If the event fails, the apply reports `udev-not-told`, and the next apply tries again.
"""

import contextlib
import re
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Protocol

import structlog

from apply.host.run_command import ProgramRunner
from store.errors import UnavailableError
from store.threads import run_in_thread

TRIGGER_SECONDS = 10.0
UDEV_SETTLE_SECONDS = 5
"""How long to wait for udev. Its queue may never empty while a LUN is unreachable."""
LINK_SECONDS = 30
"""How long to wait for the links of maps while udev is busy. The next apply waits as long."""
TRIGGER_BATCH_SIZE = 500
"""The number of devices per `udevadm` call. The command line has room for somewhat more, and each device takes time."""
_ARGV = ("udevadm", "trigger", "--action=change", "--subsystem-match=block")
_DEVICE = re.compile(r"(sd[a-z]+|dasd[a-z]+|nvme[0-9]+n[0-9]+)")


class UdevNotifier(Protocol):
    """The interface for notifying udev."""

    async def trigger_change(self, devices: Iterable[str]) -> str:
        """Make udev process the named devices again. Return an error message if that failed for any of them, or else ""."""

    async def settle(self) -> None:
        """Wait briefly until udev has processed its pending events, and so has closed the devices that it probes."""

    async def wait_for_links(self, links: Mapping[Path, str]) -> None:
        """Wait until each link leads to its device (`dm-N`), udev has nothing left to do, or `LINK_SECONDS` have passed."""


log = structlog.get_logger("host")


class Udev:
    """Notifies udev by running `udevadm`. A host without that program has no udev to notify.

    `used_paths` returns those of its devices that must get no event, or raises UnavailableError.
    """

    def __init__(self, programs: ProgramRunner, used_paths: Callable[[Collection[str]], Awaitable[set[str]]]) -> None:
        self._programs = programs
        self._used_paths = used_paths
        self._postponed: set[str] = set()

    async def trigger_change(self, devices: Iterable[str]) -> str:
        """Send a change event for each unused device. A failure is returned and not raised, because multipathd works without it."""
        wanted = self._postponed.union(filter(_DEVICE.fullmatch, devices))
        if not wanted or not await self._programs.has("udevadm"):
            return ""
        try:
            self._postponed = await self._used_paths(wanted)
        except UnavailableError as unknown:
            return unknown.message
        names = sorted(wanted - self._postponed)
        batches = [names[first : first + TRIGGER_BATCH_SIZE] for first in range(0, len(names), TRIGGER_BATCH_SIZE)]
        errors = [error for batch in batches if (error := await self._trigger(batch))]
        if errors:
            log.warning("failed to trigger udev", why=errors[0], devices=len(names))
        return errors[0] if errors else ""

    async def settle(self) -> None:
        """Wait for udev's queue. A missing `udevadm` or a timeout is not an error, because the caller checks the devices itself."""
        with contextlib.suppress(UnavailableError):
            await self._programs.run("udevadm", "settle", f"--timeout={UDEV_SETTLE_SECONDS}", seconds=TRIGGER_SECONDS)

    async def wait_for_links(self, links: Mapping[Path, str]) -> None:
        """Wait a second at a time, because the event of an unreachable LUN keeps the queue filled long after the links exist."""
        with contextlib.suppress(UnavailableError):
            for _ in range(LINK_SECONDS):
                if await run_in_thread(_have_links, links):
                    return
                settled = await self._programs.run("udevadm", "settle", "--timeout=1", seconds=TRIGGER_SECONDS)
                if settled.status == 0:
                    return
            log.warning("udev has not created the links of all maps in time", seconds=LINK_SECONDS)

    async def _trigger(self, names: list[str]) -> str:
        """Trigger the devices by name match. If they were passed as arguments, one missing device would make the whole call fail."""
        matches = (f"--sysname-match={name}" for name in names)
        try:
            output = await self._programs.run_modifying(*_ARGV, *matches, seconds=TRIGGER_SECONDS)
        except UnavailableError as error:
            return error.message
        return f"udevadm: {output.error_summary}" if output.status else ""


def _have_links(links: Mapping[Path, str]) -> bool:
    """Return whether all links exist. A name that has moved may still lead to its former map. Without udev, the names are device nodes."""
    return all(link.resolve().name == device if link.is_symlink() else link.exists() for link, device in links.items())


class NoUdev:
    """Does nothing: `multipath.udev = off`, or a simulated host."""

    async def trigger_change(self, devices: Iterable[str]) -> str:
        """Do nothing."""
        return ""

    async def settle(self) -> None:
        """Return immediately."""

    async def wait_for_links(self, links: Mapping[Path, str]) -> None:
        """Return immediately."""
