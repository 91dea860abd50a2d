"""A small HTTP client for a node's unix socket, on the standard library."""

import http.client
import json
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scripts.cluster.patience import patient


@dataclass(frozen=True)
class Answer:
    """An HTTP response."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        """The body, parsed as JSON."""
        return json.loads(self.body)

    @property
    def digest(self) -> str:
        """The configuration digest from the ETag header."""
        return self.headers["etag"]


class Client(http.client.HTTPConnection):
    """A persistent HTTP connection to a node."""

    def __init__(self, path: Path, timeout: float = 120.0) -> None:
        super().__init__("localhost", timeout=patient(timeout))
        self._path = str(path)

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)

    def ask(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Answer:
        """Send a request and return the response. A str or bytes `body` is sent as plain text, any other as JSON."""
        request_headers = dict(headers or {})
        data = None
        if isinstance(body, str | bytes):
            data, request_headers["content-type"] = body.encode() if isinstance(body, str) else body, "text/plain"
        elif body is not None:
            data, request_headers["content-type"] = json.dumps(body).encode(), "application/json"
        reused = self.sock is not None
        try:
            try:
                self.request(method, path, data, request_headers)
            except BrokenPipeError:
                if not reused:
                    raise
                self.close()  # Nodes close connections that are idle for a minute. Nothing was sent, so a retry is safe.
                self.request(method, path, data, request_headers)
            response = self.getresponse()
            return Answer(response.status, {k.lower(): v for k, v in response.getheaders()}, response.read())
        except (OSError, http.client.HTTPException):
            self.close()
            raise
