"""The page through a real nginx with TLS, configured with the shipped example."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Page

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster, Node, wait_for
from scripts.cluster.sample import LUN_A, device
from tests.browser.configuration_panel import newest
from tests.browser.navigation import open_panel
from tests.browser.nginx import running_nginx

FAILED_WRITE = """async () => {
  const { write } = await import("/static/api.js");
  return write("POST", "/v1/config/wwids", { body: {} }).catch((problem) => problem.uncertain);
}"""


@dataclass(frozen=True)
class Proxy:
    """An nginx in front of a node. `prefix` is the directory with its configuration and logs."""

    node: Node
    url: str
    prefix: Path


def restart_with(node: Node, settings: Any) -> None:
    node.stop()
    node.settings = settings
    node.prepare()
    node.start_agent()


@pytest.fixture
def proxy(cluster: Cluster, sample: Any, tmp_path: Path) -> Iterator[Proxy]:
    node = cluster.nodes[0]
    with running_nginx(tmp_path, f"127.0.0.1:{node.web_port}") as url, contextlib.ExitStack() as stack:
        stack.callback(restart_with, node, node.settings)
        restart_with(node, {**node.settings, "web": {"public_url": url}})
        sample.settle()
        yield Proxy(node, url, tmp_path)


def wait_for_state(page: Page, state: str) -> None:
    page.wait_for_selector(f".grid-row[data-key='multipath.map {LUN_A}'] [aria-label^='n2:'][data-state={state}]")


def test_login_live_updates_and_an_edit_through_nginx(cluster: Cluster, proxy: Proxy, visit: Any) -> None:
    node, other = proxy.node, cluster.nodes[1]
    opened = visit(node, log_in=False, warm=True, ignore_https_errors=True)
    page = opened.page
    streams: list[str] = []
    page.on("request", lambda request: streams.append(request.url) if "/v1/events?matrix" in request.url else None)

    link = node.run("web-login").stdout.strip()
    assert link.startswith(f"{proxy.url}/login#")
    page.goto(link)
    page.wait_for_selector("#connection[data-state=live]")
    [cookie] = page.context.cookies()
    assert cookie["secure"] and cookie["httpOnly"] and cookie["name"].startswith("__Host-")

    open_panel(page, "multipath")
    wait_for_state(page, "healthy")
    other.ask_host(f"fail path {device(0, 1)}")
    wait_for_state(page, "degraded")
    other.ask_host(f"reinstate path {device(0, 1)}")
    wait_for_state(page, "healthy")
    assert len(streams) == 1, "the updates arrive on one stream that stays open"

    page.goto(f"{proxy.url}/#/configuration?part=defaults")
    page.locator(".part:visible").get_by_label("polling-interval", exact=True).fill("7")
    page.get_by_label("Reason").fill("through nginx")
    page.get_by_label("Reason").press("Enter")
    page.wait_for_selector(".save-bar", state="hidden")
    with judging_writes():
        assert newest(node)["reason"] == "through nginx"
    wait_for("the edit reaches another node", lambda: other.get("/v1/history?limit=1")["edits"][0]["reason"] == "through nginx")

    local = visit(node, log_in=False).page
    local.goto(node.run("web-login", "--local").stdout.strip())
    local.wait_for_selector("#connection[data-state=live]")
    assert local.url.startswith(f"http://127.0.0.1:{node.web_port}/")
    local.close()
    assert opened.errors == []

    opened.allowed += ["status of (502|401)", "net::ERR_"]
    node.stop()
    page.wait_for_selector("#connection[data-state=stale]")
    assert page.evaluate(FAILED_WRITE) is True, "after a 502, the page must not claim that the agent refused the write"
    node.start_agent()
    page.wait_for_selector("#connection[data-state=logged-out]")
    page.close()

    logs = (proxy.prefix / "access.log").read_text() + (proxy.prefix / "error.log").read_text()
    assert '"POST /login HTTP/1.1" 204' in logs
    assert link.partition("#")[2] not in logs and cookie["value"] not in logs
