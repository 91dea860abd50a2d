"""Binding the web port when it is already in use, and on an IPv6 address."""

import socket
from pathlib import Path

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from scripts.cluster.ports import free_ports
from tests.support.nodes import LiveNode, make_settings


def test_a_port_in_use_is_reported_and_retried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.web.serving.BIND_RETRY_SECONDS", 0.05)
    port = free_ports(1)[0]
    settings = make_settings(tmp_path, web={"listen": f"127.0.0.1:{port}"})
    init_cluster(settings, "n1", "san")
    with socket.create_server(("127.0.0.1", port)) as busy, LiveNode(settings) as node:
        wait_for("the error is reported", lambda: node.node.logins.server_error)
        problems = {p["code"]: p for p in node.get("/v1/status")["config"]["problems"]}
        assert str(port) in problems["web-failed"]["message"] and problems["web-failed"]["hint"]
        assert node.ask("POST", "/v1/web/links").json["code"] == "web-failed"
        busy.close()
        wait_for("the port is bound", lambda: not node.node.logins.server_error)
        assert "web-failed" not in {p["code"] for p in node.get("/v1/status")["config"]["problems"]}
        assert node.ask("POST", "/v1/web/links").status == 200


def test_an_agent_that_is_still_retrying_stops_immediately(tmp_path: Path) -> None:
    port = free_ports(1)[0]
    settings = make_settings(tmp_path, web={"listen": f"localhost:{port}"})
    init_cluster(settings, "n1", "san")
    with socket.create_server(("127.0.0.1", port)), LiveNode(settings) as node:
        wait_for("the error is reported", lambda: node.node.logins.server_error)


def test_the_page_is_served_on_an_ipv6_address(tmp_path: Path) -> None:
    settings = make_settings(tmp_path, web={"listen": f"[::1]:{free_ports(1)[0]}"})
    init_cluster(settings, "n1", "san")
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this host has no IPv6")
    with LiveNode(settings) as node:
        wait_for("it is served", lambda: socket.create_connection(("::1", int(settings.web.listen.rpartition(":")[2])), 1).close() or True)
        assert node.ask("POST", "/v1/web/links").json["url"].startswith(f"http://{settings.web.listen}/login#")
