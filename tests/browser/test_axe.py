"""axe-core checks of every panel and dialog, in both colour schemes. Conflicts are checked in `test_conflicts`."""

import re
from collections.abc import Callable
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from scripts.cluster.nodes import Cluster
from scripts.cluster.sample import LUN_A, LUN_B, device
from tests.browser.axe import broken_rules, source
from tests.browser.configuration_panel import DEVICE, STALE, go, option, see, write_overrides
from tests.browser.navigation import open_panel

Check = Callable[[Page, str], None]


@pytest.fixture
def check_dialog(axe: Check) -> Callable[[Locator], None]:
    """Return a function that opens a dialog with its button, checks it, and closes it with Back."""

    def check(opener: Locator) -> None:
        page, address = opener.page, opener.page.url
        opener.click()
        axe(page, page.locator("dialog h2").inner_text())
        page.go_back()
        expect(page.locator("dialog")).to_have_count(0)
        assert page.url == address

    return check


def test_the_login(cluster: Cluster, visit: Any, axe: Check) -> None:
    page = visit(cluster.nodes[0], log_in=False, allowed=("status of 401",)).page
    page.goto(f"http://127.0.0.1:{cluster.nodes[0].web_port}/login")
    page.wait_for_selector("pre")
    axe(page, "login")
    page.locator("main").evaluate(
        """(main) => {
          const make = (tag, members) => Object.assign(document.createElement(tag), members);
          main.append(make("button"), make("button", { textContent: "Save", ariaLabel: "Write" }), make("h4", { textContent: "Deep" }));
        }"""
    )
    found = "".join(broken_rules(page, source()))
    for rule in ("button-name", "label-content-name-mismatch", "heading-order"):  # WCAG, experimental, best practice
        assert rule in found, "what is broken is found"


def test_multipath_nodes_history_and_events(cluster: Cluster, visit: Any, axe: Check, check_dialog: Any) -> None:
    n1, _, n3 = cluster.nodes
    body = {"changes": [{"key": f"wwid/{LUN_A}", "set": {"comment": "to be undone"}}]}
    assert n1.ask("POST", "/v1/config/edits", body, if_match=n1.ask("GET", "/v1/config").digest).status == 200
    page = visit(n1, reduced_motion="reduce").page
    page.locator(f".grid-row[data-key='multipath.map {LUN_B}'] button.lun").click()
    n3.ask_host(f"del path {device(1, 2)}")
    fewer = page.locator(".grid-detail").get_by_role("button", name=re.compile("Expect fewer paths.* n3"))
    fewer.wait_for()
    axe(page, "multipath")
    check_dialog(fewer)

    page.goto(page.url.partition("#")[0] + "#/nodes?node=n3")
    page.locator(".maps .opener").first.click()
    page.wait_for_selector(".maps .path")
    axe(page, "nodes")
    check_dialog(page.get_by_role("switch").first)

    open_panel(page, "history")
    page.locator(".entry .opener").first.click()
    page.wait_for_selector(".entry .change")
    axe(page, "history")
    check_dialog(page.get_by_role("button", name="Revert", exact=True))

    open_panel(page, "events")
    page.wait_for_selector(".event")
    page.set_viewport_size({"width": 360, "height": 640})  # the links are closest together at this width
    axe(page, "events")


@pytest.mark.nightly
def test_configuration(cluster: Cluster, visit: Any, axe: Check, check_dialog: Any) -> None:
    n1 = cluster.nodes[0]
    page = visit(n1, "#/configuration?part=defaults", allowed=(STALE,)).page
    option(page, "polling-interval").fill("6")
    axe(page, "defaults")
    see(page, 2)
    go(page, "luns")
    page.get_by_label(f"Name of {LUN_A}").fill("vm-1")
    page.get_by_label(f"{LUN_B} is enabled").uncheck()
    page.get_by_role("button", name=f"Options of {LUN_A}").click()
    page.locator(".save-bar .finding", has_text="is removed").first.wait_for()
    axe(page, "luns with a removal")
    page.get_by_label(f"{LUN_B} is enabled").check()
    page.get_by_label(f"Name of {LUN_B}").fill("second")
    page.locator(".save-bar summary").click()
    axe(page, "luns")
    for part, ready in (("storages", ".storage .chain"), ("preview", ".node-files"), ("overrides", "textarea")):
        go(page, part)
        page.wait_for_selector(f".part:visible {ready}")
        axe(page, part)
    for name in ("Save", "Discard", "Log out"):
        check_dialog(page.get_by_role("button", name=name, exact=True))
    page.get_by_label("Overrides", exact=True).fill("# mine\n")
    write_overrides(n1, DEVICE)
    check_dialog(page.get_by_role("button", name="Compare"))
    page.get_by_label("Overrides", exact=True).fill("")
    expect(page.locator(".moved")).to_be_hidden()
    n1.run("defaults", "set", "polling-interval=9")
    check_dialog(page.get_by_role("button", name="Compare"))
