"""How often missed edits are asked for again."""

from gossip.sync.retry_limit import AGAIN_MS, Missed


def test_it_asks_ever_more_rarely_and_then_no_more_until_nothing_was_lacking() -> None:
    missed = Missed()
    for _ in range(2):
        for pause in AGAIN_MS:
            assert missed.goes_on
            assert not missed.due(pause - 1)
            assert missed.due(pause)
        assert not missed.goes_on and not missed.due(10**9)
        missed.end()
    assert list(AGAIN_MS) == sorted(AGAIN_MS)
