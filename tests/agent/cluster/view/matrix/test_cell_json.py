"""JSON encoding of cells and times, for any detail that a peer may report."""

import json
from datetime import datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.matrix.cell_json import blocks_io, cell_json, map_problem_codes, row_json
from agent.cluster.view.time_format import format_timestamp
from apply.cells.multipath_map import no_paths
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, RollUp, Row

A = "3624a9370e92ace0b12e941bf000cb4d5"
plain = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**60), 2**60) | st.floats(allow_nan=False, allow_infinity=False) | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3),
    max_leaves=8,
)
names = st.sampled_from(["redundancy", "paths", "missing_paths", "path_list", "queueing", "acked", "alias", "state", "reasons", "seq"])


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(0, "1970-01-01T00:00:00Z"), (1_783_082_760.9, "2026-07-03T12:46:00Z"), (-5, "1970-01-01T00:00:00Z"), (1e300, "9999-12-31T23:59:59Z"),
     (float("nan"), "1970-01-01T00:00:00Z"), (float("inf"), "1970-01-01T00:00:00Z")],
)  # fmt: skip
def test_times_are_rfc_3339_in_utc(seconds: float, text: str) -> None:
    assert format_timestamp(seconds) == text


@given(st.floats())
def test_every_time_can_be_read_back(seconds: float) -> None:
    assert datetime.strptime(format_timestamp(seconds), "%Y-%m-%dT%H:%M:%SZ")


@given(plain | st.fixed_dictionaries(dict.fromkeys(no_paths(), plain)))
def test_path_counts_are_complete_for_any_input(value: Any) -> None:
    found = cell_json(EffectiveCell(CellState.HEALTHY, (), Cell(MULTIPATH_MAP, A, "healthy", (), {"paths": value})), 1)["paths"]
    assert found.keys() == no_paths().keys()
    assert all(type(found[name]) is int for name in found if not name.startswith("expected"))
    assert found["expected"] is None or type(found["expected"]) is int
    assert isinstance(found["expected_source"], str)


@given(st.dictionaries(names, plain), st.sampled_from([MULTIPATH_MAP, MULTIPATH_APPLY]))
def test_any_cell_can_be_shown(detail: dict[str, Any], kind: str) -> None:
    cell = Cell(kind, "x", "healthy", ("a",), detail, {}, 5.0)
    document = json.loads(msgspec.json.encode(cell_json(EffectiveCell(CellState.UNKNOWN, ("reporter-offline",), cell), 7)))
    assert document["state"] == "unknown" and document["reasons"] == ["reporter-offline"] and document["seq"] == 7
    assert document["last"] == {"state": "healthy", "reasons": ["a"]} and document["observed_at"] == "1970-01-01T00:00:05Z"


def test_missing_details_are_shown_as_empty() -> None:
    document = cell_json(EffectiveCell(CellState.MISSING, ("not-reported",), None), 0)
    assert document["paths"] == no_paths() and document["observed_at"] is None and "last" not in document


def test_failed_paths_are_named_by_their_identities() -> None:
    listed = [{"id": "a", "class": "active"}, {"id": "b", "class": "failed"}, {"class": "failed"}, "odd", {"id": 7, "class": "failed"}]
    detail = {"paths": {**no_paths(), "failed": 3}, "path_list": listed}
    shown = EffectiveCell(CellState.DEGRADED, (), Cell(MULTIPATH_MAP, A, "degraded", (), detail))
    assert cell_json(shown, 1)["failed_paths"] == ["b"]
    without = EffectiveCell(CellState.HEALTHY, (), Cell(MULTIPATH_MAP, A, "healthy", (), {"paths": no_paths(), "path_list": listed}))
    assert cell_json(without, 1)["failed_paths"] == cell_json(EffectiveCell(CellState.MISSING, (), None), 0)["failed_paths"] == []


WHEN = "2026-07-03T12:46:00Z"


