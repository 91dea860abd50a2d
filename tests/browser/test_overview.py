"""The Overview as the first screen, the tabs, and the one state that the header shows."""

import re
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, Route, expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import device
from scripts.cluster.san import SimulatedSan
from tests.agent.features.incidents.seeding import seed_incident
from tests.browser.navigation import TAB_OF, open_panel
from tests.browser.problems import problem, show_problems
from tests.browser.responses import large_san

SLOW_MS = patient(30_000)
DESKTOP = {"viewport": {"width": 1280, "height": 720}}
PHONE = {"viewport": {"width": 360, "height": 740}, "is_mobile": True, "has_touch": True}
WINDOW = {"kind": "node", "id": "n2", "title": "node n2", "reason": "<b>new</b> `hba`", "since": "2026-01-05T10:00:00Z", "expires": None}
COLORS = """(parts) => Object.fromEntries(
  parts.map((part) => [part.dataset.part, (part.closest("tr") ?? part).querySelector("[data-state]").dataset.state]))"""


def tile(page: Page, name: str) -> Locator:
    return page.locator(f".tile[data-count={name}] :is(a, li)")


def is_learned(status: dict[str, Any]) -> bool:
    return [cell["paths"]["expected"] for lun in status["luns"] for cell in lun["nodes"].values()] == [4] * 36


def as_an_old_installation(route: Route) -> None:
    """Answer as an agent that has observed the whole week. The real one has only just started."""
    route.fulfill(json=route.fetch().json() | {"unobserved": []})


@pytest.mark.nightly
def test_the_first_screen_shows_the_guest_without_a_disk_and_leads_to_the_failed_part(
    site: tuple[Cluster, SimulatedSan], visit: Any, axe: Any, accessible: Any, screenshot: Any
) -> None:
    cluster, san = site
    n1 = cluster.nodes[0]
    seed_incident(n1.directory / "state", hours_ago=60, seconds=5400, part="fabric B", planned=True)
    seed_incident(n1.directory / "state", hours_ago=110, part="array port CT1.FC1")
    desktop = visit(n1, first_screen=True, loses=True, **DESKTOP).page
    expect(desktop.locator(".verdict-sentence")).to_have_text("The cluster is healthy.", timeout=SLOW_MS)
    counts = ["3 nodes", "online", "12 LUNs", "healthy", "144 paths", "up", "12 guests", "running"]
    expect(desktop.locator(".tile :is(a, li)")).to_have_text(counts, timeout=SLOW_MS)
    expect(desktop.locator(".overview-problems, .overview-activity").filter(visible=True)).to_have_count(0)
    expect(desktop.locator(".overview-incidents")).to_contain_text("Hatched time was not observed")
    expect(desktop.locator(".strip > span:not(.unobserved, [data-state])")).to_have_count(0)
    axe(desktop, "healthy")

    wait_for("all paths are learned", lambda: is_learned(n1.get("/v1/status")), 60)
    desktop.route("**/v1/incidents?*", as_an_old_installation)
    san.fail("CT0.FC0", "vm-03")
    san.write()
    phone = visit(n1, first_screen=True, loses=True, **PHONE).page
    for page in (desktop, phone):
        headings = ["LUN vm-03 has no path on n1, n2, n3. I/O is waiting.", "All 36 paths to array port CT0.FC0 are down"]
        expect(page.locator(".problem-heading")).to_contain_text(headings, timeout=SLOW_MS)
        expect(page.locator("#verdict")).to_have_text("1 error, 1 warning", timeout=SLOW_MS)
        expect(page.locator(".problem-id")).to_have_text([item["id"] for item in n1.get("/v1/status")["problems"]])
        expect(page.locator(".verdict-detail")).to_contain_text("1 guest has lost access to a disk.")
        lost = page.locator(".problem").first
        expect(lost.locator(".problem-guest")).to_have_text(["VM 103 (mail1) on n3"])
        for part in (".problem-guest", ".problem-step dd"):
            expect(lost.locator(part)).to_be_in_viewport(ratio=1)
        expect(page.get_by_role("link", name="Show in the SAN")).to_be_in_viewport()
        expect(page.get_by_role("button", name="Accept …")).to_have_count(0)
        expect(page.locator(".sketch-box[data-state=failed]")).to_contain_text(["CT0.FC0", "LUN vm-03"], timeout=SLOW_MS)
        expect(page.locator(".sketch .wire:not([data-state=healthy])")).to_have_count(1)
        accessible(page)
        axe(page, "outage")
        assert not page.evaluate("performance.getEntriesByType('resource').some(({ name }) => name.includes('/v1/matrix'))")

    expect(tile(desktop, "guests")).to_have_text(["12 guests", "1 without a disk", "11 affected"], timeout=SLOW_MS)
    expect(desktop.locator(".strip > :last-child")).to_have_attribute("data-state", "failed", timeout=SLOW_MS)
    expect(desktop.locator(".problem-since")).to_contain_text(["Since", "Since"], timeout=SLOW_MS)
    for card in desktop.locator(".problem, .overview-card").all():
        expect(card).to_be_in_viewport(ratio=0.99)
    screenshot(desktop, "overview")
    for page in (desktop, phone):
        page.get_by_role("link", name="Show in the SAN").click()
        expect(page.locator(".san-selection h2")).to_have_text("Array port CT0.FC0")
        expect(page.locator(".tile[data-count=paths] li")).to_have_text("45 down")
        expect(page.locator(".san .panel-head")).to_contain_text("45 of 144 paths down")
        expect(page.locator(".san-table td[data-column=Down]").first).to_have_text("45")
        drawn, listed = (page.locator(f"{view} [data-part]").evaluate_all(COLORS) for view in (".san-canvas", ".san-table"))
        assert drawn.items() <= listed.items()
        assert (drawn["controller:CT0"], drawn["controller:CT1"], drawn["fabric:A"]) == ("degraded", "healthy", "healthy")
        page.go_back()
        page.get_by_role("link", name="VM 103 (mail1)").first.click()
        expect(page.locator(".guest-head h2")).to_contain_text("VM 103 (mail1)")


