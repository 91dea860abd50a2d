"""The Guests panel, and what it shares with the SAN and the incidents: the marks and the reasons of failed paths."""

import re
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.nodes import Cluster
from scripts.cluster.patience import patient
from scripts.cluster.san import SimulatedSan
from tests.browser.problems import problem, reporting

SLOW_MS = patient(60_000)
PHONE = {"viewport": {"width": 360, "height": 740}, "is_mobile": True, "has_touch": True}
LEFT_FABRIC, REFUSED = "the array port is not visible in the fabric", "the array refuses the LUN"
NO_INCIDENTS = {"node": "n1", "incidents": [], "omitted": 0, "unobserved": []}


def go(page: Page, route: str) -> None:
    page.evaluate("(route) => { location.hash = route; }", route)


def guest(number: int, state: str = "healthy", **fields: Any) -> dict[str, Any]:
    """Return an entry of `/v1/guests`."""
    luns = {"luns": [f"3600a{number:05}"], "lun_names": [f"vm-{number}"], "complete": True, "healthy_on": []}
    return {"type": "vm", "id": number, "name": "web", "node": f"n{number % 16 + 1}", "current": True, "state": state} | luns | fields


def test_a_dead_lun_and_a_failed_port(site: tuple[Cluster, SimulatedSan], visit: Any, accessible: Any, axe: Any) -> None:
    cluster, san = site
    page = visit(cluster.nodes[0], "#/guests", loses=True).page
    rows = page.locator(".guest-table tbody tr")
    expect(rows.and_(page.locator("[data-state=healthy]"))).to_have_count(12, timeout=SLOW_MS)
    san.fail("CT0.FC0", "vm-05")
    san.write()
    expect(page.locator(".guest-states button")).to_have_text(["1 failed", "11 degraded"], timeout=SLOW_MS)
    expect(rows.first).to_contain_text("VM 105 (web2)")
    axe(page, "guests")
    device = san.device(1, san.links("n3")[0])
    for text, found in ((f"{device} n3", "VM 102"), ("vg03/root", "VM 103"), ("vm-104-disk-0", "VM 104"), ("", "VM 105")):
        page.locator(".guest-list").get_by_role("searchbox").fill(text)
        expect(rows).to_have_count(1 if text else 12)
        expect(rows.first).to_contain_text(found)
    go(page, f"#/incidents?by=lun&q={device} n3")
    expect(page.locator(".incidents [data-incident]").filter(has_text="CT0.FC0")).to_have_count(1, timeout=SLOW_MS)
    go(page, "#/guests")

    rows.first.get_by_role("link").press("Enter")
    expect(page.locator(".way-why")).to_have_text([LEFT_FABRIC, REFUSED, REFUSED, REFUSED], timeout=SLOW_MS)
    expect(page.locator(".way-box strong")).to_have_text(
        ["vg05", "vm-05", "n2-hba0", "CT0.FC0", "CT1.FC0", "n2-hba1", "CT0.FC1", "CT1.FC1"]
    )
    expect(page.locator(".way-box[data-state=failed] strong")).to_have_text(["vm-05", "CT0.FC0"], timeout=SLOW_MS)
    problems = page.locator(".guest-page > .guest-problems strong")
    expect(problems).to_contain_text(["LUN vm-05 has no path", "array port CT0.FC0"], timeout=SLOW_MS)
    expect(problems).to_have_count(2, timeout=SLOW_MS)
    expect(page.locator(".guest-targets [data-answer=no] strong")).to_have_text(["n1, n3"], timeout=SLOW_MS)
    axe(page, "guest")

    page.locator(".way-box").get_by_role("link", name="CT0.FC0").click()
    expect(page.locator(".san-facts")).to_contain_text(LEFT_FABRIC)
    marked = page.locator(".san-diagram .san-part:not([data-state=healthy])")
    broken = ["CT0 .*degraded", f"CT0.FC0.*{LEFT_FABRIC}", f"no path.*{REFUSED}"]
    expect(marked).to_have_text([re.compile(pattern) for pattern in broken], timeout=SLOW_MS)
    expect(page.locator(".san-diagram .san-canvas .wire:not([data-state=healthy])")).to_have_count(1, timeout=SLOW_MS)
    go(page, "#/multipath?q=vm-02")
    page.locator("button.lun", has_text="vm-02").click()
    expect(page.locator(".path[data-state=failed] .more")).to_contain_text([LEFT_FABRIC] * 3, timeout=SLOW_MS)

    german = visit(cluster.nodes[0], "#/guests?guest=db1", loses=True, locale="de-DE", color_scheme="dark", **PHONE).page
    in_german = german.locator(".way-why:not(:empty)").inner_text()
    assert "Fabric" in in_german
    accessible(german)
    german.locator(".guest-incidents a", has_text="array port CT0.FC0").first.click(timeout=SLOW_MS)
    opened = german.locator(".incidents .opened:visible")
    expect(opened.locator("h2")).to_have_text(["Ablauf", f"Grund: {in_german}"], timeout=SLOW_MS)
    changes = opened.locator("details li")
    expect(changes.last).to_be_hidden()
    opened.locator("summary").click()
    expect(changes.filter(has_text="changed the labels of port n3-hba1")).to_be_visible()
    expect(opened).not_to_contain_text("san/label")
    accessible(german)


