"""The Incidents panel, and the way to it from the number of a guest."""

import time
from typing import Any

import pytest
from playwright.sync_api import Page, Route, expect

from agent.cluster.view.time_format import format_timestamp
from agent.features.incidents.report import detail_json
from agent.features.incidents.spans import Span
from scripts.cluster.nodes import Cluster
from scripts.cluster.san import SimulatedSan
from scripts.golden.incidents import sample_incident
from tests.agent.features.incidents.seeding import seed_incident
from tests.browser.navigation import open_panel

PHONE = {"viewport": {"width": 360, "height": 740}, "is_mobile": True, "has_touch": True}


def from_the_guest_to_the_cause(page: Page, accessible: Any) -> None:
    page.get_by_role("searchbox").fill("102")
    hit = page.locator(".hits li", has_text="VM 102 (db1)")
    expect(hit).to_contain_text("on n2")
    expect(page.locator(".lun-name")).to_have_text(["vm-02"])
    hit.get_by_role("link", name="Show incidents").click()
    expect(page.locator(".timeline-label")).to_have_text(["controller CT0"])
    page.locator(".timeline-bar").click()
    entry = page.locator(".incidents .entry")
    expect(entry.locator(".duration")).to_contain_text("about 3 min")
    expect(entry.locator("[data-step=began]")).to_contain_text("All paths to controller CT0 are down")
    expect(entry.locator("[data-step=began]")).to_be_in_viewport()
    expect(entry).to_contain_text("queued for 40 s")
    accessible(page)
    entry.get_by_role("link", name="controller CT0").click()
    expect(page.locator(".san-selection h2")).to_have_text("Controller CT0")
    page.go_back()
    expect(entry.locator(".opened")).to_be_visible()


def with_a_stop(route: Route) -> None:
    """Answer as an agent that has run for a long time, except for 40 minutes. The real one has only just started."""
    start, end = (format_timestamp(time.time() - 60 * minutes) for minutes in (900, 860))
    route.fulfill(json=route.fetch().json() | {"unobserved": [{"start": start, "end": end, "reason": "stopped", "message": ""}]})


@pytest.mark.nightly
def test_from_a_guest_to_the_incident_of_last_night(
    site: tuple[Cluster, SimulatedSan], visit: Any, accessible: Any, axe: Any, screenshot: Any
) -> None:
    n1 = site[0].nodes[0]
    state_dir = n1.directory / "state"
    outage = seed_incident(state_dir, hours_ago=8, guests={101: "web1", 102: "db1"}, queued_seconds=40)
    seed_incident(state_dir, hours_ago=20, seconds=5400, part="fabric B", guests={101: "web1"}, planned=True)
    flaps = [Span(start, start + 4, "n2", "1", ("250",), 3, borders_gap=True) for start in range(6, 660, 130)]
    for hours in (11, 17, 200 * 24):
        seed_incident(state_dir, hours_ago=hours, seconds=660, part="array port CT1.FC1", guests={250: "old"}, failures=6, spans=flaps)
    for options in (PHONE, {}):
        page = visit(n1, loses=True, **options).page
        from_the_guest_to_the_cause(page, accessible)
        axe(page, f"incident {options}")

    entries = page.locator(".incidents .entry")
    expect(page.locator(".incident-gaps")).to_contain_text("Not observed before")
    expect(page.locator(".timeline-backdrop .unobserved").first).to_be_visible()
    page.route("**/v1/incidents?*", with_a_stop)
    page.get_by_role("searchbox").fill("")
    page.get_by_role("button", name="Day", exact=True).click()
    expect(entries).to_have_count(4)
    expect(page.locator(".incident-gaps")).to_contain_text("the agent was stopped")
    bar, track = (
        page.locator(selector).first.bounding_box() for selector in (f".timeline-bar[data-incident='{outage}']", ".timeline-track")
    )
    assert round(24 * (bar["x"] + bar["width"] / 2 - track["x"]) / track["width"]) == 24 - 8
    screenshot(page, "incidents")
    for name, count in (("Hour", 1), ("Earlier", 0), ("Later", 1), ("Year", 5)):
        page.get_by_role("button", name=name, exact=True).press("Enter")
        expect(entries).to_have_count(count)
    entries.last.get_by_role("button").press("Enter")
    expect(entries.last.locator(".opened")).to_contain_text("VM 250 (old)")
    expect(entries.last.locator(".duration")).to_have_text("24 s")

    # A part, and a guest that no longer runs.
    open_panel(page, "multipath")
    page.locator(".multipath .search").fill("ct1.fc1")
    expect(page.locator(".hits li")).to_contain_text(["Array port CT1.FC1"])
    page.locator(".multipath .search").fill("250")
    page.get_by_role("link", name="Search past incidents").click()
    expect(page.locator(".timeline-label")).to_have_text(["array port CT1.FC1 2 times"])
    expect(entries.last.locator(".duration")).to_have_text("at least 24 s")
    entries.last.get_by_role("button").press("Enter")
    expect(entries.last.locator(".facts > div", has_text="Fewest paths left").locator("dd")).to_have_text("3")
    page.get_by_role("searchbox").fill("bd1")
    expect(page.locator(".incidents .panel-head")).to_contain_text("check the spelling")


