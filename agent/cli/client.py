"""A minimal HTTP/1.1 client for the agent's Unix socket, with one connection and one deadline per request.

It needs only `socket` and `json`. The standard library's client would work, but it imports the whole email parser, which takes
longer than a status request. Larger HTTP libraries are slower still.

Admins and scripts run `pathmesh status` often, and most of its time is spent on Python's startup and imports. For the same reason, a
command's modules are imported only when it runs, and client commands do not import the daemon's code.

This module implements only the subset that the agent uses, with `Content-Length` or chunked bodies. It is not a general HTTP client, and
must not become one: the project has to test its limits on headers and bodies, chunks, early responses and deadlines itself.
"""

import json
import re
import socket
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from agent import __version__
from agent.cli.errors import AgentSilent, AgentTooOld, AgentUnreachable, ApiError

MAX_HEAD_BYTES = 64 * 1024
"""Maximum size of a response head. The agent never sends a longer one."""

MAX_BODY_BYTES = 256 * 1024 * 1024
"""Maximum size of a response body. It exceeds the dump of the largest cluster, and stops an endless body from exhausting memory."""

MAX_WAIT_SECONDS = 24 * 86_400
"""The longest wait for a socket. poll(2) takes its timeout as 31 bits of milliseconds."""

TEXT = "text/plain"
JSON = "application/json"

LUNS_ROUTE = "/v1/luns"
WWIDS_ROUTE = "/v1/config/wwids"
STORAGES_ROUTE = "/v1/config/storages"
DEFAULTS_ROUTE = "/v1/config/defaults"
EDITS_ROUTE = "/v1/config/edits"
OVERRIDES_ROUTE = "/v1/overrides"
TASKS_ROUTE = "/v1/tasks"
_WHOAMI_ROUTE = "/v1/whoami"

_QUESTION_SUFFIXES = ("/users", "/overrides/check", "/alerts/test", "/vote", "/web/links")
"""The ends of the routes that use POST, but whose only purpose is their answer."""

_UNRESERVED = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~")


