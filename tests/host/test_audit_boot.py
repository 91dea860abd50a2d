"""The audit finds what would not return after a reboot, and its cures work when pasted, while a file system stays mounted.

Each step starts from the state that the previous one left.
"""

import json
import shlex

import pytest

from agent.features.audit.checks.boot import CHECKS
from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.manual_hosts import install_storage_lock
from scripts.hostlab.network import Net
from scripts.hostlab.node import begin
from scripts.hostlab.san import log_in, serve_iscsi
from tests.agent.pasting import commands_in

CODES = {check.code for check in CHECKS}
SYSTEMCTL = "env -u SYSTEMD_UNIT_PATH systemctl --root=/"
"""The guests' systemd sees only the lab's units, so systemctl must change the installed ones itself."""
HOST_STATE = (
    # An idle udevd removes its own lock files from /run/udev/links. An event would still show in /run/udev/data.
    "find /etc /run /var /root /tmp /dev/disk /dev/mapper -xdev ! -path '/var/log/*' ! -path '/run/udev/links*' "
    # Each of LVM's reports may create its directory of locks, and its hints.
    "! -path /run/lock ! -path /run/lock/lvm ! -path /run/lvm ! -path /run/lvm/hints "
    "-printf '%p %s %T@ %m\\n' | sort; dmsetup table; "
    "dmsetup info -c -o name,events; cat /sys/class/iscsi_connection/*/local_port; pgrep -x 'multipathd|iscsid'"
)
SOCKET_UNITS = {
    "multipathd.socket": "[Socket]\nListenStream=@/org/kernel/linux/storage/multipathd\nListenStream=/run/multipathd.socket\n",
    "multipathd.service": "[Service]\nExecStart=/bin/sh -c 'touch /run/activated; exec sleep infinity'\n",
}
BOOT_SERVICES = ("multipathd.service", "iscsid.service", "open-iscsi.service")


