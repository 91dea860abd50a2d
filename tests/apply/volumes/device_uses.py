"""Every use of a LUN's devices, and every caller of the inventory that must notice it."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from agent.host.storage.open_counts import OpenerTracker
from apply.health.identify_paths import identify_path
from apply.host.run_command import ProgramOutput
from apply.host.scsi.devices import ScsiDevice
from apply.tasks.inspection.paths import PathVerdict
from apply.tasks.inspection.stack import find_users, read_stack
from apply.tasks.retire.stale_paths import deletable_devices
from apply.volumes.direct.scan import DirectDiskScanner
from apply.volumes.direct_use import direct_use
from apply.volumes.in_use import HostUsageCheck
from apply.volumes.inventory.open_files import OpenFileScanner
from apply.volumes.usage import scan_usage
from tests.apply.volumes.disk_host import DiskHost

WWID = "36001"
DEVICES = {"sdb": ("sdb", "8:16"), "sdb1": ("sdb/sdb1", "8:17"), "dm-0": ("dm-0", "253:0")}
USES = {
    "mount": {"proc/self/mountinfo": "1 1 {number} / /srv rw - ext4 /dev/root rw"},
    "mount by source": {"proc/self/mountinfo": "1 1 0:40 / /srv rw - btrfs /dev/{dev} rw"},
    "mount without a process": {"sys/fs/ext4/{dev}/errors_count": "0"},
    "mount in a container": {"proc/7/mountinfo": "1 1 {number} / /data rw - vfat /dev/{dev} rw"},
    "swap": {"proc/swaps": "Filename\n/dev/{dev} partition"},
    "loop": {"sys/block/loop0/loop/backing_file": "/dev/{dev}"},
    "ext4 journal": {"proc/fs/jbd2/{dev}/info": ""},
    "xfs log": {"proc/self/mountinfo": "1 1 7:0 / /srv rw - xfs /dev/loop0 rw,logdev=/dev/{dev}"},
    "lio": {"sys/kernel/config/target/core/iblock_0/disk1/udev_path": "/dev/{dev}", "sys/kernel/config/target/core/iblock_0/hba_info": ""},
    "nvme target": {"sys/kernel/config/nvmet/subsystems/nqn/namespaces/1/device_path": "/dev/{dev}"},
    "btrfs": {"sys/fs/btrfs/f/devices/{dev}": "", "sys/fs/btrfs/f/devices/vda": ""},
    "zfs": {
        "run/udev/data/b{number}": "E:ID_FS_TYPE=zfs_member\nE:ID_FS_LABEL=tank\nE:ID_FS_UUID=7",
        "proc/spl/kstat/zfs/tank/guid": "7",
        "sys/block/{place}/stat": "1 0 0 0 5",
    },
    "md": {"sys/block/{place}/holders/md0": "", "sys/block/md0/dev": "9:0"},
    "volume": {
        "sys/block/{place}/holders/dm-1": "",
        "sys/block/dm-1/dev": "253:1",
        "sys/block/dm-1/dm/name": "vg-data",
        "sys/block/dm-1/dm/uuid": "LVM-x",
    },
    "open": {},
}


class LunHost(DiskHost):
    """A LUN whose map dm-0 has the path sda. The path sdb is beside the map. multipathd has both paths open."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.open_count = 0
        self.disks("sda sdb")
        self.add_map("sda")
        self.process(5, "multipathd", "sda", "sdb")

    def use(self, kind: str, dev: str) -> None:
        values = {"dev": dev, "place": DEVICES[dev][0], "number": DEVICES[dev][1]}
        for name, text in USES[kind].items():
            self.write(name.format(**values), text.format(**values))
        if kind == "open":
            self.process(7, "dd", dev)
        # The periodic callers find these two uses of a map by its open count. They must find all others without it.
        self.open_count = int(kind in ("open", "mount in a container"))

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        return frozenset()

    async def run(self, *argv: str, seconds: float) -> ProgramOutput:
        return ProgramOutput(0, str(self.open_count), "")


async def retirement(host: LunHost) -> object:
    return find_users(read_stack(WWID, ["sda", "sdb"], host.root), {}).obstacles


async def stale_deletion(host: LunHost) -> object:
    device = ScsiDevice("sdb", "1:0:0:1", "", frozenset({WWID}), 1, "running", ())
    task_host: Any = SimpleNamespace(root=host.root)
    deletable, _ = await deletable_devices(task_host, WWID, [(device, PathVerdict.OTHER_DISK)])
    return not deletable


async def map_creation(host: LunHost) -> object:
    return await direct_use(["sdb"], host.root)


async def direct_report(host: LunHost) -> object:
    report = DirectDiskScanner(host.root, identify_path, sleep=lambda _: None).scan({})
    return report.disks or not report.complete


async def pruning(host: Any) -> object:
    return await HostUsageCheck(host.root, host).reason(WWID)


async def map_report(host: LunHost) -> object:
    usage, openers = scan_usage(host.root), OpenerTracker(OpenFileScanner(host.root))
    for _ in range(2):
        await openers.update(usage, {"253:0": host.open_count})
    return usage.uses.get(WWID) or openers.uses or usage.unread


Caller = Callable[[LunHost], Awaitable[object]]
OF_PATHS, OF_MAPS = (retirement, stale_deletion, map_creation, direct_report), (retirement, pruning, map_report)


async def objecting(host: LunHost, callers: tuple[Caller, ...]) -> tuple[Caller, ...]:
    return tuple([caller for caller in callers if await caller(host)])
