"""Retiring array ports: which expected paths are given up, and the cases in which that would hide a problem."""

from collections.abc import Sequence
from typing import Any

import pytest

from agent.edits.accept.port import forget_ports, plan_changes
from apply.cells.multipath_map import ListedPath, MapDetail, ReportedAcceptance, no_paths
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from tests.support.waiting import until

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
A, B, C, OLD = (f"fc:0x2100000000000001>0x500000000000000{digit}" for digit in "abc0")
PORT = frozenset({"fc:5000000000000000"})
PORTAL = "iscsi:*>10.0.0.9:3260,*,iqn.x"


def cell(
    working: Sequence[str] = (A, B),
    failed: Sequence[str] = (),
    lost: Sequence[str] = (OLD,),
    reasons: tuple[str, ...] = ("path-lost",),
    **fields: Any,
) -> Cell:
    paths = [ListedPath(name, cls) for names, cls in ((working, "active"), (failed, "failed")) for name in names]
    counts = no_paths()
    counts["visible"] = len(paths)
    usual = {"paths": counts, "path_list": paths, "missing_paths": lost, "baseline": [*working, *failed, *lost]}
    return Cell(MULTIPATH_MAP, WWID, "degraded", reasons, MapDetail(**usual | fields).to_plain())


def test_paths_that_are_down_for_another_reason_stay_expected() -> None:
    [change] = plan_changes({"n1": {WWID: cell([A], [B], [C, OLD])}, "n2": {WWID: cell(lost=[])}}, PORT)
    assert (change.node, change.obstacle, change.paths.kept, change.paths.given_up) == ("n1", "", (A, B, C), (OLD,))


def test_a_new_path_that_is_not_learned_yet_becomes_expected() -> None:
    [change] = plan_changes({"n1": {WWID: cell([A, B, C], baseline=[A, B, OLD])}}, PORT)
    assert change.paths.kept == (A, B, C)


@pytest.mark.parametrize(
    ("own", "obstacle"),
    [
        (cell([], [A, B]), "no usable path is left"),
        (cell(failed=[OLD], lost=[]), "still exist"),
        (cell(reasons=("path-lost", "single-path")), "hide single-path"),
        (cell(reasons=("path-lost", "no-optimized")), "hide no-optimized"),
        (cell([A]), "hide fewer"),
        (cell(acked=ReportedAcceptance(expires=2e9)), "temporary acceptance"),
        (cell(missing_paths=[OLD, PORTAL]), "configured portal"),
        (cell(paths={**no_paths(), "visible": 40}), "does not list all"),
    ],
)
def test_a_lun_is_skipped_if_the_acceptance_would_hide_a_problem(own: Cell, obstacle: str) -> None:
    first, second = plan_changes({"n1": {WWID: own}, "n2": {WWID: cell()}}, PORT)
    assert obstacle in first.obstacle and not second.obstacle


def test_a_portal_of_a_storage_must_be_removed_there() -> None:
    [change] = plan_changes({"n1": {WWID: cell(lost=[], missing_paths=[PORTAL])}}, frozenset({"iscsi:10.0.0.9:3260"}))
    assert "Remove it from the storage" in change.obstacle


def test_a_port_that_works_on_any_node_is_refused() -> None:
    with pytest.raises(PathmeshError, match="n2 still has a working path to fc:5000000000000000"):
        plan_changes({"n1": {WWID: cell()}, "n2": {WWID: cell([A, B, OLD], lost=[])}}, PORT)


@pytest.mark.anyio
async def test_it_writes_acceptances_for_the_known_nodes_at_any_level(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    n1, facts = cluster["n1"], Cell(NODE_FACTS, "node", "healthy")
    with pytest.raises(PathmeshError, match="all nodes are unknown"):
        await forget_ports(n1.view, n1.writer, PORT, reason="", shown=None, dry_run=False)
    for name, report in (("n1", cell()), ("n2", cell()), ("n3", Cell(MULTIPATH_MAP, WWID, "unknown"))):
        cluster[name].runner.observe([facts, report])

    def reported() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return all(n1.view.cell(name, MULTIPATH_MAP, WWID) for name in cluster.nodes) and len(n1.view.fresh_nodes()) == 3

    await until("all nodes have reported", reported)
    preview = await forget_ports(n1.view, n1.writer, PORT, reason="", shown=None, dry_run=True)
    with pytest.raises(PathmeshError, match="changed since they were shown"):
        await forget_ports(n1.view, n1.writer, PORT, reason="", shown="other", dry_run=False)
    assert preview.unknown_nodes == ["n3"] and not n1.view.config.acks
    await forget_ports(n1.view, n1.writer, PORT, reason="", shown=preview.shown, dry_run=False)
    assert n1.view.config.level == 1
    assert {key: value["paths"] for key, (_, value) in n1.view.config.acks.items()} == {
        f"ack/{n}/{WWID}": f"{A}\n{B}" for n in ("n1", "n2")
    }


@pytest.mark.anyio
async def test_a_working_path_counts_although_another_lun_of_its_node_is_unknown(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    n1, facts = cluster["n1"], Cell(NODE_FACTS, "node", "healthy")
    n1.runner.observe([facts, cell()])
    cluster["n2"].runner.observe([facts, cell([A, B, OLD], lost=[]), Cell(MULTIPATH_MAP, "36other", "unknown")])

    def reported() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return len(n1.view.cells_of("n2", MULTIPATH_MAP)) == len(n1.view.fresh_nodes()) == 2

    await until("n2 has reported", reported)
    with pytest.raises(PathmeshError, match="n2 still has a working path"):
        await forget_ports(n1.view, n1.writer, PORT, reason="", shown=None, dry_run=False)
