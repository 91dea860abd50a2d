"""`web.public_url`: its validation, the requests that it admits, and the connections of a proxy."""

import contextlib
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.settings.file import load_settings
from agent.base.settings.value_types import HttpsOrigin
from agent.base.statedir.bootstrap import init_cluster
from agent.reports.own_node.offline_doctor import check_offline
from agent.web.headers import check_origin
from scripts.cluster.nodes import wait_for
from scripts.cluster.ports import free_ports
from store.errors import PathmeshError
from store.limits import limit
from tests.agent.web.client import Browser, connects, link
from tests.support.nodes import LiveNode, make_settings

HOST = "san.example"
PUBLIC = f"https://{HOST}"
PROXIED = {"host": HOST, "origin": PUBLIC}
FORWARDED = {"forwarded": f"host={HOST};proto=https", "x_forwarded_host": HOST, "x_forwarded_proto": "https", "x_forwarded_user": "root"}


@pytest.mark.parametrize(
    ("written", "origin"),
    [
        ("HTTPS://SAN.Example:443/", PUBLIC),
        ("https://n1:08443", "https://n1:8443"),
        ("https://192.0.2.11:80", "https://192.0.2.11:80"),
        ("https://[2001:DB8:0:0::0443]:443", "https://[2001:db8::443]"),
        ("https://xn--bcher-kva.example", "https://xn--bcher-kva.example"),
    ],
)
def test_the_setting_is_converted_to_the_origin_that_browsers_send(written: str, origin: str) -> None:
    assert HttpsOrigin().parse(written) == origin
    check_origin("POST", {"host": origin.removeprefix("https://"), "origin": origin}, origin)


@pytest.mark.parametrize(
    "written",
    [
        *("", HOST, f"http://{HOST}", "https://", f"{PUBLIC}/san", f"{PUBLIC}?a", f"{PUBLIC}#a", f"{PUBLIC}:0", f"{PUBLIC}:65536"),
        *(f"{PUBLIC}:", f"{PUBLIC}.", f"{PUBLIC} ", f"https://me:hunter2@{HOST}", "https://*.example", "https://a..b", "https://-a.b"),
        *("https://bücher.example", "https://10.1", "https://a.0x1", "https://0.0.0.0", "https://[::]", "https://::1", "https://[1:2]"),
        *("https://[fe80::1%eth0]", "https://[::ffff:c000:20b]"),
    ],
)
def test_anything_but_an_https_origin_is_rejected(tmp_path: Path, written: str) -> None:
    file = tmp_path / "pathmesh.toml"
    file.write_text(f'[web]\npublic_url = "{written}"\n')
    with pytest.raises(PathmeshError, match=r'web\.public_url: .* expected "https://HOST"') as caught:
        load_settings(file)
    assert "hunter2" not in caught.value.message


def test_without_a_listener_the_agent_starts_and_the_doctor_warns(tmp_path: Path) -> None:
    settings = make_settings(tmp_path, web={"public_url": PUBLIC})
    init_cluster(settings, "n1", "san")
    assert [finding.code for finding in check_offline(settings.source)] == ["setting-ignored"]
    with LiveNode(settings) as running:
        doctor = running.get("/v1/doctor")
    advice, *_ = doctor["recommendations"]
    assert (advice["code"], advice["severity"]) == ("setting-ignored", "warning")
    assert advice["message"].startswith("web.public_url has no effect") and "`listen = " in advice["hint"]
    assert "setting-ignored" not in [finding["code"] for finding in doctor["findings"]]  # a finding would change the exit status


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    settings = make_settings(tmp_path_factory.mktemp("web"), web={"listen": f"127.0.0.1:{free_ports(1)[0]}", "public_url": PUBLIC})
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as running:
        wait_for("the page is served", lambda: connects(settings.web.listen))
        yield running


@pytest.fixture
def client(node: Any) -> Browser:
    return Browser(node.settings.web.listen)


@pytest.mark.parametrize(
    ("host", "origin", "code"),
    [
        *((host, PUBLIC, "no-session") for host in (HOST, HOST.upper(), f"{HOST}:443")),
        *((host, PUBLIC, "wrong-host") for host in (f"{HOST}:8443", f"{HOST}:443:443", f"a.{HOST}", f"{HOST}.org", "")),
        *((HOST, origin, "wrong-origin") for origin in (f"http://{HOST}", f"{PUBLIC}:8006", "http://localhost", "null", None)),
        ("localhost", PUBLIC, "wrong-origin"),
        ("localhost", "http://localhost", "no-session"),
    ],
)
def test_only_that_origin_is_added_and_forwarded_headers_grant_nothing(client: Browser, host: str, origin: str | None, code: str) -> None:
    assert client.code("POST", "/logout", host=host, origin=origin)[1] == code
    assert client.code("POST", "/logout", host=host, origin=origin, **FORWARDED)[1] == code


def test_a_proxy_that_rewrites_the_host_is_explained(client: Browser) -> None:
    assert b"pass the Host header unchanged" in client.ask("POST", "/login", origin=PUBLIC)[2]


def test_the_public_cookie_is_secure(node: Any, client: Browser) -> None:
    page, _, secret = link(node).partition("#")
    assert page == f"{PUBLIC}/login"
    headers = client.ask("POST", "/login", {"link": secret}, **PROXIED)[1]
    cookie = headers["set-cookie"]
    assert cookie.startswith("__Host-pathmesh-") and "; Secure;" in cookie
    client.keep_session(headers)
    assert client.code("GET", "/v1/whoami", **PROXIED) == (200, "")
    assert client.code("GET", "/v1/whoami", cookie=client.cookie.removeprefix("__Host-"), **PROXIED) == (401, "no-session")
    removal = client.ask("POST", "/logout", **PROXIED)[1]["set-cookie"]
    assert removal.startswith("__Host-pathmesh-") and "; Max-Age=0; Secure;" in removal


def test_the_loopback_still_works_without_tls(node: Any, client: Browser) -> None:
    page, _, secret = node.ask("POST", "/v1/web/links").json["local_url"].partition("#")
    assert page == f"http://{client.address}/login"
    headers = client.ask("POST", "/login", {"link": secret}, **FORWARDED)[1]
    assert "Secure" not in headers["set-cookie"]
    client.keep_session(headers)
    assert client.code("GET", "/v1/whoami") == (200, "")


def test_simultaneous_connections_of_a_proxy_do_not_evict_each_other(client: Browser) -> None:
    address = ("127.0.0.1", int(client.address.rpartition(":")[2]))
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(socket.create_connection(address, 10)) for _ in range(4 * limit("web_strangers"))]
        for connection in reversed(connections):  # the first response shows that all connections have been accepted
            connection.sendall(f"HEAD /login HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
            assert connection.recv(4096).startswith(b"HTTP/1.1 200")
