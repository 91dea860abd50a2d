"""`storage create-vg` and `lun resize --pvresize` on two nodes that share iSCSI LUNs. The array's checksums show what they write.

The commands run on n1, which is also the array. A process that is named like QEMU and holds a disk open stands in for a running guest.
"""

from contextlib import contextmanager

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import begin, each, wait_cells
from scripts.hostlab.san import SharedArray, log_in, lun

IMAGE, INSIDE, POOL, REUSED, SUCCESSOR = map(lun, range(1, 6))
ALIASES = {IMAGE: "image", INSIDE: "inside", POOL: "pool", REUSED: "reused"}
"""The LUNs in the order of their numbers. Each is the base of an `lvm` storage of the same name."""
DOMAIN_FILE = "/etc/libvirt/qemu/db.xml"
SECONDS = 240


def run(node, *words):
    """Run a command, and return its exit status and its output on one line."""
    result = node.run(*words, check=False, seconds=SECONDS)
    return result.code, " ".join((result.out + result.err).split())


def refused(node, *words):
    code, output = run(node, *words)
    assert code == 1, output
    return output


@contextmanager
def unchanged(array, wwid):
    before = array.checksum(wwid)
    yield
    after = array.checksum(wwid)
    with judging_writes():
        assert after == before, f"{wwid} was written to"


@contextmanager
def stopped_guest(node, device):
    node.guest.write(DOMAIN_FILE, f"<domain><devices><disk type='block'><source dev='{device}'/></disk></devices></domain>")
    yield
    node.guest.run(["rm", DOMAIN_FILE])


@contextmanager
def running_guest(node, device):
    pid = node.guest.start(["sh", "-c", f"exec /usr/local/bin/qemu-system-x86_64 9999 3<>{device}"], "/dev/null")
    wait_for("the guest has opened its disk", lambda: node.guest.read(f"/proc/{pid}/comm").startswith("qemu"))
    yield
    node.guest.run(f"kill {pid}")


@contextmanager
def without_reads(nodes):
    """Pause the agents, and wait for udev and LVM. A read while a LUN number has no disk would fail the paths."""
    for node in nodes:
        node.guest.run(f"kill -STOP {node.pid} && udevadm settle && flock /run/lock/lvm/P_global true")
    yield
    for node in nodes:
        node.guest.run(f"kill -CONT {node.pid}")


def set_up(nodes, array):
    array.up(*ALIASES)
    each(nodes, lambda node: log_in(node.guest, nodes[0].guest, silence_seconds=30))
    each(nodes, lambda node: node.guest.run("mkdir -p /etc/libvirt/qemu && cp /bin/sleep /usr/local/bin/qemu-system-x86_64"))
    sections = ["multipath: san"]
    for wwid, name in ALIASES.items():
        sections += [f"wwid: {wwid}\n\talias {name}", f"lvm: {name}\n\tvgname host_{name}\n\tbase san:{wwid}"]
    nodes[0].guest.write("/tmp/config", "\n\n".join(sections) + "\n")
    # multipathd must not check the paths between the steps, or it would notice the reused number itself.
    rare_checks = ("defaults", "set", "polling-interval=600", "max-polling-interval=600")
    begin(nodes, rare_checks, ("config", "import", "/tmp/config"), poll_interval_ms=2000)
    for wwid in ALIASES:
        wait_cells(nodes, wwid, "healthy", {node.name: "healthy" for node in nodes}, seconds=90)


def leave_the_image_of_a_stopped_guest(nodes, array):
    n1, disk = nodes[0], nodes[0].disk(IMAGE, "image")
    n1.guest.run(rf"{{ printf 'QFI\373\0\0\0\3'; yes guest | head -c 65528; }} | dd of={disk} bs=64k iflag=fullblock oflag=direct")
    array.grow(IMAGE, 96)
    with unchanged(array, IMAGE):
        nodes[1].guest.run("ln -s /dev/mapper/image /var/lib/db.img")
        for node, source in zip(nodes, ("/dev/mapper/image", "/var/lib/db.img"), strict=True):
            with stopped_guest(node, source):
                expected = f"guest's disk on {node.name}: it is listed in the configuration of libvirt guest db"
                assert expected in refused(n1, "storage", "create-vg", "image", "--overwrite-unknown-data", "--ignore-node", "n2")
                assert expected in refused(n1, "lun", "resize", "image", "--pvresize")
        assert "--overwrite-unknown-data" in refused(n1, "storage", "create-vg", "image")
    n1.run("storage", "create-vg", "image", "--overwrite-unknown-data", seconds=SECONDS)


