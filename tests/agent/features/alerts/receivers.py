"""Receivers of chat alerts on loopback: a real ntfy server, and mocks of other services. Each mock names its sources."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from email.message import Message
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlsplit

import pytest

from agent.features.alerts.notify import client
from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports

URLS = {
    "slack": "https://hooks.slack.com/services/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",
    "discord": "https://discord.com/api/webhooks/123456789012345678/s3crets3crets3crets3cret",
    "teams": (
        "https://default01.23.environment.api.powerplatform.com:443/powerautomate/automations/direct/cu/08/workflows/s3cretworkflow"
        "/triggers/manual/paths/invoke?api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=s3cretsignature"
    ),
    "teams-connector": "msteams://team/s3cret01-0000@s3cret02-0000/abcdef0123456789abcdef0123456789/s3cret03-0000",
}
"""Use these only with a redirected worker, which sends their requests to the mocks."""

_TEAMS_MAX_BYTES = 28_000
_REDIRECT = """
import runpy, sys
from urllib.parse import urlsplit
from requests.adapters import HTTPAdapter

def loopback_only(event, arguments):
    if event == "socket.getaddrinfo" and arguments[0] != "127.0.0.1" or event == "socket.connect" and arguments[1][0] != "127.0.0.1":
        raise SystemExit("a test must not leave the loopback")

def redirected(adapter, request, send=HTTPAdapter.send, **options):
    url = urlsplit(request.url)
    if url.hostname != "127.0.0.1":
        request.url = f"http://127.0.0.1:{sys.argv[2]}/{url.hostname}{url.path}?{url.query}"
    return send(adapter, request, **options)

sys.path[:0] = sys.argv[3:]
sys.addaudithook(loopback_only)
HTTPAdapter.send = redirected
"""
_RUN_WORKER = """
runpy.run_path(sys.argv[1], run_name="__main__")
"""
_FORK_WORKERS = """
import os, signal, socket
import apprise

apprise.Apprise.instantiate("json://127.0.0.1")  # this loads all services
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
listener = socket.socket(fileno=os.dup(0))
listener.settimeout(3600)  # in case the tests are killed
while (connection := listener.accept()[0]) and os.fork():
    connection.close()
port, streams, _, _ = socket.recv_fds(connection, 16, 3)
sys.argv[2] = port.decode()
for number, stream in enumerate(streams):
    os.dup2(stream, number)
"""
_EXIT = """
sys.stdout.flush()
os._exit(0)
"""
_ASK_FOR_FORK = """
import socket, sys

with socket.socket(socket.AF_UNIX) as server:
    server.connect(sys.argv[1])
    socket.send_fds(server, [sys.argv[2].encode()], [0, 1, 2])
    server.recv(1)  # until the worker has exited
