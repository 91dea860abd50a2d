"""Events in the API: pages, and streams with resumption, keepalives, shutdown and removal of stalled clients."""

import contextlib
import json
import re
import socket
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.api.operations.events import _KEEPALIVE_SECONDS
from agent.base.statedir.bootstrap import init_cluster
from agent.web.static_files import load_files
from gossip.peers.heartbeats import STALE_MS
from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from store.limits import limit
from tests.support.nodes import LiveNode, make_settings

A = "3624a9370e92ace0b12e941bf000cb4d5"


class Reader:
    """A raw-socket reader for one event stream."""

    def __init__(self, node: Any, query: str = "", **headers: str) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(patient(10))
        self.socket.connect(str(node.settings.api.socket))
        head = {"Host": "x", "Accept": "text/event-stream"} | {name.replace("_", "-"): value for name, value in headers.items()}
        lines = "".join(f"{name}: {value}\r\n" for name, value in head.items())
        self.socket.sendall(f"GET /v1/events{query} HTTP/1.1\r\n{lines}\r\n".encode())
        self.text = ""

    def __enter__(self) -> "Reader":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def until(self, mark: str) -> str:
        """Read until the received text contains `mark`, and return all of it."""
        while mark not in self.text:
            data = self.socket.recv(65536)
            assert data, f"ended without {mark!r}: {self.text[-300:]}"
            self.text += data.decode()
        return self.text

    def events(self) -> list[dict[str, Any]]:
        """Return the events received so far."""
        return [json.loads(line.removeprefix("data: ")) for line in self.text.splitlines() if line.startswith("data: ")]

    def end(self) -> None:
        """Read until the connection ends."""
        while data := self.socket.recv(65536):
            self.text += data.decode()


def append_events(node: Any, *messages: str) -> None:
    """Append one alarm event per message."""
    node.call(lambda: [node.node.events.append("alarm", message, code="test") for message in messages])


def test_a_page_of_events(lone: Any) -> None:
    newest = lone.get("/v1/events")["newest"]
    append_events(lone, "one", "two", "three")
    body = lone.get(f"/v1/events?since={newest}&limit=2")
    assert [e["message"] for e in body["events"]] == ["one", "two"] and body["next"] == newest + 2 and body["gap"] is False
    assert body["newest"] == newest + 3
    assert body["events"][0].keys() == {"cursor", "at", "kind", "message", "code"}
    assert [e["message"] for e in lone.get(f"/v1/events?since={body['next']}")["events"]] == ["three"]
    assert [e["message"] for e in lone.get("/v1/events?limit=1")["events"]] == ["three"]
    assert lone.get(f"/v1/events?since={newest + 1000}")["gap"] is True


@pytest.mark.parametrize("query", ["?since=x", "?since=-1", "?limit=0", "?limit=100000", "?sinc=1"])
def test_an_invalid_query_is_refused(lone: Any, query: str) -> None:
    assert lone.ask("GET", f"/v1/events{query}").status == 400
    assert lone.ask("GET", f"/v1/events{query}", headers={"accept": "text/event-stream"}).status == 400
    assert lone.ask("GET", "/v1/events", headers={"accept": "text/event-stream", "last-event-id": "x"}).status == 400


def test_a_write_and_a_cell_are_events(api: Any, map_cell: Any) -> None:
    newest = api.get("/v1/events")["newest"]
    edit = api.write("POST", "/v1/config/wwids", {"wwid": A, "reason": "new"}).json["edit"]
    api.observe(map_cell(A))
    wait_for("the cell is reported", lambda: any(e["kind"] == "cell" for e in api.get(f"/v1/events?since={newest}")["events"]))
    events = api.get(f"/v1/events?since={newest}")["events"]
    assert [e["edit"] for e in events if e["kind"] == "edit"] == [edit]
    assert [(e["node"], e["id"], e["after"]) for e in events if e["kind"] == "cell"][-1] == ("n1", A, "healthy")


def test_a_stream_starts_now_or_at_the_given_cursor(lone: Any) -> None:
    append_events(lone, "before")
    newest = lone.get("/v1/events")["newest"]
    with Reader(lone) as now, Reader(lone, f"?since={newest - 1}") as since, Reader(lone, Last_Event_ID=str(newest - 1)) as resumed:
        for reader in (now, since, resumed):
            reader.until("text/event-stream")
        wait_for("all streams are open", lambda: lone.node.events.streams == 3)
        append_events(lone, "after")
        for reader in (now, since, resumed):
            reader.until('"after"')
        assert [e["message"] for e in now.events()] == ["after"]
        assert [e["message"] for e in since.events()] == [e["message"] for e in resumed.events()] == ["before", "after"]
        assert f"id: {newest + 1}\nevent: alarm\ndata: " in now.text
    wait_for("all streams are closed", lambda: lone.node.events.streams == 0)


