"""A drill with unauthorised clients on the web port."""

import contextlib
import http.client
import json
import socket
from typing import Any

from scripts.cluster.client import Answer, Client
from scripts.cluster.nodes import Node
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.local_users import as_nobody, node_with_groups
from scripts.drills.machine import Requirement
from store.limits import limit


def _visit(node: Node, path: str, body: Any = None, **headers: str) -> Answer:
    """Send a request as the web page would: a POST if there is a body, and otherwise a GET."""
    sent = {"origin": f"http://127.0.0.1:{node.web_port}", "content-type": "application/json", **headers}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.web_port, timeout=DRILL_WAIT_SECONDS)) as page:
        page.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body), sent)
        response = page.getresponse()
        return Answer(response.status, {name.lower(): value for name, value in response.getheaders()}, response.read())


def _link(node: Node) -> dict[str, str]:
    with contextlib.closing(Client(node.socket, DRILL_WAIT_SECONDS)) as client:
        return {"link": client.ask("POST", "/v1/web/links").json["url"].partition("#")[2]}


def _log_in(node: Node, link: dict[str, str]) -> dict[str, str]:
    """Return the headers with the two secrets of a new session."""
    headers = _visit(node, "/login", link).headers
    return {"cookie": headers["set-cookie"].partition(";")[0], "pathmesh-session-key": headers["pathmesh-session-key"]}


@drill(17, "the web port rejects or limits clients without a valid login", need=Requirement.ROOT, long=True)
def web_strangers(rig: DrillHarness) -> str:
    node, readers, _ = node_with_groups(rig)
    for _ in range(35):
        session = _log_in(node, _link(node))
    session_count = len(node.get("/v1/web/sessions")["sessions"])
    assert session_count <= limit("web_sessions"), f"{session_count} logins are kept"
    with as_nobody(readers):
        link = _link(node)
    statuses = {
        "no login": _visit(node, "/v1/status").status,
        "only the cookie": _visit(node, "/v1/status", cookie=session["cookie"]).status,
        "reader writes": _visit(node, "/v1/members/tokens", {}, **_log_in(node, link)).status,
        "link twice": _visit(node, "/login", link).status,
        "wrong Host": _visit(node, "/v1/status", host="other.invalid", **session).status,
        "wrong Origin": _visit(node, "/v1/members/tokens", {}, origin="http://other.invalid", **session).status,
    }
    assert all(400 <= status < 500 for status in statuses.values()), statuses
    with rig.timed_recovery(), contextlib.ExitStack() as stack:
        silent = [stack.enter_context(socket.create_connection(("127.0.0.1", node.web_port), DRILL_WAIT_SECONDS)) for _ in range(30)]
        silent[-1].sendall(b"GET / HT")
        assert _visit(node, "/v1/members/tokens", {}, **session).status == 200, "anonymous clients lock out a user"
        for connection in silent:
            with contextlib.suppress(ConnectionError), connection.makefile("rb") as stream:
                stream.read()
    summary = ", ".join(f"{name}: {status}" for name, status in statuses.items())
    return f"{summary}; {session_count} of 35 logins kept; a user got past {len(silent)} silent or slow ones, which were closed"