def test_the_state_is_green_only_if_the_cluster_is_known_to_be_healthy(cluster: Cluster, visit: Any) -> None:
    page = visit(cluster.nodes[0], "#/overview", loses=True).page

    def shows(style: str, label: str) -> None:
        expect(page.locator("#verdict")).to_have_text(label)
        for element in ("#verdict", ".verdict"):
            expect(page.locator(element)).to_have_attribute("data-state", style)

    states = {"degraded": "Degraded", "partial": "Failed", "unknown": "Unknown", "unused": "No LUNs", "of-a-later-version": "Unknown"}
    for state, label in states.items():
        show_problems(page, [], cluster_state=state)
        shows({"degraded": "degraded", "partial": "failed"}.get(state, "unknown"), label)
    show_problems(page, [problem(1)], cluster_state="healthy")
    shows("degraded", "1 warning")
    show_problems(page, [], cluster_state="healthy", maintenance=[WINDOW])
    shows("pending", "Maintenance")

    show_problems(page, [problem(1, "info")], cluster_state="healthy")
    shows("healthy", "Healthy")
    page.route("**/v1/events?matrix=true", lambda route: route.abort("connectionrefused"))
    page.reload()
    expect(page.locator("#connection")).to_have_attribute("data-state", "stale")
    shows("unknown", "Unknown")
    expect(page.locator(".verdict")).to_contain_text("The current state is unknown.")
    page.unroute("**/v1/events?matrix=true")
    shows("healthy", "Healthy")

    page.route("**/v1/status/headlines", lambda route: route.abort("connectionrefused"))
    cluster.nodes[1].ask_host(f"fail path {device(0, 1)}")
    shows("unknown", "Unknown")


@pytest.mark.nightly
def test_open_work_is_listed_and_leads_to_its_panel(cluster: Cluster, visit: Any, axe: Any) -> None:
    page = visit(cluster.nodes[0], "#/overview", loses=True).page
    tasks = [{"id": state, "operation": "resize", "name": "vm-01", "state": state} for state in ("done", "waiting")]
    page.route("**/v1/tasks", lambda route: route.fulfill(json={"tasks": tasks}))
    page.route("**/v1/trials", lambda route: route.fulfill(json={"trials": [{"id": "n1:7", "canaries": ["n3"]}]}))
    page.route("**/v1/conflicts", lambda route: route.fulfill(json={"conflicts": [{"key": "defaults"}]}))
    show_problems(page, [], maintenance=[WINDOW])
    links = page.locator(".overview-activity a")
    maintenance = f"Maintenance of n2 {WINDOW['reason']} · until an admin ends it"
    expect(links).to_have_text(["1 open conflict", "Trial on n3", maintenance, "Resize vm-01 waiting"])
    assert [link.get_attribute("href") for link in links.all()] == ["#/conflicts", "#/history", "#/nodes?node=n2", "#/tasks?task=waiting"]
    expect(page.locator("#nav .nav-badge")).to_contain_text("a trial is open, 1 open conflict")
    axe(page, "open work")


