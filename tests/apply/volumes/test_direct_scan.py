"""Finding the disks that are in use without a map, on a directory that stands for the host."""

import math
import shutil
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.cluster.san.patterns import direct_pattern
from apply.cells.direct_disks import (
    DISKS_PER_CELL,
    GUESTS_PER_DISK,
    MAX_DIRECT_DISKS,
    DirectDisk,
    DirectDisks,
    PathlessStorage,
    direct_disk_cells,
    read_direct_disks,
)
from apply.cells.guests import Guest, Guests
from apply.health.identify_paths import identify_path
from apply.volumes.direct.scan import DirectDiskScanner, confirm_uses
from apply.volumes.inventory.device_cache import DeviceCache
from apply.volumes.inventory.open_files import MIN_PAUSE_SECONDS
from apply.volumes.usage import bounded_uses
from scripts.golden.host.direct_disks import DISK, REPORT
from store.health.cells import Cell, canonical_body
from store.limits import limit
from tests.apply.volumes.disk_host import FC, ISCSI, RAID, DiskHost

SAS = "pci0/0000:02:00.0/host0/port-0:{n}/end_device-0:{n}"


@pytest.fixture
def host(tmp_path: Path) -> DiskHost:
    return DiskHost(tmp_path)


@pytest.mark.parametrize(
    ("files", "use"),
    [
        ({"proc/self/mountinfo": "36 1 8:17 / /my\\040data rw - ext4 /dev/sdb1 rw"}, "mount:/my data"),
        ({"proc/self/mountinfo": "36 1 0:44 / /srv rw - btrfs /dev/sdb1 rw"}, "mount:/srv"),
        ({"proc/swaps": "Filename Type\n/dev/sdb1 partition"}, "swap"),
        ({"sys/block/sdb/holders/md0": ""}, "md:md0"),
        ({"sys/block/sdb/sdb1/holders/dm-3": "", "sys/block/dm-3/dm/uuid": "LVM-x", "sys/block/dm-3/dm/name": "a--b-lv"}, "pv:a-b"),
        ({"sys/block/sdb/holders/dm-3": "", "sys/block/dm-3/dm/uuid": "CRYPT-x", "sys/block/dm-3/dm/name": "safe"}, "dm:safe"),
    ],
)
def test_each_use_is_found_with_the_identity_of_its_path(host: DiskHost, files: dict[str, str], use: str) -> None:
    host.disks("sda sdb")
    assert host.scan() == []
    for name, text in files.items():
        host.write(name, text)
    assert host.scanner.scan({}).disks == [DirectDisk("36001", "sdb", "fc:0x211>0x501", 2, (use,), guests=Guests((), 0, True))]


def test_an_iscsi_disk_with_one_path_and_a_t10_identifier_is_listed(host: DiskHost) -> None:
    host.disks("sda", ISCSI, "t10.IET 01")
    host.mount("8:0")
    host.write("run/udev/data/b8:0", "E:ID_SERIAL=1IET_01\n")
    files = {"iscsi_host/host0/ipaddress": "10.0.0.5", "iscsi_session/session0/targetname": "iqn.x", "iscsi_session/session0/tpgt": "1"}
    files |= {"iscsi_connection/connection0:0/persistent_address": "10.0.0.9", "iscsi_connection/connection0:0/persistent_port": "3260"}
    for name, text in files.items():
        host.write(f"sys/class/{name}", text)
    assert host.scanner.scan({}).disks == [
        DirectDisk("1IET_01", "sda", "iscsi:10.0.0.5>10.0.0.9:3260,1,iqn.x", 1, ("mount:/srv",), guests=Guests((), 0, True))
    ]


def test_the_guests_that_bypass_a_map_are_listed_even_if_multipathd_is_down(host: DiskHost) -> None:
    host.disks("sda sdb")
    host.add_map("sda sdb")
    host.write("sys/block/sdb/device/vendor", "PURE  ")
    host.write("sys/block/sdb/device/model", "FlashArray")
    for vmid, dev in {100: "dm-0", 101: "sdb", 102: "sdb1"}.items():
        host.process(vmid, "kvm", dev, cgroup=f"0::/qemu.slice/{vmid}.scope")
    [disk] = host.scanner.scan({}).disks
    assert (disk.dev, disk.paths, disk.has_map, disk.vendor, disk.product) == ("sdb", 2, True, "PURE", "FlashArray")
    assert disk.guests == Guests((Guest("vm", 101), Guest("vm", 102)), 0, True)


