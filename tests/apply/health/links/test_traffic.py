"""The traffic of links: sums over their devices, gaps where it is unknown, and the bounds."""

from pathlib import Path

import pytest

from agent.api.operations.san.traffic import traffic_json
from apply.health.links.traffic import Totals
from apply.multipathd.topology import DaemonPath
from store.limits import limit
from tests.agent.api.schema_check import SchemaCheck
from tests.apply.health.sick.fake_counters import SDA, SDB, FakeHost, large_host, one_group, stats
from tests.apply.health.sick.simulated_counters import CounterHost


def traffic(host: FakeHost) -> dict[str, list[Totals]]:
    return {link: [interval.io for interval in intervals] for link, intervals in host.monitor.traffic.history(host.now).links.items()}


@pytest.mark.anyio
async def test_the_response_has_each_minute_of_a_polled_host_and_shows_a_failed_link_as_idle(tmp_path: Path) -> None:
    host = CounterHost(tmp_path)
    await host.polls(6, "latency_ms = 8")
    await host.polls(8, 'state = "failed"')
    document = traffic_json("n1", host.collector.link_traffic())
    assert SchemaCheck().response("GET", "/v1/san/traffic", document) == []
    assert document["links"][1] == {
        "host_port": "n1/fc:10000090fa000002",
        "array_port": "fc:500a098000000002",
        "points": [
            {"age_seconds": 70, "seconds": 60, "bytes_per_second": 50 * 4096, "latency_seconds": 0.008},
            {"age_seconds": 10, "seconds": 60, "bytes_per_second": 0, "latency_seconds": None},
        ],
    }


def test_the_luns_of_a_link_are_summed() -> None:
    host = large_host()
    host.window(6, sd10a=2)
    assert traffic(host)["fc:0xa>0x1"] == [Totals(99 * 600, 0, 100 * 600)]


@pytest.mark.parametrize("change", ["reset", "other device", "no counters"])
def test_a_minute_whose_counters_cannot_be_compared_is_a_gap(change: str) -> None:
    host = FakeHost()
    host.window(6)
    if change == "reset":
        host.stats["sdb"] = stats(0, 0)
    elif change == "other device":
        host.inodes = host.inodes | {"sdb": 2}
    else:
        del host.stats["sdb"]
    host.window(6)
    assert {link: len(points) for link, points in traffic(host).items()} == {SDA: 2, SDB: 1}


def test_only_the_last_hour_is_kept_and_a_long_pause_is_a_gap() -> None:
    host = FakeHost()
    host.window(6 * 70)
    assert len(traffic(host)[SDA]) == 60
    host.now += 3600
    assert traffic(host) == {}
    host.window()
    assert traffic(host) == {}


def test_links_beyond_the_limit_are_counted() -> None:
    devs = ["sdb", *(f"sd{number}" for number in range(limit("graphed_links") + 1))]
    paths = [DaemonPath(dev, "8:0", "active", "running", "ready", host_wwpn="0xa", target_wwpn=f"0x1{n}") for n, dev in enumerate(devs)]
    host = FakeHost(*(one_group(path, wwid=f"3{path.dev}") for path in paths))
    host.window(6)
    history = host.monitor.traffic.history(host.now)
    assert (len(history.links), history.omitted) == (limit("graphed_links"), 2)
