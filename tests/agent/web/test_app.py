"""The web port: login, the routes that need a session, and the user that a session acts for."""

import contextlib
import grp
import json
import os
import pwd
import socket
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from agent.api.app import OPERATIONS
from agent.api.errors import with_own_node
from agent.api.operations import monitoring
from agent.api.routes import Access
from agent.base.access.clients import Client
from agent.base.statedir.bootstrap import init_cluster
from agent.web.headers import SECURITY_HEADERS
from scripts.cluster.nodes import wait_for
from scripts.cluster.ports import free_ports
from store.codes.advice import Advice
from store.errors import PathmeshError
from store.limits import limit
from tests.agent.web.client import Browser, connects, link
from tests.support.nodes import LiveNode, make_settings

A = "3624a9370e92ace0b12e941bf000cb4d5"
ADMINS = 1
"""A group that exists on every host and that `STRANGER` is not a member of."""
STRANGER = next(user.pw_uid for user in pwd.getpwall() if user.pw_uid not in (0, os.geteuid()) and user.pw_gid != ADMINS)
"""A local user who is neither root nor the user that runs the agent."""


@pytest.fixture(scope="module")
def web_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """Run a node that serves the web page."""
    settings = make_settings(
        tmp_path_factory.mktemp("web"), web={"listen": f"127.0.0.1:{free_ports(1)[0]}"}, api={"admin_group": grp.getgrgid(ADMINS).gr_name}
    )
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        wait_for("the page is served", lambda: connects(settings.web.listen))
        yield node


@contextlib.contextmanager
def event_stream(browser: Browser) -> Iterator[socket.socket]:
    """Open a connection to the event stream."""
    host, _, port = browser.address.rpartition(":")
    with socket.create_connection((host, int(port)), 10) as stream:
        head = f"GET /v1/events HTTP/1.1\r\nHost: {browser.address}\r\nAccept: text/event-stream\r\nCookie: {browser.cookie}\r\n"
        head += f"Pathmesh-Session-Key: {browser.key}\r\n\r\n"
        stream.sendall(head.encode())
        assert b"200 OK" in stream.recv(4096)
        yield stream


def wait_until_closed(stream: socket.socket) -> None:
    """Read until the server closes the connection."""
    with contextlib.suppress(ConnectionResetError, BrokenPipeError):
        while stream.recv(65536):
            pass


@pytest.fixture
def stranger(web_node: Any) -> Browser:
    return Browser(web_node.settings.web.listen)


@pytest.fixture
def browser(web_node: Any) -> Browser:
    found = Browser(web_node.settings.web.listen)
    found.log_in(link(web_node))
    return found


def test_nothing_is_answered_without_a_session(stranger: Browser) -> None:
    for operation in OPERATIONS:
        assert stranger.code(operation.method, operation.path) == (401, "no-session"), operation
    assert stranger.code("GET", "/v1/no-such") == stranger.code("GET", "/static/../app.py") == (401, "no-session")
    status, headers, _ = stranger.ask("GET", "/")
    assert status == 303 and headers["location"] == "/login"


def test_neither_secret_opens_the_session_alone(browser: Browser, stranger: Browser, web_node: Any) -> None:
    other = Browser(browser.address)
    other.log_in(link(web_node))
    routes = [*((operation.method, operation.path) for operation in OPERATIONS), ("POST", "/logout"), ("GET", "/static/../v1/status")]
    for method, path in routes:
        assert stranger.code(method, path, cookie=browser.cookie) == (401, "no-session"), path
    for key in ("", other.key, browser.cookie.partition("=")[2], "\xff"):
        assert browser.code("GET", "/v1/status", pathmesh_session_key=key) == (401, "no-session")
    assert browser.code("GET", "/v1/status", cookie=None) == (401, "no-session")
    status, headers, body = stranger.ask("GET", "/", cookie=browser.cookie)
    assert status == 200 and browser.key not in f"{headers}{body!r}", "a reload has only the cookie"
    assert browser.code("GET", "/v1/status") == (200, "")


