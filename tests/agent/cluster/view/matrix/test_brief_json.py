"""Brief JSON rows, which contain the fields that tables show and tolerate any reported detail."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.matrix.brief_json import brief_cell, brief_row
from agent.cluster.view.matrix.state_since import StateSince
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, Cell, pack
from store.health.matrix import CellState, EffectiveCell, RollUp, Row

PATHS = {"usable": 1, "active": 1, "standby": 0, "marginal": 0, "failed": 1, "visible": 2, "expected": 2, "expected_source": "learned"}
DETAIL = {"alias": "told", "vendor": "PURE", "product": "FlashArray", "size_bytes": 2**30, "paths": PATHS}
NOTHING = {"alias": None, "configured": True, "storages": [], "expected_nodes": []}


def shown(state: str = "degraded", reasons: tuple[str, ...] = ("path-failed",), **detail: Any) -> EffectiveCell:
    cell = Cell(MULTIPATH_MAP, "w", state, reasons, DETAIL | detail)
    return EffectiveCell(CellState(state), reasons, pack(cell))


def test_the_fields_of_a_brief_cell() -> None:
    assert brief_cell(shown()) == ["degraded", 1, 2, ["path-failed"]]
    assert brief_cell(shown("healthy", ())) == ["healthy", 1, 2]
    assert brief_cell(EffectiveCell(CellState.MISSING, ("not-reported",), None)) == ["missing", None, None, ["not-reported"]]


def test_an_unknown_cell_includes_its_last_state() -> None:
    cell = shown("healthy", ()).cell
    assert brief_cell(EffectiveCell(CellState.UNKNOWN, ("reporter-offline",), cell)) == ["unknown", 1, 2, ["reporter-offline"], "healthy"]


def test_flags_are_included_worst_first_if_a_cell_has_any() -> None:
    flags = ["single-failure-domain", "merged-luns"]
    assert brief_cell(shown("healthy", (), flags=flags)) == ["healthy", 1, 2, [], None, ["merged-luns", "single-failure-domain"]]
    assert brief_cell(shown("healthy", (), flags=[])) == ["healthy", 1, 2], "a cell without any is no longer for it"
    offline = EffectiveCell(CellState.UNKNOWN, ("reporter-offline",), shown("healthy", (), flags=["io-hangs"]).cell)
    assert brief_cell(offline) == ["unknown", 1, 2, ["reporter-offline"], "healthy", ["io-hangs"]]


def test_a_row_describes_its_lun() -> None:
    row = Row(MULTIPATH_MAP, "w", RollUp.DEGRADED, {"n2": shown(), "n1": EffectiveCell(CellState.PENDING, (), None)})
    brief = brief_row(row, NOTHING | {"storages": ["san"]}, StateSince(0.0).json(), "mine")
    assert brief == {
        "kind": MULTIPATH_MAP,
        "id": "w",
        "state": "degraded",
        "since": "1970-01-01T00:00:00Z",
        "since_before": False,
        "alias": "mine",
        "vendor": "PURE",
        "product": "FlashArray",
        "size_bytes": 2**30,
        "configured": True,
        "storages": ["san"],
        "expected_nodes": [],
        "cells": {"n2": ["degraded", 1, 2, ["path-failed"]], "n1": ["pending", None, None]},
    }


def test_other_kinds_have_no_paths() -> None:
    cell = Cell(MULTIPATH_APPLY, "config", "healthy", (), {"paths": PATHS, "alias": "x"})
    row = Row(MULTIPATH_APPLY, "config", RollUp.HEALTHY, {"n1": EffectiveCell(CellState.HEALTHY, (), cell)})
    brief = brief_row(row, {}, StateSince(0.0).json())
    assert brief["cells"] == {"n1": ["healthy", None, None]} and "alias" not in brief


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-5, 5) | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["usable", "expected", "x"]), inner, max_size=3),
    max_leaves=8,
)


@given(st.dictionaries(st.sampled_from(["alias", "vendor", "product", "size_bytes", "paths", "flags"]), VALUES))
def test_a_malformed_cell_is_tolerated(detail: dict[str, Any]) -> None:
    cell = EffectiveCell(CellState.HEALTHY, (), pack(Cell(MULTIPATH_MAP, "w", "healthy", (), detail)))
    brief = brief_row(Row(MULTIPATH_MAP, "w", RollUp.HEALTHY, {"n1": cell}), NOTHING, StateSince(0.0).json())
    state, usable, expected, *more = brief["cells"]["n1"]
    assert more == [] or (more[:2] == [[], None] and more[2] and all(type(flag) is str for flag in more[2]))
    assert state == "healthy" and type(usable) is int and (expected is None or type(expected) is int)
    for name, kind in (("alias", str), ("vendor", str), ("product", str), ("size_bytes", int)):
        assert brief[name] is None or type(brief[name]) is kind


@pytest.mark.parametrize(
    "first", [{"alias": "x"}, {"product": "y", "paths": PATHS}, {}, {"vendor": "", "product": "", "alias": None, "size_bytes": 0}]
)
def test_a_detail_that_one_node_omits_comes_from_another(first: dict[str, Any]) -> None:
    silent = EffectiveCell(CellState.HEALTHY, (), Cell(MULTIPATH_MAP, "w", "healthy", (), first))
    brief = brief_row(Row(MULTIPATH_MAP, "w", RollUp.HEALTHY, {"n1": silent, "n2": shown()}), NOTHING, StateSince(0.0).json())
    assert brief["vendor"] == "PURE" and brief["size_bytes"] == 2**30
