"""The cluster view: rows built from the cells of all nodes, subject to the freshness of each report."""

import time
from typing import Any

import msgspec
import pytest

from agent.edits.writer import ExpectedDigests
from apply.cells.node_facts import NodeFacts
from gossip.runner import boottime_ms
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, STORAGE, Cell
from store.health.matrix import CellState, Freshness, RollUp
from store.replica.auth.members import MemberState, member_value
from tests.support.memory_nodes import wait_until_fresh
from tests.support.stand_ins import make_view
from tests.support.waiting import until

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"

pytestmark = pytest.mark.anyio


def cell(state: str = "healthy", wwid: str = A) -> Cell:
    return Cell(MULTIPATH_MAP, wwid, state, () if state == "healthy" else ("path-lost",), {"alias": None})


async def test_a_row_is_made_of_every_nodes_cell(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    await wait_until_fresh(cluster)
    for name, state in (("n1", "healthy"), ("n2", "degraded"), ("n3", "healthy")):
        cluster[name].runner.observe([cell(state)])
    for viewer in cluster.nodes.values():
        await until("all cells are there", lambda viewer=viewer: len(viewer.view.matrix.rows(MULTIPATH_MAP)[A].nodes) == 3)
        row = viewer.view.matrix.rows(MULTIPATH_MAP)[A]
        assert {name: shown.state.value for name, shown in row.nodes.items()} == {"n1": "healthy", "n2": "degraded", "n3": "healthy"}
        assert row.state is RollUp.DEGRADED


async def test_only_changed_rows_are_rebuilt(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell(), cell(wwid=B)])
    keys = node.view.matrix.row_keys()
    before = node.view.json_cache.encoded_rows(keys)
    version = node.view.matrix.version
    node.runner.observe([cell("degraded"), cell(wwid=B)])
    after = node.view.json_cache.encoded_rows(keys)
    by_key = dict(zip(keys, zip(before, after, strict=True), strict=True))
    assert by_key[MULTIPATH_MAP, B][0] is by_key[MULTIPATH_MAP, B][1]
    assert by_key[MULTIPATH_MAP, A][0] != by_key[MULTIPATH_MAP, A][1]
    assert node.view.matrix.version > version
    version = node.view.matrix.version
    node.runner.observe([cell("degraded"), cell(wwid=B)])
    assert node.view.matrix.version == version, "an equal snapshot moves nothing"


async def test_rows_come_and_go(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell(), cell(wwid=B)])
    assert [k for k in node.view.matrix.row_keys() if k[0] == MULTIPATH_MAP] == [(MULTIPATH_MAP, B), (MULTIPATH_MAP, A)]
    node.runner.observe([cell(wwid=B)])
    assert list(node.view.matrix.rows(MULTIPATH_MAP)) == [B]
    await node.writer.change({f"wwid/{A}": {}}, ExpectedDigests())
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].nodes == {} and node.view.matrix.rows(MULTIPATH_MAP)[A].state is RollUp.UNUSED
    await node.writer.change({f"wwid/{A}": {"disable": "1"}}, ExpectedDigests())
    assert list(node.view.matrix.rows(MULTIPATH_MAP)) == [B]
    node.runner.observe([])
    assert not node.view.matrix.rows(MULTIPATH_MAP)


async def test_the_state_time_of_a_row_changes_only_with_its_roll_up(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    now = 1000.0
    monkeypatch.setattr("agent.cluster.view.cluster_view.time.time", lambda: now)
    monkeypatch.setattr("agent.cluster.view.clock_steps.boottime_ms", lambda: now * 1000)
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell()])
    node.view.matrix.rows(MULTIPATH_MAP)
    first = node.view.matrix.state_since(MULTIPATH_MAP, A)
    now += 10
    node.runner.observe([Cell(MULTIPATH_MAP, A, "healthy", ("note",), {})])
    node.view.matrix.rows(MULTIPATH_MAP)
    assert node.view.matrix.state_since(MULTIPATH_MAP, A) == first
    node.runner.observe([cell("degraded")])
    node.view.matrix.rows(MULTIPATH_MAP)
    assert node.view.matrix.state_since(MULTIPATH_MAP, A) > first


