"""Causes and the audit with disks that bypass a map, local disks, paths beyond the limit of a report, and a port for each LUN."""

import time
from collections.abc import Callable

import pytest

from agent.cluster.san.faults.direct_paths import lost_direct_paths
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, InUse, Pattern, SanNode, SanPath
from agent.features.audit.san.weaknesses import audit
from apply.cells.ports import LocalLun, PortFacts
from tests.agent.cluster.san.scenarios import scenario
from tests.agent.cluster.san.unlisted_paths import FAILED, WORKING, direct, truncated, with_disk


@pytest.mark.parametrize(("lun", "paths", "luns"), [("raw", 61, 21), ("lun00", 60, 20)])
def test_a_cause_counts_a_disk_without_or_beside_a_map(lun: str, paths: int, luns: int) -> None:
    [cause] = find_causes(with_disk(scenario().set(FAILED, target="a0"), lun))
    assert (cause.paths, cause.luns, cause.paths_left) == (paths, luns, 0) and lun in cause.affected["n2"]
    assert cause.message.endswith("3 nodes). 1 disk in use without a map has no path left on n2.")


def test_a_disk_on_another_port_and_a_probe_are_not_lost() -> None:
    [other] = find_causes(with_disk(scenario().set(FAILED, target="a1")))
    [probe] = find_causes(with_disk(scenario().set(FAILED, target="a0"), in_use=InUse.UNKNOWN))
    assert other.message.endswith("Every affected LUN still has 3 paths.") and probe.paths_left == 3


@pytest.mark.parametrize(("nodes", "left"), [(3, 0), (2, 3)])
def test_a_link_without_maps_is_down_only_if_every_suspect_contains_it(nodes: int, left: int) -> None:
    [cause] = find_causes(with_disk(scenario(nodes).remove(node="n2", target="a0").set(FAILED, target="a0")))
    assert cause.paths_left == left


def test_a_disk_is_lost_without_a_cause_if_its_map_or_its_host_port_shows_it() -> None:
    one_path = scenario().set(FAILED, node="n2", lun="lun00", target="a0")
    unplugged = scenario().remove(node="n2", host="h1").report("n2", "h1", link="down")
    sans = (with_disk(one_path, "lun00"), with_disk(one_path, "lun01"), with_disk(unplugged))
    assert [[path.luns for path in lost_direct_paths(san)] for san in sans] == [[{"lun00"}], [], [{"raw"}]]


def test_nothing_is_claimed_about_paths_beyond_the_limit() -> None:
    san = truncated(scenario().remove(node="n2", host="h2").set(FAILED, node="n2"))
    [cause] = find_causes(san)
    assert cause.paths_left > 0 and cause.json()["truncated"]
    assert cause.message.startswith("At least 40 paths") and "remaining paths is unknown" in cause.message
    assert audit(san).weaknesses == () and any("more paths than a report" in text for text in audit(san).not_checked)
    assert find_causes(truncated(scenario().set(FAILED, lun="lun00"))) == []


def test_local_disks_are_not_audited() -> None:
    raid = Group(Pattern((SanPath("", "", WORKING),)), frozenset({"raid"}))
    node = SanNode("n1", (direct("sas:0000:02:00.0", "sas:5000c500d1e2f301"), raid), ports=PortFacts(local_luns=[LocalLun("raid")]))
    assert audit(San([node])) == ((), ())
    assert any(item.is_warning for item in audit(with_disk(scenario())).weaknesses)


def port_per_lun(luns: int) -> San:
    """Return two nodes with one host port each. Each LUN has two ports of its own, of which one is down."""
    groups = []
    for lun in range(luns):
        paths = (SanPath("fc:h", f"fc:a{lun}", FAILED), SanPath("fc:h", f"fc:b{lun}", WORKING))
        groups.append(Group(Pattern(paths), frozenset({f"lun{lun}"})))
    return San([SanNode(name, tuple(groups)) for name in ("n1", "n2")])


@pytest.mark.parametrize("analyse", [find_causes, audit])
def test_the_cost_is_linear_with_a_port_for_each_lun(analyse: Callable[[San], object]) -> None:
    def seconds(san: San) -> float:
        started = time.thread_time()
        analyse(san)
        return time.thread_time() - started

    small, large = (min(map(seconds, [port_per_lun(luns)] * 3)) for luns in (25, 500))
    assert large < 100 * small  # linear growth gives a factor of 20, and quadratic growth one of up to 400
