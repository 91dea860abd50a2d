"""The SCSI disks of the real host, against a sysfs tree in a temporary directory."""

import errno
import os
import threading
from contextlib import contextmanager

import pytest

from apply.host.scsi import kernel
from apply.host.scsi.commands import Reply
from apply.host.scsi.devices import Answer, Identity
from apply.host.scsi.kernel import KernelScsiDevices, ScsiTiming
from store.errors import MonitorModeError, UnavailableError
from tests.apply.host.scsi.fake_sysfs import NAA, WWID, FakeSysfs, designator, page

pytestmark = pytest.mark.anyio

OTHER_NAA = NAA[:-1] + b"\x02"
IDENTIFIED, SILENT = Identity(Answer.IDENTIFIED, frozenset({WWID})), Identity(Answer.SILENT)


class Array:
    """Answers each INQUIRY with `WWID`, apart from the devices that hang or cannot be opened."""

    def __init__(self):
        self.hanging, self.errors, self.opened, self.released = set(), {}, [], threading.Event()

    @contextmanager
    def open(self, node, number):
        self.opened.append(node.name)
        if node.name in self.errors:
            raise OSError(self.errors[node.name], os.strerror(self.errors[node.name]))
        if node.name in self.hanging:
            self.released.wait()
        yield lambda command, length: Reply(page(designator(3, NAA)))


@pytest.fixture
def sysfs(tmp_path):
    sysfs = FakeSysfs(tmp_path)
    sysfs.add_disk("sda", 1)
    sysfs.add_disk("sdb", 2)
    return sysfs


@pytest.fixture
def array():
    array = Array()
    yield array
    array.released.set()


@pytest.fixture
def devices(sysfs, array):
    return KernelScsiDevices(sysfs.root, read_only=False, open_device=array.open)


def written(sysfs, name, attribute):
    return (sysfs.root / "sys/block" / name / "device" / attribute).read_text()


async def test_disks_are_listed_with_the_holders_of_their_partitions(sysfs, devices, array):
    sysfs.write("block/dm-3/dm", uuid=f"mpath-{WWID}")
    sysfs.write("block/sda/holders/dm-3")
    sysfs.write("block/sdb/sdb1/holders/md0")
    first, second = await devices.disks()
    port = "iqn.2001-05.com.example:a,1"
    assert first[:-1] == ("sda", "1:0:0:1", port, {WWID}, 64 << 20, "running", (f"mpath-{WWID}",), "LIO-ORG", "disk", WWID)
    assert (second.holders, array.opened) == (("md0",), [])


async def test_the_wwid_from_udev_counts_unless_a_rescan_has_found_another_disk(sysfs, devices):
    sysfs.set_udev_wwid("8:1", "SLIO-ORG_disk_1")
    sysfs.set_udev_wwid("8:2", f"3{OTHER_NAA.hex()}")
    assert [(disk.wwid, disk.wwids) for disk in await devices.disks()] == [("SLIO-ORG_disk_1", {"SLIO-ORG_disk_1", WWID}), (WWID, {WWID})]


async def test_the_size_of_a_map_is_not_that_of_its_partition(sysfs, devices):
    for name, uuid, sectors in (("dm-0", f"part1-mpath-{WWID}", "8"), ("dm-1", f"mpath-{WWID}", "131073")):
        sysfs.write(f"block/{name}/dm", uuid=uuid)
        sysfs.write(f"block/{name}", size=sectors)
    assert (await devices.map_size(WWID), await devices.map_size(WWID[:-1])) == ((64 << 20) + 512, None)


async def test_an_unreadable_sysfs_is_an_error_and_not_an_empty_host(tmp_path):
    with pytest.raises(UnavailableError, match="cannot read the SCSI disks from sysfs"):
        await KernelScsiDevices(tmp_path, read_only=False).disks()


