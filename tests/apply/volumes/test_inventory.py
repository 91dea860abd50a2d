"""Every use of a device against every caller of the inventory. A caller that misses a use may delete a disk or allow a stop."""

import shutil
from collections.abc import Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.host.storage.open_counts import OpenerTracker
from apply.health.identify_paths import identify_path
from apply.host.kernel.files import KernelFiles
from apply.host.run_command import ProgramOutput
from apply.host.scsi.devices import ScsiDevice
from apply.tasks.inspection.paths import PathVerdict
from apply.tasks.inspection.stack import find_users, read_stack
from apply.tasks.retire.release import release_commands
from apply.tasks.retire.stale_paths import deletable_devices
from apply.volumes.direct.scan import DirectDiskScanner
from apply.volumes.direct_use import direct_use
from apply.volumes.in_use import HostUsageCheck
from apply.volumes.inventory.claims import kernel_claims
from apply.volumes.inventory.open_files import OpenFileScanner
from apply.volumes.inventory.processes import Processes
from apply.volumes.usage import scan_usage
from tests.apply.volumes.test_direct_scan import Host

pytestmark = pytest.mark.anyio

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


class LunHost(Host):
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


@pytest.mark.parametrize("dev", DEVICES)
@pytest.mark.parametrize("kind", USES)
async def test_every_caller_sees_every_use(tmp_path: Path, kind: str, dev: str) -> None:
    host, callers = LunHost(tmp_path), OF_MAPS if dev == "dm-0" else OF_PATHS
    assert await objecting(host, callers) == ()
    host.use(kind, dev)
    assert await objecting(host, callers) == callers
    report = host.scanner.scan({})
    assert report.complete and [disk.dev for disk in report.disks] == ([] if dev == "dm-0" else ["sdb"])


@pytest.mark.parametrize(("node", "entry"), [("sg1", "scsi_generic/sg1"), ("bsg/1:0:0:1", "bsg/1:0:0:1")])
async def test_a_generic_scsi_device_stands_for_its_disk(tmp_path: Path, node: str, entry: str) -> None:
    host = LunHost(tmp_path)
    host.write(f"sys/class/{entry}/device/block/sdb")
    host.write(f"dev/{node}")
    host.process(7, "kvm", node)
    assert await objecting(host, OF_PATHS) == OF_PATHS


@pytest.mark.parametrize(
    ("source", "callers"),
    [
        *((source, OF_PATHS + OF_MAPS) for source in ("proc/self/mountinfo", "proc/swaps", "sys/fs", "proc/spl/kstat/zfs", "sys/block")),
        *((source, OF_PATHS) for source in ("proc/7/fd", "proc/7/mountinfo", "sys/block/sdb/holders", "sys/block/sdb/dev")),
        *((source, OF_MAPS) for source in ("sys/block/dm-0/holders", "sys/block/dm-0/dm/uuid")),
    ],
)
async def test_no_caller_takes_an_unreadable_source_for_no_use(tmp_path: Path, source: str, callers: tuple[Caller, ...]) -> None:
    host, path = LunHost(tmp_path), tmp_path / source
    shutil.rmtree(path, ignore_errors=True)
    host.write(source)
    path.unlink()
    path.symlink_to(path)  # not even root can read this
    assert await objecting(host, callers) == callers


@pytest.mark.parametrize(
    ("kind", "programs"),
    [
        *{"mount": ["fuser", "umount"], "swap": ["swapoff"], "loop": ["losetup"], "volume": ["dmsetup"], "open": ["fuser"]}.items(),
        *((kind, []) for kind in ("zfs", "btrfs", "md")),
    ],
)
def test_only_users_without_another_disk_are_released(tmp_path: Path, kind: str, programs: list[str]) -> None:
    LunHost(tmp_path).use(kind, "dm-0")
    assert [command.split()[0] for command in release_commands(WWID, tmp_path)] == programs


@pytest.mark.parametrize(("inside", "where", "node"), [("/sdb", "volume", "volume"), ("/", "chroot/dev", "chroot/dev/sdb")])
async def test_a_device_node_that_is_mounted_elsewhere(tmp_path, inside, where, node):
    host = LunHost(tmp_path)
    host.write(node)
    host.process(7, "postgres", str(tmp_path / node))
    assert await objecting(host, OF_PATHS) == ()
    host.write("proc/7/mountinfo", f"1 1 0:5 {inside} {tmp_path / where} rw - devtmpfs udev rw")
    assert await objecting(host, OF_PATHS) == OF_PATHS


def test_a_loop_device_that_cannot_be_queried_is_unread(tmp_path: Path) -> None:
    for name in ("sys/block/loop0/loop/backing_file", "dev/loop0"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text("/dev/disk-of-a-container")
    files = KernelFiles(tmp_path)
    assert [device for device, _ in kernel_claims(files, ["loop0"], [])] == [""]
    assert any(source.startswith("/dev/loop0 ") for source in files.unread)


def test_an_opener_that_has_ended_is_no_user_but_one_without_a_name_is(tmp_path: Path) -> None:
    host = Host(tmp_path)
    host.disks("sdb")
    for pid in (10, 11):
        host.process(pid, "blkid", "sdb")
    processes = Processes(KernelFiles(tmp_path))
    assert processes.openers("8:99") == []  # this scans the open files
    shutil.rmtree(tmp_path / "proc/10")
    (tmp_path / "proc/11/comm").unlink()
    assert [(process.pid, process.may_be_guest) for process in processes.openers("8:16")] == [(11, True)]