def test_an_expired_cursor_is_reported_by_a_separate_event(lone: Any) -> None:
    append_events(lone, "x")
    with Reader(lone, "?since=999999999") as reader:
        reader.until("event: gap")
        reader.until('"kind":"agent-started"')
        gap = reader.events()[0]
        assert gap["since"] == 999999999 and gap["next"] == reader.events()[1]["cursor"] == 1


def test_an_idle_stream_sends_keepalives(lone: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.api.operations.events._KEEPALIVE_SECONDS", 0.05)
    with Reader(lone) as reader:
        reader.until(": alive\n\n")


def test_the_pages_silence_timeout_is_between_two_keepalives_and_the_stale_limit() -> None:
    script = load_files()["live.js"].data.decode()
    found = re.search(r"SILENCE_MS = ([\d_]+);", script)
    assert found is not None and 2000 * _KEEPALIVE_SECONDS < int(found[1]) < STALE_MS


def test_a_head_request_opens_no_stream(lone: Any) -> None:
    answer = lone.ask("HEAD", "/v1/events", headers={"accept": "text/event-stream"})
    assert answer.status == 200 and answer.headers["content-type"].startswith("text/event-stream")
    wait_for("all streams are closed", lambda: lone.node.events.streams == 0)


def test_the_number_of_streams_is_limited(lone: Any) -> None:
    with contextlib.ExitStack() as stack:
        for _ in range(limit("event_streams")):
            stack.enter_context(Reader(lone)).until("text/event-stream")
        wait_for("all streams are open", lambda: lone.node.events.streams == limit("event_streams"))
        answer = lone.ask("GET", "/v1/events", headers={"accept": "text/event-stream"})
        assert answer.status == 503 and answer.json["code"] == "too-many-streams" and answer.json["hint"]
        assert lone.ask("GET", "/v1/events").status == 200, "a page is still answered"
    wait_for("all streams are closed", lambda: lone.node.events.streams == 0)


@pytest.fixture
def private_node(tmp_path: Path) -> Iterator[Any]:
    """Run a node that is not shared with other tests."""
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        yield node


def test_a_stalled_client_is_dropped_and_can_resume(private_node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    real = limit

    def quick(name: str) -> float:
        return 0.3 if name == "event_send_seconds" else real(name)

    monkeypatch.setattr("agent.api.operations.events.limit", quick)
    with Reader(private_node) as slow, Reader(private_node) as quick_one:
        wait_for("both streams are open", lambda: private_node.node.events.streams == 2)
        before = private_node.get("/v1/events")["newest"]
        filler = "x" * 20_000
        end = time.monotonic() + patient(20)
        while private_node.node.events.streams == 2 and time.monotonic() < end:
            append_events(private_node, *[filler] * 5)
            last = private_node.node.events.newest
            quick_one.until(f"id: {last}\n")
        assert private_node.node.events.streams == 1, "the slow one was dropped, the other not"
        with contextlib.suppress(ConnectionResetError):
            slow.end()
        got = [event["cursor"] for event in slow.events()[:-1]]  # the last event may be truncated
    assert got == list(range(before + 1, before + 1 + len(got)))
    with Reader(private_node, Last_Event_ID=str(got[-1])) as again:
        again.until(f"id: {got[-1] + 1}\n")
    assert private_node.get("/v1/status")["node"] == "n1"


def test_streams_end_when_the_agent_stops_and_resume_after_a_restart(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        reader = Reader(node, "?since=0")
        reader.until("agent-started")
    with reader:
        reader.end()
    assert reader.text.endswith("0\r\n\r\n"), "the stream ended cleanly, so the stop did not wait for it and cut it off"
    last = reader.events()[-1]["cursor"]
    with LiveNode(settings) as node, Reader(node, Last_Event_ID=str(last)) as reader:
        reader.until("agent-started")
        assert [e["kind"] for e in reader.events()] == ["agent-stopped", "agent-started"]
        assert [e["cursor"] for e in reader.events()] == [last + 1, last + 2]
