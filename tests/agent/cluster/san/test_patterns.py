"""The paths of NVMe namespaces, as `ok-to-stop` and the search for causes count them."""

import pytest

from agent.cluster.san.gaps import ReportGap
from agent.cluster.san.nvme_sources import nvme_sources, with_sources
from agent.cluster.san.paths import InUse
from agent.cluster.san.patterns import subsystem_patterns
from agent.cluster.view.reported_cells import GivenCells
from agent.cluster.view.san.index import SanIndex, san_of_cells
from apply.cells.direct_disks import direct_disk_cells
from apply.cells.multipath_map import no_paths
from apply.cells.ports import AMBIGUOUS, ArrayPort, PortFacts
from store.health.cells import NODE_FACTS, NVME_SUBSYSTEM, Cell
from store.limits import limit
from tests.agent.cluster.view.san.fake_view import FakeView

ONE, TWO = "nvme:tcp:10.0.0.5>10.0.0.10:4420", "nvme:tcp:10.0.1.5>10.0.1.10:4420"
TOO_MANY = limit("paths_per_lun") + 1


def namespace(second="optimized", **more):
    return {"nsid": 1, "wwid": "eui.1", "paths": {ONE: "optimized", TWO: second}, **more}


def subsystem(*namespaces, state="healthy", reasons=(), controllers=("live", "live"), **more):
    listed = [{"id": path, "class": "active", "state": own} for path, own in zip((ONE, TWO), controllers, strict=True)]
    return Cell(NVME_SUBSYSTEM, "nqn.a", state, reasons, {"path_list": listed, "namespaces": namespaces or [namespace()], **more})


def pattern_of(cell):
    return subsystem_patterns(cell)[0]["eui.1"]


@pytest.mark.parametrize(
    ("ana", "is_flapping", "expected"),
    [
        ("none", False, "working"),
        ("non-optimized", False, "working"),
        ("change", False, "checking"),
        ("optimized", True, "flapping"),
        ("inaccessible", True, "failed"),
    ],
)
def test_the_state_of_a_path_through_a_live_controller(ana, is_flapping, expected):
    pattern = pattern_of(subsystem(namespace(ana), flapping_paths=[TWO] * is_flapping))
    assert [path.state for path in pattern.paths] == ["working", expected]


@pytest.mark.parametrize(
    ("changes", "expected"), [({}, False), ({"reasons": ("truncated",)}, True), ({"paths": no_paths() | {"visible": TOO_MANY}}, True)]
)
def test_a_pattern_shows_that_controllers_are_left_out(changes, expected):
    assert pattern_of(subsystem(**changes)).truncated is expected


@pytest.mark.parametrize(("count", "gaps"), [(1, ()), (2, (ReportGap.OMITTED_NAMESPACES,))])
def test_a_node_that_leaves_namespaces_out_has_an_incomplete_report(count, gaps):
    cells = [Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"}), *direct_disk_cells([], 0), subsystem(namespace_count=count)]
    assert san_of_cells(GivenCells({"n1": cells})).nodes["n1"].gaps == gaps


@pytest.mark.parametrize(("reason", "known"), [("paths-settling", True), ("host-starting", False)])
def test_the_paths_of_a_pending_subsystem_are_known_only_if_they_are_settling(reason, known):
    assert pattern_of(subsystem(state="pending", reasons=(reason,))).known is known


@pytest.mark.parametrize(("ana", "expected"), [("optimized", False), ("inaccessible", True)])
def test_the_detach_of_one_namespace_does_not_hide_a_working_one(ana, expected):
    assert pattern_of(subsystem(namespace(ana), state="unexpected", reasons=("detaching",))).detaching is expected


def test_namespaces_without_a_wwid_stay_apart():
    patterns, _ = subsystem_patterns(subsystem(namespace(wwid=""), namespace(wwid="", nsid=2, paths={}, missing_paths=[ONE])))
    assert patterns.keys() == {"nqn.a/1", "nqn.a/2"}


def test_a_given_host_port_is_not_replaced_by_the_one_that_the_kernel_chose_for_another_controller():
    pattern = pattern_of(subsystem())
    assert with_sources(pattern, {pattern.paths[0].array_port: "nvme:10.0.9.5"}) == pattern


@pytest.mark.parametrize(
    ("second", "missing", "expected"),
    [("live", [], ["working"]), ("live", [TWO], ["working", "lost"]), ("connecting", [], ["working", "checking"])],
)
def test_a_controller_that_does_not_present_a_namespace_is_no_working_path(second, missing, expected):
    pattern = pattern_of(subsystem(namespace(paths={ONE: "optimized"}, missing_paths=missing), controllers=("live", second)))
    assert ([path.state for path in pattern.paths], pattern.is_unmapped) == (expected, False)


@pytest.mark.parametrize(("state", "is_unmapped"), [("live", True), ("connecting", False)])
def test_a_lost_namespace_is_unmapped_only_if_a_controller_is_live(state, is_unmapped):
    cell = subsystem(controllers=(state, state), namespaces=[], lost_namespaces=[{"wwid": "eui.1"}])
    assert pattern_of(cell).is_unmapped is is_unmapped


def test_a_namespace_whose_controllers_reconnect_is_not_unmapped():
    assert not pattern_of(subsystem(controllers=("connecting", "connecting"))).is_unmapped


@pytest.mark.parametrize(("count", "in_use"), [({"namespace_count": 0}, InUse.NO), ({}, InUse.UNKNOWN)])
def test_a_subsystem_is_unused_only_if_it_is_known_to_have_no_namespace(count, in_use):
    patterns, _ = subsystem_patterns(subsystem(namespaces=[], **count))
    assert patterns["nqn.a"].in_use is in_use


@pytest.mark.parametrize("state", ["healthy", "degraded"])
def test_only_an_unhealthy_subsystem_starts_the_search_for_causes(state):
    assert SanIndex(FakeView().report("n1", subsystem(state=state))).has_down_paths() == (state == "degraded")


def test_an_unknown_or_ambiguous_source_names_no_host_port():
    ports = [ArrayPort("a", via=""), ArrayPort("b", via=AMBIGUOUS), ArrayPort("c", via="nvme:10.0.0.5")]
    assert nvme_sources(PortFacts(array_ports=ports)) == {"c": "nvme:10.0.0.5"}
