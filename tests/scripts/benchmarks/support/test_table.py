"""The pure parts of the benchmarks' table."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scripts.benchmarks.support.table import ResultRow, Statistic, Target, percentile, rows_json, table, target_text

VALUES = st.lists(st.floats(0.001, 1e5), min_size=1, max_size=200)


@given(VALUES, st.floats(0, 1))
def test_percentile_is_one_of_the_values_with_that_share_below(values: list[float], share: float) -> None:
    found = percentile(values, share)
    assert found in values
    assert sum(v < found for v in values) <= share * len(values)
    assert sum(v <= found for v in values) >= min(share * len(values), len(values))


@pytest.mark.parametrize(
    ("count", "share", "expected"),
    [(1, 0.99, 0), (60, 0.99, 59), (100, 0.99, 99), (101, 0.99, 99), (200, 0.99, 198), (10, 0.5, 5), (10, 0.0, 0), (10, 1.0, 9)],
)
def test_percentile_counts_as_the_limit_does(count: int, share: float, expected: int) -> None:
    assert percentile(range(count, 0, -1), share) == expected + 1


@pytest.mark.parametrize(
    ("values", "target", "baseline", "holds"),
    [
        ((7.9, 8.0, 90.0), Target(Statistic.BASELINE, 0.8), 10.0, True),
        ((7.9, 8.1, 8.1), Target(Statistic.BASELINE, 0.8), 10.0, False),
        ((1.0, 1.0, 1.0), Target(Statistic.BASELINE, 0.8), 0.0, False),
        ((1.0, 1.0, 1.0), Target(Statistic.BASELINE, 0.8), None, None),
        ((1.0, 1.0), Target(Statistic.BASELINE, 0.8), 10.0, None),
        ((1.0, 2.0, 99.0), Target(Statistic.MEDIAN, 2), None, True),
        ((1.0, 2.1, 99.0), Target(Statistic.MEDIAN, 2), None, False),
        ((1.0, 2.0, 2.5), Target(Statistic.WORST, 2), None, False),
        ((1.0, 2.0), Target(Statistic.WORST, 2), None, True),
        ((100.0,), Target(Statistic.SHARE, 100), None, True),
        ((99.9,), Target(Statistic.SHARE, 100), None, False),
        ((5.0,), Target(), 1.0, None),
    ],
)
def test_values_are_compared_with_their_target(
    values: tuple[float, ...], target: Target, baseline: float | None, holds: bool | None
) -> None:
    assert ResultRow("x", "ms", values, target, baseline=baseline).meets_target is holds


def test_the_table_is_aligned_and_shows_the_verdicts_on_targets_and_goals() -> None:
    target, goal = Target(Statistic.BASELINE, 0.7), Target(Statistic.BASELINE, 0.3)
    rows = [
        ResultRow("quick", "ms", (1.0, 2.0, 3.0), target, (0.5, 1.0, 1.5), goal=goal).against([3.0, 4.0, 9.0]),
        ResultRow("slow and with a long name", "ms", (16.0, 17.25, 18.0), Target(Statistic.MEDIAN, 15), note="why it is slow"),
        ResultRow("once", "ms", (1.0,), target).against([4.0]),
        ResultRow("shown", "kB/s", (1234.5,)),
    ]
    lines = table(rows).splitlines()
    assert [" ".join(line.split()) for line in lines[2:]] == [
        "quick 3 2 ms 3 3 1 2.0 4 0.50 <= 0.7 x baseline: met <= 0.3 x baseline: MISSED",
        "slow and with a long name 3 17.2 ms 18 18 - - - - <= 15 ms: MISSED -",
        "once 1 1 ms - - - - 4 0.25 <= 0.7 x baseline: no verdict -",
        "shown 1 1234 kB/s - - - - - - - -",
        "slow and with a long name: why it is slow",
    ]
    assert len({line.index("<=") for line in lines[2:5]}) == 1
    assert rows[0].meets_target


@pytest.mark.parametrize(
    ("target", "text"),
    [
        (Target(Statistic.BASELINE, 0.85), "<= 0.85 x baseline"),
        (Target(Statistic.MEDIAN, 0.3), "<= 0.300 ms"),
        (Target(Statistic.WORST, 85), "<= 85 ms (worst)"),
        (Target(Statistic.SHARE, 100), ">= 100 ms"),
    ],
)
def test_targets_read_well(target: Target, text: str) -> None:
    assert target_text(target, "ms") == text


@given(st.lists(st.tuples(VALUES, VALUES | st.just([])), min_size=1, max_size=5))
def test_the_json_matches_the_table(given_rows: list[tuple[list[float], list[float]]]) -> None:
    rows = [ResultRow(f"r{n}", "ms", tuple(v), Target(Statistic.MEDIAN, 8), tuple(limit)) for n, (v, limit) in enumerate(given_rows)]
    for row, document in zip(rows, json.loads(json.dumps(rows_json(rows))), strict=True):
        assert document["median"] == row.median
        assert document["max"] == max(row.values)
        assert (document["ratio"] is None) is (not row.limit)
        assert document["holds"] is row.meets_target
