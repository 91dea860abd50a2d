"""The SAN panel with routed responses: a large diagram, the keyboard, and answers that arrive late."""

import re
from typing import Any

from playwright.sync_api import Page, Route, expect

from scripts.cluster.nodes import Cluster
from scripts.cluster.sample import device
from tests.browser.navigation import open_panel
from tests.browser.problems import problem, reporting, step
from tests.browser.responses import large_san

YES = {"answer": "yes", "reasons": [], "warnings": [], "would_lose": [], "left_out": []}
GEOMETRY = """() => {
  const parts = [...document.querySelectorAll(".san-part")];
  const boxes = parts.map((part) => part.getBoundingClientRect());
  const overlap = (a, b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  return {
    overlapping: boxes.filter((a) => boxes.some((b) => overlap(a, b))).length,
    truncated: parts.filter((part) => part.scrollWidth > part.clientWidth).length,
    wrapped: parts.filter((part) => part.querySelector("bdi").offsetHeight > 20).length,
  };
}"""


def open_large_san(page: Page, **fields: Any) -> None:
    page.route("**/v1/san", lambda route: route.fulfill(json=large_san() | fields))
    page.locator("#nav").get_by_role("link", name="SAN").click()
    expect(page.locator(".san-canvas .san-part")).to_have_count(32 + 2 + 4 + 16)


def test_16_nodes_and_16_array_ports_are_readable_and_work_with_the_keyboard(cluster: Cluster, visit: Any, axe: Any) -> None:
    page = visit(cluster.nodes[0]).page
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.fulfill(json=YES))
    open_large_san(page)
    assert page.evaluate(GEOMETRY) == {"overlapping": 0, "truncated": 0, "wrapped": 0}
    wires = page.locator(".san-canvas .wire")
    expect(wires).to_have_count(32 + 16)
    states = wires.evaluate_all("(wires) => wires.map((wire) => wire.dataset.state)")
    assert [states.count(state) for state in ("failed", "degraded", "unknown")] == [1, 2, 2], "a dead port is one broken line"
    dashes = wires.evaluate_all("(wires) => wires.map((wire) => getComputedStyle(wire.firstChild).strokeDasharray)")
    assert len(set(dashes)) == len(set(states)) == 4, "the states differ in more than colour"
    expect(page.get_by_role("row", name="Array port CT3.FC1")).to_contain_text("Link to 21000024ff4c0301 on pve03: down")

    assert page.locator(".san-canvas [tabindex='0']").count() == 1
    page.locator(".san-canvas [tabindex='0']").focus()
    for key in ("ArrowRight", "ArrowRight", "End", "ArrowUp", "Enter"):
        page.keyboard.press(key)
    expect(page.locator(".san-selection h2")).to_have_text("Array port CT3.FC1")
    expect(page.locator(".san-canvas .wire:not(.dimmed)")).to_have_count(16 + 1)
    expect(page.locator(".san-canvas .wire:not(.dimmed)[data-state=failed]")).to_have_count(0)  # pve03 reaches the other ports
    expect(page.locator(".san-canvas .wire:not(.dimmed)[data-state=degraded]")).to_have_count(2)
    expect(page.locator(".san-answer")).to_have_attribute("data-answer", "yes")
    axe(page, "large SAN")
    page.keyboard.press("Escape")
    expect(page.locator(".san-selected")).to_be_hidden()


def test_a_node_in_maintenance_is_marked_and_its_down_paths_are_counted_apart(cluster: Cluster, visit: Any, accessible: Any) -> None:
    window = {"kind": "node", "id": "pve03", "title": "node pve03", "since": "2026-01-05T10:00:00Z", "expires": None, "reason": ""}
    page = visit(cluster.nodes[0], routes=reporting([], maintenance=[window], watched={"paths": {"up": 4160, "down": 640}})).page
    open_large_san(page, links=[link | {"paths_down": 40 * (link["state"] == "down")} for link in large_san()["links"]])
    expect(page.locator(".san .panel-head")).to_contain_text("80 of the down paths are on pve03 (in maintenance)")
    expect(page.locator(".san-group[data-maintenance]")).to_have_attribute("aria-label", "pve03, in maintenance")
    expect(page.get_by_role("row", name="Array port CT1.FC2")).to_contain_text("40 of the down paths are on pve03")
    accessible(page)


