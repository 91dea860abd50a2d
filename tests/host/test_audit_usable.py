"""LUNs that are up but unusable, under the shipped unit. The array runs in the guest. Each step starts from the previous one's state."""

import json
import struct

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import make_cluster
from tests.agent.pasting import commands_in

IO, FILE_SYSTEM = "io-failing", "file-system-errors"
TARGET = "iqn.2001-05.com.example:usable"
CONF = "defaults {\n find_multipaths yes\n path_grouping_policy multibus\n no_path_retry fail\n polling_interval 2\n}\n"
LOGIN = f"""set -e
modprobe iscsi_tcp
truncate -s 96M /var/tmp/lun.raw
tgtadm --op new --mode target --tid 1 -T {TARGET}
tgtadm --op new --mode logicalunit --tid 1 --lun 1 -b /var/tmp/lun.raw
tgtadm --op bind --mode target --tid 1 -I ALL
multipathd reconfigure; iscsid
for n in 1 2; do iscsiadm -m node -T {TARGET} -p 127.0.0.$n -o new; done
iscsiadm -m node --login; udevadm settle
"""
RESERVE = f"""set -e
iscsiadm -m iface -I other -o new; iscsiadm -m iface -I other -o update -n iface.initiatorname -v iqn.2001-05.com.example:other
iscsiadm -m node -T {TARGET} -p 127.0.0.3 -I other -o new; iscsiadm -m node -T {TARGET} -p 127.0.0.3 -I other -l
iscsiadm -m session -r 3 --rescan; udevadm settle
disk=$(ls /sys/class/iscsi_session/session3/device/target*/*:1/block); sg_turs /dev/$disk || true
sg_persist -n -o -G -S 0xabc /dev/$disk; sg_persist -n -o -R -K 0xabc -T 5 /dev/$disk
udevadm settle; iscsiadm -m session -r 3 -u; udevadm settle
"""
CLEAR = "sg_turs /dev/sda; sg_persist -n -o -G -S 0xdef /dev/sda && sg_persist -n -o -C -K 0xdef /dev/sda"
PARTITION_TABLE = struct.pack("<446x 4xB3xII 4xB3xII 32xH", 0x83, 2048, 61440, 0x8E, 63488, 122880, 0xAA55)
VOLUMES = """set -e
dd of={disk} conv=fsync; udevadm settle; kpartx -u -p -part {disk}; udevadm settle
vgcreate san {disk}-part2; lvcreate -y -n hidden -L 24M san
mkfs.ext4 -q -e remount-ro {disk}-part1; mkfs.ext4 -q -e remount-ro /dev/san/hidden
mkdir -p /mnt/data /mnt/hidden; mount {disk}-part1 /mnt/data
"""
CONTAINER = "umount /mnt/data; mount /dev/san/hidden /mnt/hidden && echo $$ > /run/container.pid && exec sleep infinity"
HIDDEN = "/proc/$(cat /run/container.pid)/root/mnt/hidden"


def set_up(node):
    """Return the map of a LUN that another host has reserved."""
    guest = node.guest
    guest.start(["tgtd", "-f"], "/var/log/tgtd.log")
    wait_for("tgtd answers", lambda: guest.run("tgtadm --op show --mode sys", check=False).code == 0, 60)
    guest.write("/etc/multipath.conf", CONF)
    guest.run(LOGIN, seconds=120)
    wait_for("the map exists", node.maps, 60)
    guest.run(RESERVE, seconds=120)
    ((wwid, name),) = node.maps().items()
    return node.disk(wwid, name)


def audit(node, code, *, local=False):
    report = node.run("audit", "--local", "-o", "json", check=False, seconds=180).json() if local else node.get("/v1/audit?refresh=1")
    check = next(check for check in report["checks"] if check["code"] == code)
    print(check)
    return check


def wait_problem(node, code, *, present=True):
    wait_for(f"{code} is {'reported' if present else 'over'}", lambda: (code in json.dumps(node.get("/v1/status"))) == present, 60, 1)


def check_restart(node, code):
    node.stop_agent()
    node.start_agent()
    wait_problem(node, code)


