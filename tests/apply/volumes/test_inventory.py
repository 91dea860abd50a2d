"""Every use of a device against every caller of the inventory. A caller that misses a use may delete a disk or allow a stop."""

import shutil
from pathlib import Path

import pytest

from apply.host.kernel.files import KernelFiles
from apply.tasks.retire.release import release_commands
from apply.volumes.inventory.claims import kernel_claims
from apply.volumes.inventory.processes import Processes
from tests.apply.volumes.device_uses import DEVICES, OF_MAPS, OF_PATHS, USES, WWID, Caller, LunHost, objecting
from tests.apply.volumes.disk_host import DiskHost

pytestmark = pytest.mark.anyio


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
    host = DiskHost(tmp_path)
    host.disks("sdb")
    for pid in (10, 11):
        host.process(pid, "blkid", "sdb")
    processes = Processes(KernelFiles(tmp_path))
    assert processes.openers("8:99") == []  # this scans the open files
    shutil.rmtree(tmp_path / "proc/10")
    (tmp_path / "proc/11/comm").unlink()
    assert [(process.pid, process.may_be_guest) for process in processes.openers("8:16")] == [(11, True)]
