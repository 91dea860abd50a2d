"""The schedules of lazy push and of retries."""

from gossip.sync.retransmit import EDIT_RETRY_DELAYS_MS, LAZY_PUSH_DELAYS_MS, LazyPush, RetrySchedule


def notified(lazy_push: LazyPush, until_ms: int) -> list[tuple[int, str]]:
    return [(now, key) for now in range(0, until_ms, 50) for key in lazy_push.due(now)]


def test_only_neighbours_not_known_to_have_the_edit_are_notified() -> None:
    lazy_push = LazyPush()
    lazy_push.record_sent(b"edit", ["left", "right"], 0)
    lazy_push.record_echo("left", (b"other", b"edit"))
    lazy_push.record_echo("right", (b"other",))
    lazy_push.record_echo("stranger", (b"edit",))
    assert notified(lazy_push, 1_000) == [(ms, "right") for ms in LAZY_PUSH_DELAYS_MS]
    assert not lazy_push


def test_of_several_edits_the_newest_counts() -> None:
    lazy_push = LazyPush()
    lazy_push.record_sent(b"one", ["left"], 0)
    lazy_push.record_sent(b"two", ["left"], 100)
    lazy_push.record_echo("left", (b"one",))
    assert notified(lazy_push, 1_000) == [(100 + ms, "left") for ms in LAZY_PUSH_DELAYS_MS]
    lazy_push.record_sent(b"three", ["left"], 0)
    lazy_push.record_echo("left", (b"three",))
    assert not lazy_push


def test_retries_back_off_and_stop_until_nothing_is_missing() -> None:
    missed = RetrySchedule()
    for _ in range(2):
        for pause in EDIT_RETRY_DELAYS_MS:
            assert missed.has_retries
            assert not missed.due(pause - 1)
            assert missed.due(pause)
        assert not missed.has_retries and not missed.due(10**9)
        missed.reset()
    assert list(EDIT_RETRY_DELAYS_MS) == sorted(EDIT_RETRY_DELAYS_MS)
