"""The Events panel: live updates, filters in the URL, and searching all stored events."""

import re
from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qs, urlparse

import pytest
from playwright.sync_api import Page, expect

from agent.cluster.events.kinds import EVENT_KINDS
from scripts.cluster.nodes import wait_for
from scripts.cluster.sample import LUN_A, LUN_B, device

HOSTILE = "<script>alert(1)</script> \u202egnp.exe " + "x" * 127
WHEN = "2026-01-02T03:04:05Z"


SILENT_STREAM = """
  const { fetch } = window;
  const silent = () => new ReadableStream({ start: (controller) => controller.enqueue(new TextEncoder().encode(": nothing\\n\\n")) });
  window.fetch = (path, ...more) => (String(path).includes("matrix=true") ? Promise.resolve(new Response(silent())) : fetch(path, ...more));
"""


def stored_events(count: int, fields_of: Callable[[int], dict[str, Any]]) -> Callable[[Any], None]:
    """Return a route handler that acts as an agent with `count` stored events."""
    events: list[dict[str, Any]] = [
        {"cursor": number, "at": WHEN, "kind": "alarm", "message": f"event {number}", "code": "test"} | fields_of(number)
        for number in range(1, count + 1)
    ]

    def answer(route: Any) -> None:
        asked = parse_qs(urlparse(route.request.url).query)
        most = int(asked["limit"][0])
        found = [e for e in events if e["cursor"] > int(asked["since"][0])][:most] if "since" in asked else events[-most:]
        following = found[-1]["cursor"] if found else count
        route.fulfill(json={"events": found, "next": following, "gap": False, "newest": count})

    return answer


def opened(visit: Any, node: Any, answer: Callable[[Any], None], at: str = "#/events", **options: Any) -> Any:
    """Open a page that shows only these events and receives no live events from the cluster."""
    page = visit(node, at, script=SILENT_STREAM, routes={"**/v1/events?*": answer}, **options).page
    page.wait_for_selector(".event")
    return page


def test_new_events_appear_on_top_and_existing_ones_stay(calm: Any, visit: Any, accessible: Any) -> None:
    page = visit(calm, "#/events").page
    page.wait_for_selector(".event")
    first = page.locator(".event").first.element_handle()
    first.evaluate("(element) => { element.dataset.same = 'yes'; }")
    cursor = first.get_attribute("data-cursor")
    calm.ask_host(f"fail path {device(1, 1)}")
    try:
        newest = page.wait_for_function(
            """(cursor) => [...document.querySelectorAll('.event[data-kind=cell]')].find((event) => event.dataset.cursor > cursor
              && event.innerText.includes('LUN vmpool-b on n1 is degraded'))?.dataset.cursor""",
            arg=int(cursor),
        )
        came = page.locator(f".event[data-cursor='{newest.json_value()}']")
        cursors = page.locator(".event").evaluate_all("(all) => all.map((event) => Number(event.dataset.cursor))")
        assert cursors == sorted(cursors, reverse=True), "it is above all that was there"
        assert "LUN vmpool-b" in came.inner_text() and "on n1 is degraded" in came.inner_text()
        assert page.locator(f".event[data-cursor='{cursor}']").get_attribute("data-same") == "yes" and first.is_visible()
        assert came.locator(".state").get_attribute("data-state") == "degraded" and "LUN on a node" in came.inner_text()
        accessible(page)
    finally:
        calm.ask_host(f"reinstate path {device(1, 1)}")
    page.locator(".event:has-text('vmpool-b'):has-text('on n1 is healthy')").first.wait_for()


