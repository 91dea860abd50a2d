"""The error counters of links, and their growth."""

import pytest

from apply.cells.audit.paths import CounterGrowth
from apply.health.links.counters import Counter, GrowthTracker, Sample, read_counters
from apply.health.links.sessions import routed_sessions
from apply.host.network.tcp_info import TcpInfo
from tests.apply.host.iscsi_tree import IscsiTree


@pytest.mark.parametrize(
    ("kind", "samples", "serious"),
    [
        ("crc", [(900, 0), (900, 0)], None),
        ("crc", [(900, 0), (7, 0)], None),
        ("crc", [(900, 0), (903, 0), (905, 0)], True),
        ("carrier", [(2, 0), (4, 0)], False),
        ("retransmissions", [(0, 0), (100, 1000)], True),
        ("retransmissions", [(0, 0), (100, 1_000_000)], None),
        ("retransmissions", [(0, 2**32 - 1), (100, 1_000_000)], None),
    ],
)
def test_only_recent_growth_counts(kind, samples, serious):
    tracker = GrowthTracker()
    for now, sample in enumerate(samples):
        reading = {Counter(kind, "eth0"): Sample(*sample)}
        growing = tracker.update(reading, now)
    assert growing == ([] if serious is None else [CounterGrowth(kind, "eth0", serious)])
    assert tracker.update(reading, now + 3600) == []


def test_counters_come_from_the_members_of_a_bond_and_from_fabric_notifications(tmp_path):
    tree, sysfs = IscsiTree(tmp_path), tmp_path / "sys"
    tree.session(1)
    tree.write("sys/class/net/bond0", mtu="9000", lower_eth0="", carrier_changes="1")
    tree.write("sys/class/net/eth0", device="", carrier_changes="4")
    tree.write("sys/class/net/eth0/statistics", rx_crc_errors="17")
    tree.write("sys/class/fc_host/host3", port_name="0x10000000c9000001")
    tree.write("sys/class/fc_remote_ports/rport-3:0-0", roles="Directory Server")
    tree.write("sys/class/fc_remote_ports/rport-3:0-1", roles="FCP Target", port_name="0x5000000000000001")
    tree.write("sys/class/fc_remote_ports/rport-3:0-1/statistics", fpin_li="0x10", fpin_dn="0x0", fpin_cn="0x5", fpin_cn_clear="0x2")
    sessions = routed_sessions(sysfs, lambda _: "bond0", lambda _: TcpInfo(9000, 8, 100))
    samples, missing = read_counters(sysfs, sessions)
    values = {counter.kind: sample.errors for counter, sample in samples.items()}
    assert values == {"crc": 17, "carrier": 4, "retransmissions": 8, "fpin-li": 16, "fpin-dn": 0, "fpin-cn": 3}
    assert missing == {"the kernel lacks counters for host port 10000000c9000001"}
    assert sessions[0].mtu == 9000
