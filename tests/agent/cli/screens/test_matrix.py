"""The matrix of many nodes on a small screen."""

import re
from typing import Any

import pytest

from agent.cli.screens.matrix import matrix_screen
from agent.cli.terminal.console import Console
from agent.responses.cells import RowJson
from tests.support.responses import complete


@pytest.fixture(autouse=True)
def narrow_screen(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")


def row(name: str, state: str = "healthy", prefix: str = "n", **cells: str) -> dict[str, Any]:
    nodes = {f"{prefix}{n}": {"state": cells.get(f"n{n}", "healthy"), "paths": {"usable": 2, "expected": 2}} for n in range(1, 17)}
    return complete(RowJson, {"kind": "multipath.map", "id": name, "state": state, "nodes": nodes})


def test_the_worst_come_first_and_the_others_are_counted() -> None:
    rows = [row("3" * 33), row("w", "partial", n16="failed", n9="degraded", n4="unknown")]
    assert matrix_screen(Console(), rows, {"w": "pool"}) == [
        "RESOURCE                           STATE    n16       n9       n4   n1   n2",
        "pool                               partial  FAIL 2/2  deg 2/2  ?    2/2  2/2",
        "333333333333333333333333333333333  healthy  2/2       2/2      2/2  2/2  2/2",
        "and 11 more nodes: use -v to show all, or --node NODE",
        "FAIL=failed, deg=degraded, ?=unknown",
    ]


def test_problems_that_do_not_fit_are_counted_even_when_rows_are_truncated() -> None:
    rows = [row(f"pool{number}", "failed", **{f"n{n}": "failed" for n in range(1, 11)}) for number in range(40)]
    lines = matrix_screen(Console(), rows, {}, 22)
    assert len(lines) == 22
    assert lines[-3:-1] == ["and 22 more rows", "and 10 more nodes, 4 with problems: use -v to show all, or --node NODE"]


@pytest.mark.parametrize("width", [40, 80, 132])
def test_no_name_makes_the_matrix_wider_than_the_screen(monkeypatch: pytest.MonkeyPatch, width: int) -> None:
    monkeypatch.setenv("COLUMNS", str(width))
    for length in range(1, 62, 3):
        rows = [row("w" * n, "degraded", "n" * length, n7="degraded") for n in (3, 33, 223)]
        for cell in rows[0]["nodes"].values():
            cell["flags"] = ["merged-luns"]
        lines = matrix_screen(Console(), rows, {})
        assert all(len(line) <= width or re.fullmatch(r" +n+\d+,?", line) for line in lines), "only a name in a note stays whole"
        assert lines[0].split()[2].endswith("7") and "w" * 223 in "".join(lines)
