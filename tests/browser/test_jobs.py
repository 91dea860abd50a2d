"""Common user tasks, starting from the first screen, and the clicks each requires. Every task also runs at phone width.

Typing into a field does not count as a click. These tests take the screenshots for the documentation.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from tests.browser.navigation import open_panel

LISTED, SEEN = range(1, 13), range(13, 18)


def wwid(number: int) -> str:
    return f"3624a9370e92ace0b12e941bf000cb4{number:02x}"


def device(number: int, path: int) -> str:
    return f"sd{chr(ord('a') + number)}{'abcd'[path]}"


def write_luns(node: Node) -> None:
    lines = []
    for number in (*LISTED, *SEEN):
        lines += ["[[lun]]", f'wwid = "{wwid(number)}"', 'vendor = "PURE"', 'product = "FlashArray"', f'serial = "PX77Q{number:04}"']
        lines += [f"size_bytes = {2**39}"]
        for path in range(4):
            lines += ["[[lun.path]]", f'dev = "{device(number, path)}"', f'host_wwpn = "0x2100000e1e000{node.name[1]}0{path % 2}"']
            lines += [f'target_wwpn = "0x524a937000000a0{path}"', "prio = 50"]
    node.luns.write_text("\n".join(lines) + "\n")


def edit(node: Node, *changes: dict[str, Any], reason: str = "") -> None:
    answer = node.ask("POST", "/v1/config/edits", {"changes": changes, "reason": reason}, if_match=node.ask("GET", "/v1/config").digest)
    assert answer.status == 200, answer


def named(number: int, alias: str = "") -> dict[str, Any]:
    return {"key": f"wwid/{wwid(number)}", "set": {"alias": alias or f"vm-{number:02}"}}


def removed(number: int) -> dict[str, Any]:
    return {"key": f"wwid/{wwid(number)}", "remove": True}


def aliases(node: Node) -> dict[str, str]:
    return {lun["wwid"]: lun["options"].get("alias") for lun in node.get("/v1/config/wwids")["wwids"]}


@pytest.fixture(scope="module")
def site(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three nodes that see 17 LUNs through four paths each."""
    made = Cluster(tmp_path_factory.mktemp("j"), 3, relayed=True, web=True)
    for node in made.nodes:
        write_luns(node)
    with running(made):
        edit(made.nodes[0], {"key": "defaults", "set": {"no-path-retry": "12", "learn-window": "0"}})
        yield made


@dataclass
class Job:
    """A user on the page of n1."""

    page: Page
    nodes: list[Node]
    wide: bool

    def go(self, panel: str) -> None:
        open_panel(self.page, panel.lower())

    def press(self, name: str, within: str = "main") -> None:
        self.page.locator(within).get_by_role("button", name=name, exact=True).click()

    def sees(self, what: Locator, words: str | re.Pattern[str]) -> None:
        """Assert that the element shows this text without scrolling."""
        expect(what).to_contain_text(words)
        expect(what).to_be_in_viewport(ratio=0.9)
        assert what.evaluate("(element) => element.scrollWidth <= element.clientWidth"), "it is cut off"

    def took(self, clicks: int) -> None:
        assert self.page.evaluate("window.clicks") == clicks
        assert self.page.evaluate("document.documentElement.scrollWidth <= innerWidth")


@pytest.fixture(params=[1280, pytest.param(360, marks=pytest.mark.nightly)])
def job(request: pytest.FixtureRequest, site: Cluster, visit: Any) -> Job:
    """The first screen, with vm-01 to vm-12 listed. The page counts the clicks."""
    first = site.nodes[0]
    there = aliases(first)
    if changes := [named(n) for n in LISTED if there.get(wwid(n)) != f"vm-{n:02}"] + [removed(n) for n in SEEN if wwid(n) in there]:
        edit(first, *changes)
    page = visit(first, first_screen=True, viewport={"width": request.param, "height": 740}).page
    wait_for("all nodes have applied it", lambda: first.get("/v1/rollout")["done"], 40)
    unlisted = {wwid(n) for n in SEEN}
    wait_for("no node reports a removed LUN", lambda: unlisted.isdisjoint(lun["wwid"] for lun in first.get("/v1/status")["luns"]), 20)
    page.evaluate("() => { window.clicks = 0; addEventListener('pointerdown', () => { window.clicks += 1; }, true); }")
    return Job(page, site.nodes, request.param > 360)


def test_which_lun_is_on_its_last_path_and_where(job: Job, screenshot: Any) -> None:
    n1, n2, n3 = job.nodes
    job.go("Multipath")
    expect(job.page.locator(".chip[data-state=healthy] strong")).to_have_text("12")
    down = [(n1, device(2, 0)), (n2, device(9, 0)), *((n3, device(9, path)) for path in range(3))]
    try:
        for node, path in down:
            node.ask_host(f"fail path {path}")
        rows = job.page.locator(".grid-row")
        job.sees(rows.first.locator(".lun-where"), "n3: 1 of 4 paths +1 more node")
        job.sees(rows.first.locator(".lun-name"), "vm-09")
        job.sees(rows.nth(1).locator(".lun-where"), "n1: 3 of 4 paths")
        job.took(1)
        if job.wide:
            expect(job.page.locator("#problem-line")).to_contain_text("vm-09")
            expect(job.page.locator("#problem-line")).to_contain_text("More:")  # the line can load before the report on vm-02
            screenshot(job.page, "multipath")
    finally:
        for node, path in down:
            node.ask_host(f"reinstate path {path}")


