"""The index of the SAN: patterns from real cells, incremental updates, and the work that a healthy or a large cluster costs."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.gaps import ReportGap
from agent.cluster.san.graph import LinkState
from agent.cluster.san.labels import PortLabel
from agent.cluster.san.paths import InUse, LunAccess, PathState, Pattern
from agent.cluster.san.patterns import map_pattern
from agent.cluster.view.san import index as san_index
from agent.cluster.view.san.index import SanIndex
from agent.edits.writer import ExpectedDigests
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.health.nvme.cells import observe_nvme
from apply.host.kernel.nvme_records import Controller, Namespace, Subsystem
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell, mark_unknown, pack
from tests.agent.cluster.view.san.fake_view import IDS, ONE_DOWN, UP, FakeView, map_cell
from tests.support.waiting import until

ARRAY_PORT = "fc:5001438000000001"
FACTS = Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"})


def causes_of(index):
    return index.causes(lambda _causes: frozenset(), (), lambda _san: {})


def with_state(cell: Cell, state: str, *reasons: Any) -> Cell:
    return Cell(cell.kind, cell.id, state, reasons, cell.detail, cell.measures)


def pattern_of(cell: Cell) -> Pattern:
    [group] = SanIndex(FakeView().report("n1", cell)).snapshot().nodes["n1"].groups
    return group.pattern


def states(cell: Cell) -> list[str]:
    return [path.state.value for path in pattern_of(cell).paths]


def test_the_states_of_a_maps_paths() -> None:
    assert states(map_cell("a", ("standby", "suspect", "lost", "transient"))) == ["standby", "failed", "lost", "checking"]
    assert states(map_cell("a", ("from-the-future", *UP[1:])))[0] == "checking"
    troubled = map_cell("a", ONE_DOWN, flapping_paths=IDS[:2], formerly_marginal_paths=IDS[2:3], slow_paths=IDS[3:])
    assert states(troubled) == ["failed", "flapping", "marginal", "sick"]


def test_the_use_of_a_map_is_unknown_unless_it_is_reported() -> None:
    cells = (map_cell("a"), map_cell("a", used_by=[]), map_cell("a", used_by=["mount:/"]), map_cell("a", used_by=[1]))
    assert [pattern_of(cell).in_use for cell in cells] == [InUse.UNKNOWN, InUse.NO, InUse.YES, InUse.UNKNOWN]


def test_an_unknown_map_keeps_its_links_but_is_no_witness() -> None:
    last = map_cell("a", ONE_DOWN)
    for cell in (mark_unknown(last, "daemon-down"), Cell(MULTIPATH_MAP, "a", "unknown", (), {"last": last.detail})):
        san = SanIndex(FakeView().report("n1", cell)).snapshot()
        assert [status.state for status in san.links.values()] == [LinkState.UNKNOWN] * 4


def test_a_missing_map_has_lost_its_paths_only_if_the_lun_is_not_visible() -> None:
    gone = map_cell("a", ("lost",) * 4)
    assert states(with_state(gone, "missing", "not-visible")) == ["lost"] * 4
    assert states(with_state(gone, "missing", "not-assembled")) == []


def test_volumes_that_are_being_detached_and_accepted_losses_have_no_cause() -> None:
    detaching = [with_state(map_cell(wwid, ("failed",) * 4), "unexpected", "detaching") for wwid in "ab"]
    accepted = [map_cell(wwid, UP[1:], IDS[1:], acked={"by": "n1"}) for wwid in "cd"]
    san = SanIndex(FakeView().report("n1", *detaching, *accepted)).snapshot()
    assert find_causes(san) == [] and len(san.links) == 3


def test_a_broken_session_that_is_also_reported_as_lost_counts_once() -> None:
    portal = "10.0.1.9:3260,1,iqn.2001-05.com.example:a"
    assert states(map_cell("a", ("failed", "lost"), (f"iscsi:->{portal}", f"iscsi:10.0.1.5>{portal}"))) == ["lost"]


def test_min_paths_follows_the_configuration_and_an_exact_expectation() -> None:
    exact = map_cell("c", paths={"expected": 1, "expected_source": "configured"})
    view = FakeView().report("n1", map_cell("a"), map_cell("b"), exact)
    view.configure(3, b=4)
    groups = SanIndex(view).snapshot().nodes["n1"].groups
    assert {min(group.luns): group.pattern.min_paths for group in groups} == {"a": 3, "b": 4, "c": 1}


def test_a_disk_without_a_map_is_listed_but_does_not_clear_a_dead_port() -> None:
    direct = direct_disk_cells([DirectDisk("d", "sdx", IDS[0], confirmed=True)], 0)
    index = SanIndex(FakeView().report("n1", FACTS, map_cell("a", ONE_DOWN), map_cell("b", ONE_DOWN), *direct))
    node = index.snapshot().nodes["n1"]
    assert not node.gaps and [group.luns for group in node.groups if group.pattern.attachment is LunAccess.DIRECT] == [{"d"}]
    assert [(cause.id, cause.kind) for cause in causes_of(index)] == [("fc:5001438000000001", "down")]


def test_a_partial_or_missing_report_is_incomplete() -> None:
    nodes = SanIndex(FakeView().report("n1", FACTS, map_cell("a")).report("n2")).snapshot().nodes
    assert nodes["n1"].gaps == ("does not report all disks that it uses without a map",)
    assert nodes["n2"].gaps == ("has not reported its paths",)


def test_a_report_is_incomplete_while_the_paths_of_a_lun_lead_to_different_disks() -> None:
    view = FakeView().report("n1", FACTS, *direct_disk_cells([], 0), with_state(map_cell("a"), "failed", "merged-luns"))
    index = SanIndex(view)
    assert index.snapshot().nodes["n1"].gaps == ("has a LUN whose paths lead to different disks",)
    view.report("n1", map_cell("a"))
    assert not index.snapshot().nodes["n1"].gaps


@pytest.mark.parametrize(("flag", "gap"), [("wrong-disk", ReportGap.WRONG_DISK), ("paths-unverified", ReportGap.UNVERIFIED_PATHS)])
def test_a_report_is_incomplete_while_paths_may_lead_to_another_disk(flag: str, gap: ReportGap) -> None:
    cell = map_cell("a")
    flagged = msgspec.structs.replace(cell, detail={**cell.detail, "flags": [flag]})
    assert SanIndex(FakeView().report("n1", FACTS, *direct_disk_cells([], 0), flagged)).snapshot().nodes["n1"].gaps == (gap,)


def test_each_nvme_namespace_has_its_own_paths() -> None:
    def cell(second: str, before: Any) -> Any:
        controllers = tuple(Controller(f"c{n}", f"nvme:tcp:10.0.{n}.5>10.0.{n}.9:4420", "tcp", s) for n, s in ((1, "live"), (2, second)))
        namespaces = (
            Namespace(1, "x", 1, {"c1": "optimized", "c2": "non-optimized"}),
            Namespace(2, "y", 1, {"c1": "inaccessible", "c2": ""}),
        )
        return observe_nvme([Subsystem("nqn.a", "", "", "", "", controllers, namespaces[: 2 if second == "live" else 1])], {}, before, 0, 0)

    live = cell("live", {})
    node = SanIndex(FakeView().report("n1", *live.cells)).snapshot().nodes["n1"]
    paths = {min(group.luns): [(path.state, path.priority) for path in group.pattern.paths] for group in node.groups}
    assert paths == {"x": [("working", 50), ("working", 10)], "y": [("failed", 0), ("working", 0)]}
    assert node.subsystems == {"x": "nqn.a", "y": "nqn.a"}
    assert states(cell("connecting", live.memory).cells[0]) == ["working", "checking"]


CLASSES = st.lists(st.sampled_from(["active", "active", "standby", "failed", "lost"]), min_size=4, max_size=4)
STEPS = st.tuples(
    st.sampled_from(["map", "map", "map", "unknown", "absent", "drop", "direct", "facts", "silence", "retire", "label", "configure"]),
    st.sampled_from(["n1", "n2"]),
    st.sampled_from("abc"),
    CLASSES,
    st.sampled_from(["nothing", "causes", "snapshot"]),
)


@given(st.lists(STEPS, max_size=25))
def test_the_incremental_index_equals_a_fresh_one(steps: list[tuple[str, str, str, list[str], str]]) -> None:
    view = FakeView()
    index = SanIndex(view)
    for action, node, wwid, classes, read in [*steps, ("map", "n1", "a", list(UP), "snapshot")]:
        cell = map_cell(wwid, classes)
        match action:
            case "map" | "unknown" | "absent":
                view.report(node, cell if action == "map" else with_state(cell, action))
            case "drop":
                view.streams[node] = {key: entry for key, entry in view.entries(node).items() if key[1] not in (wwid, "node")}
            case "direct":
                view.report(node, *direct_disk_cells([DirectDisk(wwid, "sdx", IDS[0])] * (classes[0] == "active"), 0))
            case "facts":
                view.report(node, FACTS)
            case "silence":
                view.silent ^= {node}
            case "retire":
                view.streams.pop(node, None)
            case "label":
                view.label(ARRAY_PORT, PortLabel(fabric=wwid, controller=node))
            case _:
                view.configure(1 + classes.count("active"), **{wwid: 3})
        fresh = SanIndex(view).snapshot()
        if read != "nothing":
            assert causes_of(index) == find_causes(fresh)
        if read == "snapshot":
            assert (index.snapshot().nodes, index.snapshot().parts) == (fresh.nodes, fresh.parts)


def test_parts_are_rebuilt_only_if_the_topology_changes() -> None:
    view = FakeView().report("n1", map_cell("a"), map_cell("b"))
    index = SanIndex(view)
    parts = index.snapshot().parts
    view.report("n1", map_cell("a", ONE_DOWN))
    assert index.snapshot().parts is parts
    view.label(ARRAY_PORT, PortLabel(name="left"))
    assert index.snapshot().by_id[ARRAY_PORT].name == "left"
    view.report("n2", map_cell("a"))
    assert "host:n2" in index.snapshot().by_id


def test_patterns_are_computed_per_situation_and_not_while_all_is_healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    decoded: list[str] = []
    monkeypatch.setattr(san_index, "map_pattern", lambda cell: decoded.append(cell.id) or map_pattern(cell))
    view = FakeView()
    for node in ("n1", "n2", "n3"):
        view.report(node, *(map_cell(f"lun{number}") for number in range(200)))
    index = SanIndex(view)
    assert causes_of(index) == [] and not decoded
    view.report("n1", map_cell("lun0", ONE_DOWN))
    san = index.snapshot()
    assert len(decoded) == 4
    view.report("n2", map_cell("lun7", serials=["new"]))
    assert index.snapshot() is san and len(decoded) == 5
    view.report("n2", map_cell("lun7", ONE_DOWN))
    changed = index.snapshot()
    assert changed.nodes["n1"].groups is san.nodes["n1"].groups
    assert PathState.FAILED in {path.state for group in changed.nodes["n2"].groups for path in group.pattern.paths}


@pytest.mark.anyio
async def test_all_nodes_of_a_cluster_name_the_same_cause(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster["n1"].writer.change({"wwid/360001": {"alias": "vm-a", "min-paths": "3"}}, ExpectedDigests())
    for node in cluster.nodes.values():
        node.runner.observe([map_cell("360001", ("lost",) * 4), map_cell("360002")])

    def agree() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        found = [[cause.message.partition(" (")[0] for cause in node.view.san_causes()] for node in cluster.nodes.values()]
        return found == [["LUN vm-a has no path left on 2 nodes"]] * 2

    await until("both nodes name the LUN", agree)
    assert {group.pattern.min_paths for group in (await cluster["n2"].view.prepare_san()).nodes["n1"].groups} == {2, 3}


def test_different_situations_have_different_patterns() -> None:
    plain = map_cell("a")
    cells = [
        plain,
        map_cell("a", ONE_DOWN),
        map_cell("a", used_by=[]),
        map_cell("a", used_by=["vm"]),
        map_cell("a", slow_paths=[IDS[0]]),
        Cell(MULTIPATH_MAP, "a", "healthy", (), plain.detail, {"priorities": dict.fromkeys(IDS, 10)}),
        with_state(plain, "unknown"),
        with_state(map_cell("a", ("lost",) * 4), "missing"),
        with_state(map_cell("a", ("lost",) * 4), "missing", "not-visible"),
    ]
    assert len({map_pattern(pack(cell)) for cell in cells}) == len(cells)


def test_luns_with_different_users_share_a_pattern() -> None:
    assert map_pattern(pack(map_cell("a", used_by=["lvm:a"]))) == map_pattern(pack(map_cell("b", used_by=["lvm:b"])))
