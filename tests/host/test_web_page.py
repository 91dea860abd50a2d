"""The web page in Chromium, through the nginx example, on a node with the real multipathd."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from scripts.hostlab.forwarding import forwarded
from scripts.hostlab.node import CONF_DIR, SETTINGS, Node, begin, wait_cells
from scripts.hostlab.san import lun
from tests.browser.chromium import running_chromium
from tests.browser.navigation import open_panel
from tests.browser.nginx import running_nginx
from tests.browser.visit import Visit

A = lun(1)
WEB_PORT = 480
WAIT_MS = patient(30_000)


def serve_page(node: Node, url: str) -> None:
    """Restart the agent with the settings that the example names."""
    node.stop_agent()
    node.guest.write(SETTINGS, f'{node.guest.read(SETTINGS)}[web]\nlisten = "127.0.0.1:{WEB_PORT}"\npublic_url = "{url}"\n')
    node.start_agent()
    wait_cells([node], A, "healthy")


def see_a_path_fail(page: Page, node: Node) -> None:
    open_panel(page, "multipath")
    cell = page.locator(f".grid-row[data-key='multipath.map {A}'] [aria-label^='n1:']")
    expect(cell).to_have_text("2/2", timeout=WAIT_MS)
    device = node.san.paths(A)[0].device
    node.san.offline(device)
    expect(cell).to_have_text("1/2", timeout=WAIT_MS)
    expect(cell).to_have_attribute("data-state", "degraded", timeout=WAIT_MS)
    node.san.online(device)
    expect(cell).to_have_attribute("data-state", "healthy", timeout=WAIT_MS)


def change_an_option(page: Page, node: Node) -> None:
    def queueing() -> str:
        return node.guest.run(["multipathd", "show", "maps", "raw", "format", "%Q"]).out.strip()

    assert queueing() != "17 chk"
    page.evaluate("location.hash = '#/configuration?part=defaults'")
    form = page.locator(".part:visible")
    form.get_by_role("searchbox").fill("no-path-retry")
    form.get_by_label("no-path-retry", exact=True).fill("17")
    page.get_by_label("Reason").fill("longer failovers")
    page.get_by_label("Reason").press("Enter")
    page.wait_for_selector(".save-bar", state="hidden")
    wait_for("multipathd uses the option", lambda: queueing() == "17 chk", 60, 0.5)


def accept_a_finding(page: Page, node: Node) -> None:
    node.guest.write(f"{CONF_DIR}/vendor.conf", "defaults {\n no_path_retrys 18\n}\n")
    page.evaluate("location.hash = '#/audit'")
    page.get_by_role("button", name="Check again").click()
    finding = page.locator(".audit > .audit-checks > [data-code=local-file-broken]")
    expect(finding).to_contain_text("did you mean no_path_retry?", timeout=WAIT_MS)
    finding.get_by_role("button", name="Accept …").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Why is this intended?").fill("the vendor's file")
    dialog.get_by_role("button", name="Accept").click()
    expect(page.locator(".acceptances li")).to_contain_text("the vendor's file", timeout=WAIT_MS)
    expect(finding).to_contain_text("accepted", timeout=WAIT_MS)
    expect(finding.get_by_role("button", name="Accept …")).to_have_count(0)
    [acceptance] = node.get("/v1/acceptances")["acceptances"]
    assert "no_path_retrys" in acceptance["message"] and acceptance["reason"] == "the vendor's file"


@pytest.mark.nightly
def test_an_admin_sees_a_path_fail_changes_an_option_and_accepts_a_finding(
    guests: Callable[..., AbstractContextManager[list[Node]]], tmp_path: Path
) -> None:
    with running_chromium() as browser, guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(1)
        begin(nodes, ("lun", "add", A, "--alias", "vmpool-a"))
        with forwarded(n1.guest, WEB_PORT) as upstream, running_nginx(tmp_path, f"unix:{upstream}") as url:
            serve_page(n1, url)
            page = browser.new_page(ignore_https_errors=True, locale="en-GB")
            page.set_default_timeout(WAIT_MS)
            visit = Visit(page)
            visit.listen()
            link = n1.run("web-login").out.strip()
            assert link.startswith(f"{url}/login#")
            page.goto(link)
            page.wait_for_selector("#connection[data-state=live]")
            see_a_path_fail(page, n1)
            change_an_option(page, n1)
            accept_a_finding(page, n1)
            assert visit.unexpected() == []
            page.close()
