"""Session tracking: which incarnation of a peer's process is accepted."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.peers.peer import SESSION_ACTIVE_MS, SESSION_DRAIN_MS, SESSION_TAKEOVER_MS, PeerSessions, SessionVerdict
from store.limits import limit

A, B, C = b"a" * 8, b"b" * 8, b"c" * 8


def test_the_first_hello_and_what_follows_it() -> None:
    sessions = PeerSessions()
    assert sessions.classify(A, False, 0) is SessionVerdict.UNKNOWN
    assert sessions.classify(A, True, 1) is SessionVerdict.NEW
    assert sessions.classify(A, False, 2) is SessionVerdict.TAKEN
    assert sessions.classify(A, True, 3) is SessionVerdict.TAKEN


def test_a_restart_is_accepted_immediately_and_old_messages_are_dropped() -> None:
    sessions = PeerSessions()
    sessions.classify(A, True, 0)
    assert sessions.classify(B, False, 100) is SessionVerdict.UNKNOWN
    assert sessions.classify(B, True, 101) is SessionVerdict.NEW
    assert sessions.classify(A, False, 101 + SESSION_DRAIN_MS - 1) is SessionVerdict.DROPPED
    assert sessions.classify(B, False, 5_000) is SessionVerdict.TAKEN
    assert not sessions.refuses(A)


def test_a_clone_is_detected_and_the_older_session_stays() -> None:
    sessions = PeerSessions()
    sessions.classify(A, True, 0)
    sessions.classify(B, True, 1_000)
    assert sessions.classify(A, False, 1_000 + SESSION_DRAIN_MS) is SessionVerdict.CLONE
    assert sessions.current == A
    assert sessions.refuses(B)
    assert sessions.classify(B, False, 4_000) is SessionVerdict.DROPPED
    assert sessions.classify(B, True, 4_000) is SessionVerdict.DROPPED
    assert sessions.classify(A, False, 5_000) is SessionVerdict.TAKEN


@pytest.mark.parametrize(("senders", "runs_twice"), [((A, B), True), ((A,), False), ((B,), False)])
def test_a_peer_runs_twice_only_while_both_sessions_keep_sending(senders: tuple[bytes, ...], runs_twice: bool) -> None:
    sessions = PeerSessions()
    sessions.classify(A, True, 60_000)
    sessions.classify(B, True, 61_000)
    for late in (A, A, B):
        sessions.classify(late, False, 64_000)
    for now in range(65_000, 100_000, 1_000):
        for session in senders:
            sessions.classify(session, True, now)
        assert sessions.runs_twice(now) is (runs_twice and now >= 64_000 + SESSION_ACTIVE_MS)
    for now in range(100_000, 100_000 + SESSION_ACTIVE_MS + SESSION_TAKEOVER_MS, 1_000):
        sessions.classify(B, False, now)
    assert not sessions.runs_twice(now), "the accepted process has stopped"


@pytest.mark.parametrize("survivor", ["original", "copy"])
def test_a_read_only_copy_counts_only_while_it_runs_beside_its_original(survivor: str) -> None:
    sessions = PeerSessions()
    alarms = 0
    for now in range(0, 60_000, 3_000):
        if now < 30_000 or survivor == "original":
            sessions.classify(A, True, now)
        if now < 30_000 or survivor == "copy":
            alarms += sessions.record_copy(now)
        assert sessions.runs_twice(now) or now >= 30_000
    assert (sessions.runs_twice(60_000), sessions.current, alarms) == (False, A, 1)


def test_the_newer_session_is_accepted_when_the_older_is_gone() -> None:
    sessions = PeerSessions()
    sessions.classify(A, True, 0)
    sessions.classify(B, True, 1_000)
    sessions.classify(A, False, 10_000)
    assert sessions.classify(B, False, 10_000 + SESSION_TAKEOVER_MS) is SessionVerdict.UNKNOWN
    assert sessions.classify(B, True, 10_000 + SESSION_TAKEOVER_MS) is SessionVerdict.NEW
    assert sessions.current == B
    assert not sessions.refuses(B)


@given(st.lists(st.tuples(st.integers(0, 40), st.booleans(), st.integers(0, 20_000)), max_size=200))
def test_sessions_stay_bounded_and_one_is_current(steps: list[tuple[int, bool, int]]) -> None:
    sessions, now = PeerSessions(), 0
    for number, hello, gap in steps:
        now += gap
        session = b"%08d" % number
        received = sessions.classify(session, hello, now)
        assert (received in (SessionVerdict.TAKEN, SessionVerdict.NEW, SessionVerdict.CLONE)) == (sessions.current == session)
        assert not sessions.refuses(sessions.current)
        assert received is not SessionVerdict.NEW or hello
        assert sum(sessions.refuses(b"%08d" % n) for n in range(41)) <= limit("refused_sessions")
