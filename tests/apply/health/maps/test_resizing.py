"""The health of a map while a task resizes it."""

from typing import Any

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from apply.multipathd.topology import parse_paths
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import Freshness, RowInputs
from tests.apply.health.maps.views import W, a_map, cell, fc, poll, view

OLD, NEW = 64 << 30, 128 << 30
PATHS = parse_paths(f"{W}|0:0:0:1|sda|64G|a|S1|V,P\n{W}|1:0:0:1|sdb|64G|a|S1|V,P\n")
SIZE_CODES = {"path-sizes-differ", "map-not-resized"}


def sized(now: float, size: int, sda: int, sdb: int, state: str = "active", **context: Any) -> Any:
    maps = [a_map(fc("sda"), fc("sdb", dm_st=state))]
    return view(maps, now, lun_paths=PATHS, sizes={W: size}, path_sizes={W: {"sda": sda, "sdb": sdb}}, **context)


def test_the_steps_of_a_resize_are_no_problem_while_its_pass_runs() -> None:
    steps = [(OLD, OLD, OLD), (OLD, NEW, OLD), (OLD, NEW, NEW), (NEW, NEW, NEW)]
    by_hand = [cell(derived) for derived in poll(*(sized(now, *step) for now, step in enumerate(steps)))]
    by_task = [cell(derived) for derived in poll(*(sized(now, *step, rescanning=frozenset({W})) for now, step in enumerate(steps)))]
    assert {reason for each in by_hand for reason in each.reasons} >= SIZE_CODES
    assert {each.state for each in by_task} == {"healthy"} and by_task[-1].detail["size_bytes"] == NEW


def test_a_path_failure_during_the_pass_and_a_size_problem_after_it_are_reported() -> None:
    start, task = sized(0, OLD, OLD, OLD), {"rescanning": frozenset({W})}
    assert "path-failed" in cell(poll(start, sized(1, OLD, NEW, OLD, "failed", **task))[-1]).reasons
    assert "path-sizes-differ" in cell(poll(start, sized(1, OLD, NEW, OLD, **task), sized(2, OLD, NEW, OLD))[-1]).reasons


def test_the_other_nodes_are_not_behind_while_they_follow() -> None:
    def problems(resized: Cell) -> set[str]:
        cells = {"n1": {W: resized}, "n2": {W: cell(poll(sized(0, OLD, OLD, OLD))[0])}}
        rows = diagnosed_rows(MULTIPATH_MAP, RowInputs(cells, dict.fromkeys(cells, Freshness.FRESH)), {})
        return {finding.code for row in rows for finding in row.findings}

    assert "sizes-differ" in problems(cell(poll(sized(0, NEW, NEW, NEW))[0]))
    assert "sizes-differ" not in problems(cell(poll(sized(0, NEW, NEW, NEW, resizing=frozenset({W})))[0]))