def record_successful_starts(node):
    """Start a stand-in for each service, because the daemons run outside systemd here, and the audit requires a successful start."""
    for name in BOOT_SERVICES:
        node.guest.write(f"/run/lab-units/{name}", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
    node.guest.run(f"systemctl daemon-reload && systemctl start {' '.join(BOOT_SERVICES)}")


def open_checks(report):
    checks = {check["code"]: check for check in report["checks"]}
    return {code: checks[code] for code in CODES if checks[code]["status"] != "passed"}


def expect(node, *codes, ignored=()):
    """Wait until exactly these checks do not pass, apart from the `ignored` ones, and return their warnings."""

    def warnings():
        checks = {code: check for code, check in open_checks(node.get("/v1/audit?refresh=1")).items() if code not in ignored}
        if {code: check["status"] for code, check in checks.items()} != dict.fromkeys(codes, "warning"):
            raise KeyError(checks)
        return [[warning for check in checks.values() for warning in check["warnings"]]]

    return wait_for(f"warnings of {codes}", warnings, 150, 3)[0]


def cure(node, code, choice=slice(None), ignored=()):
    for warning in expect(node, code, ignored=ignored):
        for words in commands_in(warning["cure"])[choice]:
            node.guest.run(shlex.join(words).replace("systemctl", SYSTEMCTL, 1))
    expect(node)


def check_logins(node, portal):
    run = node.guest.run
    cure(node, "session-not-persistent")
    run(f"iscsiadm -m node -p {portal} --logout")
    # A LUN that still expects the path of that session has a lost path, and any other has a single interface.
    cure(node, "record-without-session", slice(1), ignored=["single-interface"])
    run(f"rm -rf /etc/iscsi/nodes/*/{portal},* /var/lib/iscsi/nodes/*/{portal},*")
    cure(node, "session-not-persistent")
    run(f"iscsiadm -m node -p {portal} --logout && iscsiadm -m node --loginall=automatic", check=False)  # as at boot
    expect(node)
    unused = f"iscsiadm -m node -T iqn.2001-05.com.example:unused -p {portal}"
    run(f"{unused} -o new && {unused} -o update -n 'node.conn[0].startup' -v automatic")
    cure(node, "record-without-session", slice(1, 2))
    run("echo InitiatorName=iqn.2001-05.com.example:other > /etc/iscsi/initiatorname.iscsi")
    cure(node, "initiator-name-changed")


def check_services(node):
    node.guest.run(f"{SYSTEMCTL} disable multipathd.service multipathd.socket && {SYSTEMCTL} mask iscsid.service")
    assert len(expect(node, "service-not-enabled")) == 2
    cure(node, "service-not-enabled")
    node.guest.run(f"{SYSTEMCTL} disable open-iscsi.service")
    cure(node, "session-not-persistent")


def check_shared_storage(node, disk):
    run, allocate = node.guest.run, "sh /lab/guest/stand-ins/pvesm alloc store"
    install_storage_lock(node.guest)
    run(f"vgcreate vms {disk}")
    node.guest.write("/etc/pve/storage.cfg", "lvm: store\n\tvgname vms\n\tshared 1\n")
    run(f"{allocate} 100 vm-100-disk-0 4M")
    expect(node)
    run(f"PVE_VERSION=8 {allocate} 101 vm-101-disk-0 4M && lvcreate -y -n own -L 4M vms")
    assert len(expect(node, "proxmox-autoactivation")) == 2
    node.stop_agent()
    assert audit_locally(node)["proxmox-autoactivation"]["status"] == "warning"
    node.start_agent()
    cure(node, "proxmox-autoactivation")
    run(f"PVE_VERSION=8 {allocate} 102 vm-102-disk-0 4M")
    cure(node, "proxmox-autoactivation")
    assert run("vgchange -q -an vms > /dev/null && vgchange -q -aay vms > /dev/null && lvs --noheadings -S lv_active=active vms").out == ""
    run("rm -r /etc/pve && vgremove -y vms")


def check_guest_group(node, disk):
    run = node.guest.run
    run(f"vgcreate inner {disk} && lvcreate -y -n root -L 8M inner && cp /bin/sleep /usr/local/bin/kvm")
    expect(node)
    node.guest.start(["sh", "-c", f"exec /usr/local/bin/kvm 3600 < {disk}"], "/var/log/kvm.log")
    rule = expect(node, "guest-vg-active")[0]["cure"].split()[1]
    node.guest.write("/etc/lvm/lvm.conf", f"devices {{ global_filter = [ {rule} ] }}\n")
    cure(node, "guest-vg-active")
    run("vgchange -aay")
    expect(node)


def audit_locally(node):
    """Return the open checks of `audit --local`, which must leave the host as it is."""
    before = node.guest.run(f"udevadm settle; {HOST_STATE}").out
    report = node.run("audit", "--local", "-o", "json", check=False, seconds=180).json()
    changes = set(node.guest.run(HOST_STATE).out.splitlines()) ^ set(before.splitlines())
    assert not changes, "\n".join(sorted(changes))
    return open_checks(report)


def check_stopped_multipathd(node):
    run = node.guest.run
    run("multipathd shutdown && systemctl stop multipathd.service")
    wait_for("multipathd has stopped", lambda: not run("pgrep -x multipathd", check=False).out, 30)
    for name, text in SOCKET_UNITS.items():
        node.guest.write(f"/run/lab-units/{name}", text)
    run("systemctl daemon-reload && systemctl start multipathd.socket")
    assert audit_locally(node)["map-not-persistent"]["status"] == "not-checked"
    assert not node.guest.exists("/run/activated")
    run("timeout 10 multipathd show daemon", check=False)
    wait_for("a connection starts the service", lambda: node.guest.exists("/run/activated"), 30)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_the_boot_checks_find_their_faults_and_the_cures_work(guests):
    with guests("n1", "target", systemd=True) as [node, target]:
        run, portal = node.guest.run, Net.SAN_B.address(target.guest.number)
        serve_iscsi(target.guest, 2)
        log_in(node.guest, target.guest, silence_seconds=30)
        mounted, passed = sorted(set(run('multipathd show paths raw format "%w"').out.split()))
        node.guest.write("/etc/multipath.conf", "overrides {\n no_path_retry 12\n}\n")
        run(f"multipath -a {mounted} && multipath -a {passed} && multipathd reconfigure")
        wait_for("the maps exist", lambda: all(node.guest.exists(f"/dev/mapper/{wwid}") for wwid in (mounted, passed)), 60)
        run(f"mkfs.ext4 -q /dev/mapper/{mounted} && mount /dev/mapper/{mounted} /mnt")
        record_successful_starts(node)
        checks = audit_locally(node)
        assert checks.keys() == {"session-not-persistent"}, json.dumps(checks)

        begin([node])
        check_logins(node, portal)
        check_services(node)
        run(f"multipath -w {mounted}")
        cure(node, "map-not-persistent")
        check_shared_storage(node, f"/dev/mapper/{passed}")
        check_guest_group(node, f"/dev/mapper/{passed}")
        run(f"ip route add {portal} dev vec1")
        assert expect(node, "single-interface")[0]["evidence"] == "all sessions leave through vec1"
        run(f"ip route del {portal}")
        expect(node)
        assert "I/O is queued for " in json.dumps(node.get("/v1/audit"))
        run("dd if=/dev/zero of=/mnt/file bs=4k count=1 conv=fsync")

        node.stop_agent()
        check_stopped_multipathd(node)
