"""The MTU probe and the link counters under the shipped unit. The switches and the array are network namespaces of the guest.

Path 1 uses IPv4. Path 2 uses IPv6 and is bound to its interface. Each step starts from the state that the previous one left.
"""

import json

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import make_cluster
from tests.agent.pasting import commands_in

PORTALS = {1: "10.20.1.200:3260", 2: "[fd00:2::200]:3260"}
TARGET = "iqn.2001-05.com.example:jumbo"
CODE = "large-frames-lost"
NETWORK = """set -e
modprobe -a veth bridge iscsi_tcp
ip netns add array; ip netns add switch
for n in 1 2; do
  ip link add san$n mtu 9000 type veth peer name host$n mtu 9000 netns switch
  ip -n array link add port$n mtu 9000 type veth peer name array$n mtu 9000 netns switch
  ip -n switch link add br$n mtu 9000 up type bridge
  ip -n switch link set host$n master br$n up; ip -n switch link set array$n master br$n up
  ip link set san$n gso_max_segs 1 up; ip -n array link set port$n gso_max_segs 1 up
done
ip addr add 10.20.1.11/24 dev san1; ip -n array addr add 10.20.1.200/24 dev port1
ip addr add fd00:2::11/64 dev san2 nodad; ip -n array addr add fd00:2::200/64 dev port2 nodad
"""
LOGIN = f"""set -e
truncate -s 64M /var/tmp/lun.raw
tgtadm --op new --mode target --tid 1 -T {TARGET}
tgtadm --op new --mode logicalunit --tid 1 --lun 1 -b /var/tmp/lun.raw
tgtadm --op bind --mode target --tid 1 -I ALL
multipathd reconfigure; iscsid
iscsiadm -m iface -I bound -o new; iscsiadm -m iface -I bound -o update -n iface.net_ifacename -v san2
iscsiadm -m node -T {TARGET} -p '{PORTALS[1]}' -o new; iscsiadm -m node -T {TARGET} -p '{PORTALS[2]}' -I bound -o new
iscsiadm -m node --login; udevadm settle
"""
READ_EACH_PATH = "set -e; for disk in /dev/sda /dev/sdb; do dd if=$disk of=/dev/null bs=64k count=1 iflag=direct; done"


def set_up(node):
    guest = node.guest
    guest.run(NETWORK, seconds=120)
    guest.start(["ip", "netns", "exec", "array", "tgtd", "-f"], "/var/log/tgtd.log")
    wait_for("tgtd answers", lambda: guest.run("tgtadm --op show --mode sys", check=False).code == 0, 60)
    guest.write("/etc/multipath.conf", "defaults {\n find_multipaths yes\n path_grouping_policy multibus\n}\n")
    guest.run(LOGIN, seconds=120)
    wait_for("the map exists", node.maps, 60)
    guest.run("udevadm settle")


def set_switches(node, *mtus):
    for number, mtu in enumerate(mtus, 1):
        node.guest.run(f"ip -n switch link set array{number} mtu {mtu}")


def repair_switches(node):
    """Allow jumbo frames, and wait until both sessions carry them.

    A read that hung on a broken path makes the kernel drop the connection, and a session without one cannot be probed.
    """
    set_switches(node, 9000, 9000)
    wait_for("both paths answer a large read", lambda: node.guest.run(READ_EACH_PATH, check=False, seconds=60).code == 0, 120)


def find_check(report, code=CODE):
    return next(check for check in report["checks"] if check["code"] == code)


def audit(node, code=CODE):
    return find_check(node.get("/v1/audit?refresh=1"), code)


def assert_status(node, status):
    check = audit(node)
    assert check["status"] == status, json.dumps(check)


def is_problem(node):
    return CODE in json.dumps(node.get("/v1/status"))


def ask_to_stop(node, number):
    """Return the answer, and the codes with which it names unproven paths."""
    report = node.run("san", "ok-to-stop", PORTALS[number], "--settle", "0", "-o", "json", check=False).json()
    print(report)
    assert report["confirmed"]
    return report["answer"], {entry["topic"] for entry in report["not_checked"]} & {"mtu-probe", "large-pings"}


def check_repair(node):
    (warning,) = audit(node)["warnings"]
    assert "9000 bytes" in warning["evidence"]
    ping, _ = commands_in(warning["cure"])
    assert node.guest.run(ping, check=False).code == 1
    repair_switches(node)
    node.guest.run(ping)
    assert_status(node, "passed")
    wait_for("the problem has ended", lambda: not is_problem(node), 30)


def check_unproven_paths(node):
    set_switches(node, 1500, 1500)
    assert ask_to_stop(node, 1) == ("yes", {"large-pings"})
    assert len(audit(node)["warnings"]) == 2 and not is_problem(node)
    repair_switches(node)
    assert_status(node, "passed")
    node.guest.run("ip netns exec array sysctl net.ipv4.icmp_echo_ignore_all=1")
    assert ask_to_stop(node, 2) == ("yes", {"mtu-probe"})
    assert_status(node, "not-checked")


def check_counters(node):
    assert audit(node, "link-errors-growing")["warnings"] == []
    node.guest.run("for state in down up down up down up; do ip -n switch link set host1 $state; done")
    (warning,) = audit(node, "link-errors-growing")["warnings"]
    assert "san1 had carrier changes" in warning["evidence"]


def check_setting(node):
    count_pings = "ip netns exec array nstat -asz IcmpInEchos Icmp6InEchos"
    node.stop_agent()
    before = node.guest.run(count_pings).out
    node.configure(mode="monitor", mtu_probe=False)
    node.start_agent()
    wait_for("the audit names the setting", lambda: "multipath.mtu_probe" in json.dumps(audit(node)["not_checked"]), 30)
    node.run("audit", "--local", check=False, seconds=180)
    assert node.guest.run(count_pings).out == before


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_a_path_that_loses_jumbo_frames_is_found_and_not_relied_on(guests):
    with guests("n1", systemd=True) as [node]:
        set_up(node)
        set_switches(node, 1500, 9000)
        local = node.run("audit", "--local", "-o", "json", check=False, seconds=180).json()
        assert find_check(local)["status"] == "warning", find_check(local)
        make_cluster([node], mode="monitor")
        wait_for("the problem is reported without a request", lambda: is_problem(node), 60)
        assert CODE in node.run("check", check=False).out
        check_repair(node)

        for number, portal in PORTALS.items():
            node.run("san", "label", portal, "--controller", f"c{number}")
        assert ask_to_stop(node, 1) == ("yes", set())
        set_switches(node, 9000, 8990)
        assert ask_to_stop(node, 1) == ("unknown", set())
        assert ask_to_stop(node, 2) == ("yes", set())
        check_repair(node)

        check_unproven_paths(node)
        check_counters(node)
        check_setting(node)
