"""Detection of the users of each map, on a fake host in a directory."""

import os
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.volumes.inventory.model import vg_in_dm_name
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usage import MAX_USES, HostUsage, classify_device, scan_usage, with_groups

W, V = "3624a9370e92ace0b12e941bf000cb4d5", "3600a098038314353763f505349676e35"
GROUP = "uKP9qcyYxcOxs7b97pgduXqtgCZUid0v"
LV = "1m8jE9eb9YZKy1VzBlllLXzENSlfmRUo"


class FakeHost:
    """Block devices as sysfs shows them."""

    def __init__(self, root: Path) -> None:
        self.root = root
        for name in ("sys/block", "sys/dev/block", "proc/self", "dev"):
            (root / name).mkdir(parents=True)

    def dm(self, number: int, uuid: str, name: str, *on: str) -> Path:
        device = self._device(f"dm-{number}", f"253:{number}", *on)
        (device / "dm").mkdir()
        (device / "dm" / "uuid").write_text(uuid + "\n")
        (device / "dm" / "name").write_text(name + "\n")
        return device

    def disk(self, name: str, number: str, wwid: str = "") -> Path:
        device = self._device(name, number)
        if wwid:
            (device / "device").mkdir()
            (device / "device" / "wwid").write_text(wwid + "\n")
        return device

    def _device(self, name: str, number: str, *on: str) -> Path:
        device = self.root / "sys/block" / name
        (device / "holders").mkdir(parents=True)
        (device / "dev").write_text(number + "\n")
        (self.root / "sys/dev/block" / number).symlink_to(device)
        for below in on:
            (self.root / "sys/block" / below / "holders" / name).symlink_to(device)
            (device / "slaves").mkdir(exist_ok=True)
            (device / "slaves" / below).symlink_to(self.root / "sys/block" / below)
        return device


@pytest.fixture
def host(tmp_path: Path) -> FakeHost:
    return FakeHost(tmp_path)


def test_a_host_without_anything(tmp_path: Path) -> None:
    assert scan_usage(tmp_path) == HostUsage(fingerprint=scan_usage(tmp_path).fingerprint)
    assert Inventory(tmp_path).processes.openers("253:0") == []


@pytest.mark.parametrize("directory", ["sda", "sda/sda1"])
def test_a_device_without_a_number_is_unread(host: FakeHost, directory: str) -> None:
    """Mounts and open files are found by the number, so such a device would look unused."""
    partition = host.disk("sda", "8:0") / "sda1"
    partition.mkdir()
    (partition / "dev").write_text("8:1\n")
    complete = Inventory(host.root)
    assert [device.number for device in complete.with_partitions("sda")] == ["8:0", "8:1"] and complete.unread == ()
    (host.root / "sys/block" / directory / "dev").unlink()
    inventory = Inventory(host.root)
    inventory.with_partitions("sda")
    assert inventory.unread == (f"/sys/block/{directory}/dev (no device number)",)


def test_an_idle_map(host: FakeHost) -> None:
    host.dm(0, f"mpath-{W}", "pool")
    found = scan_usage(host.root)
    assert found.uses == {W: ()} and found.wwids_by_device_number() == {"253:0": W} and found.explained == {"253:0": 0}


def test_a_volume_group_on_a_map(host: FakeHost) -> None:
    host.dm(0, f"mpath-{W}", "pool")
    host.dm(1, f"LVM-{GROUP}{LV}", "vm--data-disk", "dm-0")
    host.dm(2, f"LVM-{GROUP}{LV}-tpool", "vm--data-thin-tpool", "dm-0")
    found = scan_usage(host.root)
    assert found.uses == {W: ("pv:vm-data",)}
    assert found.active == {GROUP: ("disk",)}, "a part of a volume is none"
    assert found.explained["253:0"] == 2


def test_a_volume_that_uses_a_disk_and_not_the_map(host: FakeHost) -> None:
    host.disk("sda", "8:0", f"naa.{W[1:]}")
    host.disk("sdb", "8:16")
    host.dm(0, f"mpath-{W}", "pool", "sda")
    host.dm(1, f"LVM-{GROUP}{LV}", "vg-a", "sda", "sdb", "dm-0")
    host.dm(2, f"LVM-{GROUP}{LV}", "vg-b", "dm-0")
    assert scan_usage(host.root).direct == {GROUP: {("sda", W)}}


def test_partitions_belong_to_their_map(host: FakeHost) -> None:
    host.dm(0, f"mpath-{W}", "pool")
    host.dm(1, f"part1-mpath-{W}", "pool-part1", "dm-0")
    host.dm(2, f"part2-mpath-{W}", "pool-part2", "dm-0")
    host.dm(3, f"CRYPT-LUKS2-{LV}-x", "safe", "dm-2")
    assert scan_usage(host.root).uses == {W: ("dm:pool-part1", "dm:safe")}
    assert set(scan_usage(host.root).wwids_by_device_number().values()) == {W} and len(scan_usage(host.root).wwids_by_device_number()) == 3


