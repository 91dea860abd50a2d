"""The details of an expanded row: current and last known paths, flags of working LUNs, and accepting paths."""

import re
import signal
from collections.abc import Callable
from typing import Any

import pytest
from playwright.sync_api import expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import LUN_A, LUN_B, device, path_id
from store.codes.maps import IO_HANGS, MERGED_LUNS, SINGLE_FAILURE_DOMAIN
from store.codes.table import CODE_TABLE

LATER = re.compile(r"accepted by \S+@n1 until .+: port 2 is <b>being</b> replaced")


def opened(page: Any, wwid: str) -> Any:
    """Expand a row, wait for its paths and return its content."""
    page.locator(f".grid-row[data-key='multipath.map {wwid}'] button.lun").click()
    page.wait_for_selector(".detail .path")
    return page.locator(".grid-detail").first


def card(detail: Any, node: str) -> Any:
    """Return the card of one node."""
    return detail.locator(".node-card", has=detail.page.locator(f"h3 :text-is('{node}')"))


def ends(node: Node, fabric: int) -> str:
    """Return the text that the page shows for a path."""
    transport, _, rest = path_id(node, fabric).partition(":")
    return f"{transport} {rest.replace('>', ' → ')}"


def parts(dialog: Any, node: str) -> dict[str, list[str]]:
    """Return the paths that the dialog lists for a node, by state."""
    found = dialog.locator(f".accept-list section[data-node='{node}']")
    found.wait_for()
    return {state: found.locator(f".path[data-state={state}] .target").all_inner_texts() for state in ("active", "lost")}


def acks(node: Node) -> Any:
    return node.get("/v1/dump")["acks"]


@pytest.fixture
def alter_paths(cluster: Any) -> Callable[..., None]:
    """Return a function that alters the paths a page receives for a LUN. `change` modifies the agent's cells, keyed by node."""

    def plant(page: Any, wwid: str, change: Callable[[dict[str, Any]], None]) -> None:
        def paths(route: Any) -> None:
            document = route.fetch().json()
            change(document["nodes"])
            route.fulfill(json=document)

        page.route(f"**/v1/luns/{wwid}/paths", paths)

    return plant


# -- current and last known state -------------------------------------------------------------------------------------


def test_an_offline_node_shows_its_last_known_paths(cluster: Any, visit: Any, accessible: Any) -> None:
    n1, n2, _ = cluster.nodes
    page = visit(n1).page
    found = card(opened(page, LUN_A), "n2")
    line = found.locator(".path").first.element_handle()
    assert line.get_attribute("data-state") == "active"
    n2.stop("agent", signal.SIGKILL)
    try:
        page.wait_for_function("(line) => line.isConnected && line.dataset.state === 'unknown'", arg=line, timeout=patient(30_000))
        assert found.locator(".path .state").all_inner_texts() == ["last known: active"] * 2
        assert found.locator("[data-state=active], [data-state=healthy]").count() == 0, "nothing of it is green"
        assert "Last known state: healthy" in found.locator(".reasons").inner_text() and "2 of 2" not in found.inner_text()
        accessible(page)
    finally:
        n2.start_agent()
    found.locator(".path[data-state=active]").nth(1).wait_for(timeout=patient(20_000))
    cluster.wait_online()


@pytest.mark.nightly
def test_ages_are_requested_again(cluster: Any, visit: Any, alter_paths: Any) -> None:
    page, ages = visit(cluster.nodes[0]).page, iter(range(10, 10_000, 10))
    alter_paths(page, LUN_A, lambda nodes: nodes["n2"].update(age_seconds=float(next(ages))))
    found = card(opened(page, LUN_A), "n2").locator(".counts").element_handle()
    page.wait_for_function("(counts) => /as of [3-9]0 s/.test(counts.innerText)", arg=found, timeout=patient(15_000))


def test_ages_keep_increasing_while_the_agent_does_not_answer(cluster: Any, visit: Any) -> None:
    page, asked = visit(cluster.nodes[0]).page, []

    def once(route: Any) -> None:
        asked.append(route)
        if len(asked) == 1:
            document = route.fetch().json()
            document["nodes"]["n2"]["age_seconds"] = 20.0
            route.fulfill(json=document)

    page.route(f"**/v1/luns/{LUN_A}/paths", once)
    found = card(opened(page, LUN_A), "n2").locator(".counts").element_handle()
    age = "Number(/as of (\\d+) s/.exec(counts.innerText)?.[1] ?? 0)"
    first = page.wait_for_function(f"(counts) => {age}", arg=found).json_value()
    assert 20 <= first < 30
    page.wait_for_function(f"([counts, first]) => {age} >= first + 4", arg=[found, first], timeout=patient(12_000))
    assert len(asked) == 2, "what is not answered is not asked again"
    asked[1].continue_()


