"""The handler of an SMTP server and a webhook server, which record the alerts that they receive."""

import email
import email.policy
import json
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from scripts.cluster.ports import free_ports


class Mailbox:
    def __init__(self) -> None:
        [self.port] = free_ports(1)
        self.address = f"127.0.0.1:{self.port}"
        self.got: list[Any] = []
        self.greetings: list[str] = []
        self.answer = "250 OK"

    async def handle_DATA(self, _server: Any, session: Any, envelope: Any) -> str:
        self.greetings.append(session.host_name)
        self.got.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return self.answer


class Hook(HTTPServer):
    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__(("127.0.0.1", 0), _HookHandler)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"http{'s' if tls else ''}://me:s3cret@127.0.0.1:{self.server_port}/s3cret?a=1"
        self.got: list[Any] = []
        self.status = 204


class _HookHandler(BaseHTTPRequestHandler):
    server: Hook

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        authorized = (self.path, self.headers["Authorization"]) == ("/s3cret?a=1", "Basic bWU6czNjcmV0")
        self.server.got.append(body)
        self.send_response_only(self.server.status if authorized else 401, self.path)
        self.end_headers()
