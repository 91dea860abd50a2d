"""The user name that is recorded in an edit, which a write never waits for."""

import asyncio
import os
import threading
from typing import Any

import pytest

from agent.base.access import name_service
from agent.base.access.usernames import USERNAME_CACHE_SECONDS, UsernameCache, acting_for
from scripts.cluster.nodes import wait_for
from store.replica.audit_user import audit_user_of


def test_a_hanging_lookup_blocks_neither_writes_nor_other_lookups(lone: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    answers, people, me, asked = threading.Event(), UsernameCache(), os.geteuid(), []

    def user_name(uid: int) -> str:
        asked.append(uid)
        return "alice" if uid == me and answers.wait(30) else "bob"

    def written(reason: str) -> Any:
        found = lone.ask("PUT", "/v1/members/n1/maintenance", {"on": True, "reason": reason}).json["maintenance"]
        return found["author"], found["person"]

    monkeypatch.setattr(name_service, "user_name", user_name)
    for module in ("app", "connections"):
        monkeypatch.setattr(f"agent.api.{module}.username_cache", people)
    try:
        assert written("one") == written("two") == ("n1", str(me))
        wait_for("another user's name", lambda: people.name(me + 1) == "bob")
    finally:
        answers.set()
    wait_for("the name", lambda: people.name(me) == "alice")
    assert written("three") == ("n1", "alice") and asked.count(me) == 1
    assert lone.get("/v1/history?limit=1")["edits"][0]["person"] == "alice"
    event = [each for each in lone.get("/v1/events")["events"] if each["kind"] == "edit"][-1]
    assert (event["person"], event["message"]) == ("alice", "alice@n1 started maintenance for n1: three")


def test_the_cached_name_is_used_until_a_lookup_returns_another(monkeypatch: pytest.MonkeyPatch) -> None:
    now, output, names = 0.0, ["alice", "7", "b\udcffb"], []
    monkeypatch.setattr(name_service, "user_name", lambda _: output.pop(0))
    people = UsernameCache(lambda: now)
    while output:
        now += USERNAME_CACHE_SECONDS
        people.prefetch(7)
        wait_for("the answer", lambda: people._users[7].refresh_at)
        names.append(people.name(7))
    assert names == ["alice", "alice", "b?b"]


@pytest.mark.anyio
async def test_a_task_started_by_a_request_does_not_inherit_its_user(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    with acting_for("alice"):
        own = await node.writer.record({"ack/n1/a": {}})
        started = await asyncio.create_task(node.writer.record({"ack/n1/b": {}}))
    later = await node.writer.record({"ack/n1/c": {}})
    assert [audit_user_of(node.engine.replica.signed(dot)) for dot in (own, started, later)] == ["alice", None, None]
