"""The facts of block devices that periodic scans keep, and the shared scan of all processes."""

import errno
import fcntl
import os
import shutil
import struct
from pathlib import Path

import pytest

from apply.host.device_mapper import read_open_counts
from apply.host.kernel.files import KernelFiles
from apply.volumes.inventory.device_cache import SETTLE_SECONDS, DeviceCache, SharedDevices
from apply.volumes.inventory.open_files import MAX_PAUSE_SECONDS, MIN_PAUSE_SECONDS, PAUSE_FACTOR, OpenFileScanner
from apply.volumes.inventory.reader import Inventory

FULL_SCAN_SECONDS = 300.0


class Host:
    """A host with the maps dm-0 and dm-1, the volume dm-2 on the first, and the disk sda with a partition."""

    def __init__(self, root: Path) -> None:
        self.root, self.block, self.now = root, root / "sys/block", 0.0
        for directory in ("dm-0", "dm-1", "dm-2", "sda", "sda/sda1"):
            self.add(directory)
        self.stack("dm-2", "dm-0")
        self.cache = DeviceCache(root, FULL_SCAN_SECONDS, lambda: self.now)
        self.cache.set_listening(True)
        self.scan()

    def add(self, directory: str) -> None:
        for name in ("holders", "slaves", "dm"):
            (self.block / directory / name).mkdir(parents=True)
        (self.block / directory / "dev").write_text("253:0")

    def stack(self, upper: str, lower: str) -> None:
        for directory in self.block.glob("**/holders"):
            (directory / upper).unlink(missing_ok=True)
        for link in (self.block / upper / "slaves").iterdir():
            link.unlink()
        (self.block / lower / "holders" / upper).touch()
        (self.block / upper / "slaves" / Path(lower).name).touch()

    def scan(self) -> set[tuple[str, str]]:
        """Return the pairs of an upper and a lower device that the holders show. `below` gets those that the upper devices show."""
        inventory = Inventory(self.root, self.cache)
        devices = [*inventory.mapper_devices(), *inventory.with_partitions("sda")]
        pairs = {(holder, device.kernel) for device in devices for holder in device.holders}
        self.below = {(device.kernel, lower) for device in inventory.mapper_devices() for lower in inventory.below(device.kernel)}
        return pairs


@pytest.fixture
def host(tmp_path: Path) -> Host:
    return Host(tmp_path)


