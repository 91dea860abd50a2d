"""The commands for the guests on a dead LUN. None of them may kill a guest behind its hypervisor's back, or hit another guest."""

from pathlib import Path

import pytest

from apply.tasks.retire.release import release_commands
from tests.apply.volumes.device_uses import WWID, LunHost

DEAD, GOOD = "/dev/mapper/pool", "/dev/sdb"
UMOUNT = f"umount --all-targets {DEAD}"
KILL_AND_UMOUNT = [f"fuser --kill --mount {DEAD}", UMOUNT]
MOUNTS = "1 1 253:0 / /srv rw - ext4 /dev/dm-0 rw\n2 1 8:16 / /srv/good rw - ext4 /dev/sdb rw"
QEMU_SCOPE = r"0::/machine.slice/machine-qemu\x2d3\x2ddb1.scope/libvirt/emulator"


@pytest.fixture
def host(tmp_path: Path) -> LunHost:
    host = LunHost(tmp_path)
    (tmp_path / "dev/mapper").mkdir()
    (tmp_path / "dev/mapper/pool").symlink_to("../dm-0")
    return host


def disk(target: str, path: str, bus: str = "virtio", more: str = "", device: str = "disk") -> str:
    source = f"<source {'dev' if path.startswith('/dev/') else 'file'}='{path}'/>"
    return f"<disk device='{device}'>{source}<target dev='{target}' bus='{bus}'/>{more}</disk>"


def start_domain(host: LunHost, disks: str, *opened: str, name: str = "db_1") -> None:
    host.process(7, "qemu-system-x86", *opened, cgroup=QEMU_SCOPE)
    host.write(f"run/libvirt/qemu/{name.replace('&', '&amp;')}.pid", "7")
    host.write(f"run/libvirt/qemu/{name}.xml", f"<domstatus><domain><uuid>f00d</uuid><devices>{disks}</devices></domain></domstatus>")


def commands(host: LunHost) -> list[str]:
    return release_commands(WWID, host.root)


@pytest.mark.parametrize(
    ("disks", "expected"),
    [
        (disk("vda", GOOD) + disk("vdb", DEAD), "detach-disk db_1 vdb --live"),
        (disk("vda", DEAD) + disk("vdb", GOOD, more="<boot order='2'/>"), "detach-disk db_1 vda --live"),
        (disk("vda", GOOD) + disk("vdb", "/a", more=f"<backingStore><source dev='{DEAD}'/></backingStore>"), "detach-disk db_1 vdb --live"),
        (disk("hda", "/a.iso", "ide", device="cdrom") + disk("vda", DEAD) + disk("vdb", GOOD), "destroy db_1"),
        (disk("vda", GOOD) + disk("vdb", DEAD) + disk("sda", DEAD, "sata"), "shutdown db_1"),
        (disk("sda", DEAD, "scsi", device="cdrom") + disk("vda", GOOD), "shutdown db_1"),
        (disk("vda", GOOD) + f"<disk><source dev='{DEAD}'/></disk>", "shutdown db_1"),
        (disk("vda", GOOD), "shutdown db_1"),
        ("<damaged", "shutdown db_1"),
    ],
    ids=["data", "boot order", "backing image", "boot disk", "no hot plug", "cdrom", "no target", "not listed", "unreadable"],
)
def test_a_libvirt_guest_gets_the_mildest_command_that_works(host: LunHost, disks: str, expected: str) -> None:
    start_domain(host, disks, "dm-0")
    assert commands(host) == [f"virsh {expected}"]


@pytest.mark.parametrize("name", ["104", "--all"])
def test_a_name_that_virsh_would_misread_is_not_used(host: LunHost, name: str) -> None:
    start_domain(host, disk("vda", DEAD), "dm-0", name=name)
    assert commands(host) == ["virsh destroy f00d"]


def test_a_name_that_libvirt_escapes_is_used_as_virsh_shows_it(host: LunHost) -> None:
    start_domain(host, disk("vda", DEAD), "dm-0", name="R&D")
    assert commands(host) == ["virsh destroy 'R&D'"]


def test_the_shortened_name_of_a_scope_is_not_used(host: LunHost) -> None:
    start_domain(host, disk("vda", DEAD), "dm-0", name="db1")
    host.write("run/libvirt/qemu/db1.pid", "8")
    assert commands(host) == ["virsh shutdown 3"]


@pytest.mark.parametrize(
    ("program", "cgroup", "expected"),
    [
        ("kvm", "0::/qemu.slice/104.scope", "qm stop 104"),
        ("swtpm", "0::/qemu.slice/104.scope", "qm stop 104"),
        ("postgres", "0::/lxc/200/ns/system.slice", "pct stop 200"),
        ("postgres", r"0::/machine.slice/machine-lxc\x2d812\x2dweb.scope", "virsh --connect lxc:///system destroy 812"),
    ],
)
def test_other_programs_are_killed_only_after_the_guests_have_let_go(host: LunHost, program: str, cgroup: str, expected: str) -> None:
    host.process(7, program, "dm-0", cgroup=cgroup)
    host.process(8, "dd", "dm-0")
    assert commands(host) == [expected]
    (host.root / "proc/7/fd/0").unlink()
    assert commands(host) == [f"fuser --kill {DEAD}"]


def test_a_container_that_has_mounted_the_lun_is_stopped(host: LunHost) -> None:
    for pid, number in ((200, "253:0"), (201, "8:16")):
        host.process(pid, "init", cgroup=f"0::/lxc/{pid}/ns")
        host.write(f"proc/{pid}/mountinfo", f"1 1 {number} / / rw - ext4 /dev/root rw")
    assert commands(host) == ["pct stop 200"]


def test_an_image_on_the_dead_file_system_is_detached(host: LunHost) -> None:
    host.write("proc/self/mountinfo", MOUNTS)
    start_domain(host, disk("vda", "/srv/good/root.img") + disk("vdb", "/srv/data.img"), "/srv/good/root.img", "/srv/data.img")
    assert commands(host) == ["virsh detach-disk db_1 vdb --live", UMOUNT]


def test_guests_that_only_seem_to_be_on_the_dead_file_system_are_left_alone(host: LunHost) -> None:
    host.write("proc/self/mountinfo", MOUNTS)
    start_domain(host, disk("vda", "/srv/good/root.img"), "/srv/good/root.img")
    host.write("proc/7/mountinfo", MOUNTS)
    host.process(8, "nginx", "/srv/index.html", cgroup="0::/lxc/200/ns")
    assert commands(host) == KILL_AND_UMOUNT


@pytest.mark.parametrize(("use", "expected"), [("swap", f"swapoff {DEAD}"), ("loop", "losetup --detach /dev/loop0")])
def test_a_use_by_the_kernel_is_ended_with_its_own_command(host: LunHost, use: str, expected: str) -> None:
    host.use(use, "dm-0")
    assert commands(host) == [expected]
