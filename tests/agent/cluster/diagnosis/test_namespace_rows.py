"""The rows of namespaces, if one WWID is in several subsystems or also has a map."""

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.cluster import NO_ROWS
from agent.cluster.diagnosis.direct_use import direct_use_findings
from agent.cluster.diagnosis.impact.namespaces import LunRows, namespace_rows
from agent.cluster.view.reported_cells import GivenCells
from apply.cells.direct_disks import DirectDisk
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, RollUp, Row

WWID = "eui.1"
OLD = Cell(NVME_SUBSYSTEM, "nqn.old", "failed", ("namespace-lost",), {"lost_namespaces": [{"wwid": WWID}]})
NEW = Cell(NVME_SUBSYSTEM, "nqn.new", "healthy", (), {"namespaces": [{"wwid": WWID, "state": "healthy"}]})
MAP = Cell(MULTIPATH_MAP, WWID, "healthy")
NO_MAP = Cell(MULTIPATH_MAP, WWID, "missing")


def lun_rows(cells):
    rows = {MULTIPATH_MAP: {}, NVME_SUBSYSTEM: {}}
    for cell in cells:
        state = RollUp.HEALTHY if cell.state == "healthy" else RollUp.FAILED
        rows[cell.kind][cell.id] = Row(cell.kind, cell.id, state, {"n1": EffectiveCell(CellState(cell.state), cell.reasons, cell)}, ())
    return LunRows(rows)


@pytest.mark.parametrize(("cells", "state"), [([OLD, NEW], "healthy"), ([NEW, OLD], "healthy"), ([OLD], "missing")])
def test_a_namespace_that_has_moved_to_another_subsystem_is_not_lost(cells, state):
    rows = lun_rows(cells)
    assert rows.by_wwid[WWID].nodes["n1"].state == GivenCells({"n1": cells}).namespaces("n1")[WWID].state == state
    assert [row.nodes["n1"].state for row in rows.on_node("n1", [OLD.id])] == ["missing"], "the old subsystem's problem still has it"
    assert not rows.on_node("n2", [OLD.id])


@pytest.mark.parametrize(
    ("cells", "state", "reasons"), [([MAP, OLD], "healthy", ()), ([NO_MAP, NEW], "healthy", ()), ([NO_MAP, OLD], "failed", OLD.reasons)]
)
def test_a_namespace_that_has_moved_to_or_from_a_map_is_not_lost(cells, state, reasons):
    row = lun_rows(cells).by_wwid[WWID]
    assert (row.state, row.nodes["n1"].reasons) == (state, reasons)


def test_an_old_report_does_not_make_a_namespace_healthy():
    row = Row(NVME_SUBSYSTEM, NEW.id, RollUp.UNKNOWN, {"n1": EffectiveCell(CellState.UNKNOWN, ("reporter-offline",), NEW)}, ())
    [namespace] = namespace_rows(row).values()
    assert (namespace.state, namespace.nodes["n1"].state) == ("unknown", "unknown")


@pytest.mark.parametrize(("dev", "expected"), [("nvme0n1", True), ("sdb", False)])
def test_a_namespace_that_is_used_through_one_of_its_devices_points_to_native_multipath(dev, expected):
    uses = {(WWID, "n1"): [DirectDisk(WWID, dev, paths=2, confirmed=True, used_by=["mount:/srv"])]}
    [finding] = direct_use_findings(uses, NO_ROWS)
    assert ("nvme_core.multipath" in finding.hint) == expected


@pytest.mark.parametrize(("count", "unlisted", "state"), [(1, set(), "healthy"), (2, {OLD.id}, "unknown")])
def test_a_node_may_have_lost_any_namespace_if_it_lists_only_some_losses(count, unlisted, state):
    losses = Cell(NVME_SUBSYSTEM, OLD.id, "failed", OLD.reasons, {"lost_namespaces": [{"wwid": "eui.2"}], "lost_namespace_count": count})
    cells = {"n1": EffectiveCell(CellState.HEALTHY, (), NEW), "n2": EffectiveCell(CellState.FAILED, OLD.reasons, losses)}
    rows = namespace_rows(Row(NVME_SUBSYSTEM, OLD.id, RollUp.PARTIAL, cells, ()))
    assert rows.keys() == {WWID, "eui.2", *unlisted}, "the row of the subsystem has the unknown guests"
    assert (rows[WWID].state, rows["eui.2"].nodes["n2"].state) == (state, "missing")


def test_a_failed_namespace_is_not_hidden_by_another_cell_with_its_wwid():
    failed = replace(NEW, state="failed", detail={"namespaces": [{"wwid": WWID, "state": "failed"}]})
    assert lun_rows([MAP, failed]).by_wwid[WWID].nodes["n1"].state == "failed"


def test_a_row_has_the_nodes_with_a_map_and_those_with_native_multipath():
    def row(cell, node):
        silent = EffectiveCell(CellState.UNKNOWN, ("not-reported",), None)
        return {cell.id: Row(cell.kind, cell.id, RollUp.HEALTHY, {node: EffectiveCell(CellState.HEALTHY, (), cell), "n3": silent}, ())}

    rows = LunRows({MULTIPATH_MAP: row(MAP, "n1"), NVME_SUBSYSTEM: row(NEW, "n2")})
    assert {node: cell.state for node, cell in rows.by_wwid[WWID].nodes.items()} == {"n1": "healthy", "n2": "healthy", "n3": "unknown"}
    assert [found.id for found in rows.on_node("n1", [WWID])] == [WWID]


def test_a_lost_namespace_does_not_remain():
    rows = lun_rows([OLD, NEW])
    assert [len(rows.remaining_cells("n1", cell.id)) for cell in (OLD, NEW)] == [0, 1]


def test_a_subsystem_stands_only_for_its_affected_namespaces():
    assert not lun_rows([OLD]).on_node("n1", [OLD.id], lambda codes: "namespace-lost" not in codes)