def test_the_chart_of_a_new_node_starts_with_its_records(cluster: Cluster, visit: Any) -> None:
    page = visit(cluster.nodes[0], "#/incidents").page
    hatching = page.locator(".timeline-backdrop .unobserved").first
    percent = "(element) => parseFloat(element.style.getPropertyValue('--to'))"
    assert 0 < hatching.evaluate(percent) < 20
    page.get_by_role("button", name="Day", exact=True, pressed=False).click()
    expect(page.locator(".ranges [aria-pressed=true]")).to_have_text("Day")
    assert hatching.evaluate(percent) > 80


@pytest.mark.nightly
def test_no_axis_label_is_clipped_when_the_screen_narrows(site: tuple[Cluster, SimulatedSan], visit: Any) -> None:
    page = visit(site[0].nodes[0], loses=True, timezone_id="UTC").page
    ticks_near_both_edges = {"since": "2026-03-01T09:57:00Z", "until": "2026-03-01T11:03:00Z"}
    page.route("**/v1/incidents?*", lambda route: route.fulfill(json=route.fetch().json() | ticks_near_both_edges | {"unobserved": []}))
    page.locator("#nav a", has_text="Incidents").click()
    expect(page.locator(".timeline-axis > span")).to_have_count(7)
    page.set_viewport_size(PHONE["viewport"])
    clipped = """(axis) => [...axis.children].filter((label) => {
        const [inner, outer] = [label.getBoundingClientRect(), axis.getBoundingClientRect()];
        return inner.width && (inner.left < outer.left - 0.5 || inner.left + label.scrollWidth > outer.right + 1);
    }).map((label) => label.textContent)"""
    assert page.locator(".timeline-axis").evaluate(clipped) == []


def test_the_pause_between_two_failures_is_not_filled(cluster: Cluster, visit: Any, accessible: Any) -> None:
    now = time.time()
    times = [format_timestamp(now - 60 * minutes) for minutes in (50, 45, 20, 10)]
    periods = [{"start": times[0], "end": times[1]}, {"start": times[2], "end": times[3]}]
    line = detail_json(sample_incident(now - 3000, 2400, "controller CT0", {}), "n1") | {"failures": 2, "down_periods": periods}
    page = visit(cluster.nodes[0]).page
    page.route("**/v1/incidents?*", lambda route: route.fulfill(json=route.fetch().json() | {"incidents": [line], "unobserved": []}))
    page.evaluate("location.hash = '#/incidents?range=hour'")
    bar = page.locator(".timeline-bar")
    expect(bar).to_have_css("background-color", "rgba(0, 0, 0, 0)")
    # Each refresh replaces the segments, so all are measured in one call.
    edges_in_minutes = """(bar) => {
        const whole = bar.getBoundingClientRect();
        const boxes = [...bar.querySelectorAll(".timeline-failures > span")].map((segment) => segment.getBoundingClientRect());
        return boxes.flatMap(({ left, right }) => [left, right]).map((x) => Math.round((40 * (x - whole.left)) / whole.width));
    }"""
    assert bar.evaluate(edges_in_minutes) == [0, 5, 30, 40]
    accessible(page)