@pytest.mark.nightly
def test_the_tabs_lead_to_every_panel_and_its_address_still_opens_it(cluster: Cluster, visit: Any, axe: Any) -> None:
    page = visit(cluster.nodes[0], loses=True).page
    tabs = ["Overview", "Guests", "Multipath", "SAN", "Nodes", "Audit", "Incidents", "Configuration", "Changes"]
    expect(page.locator("#nav a")).to_have_text(tabs)
    for panel in ("multipath", "san", "incidents", "audit", "configuration", "conflicts", "history", "tasks", "nodes", "events"):
        page.goto(f"{page.url.partition('#')[0]}#/{panel}")
        expect(page.locator(f"[data-panel={panel}] h1")).to_be_visible()
        expect(page.locator("#nav [aria-current]")).to_have_attribute("href", f"#/{TAB_OF.get(panel, panel)}")
        expect(page.locator(":is(#nav, #subnav:visible) [aria-current=page]")).to_have_attribute("href", f"#/{panel}")
        expect(page.locator("#nav").get_by_role("link", name="Audit")).to_be_in_viewport()
        assert page.locator("nav:visible").count() <= 2
    open_panel(page, "tasks")
    history = page.locator("#subnav").get_by_role("link", name="History")
    history.press("Enter")
    expect(page.locator("[data-panel=history] h1")).to_be_visible()
    expect(history).to_be_focused()
    axe(page, "tabs")


@pytest.mark.nightly
@pytest.mark.parametrize("screen", [DESKTOP, pytest.param(PHONE, marks=pytest.mark.nightly)])
def test_the_small_diagram_of_a_large_san_names_only_what_is_broken(cluster: Cluster, visit: Any, screen: dict[str, Any]) -> None:
    page = visit(cluster.nodes[0], **screen).page
    page.route("**/v1/san", lambda route: route.fulfill(json=large_san()))
    open_panel(page, "overview")
    expect(page.locator(".sketch-nodes a")).to_contain_text(["pve03", "pve16", "14 nodes"])
    expect(page.locator(".sketch-box[data-state=failed]")).to_have_text(["CT1.FC2 , down"])
    expect(page.locator(".sketch .wire[data-state=failed]")).to_have_count(1)
    assert page.locator(".sketch").bounding_box()["height"] < 450


def test_lost_paths_are_accepted_as_the_dialog_shows_them(site: tuple[Cluster, SimulatedSan], visit: Any, axe: Any) -> None:
    cluster, san = site
    n1 = cluster.nodes[0]
    page = visit(n1, first_screen=True, loses=True, allowed=("status of 409",)).page
    wait_for("all paths are learned", lambda: is_learned(n1.get("/v1/status")), 60)
    san.fail("n3-hba0", vanish=True)
    san.write()
    expect(page.locator(".problem-heading")).to_contain_text(["All 24 paths"], timeout=SLOW_MS)
    page.get_by_role("button", name="Accept …").click(timeout=SLOW_MS)
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text(re.compile("No longer reported.*vm-01.* on n3.*It ends when it expires"))
    axe(page, "accept")
    dialog.get_by_label("Why is this intended?").fill("recabled")
    page.route("**/v1/acceptances", lambda route: route.continue_(post_data=route.request.post_data_json | {"shown": "other"}), times=1)
    dialog.get_by_role("button", name="Accept").click()
    expect(dialog).to_contain_text("The effect has changed")
    assert n1.get("/v1/acceptances")["acceptances"] == []
    with page.expect_request("**/v1/acceptances") as sent:
        dialog.get_by_role("button", name="Accept").click()
    assert sent.value.post_data_json["shown"]
    expect(dialog).to_have_count(0, timeout=SLOW_MS)
    stored = n1.get("/v1/acceptances")["acceptances"]
    with judging_writes():
        assert {(item["reason"], *item["nodes"], item["expires"] is None) for item in stored} == {("recabled", "n3", False)}
