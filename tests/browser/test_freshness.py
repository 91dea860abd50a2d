"""Old data never looks current, on any panel or in any dialog."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.patience import patient
from tests.browser.navigation import open_panel, start_tour

LOOKS_CURRENT = """(place) => {
  const found = new Set();
  const isDialog = place.localName === "dialog";
  const note = isDialog ? place.querySelector(".stale") : document.getElementById("stale");
  if (!note?.checkVisibility() || !/The data shown is|Out of date/.test(note.textContent)) found.add("no note");
  const hatching = getComputedStyle(isDialog ? place.querySelector("form") : place.parentElement, "::after").backgroundImage;
  if (!hatching.includes("gradient")) found.add("no hatching");
  const isGrey = (element) => element !== null && (getComputedStyle(element).filter === "grayscale(1)" || isGrey(element.parentElement));
  for (const element of [...place.querySelectorAll("[data-state]"), document.getElementById("verdict")]) {
    if (!element.checkVisibility()) continue;
    if (place.contains(element) && !isGrey(element)) found.add("a state in colour");
    const isHealthyIcon = element.matches(".mark, .marked") && ["healthy", "online", "in-sync", "active"].includes(element.dataset.state);
    if (isHealthyIcon && !getComputedStyle(element, "::before").content.includes("?")) found.add("a healthy icon");
  }
  return [...found];
}"""
WAITING = "(?:Loading|Checking|searching)[ a-z]* …"


@pytest.fixture
def n1(module_site: Any) -> Iterator[Node]:
    """The first node of a site. A test may stop its agent, and changes nothing else."""
    cluster = module_site[0]
    node = cluster.nodes[0]
    cluster.wait_online()
    wait_for("the cluster is healthy", lambda: node.get("/v1/status")["cluster_state"] == "healthy", 60)
    yield node
    if not node.is_running:
        node.start_agent()


def looks_current(page: Page) -> list[str]:
    """Return everything that looks current, on all panels and in all dialogs."""
    return list(page.evaluate(f"() => window.tour.visit({LOOKS_CURRENT})"))


def showing(page: Page, pattern: str) -> list[str]:
    """Return the visible texts that match the pattern, on all panels and in all dialogs."""
    return list(page.evaluate(f"() => window.tour.visit((place) => place.innerText.match(/{pattern}/g) ?? [])"))


def test_every_panel_and_dialog_is_marked_without_an_agent_and_without_a_session(n1: Node, visit: Any, login_link: Any, axe: Any) -> None:
    page = visit(n1, warm=True, loses=True, allowed=("status of 4",)).page
    start_tour(page)
    dialogs = page.evaluate("() => window.tour.collect()")
    assert len(dialogs) >= 5, dialogs
    unmarked = {"nodes: a healthy icon", "multipath: a state in colour", f"{dialogs[0]}: no note", "san: no hatching"}
    wait_for("live data is not marked", lambda: unmarked <= set(looks_current(page)))

    n1.stop("agent")
    expect(page.locator("#stale")).to_contain_text("No connection")
    expect(page.locator("#stale")).to_contain_text("or earlier")  # a hidden panel has the data of its last visit
    assert looks_current(page) == []
    assert showing(page, WAITING) == []

    page.evaluate("() => { location.hash = '#/nodes'; }")
    page.get_by_role("switch").first.click()
    note = page.get_by_role("dialog").get_by_role("alert")
    expect(note).to_contain_text("No connection")
    n1.start_agent()
    expect(note).to_contain_text("web-login", timeout=patient(15_000))
    expect(note).to_contain_text("or earlier")
    axe(page, "a dialog with old data")
    page.keyboard.press("Escape")
    expect(page.locator("dialog")).to_have_count(0)
    assert looks_current(page) == []

    page.context.new_page().goto(login_link(n1))
    expect(page.locator("#stale")).to_be_hidden(timeout=patient(15_000))
    wait_for("the marks are gone", lambda: unmarked <= set(looks_current(page)))


@pytest.mark.parametrize("status", [403, pytest.param(500, marks=pytest.mark.nightly), pytest.param(None, marks=pytest.mark.nightly)])
def test_one_request_that_keeps_failing_or_hangs_marks_every_panel(cluster: Any, visit: Any, status: int | None) -> None:
    page = visit(cluster.nodes[0], "#/nodes?node=n1", warm=True, allowed=("status of",)).page
    page.get_by_role("switch").first.wait_for()
    start_tour(page)
    page.route("**/v1/nodes", lambda route: route.fulfill(status=status, body="") if status else None)
    expect(page.locator("#stale")).to_contain_text("Out of date: Nodes")
    assert looks_current(page) == []
    page.unroute("**/v1/nodes")
    expect(page.locator("#stale")).to_be_hidden()


def test_panels_that_are_opened_again_without_an_agent_promise_no_answer_and_follow_the_address(n1: Node, visit: Any) -> None:
    page = visit(n1, "#/history?q=nothing-has-this", warm=True, loses=True, allowed=("status of 4",)).page
    summary = page.locator(".history .panel-head [role=status]")
    expect(summary).to_contain_text("0 matches")
    open_panel(page, "san")
    page.locator(".san-part[data-part^='fc:']").first.click()
    answer = page.locator(".san-answer")
    expect(answer).to_have_attribute("data-answer", re.compile("yes|no$|unknown"))
    open_panel(page, "nodes")

    n1.stop("agent")
    expect(page.locator("#stale")).to_contain_text("No connection")
    page.go_back()
    expect(answer).to_have_attribute("data-answer", "offline")
    page.evaluate("() => { location.hash = '#/history'; }")
    expect(page.locator(".history .entry").first).to_be_visible()
    expect(summary).not_to_contain_text("match")


def test_no_panel_claims_to_be_loading_without_an_agent_and_all_load_when_it_is_back(n1: Node, visit: Any, login_link: Any) -> None:
    guest = wait_for("the guests", lambda: n1.get("/v1/guests")["guests"])[0]
    page = visit(n1, warm=True, loses=True, allowed=("status of 4",)).page
    page.evaluate("async () => (await import('/static/panels.js')).preload()")
    start_tour(page)

    n1.stop("agent")
    expect(page.locator("#stale")).to_contain_text("No connection")
    assert showing(page, WAITING) == []
    assert {f"{panel}: Not loaded" for panel in ("guests", "incidents", "conflicts")} <= set(showing(page, "Not loaded"))
    page.evaluate(f"() => {{ location.hash = '#/guests?guest={guest['id']}'; }}")
    expect(page.locator(".guest-page")).to_have_text("Not loaded yet.", use_inner_text=True)

    n1.start_agent()
    page.context.new_page().goto(login_link(n1))
    expect(page.locator(".guest-page")).to_contain_text(guest["name"], timeout=patient(15_000))
    for panel in page.evaluate("async () => Object.keys((await import('/static/panels.js')).PANELS)"):
        page.evaluate(f"() => {{ location.hash = '#/{panel}'; }}")
        expect(page.locator(f"[data-panel={panel}]")).to_be_visible()
        expect(page.locator(f"[data-panel={panel}]")).not_to_contain_text(re.compile(f"{WAITING}|Not loaded"), use_inner_text=True)
