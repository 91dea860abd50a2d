"""Links to the page, and sessions that end."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from agent.access.clients import Client
from agent.access.logins import Logins
from store.errors import PathmeshError

ROOT = Client(1, 0, frozenset({0}))


@pytest.mark.parametrize("listen", ["localhost:7980", "LocalHost:7980", "127.0.0.1:7980"])
def test_a_link_names_the_very_address_that_is_served(listen: str) -> None:
    assert Logins(listen, "x").issue_link(ROOT).startswith("http://127.0.0.1:7980/login#")


def test_a_node_without_a_page_says_so(lone: Any) -> None:
    refused = lone.ask("POST", "/v1/web/links").json
    assert refused["code"] == "web-off" and "web.listen" in refused["hint"]


@contextlib.asynccontextmanager
async def following(logins: Logins, *sessions: Any) -> AsyncIterator[list[str]]:
    """The labels of the sessions whose answers have ended, one that goes on being given to each."""
    ended: list[str] = []

    async def follow(session: Any) -> None:
        with contextlib.suppress(TimeoutError):
            async with logins.while_valid(session):
                await asyncio.Event().wait()
        ended.append(session.label)

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(follow(session)) for session in sessions]
        await asyncio.sleep(0)
        yield ended
        for task in tasks:
            task.cancel()


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(10):
        while not condition():
            await asyncio.sleep(0.005)


@pytest.mark.anyio
async def test_a_session_that_ends_for_a_new_one_ends_what_it_follows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.access.web_sessions.limit", lambda name: {"web_sessions": 1}.get(name, 100))
    logins = Logins("127.0.0.1:7980", "x")
    first = logins.redeem(logins.issue_link(ROOT).partition("#")[2])
    async with following(logins, first.session) as ended:
        second = logins.redeem(logins.issue_link(ROOT).partition("#")[2])
        await until(lambda: ended == [first.session.label])
    assert logins.find(first.secret) is None and logins.sessions() == (second.session,)


@pytest.mark.anyio
async def test_one_session_is_ended_or_all() -> None:
    logins = Logins("127.0.0.1:7980", "x")
    opened = [logins.redeem(logins.issue_link(ROOT).partition("#")[2]) for _ in range(3)]
    link = logins.issue_link(ROOT).partition("#")[2]
    sessions = [each.session for each in opened]
    async with following(logins, *sessions) as ended:
        logins.end(sessions[1])
        await until(lambda: ended == [sessions[1].label])
        assert logins.find(opened[1].secret) is None and logins.sessions() == (sessions[0], sessions[2])
        assert logins.end_all() == (sessions[0], sessions[2]) and logins.end_all() == logins.sessions() == ()
        await until(lambda: len(ended) == 3)
    with pytest.raises(PathmeshError) as caught:
        logins.redeem(link)
    assert caught.value.code == "link-unknown"


def test_a_web_session_gets_no_link() -> None:
    with pytest.raises(PathmeshError) as caught:
        Logins("127.0.0.1:7980", "x").issue_link(Client(1, 0, frozenset(), "abc"))
    assert caught.value.code == "forbidden"


@pytest.mark.anyio
async def test_a_session_that_a_clock_put_back_has_ended_stays_ended() -> None:
    now = 1_700_000_000.0
    logins = Logins("127.0.0.1:7980", "x", lambda: now)
    opened = logins.redeem(logins.issue_link(ROOT).partition("#")[2])
    async with following(logins, opened.session) as ended:
        now -= 3600
        assert logins.sessions() == ()
        await until(lambda: ended == [opened.session.label])
    now += 3600
    assert logins.find(opened.secret) is None and logins.end_all() == ()