def test_the_events_of_a_node_and_of_a_lun_are_those_of_the_command(calm: Any, visit: Any) -> None:
    def logged(filters: str) -> list[dict[str, Any]]:
        return calm.get(f"/v1/events?since={start}&limit=1000&{filters}")["events"]

    start = calm.get("/v1/events")["newest"]
    page = visit(calm, "#/events?node=n1").page
    for verb, kind in (("fail", "cause-began"), ("reinstate", "cause-ended")):
        for lun in (0, 1):
            calm.ask_host(f"{verb} path {device(lun, 1)}")
        wait_for(kind, lambda kind=kind: any(event["kind"] == kind for event in logged("node=n1")))
    for address, filters in (("node=n1", "node=n1"), ("object=vmpool-b", "lun=vmpool-b"), (f"object={device(1, 1)}+n1", "lun=vmpool-b")):
        page.goto(f"{page.url.partition('?')[0]}?{address}")
        for kind in ("cause-began", "cause-ended"):
            cursor = next(event["cursor"] for event in logged(filters) if event["kind"] == kind)
            expect(page.locator(f".event[data-cursor='{cursor}']")).to_be_visible()
        # Each real node may share a recent incident with this outage, and would then show it too.
        page.goto(f"{page.url.partition('?')[0]}?node=elsewhere")
        expect(page.get_by_label("Node", exact=True)).to_have_value("elsewhere")
        expect(page.locator(".events .panel-head")).not_to_contain_text("earching")
        expect(page.locator(f".event[data-cursor='{cursor}']")).to_have_count(0)


def test_a_planned_outage_is_marked(cluster: Any, visit: Any) -> None:
    answer = stored_events(2, lambda number: {"kind": "cause-began", "name": "CT0", "paths": 12, "planned": number == 2})
    page = opened(visit, cluster.nodes[0], answer)
    down = "12 paths through CT0 are down"
    expect(page.locator(".event-what")).to_have_text([f"{down}. This is planned maintenance.", down])
    expect(page.locator(".event-kind").first).to_have_attribute("data-state", "pending")


@pytest.mark.nightly
def test_filters_are_stored_in_the_url(cluster: Any, visit: Any) -> None:
    n1 = cluster.nodes[0]
    page = visit(n1, "#/events").page
    page.wait_for_selector(".event")
    page.get_by_label("Kind", exact=True).select_option("configuration")
    page.wait_for_function("() => [...document.querySelectorAll('.event')].every((e) => ['edit', 'apply'].includes(e.dataset.kind))")
    page.get_by_label("LUN, section or change ID").fill("VMPOOL-B")
    page.wait_for_function("() => location.hash.includes('object=VMPOOL-B')")
    page.wait_for_selector(".panel-head:has-text('match')")
    page.wait_for_selector(".event-what:has-text('LUN vmpool-b')")  # the names come after the events, and what is older still later
    messages = page.locator(".event-what").all_inner_texts()
    assert any("LUN vmpool-b" in message for message in messages), "a LUN's edits are found by its alias"
    assert all(re.search(r"LUN vmpool-b| and \d+ more", message) for message in messages), "an edit with unlisted keys may concern it"
    page.get_by_label("Node", exact=True).select_option("n3")
    page.wait_for_selector("text=No events match the filter.")
    page.wait_for_url(lambda url: url.endswith("#/events?kind=configuration&node=n3&object=VMPOOL-B"))
    page.reload()
    page.wait_for_selector("text=No events match the filter.")
    assert page.get_by_label("LUN, section or change ID").input_value() == "VMPOOL-B"
    page.get_by_role("button", name="Clear the filter").click()
    page.wait_for_selector(".event[data-kind=node], .event[data-kind=agent-started], .event[data-kind=lun]")
    page.wait_for_url(lambda url: url.endswith("#/events"))
    assert page.get_by_label("LUN, section or change ID").input_value() == ""


@pytest.mark.nightly
def test_an_event_links_to_its_subject(cluster: Any, visit: Any) -> None:
    n1 = cluster.nodes[0]
    edit = n1.get(f"/v1/history?limit=1&key=wwid/{LUN_B}")["edits"][0]["edit"]
    page = visit(n1, f"#/events?object={edit}").page
    line = page.locator(".event[data-kind=edit]")
    line.locator("a :text-is('LUN vmpool-b')").wait_for()  # the names come after the events
    assert line.locator("a").all_inner_texts() == ["n1", "LUN vmpool-b", f"{edit[:8]}:{edit.partition(':')[2]}"]
    line.locator("a").last.click()
    page.wait_for_selector(f".entry[data-edit='{edit}'] .change")
    page.go_back()
    line.locator("a").first.click()
    page.wait_for_selector(".node[data-node=n1] .opened:visible")