@pytest.mark.parametrize(
    ("program", "cgroup", "guest"),
    [
        ("kvm", "0::/site.slice/qemu.slice/101.scope/vcpu", Guest("vm", 101)),
        ("swtpm", "1:name=systemd:/qemu.slice/101.scope\n0::/", Guest("vm", 101)),
        ("kvm", "0::/lxc/220/ns/qemu.slice/101.scope", Guest("ct", 220)),
        ("qemu-kvm", r"0::/machine.slice/machine-prod.slice/machine-qemu\x2d1\x2ddb1.scope/libvirt", Guest("libvirt", None, "db1")),
        ("qemu-kvm", "0::/machine/qemu-1-db1.libvirt-qemu/emulator", Guest("libvirt", None, "db1")),
    ],
)
def test_a_guest_is_found_anywhere_in_the_cgroup_tree(host: DiskHost, program: str, cgroup: str, guest: Guest) -> None:
    host.disks("sda")
    host.process(7, program, "sda", cgroup=cgroup)
    assert host.scanner.scan({}).disks[0].guests == Guests((guest,), 0, True)


@pytest.mark.parametrize(("pid_file", "name"), [("db_1", "db_1"), ("R&amp;D&apos;s &amp;lt;", "R&D's &lt;")])
def test_a_libvirt_guest_has_the_name_that_virsh_uses(host: DiskHost, pid_file: str, name: str) -> None:
    host.disks("sda")
    host.process(7, "qemu-kvm", "sda", cgroup=r"0::/machine.slice/machine-qemu\x2d1\x2ddb1.scope")
    host.write(f"run/libvirt/qemu/{pid_file}.pid", "7")
    assert host.scanner.scan({}).disks[0].guests == Guests((Guest("libvirt", None, name),), 0, True)


@pytest.mark.parametrize("parent", [FC, SAS])
@pytest.mark.parametrize("fact", ["device", "device/wwid"])
def test_a_disk_without_an_identity_is_listed(host: DiskHost, parent: str, fact: str) -> None:
    host.disks("sda", parent)
    host.mount("8:0")
    (host.root / "sys/block/sda" / fact).unlink()
    assert host.scan() == [("sda", 1, ["mount:/srv"])]


def test_a_local_disk_with_a_map_is_not_listed(host: DiskHost) -> None:
    host.disks("sda", RAID)
    host.add_map("sda")
    host.mount("8:1")
    assert host.scanner.scan({})[:2] == ([], True)


@pytest.mark.parametrize(
    ("parent", "wwid", "other", "mounted", "paths"),
    [
        ("pci0/ata1/host{n}", "naa.5001", {}, ["8:0"], []),
        ("pci0/usb2/host{n}", "naa.5001", {}, ["8:0"], []),
        (RAID, "t10.QEMU HARDDISK", {}, ["8:0"], []),
        (RAID, "naa.6001", {"serial": "S2"}, ["8:0"], []),
        (RAID, "naa.6001", {"size": 4096}, ["8:0"], []),
        (RAID, "naa.6001", {}, ["8:0", "8:16"], []),
        (SAS, "naa.5000000000000000", {}, ["8:0"], [1]),
        (SAS, "naa.5001", {}, ["8:0"], [2]),
        (FC, "naa.6001", {"serial": "S2", "size": 4096}, ["8:0"], [1]),
        (FC, "naa.6001", {"size": 0}, ["8:0"], [1]),
        (FC, "naa.6001", {"serial": "controller B"}, ["8:0"], [2]),
        (FC, "naa.6001", {"size": 4096}, ["8:0"], [2]),
    ],
)
def test_only_paths_to_one_disk_are_counted(
    host: DiskHost, parent: str, wwid: str, other: dict[str, Any], mounted: list[str], paths: list[int]
) -> None:
    host.disks("sda", parent, wwid)
    host.disks("sdb", parent, wwid, **other)
    host.mount(*mounted)
    assert [count for _, count, _ in host.scan()] == paths


@pytest.mark.parametrize("suffix", ["", "_ENC"])
def test_a_zfs_pool_is_on_the_path_with_writes_and_a_guests_pool_of_the_same_name_is_ignored(host: DiskHost, suffix: str) -> None:
    host.disks("sda sdb")
    for number in ("8:1", "8:17"):
        host.write(f"run/udev/data/b{number}", f"E:ID_FS_TYPE=zfs_member\nE:ID_FS_LABEL{suffix}=rpool\nE:ID_FS_UUID{suffix}=77\n")
    host.write("proc/spl/kstat/zfs/rpool/state", "ONLINE")
    assert host.scan() == []
    host.write("sys/block/sdb/sdb1/stat", "90 0 0 0 12 0 0")
    assert host.scan() == [("sdb", 2, ["zfs:rpool"])]
    host.write("proc/spl/kstat/zfs/rpool/guid", "78\n")
    assert host.scan() == []
    host.write("proc/spl/kstat/zfs/rpool/guid", "77\n")
    assert host.scan() == [("sdb", 2, ["zfs:rpool"])]
    host.add_map("sda sdb")
    assert host.scan() == [], "the paths of a map show the label and the writes of a pool on the map"