def leave_the_physical_volume_of_a_running_guest(nodes, array):
    """An unused physical volume is the only one that both commands would otherwise accept."""
    n1, disk = nodes[0], nodes[0].disk(INSIDE, "inside")
    n1.guest.run(f"pvcreate {disk}")
    for node, mebibytes in zip(nodes, (96, 128), strict=True):
        array.grow(INSIDE, mebibytes)
        with unchanged(array, INSIDE), running_guest(node, disk):
            assert f"guest's disk on {node.name}" in refused(n1, "storage", "create-vg", "inside")
            result = n1.run("lun", "resize", "inside", "--pvresize", "-o", "json", check=False, seconds=SECONDS)
        parts = result.json()["task"]["nodes"]
        assert result.code == 1 and [(part["size_bytes"] >> 20, part["commands"]) for part in parts] == [(mebibytes, [])] * 2, parts
        assert f"guest's disk on {node.name}" in parts[0]["message"] and "pvresize in the guest" in parts[0]["hint"], parts


def create_and_grow_a_shared_group(nodes, array):
    n1, n2 = nodes
    # The wait for a lock must not fall between the question to the paths and the write.
    holder = n1.guest.start(["sh", "-c", "exec 3>>/run/lock/lvm/V_host_pool && flock -s 3 && exec sleep 9999"], "/dev/null")
    wait_for("the lock is held", lambda: n1.guest.read(f"/proc/{holder}/comm").startswith("sleep"))
    assert "holds a lock of LVM" in refused(n1, "storage", "create-vg", "pool")
    n1.guest.run(f"kill {holder}")
    n1.run("storage", "create-vg", "pool", seconds=SECONDS)
    n1.guest.run("lvcreate -qq -Wn -L 8M -n first host_pool && lvcreate -qq -Wn -Zn -an -L 8M -n second host_pool")
    # This prepares the next step. udev reads the disk afterwards, which would fail its paths if its number were being reassigned.
    member = n1.disk(REUSED, "reused")
    n1.guest.run(f"pvcreate {member} && cp /var/lib/lab-san/{REUSED}.raw /var/lib/lab-san/{SUCCESSOR}.raw && vgextend host_pool {member}")
    n2.guest.run("lvchange -ay host_pool/second")
    array.grow(POOL, 96)
    with (
        running_guest(n1, "/dev/host_pool/first"),
        running_guest(n2, "/dev/host_pool/second"),
        stopped_guest(n2, "/dev/host_pool/first"),
    ):
        code, output = run(n1, "lun", "resize", "pool", "--pvresize")
    assert code == 0 and "has 88 MiB" in output, output


def leave_a_disk_that_has_taken_over_the_number(nodes, array):
    """The successor is an unused physical volume that could grow, so only its WWID protects it. Then it stands in for a copy of a member
    of the pool, to which `pvresize` of any other member writes."""
    n1, number = nodes[0], list(ALIASES).index(REUSED)
    with without_reads(nodes):
        array.unmap(number)
        array.map(number, SUCCESSOR)
    array.grow(SUCCESSOR, 96)
    with unchanged(array, SUCCESSOR):
        assert "another disk" in refused(n1, "storage", "create-vg", "reused", "--overwrite-unknown-data")
        assert "another disk" in refused(n1, "lun", "resize", "reused", "--pvresize")
    wait_for("the health shows the other disk", lambda: "wrong-disk" in n1.lun(REUSED)["nodes"]["n1"]["reasons"], 60, 0.3)
    n1.guest.run(f"dd if=/var/lib/lab-san/{REUSED}.raw of=/var/lib/lab-san/{SUCCESSOR}.raw bs=1M count=1 conv=notrunc,fsync")
    array.grow(POOL, 128)
    with unchanged(array, SUCCESSOR):
        assert "another disk" in refused(n1, "lun", "resize", "pool", "--pvresize")


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_only_the_hosts_own_luns_are_written_to(guests, release):
    with guests("n1", "n2") as nodes:
        array = SharedArray(nodes[0].guest)
        set_up(nodes, array)
        leave_the_image_of_a_stopped_guest(nodes, array)
        leave_the_physical_volume_of_a_running_guest(nodes, array)
        create_and_grow_a_shared_group(nodes, array)
        leave_a_disk_that_has_taken_over_the_number(nodes, array)
