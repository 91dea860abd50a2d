"""The life of an `nvmeof` storage on two booting hosts, with a volume group, two writers, outages, a resize and reboots.

n1 has the writers. n2 connects with the nvme-cli of Debian 12. Each step starts from the state that the previous one left.
"""

import contextlib
import io
import re
import tarfile
import time

import pytest

from apply.host.nvme_boot_file import NVME_BOOT_FILE
from apply.options.portals import DEFAULT_WAIT_SECONDS
from apply.volumes.boot.nvme_unit import INSTALL_NVME_UNIT, NVME_UNIT
from scripts.cluster.nodes import wait_for
from scripts.hostlab import qemu
from scripts.hostlab.booting.host import Boot
from scripts.hostlab.lab import running
from scripts.hostlab.network import STORAGE_NETS
from scripts.hostlab.node import begin, each
from scripts.hostlab.nvme.array import ADDRESSES
from scripts.hostlab.nvme.lab import NvmeLab
from scripts.hostlab.nvme.target import LAB
from scripts.hostlab.packages import Archive
from store.codes.hints import commands_in
from tests.host.nvme_storage import controllers, guide_commands, wait_controllers, wait_status
from tests.host.requirements import skip_or_fail

pytestmark = pytest.mark.nightly

A, B = ADDRESSES
NETS = tuple(STORAGE_NETS.values())
WWID = LAB.wwid(1)
SECONDS = 300
DEFAULT_RECONNECTS = 60
"""With the kernel's defaults, a controller is deleted after so many attempts, which take ten minutes."""
WRITERS = {"files": "/srv/data/blocks", "raw": "/dev/vmdata/raw"}
WRITER_UNIT = """\
[Unit]
{needs}
ExecStart=/usr/bin/python3 -B /lab/guest/numbered_writer.py write {file} /var/lib/{name}.count
ExecStopPost=/bin/sh -c 'echo $SERVICE_RESULT >> /var/lib/{name}.results; sync /var/lib/{name}.results'
[Install]
WantedBy=multi-user.target
"""
NEEDS = {
    "files": "RequiresMountsFor=/srv/data\n[Service]",
    "raw": "After=network.target\n[Service]\nTimeoutStartSec=300\nExecStartPre=sh -c 'until lvchange -ay vmdata/raw; do sleep 2; done'",
}
"""The raw writer has no order against Pathmesh's unit, so it is still writing when that stops."""


@pytest.fixture(autouse=True)
def real_host():
    """Skip without the QEMU image. The test does not need the lab's other images."""
    skip_or_fail(qemu.why_not())


def install_old_nvme_cli(host, directory):
    Archive(directory / "archive", "bookworm").unpack(["nvme-cli"], directory / "old", with_libraries=True)
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for path in (directory / "old/usr/sbin/nvme", *(directory / "old").rglob("lib*.so.*")):
            tar.add(path, path.name)
    host.guest.run("mkdir -p /opt/old && tar -xm -C /opt/old", stdin=archive.getvalue(), seconds=SECONDS)
    host.guest.write("/usr/sbin/nvme", '#!/bin/sh\nLD_LIBRARY_PATH=/opt/old exec /opt/old/nvme "$@"\n')
    assert "nvme version 2.3" in host.guest.run("nvme version").out


def confirmed(host):
    return [int(size) for size in host.guest.run(["stat", "-c", "%s", *(f"/var/lib/{name}.count" for name in WRITERS)]).out.split()]


def wait_writing(host):
    """Wait until both writers have made progress, and check that no confirmed block is lost."""
    before = confirmed(host)
    wait_for("both writers write", lambda: all(now > then for now, then in zip(confirmed(host), before, strict=True)), SECONDS, 1)
    for name, file in WRITERS.items():
        host.guest.run(f"python3 -B /lab/guest/numbered_writer.py verify {file} /var/lib/{name}.count")


def reboot_answer(host):
    report = host.run("audit", "--refresh", "--timeout", "2m", "-o", "json", check=False).json()
    print([warning["evidence"] for check in report["checks"] for warning in check["warnings"]], report["answers"]["reboot"])
    return report["answers"]["reboot"]["by_node"][host.name]


