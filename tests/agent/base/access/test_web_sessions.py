"""One-time login links and web sessions: single use, expiry, limits, and storage as hashes only."""

import hashlib
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.base.access.web_sessions import (
    CLOCK_STEP_SECONDS,
    SECRET_CHARS,
    OpenedSession,
    SessionOwner,
    WebSession,
    WebSessions,
    hash_secret,
)
from store.errors import UsageError
from store.limits import limit

OWNER = SessionOwner(1000, (4, 27), 77)
NOW = 1_700_000_000.0
LINK, SESSION = limit("web_link_seconds"), limit("web_session_seconds")


def unique_bytes() -> Callable[[int], bytes]:
    """Return a deterministic byte generator that never repeats a value."""
    count = 0

    def give(size: int) -> bytes:
        nonlocal count
        count += 1
        return hashlib.sha256(b"%d" % count).digest()[:size]

    return give


def refusal(sessions: WebSessions, secret: str, now: float) -> str:
    with pytest.raises(UsageError) as caught:
        sessions.redeem(secret, now)
    assert "web-login" in caught.value.hint and "\n" not in caught.value.message
    return caught.value.code


def logged_in(sessions: WebSessions, now: float = NOW, who: SessionOwner = OWNER) -> OpenedSession:
    return sessions.redeem(sessions.issue_link(who, now), now)


def test_a_link_opens_one_session() -> None:
    sessions = WebSessions(unique_bytes())
    secret = sessions.issue_link(OWNER, NOW)
    opened = sessions.redeem(secret, NOW + 1)
    assert len(secret) == len(opened.secret) == SECRET_CHARS and secret != opened.secret
    assert opened.session == WebSession(hash_secret(opened.secret), OWNER, NOW + 1, NOW + 1 + SESSION, hash_secret(opened.key))
    assert sessions.find(opened.secret, NOW + 2) == opened.session
    assert refusal(sessions, secret, NOW + 2) == "link-used"
    assert len(sessions) == 1


def test_a_link_expires_after_minutes() -> None:
    sessions = WebSessions(unique_bytes())
    secret, other = sessions.issue_link(OWNER, NOW), sessions.issue_link(OWNER, NOW)
    sessions.redeem(other, NOW + LINK - 1)
    assert refusal(sessions, secret, NOW + LINK) == "link-expired"
    sessions.issue_link(OWNER, NOW + LINK)
    assert refusal(sessions, secret, NOW + LINK) == "link-unknown", "forgotten with the next one"


def test_secrets_that_were_never_issued_are_refused() -> None:
    sessions = WebSessions(unique_bytes())
    cookie = logged_in(sessions).secret
    for secret in ("", "x" * SECRET_CHARS, cookie, "\udcff"):
        assert refusal(sessions, secret, NOW) == "link-unknown"
    link = sessions.issue_link(OWNER, NOW)
    assert sessions.find(link, NOW) is None, "a link is no session"


def test_a_session_ends_on_expiry_or_on_request() -> None:
    sessions = WebSessions(unique_bytes())
    first, second = logged_in(sessions), logged_in(sessions, NOW + 10)
    assert sessions.find(first.secret, NOW + SESSION - 1) and not sessions.find(first.secret, NOW + SESSION)
    assert sessions.end(second.session.id) and not sessions.end(second.session.id)
    assert sessions.find(second.secret, NOW + 11) is None
    assert sessions.active(NOW + 11) == (first.session,) and sessions.active(NOW + SESSION) == ()
    assert sessions.expire(NOW + SESSION) == (first.session.id,) and len(sessions) == 0


def test_a_backward_clock_step_does_not_extend_a_session() -> None:
    sessions = WebSessions(unique_bytes())
    opened = logged_in(sessions)
    early = NOW - CLOCK_STEP_SECONDS
    assert sessions.find(opened.secret, early) and sessions.active(early) == (opened.session,) and not sessions.expire(early)
    assert sessions.find(opened.secret, early - 1) is None and sessions.active(early - 1) == ()
    assert sessions.expire(early - 1) == (opened.session.id,) and sessions.find(opened.secret, NOW) is None


def test_links_are_bounded() -> None:
    sessions = WebSessions(unique_bytes())
    secrets = [sessions.issue_link(OWNER, NOW) for _ in range(limit("web_links") + 1)]
    assert refusal(sessions, secrets[0], NOW) == "link-unknown"
    for secret in (secrets[1], secrets[-1]):
        assert sessions.find(sessions.redeem(secret, NOW).secret, NOW)


def test_sessions_are_bounded() -> None:
    sessions = WebSessions(unique_bytes())
    opened = [logged_in(sessions, NOW + n) for n in range(limit("web_sessions"))]
    assert all(not each.ended for each in opened)
    beyond = logged_in(sessions, NOW + 100)
    assert beyond.ended == (opened[0].session.id,) and len(sessions) == limit("web_sessions")
    assert sessions.find(opened[0].secret, NOW + 100) is None and sessions.find(opened[1].secret, NOW + 100)
    late = logged_in(sessions, NOW + SESSION + 1)
    assert late.ended == tuple(each.session.id for each in opened[1:2]), "expired sessions are removed first"


@pytest.mark.parametrize("more", [1, 100])
def test_a_user_who_requests_many_does_not_displace_other_users(more: int) -> None:
    sessions, greedy = WebSessions(unique_bytes()), SessionOwner(2000, (), 5)
    link, session = sessions.issue_link(OWNER, NOW), logged_in(sessions)
    for n in range(limit("web_sessions") + more):
        logged_in(sessions, NOW + 1 + n, greedy)
    assert sessions.find(session.secret, NOW + 100) and sessions.redeem(link, NOW + 100)
    assert len(sessions) == limit("web_sessions")


def test_issued_links_can_be_discarded() -> None:
    sessions = WebSessions(unique_bytes())
    link, session = sessions.issue_link(OWNER, NOW), logged_in(sessions)
    sessions.forget_links()
    assert refusal(sessions, link, NOW) == "link-unknown" and sessions.find(session.secret, NOW)
    assert sessions.redeem(sessions.issue_link(OWNER, NOW), NOW)


def test_no_secret_is_stored() -> None:
    sessions = WebSessions(unique_bytes())
    link = sessions.issue_link(OWNER, NOW)
    opened = sessions.redeem(link, NOW)
    kept = repr(vars(sessions)) + repr(opened.session)
    assert link not in kept and opened.secret not in kept


@given(
    st.lists(
        st.tuples(st.sampled_from(["offer", "redeem", "end", "expire"]), st.integers(0, 5), st.integers(0, SESSION)),
        max_size=60,
    )
)
def test_each_link_opens_at_most_one_session_in_any_sequence(steps: list[tuple[str, int, int]]) -> None:
    sessions, now = WebSessions(unique_bytes()), NOW
    links: list[str] = []
    cookies: list[OpenedSession] = []
    redeemed: list[str] = []
    for what, index, seconds in steps:
        if what == "offer":
            links.append(sessions.issue_link(OWNER, now))
        elif what == "redeem" and links:
            link = links[index % len(links)]
            try:
                cookies.append(sessions.redeem(link, now))
            except UsageError:
                continue
            redeemed.append(link)
        elif what == "end" and cookies:
            sessions.end(cookies[index % len(cookies)].session.id)
        elif what == "expire":
            now += seconds
            sessions.expire(now)
        assert len(sessions) <= limit("web_sessions")
    assert len(set(redeemed)) == len(redeemed)
    for each in cookies:
        found = sessions.find(each.secret, now)
        assert found is None or (found == each.session and now < found.expires)