class Response(NamedTuple):
    """A response from the agent. Header names are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    def json(self) -> Any:
        """Parse the body as JSON. Raises `AgentUnreachable` if it is invalid, because the peer then cannot be an agent."""
        try:
            return json.loads(self.body)
        except (ValueError, RecursionError):
            raise AgentUnreachable("the agent's response is not valid JSON") from None

    def text(self) -> str:
        """Return the body as text."""
        return self.body.decode(errors="replace")

    def digest(self) -> str:
        """Return the digest from the `ETag` header, or an empty string if there is none."""
        return self.headers.get("etag", "").removeprefix("W/").strip('"')


def percent_encode(part: str) -> str:
    """Percent-encode one path segment or query value (RFC 3986: everything but the unreserved characters)."""
    return "".join(chr(byte) if byte in _UNRESERVED else f"%{byte:02X}" for byte in part.encode())


def section_path(base: str, name: str) -> str:
    """Return the API path of one configuration section."""
    return f"{base}/{percent_encode(name)}"


class AgentClient:
    """A client for the agent at one Unix socket. `timeout` limits the total duration of each request, in seconds.

    `on_unreplicated` is called after each write that the agent has saved while it reaches no other node. `on_change` is called after each
    write that the agent has accepted, except for dry runs.
    """

    def __init__(
        self, path: str, timeout: float, on_unreplicated: Callable[[], None] = lambda: None, on_change: Callable[[], None] = lambda: None
    ) -> None:
        self.path = path
        self.timeout = timeout
        self._on_unreplicated = on_unreplicated
        self._on_change = on_change

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str | None] | None = None,
        body: Mapping[str, Any] | str | bytes | None = None,
        if_match: str | None = None,
        accept: str = JSON,
    ) -> Response:
        """Send one request and return the successful response.

        `path` must already be percent-encoded. Query values of None are omitted. A mapping is sent as JSON. Strings and bytes are
        sent as plain text, and the agent detects the encoding of bytes.

        Raises `ApiError` or `AgentTooOld` for a status of 400 or above, and `AgentUnreachable` if no complete response arrives in time.
        """
        head = _request_head(method, path, query, accept)
        if if_match is not None:
            head.append(f'If-Match: "{if_match}"')
        content = b""
        if body is not None:
            content, content_type = _encode_body(body)
            head.append(f"Content-Type: {content_type}")
        if content or method in ("POST", "PUT", "PATCH"):
            head.append(f"Content-Length: {len(content)}")
        with self._send(head, content) as reader:
            status, headers = self._successful_head(reader, path)
            if _is_change(method, path, query or {}):
                self._on_change()
            if "pathmesh-unreplicated" in headers:
                self._on_unreplicated()
            return Response(status, headers, reader.read_body(status, headers))

    def get(self, path: str, query: Mapping[str, str | None] | None = None) -> Any:
        """Send a GET request and return the parsed JSON body."""
        return self.request("GET", path, query=query).json()

    def stream(
        self, path: str, *, query: Mapping[str, str | None] | None = None, accept: str, last_event_id: str | None, idle_timeout: float
    ) -> Iterator[bytes]:
        """Yield the lines of a streaming response, without their line endings.

        An empty line is yielded first, as soon as the response begins. `last_event_id` is sent as `Last-Event-ID`.

        Raises `ApiError` if the agent refuses the request, and `AgentUnreachable` when the connection closes or no data arrives for
        `idle_timeout` seconds.
        """
        head = _request_head("GET", path, query, accept)
        if last_event_id is not None:
            head.append(f"Last-Event-ID: {last_event_id}")
        with self._send(head) as reader:
            self._successful_head(reader, path)
            yield b""
            rest = b""
            for chunk in reader.iter_chunks(idle_timeout):
                *lines, rest = (rest + chunk).split(b"\n")
                if len(rest) > MAX_BODY_BYTES:
                    raise _bad_response()
                yield from lines
        raise _bad_response()

    def require_current_agent(self) -> None:
        """Raise `AgentTooOld` if the agent reports a version before this one. Call it only after a request has failed."""
        try:
            version = self.get(_WHOAMI_ROUTE)["version"]
        except (AgentUnreachable, ApiError):
            return
        if _version_numbers(version) < _version_numbers(__version__):
            raise AgentTooOld from None

    def _successful_head(self, reader: "_ResponseReader", path: str) -> tuple[int, dict[str, str]]:
        try:
            return reader.read_successful_head()
        except ApiError as error:
            if error.is_unknown_request and path != _WHOAMI_ROUTE:
                self.require_current_agent()
            raise

    @contextmanager
    def _send(self, head: list[str], content: bytes = b"") -> "Iterator[_ResponseReader]":
        """Connect, send a request, and yield a reader for the response."""
        deadline = time.monotonic() + self.timeout
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(min(self.timeout, MAX_WAIT_SECONDS))
            try:
                connection.connect(self.path)
            except TimeoutError:
                raise self._timeout_error() from None
            except (OSError, ValueError) as error:
                raise self._connect_error(error) from None
            try:
                connection.sendall("\r\n".join(head).encode() + b"\r\n\r\n" + content)
            except TimeoutError:
                raise self._timeout_error() from None
            except OSError:
                pass  # the agent may reject a large body and close early, but its response can still be read
            yield _ResponseReader(connection, deadline, self._timeout_error)

    def _connect_error(self, error: OSError | ValueError) -> AgentUnreachable:
        return AgentUnreachable.from_connect(self.path, error)

    def _timeout_error(self) -> AgentUnreachable:
        return AgentSilent(
            f"no response from the agent at {self.path} within {self.timeout:g} s",
            hint="A change may still take effect, even later, so check before you repeat the command. Use --timeout to wait longer",
        )


def _version_numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"[0-9]+", version)[:3]]


def _is_change(method: str, path: str, query: Mapping[str, str | None]) -> bool:
    only_asks = method == "GET" or (method == "POST" and path.endswith(_QUESTION_SUFFIXES))
    return not only_asks and not query.get("dry_run")


def _encode_body(body: Mapping[str, Any] | str | bytes) -> tuple[bytes, str]:
    """Return the encoded request body and its content type."""
    if isinstance(body, bytes):
        return body, TEXT
    return (body.encode(), f"{TEXT}; charset=utf-8") if isinstance(body, str) else (json.dumps(body).encode(), JSON)


def _request_head(method: str, path: str, query: Mapping[str, str | None] | None, accept: str) -> list[str]:
    """Return the request line and the headers that all requests share."""
    items = [f"{name}={percent_encode(value)}" for name, value in (query or {}).items() if value is not None]
    target = f"{path}?{'&'.join(items)}" if items else path
    return [f"{method} {target} HTTP/1.1", "Host: localhost", f"Accept: {accept}", "User-Agent: pathmesh-cli", "Connection: close"]


class _ResponseReader:
    """Reads one response from a connection, within a deadline."""

    def __init__(self, connection: socket.socket, deadline: float, timeout_error: Callable[[], AgentUnreachable]) -> None:
        self.connection, self.deadline, self.timeout_error = connection, deadline, timeout_error
        self.buffer = bytearray()

    def read_successful_head(self) -> tuple[int, dict[str, str]]:
        """Read the status and the headers of the final response. Raises `ApiError` for a status of 400 or above."""
        status, headers = self._read_head()
        while status < 200:  # interim responses (1xx) have a head only
            status, headers = self._read_head()
        if status >= 400:
            raise ApiError.from_response(status, headers.get("content-type", ""), self.read_body(status, headers))
        return status, headers

    def read_body(self, status: int, headers: Mapping[str, str]) -> bytes:
        """Read the whole body."""
        if status in (204, 304):
            return b""
        if headers.get("transfer-encoding", "").lower() == "chunked":
            return self._read_chunked()
        length = headers.get("content-length")
        return self._read_to_eof() if length is None else self._read_exactly(_parse_unsigned(length, 10))

    def _read_head(self) -> tuple[int, dict[str, str]]:
        head = self._read_until(b"\r\n\r\n", MAX_HEAD_BYTES).decode("latin-1")
        first, *lines = head.split("\r\n")
        version, _, rest = first.partition(" ")
        if not version.startswith("HTTP/1."):
            raise _bad_response()
        pairs = (line.partition(":") for line in lines)
        return _parse_unsigned(rest[:3], 10), {name.strip().lower(): value.strip() for name, _, value in pairs}

    def iter_chunks(self, idle_timeout: float | None = None) -> Iterator[bytes]:
        """Yield the chunks of a chunked body. If `idle_timeout` (seconds) is given, it applies per chunk instead of the deadline."""
        while True:
            if idle_timeout is not None:
                self.deadline = time.monotonic() + idle_timeout
            size = _parse_unsigned(self._read_until(b"\r\n", MAX_HEAD_BYTES).split(b";")[0].decode("latin-1"), 16)
            if size == 0:
                while self._read_until(b"\r\n", MAX_HEAD_BYTES):  # trailers, up to the empty line
                    pass
                return
            yield self._read_exactly(size)
            if self._read_exactly(2) != b"\r\n":
                raise _bad_response()

    def _read_chunked(self) -> bytes:
        body = bytearray()
        for chunk in self.iter_chunks():
            body += chunk
            if len(body) > MAX_BODY_BYTES:
                raise _bad_response()
        return bytes(body)

    def _read_until(self, delimiter: bytes, limit: int) -> bytes:
        while delimiter not in self.buffer:
            if len(self.buffer) > limit or not self._receive():
                raise _bad_response()
        data, _, self.buffer = self.buffer.partition(delimiter)
        return bytes(data)

    def _read_exactly(self, size: int) -> bytes:
        if size > MAX_BODY_BYTES:
            raise _bad_response()
        while len(self.buffer) < size:
            if not self._receive():
                raise _bad_response()
        data, self.buffer = self.buffer[:size], self.buffer[size:]
        return bytes(data)

    def _read_to_eof(self) -> bytes:
        while self._receive():
            if len(self.buffer) > MAX_BODY_BYTES:
                raise _bad_response()
        return bytes(self.buffer)

    def _receive(self) -> bool:
        """Append received data to the buffer. Return False at the end of the stream."""
        remaining = self.deadline - time.monotonic()
        if remaining <= 0:
            raise self.timeout_error()
        self.connection.settimeout(min(remaining, MAX_WAIT_SECONDS))
        try:
            data = self.connection.recv(65536)
        except TimeoutError:
            raise self.timeout_error() from None
        except OSError:
            data = b""
        self.buffer += data
        return bool(data)


def _parse_unsigned(text: str, base: int) -> int:
    try:
        number = int(text, base)
    except ValueError:
        raise _bad_response() from None
    if number < 0:
        raise _bad_response()
    return number


def _bad_response() -> AgentUnreachable:
    return AgentUnreachable(
        "the agent closed the connection without a complete response",
        hint="Run `systemctl status pathmesh` to check that the agent is running and to see its log",
    )