def test_mounts_and_swap(host: FakeHost) -> None:
    host.dm(0, f"mpath-{W}", "pool")
    host.dm(1, f"mpath-{V}", "pool2")
    (host.root / "proc/self/mountinfo").write_text(
        "29 1 253:0 / /srv/my\\040data rw shared:1 - ext4 /dev/mapper/pool rw\n30 1 253:0 / /other rw - ext4 x rw\nshort\n"
    )
    (host.root / "dev/dm-1").touch()
    (host.root / "proc/swaps").write_text("Filename Type Size Used Priority\n/dev/dm-1 partition 1 0 -2\n/swapfile file 1 0 -2\n")
    found = scan_usage(host.root)
    assert found.uses == {W: ("mount:/srv/my data",), V: ("swap",)}
    assert found.explained == {"253:0": 1, "253:1": 1}


def test_the_fingerprint_changes_with_devices_and_holders(host: FakeHost) -> None:
    seen = [scan_usage(host.root).fingerprint]
    host.dm(0, f"mpath-{W}", "pool")
    seen.append(scan_usage(host.root).fingerprint)
    host.dm(1, f"LVM-{GROUP}{LV}", "vg-lv", "dm-0")
    seen.append(scan_usage(host.root).fingerprint)
    (host.root / "proc/self/mountinfo").write_text("29 1 253:0 / /srv rw - ext4 x rw\n30 1 0:5 / /proc rw - proc x rw\n")
    seen.append(scan_usage(host.root).fingerprint)
    assert len(set(seen)) == 4 and scan_usage(host.root).fingerprint == seen[-1]


def test_groups_that_lvm_found_are_added() -> None:
    uses: dict[str, tuple[str, ...]] = {W: ("mount:/x",), V: ()}
    assert with_groups(uses, {W: {"vg"}, "36001": {"gone"}}) == {W: ("mount:/x", "pv:vg"), V: ()}
    assert with_groups(uses, {W: {"vg"}}, {V: {"vg"}}) == {W: ("mount:/x", "pv:vg"), V: ("copy:vg",)}


def test_the_users_listed_in_a_cell_are_bounded_and_printable() -> None:
    found = with_groups({W: tuple(f"dm:{n}" for n in range(100))}, {W: {"a\nb\x1b[31m" + "x" * 500}})[W]
    assert len(found) == MAX_USES and all(use.isprintable() and len(use) <= 100 for use in with_groups({W: ()}, {W: {"a\nb" * 99}})[W])


@pytest.mark.parametrize(
    ("number", "kind"),
    [
        ("253:0", ("map", W)),
        ("253:1", ("partition", W)),
        ("253:2", ("other", "")),
        ("8:0", ("path", W)),
        ("8:16", ("path", V)),
        ("8:32", ("other", "")),
        ("8:48", ("path", "2abc")),
        ("259:0", ("path", "eui.0011")),
        ("8:999", ("other", "")),
        ("../..", ("other", "")),
        ("", ("other", "")),
    ],
)
def test_devices_are_classified(host: FakeHost, number: str, kind: tuple[str, str]) -> None:
    host.disk("sda", "8:0", "t10.LIO     x")
    host.dm(0, f"mpath-{W}", "pool", "sda")
    host.dm(1, f"part1-mpath-{W}", "pool-part1", "dm-0")
    host.dm(2, f"LVM-{GROUP}{LV}", "vg-lv", "dm-1")
    host.disk("sdb", "8:16", f"naa.{V[1:]}")
    host.disk("sdc", "8:32")
    host.disk("sdd", "8:48", "eui.abc")
    (host.disk("nvme0n1", "259:0") / "wwid").write_text("eui.0011\n")
    assert classify_device(number, host.root) == kind


def test_a_partition_of_a_path_is_the_path(host: FakeHost) -> None:
    disk = host.disk("sda", "8:0", f"naa.{W[1:]}")
    part = disk / "sda1"
    part.mkdir()
    (part / "partition").write_text("1\n")
    (host.root / "sys/dev/block/8:1").symlink_to(part)
    assert classify_device("8:1", host.root) == ("path", W)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: a device node has to be made")
def test_openers_are_named_with_their_scope(host: FakeHost) -> None:
    node = host.root / "dev/dm-0"
    try:
        os.mknod(node, 0o60600, os.makedev(253, 0))
    except OSError as fault:
        pytest.skip(f"no device node can be made here: {fault}")
    for pid, comm, group in ((10, "kvm", "0::/qemu.slice/100.scope"), (11, "cat", "0::/user.slice/session-1.scope"), (12, "idle", "")):
        process = host.root / "proc" / str(pid)
        (process / "fd").mkdir(parents=True)
        (process / "comm").write_text(comm + "\n")
        (process / "cgroup").write_text(group + "\n")
    for pid in (10, 11):
        (host.root / f"proc/{pid}/fd/3").symlink_to(node)
    for pid in (12, 13):
        (host.root / f"proc/{pid}/fd").mkdir(parents=True, exist_ok=True)
        (host.root / f"proc/{pid}/fd/4").symlink_to(host.root / "elsewhere")
    processes = Inventory(host.root).processes
    assert [process.program for process in processes.openers("253:0")] == ["kvm 100", "cat"] and not processes.openers("253:1")


@given(
    st.from_regex(r"[a-zA-Z0-9+_.][a-zA-Z0-9+_.-]{0,20}", fullmatch=True),
    st.from_regex(r"[a-zA-Z0-9+_.][a-zA-Z0-9+_.-]{0,20}", fullmatch=True),
)
def test_the_group_in_a_device_name(group: str, volume: str) -> None:
    assert vg_in_dm_name(f"{group.replace('-', '--')}-{volume.replace('-', '--')}") == group
