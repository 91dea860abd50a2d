"""The time for which a map queues, and its comparison."""

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.syntax.queueing import Queueing, is_shorter, queueing_loss, queueing_of, retries_lasting


@pytest.mark.parametrize(
    ("settings", "seconds"),
    [
        ({}, 0),
        ({"no_path_retry": "0"}, 0),
        ({"no_path_retry": "12"}, 60),
        ({"no_path_retry": "12", "polling_interval": "10"}, 120),
        ({"no_path_retry": "12", "polling_interval": "10", "max_polling_interval": "8"}, 96),
        ({"no_path_retry": "12", "max_polling_interval": "8"}, 24),
        ({"no_path_retry": "12", "max_polling_interval": "3"}, 12),
        ({"features": "1 queue_if_no_path"}, math.inf),
        ({"features": "1 queue_if_no_path", "no_path_retry": "fail"}, 0),
        ({"no_path_retry": "queue", "polling_interval": "soon"}, math.inf),
        ({"no_path_retry": "12", "polling_interval": "soon"}, None),
        ({"no_path_retry": "12", "max_polling_interval": "0"}, None),
        ({"no_path_retry": "forever"}, None),
        ({"no_path_retry": "9" * 5000}, None),
    ],
)
def test_the_time_of_settings(settings, seconds):
    queueing = queueing_of(settings)
    assert (queueing.seconds if queueing.is_known else None) == seconds


def test_an_unknown_time_is_shorter_than_any_queueing():
    unknown = Queueing(math.inf, is_known=False)
    assert is_shorter(unknown, Queueing(1)) and not is_shorter(unknown, Queueing(0))


@given(st.integers(1, 100_000) | st.just(math.inf), st.integers(1, 600), st.integers(0, 600))
def test_the_kept_count_is_the_least_that_lasts_as_long(retries, interval, new_interval):
    before = Queueing(retries, interval)
    value = retries_lasting(before, new_interval)
    after = queueing_of({"no_path_retry": value, "polling_interval": str(new_interval)})
    assert not is_shorter(after, before)
    assert value == "queue" or is_shorter(after._replace(retries=after.retries - 1), before)


@pytest.mark.parametrize(
    ("before", "after", "loss"),
    [("queue", "5", "ends unlimited queueing"), ("5", "0", "turns queueing off"), ("0", "fail", ""), ("12", "5", ""), ("", "fail", "")],
)
def test_the_words_for_a_loss(before, after, loss):
    assert queueing_loss(before, after) == loss
