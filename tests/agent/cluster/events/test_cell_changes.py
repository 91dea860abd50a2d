"""The comparison of cells and the shared diagnosis must not hide a change of any field of a map's detail."""

from typing import Any

import pytest

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.diagnosis.rows.map_classes import MapRowBuilder
from agent.cluster.diagnosis.rows.maps import diagnose_map
from agent.cluster.events.cell_changes import IGNORED_FIELDS, same_event_fields
from agent.cluster.events.path_events import path_events
from apply.cells.multipath_map import MapDetail, no_paths
from apply.cells.node_maps import NodeMaps
from apply.cells.situations import INVENTORY_FIELDS, PORT_FIELDS, split_cell
from store.codes.entry import Code
from store.codes.maps import FLAPPING, LUN_SHRUNK, MERGED_LUNS, PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP, Cell, pack
from store.health.matrix import CellState, EffectiveCell, Expectation, Freshness, RowInputs

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
USUAL = {
    "vendor": "PURE",
    "product": "FlashArray",
    "serials": ["S1"],
    "size_bytes": 2**30,
    "read_only": False,
    "baseline": ["a", "b"],
    "path_list": [{"id": "a", "class": "active"}, {"id": "b", "class": "active"}],
}
VARIATIONS: dict[str, Any] = {
    **dict.fromkeys(("alias", "vendor", "product", "redundancy", "queueing", "health", "left_out_obstacle"), "other"),
    **dict.fromkeys(("size_bytes", "accepted_size", "priority", "better_group", "active_group", "grown_from"), 2),
    **dict.fromkeys(("allowed", "read_only", "monitor_only", "resizing", "paths_arriving", "is_new"), True),
    **dict.fromkeys(("missing_paths", "flapping_paths", "formerly_marginal_paths", "baseline", "left_out", "used_by"), ("a",)),
    **dict.fromkeys(("serials", "vendors", "products", "confirmed_serials", "confirmed_products"), ("x", "y")),
    **dict.fromkeys(("slow_paths", "erring_paths", "wrong_devices", "left_out_paths"), ("a",)),
    **dict.fromkeys(("path_sizes", "lun_numbers"), (1, 2)),
    "paths": {**no_paths(), "failed": 1},
    "flags": ["single-failure-domain"],
    "path_list": [{"id": "a", "class": "standby"}, {"id": "b", "class": "active", "group": 2}],
    "acked": {"id": "a:1"},
    "guests": {"running": [{"type": "vm", "id": 104}]},
    "last": {"state": "failed"},
}
"""For each field of `MapDetail`, a value that differs from the usual one."""


def map_cell(*reasons: Code, **changes: Any) -> Cell:
    return Cell(MULTIPATH_MAP, WWID, "healthy", reasons, USUAL | changes)


def varied(field: str, *reasons: Code) -> Cell:
    assert field in VARIATIONS, f"add a value for `{field}` to VARIATIONS"
    cell = map_cell(*reasons, **{field: VARIATIONS[field]})
    assert getattr(cell.read(MapDetail), field) != getattr(map_cell().read(MapDetail), field)
    return cell


def diagnose(*cells: Cell) -> object:
    """Return the states, reasons and findings of a LUN for which each node reports one of `cells`."""
    reported = {f"n{number}": EffectiveCell(CellState.HEALTHY, cell.reasons, pack(cell)) for number, cell in enumerate(cells)}
    row = diagnose_map(WWID, reported, Expectation(frozenset(reported), wanted=True), ())
    return {node: (cell.state, cell.reasons) for node, cell in row.nodes.items()}, row.findings, row.min_state


def test_the_lists_of_fields_name_existing_fields() -> None:
    assert (IGNORED_FIELDS | INVENTORY_FIELDS | PORT_FIELDS).issubset(MapDetail.__struct_fields__)


@pytest.mark.parametrize("field", MapDetail.__struct_fields__)
def test_only_an_ignored_field_is_filtered_out_and_its_change_has_no_effect(field: str) -> None:
    old, new = map_cell(), varied(field)
    assert same_event_fields(old, new) == same_event_fields(pack(old), pack(new)) == (field in IGNORED_FIELDS)
    if field in IGNORED_FIELDS:
        assert not [*path_events(old, new), *path_events(new, old)]
        assert diagnose(old, new) == diagnose(old, old)


def test_a_failed_path_is_not_filtered_out() -> None:
    assert not same_event_fields(map_cell(), map_cell(path_list=[{"id": "a", "class": "failed"}, {"id": "b", "class": "active"}]))


@pytest.mark.parametrize("reasons", [(), (PATHS_NOT_LEARNED,), (FLAPPING,), (FLAPPING, LUN_SHRUNK), (FLAPPING, MERGED_LUNS)])
@pytest.mark.parametrize("field", MapDetail.__struct_fields__)
def test_no_field_is_hidden_by_a_shared_diagnosis(field: str, reasons: tuple[Code, ...]) -> None:
    usual, other = map_cell(*reasons), varied(field, *reasons)
    columns = {"n1": (usual, usual, other, other), "n2": (usual, other, usual, other)}
    cells = {node: {str(lun): split_cell(cell) for lun, cell in enumerate(column)} for node, column in columns.items()}
    inputs = RowInputs(cells, dict.fromkeys(cells, Freshness.FRESH))
    builder = MapRowBuilder(inputs, {node: NodeMaps(column) for node, column in cells.items()}, {})
    assert builder.rows("0123") == diagnosed_rows(MULTIPATH_MAP, inputs, {})
