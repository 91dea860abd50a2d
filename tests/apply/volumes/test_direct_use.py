"""Detecting the direct use of a path device, on a directory that stands for the host."""

from pathlib import Path

import pytest

from apply.host.sysfs import Sysfs
from apply.volumes.direct_use import direct_use, open_paths
from tests.apply.volumes.device_uses import USES, WWID, LunHost
from tests.apply.volumes.disk_host import DiskHost

pytestmark = pytest.mark.anyio


@pytest.fixture
def root(tmp_path: Path) -> Path:
    files = {
        "sys/block/sda/dev": "8:0",
        "sys/block/sda/device/wwid": "naa.6001",
        "sys/block/sdb/dev": "8:16",
        "sys/block/sdb/device/wwid": "naa.6001",
        "sys/block/sdb/sdb1/dev": "8:17",
        "sys/block/sdb/sdb1/partition": "1",
        "proc/self/mountinfo": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    return tmp_path


async def test_a_mounted_partition_and_a_holder_are_direct_uses(root: Path) -> None:
    assert await direct_use(["sda", "sdb", "sdz"], root) == ""
    (root / "proc/self/mountinfo").write_text("36 1 8:17 / /srv rw - ext4 /dev/sdb1 rw\n")
    assert await direct_use(["sda", "sdb"], root) == "sdb1 is mounted on /srv"
    (root / "sys/block/sda/holders/dm-7").mkdir(parents=True)
    assert await direct_use(["sda"], root) == "sda is held by dm-7"


async def test_an_open_device_is_a_direct_use_unless_it_is_only_inspected(tmp_path: Path) -> None:
    root = tmp_path
    host = DiskHost(root)
    host.disks("sda sdb")
    host.process(5, "multipathd", "sda", "sdb")
    host.process(4, "(udev-worker)", "sda")  # An apply itself makes udev inspect the paths.
    host.process(7, "kvm", "sdb", cgroup="0::/qemu.slice/100.scope")
    assert await direct_use(["sda"], root) == ""
    assert await direct_use(["sda", "sdb"], root) == "sdb is opened by kvm 100"


def test_disks_that_multipathd_does_not_list_are_read_each_time(root: Path) -> None:
    sysfs = Sysfs(root / "sys")
    assert sysfs.disks_except({"sda"}) == {"sdb": "36001"}
    (root / "sys/block/sdb/device/wwid").write_text("naa.6002\n")
    assert sysfs.disks_except({"sda"}) == {"sdb": "36002"}


@pytest.mark.parametrize("dev", ["sdb", "sdb1"])
@pytest.mark.parametrize("kind", USES)
async def test_only_a_use_beside_which_the_kernel_allows_a_map_defers_it(tmp_path: Path, kind: str, dev: str) -> None:
    host = LunHost(tmp_path)
    assert await open_paths({WWID: ["sdb"]}, tmp_path) == {}
    host.use(kind, dev)
    assert bool(await open_paths({WWID: ["sdb"]}, tmp_path)) == (kind in ("open", "loop", "lio", "nvme target"))


async def test_an_open_path_names_its_program_unless_another_path_is_mounted(tmp_path: Path) -> None:
    host = DiskHost(tmp_path)
    host.disks("sda sdb sdc")
    host.process(7, "dd", "sdb")
    disks = {"1": ["sda", "sdb"], "2": ["sdc"]}
    assert {wwid: item.reason for wwid, item in (await open_paths(disks, tmp_path)).items()} == {"1": "sdb is opened by dd"}
    host.write("proc/self/mountinfo", "36 1 8:0 / / rw - ext4 /dev/sda rw")
    assert await open_paths(disks, tmp_path) == {}
