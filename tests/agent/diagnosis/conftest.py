"""Rows as the matrix has them, from what nodes tell."""

from collections.abc import Callable, Iterable
from typing import Any

import pytest

from agent.diagnosis.row_builder import diagnosed_rows
from store.health.cells import Cell, pack
from store.health.matrix import Expectation, Freshness, Row, RowInputs


@pytest.fixture
def judged() -> Callable[..., Row]:
    """Judge one resource: `judged({"n1": cell, ...}, expected=("n1",), away={"n2": Reporter.OFFLINE}, resting=("n3",))`."""

    def judge(
        cells: dict[str, Cell],
        *,
        expected: Iterable[str] = (),
        away: dict[str, Freshness] | None = None,
        resting: Iterable[str] = (),
    ) -> Row:
        first = next(iter(cells.values()))
        reporters: dict[str, Any] = dict.fromkeys({*cells, *expected}, Freshness.FRESH) | (away or {})
        told = {name: {cell.id: pack(cell)} for name, cell in cells.items()}
        wanted = {first.id: Expectation(frozenset(expected), wanted=True)} if expected else {}
        [row] = diagnosed_rows(first.kind, RowInputs(told, reporters, (), frozenset(resting)), wanted)
        return row

    return judge