@pytest.mark.nightly
def test_a_paused_list_stays_unchanged_and_counts_waiting_events(calm: Any, visit: Any) -> None:
    page = visit(calm, f"#/events?node=n1&object={LUN_A}").page
    page.wait_for_selector(".event")
    page.get_by_role("button", name="Pause").click()
    before = page.locator(".event").first.get_attribute("data-cursor")
    calm.ask_host(f"fail path {device(0, 1)}")
    try:
        page.get_by_role("button", name="Resume (2 new)").wait_for()  # the path has failed, and the LUN is degraded
        assert page.locator(".event").first.get_attribute("data-cursor") == before
    finally:
        calm.ask_host(f"reinstate path {device(0, 1)}")
    page.get_by_role("button", name=re.compile(r"Resume \([45] new\)")).click()  # the path is back, recovering, and perhaps healthy
    page.locator(".event:has-text('is healthy')").first.wait_for()
    assert int(page.locator(".event").first.get_attribute("data-cursor")) > int(before)


@pytest.mark.nightly
def test_older_events_are_loaded_on_request(cluster: Any, visit: Any) -> None:
    page = opened(visit, cluster.nodes[0], stored_events(2300, lambda _: {}))
    lines = page.locator(".event")
    assert lines.count() == 100 and page.locator(".panel-head:has-text('the latest')").last.is_visible()
    for shown in (200, 300, 400, 500, 600):
        page.get_by_role("button", name="Older events").click()
        page.wait_for_function("(shown) => document.querySelectorAll('.event').length === shown", arg=shown)
    assert page.locator(".event").last.get_attribute("data-cursor") == "1701", "older than what was loaded at first"
    page.wait_for_selector(".panel-head:has-text('events are stored on this node')")


def test_all_stored_events_are_searched(cluster: Any, visit: Any) -> None:
    answer = stored_events(3500, lambda number: {"message": "a needle"} if number == 17 else {})
    page = opened(visit, cluster.nodes[0], answer)
    page.get_by_label("Text", exact=True).fill("needle")
    page.wait_for_selector(".event[data-cursor='17']")
    assert page.locator(".event").count() == 1
    assert "1 match" in page.locator(".events .panel-head").inner_text()


def test_a_hostile_event_is_text(cluster: Any, visit: Any, accessible: Any) -> None:
    odd = {
        "message": HOSTILE,
        "node": HOSTILE,
        "kind": "<b>kind</b>",
        "keys": [HOSTILE] * 9,
        "edit": HOSTILE,
        "wwid": HOSTILE,
        "after": HOSTILE,
    }
    page = opened(visit, cluster.nodes[0], stored_events(3, lambda _: odd), viewport={"width": 360, "height": 800})
    line = page.locator(".event").first
    page.wait_for_selector(".event-what:has-text('<script>alert(1)</script>')")
    assert "\\u202egnp.exe" in line.inner_text() and "<b>kind</b>" in line.inner_text()
    assert page.locator("main script, main b").count() == 0
    accessible(page)


@pytest.mark.nightly
def test_in_german_and_dark(cluster: Any, visit: Any, accessible: Any) -> None:
    page = visit(cluster.nodes[0], "#/events?kind=lun", locale="de-DE", color_scheme="dark").page
    page.wait_for_selector(".event")
    assert page.get_by_label("Art", exact=True).input_value() == "lun" and "Ereignisse" in page.locator(".events h1").inner_text()
    accessible(page)
    page.get_by_label("Art", exact=True).select_option("agent-started")
    page.wait_for_selector(".event[data-kind=agent-started] .event-what:has-text('Der Agent von n1 wurde gestartet, Version')")
    page.get_by_label("Art", exact=True).select_option("edit")
    page.wait_for_selector(".event[data-kind=edit] .event-what:has-text('n1 hat geändert: LUN vmpool-')")


