"""The `events` command: listing events, and following a real agent across a restart."""

import json
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result
from hypothesis import given
from hypothesis import strategies as st

from agent.base.access.quotas import SlotHolder, SlotQuota, UserTier
from agent.base.statedir.bootstrap import init_cluster
from agent.cli.commands.events import ServerSentEvent, parse_event_stream
from scripts.cluster.patience import patient
from tests.support.nodes import LiveNode, make_settings

Run = Callable[..., Result]


def event(cursor: int, kind: str = "edit", message: str = "n1 changed defaults", **more: Any) -> dict[str, Any]:
    return {"cursor": cursor, "at": "2026-07-03T12:00:00Z", "kind": kind, "message": message} | more


def page(*events: dict[str, Any], gap: bool = False) -> dict[str, Any]:
    newest = events[-1]["cursor"] if events else 0
    return {"events": list(events), "next": newest, "gap": gap, "newest": newest}


# -- listing -----------------------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("central_european_time")
def test_the_newest_events_are_shown_line_by_line_in_local_time(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/events?limit=100"] = page(event(3), event(4, "conflict-opened", "x\x1b[2J\ny"))
    result = run("events")
    assert result.exit_code == 0 and result.stderr == ""
    assert result.stdout.splitlines() == [
        "     3  2026-07-03T14:00:00+02:00  edit               n1 changed defaults",
        "     4  2026-07-03T14:00:00+02:00  conflict-opened    x\\x1b[2J y",
    ]


def test_a_gap_is_reported_alongside_the_events(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/events?since=7&limit=5"] = body = page(event(30, node="n2"), gap=True)
    for output in ("table", "json", "tsv"):
        result = run("events", "--since", "7", "--limit", "5", "-o", output)
        assert result.exit_code == 0 and "no longer stored" in result.stderr
    assert json.loads(run("events", "--since", "7", "--limit", "5", "--json").stdout) == body
    lines = run("events", "--since", "7", "--limit", "5", "-o", "tsv").stdout.splitlines()
    assert [line.split("\t") for line in lines] == [
        ["cursor", "at", "kind", "node", "message"],
        ["30", "2026-07-03T12:00:00Z", "edit", "n2", "n1 changed defaults"],
    ]


def test_a_cursor_beyond_the_newest_belongs_to_another_log(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/events?since=31&limit=100"] = page(event(29), event(30), gap=True)
    result = run("events", "--since", "31")
    assert (
        result.exit_code == 0
        and result.stderr == "warning: the cursor is not in this node's event log, so the log is shown from the beginning\n"
    )
    assert [line.split()[0] for line in result.stdout.splitlines()] == ["29", "30"]


@pytest.mark.parametrize("text", ["-1", "", "\u0663", "9" * 16])
def test_an_invalid_cursor_is_refused(run: Run, fake_agent: Any, text: str) -> None:
    result = run("events", f"--since={text}")
    assert result.exit_code == 2 and "is not a valid cursor" in result.stderr and not fake_agent.requests


def test_no_events(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/events?limit=100"] = page()
    assert run("events").stderr == "no events\n"


# -- stream format -----------------------------------------------------------------------------------------------------

TEXT = st.text(st.characters(codec="utf-8", exclude_characters="\r\n\0"), min_size=1)


@given(
    st.lists(st.tuples(st.integers(0, 2**53), TEXT, st.lists(TEXT, min_size=1, max_size=3)), max_size=5), st.sampled_from(["\n", "\r\n"])
)
def test_a_stream_is_read_as_it_was_written(sent: list[tuple[int, str, list[str]]], sep: str) -> None:
    encoded = b": alive" + sep.encode() * 2
    for cursor, kind, lines in sent:
        fields = [f"id: {cursor}", f"event: {kind}", *(f"data: {line}" for line in lines), "", ": alive", "", ""]
        encoded += sep.join(fields).encode()
    found = [each for each in parse_event_stream(encoded.split(b"\n")) if each.kind]
    assert [(each.id, each.data) for each in found] == [(str(cursor), "\n".join(lines)) for cursor, _, lines in sent]
    assert all(each.kind for each in found)


@given(st.lists(st.binary(max_size=30).filter(lambda line: b"\n" not in line), max_size=20))
def test_no_stream_breaks_the_reader(lines: list[bytes]) -> None:
    assert all(isinstance(each, ServerSentEvent) for each in parse_event_stream(lines))


# -- following --------------------------------------------------------------------------------------------------------


class Follower:
    """A running `pathmesh events --follow` process."""

    def __init__(self, socket: Path, *arguments: str) -> None:
        environment = {k: v for k, v in os.environ.items() if not re.match(r"PATHMESH_|NO_COLOR", k)} | {"PATHMESH_SOCKET": str(socket)}
        command = [sys.executable, "-m", "agent.cli", "events", "--follow", *arguments]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment)
        self.lines: queue.Queue[str] = queue.Queue()
        self.messages: queue.Queue[str] = queue.Queue()
        streams = ((self.process.stdout, self.lines), (self.process.stderr, self.messages))
        self.threads = [threading.Thread(target=_pump, args=pair) for pair in streams]
        for thread in self.threads:
            thread.start()

    def next(self) -> str:
        return self.lines.get(timeout=patient(20))

    def next_message(self) -> str:
        return self.messages.get(timeout=patient(20))

    def end(self) -> int:
        self.process.send_signal(signal.SIGINT)
        status = self.process.wait(patient(20))
        for thread in self.threads:
            thread.join(patient(20))
        return status


def _pump(stream: Any, lines: "queue.Queue[str]") -> None:
    with stream:
        for line in stream:
            lines.put(line.rstrip("\n"))


@contextmanager
def following(socket: Path, *arguments: str) -> Iterator[Follower]:
    follower = Follower(socket, *arguments)
    try:
        yield follower
    finally:
        if follower.process.poll() is None:
            follower.end()


def append_event(node: Any, message: str) -> None:
    node.call(lambda: node.node.events.append("alarm", message, code="test"))


def wait_for_streams(node: Any, count: int = 1) -> None:
    end = time.monotonic() + patient(20)
    while node.node.events.streams < count:
        assert time.monotonic() < end
        time.sleep(0.01)


def test_following_continues_across_an_agent_restart_without_a_gap(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        append_event(node, "before")
        follower = Follower(settings.api.socket, "-o", "tsv")
        assert follower.next() == "cursor\tat\tkind\tnode\tmessage"
        wait_for_streams(node)
        append_event(node, "one")
        assert follower.next().endswith("alarm\t\tone"), "earlier events are not shown"
    try:
        assert "trying again" in follower.next_message()
        with LiveNode(settings) as node:
            assert follower.next().endswith("the agent on n1 stopped")
            assert follower.next().endswith("the agent on n1 started")
            append_event(node, "two")
            assert follower.next().endswith("alarm\t\ttwo")
            assert follower.end() == 0
        assert follower.lines.empty()
    finally:
        if follower.process.poll() is None:
            follower.end()


@pytest.mark.parametrize("arguments", [(), ("--json",)])
def test_following_from_a_cursor_shows_past_events(lone: Any, arguments: tuple[str, ...]) -> None:
    newest = lone.get("/v1/events")["newest"]
    append_event(lone, "first")
    with following(lone.settings.api.socket, "--since", str(newest), *arguments) as follower:
        line = follower.next()
        assert json.loads(line)["message"] == "first" if arguments else line.endswith("alarm              first")
        append_event(lone, "second")
        assert "second" in follower.next()
        assert follower.end() == 0


def test_following_from_a_time_applies_the_filters(lone: Any) -> None:
    append_event(lone, "of no node")
    with following(lone.settings.api.socket, "--since", "1h", "--node", "n1", "--json") as follower:
        assert json.loads(follower.next())["kind"] == "agent-started"
        assert lone.write("PATCH", "/v1/config/defaults", {"set": {"no-path-retry": "7"}}).status == 200
        while (event := json.loads(follower.next()))["kind"] != "edit":
            assert event["node"] == "n1"


def test_a_cursor_of_another_log_is_reported(lone: Any) -> None:
    with following(lone.settings.api.socket, "--since", "99999999") as follower:
        assert "the cursor is not in" in follower.next_message() and follower.next().endswith("the agent on n1 started")


def test_following_exits_immediately_without_an_agent(tmp_path: Path) -> None:
    with following(tmp_path / "none.sock") as follower:
        assert follower.process.wait(patient(20)) == 3 and "does not exist" in follower.next_message()


def test_following_exits_if_the_first_request_is_refused(lone: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lone.node.events, "_followers", SlotQuota(1, "event streams", code="too-many-streams", hint=""))
    with lone.node.events.follower_slot(SlotHolder(UserTier.OWNER, 0)), following(lone.settings.api.socket) as follower:
        assert follower.process.wait(patient(20)) == 1 and "event streams" in follower.next_message()
