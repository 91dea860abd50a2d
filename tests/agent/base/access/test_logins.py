"""Web login links and the termination of sessions."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import pytest

from agent.base.access.clients import Client
from agent.base.access.logins import Logins
from store.errors import PathmeshError
from tests.support.waiting import until

ROOT = Client(1, 0, frozenset({0}))


@pytest.mark.parametrize("listen", ["localhost:7980", "LocalHost:7980", "127.0.0.1:7980"])
def test_a_link_contains_the_listen_address(listen: str) -> None:
    assert Logins(listen, "x").issue_link(ROOT).startswith("http://127.0.0.1:7980/login#")


def test_a_node_without_a_web_page_refuses_to_issue_a_link(lone: Any) -> None:
    refused = lone.ask("POST", "/v1/web/links").json
    assert refused["code"] == "web-off" and "web.listen" in refused["hint"]


@contextlib.asynccontextmanager
async def open_streams(logins: Logins, *sessions: Any) -> AsyncIterator[list[str]]:
    """Keep one streaming response open per session, and yield the labels of the sessions whose response has ended."""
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


@pytest.mark.anyio
async def test_a_session_displaced_by_a_new_one_has_its_streams_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.base.access.web_sessions.limit", lambda name: {"web_sessions": 1}.get(name, 100))
    logins = Logins("127.0.0.1:7980", "x")
    first = logins.redeem(logins.issue_link(ROOT).partition("#")[2])
    async with open_streams(logins, first.session) as ended:
        second = logins.redeem(logins.issue_link(ROOT).partition("#")[2])
        await until("the streams are closed", lambda: ended == [first.session.label])
    assert logins.find(first.secret) is None and logins.sessions() == (second.session,)


@pytest.mark.anyio
async def test_one_session_or_all_sessions_can_be_ended() -> None:
    logins = Logins("127.0.0.1:7980", "x")
    opened = [logins.redeem(logins.issue_link(ROOT).partition("#")[2]) for _ in range(3)]
    link = logins.issue_link(ROOT).partition("#")[2]
    sessions = [each.session for each in opened]
    async with open_streams(logins, *sessions) as ended:
        logins.end(sessions[1])
        await until("the streams are closed", lambda: ended == [sessions[1].label])
        assert logins.find(opened[1].secret) is None and logins.sessions() == (sessions[0], sessions[2])
        assert logins.end_all() == (sessions[0], sessions[2]) and logins.end_all() == logins.sessions() == ()
        await until("the streams are closed", lambda: len(ended) == 3)
    with pytest.raises(PathmeshError) as caught:
        logins.redeem(link)
    assert caught.value.code == "link-unknown"


def test_a_web_session_gets_no_link() -> None:
    with pytest.raises(PathmeshError) as caught:
        Logins("127.0.0.1:7980", "x").issue_link(Client(1, 0, frozenset(), "abc"))
    assert caught.value.code == "forbidden"


@pytest.mark.anyio
async def test_a_session_ended_by_a_backward_clock_step_stays_ended() -> None:
    now = 1_700_000_000.0
    logins = Logins("127.0.0.1:7980", "x", lambda: now)
    opened = logins.redeem(logins.issue_link(ROOT).partition("#")[2])
    async with open_streams(logins, opened.session) as ended:
        now -= 3600
        assert logins.sessions() == ()
        await until("the streams are closed", lambda: ended == [opened.session.label])
    now += 3600
    assert logins.find(opened.secret) is None and logins.end_all() == ()