def check_reservation(node, disk):
    guest, write = node.guest, f"dd if=/dev/zero of={disk} bs=4k count=1 oflag=direct"
    wait_for("the idle LUN passes", lambda: audit(node, IO)["status"] == "passed", 60, 1)
    guest.start(["sh", "-c", f"until [ -e /run/stop ]; do {write}; sleep 0.4; done"], "/var/log/writer.log")
    assert audit(node, IO, local=True)["status"] == "warning"
    wait_problem(node, IO)
    guest.run("touch /run/stop")
    check_restart(node, IO)
    result = node.run("check", check=False)
    assert result.code == 2 and IO in result.out
    assert "reservation" in json.dumps(node.get("/v1/status"))

    (warning,) = audit(node, IO)["warnings"]
    assert "0xabc" in guest.run(commands_in(warning["cure"])[0]).out
    node.run("audit", "accept", warning["id"], "--reason", "passive node")
    wait_problem(node, IO, present=False)
    assert audit(node, IO)["status"] == "accepted"
    node.run("audit", "accept", warning["id"], "--revoke")
    wait_problem(node, IO)

    guest.run(CLEAR)
    guest.run(f"for n in 1 2 3 4 5 6; do {write}; done")
    wait_problem(node, IO, present=False)


def check_refused_commands(node, disk):
    refuse = "for path in sda sdb; do ! sg_inq -f -p 0xee /dev/$path || exit 1; done"
    for _ in range(4):
        node.guest.run(f"for n in 1 2 3 4 5; do {refuse}; dd if=/dev/zero of={disk} bs=4k count=1 conv=fsync; sleep 0.5; done")
        assert audit(node, IO)["warnings"] == []


def cause_outage(node):
    guest = node.guest
    guest.run("for path in sda sdb; do echo offline > /sys/block/$path/device/state; done")
    guest.run(f"for place in /mnt/data {HIDDEN}; do dd if=/dev/zero of=$place/a bs=64k count=4 conv=fsync; done; sync")
    guest.run("for path in sda sdb; do echo running > /sys/block/$path/device/state; done")
    wait_for("the paths are up", lambda: guest.run("dmsetup status --target multipath").out.count(" F ") == 0, 60, 1)
    for place in ("/mnt/data", HIDDEN):
        assert guest.run(f"touch {place}/b", check=False).code


def check_file_systems(node, disk):
    guest = node.guest
    guest.run(VOLUMES.format(disk=disk), stdin=PARTITION_TABLE, seconds=120)
    guest.start(["unshare", "--mount", "sh", "-c", CONTAINER], "/var/log/container.log")
    wait_for("the volume is mounted", lambda: guest.run("test -s /run/container.pid", check=False).code == 0, 30)
    assert audit(node, FILE_SYSTEM)["status"] == audit(node, FILE_SYSTEM, local=True)["status"] == "passed"
    cause_outage(node)
    wait_problem(node, FILE_SYSTEM)
    check_restart(node, FILE_SYSTEM)
    assert len(audit(node, FILE_SYSTEM, local=True)["warnings"]) == 2
    assert audit(node, IO)["warnings"] == []
    hidden, visible = sorted(audit(node, FILE_SYSTEM)["warnings"], key=lambda warning: warning["evidence"])
    assert "san-hidden" in hidden["evidence"] and "/mnt/data" in visible["evidence"]

    guest.run("kill $(cat /run/container.pid)")
    wait_for("the volume is unmounted", lambda: len(audit(node, FILE_SYSTEM)["warnings"]) == 1, 30, 1)
    unmount, repair = commands_in(visible["cure"])
    guest.run(unmount)
    for command in (repair, *commands_in(hidden["cure"])):
        result = guest.run(command, check=False)
        assert result.code in (0, 1), result  # 1 means that errors were corrected
    # The errors of an earlier mount do not count.
    guest.run(f"printf 'ssv error_count 3\\nssv last_error_time @%s\\n' $(($(date +%s) - 5)) | debugfs -w -f - {disk}-part1")
    guest.run(f"mount {disk}-part1 /mnt/data && touch /mnt/data/b && grep -x 3 /sys/fs/ext4/dm-*/errors_count")
    assert audit(node, FILE_SYSTEM)["status"] == "passed"
    wait_problem(node, FILE_SYSTEM, present=False)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_a_reserved_lun_and_stopped_file_systems_are_found_and_cured(guests):
    with guests("n1", systemd=True) as [node]:
        disk = set_up(node)
        make_cluster([node], mode="monitor")
        check_reservation(node, disk)
        check_refused_commands(node, disk)
        check_file_systems(node, disk)
