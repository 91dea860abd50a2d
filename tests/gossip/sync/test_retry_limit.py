"""How often missed edits are asked for again."""

from gossip.sync.retry_limit import EDIT_RETRY_DELAYS_MS, RetrySchedule


def test_it_asks_ever_more_rarely_and_then_no_more_until_nothing_was_lacking() -> None:
    missed = RetrySchedule()
    for _ in range(2):
        for pause in EDIT_RETRY_DELAYS_MS:
            assert missed.has_retries
            assert not missed.due(pause - 1)
            assert missed.due(pause)
        assert not missed.has_retries and not missed.due(10**9)
        missed.reset()
    assert list(EDIT_RETRY_DELAYS_MS) == sorted(EDIT_RETRY_DELAYS_MS)