@pytest.fixture
def read(host: Host, monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """The paths that are read after the first scan."""
    paths: set[str] = set()
    for method in (KernelFiles.text, KernelFiles.attribute, KernelFiles.names):
        monkeypatch.setattr(KernelFiles, method.__name__, lambda files, path, method=method: paths.add(path) or method(files, path))
    return paths


def test_only_a_changed_device_and_its_neighbours_are_read_again(host: Host, read: set[str]) -> None:
    host.scan()
    assert read == {"sys/block"}
    host.cache.expire("dm-2")
    host.now += SETTLE_SECONDS
    host.scan()
    assert {path.split("/")[2] for path in read - {"sys/block"}} == {"dm-0", "dm-2"}
    read.clear()
    host.scan()
    assert read == {"sys/block"}


@pytest.mark.parametrize("lower", ["dm-1", "sda", "sda/sda1"])
def test_the_event_of_the_upper_device_also_updates_its_former_and_its_new_lower_device(host: Host, lower: str) -> None:
    host.stack("dm-2", lower)
    assert host.scan() == {("dm-2", "dm-0")}
    host.cache.expire("dm-2")
    assert host.scan() == host.below == {("dm-2", Path(lower).name)}


def test_a_change_shortly_after_its_event_is_found(host: Host) -> None:
    host.cache.expire("dm-2")
    host.scan()
    host.stack("dm-2", "dm-1")
    host.now += 10 * SETTLE_SECONDS
    assert host.scan() == {("dm-2", "dm-1")}


def test_the_event_of_a_partition_updates_its_disk(host: Host) -> None:
    host.add("sda/sda2")
    host.cache.expire("sda2")
    assert [device.kernel for device in Inventory(host.root, host.cache).with_partitions("sda")] == ["sda", "sda1", "sda2"]


def test_a_new_and_a_removed_device_need_no_event(host: Host) -> None:
    host.add("dm-3")
    host.stack("dm-3", "dm-1")
    shutil.rmtree(host.block / "dm-2")
    (host.block / "dm-0/holders/dm-2").unlink()
    assert host.scan() == {("dm-3", "dm-1")}


@pytest.mark.parametrize("cause", ["time", "lost events", "no events", "a new listener"])
def test_a_change_without_an_event_is_found(host: Host, cause: str) -> None:
    if cause in ("no events", "a new listener"):
        host.cache.set_listening(False)
    if cause == "no events":
        host.scan()
    host.stack("dm-2", "dm-1")
    if cause == "time":
        host.now += FULL_SCAN_SECONDS
    elif cause == "lost events":
        host.cache.expire(None)
    elif cause == "a new listener":
        host.cache.set_listening(True)
    assert host.scan() == {("dm-2", "dm-1")}


def without_events(host: Host, uuid: str = "mpath-1") -> None:
    (host.block / "dm-0/dm/name").write_text("data")
    (host.block / "dm-0/dm/uuid").write_text(uuid)
    host.cache.set_listening(False)
    host.scan()


def test_without_events_only_numbers_and_uuids_are_kept(host: Host, read: set[str]) -> None:
    without_events(host)
    Inventory(host.root, host.cache).device("dm-1")  # a scan that does not visit them
    read.clear()
    host.scan()
    assert {path for path in read if "/dm-0" in path} == {f"sys/block/dm-0/{name}" for name in ("holders", "dm/name", "slaves")}
    assert "sys/block/sda/dev" not in read


@pytest.mark.parametrize("cause", ["new device", "new name", "first UUID", "request"])
def test_without_events_another_uuid_is_found(host: Host, cause: str) -> None:
    without_events(host, "" if cause == "first UUID" else "mpath-1")
    if cause == "new device":
        (host.block / "dm-0").rename(host.root / "removed")
        shutil.copytree(host.root / "removed", host.block / "dm-0")
    elif cause == "new name":
        (host.block / "dm-0/dm/name").write_text("logs")
    elif cause == "request":
        host.cache.expire()
    (host.block / "dm-0/dm/uuid").write_text("mpath-2")
    device = Inventory(host.root, host.cache).device("dm-0")
    assert device == Inventory(host.root).device("dm-0") and device.wwid == "2"


def test_without_events_a_removed_disk_has_no_number(host: Host) -> None:
    without_events(host)
    shutil.rmtree(host.block / "sda")
    assert Inventory(host.root, host.cache).device("sda").number == ""


@pytest.mark.parametrize("has_events", [False, True])
def test_readers_share_their_facts_until_an_event_or_the_next_reading(host: Host, read: set[str], has_events: bool) -> None:
    host.cache.set_listening(has_events)
    shared = SharedDevices(host.cache)
    shared.begin_reading()
    Inventory(host.root, shared).mapper_devices()
    read.clear()
    assert Inventory(host.root, shared).device("dm-1").holders == () and not read
    host.stack("dm-2", "dm-1")
    if has_events:
        host.cache.expire("dm-2")
    else:
        shared.begin_reading()
    assert Inventory(host.root, shared).device("dm-1").holders == ("dm-2",)


def test_a_failed_read_is_repeated_and_reported_in_every_scan(host: Host) -> None:
    holders = host.block / "dm-0/holders"
    shutil.rmtree(holders)
    holders.symlink_to(holders)
    host.cache.expire()
    for _ in range(2):
        inventory = Inventory(host.root, host.cache)
        assert inventory.device("dm-0").holders == () and inventory.unread


def test_the_cache_of_another_root_is_ignored(host: Host, tmp_path: Path) -> None:
    assert Inventory(tmp_path / "other", host.cache).device("dm-0").number == ""


@pytest.mark.parametrize(("cost", "pause"), [(0.001, MIN_PAUSE_SECONDS), (0.125, 0.125 * PAUSE_FACTOR), (5.0, MAX_PAUSE_SECONDS)])
def test_the_pause_between_scans_of_all_processes_grows_with_their_cost(tmp_path: Path, cost: float, pause: float) -> None:
    now, cpu_times = [0.0], iter([0.0, cost] * 3)
    scanner = OpenFileScanner(tmp_path, lambda: now[0], cpu_times.__next__)
    first = scanner.read(fresh=False)
    now[0] = pause - 1
    assert scanner.read(fresh=False) is first
    now[0] = pause
    second = scanner.read(fresh=False)
    assert second is not first and scanner.read(fresh=True) is not second


def test_the_open_counts_omit_a_removed_device_and_any_other_error_is_raised(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def ioctl(_: int, command: int, request: bytes) -> bytes:
        assert command == 0xC138FD07 and struct.unpack_from("=4I", request) == (4, 0, 0, len(request))
        minor = os.minor(struct.unpack_from("=Q", request, 40)[0])
        if error := {1: errno.ENXIO, 2: errno.EACCES}.get(minor):
            raise OSError(error, os.strerror(error))
        return request[:24] + struct.pack("=i", minor // 100) + request[28:]

    (tmp_path / "dev/mapper").mkdir(parents=True)
    (tmp_path / "dev/mapper/control").touch()
    monkeypatch.setattr(fcntl, "ioctl", ioctl)
    assert read_open_counts(["253:0", "253:1", "", "253:300"], tmp_path) == {"253:0": 0, "253:300": 3}
    with pytest.raises(PermissionError):
        read_open_counts(["253:2"], tmp_path)