@pytest.mark.parametrize("kind", [MULTIPATH_MAP, NVME_SUBSYSTEM])
@pytest.mark.parametrize(
    ("reported", "shown"),
    [
        ({"id": "n1/7", "by": "n2", "reason": "r", "expires": 0.0}, {"id": "n1/7", "by": "n2", "reason": "r", "expires": None}),
        ({"id": "n1/7", "by": "n2", "expires": 1_783_082_760.9}, {"id": "n1/7", "by": "n2", "reason": "", "expires": WHEN}),
        ({"id": "n1/7", "by": 3, "reason": [], "expires": "never"}, {"id": "n1/7", "by": "", "reason": "", "expires": None}),
        ({"id": "", "by": "n2"}, None),
        ({"by": "n2"}, None),
        ([], None),
        (None, None),
    ],
)
def test_the_acceptance_in_force(kind: str, reported: Any, shown: Any) -> None:
    cell = Cell(kind, A, "healthy", (), {"acked": reported})
    assert cell_json(EffectiveCell(CellState.HEALTHY, (), cell), 1)["acked"] == shown


def test_a_current_cell_has_no_last_report() -> None:
    assert "last" not in cell_json(EffectiveCell(CellState.HEALTHY, (), Cell(MULTIPATH_MAP, A, "healthy")), 1)


def test_an_outcome_keeps_its_detail_and_shows_as_its_cell() -> None:
    cell = Cell(MULTIPATH_APPLY, "config", "healthy", (), {"state": "in-sync", "desired": "d"})
    document = cell_json(EffectiveCell(CellState.HEALTHY, (), cell), 1)
    assert document["state"] == "healthy" and document["desired"] == "d"


def test_a_row_asks_for_the_position_of_each_cell() -> None:
    shown = EffectiveCell(CellState.HEALTHY, (), Cell(MULTIPATH_MAP, A, "healthy"))
    document = row_json(Row(MULTIPATH_MAP, A, RollUp.HEALTHY, {"n1": shown, "n2": shown}), lambda node, kind, name: int(node[1]))
    assert {name: cell["seq"] for name, cell in document["nodes"].items()} == {"n1": 1, "n2": 2}
    assert (document["kind"], document["id"], document["state"]) == (MULTIPATH_MAP, A, "healthy")


ANYTHING = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=5), inner, max_size=4),
    max_leaves=12,
)


def cell(state: str, *reasons: str, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, "361", state, reasons, detail)


@pytest.mark.parametrize(
    ("of", "found"),
    [
        (cell("healthy"), set()),
        (cell("failed", "no-paths", flags=["io-hangs"]), {"no-paths", "io-hangs"}),
        (cell("degraded", "suspended", last={"flags": ["merged-luns"]}), {"suspended"}),
        (
            cell("unknown", "daemon-down", flags=["merged-luns"], last={"state": "failed", "reasons": ["x"], "flags": ["io-hangs"]}),
            {"x", "io-hangs"},
        ),
        (cell("unknown", "daemon-down", last={"state": "healthy"}), set()),
        (cell("unknown", "daemon-down"), None),
        (cell("unknown", "daemon-down", last={}), None),
    ],
)
def test_the_last_known_state_counts(of: Cell, found: set[str] | None) -> None:
    assert map_problem_codes(of) == found


@pytest.mark.parametrize("fault", ["io-hangs", "suspended"])
def test_faults_that_block_io_are_recognized(fault: str) -> None:
    assert blocks_io(frozenset({"path-lost", fault})) and not blocks_io(frozenset({"path-lost"}))


@given(st.sampled_from(["unknown", "healthy"]), st.fixed_dictionaries({}, optional={"flags": ANYTHING, "last": ANYTHING}))
def test_a_malformed_cell_raises_no_error(state: str, detail: dict[str, Any]) -> None:
    found = map_problem_codes(cell(state, **detail))
    assert found is None or all(isinstance(fault, str) for fault in found)