@pytest.mark.nightly
def test_find_a_lun_by_the_serial_number_of_the_array(job: Job) -> None:
    job.go("Multipath")
    job.page.get_by_role("searchbox").fill("PX77Q0007")
    job.sees(job.page.locator(".hits"), "has the serial number PX77Q0007")
    job.press("vm-07", ".hits")
    job.page.wait_for_url(re.compile(wwid(7)))
    expect(job.page.locator(".grid-row .lun-name")).to_have_text(["vm-07"])
    job.took(2)


@pytest.mark.nightly
def test_preview(job: Job) -> None:
    job.go("Configuration")
    job.page.get_by_label(f"Name of {wwid(1)}").fill("database")
    job.press("Preview", ".save-bar")
    expect(job.page.locator(".node-files")).to_contain_text(re.compile(r"n1, n2, n3.*alias\W+database", re.DOTALL))
    job.took(2)
    assert aliases(job.nodes[0])[wwid(1)] == "vm-01"


@pytest.mark.nightly
def test_maintenance(job: Job) -> None:
    job.go("Nodes")
    job.page.locator(".node[data-node=n2] .opener").first.click()
    job.page.get_by_role("switch", name="Maintenance").click()
    job.page.get_by_role("dialog").get_by_label("Reason").fill("new adapter")
    job.press("Start", "dialog")
    try:
        expect(job.page.locator(".node[data-node=n2] .maintenance")).to_contain_text("new adapter")
        job.took(4)
    finally:
        job.nodes[0].ask("PUT", "/v1/members/n2/maintenance", {"on": False})


@pytest.mark.nightly
def test_find_the_author_of_a_lun_removal(job: Job) -> None:
    n1, n2, _ = job.nodes
    edit(n2, removed(3), reason="the guest has moved")
    wait_for("n1 has received the edit", lambda: wwid(3) not in aliases(n1))
    job.go("Multipath")
    job.page.get_by_role("searchbox").fill("vm-03")
    job.page.locator(".hits").get_by_role("link", name="vm-03").click()
    for words in ("LUN vm-03 removed", re.compile(r"\w@n2"), "the guest has moved"):
        job.sees(job.page.locator(".entry").first, words)
    job.took(2)


def test_add_five_named_luns(job: Job, screenshot: Any) -> None:
    job.go("Configuration")
    for number in SEEN:
        job.page.locator(".seen").get_by_label(f"Name of {wwid(number)}").fill(f"new-{number}")
    if job.wide:
        screenshot(job.page, "configuration")
    job.press("Add 5 LUNs")
    job.press("Save", ".save-bar")
    expect(job.page.locator(".save-bar")).to_be_hidden()
    with judging_writes():
        assert aliases(job.nodes[0]).items() >= {wwid(number): f"new-{number}" for number in SEEN}.items()
    job.took(3)


@pytest.mark.nightly
def test_remove_a_lun(job: Job) -> None:
    job.go("Configuration")
    job.press(f"Remove {wwid(5)}")
    job.press("Save", ".save-bar")
    job.sees(job.page.get_by_role("dialog"), "vm-05")
    job.press("Save", "dialog")
    expect(job.page.locator(".save-bar")).to_be_hidden()
    with judging_writes():
        assert wwid(5) not in aliases(job.nodes[0])
    job.took(4)


@pytest.mark.nightly
def test_resolve_a_conflict(job: Job, site: Cluster) -> None:
    n1, n2, n3 = job.nodes
    site.partition([n1], [n2, n3])
    try:
        edit(n1, named(4, "left"))
        edit(n2, named(4, "right"))
    finally:
        site.heal()
    wait_for("the conflict", lambda: n1.get("/v1/conflicts")["conflicts"], 40)
    job.page.locator(".overview-activity").get_by_role("link", name="1 open conflict").click()
    for number, cards in ((5, 0), (4, 1)):
        job.page.get_by_role("searchbox").fill(device(number, 0))
        expect(job.page.locator(".conflict:visible")).to_have_count(cards)
    job.page.get_by_role("button", name=re.compile("Use this value.*n2")).click()
    expect(job.page.locator(".conflict")).to_have_count(0)
    with judging_writes():
        assert aliases(n1).get(wwid(4)) == "right"
    job.took(2)


@pytest.mark.nightly
def test_why_a_node_does_not_apply(job: Job) -> None:
    n1, n2, _ = job.nodes
    file = n2.etc / "conf.d" / "90-pathmesh.conf"
    file.write_text("# by hand\n")
    try:
        edit(n1, named(6, "mail"))
        problem = job.page.locator(".problem", has_text=f"{file.name}: modified outside Pathmesh")
        job.sees(problem.locator(".problem-heading"), "n2")
        job.sees(problem.locator(".problem-step dd"), "Move the file away")
        expect(problem).to_be_in_viewport(ratio=1)
        job.took(0)
    finally:
        file.unlink()