def wait_degraded(host):
    """Wait until the loss of one portal is the only problem, and a warning."""
    [problem] = wait_status(host, "common-cause")
    assert problem["severity"] == "warning"
    assert host.get(f"/v1/luns/{LAB.nqn}")["nodes"][host.name]["state"] == "degraded"


def shut_down(host):
    """Start a reboot, and return the seconds until the shutdown has ended."""
    host.hang_up()
    began = time.monotonic()
    host.guest.restart()
    seconds = time.monotonic() - began
    print(f"the shutdown took {seconds:.0f} s")
    return seconds


def add_the_storage(lab):
    n1, n2 = lab.hosts
    units = "lvm2-monitor blk-availability"
    each(lab.hosts, lambda host: host.guest.run(f"systemctl unmask {units} && systemctl enable --now {units}", seconds=SECONDS))
    n1.run("storage", "add", "nvmeof", "san", f"subsysnqn={LAB.nqn}", f"portals={A},{B}", "connect=yes")
    for host in (n1, n2):
        wait_controllers(host, {A: "live", B: "live"})
    wait_status(n1, "nvme-unit-missing")
    assert reboot_answer(n1) == "no"
    assert INSTALL_NVME_UNIT in guide_commands()
    each(lab.hosts, lambda host: host.guest.run(INSTALL_NVME_UNIT, seconds=SECONDS))
    wait_status(n1)


def mount_a_volume(lab):
    n1 = lab.host(1)
    n1.run("storage", "add", "lvm", "vmdata", "vgname=vmdata", f"base=san:{WWID}")
    wait_for("the group can be made", lambda: n1.run("storage", "create-vg", "vmdata", "--dry-run", check=False).code == 0, SECONDS, 2)
    n1.run("storage", "create-vg", "vmdata")
    for name, file in WRITERS.items():
        n1.guest.run(f"lvcreate -y -n {name} -L 64M vmdata && touch /var/lib/{name}.count", seconds=SECONDS)
        n1.guest.write(f"/etc/systemd/system/{name}.service", WRITER_UNIT.format(name=name, file=file, needs=NEEDS[name]))
    n1.guest.run("mkfs.ext4 -q /dev/vmdata/files && echo /dev/vmdata/files /srv/data ext4 _netdev 0 0 >> /etc/fstab", seconds=SECONDS)
    for host, volumes in zip(lab.hosts, ('"vmdata/files"', ""), strict=True):
        host.guest.write("/etc/lvm/lvmlocal.conf", f"activation {{ auto_activation_volume_list = [{volumes}] }}\n")
    n1.guest.run("vgchange --setautoactivation y vmdata", seconds=SECONDS)
    n1.guest.run(["systemctl", "enable", "--now", *WRITERS], seconds=SECONDS)
    wait_writing(n1)
    wait_status(n1)


def lose_a_portal_for_long(lab):
    n1 = lab.host(1)
    names = n1.guest.run("ls /sys/class/nvme").out
    lab.array.change(LAB, lambda target: target.set_port(2, up=False), ["n1"])
    wait_degraded(n1)
    connect_with_the_old_nvme_cli(lab)

    def has_outlasted_the_default():
        attempts = re.findall(r"Failed reconnect attempt (\d+)", n1.guest.run("dmesg | tail -n 20").out)
        return attempts and int(attempts[-1]) > DEFAULT_RECONNECTS + 1

    wait_for("the kernel would have given up", has_outlasted_the_default, 900, 10)
    wait_controllers(n1, {A: "live", B: "connecting"})
    wait_degraded(n1)
    wait_writing(n1)
    lab.array.change(LAB, lambda target: target.set_port(2, up=True), ["n1"])
    wait_controllers(n1, {A: "live", B: "live"})
    assert n1.guest.run("ls /sys/class/nvme").out == names
    wait_status(n1)


def connect_with_the_old_nvme_cli(lab):
    """The agent has done so in the first step. Now the unit does, and its restart disconnects nothing."""
    n2 = lab.host(2)
    n2.stop_agent()
    n2.guest.run(f"nvme disconnect -n {LAB.nqn} && systemctl restart {NVME_UNIT}", seconds=SECONDS)
    wait_controllers(n2, {A: "live", B: "live"})
    before = controllers(n2)
    n2.guest.run(f"systemctl stop {NVME_UNIT}", seconds=SECONDS)
    assert controllers(n2) == before
    n2.guest.run(f"systemctl start {NVME_UNIT}", seconds=SECONDS)
    assert controllers(n2) == before
    n2.start_agent()


