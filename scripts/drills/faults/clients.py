"""Drills with numerous, slow or malformed clients on the local socket."""

import contextlib
import socket
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from scripts.cluster.client import Client
from scripts.cluster.nodes import Node, together
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS, send_edit
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import peak_mib, until
from store.limits import limit


def _connect(node: Node) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(str(node.socket))  # connect in blocking mode: with a timeout, a full backlog is an error
    connection.settimeout(DRILL_WAIT_SECONDS)
    return connection


def _status(connection: socket.socket, *pieces: bytes) -> str:
    """Send as much as the server accepts, and read only the response's status code. Return "closed" if there is no response."""
    with contextlib.suppress(ConnectionError):
        for piece in pieces:
            connection.sendall(piece)
    with contextlib.suppress(ConnectionError):
        return connection.recv(12)[9:].decode() or "closed"
    return "closed"


def _head(request: str, *headers: str) -> bytes:
    return "\r\n".join((f"{request} HTTP/1.1", "host: localhost", *headers, "", "")).encode()


@drill(35, "clients are served up to a limit, and the node stays in its cluster")
def many_clients(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    together(n1, n2)

    def poll(_: int) -> set[int]:
        with contextlib.closing(Client(n1.socket, DRILL_WAIT_SECONDS)) as client:
            client.sock = _connect(n1)
            return {client.ask("GET", "/v1/status").status for _ in range(20)}

    with ThreadPoolExecutor(60) as pool:
        polled = pool.map(poll, range(60))
        rig.edits.write(n2)
        assert all(statuses == {200} for statuses in polled), "a poller was refused"
    with contextlib.ExitStack() as stack:
        statuses = Counter(_status(stack.enter_context(_connect(n1)), _head("GET /v1/whoami")) for _ in range(100))
        assert statuses.keys() == {"200", "503"} and statuses["200"] <= limit("api_clients"), statuses
        assert n2.get("/v1/nodes/n1")["state"] != "offline", "the peer shows the node as offline"
    with rig.timed_recovery():
        rig.wait_writable(n1)
    return f"60 pollers of the status served; of 100 idle connections, {statuses['200']} served, {statuses['503']} got 503"


@drill(36, "clients that stop reading a large response block no one", how="they read only the first bytes", long=True)
def slow_readers(rig: DrillHarness) -> str:
    [node] = rig.start()
    changes = [{"key": f"wwid/36001405e{number:024x}", "new": True, "set": {"comment": "x" * 250}} for number in range(1500)]
    response = send_edit(node, "POST", "/v1/config/edits", {"changes": changes})
    assert response.status == 200, response.body[:300]
    size, before = len(node.ask("GET", "/v1/config").body), peak_mib(node)
    with contextlib.ExitStack() as stack:
        for _ in range(20):
            assert _status(stack.enter_context(_connect(node)), _head("GET /v1/config")) == "200", "a reader was refused"
        started = time.monotonic()
        for _ in range(20):
            rig.edits.write(node)
        elapsed = time.monotonic() - started
    return f"20 edits in {elapsed:.1f} s alongside 20 readers of {size // 1000} kB; memory +{peak_mib(node) - before} MiB"


@drill(37, "requests that are too large, too deeply nested or not HTTP are rejected without being buffered")
def bad_requests(rig: DrillHarness) -> str:
    [node] = rig.start()
    before, mib = peak_mib(node), b" " * 2**20
    post = ("POST /v1/config/wwids", "content-type: application/json", f"if-match: {node.ask('GET', '/v1/config').digest}")
    attempts = {f"{size} MiB": ([_head(*post, f"content-length: {size * len(mib)}"), *[mib] * size], {"413"}) for size in (2, 40, 100)}
    attempts["chunked"] = [_head(*post, "transfer-encoding: chunked"), *[b"100000\r\n" + mib + b"\r\n"] * 100, b"0\r\n\r\n"], {"413"}
    attempts["deep JSON"] = [_head(*post, "content-length: 100000"), b"[" * 100_000], {"400"}
    attempts["long head"] = [_head("GET /healthz", "filler: " + "x" * len(mib))], {"400", "431", "closed"}
    attempts["no HTTP"] = [bytes(range(256)) + b"\r\n\r\n"], {"400", "closed"}
    results = []
    for name, (pieces, allowed) in attempts.items():
        with _connect(node) as connection:
            status = _status(connection, *pieces)
        results.append(f"{name}: {status}")
        assert status in allowed, results
    grown = peak_mib(node) - before
    assert grown < 40, f"memory grew by {grown} MiB"
    rig.edits.write(node)
    return f"{', '.join(results)}; memory +{grown} MiB"


@drill(38, "event streams are limited, and rejected streams block no other client")
def many_streams(rig: DrillHarness) -> str:
    [node] = rig.start()
    request = _head("GET /v1/events", "accept: text/event-stream")
    with contextlib.ExitStack() as stack:
        statuses = Counter(_status(stack.enter_context(_connect(node)), request) for _ in range(200))
        assert statuses.keys() == {"200", "503"} and statuses["200"] <= limit("event_streams"), statuses
        rig.edits.write(node)
    with rig.timed_recovery(), contextlib.ExitStack() as stack:
        until("a new stream is served", lambda: _status(stack.enter_context(_connect(node)), request) == "200")
    return f"{statuses['200']} served, {statuses['503']} got 503; a concurrent edit succeeded"