TASK = {"task": "0a1b2c3d", "operation": "resize", "wwid": LUN_A, "name": "vmpool-a"}
SAMPLES: dict[str, dict[str, Any]] = {
    "lun": {"wwid": LUN_A, "before": "healthy", "after": "degraded"},
    "cell": {
        "node": "n2",
        "id": LUN_A,
        "resource_kind": "multipath.map",
        "before": "healthy",
        "after": "degraded",
        "reasons": ["path-failed", "of-a-later-version"],
    },
    "cells": {"node": "n2", "count": 5, "states": {"unknown": 5}, "reasons": ["reporter-offline"]},
    "cause-began": {"name": "CT0", "paths": 12},
    "cause-changed": {"name": "CT0"},
    "cause-ended": {"name": "CT0"},
    "flapping": {"node": "n2", "ids": [LUN_A], "count": 1},
    "settled": {"node": "n2", "ids": [LUN_A, LUN_B], "count": 9},
    "path-lost": {"node": "n2", "wwid": LUN_B, "paths": ["a", "b", "c", "d", "e"], "count": 7},
    "path-failed": {"node": "n2", "wwid": LUN_B, "paths": ["a"], "count": 1},
    "path-back": {"node": "n2", "wwid": LUN_B, "paths": ["a"], "count": 1},
    "paths-expected": {"node": "n2", "wwid": LUN_B, "before": 2, "after": 4, "expected_source": "learned"},
    "node": {"node": "n2", "before": "online", "after": "offline"},
    "node-flapping": {"node": "n2", "flapping": True},
    "detach-presumed": {"node": "n2", "wwid": LUN_B},
    "double-use": {"code": "mounted-twice", "wwid": LUN_B, "nodes": ["n1", "n2"]},
    "direct-use": {"node": "n2", "wwids": [LUN_B]},
    "apply": {"node": "n2", "before": "in-sync", "after": "in-sync", "codes": ["x"]},
    "map-renamed": {"node": "n2", "wwid": LUN_B, "old_name": "mpatha", "new_name": "db"},
    "edit": {"author": "n1", "keys": ["defaults", f"wwid/{LUN_A}", "storage/s", "overrides"], "more_keys": 3, "reason": "why"},
    "late-edit": {"author": "n1", "keys": ["defaults"], "more_keys": 0, "reason": ""},
    "conflict-opened": {"key": f"wwid/{LUN_A}"},
    "conflict-changed": {"key": f"wwid/{LUN_A}"},
    "conflict-resolved": {"key": "defaults"},
    "task-created": TASK | {"author": "n1", "reason": "why"},
    "task-step": TASK | {"node": "n2", "state": "waiting", "detail": "a path is down"},
    "task-finished": TASK | {"state": "cancelled", "detail": ""},
    "agent-started": {"node": "n1", "version": "1"},
    "snapshot-taken": {"edits": 1},
    "log-collected": {"edits": 2},
    "more": {"of": "cell", "count": 9},
} | {kind: {"node": "n3"} for kind in ("member-joined", "member-left", "member-retired", "agent-stopped")}
EXPECTED_TEXTS = {
    "cell": "LUN vmpool-a on n2 is degraded, was healthy (a path has failed, of-a-later-version)",
    "path-lost": "LUN vmpool-b on n2 lost 7 paths: a, b, c, d and 3 more",
    "flapping": "vmpool-a on n2 is flapping",
    "settled": "9 resources on n2 stopped flapping: vmpool-a, vmpool-b and 7 more",
    "direct-use": "n2 uses vmpool-b through one path without a map",
    "apply": "Configuration on n2: still in sync (x)",
    "task-created": "n1 requested “Resize vmpool-a”: why",
    "task-step": "Resize vmpool-a on n2: waiting (a path is down)",
    "task-finished": "Resize vmpool-a: cancelled",
    "edit": "n1 changed Defaults, LUN vmpool-a, Storage s and 4 more: why",
}
DESCRIBE_EVENTS = """async (events) => {
  const { describeEvent } = await import("/static/events/descriptions.js");
  const names = { of: (wwid) => (wwid.startsWith("3") && wwid.includes("00a00") ? "vmpool-a" : "vmpool-b") };
  return events.map((event) => describeEvent(event, names));
}"""