@pytest.mark.parametrize("action", ["rescan", "delete"])
async def test_only_the_listed_device_is_changed_and_not_its_successor(sysfs, devices, action):
    sysfs.add_disk("sdc", 3)
    listed = await devices.disks()
    sysfs.add_disk("sdb", 4, OTHER_NAA)
    sysfs.remove_disk("sdc")
    assert await devices.identify(listed) == [IDENTIFIED, SILENT, SILENT]
    await getattr(devices, action)(listed)
    assert (written(sysfs, "sda", action), written(sysfs, "sdb", action)) == ("1", "")


async def test_a_failed_write_names_the_device_and_does_not_stop_the_others(sysfs, devices):
    (sysfs.root / "sys/block/sda/device/delete").unlink()
    with pytest.raises(UnavailableError, match=r"cannot delete sda \(No such file"):
        await devices.delete(await devices.disks())
    assert written(sysfs, "sdb", "delete") == "1"


async def test_monitor_mode_only_reads(sysfs, array):
    devices, host = KernelScsiDevices(sysfs.root, read_only=True, open_device=array.open), sysfs.add_host(1)
    listed = await devices.disks()
    assert await devices.identify(listed) == [IDENTIFIED] * 2
    for change in (devices.rescan(listed), devices.delete(listed), devices.scan_hosts()):
        with pytest.raises(MonitorModeError):
            await change
    assert written(sysfs, "sda", "rescan") == written(sysfs, "sda", "delete") == (host / "scan").read_text() == ""


async def test_a_scan_skips_local_buses_and_reports_what_it_could_not_reach(sysfs, devices):
    iscsi, broken, sata = sysfs.add_host(1), sysfs.add_host(2), sysfs.add_host(3, "pci0000:00/ata1")
    (broken / "scan").unlink()
    assert await devices.scan_hosts() == ["cannot scan host2 (No such file or directory)"]
    assert ((iscsi / "scan").read_text(), (sata / "scan").read_text()) == ("- - -", "")
    (iscsi / "scan").unlink()
    with pytest.raises(UnavailableError, match="cannot scan host1"):
        await devices.scan_hosts()


async def test_an_offline_device_is_silent_but_a_missing_permission_is_an_error(devices, array):
    array.errors["sda"] = errno.ENXIO
    assert await devices.identify(await devices.disks()) == [SILENT, IDENTIFIED]
    array.errors["sda"] = errno.EPERM
    with pytest.raises(UnavailableError, match="may not send SCSI commands"):
        await devices.identify(await devices.disks())


async def test_hanging_devices_use_one_thread_each_up_to_the_limit(sysfs, array, monkeypatch):
    monkeypatch.setattr(kernel, "MAX_QUERY_THREADS", 1)
    devices = KernelScsiDevices(sysfs.root, read_only=False, timing=ScsiTiming(query=0.05), open_device=array.open)
    hanging, working = await devices.disks()
    array.hanging.add("sda")
    threads = set(threading.enumerate())
    for _ in range(3):
        assert await devices.identify([hanging]) == [SILENT]
    assert [thread.name for thread in set(threading.enumerate()) - threads] == ["scsi-query"]
    with pytest.raises(UnavailableError, match="cannot query sdb, because too many other devices are not responding"):
        await devices.identify([working])
    await devices.delete([hanging])
    assert written(sysfs, "sda", "delete") == "1"


async def test_more_devices_than_threads_are_all_asked(sysfs, array, monkeypatch):
    monkeypatch.setattr(kernel, "MAX_QUERY_THREADS", 1)
    devices = KernelScsiDevices(sysfs.root, read_only=False, open_device=array.open)
    assert await devices.identify(await devices.disks()) == [IDENTIFIED] * 2


async def test_a_file_in_place_of_the_device_node_gets_no_command(sysfs, monkeypatch):
    sent = []
    monkeypatch.setattr("fcntl.ioctl", lambda *arguments: sent.append(arguments))
    (sysfs.root / "dev").mkdir()
    (sysfs.root / "dev/sda").touch()
    devices = KernelScsiDevices(sysfs.root, read_only=False)
    listed = await devices.disks()
    assert (await devices.identify(listed), await devices.capacities(listed), sent) == ([SILENT] * 2, [None] * 2, [])
