"""Tasks on the page: finding, growing and retiring LUNs on two agents, and the explanations for users who cannot start a task."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Locator, Page, Route, expect

from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.patience import patient
from tests.browser.configuration_panel import STALE
from tests.browser.navigation import open_panel

GROWING, OLD, DEAD, NEW = LUNS = [f"3600140500000000{letter}0000000000000001" for letter in "abcd"]
NAMES = {GROWING: "growing", OLD: "old", DEAD: "dead"}
HOSTILE = "<img src=x onerror=alert(1)> \u202egnp.exe " + "x" * 127
VOLUME = "vg_old/vm-104-disk-0"
REFUSED = r"status of (404|422)"
"""A refused dry run, or the open row's last request for the paths of a LUN that was just retired."""
SLOW_MS = patient(30_000)


def write_luns(node: Node, extra_lines: dict[str, str]) -> None:
    """Write a host's LUN file, with further lines for some LUNs. `NEW` has only one path on n2, and appears at the first scan."""
    lines = []
    for number, wwid in enumerate(LUNS):
        lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "PURE"', 'product = "FlashArray"', 'rev = "1"', f"size_bytes = {2**30}"]
        lines += [extra_lines.get(wwid, "needs_scan = true" if wwid == NEW else "")]
        for port in range(1 if (wwid, node.name) == (NEW, "n2") else 2):
            lines += ["[[lun.path]]", f'dev = "sd{"abcdefgh"[2 * number + port]}"', f'host_wwpn = "0x2100000e1e000{node.name[1]}0{port}"']
            lines += ['target_wwnn = "0x50014380242b0000"', f'target_wwpn = "0x50014380242b0{port}01"']
    new = node.luns.with_suffix(".new")
    new.write_text("\n".join(lines) + "\n")
    new.replace(node.luns)


