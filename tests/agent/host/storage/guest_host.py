"""A simulated host with the trackers of its maps' users and guests."""

from pathlib import Path
from typing import Any

from agent.host.storage.guests.names import GuestNames
from agent.host.storage.guests.tracker import GuestTracker
from agent.host.storage.open_counts import OpenerTracker
from apply.host.run_command import HostProgramRunner
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from apply.volumes.inventory.open_files import OpenFileScanner
from apply.volumes.usage import can_run_guests, scan_usage


class GuestHost:
    """A simulated host, and the trackers that read it."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.root = directory, directory / "host"
        self.pve = self.root / "etc/pve"
        self.tree = HostTree(self.root)
        self.names = GuestNames(self.pve, HostProgramRunner(), lambda: 0.0, lambda: None)
        self.open_files = OpenFileScanner(self.root)
        self.openers, self.tracker = OpenerTracker(self.open_files), GuestTracker(self.names)

    def describe(self, **users_by_wwid: str) -> None:
        lun = '[[lun]]\nwwid = "{0}"\nvendor = "LAB"\nproduct = "DISK"\nsize_bytes = 512\n{1}\n[[lun.path]]\ndev = "sd{0}"\n'
        (self.directory / "luns.toml").write_text("".join(lun.format(*item) for item in users_by_wwid.items()))
        (self.directory / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in users_by_wwid))
        daemon = SimulatedDaemon(self.directory, self.directory / "luns.toml", lambda: 0.0)
        self.tree.update(daemon)

    async def poll(self, *, counted: bool = True) -> Any:
        rows = map(str.split, (self.root / "run/open-counts").read_text().splitlines())
        counts = {f"{major}:{minor}": int(count) for major, minor, count in rows if counted}
        usage = scan_usage(self.root)
        await self.openers.update(usage, counts)
        images = self.open_files.read_images(usage.mounted) if usage.mounted else {}
        self.tracker.update(usage, self.openers, images, has_hypervisor=can_run_guests(self.root))
        return self.tracker.by_wwid

    async def settled(self) -> Any:
        for _ in range(2):
            await self.poll()
        if self.names._task is not None:
            await self.names._task
        return await self.poll()