def test_open_files_are_scanned_rarely_or_on_request_and_probes_are_ignored(host: DiskHost) -> None:
    host.disks("sda sdb")
    for pid, program in enumerate(("(udev-worker)", "multipathd", "pvs")):
        host.process(pid, program, "sda")
    assert host.scan() == []
    host.process(7, "fdisk", "sdb")
    assert host.scan() == []
    host.now = MIN_PAUSE_SECONDS
    assert host.scan() == [("sdb", 2, ["open:fdisk"])]
    shutil.rmtree(host.root / "proc/7")
    assert host.scan() == host.scan() == []
    host.process(8, "dd", "sdb")
    assert not host.scanner.scan({}, {8}, full=True).disks
    assert host.scanner.scan({}, full=True).disks


def test_a_requested_scan_uses_no_cached_device(host: DiskHost) -> None:
    host.disks("sda sdb")
    devices = DeviceCache(host.root, math.inf)
    devices.set_listening(True)
    host.scanner = DirectDiskScanner(host.root, identify_path, host.open_files, devices)
    assert host.scan() == []
    host.write("sys/block/sdb/holders/md0")
    assert host.scan() == [] and host.scanner.scan({}, full=True).disks


def test_an_unknown_program_that_closes_the_disk_immediately_is_no_user(host: DiskHost) -> None:
    host.disks("sda sdb")
    host.process(7, "sg_turs", "sda")
    host.process(8, "dd", "sdb")
    host.scanner = DirectDiskScanner(host.root, identify_path, sleep=lambda _: shutil.rmtree(host.root / "proc/7"))
    assert host.scan() == [("sdb", 2, ["open:dd"])]


def test_a_use_is_confirmed_by_a_second_scan() -> None:
    def disk(use: str, paths: int = 2) -> DirectDisk:
        return DirectDisk("36001", "sda", "fc:a>b", paths, (use,))

    first = confirm_uses([disk("open:dd", 1)], [])
    second = confirm_uses([disk("open:dd")], first)
    third = confirm_uses([disk("open:kvm 100")], second)
    fourth = confirm_uses([disk("open:kvm 100")], third)
    fifth = confirm_uses([disk("open:kvm 101")], fourth)
    assert [result.confirmed for [result] in (first, second, third, fourth, fifth)] == [False, False, False, True, True]


def test_the_largest_report_fits_its_cells_and_counts_the_omitted_disks() -> None:
    uses = bounded_uses([f"{n}" + "\U0001f4be" * 200 for n in range(20)])
    wide = "\U0001f4be"
    guests = Guests([Guest("libvirt", 999_999_999, wide * limit("guest_name_chars"))] * GUESTS_PER_DISK)
    disk = DirectDisk(wide * 256, "sdaaa", wide * 256, 2, uses, True, wide * 40, wide * 40, guests, True)
    pathless = [PathlessStorage("s" * 255, "p" * 255)] * limit("storage_cfg_storages")
    cells = direct_disk_cells([disk] * (MAX_DIRECT_DISKS + 3), 0.0, pathless=pathless, unread=["u" * 200] * 99)
    assert list(read_direct_disks({cell.id: cell for cell in cells}.get).pathless) == pathless
    assert len(cells) * DISKS_PER_CELL == MAX_DIRECT_DISKS and cells[0].read(DirectDisks).omitted == 3
    assert len(canonical_body(cells[0])) < limit("cell_bytes")


@pytest.mark.parametrize(("port_state", "path_state"), [("Online", "working"), ("Marginal", "working"), ("Blocked", "blocked")])
def test_a_disk_behind_a_blocked_port_is_no_working_path(host: DiskHost, port_state: str, path_state: str) -> None:
    host.disks("sdb")
    host.mount("8:17")
    host.write("sys/class/fc_remote_ports/rport-1:0-0/port_state", port_state)
    [disk] = host.scanner.scan({}).disks
    assert [path.state for path in direct_pattern(disk).paths] == [path_state]


def test_a_full_scan_finds_a_disk_in_an_alua_transition_and_other_scans_follow_it(host: DiskHost) -> None:
    def path_state(*, full: bool = False) -> str:
        [disk] = host.scanner.scan({}, full=full).disks
        return direct_pattern(disk).paths[0].state

    host.disks("sdb")
    host.mount("8:17")
    host.write("sys/block/sdb/device/access_state", "transitioning")
    assert [path_state(), path_state(full=True), path_state()] == ["working", "no-access", "no-access"]
    host.write("sys/block/sdb/device/access_state", "active/optimized")
    assert path_state() == "working"


def test_the_released_cell_of_a_blocked_disk_is_readable() -> None:
    cell = msgspec.msgpack.decode((Path(__file__).parents[2] / "data/golden/blocked-1/disks.cell").read_bytes(), type=Cell)
    assert [disk.blocked for disk in cell.read(DirectDisks).disks] == [True]


def test_the_released_cell_is_readable() -> None:
    cell = msgspec.msgpack.decode((Path(__file__).parents[2] / "data/golden/direct-1/disks.cell").read_bytes(), type=Cell)
    assert list(cell.read(DirectDisks).disks) == [DISK]
    cell = msgspec.msgpack.decode((Path(__file__).parents[2] / "data/golden/direct-1/users.cell").read_bytes(), type=Cell)
    assert read_direct_disks({"1": cell}.get) == REPORT