def grow_the_namespace(lab):
    n1 = lab.host(1)
    lab.array.change(LAB, lambda target: target.grow_namespace(1, 512))
    print(n1.run("lun", "resize", WWID, "--pvresize", "--wait=5m", seconds=2 * SECONDS).out)
    for host in lab.hosts:
        assert host.guest.run("vgs --noheadings --units m -o vg_size vmdata").out.strip() == "508.00m"
    wait_writing(n1)
    wait_status(n1)


def reboot_without_the_agent_and_with_a_dead_portal(lab):
    n1, n2 = lab.hosts
    assert reboot_answer(n1) == "yes"
    n1.cut(NETS[0])
    wait_controllers(n1, {A: "connecting", B: "live"})
    wait_degraded(n1)
    n1.stop_agent()  # A masked unit loses its order, and would outlast the network.
    n1.guest.run("systemctl mask pathmesh", seconds=SECONDS)
    assert shut_down(n1) < DEFAULT_WAIT_SECONDS
    assert n1.guest.wait_booted() is Boot.MULTI_USER
    assert n1.guest.run("cat /var/lib/*.results").out.split() == ["success"] * len(WRITERS)
    wait_controllers(n1, {B: "live"})
    wait_writing(n1)
    states = {name: row["state"] for name, row in n2.get(f"/v1/luns/{LAB.nqn}")["nodes"].items()}
    assert states == {"n1": "unknown", "n2": "healthy"}

    n1.guest.run("systemctl unmask pathmesh", seconds=SECONDS)
    n1.start_agent()
    wait_degraded(n1)
    n1.restore(NETS[0])
    wait_controllers(n1, {A: "live", B: "live"})
    wait_status(n1)
    assert reboot_answer(n1) == "yes"


def shut_down_with_both_portals_dead(lab):
    n1 = lab.host(1)
    for net in NETS:
        n1.cut(net)
    wait_controllers(n1, {A: "connecting", B: "connecting"})
    wait_status(n1, "common-cause")
    assert shut_down(n1) <= DEFAULT_WAIT_SECONDS + 20
    for net in NETS:
        n1.restore(net)
    assert n1.guest.wait_booted() is Boot.MULTI_USER
    wait_controllers(n1, {A: "live", B: "live"})
    wait_writing(n1)
    n1.wait_ready()
    wait_status(n1)


def remove_the_storage(lab):
    n1 = lab.host(1)
    before, entries = controllers(n1), n1.guest.read(NVME_BOOT_FILE)
    n1.run("storage", "rm", "vmdata", "san")
    n1.run("storage", "allow", "--revoke", f"{LAB.nqn}@{B}")
    [problem] = wait_status(n1, "boot-entry-revoked")
    assert (controllers(n1), n1.guest.read(NVME_BOOT_FILE)) == (before, entries)
    [command] = commands_in(problem["message"])
    each(lab.hosts, lambda host: host.guest.run(command))
    wait_status(n1)
    assert [line.split()[1] for line in n1.guest.read(NVME_BOOT_FILE).splitlines() if not line.startswith("#")] == [A]
    wait_writing(n1)


STEPS = (
    add_the_storage,
    mount_a_volume,
    lose_a_portal_for_long,
    grow_the_namespace,
    reboot_without_the_agent_and_with_a_dead_portal,
    shut_down_with_both_portals_dead,
    remove_the_storage,
)


def test_the_life_of_a_storage(tmp_path):
    with running(tmp_path / "lab", ["n1", "n2"], kind=NvmeLab) as lab, contextlib.ExitStack() as stack:
        for host in lab.hosts:
            stack.callback(host.hang_up)
        lab.array.add_subsystem(LAB.name, namespaces=2)  # a single path gets no common cause
        install_old_nvme_cli(lab.host(2), tmp_path)
        begin(lab.hosts)
        for step in STEPS:
            print(f"==== {step.__name__}")
            step(lab)
