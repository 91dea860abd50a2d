"""The format of durations."""

import pytest

from store.durations import format_duration


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (-3, "0 s"),
        (0.9, "0 s"),
        (59.9, "59 s"),
        (60, "1 min"),
        (200, "3 min 20 s"),
        (3630, "1 h"),
        (8000, "2 h 13 min"),
        (9e5, "10 d 10 h"),
    ],
)
def test_a_duration_has_its_largest_unit_and_the_next(seconds: float, text: str) -> None:
    assert format_duration(seconds) == text
