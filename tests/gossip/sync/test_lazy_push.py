"""Which neighbours are told of an edit that they were not heard with."""

from gossip.sync.lazy_push import LAZY_PUSH_DELAYS_MS, LazyPush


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
