"""The HTTP client: framing, timeouts, connection errors and invalid responses."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cli.client import AgentClient, Response
from agent.cli.errors import AgentUnreachable, ApiError, default_hint, exit_status
from scripts.cluster.patience import patient


@contextmanager
def one_shot_server(path: Path, answer: Callable[[socket.socket], None]) -> Iterator[list[bytes]]:
    """Serve one connection: read the request head, then call `answer` with the connection."""
    seen: list[bytes] = []
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(path))
    listener.listen()
    listener.settimeout(patient(10))

    def serve() -> None:
        connection = listener.accept()[0]
        with connection:
            data = b""
            while b"\r\n\r\n" not in data and (more := connection.recv(65536)):
                data += more
            seen.append(data)
            answer(connection)

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield seen
    finally:
        thread.join()
        listener.close()


def exchange(tmp_path: Path, *pieces: bytes, timeout: float = 10) -> Response:
    def answer(connection: socket.socket) -> None:
        for piece in pieces:
            connection.sendall(piece)

    with one_shot_server(tmp_path / "s", answer):
        return AgentClient(str(tmp_path / "s"), timeout).request("GET", "/v1/status")


def test_a_body_with_a_length(tmp_path: Path) -> None:
    response = exchange(tmp_path, b'HTTP/1.1 200 OK\r\nETag: "ab"\r\nContent-Length: 8\r\n\r\n{"a"', b": 1}ignored")
    assert response.json() == {"a": 1}
    assert response.digest() == "ab"


@pytest.mark.parametrize(
    "message",
    [
        b"",
        b"HTTP/1.1 200",
        b"SSH-2.0-OpenSSH_9\r\n\r\n",
        b"HTTP/1.1 abc OK\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nshort",
        b"HTTP/1.1 200 OK\r\nContent-Length: -5\r\n\r\nshort",
        b"HTTP/1.1 200 OK\r\n\r\na body that may be cut off",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabcdef\r\n",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
        b"HTTP/1.1 200 OK\r\n" + b"x" * 70000,
    ],
)
def test_an_incomplete_response_means_an_unreachable_agent(tmp_path: Path, message: bytes) -> None:
    with pytest.raises(AgentUnreachable):
        exchange(tmp_path, message)


@given(st.binary(max_size=200))
def test_garbage_raises_only_the_clients_own_errors(tmp_path_factory: pytest.TempPathFactory, data: bytes) -> None:
    try:
        exchange(tmp_path_factory.mktemp("s"), b"HTTP/1.1 " + data)
    except (AgentUnreachable, ApiError):
        return


def test_a_late_response_times_out(tmp_path: Path) -> None:
    done = threading.Event()

    def drip(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n")
        while not done.wait(0.02):
            try:
                connection.sendall(b"x")
            except OSError:
                return

    with one_shot_server(tmp_path / "s", drip):
        with pytest.raises(AgentUnreachable, match=r"within 0\.2 s") as caught:
            AgentClient(str(tmp_path / "s"), 0.2).request("GET", "/")
        done.set()
    assert "--timeout" in caught.value.hint


def test_a_stream_omits_its_incomplete_last_line(tmp_path: Path) -> None:
    message = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\na\nb\r\n3\r\nc\nd\r\n0\r\n\r\n"
    lines = []
    with one_shot_server(tmp_path / "s", lambda connection: connection.sendall(message)), pytest.raises(AgentUnreachable, match="closed"):
        lines.extend(AgentClient(str(tmp_path / "s"), 10).stream("/", accept="*/*", last_event_id=None, idle_timeout=10))
    assert lines == [b"", b"a", b"bc"]


def test_an_early_refusal_of_a_large_body_is_read(tmp_path: Path) -> None:
    problem = b'{"status":413,"code":"too-large","detail":"too large"}'
    head = b"HTTP/1.1 413 X\r\nContent-Type: application/problem+json\r\nContent-Length: %d\r\n\r\n" % len(problem)
    with (
        one_shot_server(tmp_path / "s", lambda connection: connection.sendall(head + problem)),
        pytest.raises(ApiError, match="too large"),
    ):
        AgentClient(str(tmp_path / "s"), 10).request("PUT", "/v1/config", body="x" * 5_000_000)


def test_the_request_is_well_formed(tmp_path: Path) -> None:
    ok = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
    with one_shot_server(tmp_path / "s", lambda connection: connection.sendall(ok)) as seen:
        query = {"reason": "a b&c=ä", "dry_run": None}
        AgentClient(str(tmp_path / "s"), 10).request("DELETE", "/v1/overrides", query=query, if_match="d" * 64)
    lines = seen[0].decode().split("\r\n")
    assert lines[0] == "DELETE /v1/overrides?reason=a%20b%26c%3D%C3%A4 HTTP/1.1"
    assert f'If-Match: "{"d" * 64}"' in lines
    assert "Host: localhost" in lines
    assert "Connection: close" in lines


def test_a_missing_socket_is_reported(tmp_path: Path) -> None:
    with pytest.raises(AgentUnreachable, match="does not exist") as caught:
        AgentClient(str(tmp_path / "absent"), 1).request("GET", "/")
    assert exit_status(caught.value) == 3


def test_a_dead_socket_is_reported(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "s"))
    with pytest.raises(AgentUnreachable, match="no agent is listening"):
        AgentClient(str(tmp_path / "s"), 1).request("GET", "/")


def test_a_socket_path_that_is_too_long_is_reported() -> None:
    with pytest.raises(AgentUnreachable, match="cannot reach"):
        AgentClient("/" + "x" * 200, 1).request("GET", "/")


def test_permission_denied_names_the_groups() -> None:
    error = AgentUnreachable.from_connect("/s", PermissionError(13, "Permission denied"))
    assert "also require the group pathmesh-admin" in error.hint, "that group alone does not open the socket"


def test_a_missing_socket_may_mean_that_the_agent_has_stopped() -> None:
    hint = AgentUnreachable.from_connect("/s", FileNotFoundError()).hint
    assert "has stopped" in hint and "systemctl status" in hint


def test_an_agent_without_a_free_connection_is_reported_as_such() -> None:
    error = ApiError.from_response(503, "text/plain", b"Service Unavailable")
    assert "connection limit" in error.message and error.hint


def test_root_is_not_advised_to_become_root() -> None:
    error = ApiError.from_response(403, "application/json", b'{"code": "forbidden", "detail": "the role does not allow it"}')
    assert "root" not in default_hint(error) and "role" in default_hint(error)


def test_deeply_nested_json_is_an_invalid_response() -> None:
    body = b"[" * 100_000
    assert ApiError.from_response(400, "application/json", body).code == "failed"
    with pytest.raises(AgentUnreachable):
        Response({}, body).json()


@pytest.mark.parametrize(
    ("status", "code", "expected"),
    [
        (412, "stale-digest", 4),
        (409, "conflict-open", 4),
        (409, "exists", 1),
        (404, "unknown-section", 1),
        (428, "digest-required", 1),
        (422, "invalid", 1),
        (500, "internal", 1),
    ],
)
def test_problem_documents_become_exit_statuses(status: int, code: str, expected: int) -> None:
    body = b'{"code": "%s", "detail": "why", "hint": "do this"}' % code.encode()
    error = ApiError.from_response(status, "application/problem+json", body)
    assert (error.message, error.hint, exit_status(error)) == ("why", "do this", expected)


@pytest.mark.parametrize("body", [b"", b"gone\nwrong", b"\xff\xfe", b"[1]", b'{"problems": 3}'])
def test_any_error_body_becomes_one_line(body: bytes) -> None:
    error = ApiError.from_response(502, "application/json", body)
    assert error.message
    assert "\n" not in error.message


def test_an_internal_agent_error_points_to_its_log() -> None:
    error = ApiError.from_response(500, "text/plain", b"Internal Server Error")
    assert error.message == "HTTP 500: Internal Server Error"
    assert "journalctl" in default_hint(error)


def test_a_stale_digest_without_a_problem_document_is_a_conflict() -> None:
    assert exit_status(ApiError.from_response(412, "text/plain", b"no")) == 4