def test_a_yes_is_withdrawn_on_a_change_and_a_late_yes_is_ignored(cluster: Cluster, visit: Any) -> None:
    n1, n2, _ = cluster.nodes
    page = visit(n1).page
    held: list[Route] = []
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.fulfill(json=YES))
    open_large_san(page)
    page.locator(".san-part[data-part='fabric:A']").click()
    answer = page.locator(".san-answer")
    expect(answer).to_have_attribute("data-answer", "yes")
    expect(answer).to_contain_text("only the hosts' paths")

    page.route("**/v1/san/ok-to-stop?*", lambda route: held.append(route))
    page.wait_for_event("request", lambda request: "ok-to-stop" in request.url)
    n2.ask_host(f"fail path {device(0, 1)}")
    expect(page).to_have_title("(1) " + page.title().removeprefix("(1) "))
    assert answer.get_attribute("data-answer") != "yes"
    answer.evaluate(
        """(element) => {
          window.answers = [];
          new MutationObserver(() => answers.push(element.dataset.answer)).observe(element, { attributes: true });
        }"""
    )
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.fulfill(json={**YES, "answer": "no"}))
    held[0].fulfill(json=YES)
    expect(answer).to_have_attribute("data-answer", "no")
    assert "yes" not in page.evaluate("answers")


def test_a_consent_covers_only_the_losses_that_were_shown(cluster: Cluster, visit: Any, accessible: Any) -> None:
    whole = "pathmesh san ok-to-stop A --ignore-node n3"
    offline = {"message": "n3 is offline", "while_waiting": "n3 is offline. Add it", "steps": [step(f"If it is off, run `{whole}`")]}
    young = {"message": "a path is new", "while_waiting": "a path is new", "steps": [step("Run `pathmesh san ok-to-stop A --wait`")]}
    losses = [{"lun": "36a", "name": "vm-01", "node": "n1"}]
    check = YES | {"answer": "no", "reasons": ["Add `--wait`"], "causes": [offline, young], "would_lose": losses}
    check["reconnections"] = [step("Run `nvme connect -t tcp` on n2", nodes=("n2",))]
    started = []

    def maintain(route: Route) -> None:
        body: Any = route.request.post_data_json
        if not body.get("even_if_unsafe"):
            return route.fulfill(status=422, json={"code": "not-ok-to-stop", "check": check})
        if "dry_run" not in route.request.url:
            started.append(body)
        return route.fulfill(json={"warnings": []})

    page = visit(cluster.nodes[0], allowed=("status of 422",)).page
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.fulfill(json=check))
    page.route("**/v1/san/maintenance*", maintain)
    open_large_san(page)
    page.locator(".san-part[data-part='fabric:A']").click()
    texts = [f"n3 is offline. If it is off, run {whole}", "a path is new", "Run nvme connect -t tcp on n2"]
    expect(page.locator(".san-answer p[lang=en]")).to_have_text(texts)
    expect(page.locator(".san-answer .command")).to_have_text([whole, "nvme connect -t tcp"])
    page.get_by_role("button", name="Start maintenance").click()
    dialog = page.get_by_role("dialog")
    start, consent = dialog.get_by_role("button", name="Start", exact=True), dialog.get_by_label("Start the maintenance anyway")
    dialog.get_by_label("Ends automatically").select_option(label="never")
    start.click()
    consent.check()
    accessible(page)
    losses.append({"lun": "36b", "name": "vm-02", "node": "n1"})
    start.click()
    expect(dialog).to_contain_text("vm-02")
    expect(consent).not_to_be_checked()
    assert started == []
    consent.check()
    start.click()
    expect(dialog).to_have_count(0)
    assert started == [{"on": True, "reason": "", "expires_seconds": None, "part": "fabric:A", "even_if_unsafe": True}]


