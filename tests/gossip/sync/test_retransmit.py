"""The schedules of lazy push and of retries."""

from gossip.sync.retransmit import EDIT_RETRY_DELAYS_MS, LAZY_PUSH_DELAYS_MS, LazyPush, RetrySchedule


def told(echoes: LazyPush, until_ms: int) -> list[tuple[int, str]]:
    return [(now, key) for now in range(0, until_ms, 50) for key in echoes.due(now)]


def test_who_stays_silent_is_told_and_who_was_heard_with_the_edit_is_not() -> None:
    echoes = LazyPush()
    echoes.record_sent(b"edit", ["left", "right"], 0)
    echoes.record_echo("left", (b"other", b"edit"))
    echoes.record_echo("right", (b"other",))
    echoes.record_echo("stranger", (b"edit",))
    assert told(echoes, 1_000) == [(ms, "right") for ms in LAZY_PUSH_DELAYS_MS]
    assert not echoes


def test_of_several_edits_the_newest_counts() -> None:
    echoes = LazyPush()
    echoes.record_sent(b"one", ["left"], 0)
    echoes.record_sent(b"two", ["left"], 100)
    echoes.record_echo("left", (b"one",))
    assert told(echoes, 1_000) == [(100 + ms, "left") for ms in LAZY_PUSH_DELAYS_MS]
    echoes.record_sent(b"three", ["left"], 0)
    echoes.record_echo("left", (b"three",))
    assert not echoes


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