"""
_WORKER = client.__file__.replace("client.py", "worker.py")


def redirected_worker(python: str, port: int, *import_paths: str) -> tuple[str, ...]:
    """Return a command for the real worker that sends every request to the mocks on this port and cannot reach another host."""
    return (python, "-I", "-c", _REDIRECT + _RUN_WORKER, _WORKER, str(port), *import_paths)


class ForkedWorkers(contextlib.ExitStack):
    """Redirected workers that are forked from a process which has loaded Apprise. A new process needs a second for that."""

    def __init__(self) -> None:
        super().__init__()
        self._addresses: dict[tuple[str, ...], str] = {}

    def command(self, python: str, port: int, *import_paths: str) -> tuple[str, ...]:
        """Return the equivalent of `redirected_worker`."""
        version = (python, *import_paths)
        if version not in self._addresses:
            self._addresses[version] = self._start_server(*version)
        return (sys.executable, "-I", "-S", "-c", _ASK_FOR_FORK, self._addresses[version], str(port))

    def _start_server(self, python: str, *import_paths: str) -> str:
        address = f"{self.enter_context(tempfile.TemporaryDirectory())}/workers"
        script = _REDIRECT + _FORK_WORKERS + _RUN_WORKER + _EXIT
        with socket.create_server(address, family=socket.AF_UNIX) as listener:
            server = self.enter_context(subprocess.Popen([python, "-I", "-c", script, _WORKER, "", *import_paths], stdin=listener))
        self.callback(server.kill)
        return address


MENTIONS = {
    "slack": r"<[!@#]",
    "discord": r"@everyone|@here|<[@#]",
    "teams": r"<at>",
    "teams-connector": r"<at>",
}
"""The start of a mention in each service. Gotify has no mentions."""


class _Request(NamedTuple):
    body: Any
    query: dict[str, str]
    headers: Message


class _Response(NamedTuple):
    """The status and body of a response, and the message that a reader sees afterwards, if any."""

    status: int
    text: str = ""
    shown: str = ""


def _slack(request: _Request) -> _Response:
    """Mock an incoming webhook of Slack.

    Sources: the entries "Improving error conditions for Incoming Webhooks" and "Truncating really long messages" in the changelog on
    api.slack.com. A long text is cut, not refused. The route, the attachment fields and the reply `ok` follow Apprise.
    """
    body = request.body
    texts = [body.get("text"), *(item.get(key) for item in body.get("attachments", ()) for key in ("title", "text"))]
    if body.get("channel") == "#unavailable":  # lets a test make one recipient fail
        return _Response(503, "try again later")
    if not any(texts):
        return _Response(400, "invalid_payload")
    return _Response(200, "ok", "\n".join(text[:40_000] for text in texts if text))


def _discord(request: _Request) -> _Response:
    """Mock a webhook of Discord, for messages without embeds or files.

    Source: "Execute Webhook" in docs/resources/webhook.mdx of discord/discord-api-docs. Only `wait` in the query string makes Discord
    confirm a message. The status and text of the refusal are assumed.
    """
    content = request.body.get("content") or ""
    if not 1 <= len(content) <= 2000:
        return _Response(400, "content must have 1 to 2000 characters")
    return _Response(200, json.dumps({"content": content}), content) if request.query.get("wait") == "true" else _Response(204, "", content)


def _teams(request: _Request) -> _Response:
    """Mock a workflow of Teams that posts the cards that it receives.

    Sources: "Create and send messages" (connectors-using.md in MicrosoftDocs/msteams-docs) for the envelope of a card, and the reference
    of the Teams connector on learn.microsoft.com for the size at which the posting step fails. The route follows Apprise. It is assumed
    that the workflow returns 202 before that step, so that an unusable message is lost without an error.
    """
    body = request.body
    if body.get("type") != "message" or len(json.dumps(body)) > _TEAMS_MAX_BYTES:
        return _Response(202)
    cards = [item["content"] for item in body.get("attachments", ()) if item["contentType"] == "application/vnd.microsoft.card.adaptive"]
    blocks = [block for card in cards if card["type"] == "AdaptiveCard" for block in card["body"]]
    return _Response(202, "", "\n".join(block["text"] for block in blocks if block["type"] == "TextBlock"))


def _teams_connector(request: _Request) -> _Response:
    """Mock an Office 365 connector of Teams, for message cards and plain text.

    Source: "Create and send messages" (connectors-using.md in MicrosoftDocs/msteams-docs). Success is the reply `1`, and a connector
    reports throttling only in the body. It is assumed that it reports a message above the workflows' size limit in the same way. The
    route follows Apprise, and the refusal is the one reported in OfficeDev/outlook-dev-docs.
    """
    body = request.body
    if not (body.get("summary") or body.get("text")):
        return _Response(400, "Summary or Text is required.")
    if len(json.dumps(body)) > _TEAMS_MAX_BYTES:
        return _connector_error(413)
    texts = [body.get("text"), *(section.get(key) for section in body.get("sections", ()) for key in ("activityTitle", "text"))]
    return _Response(200, "1", "\n".join(filter(None, texts)))


def _connector_error(status: int) -> _Response:
    return _Response(200, f"Microsoft Teams endpoint returned HTTP error {status}")


def _gotify(request: _Request) -> _Response:
    """Mock a Gotify server whose only application has the token `s3cret`.

    Sources: api/message.go, model/message.go and auth/authentication.go of gotify/server. They set no size limit.
    """
    bearer = request.headers.get("Authorization", "").partition("Bearer ")[2]
    if (request.query.get("token") or request.headers["X-Gotify-Key"] or bearer) != "s3cret":
        return _Response(401, "unknown token")
    body = request.body
    if not body.get("message") or not isinstance(body.get("priority", 0), int):
        return _Response(400, "message is required, and priority must be an integer")
    return _Response(200, json.dumps({"id": 1, "appid": 1, **body}), f"{body.get('title', '')}\n{body['message']}")


def _small(request: _Request) -> _Response:
    """Mock a plain webhook that accepts less than 4,096 bytes."""
    if len(json.dumps(request.body, ensure_ascii=False, separators=(",", ":")).encode()) >= 4096:
        return _Response(400, "too large")
    return _Response(200, "", request.body["text"])


_ROUTES = {
    r"/hooks\.slack\.com/services/\w+/\w+/\w+": ("slack", _slack),
    r"/discord\.com/api/webhooks/\d+/[\w-]+": ("discord", _discord),
    r"/[\w.]+\.powerplatform\.com/powerautomate/automations/direct/cu/08/workflows/\w+/triggers/manual/paths/invoke": ("teams", _teams),
    r"/team\.webhook\.office\.com/webhookb2/[^/]+/IncomingWebhook/.+": ("teams-connector", _teams_connector),
    r"/message": ("gotify", _gotify),
    r"/small": ("small", _small),
}


class Services(ThreadingHTTPServer):
    """The mocks. `shown` has the messages that a reader would see, by service. Set `connector_throttled` to exceed its rate limit."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.shown: dict[str, list[str]] = {}
        self.connector_throttled = False