def test_every_kind_is_translated_and_incomplete_events_fall_back_to_their_message(modules: Page) -> None:
    assert set(SAMPLES) == set(EVENT_KINDS) - {"alarm"}
    whole = [{"kind": kind, "message": "as told"} | sample for kind, sample in SAMPLES.items()]
    output = dict(zip(SAMPLES, modules.evaluate(DESCRIBE_EVENTS, whole), strict=True))
    assert all(found["localized"] and "as told" not in found["words"] and "{" not in found["words"] for found in output.values()), output
    assert {kind: output[kind]["words"] for kind in EXPECTED_TEXTS} == EXPECTED_TEXTS
    lacking = [{"kind": kind, "message": "as told"} | dict.fromkeys(sample) for kind, sample in SAMPLES.items()]
    odd = [{"kind": kind, "message": "as told", "node": {"x": 1}} for kind in [*EVENT_KINDS, "of-a-later-version", "constructor"]]
    assert all(found == {"words": "as told", "localized": False} for found in modules.evaluate(DESCRIBE_EVENTS, [*lacking, *odd]))


def test_every_kind_of_event_has_a_group_and_words(cluster: Any, visit: Any) -> None:
    page = visit(cluster.nodes[0], "#/events").page
    groups = page.evaluate("() => import('/static/events/query.js').then(({ GROUPS }) => Object.values(GROUPS).flat())")
    assert sorted(groups) == sorted(EVENT_KINDS)
    page.wait_for_selector(".event")
    labels = page.locator("select[aria-label=Kind] option").evaluate_all(
        "(all) => Object.fromEntries(all.map((o) => [o.value, o.textContent]))"
    )
    assert set(EVENT_KINDS) < set(labels) and all(labels.values())


def test_an_edit_on_three_nodes_is_one_line_and_a_failure_has_its_own(cluster: Any, visit: Any, accessible: Any) -> None:
    def apply(node: str, before: str, after: str, *codes: str) -> dict[str, Any]:
        return {"kind": "apply", "node": node, "before": before, "after": after, "codes": codes}

    edit = {"kind": "edit", **SAMPLES["edit"], "person": "<b>alice</b>"}
    begun = [edit, *(apply(node, "in-sync", "pending") for node in ("n1", "n2", "n3"))]
    events = [*begun, *(apply(node, "pending", "in-sync") for node in ("n1", "n2", "n3"))]
    events += [*begun, apply("n1", "pending", "in-sync"), apply("n2", "pending", "failed", "x"), {"kind": "cell", **SAMPLES["cell"]}]
    page = opened(visit, cluster.nodes[0], stored_events(len(events), lambda number: events[number - 1]))
    lines, courses = page.locator(".event"), page.locator(".event summary")
    assert lines.evaluate_all("(all) => all.map((line) => line.dataset.kind)") == ["cell", "apply", "edit", "edit"]
    assert courses.all_inner_texts() == ["failed: n2 · being applied: n3 · 4 steps on the nodes", "6 steps on the nodes"]
    courses.last.click()
    assert "<b>alice</b>@n1 changed" in lines.last.inner_text() and lines.last.locator("li:visible").count() == 6
    accessible(page)
    page.get_by_label("Kind", exact=True).select_option("apply")
    assert lines.count() == 11


@pytest.mark.nightly
def test_the_line_of_an_edit_moves(calm: Any, visit: Any) -> None:
    page = visit(calm, "#/events").page
    page.wait_for_selector(".event")
    calm.run("lun", "rm", LUN_B, "--reason", "moving")
    try:
        line = page.locator(".event:has-text('moving')")
        line.locator("summary").click()
        for node in ("n1", "n2", "n3"):
            line.locator(f"li:has-text('on {node} is absent')").wait_for()
    finally:
        calm.run("lun", "add", LUN_B, "--alias", "vmpool-b")
        wait_for("it is back", lambda: calm.get(f"/v1/luns/{LUN_B}")["state"] == "healthy")