async def test_an_offline_node_is_unknown_and_keeps_its_last_report(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    viewer = cluster["n1"]
    cluster["n2"].runner.observe([cell()])
    await wait_until_fresh(cluster)
    await until("the cell is there", lambda: "n2" in viewer.view.matrix.rows(MULTIPATH_MAP)[A].nodes)
    assert viewer.view.matrix.rows(MULTIPATH_MAP)[A].state is RollUp.HEALTHY
    cluster.network.cut(viewer.key, cluster["n2"].key)

    def gone() -> bool:
        viewer.tick()
        return viewer.view.freshness_by_node()["n2"] is Freshness.OFFLINE

    await until("n2 is offline", gone)
    shown = viewer.view.matrix.rows(MULTIPATH_MAP)[A].nodes["n2"]
    assert shown.state is CellState.UNKNOWN and shown.reasons == ("reporter-offline",) and shown.cell.state == "healthy"
    assert viewer.view.age_seconds("n2") >= 0 and viewer.view.fresh_nodes() == ["n1"]
    cluster.network.heal_all()
    await wait_until_fresh(cluster)
    assert viewer.view.fresh_nodes() == ["n1", "n2"]
    assert viewer.view.matrix.rows(MULTIPATH_MAP)[A].state is RollUp.HEALTHY


async def test_staleness_seen_before_the_failure_detector_runs_is_not_cached(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a suspended agent resumes, all reports are in doubt until it reads its queue. No change is published for that."""
    cluster = memory_cluster("n1", "n2")
    await wait_until_fresh(cluster)
    node = cluster["n1"]
    cluster["n2"].runner.observe([cell()])
    await until("the cell is there", lambda: A in node.view.matrix.rows(MULTIPATH_MAP))
    with monkeypatch.context() as stopped:
        later = boottime_ms() + 3_600_000
        for module in ("cluster_view", "matrix.rows"):
            stopped.setattr(f"agent.cluster.view.{module}.boottime_ms", lambda: later)
        node.runner.observe([cell()])
        assert set(node.view.freshness_by_node().values()) == {Freshness.SUSPECT}
        node.view.matrix.rows(MULTIPATH_MAP)
    row = node.view.matrix.rows(MULTIPATH_MAP)[A]
    assert {name: shown.state for name, shown in row.nodes.items()} == {"n1": CellState.HEALTHY, "n2": CellState.HEALTHY}


async def test_an_unreported_lun_is_unknown_while_the_daemon_of_its_only_node_is_down(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    lost = [
        Cell(MULTIPATH_MAP, w, "unknown", ("daemon-down",), {"last": {"state": state}}) for w, state in ((A, "healthy"), (B, "unexpected"))
    ]
    await node.writer.change({f"wwid/{A}": {}}, ExpectedDigests())
    node.runner.observe([cell(), Cell(MULTIPATH_MAP, B, "unexpected", (), {"health": "healthy"})])
    assert {name: row.state for name, row in node.view.matrix.rows(MULTIPATH_MAP).items()} == {A: RollUp.HEALTHY, B: RollUp.UNUSED}
    node.runner.observe(lost)
    rows = node.view.matrix.rows(MULTIPATH_MAP)
    assert {name: row.state for name, row in rows.items()} == {A: RollUp.UNKNOWN, B: RollUp.UNUSED}
    assert rows[A].nodes["n1"].reasons == ("daemon-down",)
    await node.writer.change({f"wwid/{A}": None}, ExpectedDigests())
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].state is RollUp.UNUSED, "it is no longer configured"


async def test_a_storage_has_a_row_only_if_a_node_reports_it(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change({"storage/san": {"type": "multipath"}, "storage/vm": {"type": "lvm", "vgname": "vg"}}, ExpectedDigests())
    assert node.view.matrix.rows(STORAGE) == {}, "no node has reported it"
    node.runner.observe([Cell(STORAGE, "vm", "degraded", ("pv-missing",), {"type": "lvm"})])
    [row] = node.view.matrix.rows(STORAGE).values()
    assert (row.id, row.state, row.nodes["n1"].reasons) == ("vm", RollUp.DEGRADED, ("pv-missing",))
    assert (STORAGE, "vm") in node.view.matrix.row_keys()
    node.runner.observe([Cell(STORAGE, "vm", "unknown", ("io-hangs",), {"type": "lvm"})])
    assert node.view.matrix.rows(STORAGE)["vm"].state is RollUp.UNKNOWN
    await node.writer.change({"storage/vm": None}, ExpectedDigests())
    assert node.view.matrix.rows(STORAGE)["vm"].state is RollUp.UNUSED, "it is no longer configured"


async def test_a_storage_rolls_up_over_the_nodes_that_should_have_it(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    await wait_until_fresh(cluster)
    viewer = cluster["n1"]
    await viewer.writer.change({"storage/vm": {"type": "lvm", "vgname": "vg", "nodes": "n1,n2"}}, ExpectedDigests())

    async def state(expected: RollUp, **cells: str) -> None:
        for name, reported in cells.items():
            cluster[name].runner.observe([Cell(STORAGE, "vm", reported, (), {"type": "lvm"})] if reported else [])

        def reads() -> bool:
            for node in cluster.nodes.values():
                node.tick()
            return viewer.view.matrix.rows(STORAGE)["vm"].state is expected

        await until(f"{cells} is {expected}", reads)

    await state(RollUp.HEALTHY, n1="healthy")
    await state(RollUp.PARTIAL, n2="missing")
    await state(RollUp.HEALTHY, n2="", n3="missing")
    await state(RollUp.FAILED, n1="missing", n2="missing")


async def test_a_retired_member_is_in_no_row(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    cluster["n2"].runner.observe([cell()])
    await wait_until_fresh(cluster)
    await until("the cell is there", lambda: "n2" in cluster["n1"].view.matrix.rows(MULTIPATH_MAP)[A].nodes)
    await cluster["n1"].endings.remove("n2", evict=False)
    assert A not in cluster["n1"].view.matrix.rows(MULTIPATH_MAP)
    assert list(cluster["n1"].view.freshness_by_node()) == ["n1"]
    assert cluster["n1"].view.config.members == {"n1"}


async def test_a_member_that_left_is_shown_but_not_counted(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    viewer = cluster["n1"]
    await viewer.writer.change({f"wwid/{A}": {"nodes": "n1, n2"}}, ExpectedDigests())
    for node in cluster.nodes.values():
        node.runner.observe([cell(), cell(wwid=B)] if node.name == "n2" else [cell()])
    await wait_until_fresh(cluster)
    await until("the cells are there", lambda: "n2" in viewer.view.matrix.rows(MULTIPATH_MAP)[A].nodes)
    assert {wwid: row.state for wwid, row in viewer.view.matrix.rows(MULTIPATH_MAP).items()} == {A: RollUp.HEALTHY, B: RollUp.HEALTHY}
    left = msgspec.structs.replace(cluster["n2"].engine.member, state=MemberState.LEFT)
    await viewer.writer.record({"member/n2": member_value(left)})
    rows = viewer.view.matrix.rows(MULTIPATH_MAP)
    assert {wwid: row.state for wwid, row in rows.items()} == {A: RollUp.HEALTHY, B: RollUp.UNUSED}
    assert rows[A].nodes["n2"].state is CellState.UNKNOWN and rows[A].nodes["n2"].reasons == ("reporter-left",)
    assert viewer.view.config.expected[A].nodes == {"n1"}, "the LUN is not expected on it"
    viewer.runner.observe([])
    assert viewer.view.matrix.rows(MULTIPATH_MAP)[A].state is not RollUp.HEALTHY, "its last word covers nothing up"


async def test_a_node_that_has_never_reported_has_no_age(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    view = cluster["n1"].view
    assert view.age_seconds("n2") is None and view.age_seconds("n1") == 0.0
    assert view.cell("n2", MULTIPATH_MAP, A) is None and view.cells_of("n2", MULTIPATH_MAP) == {}
    assert view.node_facts("n2") == NodeFacts()
    assert view.seq("n2", MULTIPATH_MAP, A) == 0


async def test_cells_of_an_unresponsive_multipathd_have_the_age_of_its_last_reply(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([Cell(NODE_FACTS, "node", "unknown", (), {"daemon": "timeout", "answered": time.time() - 90})])
    assert 90 <= node.view.host_age_seconds("n1") < 100 and node.view.age_seconds("n1") == 0.0
    behind = make_view(node.engine, clock_offsets=lambda: {"n1": -30.0})
    assert 60 <= behind.host_age_seconds("n1") < 70, "its clock is behind by half a minute, which is no age"
    node.runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"})])
    assert node.view.host_age_seconds("n1") == 0.0
    assert node.view.host_age_seconds("n9") is None


async def test_expected_and_not_reported_is_pending_until_the_node_has_applied(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await node.writer.change({f"wwid/{A}": {"nodes": "n1"}}, ExpectedDigests())
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].nodes["n1"].state is CellState.PENDING
    applied = {"state": "in-sync", "applied": node.view.config.apply_digest}
    node.runner.observe([Cell(MULTIPATH_APPLY, "config", "healthy", (), applied)])
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].nodes["n1"].state is CellState.MISSING
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].state is RollUp.FAILED
    assert node.view.matrix.rows(MULTIPATH_APPLY)["config"].state is RollUp.HEALTHY


async def test_facts_are_no_rows(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"})])
    assert node.view.node_facts("n1") == NodeFacts(daemon="running")
    assert all(kind != NODE_FACTS for kind, _ in node.view.matrix.row_keys())


async def test_each_row_change_is_returned_once_with_the_old_and_the_new_row(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell(), cell(wwid=B)])
    view = node.view
    assert view.matrix.pop_row_changes() == {}, "tracking starts with the first call"
    view.matrix.track_row_changes()
    assert view.matrix.pop_row_changes() == {}
    node.runner.observe([cell("degraded")])
    view.matrix.rows(MULTIPATH_MAP)  # another reader refreshes the rows in between
    node.runner.observe([cell("failed")])
    moved = view.matrix.pop_row_changes()
    before, after = moved[MULTIPATH_MAP, A]
    assert before is not None and after is not None
    assert (before.nodes["n1"].state, after.nodes["n1"].state) == (CellState.HEALTHY, CellState.FAILED)
    gone = moved[MULTIPATH_MAP, B]
    assert gone[0] is not None and gone[1] is None and len(moved) == 2
    assert view.matrix.pop_row_changes() == {}
    node.runner.observe([cell("degraded")])
    view.matrix.rows(MULTIPATH_MAP)
    node.runner.observe([cell("failed")])
    before, after = view.matrix.pop_row_changes()[MULTIPATH_MAP, A]
    assert before.nodes["n1"].cell.situation is after.nodes["n1"].cell.situation, "only its position in the stream has changed"
