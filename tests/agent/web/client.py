"""A minimal client of the web port, and its login links."""

import contextlib
import http.client
import json
import socket
from typing import Any

from agent.web.headers import SESSION_KEY_HEADER
from scripts.cluster.patience import patient
from store.limits import limit


class Browser:
    """A minimal HTTP client that sends the same headers as a browser."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.cookie = ""
        self.key = ""

    def ask(self, method: str, path: str, body: Any = None, **headers: str | None) -> tuple[int, dict[str, str], bytes]:
        host, _, port = self.address.rpartition(":")
        connection = http.client.HTTPConnection(host, int(port), timeout=patient(10))
        sent: dict[str, str | None] = {"host": self.address}
        if method not in ("GET", "HEAD"):
            sent["origin"] = f"http://{self.address}"
        if self.cookie:
            sent["cookie"] = self.cookie
        if self.key:
            sent[SESSION_KEY_HEADER] = self.key
        data = json.dumps(body) if body is not None else None
        if data is not None:
            sent["content-type"] = "application/json"
        sent |= {name.replace("_", "-"): value for name, value in headers.items()}
        with contextlib.closing(connection):
            connection.putrequest(method, path, skip_host=True, skip_accept_encoding=True)
            for name, value in {**sent, "content-length": str(len(data or ""))}.items():
                if value is not None:
                    connection.putheader(name, value)
            connection.endheaders((data or "").encode())
            response = connection.getresponse()
            return response.status, {k.lower(): v for k, v in response.getheaders()}, response.read()

    def code(self, method: str, path: str, body: Any = None, **headers: str | None) -> tuple[int, str]:
        """Return the status and, for a refusal, the error code."""
        status, answered, data = self.ask(method, path, body, **headers)
        return status, json.loads(data)["code"] if answered.get("content-type") == "application/problem+json" else ""

    def log_in(self, url: str) -> None:
        status, headers, _ = self.ask("POST", "/login", {"link": url.partition("#")[2]})
        assert status == 204
        assert headers["set-cookie"].endswith("; HttpOnly; SameSite=Strict")
        self.keep_session(headers)

    def keep_session(self, headers: dict[str, str]) -> None:
        """Keep the two secrets from the response to a login."""
        self.cookie = headers["set-cookie"].partition(";")[0]
        self.key = headers[SESSION_KEY_HEADER]


def connects(address: str) -> bool:
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), 1):
        return True


def link(node: Any) -> str:
    answer = node.ask("POST", "/v1/web/links")
    assert answer.status == 200, answer
    assert answer.json["expires_seconds"] == limit("web_link_seconds")
    return str(answer.json["url"])
