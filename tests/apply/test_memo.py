"""Memoization, which must return the same results as recomputing."""

from hypothesis import given
from hypothesis import strategies as st

from apply.memo import PerKeyCache, cache_last_call


@given(st.lists(st.dictionaries(st.sampled_from("abc"), st.integers(0, 2)), max_size=6))
def test_only_changed_entries_are_recomputed_and_only_the_latest_are_cached(steps: list[dict[str, int]]) -> None:
    asked: list[int] = []

    def work(value: int) -> str:
        asked.append(value)
        return str(value)

    kept, results = PerKeyCache(work), []
    values: dict[str, int] = {}
    for step in steps:
        due = len(asked) + len(step.items() - values.items())
        values.clear()
        values.update(step)
        results.append(kept(values))
        assert len(asked) == due and kept._last[0] == step
    assert results == [{key: str(value) for key, value in step.items()} for step in steps]


def test_results_that_stay_the_same_stay_one_object() -> None:
    kept = PerKeyCache(len)
    first = kept({"a": "x", "b": "y"})
    assert kept({"a": "z", "b": "y"}) is first
    assert kept({"a": "zz", "b": "y"}) == {"a": 2, "b": 1} and first == {"a": 1, "b": 1}


def test_work_is_done_again_only_for_other_arguments() -> None:
    asked = []

    @cache_last_call
    def total(values, more):
        asked.append(values)
        return sum(values) + more

    assert [total([1], 0), total([1], 0), total([1], 1), total([2], 1), total([1], 0)] == [1, 1, 2, 3, 1]
    assert len(asked) == 4
