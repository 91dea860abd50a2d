"""What is kept by key is what would be worked out anew."""

from hypothesis import given
from hypothesis import strategies as st

from apply.by_key import ByKey


@given(st.lists(st.dictionaries(st.sampled_from("abc"), st.integers(0, 2)), max_size=6))
def test_only_what_changed_is_worked_out_and_only_the_last_is_held(steps: list[dict[str, int]]) -> None:
    asked: list[int] = []

    def work(value: int) -> str:
        asked.append(value)
        return str(value)

    kept, results = ByKey(work), []
    values: dict[str, int] = {}
    for step in steps:
        due = len(asked) + len(step.items() - values.items())
        values.clear()
        values.update(step)
        results.append(kept(values))
        assert len(asked) == due and kept._last[0] == step
    assert results == [{key: str(value) for key, value in step.items()} for step in steps]