def test_a_refused_maintenance_is_checked_again_without_consent(cluster: Cluster, visit: Any) -> None:
    refusals = [YES | {"answer": "no", "would_lose": [{"lun": name, "name": name, "node": "n1"}]} for name in ("vm-01", "vm-02")]
    started = []

    def maintain(route: Route) -> None:
        body: Any = route.request.post_data_json
        if refusals and not body.get("even_if_unsafe"):
            return route.fulfill(status=422, json={"code": "not-ok-to-stop", "check": refusals.pop(0)})
        if "dry_run" not in route.request.url:
            started.append(body)
        return route.fulfill(json={"warnings": []})

    page = visit(cluster.nodes[0], allowed=("status of 422",)).page
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.fulfill(json=YES))
    page.route("**/v1/san/maintenance*", maintain)
    open_large_san(page)
    page.locator(".san-part[data-part='fabric:A']").click()
    page.get_by_role("button", name="Start maintenance").click()
    dialog = page.get_by_role("dialog")
    start, again = (dialog.get_by_role("button", name=name, exact=True) for name in ("Start", "Check again"))
    start.click()
    dialog.get_by_label("Start the maintenance anyway").check()
    again.click()
    expect(dialog).to_contain_text("vm-02")
    expect(start).to_be_disabled()
    again.click()
    expect(dialog).not_to_contain_text(re.compile("vm-02|not started"), use_inner_text=True)
    expect(start).to_be_enabled()
    assert started == []
    start.click()
    expect(dialog).to_have_count(0)
    assert [body.get("even_if_unsafe") for body in started] == [None]


def test_causes_whose_ports_are_up_are_drawn_and_the_graphs_follow_the_selection(cluster: Cluster, visit: Any, accessible: Any) -> None:
    host, slow, flapping, other = "pve01/fc:21000024ff4c0100", "fc:524a937c5a1e0000", "fc:524a937c5a1e0001", "fc:524a937c5a1e0020"
    counts = {"paths": 80, "luns": 40, "nodes": 2, "paths_left": 4, "message": "in English"}
    causes = [
        {"id": f"sick:{slow}", "kind": "sick", "parts": [slow], **counts},
        {"id": flapping, "kind": "flapping", "parts": [flapping], **counts},
        {"id": "sick:link", "kind": "sick", "parts": [f"link:{host}>{other}"], **counts},
        {"id": "luns", "kind": "lun", "parts": [], **counts, "paths_left": 0},
    ]
    busy = {"age_seconds": 600, "seconds": 60, "bytes_per_second": 3 << 20, "latency_seconds": 0.25}
    idle = {"age_seconds": 0, "seconds": 60, "bytes_per_second": 0, "latency_seconds": None}
    links = [{"host_port": host, "array_port": port, "points": points} for port, points in ((slow, [busy, idle]), (other, [busy]))]
    problems = [problem(number, cause=cause["id"], paths_left=4) for number, cause in enumerate(causes)]
    page = visit(cluster.nodes[0], routes=reporting(problems, causes=causes), locale="de-DE").page
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.fulfill(json=YES))
    page.route("**/v1/san/traffic", lambda route: route.fulfill(json={"node": "pve01", "seconds": 3600, "links": links, "omitted": 0}))
    open_large_san(page, causes=causes)
    open_panel(page, "overview")
    expect(page.locator(".problem-heading")).to_contain_text(["sind langsam", "fallen wiederholt aus", "sind langsam", "keinen Pfad"])
    open_panel(page, "san")
    expect(page.locator(f".san-part[data-part='{flapping}']")).to_contain_text("instabil")
    expect(page.locator(".san-canvas .wire[data-state=degraded]")).to_have_count(2 + 1 + 1 + 2)
    expect(page.locator(".san-luns")).to_contain_text("40 LUNs: kein Pfad")

    unknown = "unbekannt"
    expect(page.locator(".graph strong")).to_have_text(["0 byte/s", unknown, unknown, unknown])  # an old value is not the current one
    page.locator(f".san-part[data-part='{slow}'][data-state=degraded]").click()
    expect(page.locator(".graph .muted")).to_have_text(["Spitze 3 MiB/s", "Spitze 250 ms"])
    expect(page.locator(".graph path:last-child").first).to_have_attribute("d", "M2940 25h60M3540 100h60")
    expect(page.locator(".graph-scale span")).to_have_text(["4 MiB/s", "0", "500 ms", "0"])
    expect(page.locator(".graph-times").first).to_have_text(re.compile(r"^(\d\d:(00|15|30|45)){3,4}$"))
    accessible(page)
