"""Detection of programs that use a path device directly instead of through its multipath map."""

from collections.abc import Collection
from pathlib import Path

from apply.volumes.in_use import HostUsageCheck
from apply.volumes.usage import find_openers
from store.threads import run_in_thread

_DAEMON = "multipathd"


async def direct_use(devices: Collection[str], root: Path = Path("/")) -> str:
    """Return what uses one of these disks or their partitions, or an empty string. `root` contains /sys, /proc and /dev."""
    return await run_in_thread(_direct_use, devices, root)


def _direct_use(devices: Collection[str], root: Path) -> str:
    host, names = HostUsageCheck(root), {}
    for name in sorted(devices):
        disk = root / "sys" / "block" / name
        for device in (disk, *sorted(marker.parent for marker in disk.glob("*/partition"))):
            if use := host.stacked_use(device):
                return f"{device.name} is {use}"
            try:
                names[(device / "dev").read_text().strip()] = device.name
            except OSError:
                continue
    for number, programs in sorted(find_openers(names, root).items()):
        # multipathd itself keeps the paths open in order to check them.
        if others := [program for program in programs if program.split()[0] != _DAEMON]:
            return f"{names[number]} is opened by {', '.join(others)}"
    return ""