class _Handler(BaseHTTPRequestHandler):
    server: Services

    def do_POST(self) -> None:
        url = urlsplit(self.path)
        request = _Request(json.loads(self.rfile.read(int(self.headers["Content-Length"]))), dict(parse_qsl(url.query)), self.headers)
        response = _Response(404, f"Cannot POST {self.path}")
        for route, (name, mock) in _ROUTES.items():
            if re.fullmatch(route, url.path):
                response = _connector_error(429) if mock is _teams_connector and self.server.connector_throttled else mock(request)
                if response.shown:
                    self.server.shown.setdefault(name, []).append(response.shown)
        self.send_response_only(response.status)
        self.end_headers()
        self.wfile.write(response.text.encode())


@contextlib.contextmanager
def mock_services() -> Iterator[Services]:
    with Services() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server
        finally:
            server.shutdown()


class Ntfy:
    def __init__(self, port: int) -> None:
        self.address = f"127.0.0.1:{port}"

    def messages(self, topic: str) -> list[dict[str, Any]]:
        with contextlib.closing(HTTPConnection(self.address, timeout=patient(30))) as connection:
            connection.request("GET", f"/{topic}/json?poll=1")
            return [json.loads(line) for line in connection.getresponse().read().splitlines()]

    def is_up(self) -> bool:
        with contextlib.suppress(OSError):
            return self.messages("unused") == []
        return False


@contextlib.contextmanager
def ntfy_server(directory: Path) -> Iterator[Ntfy]:
    """Run ntfy with its default limits and without an upstream server. `.ci/run` sets PATHMESH_NTFY if it could install ntfy."""
    program = os.environ.get("PATHMESH_NTFY") or shutil.which("ntfy")
    if not program:
        pytest.skip("ntfy is not installed")
    server, config = Ntfy(*free_ports(1)), directory / "ntfy.yml"
    config.write_text(f'listen-http: "{server.address}"\nlog-level: error\n')
    with subprocess.Popen([program, "serve", "--config", config], env={}) as process:
        try:
            wait_for("ntfy listens", server.is_up)
            yield server
        finally:
            process.kill()