def test_the_login_page_and_static_files_are_public(stranger: Browser) -> None:
    for path, media_type in (("/login", "text/html"), ("/static/main.js", "text/javascript"), ("/static/style.css", "text/css")):
        status, headers, body = stranger.ask("GET", path)
        assert status == 200 and headers["content-type"].startswith(media_type) and body
        status, again, body = stranger.ask("GET", path, if_none_match=headers["etag"])
        assert status == 304 and not body and again["etag"] == headers["etag"]
    assert stranger.ask("HEAD", "/login")[0] == 200
    assert stranger.code("POST", "/static/main.js") == (401, "no-session")


def test_a_session_acts_as_the_user_who_requested_the_link(browser: Browser, web_node: Any) -> None:
    status, headers, _ = browser.ask("GET", "/v1/config")
    assert status == 200
    status, _, written = browser.ask("POST", "/v1/config/wwids", {"wwid": A}, if_match=headers["etag"])
    assert status == 200, written
    web_node.clear()
    me = json.loads(browser.ask("GET", "/v1/whoami")[2])
    own = web_node.get("/v1/whoami")
    assert me["uid"] == own["uid"] and me["may_write"] and len(me["session"]) == 8 and own["session"] is None
    assert {k: v for k, v in me.items() if k != "session"} == {k: v for k, v in own.items() if k != "session"}
    assert browser.ask("GET", "/")[0] == 200


