"""The targets and the table of the benchmark `interfaces`, and its subtraction of the idle cost."""

import pytest

from scripts.benchmarks.interfaces.meters import Cost, IdleCost
from scripts.benchmarks.interfaces.report import Measured, misses, result_rows, wide_table
from scripts.benchmarks.interfaces.selection import Size

SMALL, LARGE = Size(100), Size(1_000)


@pytest.mark.parametrize(
    ("small", "large", "is_narrow", "missed"),
    [
        (Cost(None, 10), Cost(None, 119, 30), False, []),
        (Cost(100, 10), Cost(100, 130), False, ["growth"]),
        (Cost(10, 10), Cost(300, 10), False, ["growth"]),
        (Cost(100, 10), Cost(100, 21), True, ["narrow"]),
        (Cost(None, 0.3), Cost(None, 3), True, []),
        (Cost(None, 10), Cost(None, 50, 40), False, ["held"]),
    ],
)
def test_a_row_is_marked_with_the_targets_that_it_misses(small: Cost, large: Cost, is_narrow: bool, missed: list[str]) -> None:
    assert misses(Measured("row", is_narrow, {SMALL: small, LARGE: large})) == missed


def test_a_compared_row_must_not_regress() -> None:
    dump = Measured("history: dump", costs={LARGE: Cost(100, 1_100, 40)}, baseline={LARGE: Cost(100, 900, 100)})
    assert misses(dump) == ["held", "baseline"]
    assert [row.meets_target for row in result_rows([dump]) if not row.is_detail] == [True, True, False, False]
    dump.costs[LARGE] = Cost(100, 1_000, 30)
    assert misses(dump) == []


def test_the_table_marks_a_failed_row_and_one_that_the_baseline_lacks() -> None:
    rows = [Measured("broken", error="500"), Measured("new", costs={LARGE: Cost(None, 5)}, baseline_lacks=True)]
    _, _, new, broken, *_ = wide_table(rows, [LARGE]).splitlines()
    assert "lacks it" in new and broken.endswith("FAILED")


def test_only_a_long_period_is_charged_with_the_bursts_of_an_idle_agent() -> None:
    idle = IdleCost([0.0] * 5 + [1.0] * 6, step=1.0)
    assert idle.during(1.0) == 0
    assert idle.during(20.0) == 2
