"""The error counters of links, and their growth."""

import pytest

from apply.cells.audit.paths import CounterGrowth
from apply.health.links.counters import Counter, GrowthTracker, Sample, read_counters
from apply.health.links.sessions import routed_sessions
from apply.host.network.tcp_info import TcpInfo
from tests.apply.host.captures import write_capture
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


def test_counters_come_from_the_members_of_a_bond(tmp_path):
    tree, sysfs = IscsiTree(tmp_path), tmp_path / "sys"
    tree.session(1)
    tree.write("sys/class/net/bond0", mtu="9000", lower_eth0="", carrier_changes="1")
    tree.write("sys/class/net/eth0", device="", carrier_changes="4")
    tree.write("sys/class/net/eth0/statistics", rx_crc_errors="17")
    sessions = routed_sessions(sysfs, lambda _: "bond0", lambda _: TcpInfo(9000, 8, 100))
    samples, missing = read_counters(sysfs, sessions)
    values = {counter.kind: sample.errors for counter, sample in samples.items()}
    assert values == {"crc": 17, "carrier": 4, "retransmissions": 8}
    assert not missing
    assert sessions[0].mtu == 9000


def test_fabric_notifications_are_counted_for_host_ports_and_array_ports(tmp_path):
    tree, sysfs = IscsiTree(write_capture(tmp_path, "fc", "working")), tmp_path / "sys"
    samples, missing = read_counters(sysfs, [])
    assert (len(samples), set(samples.values()), missing) == (3 * 6, {Sample(0)}, set())
    [host, _], [port, *_] = sorted(sysfs.glob("class/fc_host/*")), sorted(sysfs.glob("class/fc_remote_ports/*"))
    tree.write(f"{port}/statistics", fpin_li="0x10", fpin_cn="0x5", fpin_cn_clear="0x2")
    tree.write("sys/class/fc_remote_ports/rport-9:0-0", roles="Directory Server")
    (host / "statistics/fpin_dn").unlink()
    samples, missing = read_counters(sysfs, [])
    assert {counter.kind: sample.errors for counter, sample in samples.items() if sample.errors} == {"fpin-li": 16, "fpin-cn": 3}
    assert missing == {f"the kernel lacks counters for host port {(host / 'port_name').read_text().strip()[2:]}"}