@pytest.fixture(scope="module")
def nodes(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    """Two nodes with three configured LUNs. Each test changes only its own LUN."""
    cluster = Cluster(tmp_path_factory.mktemp("t"), 2, web=True)
    for node in cluster.nodes:
        write_luns(node, {})
    with running(cluster):
        first = cluster.nodes[0]
        config = "".join(f"wwid: {wwid}\n\talias {name}\n\tno-path-retry queue\n\n" for wwid, name in NAMES.items())
        answer = first.ask("PUT", "/v1/config", config, if_match=first.ask("GET", "/v1/config").digest)
        assert answer.status == 200, answer.body
        wait_for("the maps exist", lambda: [lun["state"] for lun in first.get("/v1/status")["luns"]] == ["healthy"] * len(NAMES), 60)
        yield cluster.nodes


def open_dialog(page: Page, wwid: str, action: str) -> Locator:
    """Open a LUN's row and one of its dialogs, and wait for the dry run."""
    open_panel(page, "multipath")
    row = page.locator(f".grid-row[data-key='multipath.map {wwid}'] button.lun")
    if row.get_attribute("aria-expanded") != "true":
        row.click()
    page.get_by_role("group", name=NAMES[wwid], exact=True).get_by_role("button", name=action).press("Enter")
    expect(page.locator(".task-plan")).not_to_have_attribute("data-result", "loading", timeout=SLOW_MS)
    return page.locator("dialog")


def newest_task(page: Page) -> Locator:
    """Return the task that the page has just started, which has the focus."""
    opener = page.locator(".tasks .entry > .opener").first
    expect(opener).to_be_focused(timeout=SLOW_MS)
    return page.locator(".tasks .entry").first


def expect_states(task: Locator, *states: str) -> None:
    """Wait for the state of the task, followed by those of its nodes."""
    expect(task.locator(".state")).to_have_text(list(states), timeout=SLOW_MS)


def test_a_rescan_leads_to_adding_the_lun(nodes: list[Node], visit: Any, axe: Any) -> None:
    page = visit(nodes[0], "#/tasks", allowed=(STALE,)).page  # `lun add` outdates the page's draft
    page.get_by_role("button", name="Scan for new LUNs …").click()
    axe(page, "rescan dialog")
    page.get_by_label("Reason").fill("new volume")
    page.keyboard.press("Enter")
    task = newest_task(page)
    expect_states(task, "done", "done", "done")
    expect(task.locator(".author")).to_have_text(re.compile(".+@n1"))
    expect(task.locator(f"tr[data-wwid='{NEW}']")).to_contain_text("Fewer paths on n2")
    axe(page, "found LUNs")
    task.get_by_role("link", name="Add 1 LUN to the configuration").click()
    expect(page.locator(f".seen tr[data-wwid='{NEW}'] input[type=checkbox]")).to_be_checked()
    page.locator(".seen button.primary").click()
    expect(page.locator(".seen tbody tr")).to_have_count(0)
    nodes[0].run("lun", "add", NEW)
    open_panel(page, "tasks")
    expect(task.locator(".task-message")).to_contain_text("1 found LUN has since been added to the configuration.")
    expect(task.locator(".found-luns")).to_be_hidden()


def test_pvresize_ignores_a_node_only_after_consent(nodes: list[Node], visit: Any, axe: Any) -> None:
    sent = []

    def with_unknown_node(route: Route) -> None:
        body: Any = route.request.post_data_json
        sent.append(body["ignore_nodes"])
        risk = {"message": "group `rm it` may be activated", "hint": "Run `vgchange -an vg` on n2", "steps": []}
        route.fulfill(json={"plan": {"nodes": [], "risks": [risk], "unknown_nodes": ["n2"] if body["pvresize"] else []}})

    page = visit(nodes[0]).page
    page.route("**/v1/tasks/resize?*", with_unknown_node)
    dialog = open_dialog(page, GROWING, "Resize")
    for control, is_checked in (("pvresize", True), ("Ignore n2", True), ("pvresize", False)):
        with page.expect_response("**/v1/tasks/resize?*"):
            dialog.get_by_role("checkbox", name=control).set_checked(is_checked)
    assert sent == [[], [], ["n2"], []]
    expect(dialog.locator(".command")).to_have_text(["vgchange -an vg"])
    axe(page, "resize dialog")


def test_a_resize_waits_for_a_path_and_can_be_cancelled_and_repeated(nodes: list[Node], visit: Any) -> None:
    for node in nodes:
        write_luns(node, {GROWING: f"array_size_bytes = {2**31}"})
    nodes[1].ask_host("fail path sda")
    page = visit(nodes[0]).page
    open_dialog(page, GROWING, "Resize").get_by_role("button", name="Resize").click()
    task = newest_task(page)
    expect_states(task, "waiting", "done", "waiting")
    expect(task.locator("[data-node=n2]")).to_contain_text("sda")
    task.get_by_role("button", name="Cancel the task").click()
    page.locator("dialog").get_by_role("button", name="Cancel the task").click()
    expect_states(task, "cancelled", "done", "skipped")
    expect(task.get_by_role("button", name="Cancel the task")).to_be_hidden()

    nodes[1].ask_host("reinstate path sda")
    open_dialog(page, GROWING, "Resize").get_by_role("button", name="Resize").click()
    expect_states(newest_task(page), "done", "done", "done")
    expect(task.locator("[data-node=n2]")).to_contain_text("size: 2 GiB")
    open_panel(page, "events")
    cancelled = page.locator(".event[data-kind=task-finished]", has_text="Resize growing: cancelled")
    cancelled.get_by_role("link", name=re.compile("^Task")).click()
    expect(page.locator(".tasks .opener:focus .state")).to_have_text("cancelled")


def test_a_dead_lun_is_refused_while_a_path_works_and_then_needs_two_confirmations(nodes: list[Node], visit: Any, axe: Any) -> None:
    page = visit(nodes[0], allowed=(REFUSED,)).page
    dialog = open_dialog(page, DEAD, "Retire")
    retire = dialog.get_by_role("button", name="Retire")
    dialog.get_by_label("The LUN is dead").check()
    expect(dialog.locator(".task-plan")).to_contain_text(re.compile("Refused.*sde"), timeout=SLOW_MS)
    expect(retire).to_be_disabled()
    for node in nodes:
        node.ask_host("fail path sde")
        node.ask_host("fail path sdf")
    dialog.get_by_role("button", name="Check again").click()
    confirmations = dialog.locator(".task-confirmation input")
    expect(confirmations).to_have_count(2, timeout=SLOW_MS)
    dialog.get_by_label("Fail the waiting I/O").check()
    expect(retire).to_be_disabled()
    dialog.get_by_label("I accept the loss of queued writes").check()
    axe(page, "dead LUN")
    retire.click()
    expect_states(newest_task(page), "done", "done", "done")


def add_inactive_volume(route: Route) -> None:
    """Add an inactive volume to the agent's plan, because a simulated host cannot have one."""
    response = route.fetch()
    body = response.json()
    if response.ok:
        body["plan"]["inactive_volumes"] = [VOLUME]
    route.fulfill(response=response, json=body)


def test_a_retirement_shows_refusals_and_asks_for_volumes_and_unknown_nodes(nodes: list[Node], visit: Any, axe: Any) -> None:
    n1, n2 = nodes
    write_luns(n1, {OLD: 'mount = "/srv/data"'})
    page = visit(n1, allowed=(REFUSED,)).page
    dialog = open_dialog(page, OLD, "Retire")
    retire = dialog.get_by_role("button", name="Retire")
    expect(dialog.locator(".task-plan")).to_contain_text(re.compile("Refused.*/srv/data"))
    expect(retire).to_be_disabled()

    write_luns(n1, {})
    page.route("**/v1/tasks/retire?dry_run=true", add_inactive_volume)
    n2.stop()
    try:
        dialog.get_by_role("button", name="Check again").click()
        ignore = dialog.get_by_label("Ignore n2")
        expect(ignore).not_to_be_checked(timeout=SLOW_MS)
        axe(page, "refused retirement")
        ignore.check()
        expect(dialog.locator(".task-confirmation")).to_contain_text(VOLUME, timeout=SLOW_MS)
        expect(retire).to_be_disabled()
        dialog.get_by_label("I no longer need this data").check()
        with page.expect_request("**/v1/tasks/retire") as sent:
            retire.click()
        confirmed = {"ignore_nodes": ["n2"], "confirmed_volumes": [VOLUME], "dead": False, "lose_queued_writes": False}
        assert sent.value.post_data_json == {"lun": OLD, "reason": "", **confirmed}
        task = newest_task(page)
        expect_states(task, "waiting", "done", "unknown")
    finally:
        n2.start_agent()
    expect_states(task, "done", "done", "done")
    expect(task).to_contain_text("You can now unmap it on the array.")
    expect(page.locator(".notice.fault")).to_have_count(0)


def changed_response(path: str, **changes: Any) -> dict[str, Any]:
    """Return the routes of a visit that change fields of the agent's response."""
    return {f"**{path}": lambda route: route.fulfill(json=route.fetch().json() | changes)}


@pytest.mark.parametrize(
    ("path", "changes", "explanation"),
    [("/v1/whoami", {"may_write": False}, "read-only access"), ("/v1/cluster/level", {"level": 5}, "pathmesh cluster level --raise 6")],
)
def test_an_explanation_replaces_the_buttons(nodes: list[Node], visit: Any, path: str, changes: dict[str, Any], explanation: str) -> None:
    page = visit(nodes[0], routes=changed_response(path, **changes)).page
    page.locator(f".grid-row[data-key='multipath.map {GROWING}'] button.lun").click()
    expect(page.locator(".lun-actions")).to_contain_text(explanation)
    expect(page.locator(".lun-actions button:visible:not(.copy)")).to_have_count(0)
    open_panel(page, "tasks")
    expect(page.locator(".tasks .row-of-controls")).to_contain_text(explanation)
    expect(page.locator(".tasks .row-of-controls > button")).to_be_hidden()


def test_text_from_peers_stays_text_on_a_german_phone(nodes: list[Node], visit: Any, accessible: Any) -> None:
    texts = dict.fromkeys(("step", "code", "message", "hint", "name", "author", "reason", "vendor", "product"), HOSTILE)
    node = texts | {"node": "n2", "state": "manual", "reachable": True, "ignored": True, "notes": [HOSTILE], "commands": [HOSTILE]}
    lun = texts | {"wwid": NEW, "size_bytes": 1, "retired": True, "paths": {"n2": 1}, "fewer_paths": ["n2"]}
    task = texts | {"id": "0a1b2c3d", "operation": "rescan", "wwid": None, "state": "waiting", "created": "2026-01-02T03:04:05Z"}
    invalid = task | {"id": "ffffffff", "operation": None, "state": "invalid", "nodes": [], "luns": []}
    routes = changed_response("/v1/tasks", tasks=[invalid, task | {"nodes": [node], "luns": [lun]}])
    page = visit(nodes[0], routes=routes, locale="de-DE", viewport={"width": 360, "height": 800}, color_scheme="dark").page
    page.goto(page.url.partition("#")[0] + "#/tasks?task=0a1b2c3d")
    expect_states(newest_task(page), "wartet", "Handarbeit nötig")
    page.get_by_role("button", name="Unbekannter Vorgang").click()
    expect(page.locator(".task-step code")).to_have_text(HOSTILE.replace("\u202e", "\\u202e"))
    expect(page.locator(".tasks img")).to_have_count(0)
    expect(page.locator(".found-luns a:visible")).to_have_count(0)
    accessible(page)
