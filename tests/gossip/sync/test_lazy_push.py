"""Which neighbours are told of an edit that they were not heard with."""

from gossip.sync.lazy_push import TELL_MS, Echoes


def told(echoes: Echoes, until_ms: int) -> list[tuple[int, str]]:
    return [(now, key) for now in range(0, until_ms, 50) for key in echoes.due(now)]


def test_who_stays_silent_is_told_and_who_was_heard_with_the_edit_is_not() -> None:
    echoes = Echoes()
    echoes.handed_on(b"edit", ["left", "right"], 0)
    echoes.heard("left", (b"other", b"edit"))
    echoes.heard("right", (b"other",))
    echoes.heard("stranger", (b"edit",))
    assert told(echoes, 1_000) == [(ms, "right") for ms in TELL_MS]
    assert not echoes


def test_of_several_edits_the_newest_counts() -> None:
    echoes = Echoes()
    echoes.handed_on(b"one", ["left"], 0)
    echoes.handed_on(b"two", ["left"], 100)
    echoes.heard("left", (b"one",))
    assert told(echoes, 1_000) == [(100 + ms, "left") for ms in TELL_MS]
    echoes.handed_on(b"three", ["left"], 0)
    echoes.heard("left", (b"three",))
    assert not echoes
