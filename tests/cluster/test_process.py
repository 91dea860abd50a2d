"""The agent as a service: startup, requests and shutdown."""

import contextlib
import json
import os
import signal
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.crash_counter import CRASHES_FILE, decode_crashes
from agent.base.runtime_files import RuntimeFiles
from agent.demo.nodes import Launcher
from scripts.cluster.client import Client
from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import PATHMESH, START_SECONDS, Node, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import LUN_A

pytestmark = pytest.mark.slow
STOPPED_WITHIN_SECONDS = 5.0


@pytest.fixture
def node(tmp_path_factory: pytest.TempPathFactory, nodes_in: Any) -> Iterator[Node]:
    """An initialized node. Each test starts the agent itself."""
    [node] = nodes_in(tmp_path_factory.mktemp("process"))
    node.run("init", "--manage", "--cluster", "san")
    yield node
    node.stop("agent", signal.SIGKILL)


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[socket.socket]:
    """The service manager's socket."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind(str(tmp_path / "notify"))
        listening.settimeout(patient(START_SECONDS))
        yield listening


def stop_cleanly(node: Node, number: int = signal.SIGTERM) -> None:
    """Stop the agent cleanly."""
    assert node.stop("agent", number, STOPPED_WITHIN_SECONDS) == 0, node.log("agent")[-2000:]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT], ids=lambda number: number.name)
def test_the_agent_notifies_the_service_manager_of_readiness_and_shutdown(
    node: Node, manager: socket.socket, number: signal.Signals
) -> None:
    node.start_agent({"NOTIFY_SOCKET": manager.getsockname()}, wait=False)
    assert manager.recv(200) == b"READY=1"
    assert node.ask("GET", "/readyz").status == 200, "READY means that it answers"
    assert node.socket.stat().st_mode & 0o777 == 0o660
    stop_cleanly(node, number)
    assert manager.recv(200) == b"STOPPING=1"
    assert not node.socket.exists()
    assert "Traceback" not in node.log("agent")


def test_an_agent_in_a_new_interpreter_ends_cleanly(node: Node) -> None:
    """A forked agent skips the end of Python's shutdown."""
    node.launcher = Launcher((str(PATHMESH),))
    node.start_agent()
    node.run("lun", "add", LUN_A)
    stop_cleanly(node)
    assert "Traceback" not in node.log("agent") and "Exception ignored" not in node.log("agent")


def test_one_request_returns_the_status_document(node: Node) -> None:
    node.start_agent()
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(node.socket))
        connection.sendall(
            b"GET /v1/status HTTP/1.1\r\nHost: localhost\r\nUser-Agent: curl/8.0\r\nAccept: */*\r\nConnection: close\r\n\r\n"
        )
        answer = b""
        while chunk := connection.recv(65536):
            answer += chunk
    head, _, body = answer.partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 200") and b"content-type: application/json" in head
    document = json.loads(body)
    assert document["schema"] == 1 and document["node"] == "n1" and document["cluster"] == "san"
    assert [n["node"] for n in document["nodes"]] == ["n1"]
    stop_cleanly(node)


def hung_daemon(path: Path) -> socket.socket:
    """Return the socket of a multipathd that accepts connections and never replies."""
    listening = socket.socket(socket.AF_UNIX)
    listening.bind(str(path))
    listening.listen(64)
    return listening


def test_the_agent_stops_in_time_despite_a_hung_daemon_and_open_connections(node: Node) -> None:
    node.program.write_text("#!/bin/sh\n")
    with contextlib.ExitStack() as stack:
        stack.callback(node.program.unlink)
        stack.callback(node.host_socket.unlink)
        stack.enter_context(hung_daemon(node.host_socket))
        node.start_agent()
        digest = node.ask("GET", "/v1/config").digest
        assert node.ask("POST", "/v1/config/wwids", {"wwid": LUN_A}, if_match=digest).status == 200
        requests = [
            b"",
            b"GET /v1/sta",
            b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n",
            b"PUT /v1/overrides HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nabc",
            b"POST /v1/apply HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n",
        ]
        for request in requests:
            connection = stack.enter_context(socket.socket(socket.AF_UNIX))
            connection.connect(str(node.socket))
            connection.sendall(request)
        stop_cleanly(node)
    assert "Traceback" not in node.log("agent")
    node.start_agent()
    with judging_writes():
        assert [lun["wwid"] for lun in node.get("/v1/config/wwids")["wwids"]] == [LUN_A]
    stop_cleanly(node)


def test_writes_during_shutdown_are_acknowledged_or_refused_and_never_lost(node: Node) -> None:
    node.start_agent()
    node.run("lun", "add", LUN_A)
    answers: list[tuple[int, str]] = []
    stop = threading.Event()

    def write() -> None:
        client = Client(node.socket)
        with contextlib.suppress(OSError), contextlib.closing(client):
            for number in range(10_000):
                digest = client.ask("GET", "/v1/config").digest
                answer = client.ask("PATCH", f"/v1/config/wwids/{LUN_A}", {"set": {"comment": f"{number}"}}, {"if-match": digest})
                answers.append((answer.status, f"{number}"))
                if answer.status != 200 or stop.is_set():
                    return

    thread = threading.Thread(target=write)
    thread.start()
    wait_for("some writes", lambda: len(answers) > 20)
    stop_cleanly(node)
    stop.set()
    thread.join(patient(20))
    assert not thread.is_alive()
    acknowledged = [comment for status, comment in answers if status == 200]
    assert {status for status, _ in answers} <= {200, 503}
    node.start_agent()
    with judging_writes():
        kept = int(node.get(f"/v1/config/wwids/{LUN_A}")["options"]["comment"])
        assert kept in (int(acknowledged[-1]), int(acknowledged[-1]) + 1), (
            "the last acknowledged write, or one unacknowledged write after it"
        )
    stop_cleanly(node)


def test_a_killed_agent_releases_its_resources(node: Node) -> None:
    node.start_agent()
    assert node.stop("agent", signal.SIGKILL) == -signal.SIGKILL
    assert node.socket.exists(), "a killed agent cannot tidy up"
    node.start_agent()
    assert node.ask("GET", "/healthz").status == 200
    stop_cleanly(node)
    assert not node.socket.exists()


def test_the_environment_needs_no_service_manager(node: Node) -> None:
    assert "NOTIFY_SOCKET" not in os.environ
    node.start_agent({"NOTIFY_SOCKET": "/nowhere/at/all"})
    stop_cleanly(node)


def test_only_a_kill_counts_as_a_crash_and_what_it_leaves_behind_is_replaced(node, tmp_path):
    leftover = tmp_path / "pathmesh-a1b2c3d4"
    for ending, crashes in ((signal.SIGTERM, 0), (signal.SIGKILL, 0), (signal.SIGINT, 1), (signal.SIGTERM, 1)):
        (leftover / "initramfs").mkdir(parents=True)
        node.start_agent({"RUNTIME_DIRECTORY": str(tmp_path)})
        assert decode_crashes(RuntimeFiles(tmp_path).read(CRASHES_FILE) or b"").count == crashes
        assert not leftover.exists()
        node.stop("agent", ending)
