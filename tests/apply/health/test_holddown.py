"""The hold-down: a worse state is shown immediately, a better state after two polls."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.health.holddown import STATE_RANK, HoldDownState, next_holddown


def play(*states: str) -> list[HoldDownState]:
    shown: HoldDownState | None = None
    result = []
    for state in states:
        shown = next_holddown(shown, state, (f"why-{state}",) if state != "healthy" else ())
        result.append(shown)
    return result


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        ("healthy degraded healthy healthy", "healthy degraded degraded healthy"),
        ("degraded failed degraded degraded healthy healthy", "degraded failed failed degraded degraded healthy"),
        ("failed degraded healthy", "failed failed healthy"),
        ("degraded healthy degraded healthy healthy", "degraded degraded degraded degraded healthy"),
        ("missing healthy healthy", "missing missing healthy"),
        ("unknown healthy", "unknown healthy"),
        ("pending healthy", "pending healthy"),
        ("failed unknown failed", "failed unknown failed"),
        ("unexpected healthy", "unexpected healthy"),
        ("healthy missing", "healthy missing"),
    ],
)
def test_hold_down(found: str, expected: str) -> None:
    assert " ".join(shown.state for shown in play(*found.split())) == expected


def test_reasons_follow_the_shown_state() -> None:
    assert [shown.reasons for shown in play("degraded", "healthy", "healthy")] == [("why-degraded",), ("why-degraded",), ()]


@given(st.lists(st.sampled_from(sorted(STATE_RANK)), min_size=1, max_size=30))
def test_a_worse_state_is_never_delayed(states: list[str]) -> None:
    for state, shown in zip(states, play(*states), strict=True):
        assert shown.state == "unknown" or STATE_RANK[shown.state] >= STATE_RANK[state]