@pytest.mark.nightly
def test_thousands_of_guests_and_none(cluster: Cluster, visit: Any, accessible: Any) -> None:
    body: dict[str, Any] = {"guests": [], "gaps": [{"node": "n2", "message": "n2 has no current report"}]}
    page = visit(cluster.nodes[0]).page
    page.route("**/v1/guests", lambda route: route.fulfill(json=body))
    go(page, "#/guests")
    expect(page.locator(".guest-empty")).to_contain_text("No running guest was found")
    expect(page.locator(".guest-gaps summary")).to_have_text("The list may be incomplete for n2.")
    accessible(page)

    states = {4000: "unknown", 4500: "degraded", 4999: "failed"}
    body["guests"] = [guest(number, states.get(number, "healthy")) for number in range(3000, 5000)]
    page.reload()
    names = page.locator(".guest-table tbody th")
    expect(names).to_have_count(100, timeout=SLOW_MS)
    assert names.all_inner_texts()[:4] == ["VM 4999 (web)", "VM 4500 (web)", "VM 4000 (web)", "VM 3000 (web)"]
    expect(page.locator(".guest-table [tabindex='0']")).to_have_count(1)
    page.get_by_role("button", name="Show 100 more").press("Enter")
    expect(names).to_have_count(200)
    expect(names.nth(100).get_by_role("link")).to_be_focused()
    page.get_by_role("button", name="1 degraded").click()
    expect(names).to_have_text(["VM 4500 (web)"])
    page.locator(".guest-list").get_by_role("searchbox").fill("3600")
    expect(page.locator(".guest-empty")).to_contain_text("matches the filter")
    page.get_by_role("button", name="1 degraded").click()
    page.reload()
    expect(names).to_have_text(["VM 3600 (web)"], timeout=SLOW_MS)  # although every WWID begins with these digits


def test_an_outdated_list_names_no_healthy_node(cluster: Cluster, visit: Any) -> None:
    page = visit(cluster.nodes[0], loses=True).page
    page.route("**/v1/guests", lambda route: route.fulfill(json={"guests": [guest(101, healthy_on=["n1"])], "gaps": []}))
    go(page, "#/guests")
    healthy_on = page.locator(".guest-table tbody td").last
    expect(healthy_on).to_have_text("n1", timeout=SLOW_MS)

    page.route("**/v1/events?*", lambda route: route.abort("connectionrefused"))
    page.reload()
    expect(page.locator("main")).to_have_css("filter", "grayscale(1)", timeout=SLOW_MS)
    expect(healthy_on).to_have_text("unknown")


def test_a_guest_that_has_moved_has_unlisted_problems_and_stops(cluster: Cluster, visit: Any) -> None:
    slow = {"id": "fc:1>2", "name": "", "state": "active", "impairments": ["slow"]}
    disk = {"wwid": "3600a01", "name": "vm-01", "state": "degraded", "device": None, "volume_groups": [], "storages": []}
    message = "I/O hangs (guests: VM 102, VM `c d`)"
    finding = {"code": "io-hangs", "severity": "error", "message": message, "hint": "Run `dmesg`", "ids": ["3600a01"], "nodes": ["n2"]}
    details = {
        "disks": [disk | {"usable_paths": 1, "expected_paths": 1, "paths": [slow]}],
        "findings": [finding],
        "targets": [{"node": "n1", "answer": "yes", "reasons": []}],
        "volumes": [],
        "gaps": [],
        "scope": "",
    }
    page = visit(cluster.nodes[0], routes=reporting([problem(1, "warning")]), loses=True, allowed=("status of 404",)).page
    page.route("**/v1/guests/102", lambda route: route.fulfill(json=guest(102, "degraded", node="n2", name="<b>`a b`</b>") | details))
    page.route("**/v1/incidents?guest=*", lambda route: route.fulfill(json=NO_INCIDENTS))
    go(page, "#/guests?guest=102&node=n3")
    expect(page.locator(".guest-head h2")).to_have_text("VM 102 (<b>`a b`</b>)")
    expect(page).to_have_url(re.compile("node=n2$"))
    expect(page.locator(".way-wire[data-state=degraded]")).to_have_text("active, slow")
    expect(page.locator(".guest-page > .guest-problems strong")).to_have_text([f"Error: {message}", "Warning: Problem 1."])
    expect(page.locator(".guest-problems .command")).to_have_text(["dmesg"])

    expect(page.locator(".guest-targets [data-answer=yes]")).to_be_visible()
    page.route("**/v1/events?*", lambda route: route.abort("connectionrefused"))
    page.reload()
    expect(page.locator(".guest-targets")).to_contain_text("No answer while this page is not up to date")

    go(page, "#/guests?guest=250")
    expect(page.locator(".guest-missing h2")).to_have_text("No running guest “250” was found")
    expect(page.locator(".guest-incidents")).to_contain_text("n1 has recorded none")