@pytest.mark.nightly
def test_flags_and_path_states_are_shown_in_words(cluster: Any, visit: Any, alter_paths: Any, accessible: Any) -> None:
    def odd(nodes: dict[str, Any]) -> None:
        nodes["n1"]["flags"] = ["single-failure-domain", "of-another-version", "merged-luns"]
        nodes["n2"] |= {"state": "failed", "reasons": ["io-hangs"], "flags": ["io-hangs"], "queueing": "retry"}
        [group] = nodes["n2"]["path_groups"]
        first, second = group["paths"]
        nodes["n2"]["path_groups"] = [group | {"paths": [first]}, group | {"group": 2, "paths": [second]}]
        first |= {"class": "failed", "chk": "i/o pending", "dm": "failed", "dev_state": "transport-offline"}
        second |= {"class": "failed", "chk": "of another version", "dm": "active", "dev_state": "running"}
        nodes["n3"] |= {"state": "unknown", "reasons": ["daemon-down"], "flags": ["merged-luns"]}

    page = visit(cluster.nodes[0]).page
    alter_paths(page, LUN_A, odd)
    detail = opened(page, LUN_A)
    flags = card(detail, "n1").locator(".reasons li[data-state]")
    assert flags.all_inner_texts() == [
        CODE_TABLE[MERGED_LUNS].description,
        CODE_TABLE[SINGLE_FAILURE_DOMAIN].description,
        "of-another-version",
    ]
    assert flags.evaluate_all("(all) => all.map((each) => each.dataset.state)") == ["failed", "degraded", "degraded"]
    assert card(detail, "n1").locator("header .state").inner_text() == "healthy"
    assert card(detail, "n2").locator(".reasons li").all_inner_texts() == [CODE_TABLE[IO_HANGS].description, "queueing: for a limited time"]
    first, second = card(detail, "n2").locator(".path .more").all_inner_texts()
    assert first == "a path check is in progress, the kernel does not use this path, the transport is offline, group 1"
    assert second == "chk of another version, group 2"
    assert (
        card(detail, "n3").locator(".reasons li[data-state=unknown]").inner_text() == f"last known: {CODE_TABLE[MERGED_LUNS].description}"
    )
    assert card(detail, "n3").locator(".path .state").first.inner_text() == "last known: active"
    accessible(page)


# -- accepting --------------------------------------------------------------------------------------------------------


def test_accepting_lists_the_paths_and_is_shown_afterwards(cluster: Any, visit: Any, accessible: Any) -> None:
    n1, _, n3 = cluster.nodes
    page = visit(n1).page
    found = card(opened(page, LUN_B), "n3")
    n3.ask_host(f"del path {device(1, 2)}")
    page.get_by_role("button", name="Expect fewer paths on n3").click()
    dialog = page.get_by_role("dialog")
    assert parts(dialog, "n3") == {"active": [ends(n3, 1)], "lost": [ends(n3, 2)]}
    assert dialog.locator(".accept-list section").count() == 1
    dialog.get_by_label("Reason").fill("port 2 is <b>being</b> replaced")
    assert dialog.get_by_label("Applies").input_value() == "1d" and "One path left: if it fails" in dialog.inner_text()
    accessible(page)
    dialog.get_by_role("button", name="Expect fewer paths", exact=True).click()
    line = found.locator(".reasons li", has_text="accepted by").filter(has_text="port 2")  # an earlier test may have left an acceptance
    line.wait_for()
    assert LATER.fullmatch(line.inner_text()), line.inner_text()
    written = acks(n1).get(f"ack/n3/{LUN_B}", {})
    with judging_writes():
        assert written.get("paths") == path_id(n3, 1) and written["expires"] and written["reason"].startswith("port 2")
    accessible(page)
    page.goto(page.url.partition("#")[0] + "#/history")
    page.wait_for_selector("text=Accepted: n3/vmpool-b")
    n3.ask_host(f"add path {device(1, 2)}")


