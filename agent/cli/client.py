"""The client for the agent's Unix socket, with one connection and one deadline per request.

Admins and scripts run `pathmesh status` often, and most of its time is spent on Python's startup and imports. That is why this module
uses `http.client` and no larger library, why a command's modules are imported only when it runs, and why client commands do not import
the daemon's code.
"""

import json
import re
import socket
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from agent import __version__
from agent.cli.errors import AgentSilent, AgentTooOld, AgentUnreachable, ApiError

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


class Response(NamedTuple):
    """A response from the agent. Header names are in lower case."""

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
    return quote(part, safe="")


def section_path(base: str, name: str) -> str:
    """Return the API path of one configuration section."""
    return f"{base}/{percent_encode(name)}"


class _DeadlineSocket(socket.socket):
    """A socket whose reads end at `deadline`, on the monotonic clock. A timeout alone would apply to each read, and not to all of them."""

    deadline = 0.0

    def recv_into(self, *arguments: Any, **options: Any) -> int:
        remaining = self.deadline - time.monotonic()
        if remaining <= 0:
            raise TimeoutError
        self.settimeout(min(remaining, MAX_WAIT_SECONDS))
        return super().recv_into(*arguments, **options)


class AgentClient:
    """A client for the agent at one Unix socket. `timeout` limits the total duration of each request, in seconds.

    `on_unreplicated` is called after each write that the agent has saved while it reaches no other node. `on_change` is called after each
    write that the agent has accepted, except for dry runs. `while_writing` surrounds each write of the configuration.
    """

    def __init__(
        self,
        path: str,
        timeout: float,
        on_unreplicated: Callable[[], None] = lambda: None,
        on_change: Callable[[], None] = lambda: None,
        while_writing: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        self.path = path
        self.timeout = timeout
        self._on_unreplicated = on_unreplicated
        self._on_change = on_change
        self._while_writing = while_writing

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str | None] | None = None,
        body: Mapping[str, object] | str | bytes | None = None,
        if_match: str | None = None,
        accept: str = JSON,
    ) -> Response:
        """Send one request and return the successful response.

        `path` must already be percent-encoded. Query values of None are omitted. A mapping is sent as JSON. Strings and bytes are
        sent as plain text, and the agent detects the encoding of bytes.

        Raises `ApiError` or `AgentTooOld` for a status of 400 or above, and `AgentUnreachable` if no complete response arrives in time.
        """
        headers = {"Accept": accept}
        if if_match is not None:
            headers["If-Match"] = f'"{if_match}"'
        content = None
        if body is not None:
            content, headers["Content-Type"] = _encode_body(body)
        with (
            nullcontext() if if_match is None else self._while_writing(),
            self._connect() as connection,
            self._send(connection, method, _target(path, query), headers, content) as response,
        ):
            if _is_change(method, path, query or {}):
                self._on_change()
            if "pathmesh-unreplicated" in response.headers:
                self._on_unreplicated()
            return Response({name.lower(): value for name, value in response.getheaders()}, response.read())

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
        headers = {"Accept": accept}
        if last_event_id is not None:
            headers["Last-Event-ID"] = last_event_id
        with self._connect() as connection, self._send(connection, "GET", _target(path, query), headers) as response:
            line = b"\n"
            while line.endswith(b"\n"):
                yield line[:-1]
                connection.deadline = time.monotonic() + idle_timeout
                line = response.readline()
        raise _bad_response()

    def require_current_agent(self) -> None:
        """Raise `AgentTooOld` if the agent reports a version before this one. Call it only after a request has failed."""
        try:
            version = self.get(_WHOAMI_ROUTE)["version"]
        except (AgentUnreachable, ApiError):
            return
        if _version_numbers(version) < _version_numbers(__version__):
            raise AgentTooOld from None

    @contextmanager
    def _connect(self) -> Iterator[_DeadlineSocket]:
        """Yield a new connection whose deadline has begun."""
        with _DeadlineSocket(socket.AF_UNIX) as connection:
            connection.deadline = time.monotonic() + self.timeout
            connection.settimeout(min(self.timeout, MAX_WAIT_SECONDS))
            try:
                connection.connect(self.path)
            except TimeoutError:
                raise self._timeout_error() from None
            except (OSError, ValueError) as error:
                raise self._connect_error(error) from None
            yield connection

    @contextmanager
    def _send(
        self, connection: _DeadlineSocket, method: str, target: str, headers: Mapping[str, str], content: bytes | None = None
    ) -> Iterator[HTTPResponse]:
        """Send a request, and yield its successful response. An error while the caller reads it becomes `AgentUnreachable` too."""
        http = HTTPConnection("localhost")
        http.sock = connection
        try:
            with suppress(ConnectionError):  # the agent may reject a large body and close early, but its response can still be read
                http.request(method, target, content, {**headers, "User-Agent": "pathmesh-cli", "Connection": "close"})
            with http.getresponse() as response:
                if response.length is None and not response.chunked:  # such a response could be cut off unnoticed
                    raise _bad_response()
                if response.status >= 400:
                    error = ApiError.from_response(response.status, response.getheader("content-type", ""), response.read())
                    if error.is_unknown_request and target != _WHOAMI_ROUTE:
                        self.require_current_agent()
                    raise error
                yield response
        except TimeoutError:
            raise self._timeout_error() from None
        except (HTTPException, OSError):
            raise _bad_response() from None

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


def _encode_body(body: Mapping[str, object] | str | bytes) -> tuple[bytes, str]:
    """Return the encoded request body and its content type."""
    if isinstance(body, bytes):
        return body, TEXT
    return (body.encode(), f"{TEXT}; charset=utf-8") if isinstance(body, str) else (json.dumps(body).encode(), JSON)


def _target(path: str, query: Mapping[str, str | None] | None) -> str:
    """Return a path with its query, without the values that are None."""
    given = {name: value for name, value in (query or {}).items() if value is not None}
    return f"{path}?{urlencode(given, quote_via=quote)}" if given else path


def _bad_response() -> AgentUnreachable:
    return AgentUnreachable(
        "the agent closed the connection without a complete response",
        hint="Run `systemctl status pathmesh` to check that the agent is running and to see its log",
    )
