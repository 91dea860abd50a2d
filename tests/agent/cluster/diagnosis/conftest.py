"""A fixture that builds matrix rows from the cells that nodes report."""

from collections.abc import Callable, Iterable
from typing import Any

import pytest

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from store.health.cells import Cell, pack
from store.health.matrix import Expectation, Freshness, Row, RowInputs


@pytest.fixture
def diagnose_row() -> Callable[..., Row]:
    """Return a function that diagnoses one resource.

    Example: `diagnose_row({"n1": cell, ...}, expected=("n1",), away={"n2": Freshness.OFFLINE}, in_maintenance=("n3",))`.
    """

    def diagnose(
        cells: dict[str, Cell],
        *,
        expected: Iterable[str] = (),
        away: dict[str, Freshness] | None = None,
        in_maintenance: Iterable[str] = (),
    ) -> Row:
        first = next(iter(cells.values()))
        reporters: dict[str, Any] = dict.fromkeys({*cells, *expected}, Freshness.FRESH) | (away or {})
        reported = {name: {cell.id: pack(cell)} for name, cell in cells.items()}
        wanted = {first.id: Expectation(frozenset(expected), wanted=True)} if expected else {}
        [row] = diagnosed_rows(first.kind, RowInputs(reported, reporters, (), frozenset(in_maintenance)), wanted)
        return row

    return diagnose