@pytest.mark.parametrize("error", [PathmeshError("it failed", hint="Run `pathmesh doctor`"), RuntimeError("a bug")])
def test_an_error_names_the_node_of_its_command_only_for_the_page(
    browser: Browser, web_node: Any, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    async def fail(*_: object) -> None:
        raise error

    monkeypatch.setattr(monitoring, "look_up_problem", fail)
    problem = json.loads(browser.ask("GET", "/v1/problems/0a")[2])
    assert problem["hint"].endswith("` (on n1)") and [step["nodes"] for step in problem["steps"]] == [["n1"]]
    assert web_node.ask("GET", "/v1/problems/0a").json["hint"].endswith("`")


@pytest.mark.parametrize("place", ["on n2", "on NODE", "<place:on that node>", "<fixed:on each node>"])
def test_a_command_of_an_error_keeps_its_own_place(place: str) -> None:
    advice = Advice.of(f"Run `pathmesh doctor` {place}")
    assert with_own_node(advice, "n1", ["n1", "n2"]) == advice


def acting_for(node: Any, uid: int, *groups: int) -> Browser:
    """Return a browser with a session of this user, who was in these groups when the link was requested."""
    browser = Browser(node.settings.web.listen)
    browser.log_in(node.call(lambda: node.node.logins.issue_link(Client(4242, uid, frozenset(groups)))))
    return browser


def may_write(browser: Browser) -> bool:
    """Return whether a session may write, and assert that `/v1/whoami` agrees with an actual attempt."""
    reported = json.loads(browser.ask("GET", "/v1/whoami")[2])["may_write"]
    code = browser.code("POST", "/v1/members/tokens", {"uses": 0})
    assert code == ((422, "bad-token-uses") if reported else (403, "forbidden")), code
    return bool(reported)


def test_a_session_of_a_reader_is_read_only(web_node: Any) -> None:
    reader = acting_for(web_node, STRANGER, STRANGER)
    assert reader.ask("GET", "/v1/status")[0] == 200 and not may_write(reader)
    for operation in OPERATIONS:
        if operation.access is Access.WRITE:
            assert reader.code(operation.method, operation.path.replace(":path}", "}")) == (403, "forbidden"), operation


def test_a_session_loses_the_rights_that_its_user_loses(web_node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """A group counts only if the user was a member both when the link was requested and at the time of the write."""
    monkeypatch.setattr("agent.base.access.name_service.LOOKUP_CACHE_SECONDS", 0)
    groups = {pwd.getpwuid(STRANGER).pw_name: [STRANGER, ADMINS]}
    monkeypatch.setattr(os, "getgrouplist", lambda name, primary: groups.get(name, [primary]))
    member, late = acting_for(web_node, STRANGER, ADMINS), acting_for(web_node, STRANGER, STRANGER)
    assert may_write(member) and not may_write(late)
    groups.clear()
    assert not may_write(member)
    assert member.ask("GET", "/v1/status")[0] == 200, "it may still read"


def test_the_session_of_a_user_who_is_removed_from_the_group_ends(web_node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    readers = 4_000_002
    members = [pwd.getpwuid(STRANGER).pw_name]
    monkeypatch.setattr("agent.base.access.name_service.LOOKUP_CACHE_SECONDS", 0)
    monkeypatch.setattr("agent.base.access.reader_check.CHECK_SECONDS", 0.05)
    monkeypatch.setattr(grp, "getgrnam", lambda name: grp.struct_group((name, "", readers, members)))
    browser = acting_for(web_node, STRANGER, readers)
    with event_stream(browser) as stream:
        members.clear()
        wait_for("the session has ended", lambda: browser.code("GET", "/v1/status") == (401, "no-session"))
        wait_until_closed(stream)


def test_a_deleted_user_may_not_write(web_node: Any) -> None:
    for uid in (STRANGER, 4_000_000_000):
        assert not may_write(acting_for(web_node, uid, ADMINS)), "neither is in that group"
    for uid in (0, os.geteuid()):
        assert may_write(acting_for(web_node, uid)), "no group is needed"


def test_a_link_works_once(stranger: Browser, web_node: Any) -> None:
    url = link(web_node)
    assert url.startswith(f"http://{stranger.address}/login#")
    secret = {"link": url.partition("#")[2]}
    assert stranger.ask("POST", "/login", secret)[0] == 204
    assert stranger.code("POST", "/login", secret) == (403, "link-used")
    assert stranger.code("POST", "/login", {"link": "x"}) == (403, "link-unknown")


@pytest.mark.parametrize("body", [None, {}, {"link": 1}, {"link": ""}, {"link": "x" * 100}, {"link": "x", "more": 1}])
def test_a_malformed_login_is_refused(stranger: Browser, body: Any) -> None:
    assert stranger.code("POST", "/login", body) == (400, "malformed")
    assert stranger.code("POST", "/login", {"link": "x" * 5000})[0] == 413


def test_a_session_cannot_create_links(browser: Browser) -> None:
    assert browser.code("POST", "/v1/web/links") == (403, "forbidden")


def test_other_origins_and_other_hosts_get_nothing(browser: Browser, web_node: Any) -> None:
    for origin in (None, "null", "http://evil.example", "http://127.0.0.1:1"):
        for path in ("/v1/apply", "/login", "/logout"):
            assert browser.code("POST", path, origin=origin) == (403, "wrong-origin")
    for path in ("/", "/login", "/v1/status", "/static/main.js"):
        assert browser.code("GET", path, host="evil.example") == (421, "wrong-host")
    assert browser.code("GET", "/v1/status", sec_fetch_site="same-site", sec_fetch_mode="cors") == (403, "wrong-origin")
    assert browser.ask("GET", "/v1/status")[0] == 200


def test_logging_out_ends_the_session_and_its_streams(browser: Browser, web_node: Any) -> None:
    with event_stream(browser) as stream:
        wait_for("the stream is open", lambda: web_node.node.events.streams == 1)
        other = Browser(browser.address)
        other.log_in(link(web_node))
        status, headers, _ = browser.ask("POST", "/logout")
        assert status == 204 and "Max-Age=0" in headers["set-cookie"]
        wait_until_closed(stream)
    wait_for("the stream is closed", lambda: web_node.node.events.streams == 0)
    assert browser.code("GET", "/v1/status") == browser.code("POST", "/logout") == (401, "no-session")
    assert other.ask("GET", "/v1/status")[0] == 200


def test_a_session_expires_in_the_middle_of_a_response(browser: Browser, web_node: Any) -> None:
    web = web_node.node.logins
    session = web.sessions()[-1]

    async def soon() -> None:
        for timeout in web._request_timeouts[session.id]:
            timeout.reschedule(web_node._loop.time() + 0.05)

    with event_stream(browser) as stream:
        web_node.run(soon())
        wait_until_closed(stream)
    wait_for("all streams are closed", lambda: web_node.node.events.streams == 0)


def test_every_response_has_the_security_headers(browser: Browser, stranger: Browser) -> None:
    for who, path in ((browser, "/"), (browser, "/v1/status"), (stranger, "/login"), (stranger, "/v1/x"), (stranger, "/static/main.js")):
        _, headers, _ = who.ask("GET", path)
        assert all(headers[name.decode()] == value.decode() for name, value in SECURITY_HEADERS), path
        assert headers["cache-control"] in ("no-store", "no-cache")
    assert stranger.ask("GET", "/", host="evil.example")[1]["content-security-policy"]


def test_duplicate_cookies_are_ignored(browser: Browser) -> None:
    browser.cookie += f"; {browser.cookie}x"
    assert browser.code("GET", "/v1/status") == (401, "no-session")


def test_sessions_are_listed_and_ended_on_the_node(web_node: Any) -> None:
    web_node.ask("DELETE", "/v1/web/sessions")
    before = time.time()
    browsers = [acting_for(web_node, uid, ADMINS) for uid in (0, STRANGER, 4_000_000_000)]
    unused = link(web_node)
    listed = web_node.get("/v1/web/sessions")["sessions"]
    assert [(each["uid"], each["user"]) for each in listed] == [
        (0, "root"),
        (STRANGER, pwd.getpwuid(STRANGER).pw_name),
        (4_000_000_000, "4000000000"),
    ]
    assert set(listed[0]) == {"label", "uid", "user", "began", "expires"}
    assert all(before - 1 < _seconds(each["began"]) == _seconds(each["expires"]) - limit("web_session_seconds") for each in listed)
    assert [json.loads(each.ask("GET", "/v1/whoami")[2])["session"] for each in browsers] == [each["label"] for each in listed]
    for method, path in (("GET", ""), ("DELETE", ""), ("DELETE", f"/{listed[0]['label']}"), ("DELETE", "/x")):
        assert browsers[0].code(method, f"/v1/web/sessions{path}") == (403, "forbidden")

    with event_stream(browsers[1]) as stream:
        answer = web_node.ask("DELETE", f"/v1/web/sessions/{listed[1]['label']}")
        assert answer.status == 200 and answer.json == {"ended": [listed[1]]}
        wait_until_closed(stream)
    assert browsers[1].code("GET", "/v1/status") == (401, "no-session")
    assert web_node.get("/v1/web/sessions")["sessions"] == [listed[0], listed[2]]
    for label in (listed[1]["label"], "no-such"):
        assert web_node.ask("DELETE", f"/v1/web/sessions/{label}").json["code"] == "not-found"

    with event_stream(browsers[0]) as stream:
        assert web_node.ask("DELETE", "/v1/web/sessions").json == {"ended": [listed[0], listed[2]]}
        wait_until_closed(stream)
    assert {browser.code("GET", "/v1/status") for browser in browsers} == {(401, "no-session")}
    assert browsers[0].code("POST", "/login", {"link": unused.partition("#")[2]}) == (403, "link-unknown")
    assert web_node.ask("DELETE", "/v1/web/sessions").json == {"ended": []} and web_node.get("/v1/web/sessions") == {"sessions": []}


def _seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def test_no_session_outlives_the_agent(tmp_path: Path) -> None:
    """A process that binds the port while the agent is down can collect the cookies of open pages."""
    settings = make_settings(tmp_path, web={"listen": f"127.0.0.1:{free_ports(1)[0]}"})
    init_cluster(settings, "n1", "san")
    browser = Browser(settings.web.listen)
    with LiveNode(settings) as node:
        wait_for("the page is served", lambda: connects(settings.web.listen))
        browser.log_in(link(node))
        unused = link(node)
    with LiveNode(settings) as node:
        wait_for("the page is served", lambda: connects(settings.web.listen))
        assert browser.code("GET", "/v1/status") == (401, "no-session")
        assert browser.code("POST", "/login", {"link": unused.partition("#")[2]}) == (403, "link-unknown")
        browser.log_in(link(node))
        assert browser.ask("GET", "/v1/status")[0] == 200
