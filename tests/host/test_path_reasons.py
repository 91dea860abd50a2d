"""The iSCSI and SCSI rows of the decision table, provoked for real. The agent runs under the shipped unit with its restrictions.

`test_iscsi.py` has the portal that does not answer.
"""

import re

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node, begin, wait_cells
from scripts.hostlab.san import TARGET, SharedArray, log_in, lun, serve_iscsi
from tests.host.path_reasons import devices_of, follow_step, remove_the_address, set_offline, wait_reason, wait_repaired, wait_step

pytestmark = pytest.mark.nightly

BRIDGE = "san-b"
"""The interface of the second storage network. Unlike a guest's own interfaces, it can lose its link."""
TGTADM = "tgtadm --lld iscsi"


def prepare(node: Node, target: Node) -> list[str]:
    """Log the node in and start its agent. Return the WWIDs of the target's two LUNs."""
    run, address = node.guest.run, f"{Net.SAN_B.address(node.guest.number)}/24"
    run(f"modprobe bridge && ip link add {BRIDGE} address 02:00:00:00:91:01 type bridge && ip address del {address} dev vec2")
    run(f"ip link set vec2 master {BRIDGE} && ip address add {address} dev {BRIDGE} && ip link set {BRIDGE} up")
    node.guest.write("/run/lab-units/iscsid.service", "[Service]\nExecStart=/usr/sbin/iscsid --foreground\n")
    run("modprobe iscsi_tcp && systemctl daemon-reload && systemctl start iscsid")
    serve_iscsi(target.guest, 2)
    log_in(node.guest, target.guest, silence_seconds=3)
    wwids = sorted(set(run('multipathd show paths raw format "%w"').out.split()))
    options = ("no-path-retry=12", "path-grouping-policy=multibus", "path-selector=round-robin")
    begin([node], ("defaults", "set", *options), ("lun", "add", *wwids))
    for wwid in wwids:
        wait_cells([node], wwid, "healthy")
    return wwids


def close_connection(node: Node, target: Node, net: Net) -> None:
    listing = target.guest.run(f"{TGTADM} --op show --mode conn --tid 1").out
    [session] = [entry.split()[0] for entry in listing.split("Session:")[1:] if net.address(node.guest.number) in entry.split()]
    target.guest.run(f"{TGTADM} --op delete --mode conn --tid 1 --sid {session} --cid 0")


def disable_the_interface(node: Node) -> None:
    node.guest.run(f"ip link set {BRIDGE} down")
    wait_reason(node, "interface-disabled")
    follow_step(node, "ip link set")


def pull_the_cable(node: Node) -> None:
    node.guest.run("ip link set vec2 nomaster")
    assert "cable" in wait_reason(node, "no-link")["hint"]
    node.guest.run(f"ip link set vec2 master {BRIDGE}")
    wait_repaired(node)


def stop_iscsid(node: Node, target: Node) -> None:
    node.guest.run("systemctl stop iscsid")
    close_connection(node, target, Net.SAN_A)
    wait_reason(node, "iscsid-stopped")
    follow_step(node, "systemctl start iscsid")


def drop_tcp(node: Node, target: Node) -> None:
    rule = f"to {Net.SAN_B.address(node.guest.number)} ipproto 6 sport 3260 blackhole"
    target.guest.run(f"ip rule add {rule}")
    assert "firewall" in wait_reason(node, "tcp-dropped", 150)["hint"]
    target.guest.run(f"ip rule del {rule}")
    wait_repaired(node)


def refuse_the_login(node: Node, target: Node) -> None:
    access = f"{TGTADM} --mode target --tid 1"
    target.guest.run(f"{access} --op bind -I {Net.SAN_B.address(node.guest.number)} && {access} --op unbind -I ALL")
    close_connection(node, target, Net.SAN_A)
    assert "`journalctl -u iscsid`" in wait_reason(node, "login-refused", 150)["hint"]
    target.guest.run(f"{access} --op bind -I ALL")
    wait_repaired(node)


def refuse_a_lun(node: Node, target: Node) -> None:
    update = f"{TGTADM} --op update --mode logicalunit --tid 1 --lun 2 --params"
    target.guest.run(f"{update} online=0")
    assert "on the array" in wait_reason(node, "lun-refused")["hint"]
    target.guest.run(f"{update} online=1")
    wait_repaired(node)


def set_offline_without_recheck(node: Node, wwid: str) -> None:
    node.run("defaults", "set", "recheck-wwid=no")
    wait_for(
        "recheck_wwid is off", lambda: not re.search(r'recheck_wwid "?yes', node.guest.run("multipathd show config local").out), 60, 0.5
    )
    set_offline(node, wwid, "device/delete")


def make_a_port_unavailable(node: Node) -> None:
    """The guests' kernel has no ALUA handler, so the state is only a candidate. tgt has no ALUA, so the node is its own array."""
    SharedArray(node.guest).up(lun(1))
    for net in (Net.SAN_A, Net.SAN_B):
        record = f"iscsiadm -m node -T {TARGET} -p {net.address(node.guest.number)}:3260,1"
        node.guest.run(f"{record} --op new && {record} --login && udevadm settle")
    node.run("lun", "add", lun(1))
    wait_cells([node], lun(1), "healthy")
    state = f"/sys/kernel/config/target/core/fileio_1/{lun(1)}/alua/default_tg_pt_gp/alua_access_state"
    node.guest.run(f"echo 3 > {state}")
    assert "controller" in wait_step(node, "Possible reasons: the ALUA state denies access; the array refuses the LUN")
    node.guest.run(f"echo 0 > {state}")
    wait_repaired(node)


def lower_the_request_size(node: Node, wwid: str) -> None:
    read = f"dd if={node.disk(wwid)} of=/dev/null bs=1M count=8 iflag=direct"
    node.guest.run(f"echo 8 > /sys/block/{devices_of(node, wwid)[0]}/queue/max_sectors_kb")
    reader = node.guest.start(["sh", "-c", f"while sleep 1; do {read}; done"], "/dev/null")
    wait_reason(node, "requests-too-large", 90)
    follow_step(node, "max_sectors_kb")
    node.guest.run(f"kill {reader}")

    def faults() -> str:
        return node.guest.run('multipathd show maps raw format "%w %0"').out

    before = faults()
    node.guest.run(f"{read} && {read}")
    assert faults() == before


def test_the_faults_of_the_network_and_the_login(guests):
    with guests("n1", "target", systemd=True) as [node, target]:
        prepare(node, target)
        pull_the_cable(node)
        drop_tcp(node, target)
        refuse_the_login(node, target)


def test_the_faults_of_the_host_and_its_devices(guests):
    with guests("n1", "target", systemd=True) as [node, target]:
        first, second = prepare(node, target)
        remove_the_address(node, BRIDGE, Net.SAN_B)
        stop_iscsid(node, target)
        disable_the_interface(node)
        refuse_a_lun(node, target)
        set_offline_without_recheck(node, second)
        lower_the_request_size(node, first)
        make_a_port_unavailable(node)
