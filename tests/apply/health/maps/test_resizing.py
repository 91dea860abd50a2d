"""The health of a map while its LUN grows."""

from typing import Any

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from apply.health.maps.inputs import WrongPaths
from apply.health.routine_work import ROUTINE_SECONDS
from apply.multipathd.topology import parse_paths
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import Freshness, RowInputs
from tests.apply.health.maps.views import W, a_map, cell, fc, poll, view

OLD, NEW = 64 << 30, 128 << 30
SIZE_CODES = {"path-sizes-differ", "map-not-resized"}


def two_paths(wwid=W, second="S1|V,P"):
    return parse_paths(f"{wwid}|0:0:0:1|sda|64G|a|S1|V,P\n{wwid}|1:0:0:1|sdb|64G|a|{second}\n")


def sized(now: float, size: int, sda: int, sdb: int, state: str = "active", **context: Any) -> Any:
    maps = [a_map(fc("sda"), fc("sdb", dm_st=state))]
    return view(maps, now, lun_paths=two_paths(), sizes={W: size}, path_sizes={W: {"sda": sda, "sdb": sdb}}, **context)


def reasons(*views):
    return [cell(derived).reasons for derived in poll(*views)]


def problems_beside(resized: Cell, size: int = OLD) -> set[str]:
    """Return the problems of a LUN that has `size` on another node."""
    cells = {"n1": {W: resized}, "n2": {W: cell(poll(sized(0, size, size, size))[0])}}
    rows = diagnosed_rows(MULTIPATH_MAP, RowInputs(cells, dict.fromkeys(cells, Freshness.FRESH)), {})
    return {finding.code for row in rows for finding in row.findings}


def test_the_steps_of_a_resize_are_no_problem_while_its_pass_runs() -> None:
    steps = [(OLD, OLD, OLD), (OLD, NEW, OLD), (OLD, NEW, OLD), (OLD, NEW, NEW), (NEW, NEW, NEW)]
    by_hand = [cell(derived) for derived in poll(*(sized(100 * now, *step) for now, step in enumerate(steps)))]
    by_task = [cell(derived) for derived in poll(*(sized(100 * now, *step, rescanning=frozenset({W})) for now, step in enumerate(steps)))]
    assert {reason for each in by_hand for reason in each.reasons} >= SIZE_CODES
    assert {each.state for each in by_task} == {"healthy"} and by_task[-1].detail["size_bytes"] == NEW


def test_a_path_failure_during_the_pass_and_a_size_problem_after_it_are_reported() -> None:
    start, task = sized(0, OLD, OLD, OLD), {"rescanning": frozenset({W})}
    assert "path-failed" in reasons(start, sized(1, OLD, NEW, OLD, "failed", **task))[-1]
    assert "path-sizes-differ" in reasons(start, sized(1, OLD, NEW, OLD, **task), sized(100, OLD, NEW, OLD))[-1]


def test_the_other_nodes_are_not_behind_while_they_follow() -> None:
    assert "sizes-differ" in problems_beside(cell(poll(sized(0, NEW, NEW, NEW))[0]))
    assert "sizes-differ" not in problems_beside(cell(poll(sized(0, NEW, NEW, NEW, resizing=frozenset({W})))[0]))


@pytest.mark.parametrize(("sdb", "code"), [(OLD, "path-sizes-differ"), (NEW, "map-not-resized")])
def test_the_steps_of_a_growth_share_one_minute(sdb, code) -> None:
    steps = [sized(now, OLD, NEW, sdb) for now in (30, 40, 50, ROUTINE_SECONDS, ROUTINE_SECONDS + 1)]
    assert reasons(sized(0, OLD, OLD, OLD), sized(1, OLD, NEW, OLD), *steps) == [()] * 6 + [(code,)]


def test_sizes_that_differ_when_the_agent_starts_count_at_once() -> None:
    assert reasons(sized(0, OLD, NEW, OLD), sized(1, OLD, NEW, NEW)) == [("path-sizes-differ",), ("map-not-resized",)]


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        (sized(2, OLD, NEW, OLD, "failed"), {"path-failed"}),
        (sized(2, OLD, NEW, OLD // 2), {"lun-shrunk"}),
        (sized(2, OLD, NEW, OLD, wrong={W: WrongPaths(unverified=True)}), {"path-sizes-differ"}),
        (replace(sized(2, OLD, NEW, OLD), lun_paths=two_paths(second="S2|V,P")), {"merged-luns"}),
        (replace(sized(2, OLD, NEW, OLD), lun_paths=two_paths(second="S1|V,Q")), {"product-differs", "path-sizes-differ"}),
    ],
)
def test_a_growth_delays_no_fault_and_no_sign_of_another_disk(step, expected) -> None:
    assert expected <= set(reasons(sized(0, OLD, OLD, OLD), sized(1, OLD, NEW, OLD), step)[-1])


def test_another_size_under_a_generic_wwid_may_be_another_disk() -> None:
    wwid = "360000000000000000e00000000010001"
    host = {"lun_paths": two_paths(wwid), "sizes": {wwid: OLD}}
    maps = [a_map(fc("sda"), fc("sdb"), wwid=wwid)]
    polls = poll(*(view(maps, now, path_sizes={wwid: {"sda": size, "sdb": OLD}}, **host) for now, size in enumerate((OLD, NEW))))
    assert cell(polls[-1], wwid).reasons == ("path-sizes-differ",)


def test_another_node_is_behind_a_minute_after_the_growth_began() -> None:
    polls = poll(sized(0, OLD, OLD, OLD), sized(1, OLD, NEW, OLD), *(sized(now, NEW, NEW, NEW) for now in (20, 30, 60, 61)))
    assert [problems_beside(cell(derived)) for derived in polls] == [set()] * 5 + [{"sizes-differ"}]


def test_a_reported_difference_continues_through_further_steps() -> None:
    grown_again = cell(poll(sized(0, NEW, NEW, NEW), sized(1, 2 * NEW, 2 * NEW, 2 * NEW))[-1])
    assert (problems_beside(grown_again, OLD), problems_beside(grown_again, NEW)) == ({"sizes-differ"}, set())
    resized_late = poll(sized(0, OLD, OLD, OLD), sized(1, OLD, NEW, NEW), sized(100, OLD, NEW, NEW), sized(101, NEW, NEW, NEW))[-1]
    assert "sizes-differ" in problems_beside(cell(resized_late))


def test_the_return_of_a_shrunk_lun_to_its_size_is_no_growth() -> None:
    steps = [(NEW, NEW, NEW), (NEW, OLD, OLD), (OLD, OLD, OLD), (OLD, NEW, NEW), (OLD, NEW, NEW)]
    assert reasons(*(sized(now, *step) for now, step in enumerate(steps)))[-1] == ("map-not-resized",)