def test_exactly_the_paths_in_the_dialog_are_accepted(cluster: Any, visit: Any) -> None:
    n1, _, n3 = cluster.nodes
    page = visit(n1, allowed=("409",)).page
    opened(page, LUN_B)
    n3.ask_host(f"del path {device(1, 2)}")
    page.get_by_role("button", name="Expect fewer paths on n3").click()
    dialog = page.get_by_role("dialog")
    assert parts(dialog, "n3") == {"active": [ends(n3, 1)], "lost": [ends(n3, 2)]}
    dialog.get_by_label("Reason").fill("typed")
    before = acks(n1).get(f"ack/n3/{LUN_B}")
    n3.ask_host(f"add path {device(1, 2)}")
    wait_for("n1 sees the path again", lambda: _cell(n1, LUN_B, "n3")["paths"]["usable"] == 2, 10)
    n3.ask_host(f"del path {device(1, 1)}")
    wait_for("n1 sees that the other is lost", lambda: _cell(n1, LUN_B, "n3")["paths"]["usable"] == 1, 10)
    dialog.get_by_role("button", name="Expect fewer paths", exact=True).click()
    dialog.locator(".fault:has-text('The paths have changed')").wait_for()
    assert acks(n1).get(f"ack/n3/{LUN_B}") == before, "nothing was written"
    assert parts(dialog, "n3") == {"active": [ends(n3, 2)], "lost": [ends(n3, 1)]}
    assert dialog.get_by_label("Reason").input_value() == "typed"
    dialog.get_by_role("button", name="Expect fewer paths", exact=True).click()
    dialog.wait_for(state="detached")
    with judging_writes():
        assert acks(n1).get(f"ack/n3/{LUN_B}", {}).get("paths") == path_id(n3, 2)


def _cell(viewer: Node, wwid: str, node: str) -> Any:
    return viewer.get(f"/v1/luns/{wwid}")["nodes"][node]


def test_accepting_does_not_hide_a_failure(cluster: Any, visit: Any, accessible: Any) -> None:
    n1, _, n3 = cluster.nodes
    page = visit(n1, allowed=("422",)).page
    detail = opened(page, LUN_B)
    n3.ask_host(f"del path {device(1, 2)}")
    offered = page.get_by_role("button", name="Expect fewer paths on n3")
    offered.click()
    dialog = page.get_by_role("dialog")
    before = acks(n1)
    n3.ask_host(f"fail path {device(1, 1)}")
    wait_for("n1 sees that none is usable", lambda: _cell(n1, LUN_B, "n3")["paths"]["usable"] == 0, 10)
    dialog.get_by_role("button", name="Expect fewer paths", exact=True).click()
    fault = dialog.locator(".fault:has-text('has no usable path')")
    fault.wait_for()
    assert "would hide a failure" in fault.inner_text() and acks(n1) == before
    accessible(page)
    dialog.get_by_role("button", name="Cancel").click()
    card(detail, "n3").locator(".path[data-state=failed]").wait_for()
    assert offered.is_hidden() and card(detail, "n3").locator(".path[data-state=lost]").count() == 1


@pytest.mark.nightly
def test_on_all_nodes_and_in_german(cluster: Any, visit: Any, accessible: Any) -> None:
    n1, n2, n3 = cluster.nodes
    page = visit(n1, locale="de-DE", viewport={"width": 360, "height": 800}, color_scheme="dark").page
    opened(page, LUN_A)
    for each in (n2, n3):
        each.ask_host(f"del path {device(0, 2)}")
    page.get_by_role("button", name="Weniger Pfade erwarten auf allen Knoten").click()
    dialog = page.get_by_role("dialog")
    assert parts(dialog, "n2") == {"active": [ends(n2, 1)], "lost": [ends(n2, 2)]}
    assert dialog.locator(".accept-list h3").all_inner_texts() == ["n2", "n3"], "nothing is accepted where nothing is lost"
    assert "1 Pfad wird nicht mehr erwartet:" in dialog.inner_text()
    accessible(page)
    dialog.get_by_role("button", name="Weniger Pfade erwarten", exact=True).click()
    dialog.wait_for(state="detached")
    with judging_writes():
        assert {key: ack["paths"] for key, ack in acks(n1).items() if key.endswith(LUN_A)} == {
            f"ack/{each.name}/{LUN_A}": path_id(each, 1) for each in (n2, n3)
        }


def test_a_problem_that_began_while_the_agent_was_down_is_shown_as_since_before(cluster: Any, visit: Any) -> None:
    n1 = cluster.nodes[0]
    n1.stop()
    try:
        n1.ask_host(f"fail path {device(0, 1)}")
    finally:
        n1.start_agent()
    since = opened(visit(n1).page, LUN_A).locator(".facts .state")
    expect(since).to_have_text(re.compile(r"^degraded since before \d+ \w+.* \d\d:\d\d:\d\d$"))
    n1.ask_host(f"reinstate path {device(0, 1)}")
    expect(since).to_contain_text("healthy")
    n1.ask_host(f"fail path {device(0, 1)}")
    expect(since).to_have_text(re.compile(r"^degraded since \d"))
