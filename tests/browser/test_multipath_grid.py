"""The grid of the Multipath panel: flags of working LUNs, long names, the empty state and narrow screens."""

import re
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.nodes import wait_for
from scripts.cluster.sample import LUN_A, LUN_B, device
from store.codes.maps import MERGED_LUNS, MORE_THAN_PEERS, SINGLE_FAILURE_DOMAIN
from store.codes.table import CODE_TABLE
from tests.browser.responses import brief


def row(page: Page, wwid: str) -> Any:
    return page.locator(f".grid-row[data-key='multipath.map {wwid}']")


def cell(page: Page, wwid: str, column: int) -> Any:
    """The cell of a LUN in the column of a node, counted from 1."""
    return row(page, wwid).locator(".cell").nth(column - 1)


# -- flags ------------------------------------------------------------------------------------------------------------


def _flagged(body: dict[str, Any]) -> None:
    rows = {row["id"]: row for row in body["resources"]}
    rows[LUN_A]["cells"]["n1"] = ["healthy", 2, 2, [], None, ["single-failure-domain", "more-than-peers"]]
    rows[LUN_B]["cells"]["n2"] = ["healthy", 2, 2, [], None, ["merged-luns"]]
    rows[LUN_B]["cells"]["n3"] = ["unknown", 2, 2, ["reporter-offline"], "healthy", ["from-another-version"]]


def _last_known(body: dict[str, Any]) -> None:
    rows = {row["id"]: row for row in body["resources"]}
    rows[LUN_B]["cells"]["n3"] = ["unknown", 2, 2, ["reporter-offline"], "healthy", ["merged-luns"]]


def test_a_cell_with_a_failed_path_never_reads_as_complete(open_altered: Any) -> None:
    def fail_paths(body: dict[str, Any]) -> None:
        for lun in body["resources"]:
            lun["cells"] |= {"n1": ["degraded", 1, 1, ["path-failed"]], "n2": ["degraded", 1, 2, ["path-failed"]]}

    page = open_altered(fail_paths)
    expect(cell(page, LUN_A, 1)).to_have_text("1")
    expect(cell(page, LUN_A, 2)).to_have_text("1/2")
    describe = "async (paths) => (await import('/static/multipath/cells.js')).pathsText(paths)"
    assert page.evaluate(describe, {"usable": 1, "expected": 1, "failed": 1, "visible": 2}).startswith("1 of 2")


def test_flags_of_healthy_cells_are_marked_and_described(open_altered: Any, accessible: Any, axe: Any) -> None:
    page = open_altered(_flagged)
    expect(cell(page, LUN_B, 2)).to_have_attribute("data-flag", "grave")
    usable = "healthy, 2/2 paths usable"
    expect(cell(page, LUN_B, 2)).to_have_attribute("aria-label", f"n2: {usable}; {CODE_TABLE[MERGED_LUNS].description}")
    output = f"n1: {usable}; {CODE_TABLE[SINGLE_FAILURE_DOMAIN].description}; {CODE_TABLE[MORE_THAN_PEERS].description}"
    expect(cell(page, LUN_A, 1)).to_have_attribute("aria-label", output)
    assert cell(page, LUN_A, 1).get_attribute("data-flag") == "noted"
    assert str(cell(page, LUN_B, 3).get_attribute("aria-label")).endswith("last known: healthy; last known: from-another-version")
    assert cell(page, LUN_A, 2).get_attribute("data-flag") is None
    mark = "(element) => getComputedStyle(element, '::after').content"
    assert cell(page, LUN_B, 2).evaluate(mark) == '"!"' and cell(page, LUN_A, 2).evaluate(mark) == "none", "not by colour alone"
    expect(row(page, LUN_B).locator(".flag")).to_have_text("!")
    assert "data at risk" in str(row(page, LUN_B).locator("button.lun").get_attribute("aria-label"))
    assert page.locator(".grid-row .lun-name").all_inner_texts() == ["vmpool-b", "vmpool-a"], "a risk to data takes precedence"
    assert "2 marked with “!”" in page.inner_text(".panel-head")
    accessible(page)
    axe(page, "flags and what was last known")


def test_flags_of_an_unreachable_node_are_shown_as_last_known(open_altered: Any) -> None:
    page = open_altered(_last_known)
    expect(cell(page, LUN_B, 3)).to_have_attribute("data-flag", "grave")
    assert "last known: data at risk" in str(cell(page, LUN_B, 3).get_attribute("aria-label"))
    expect(row(page, LUN_B).locator(".flag")).to_be_hidden()
    assert page.locator(".grid-row .lun-name").all_inner_texts() == ["vmpool-a", "vmpool-b"]


@pytest.mark.nightly
def test_a_flag_that_comes_and_goes_is_seen_in_place(open_altered: Any, cluster: Any) -> None:
    flags: list[str] = []

    def alter(body: dict[str, Any]) -> None:
        next(row for row in body["resources"] if row["id"] == LUN_A)["cells"]["n1"] = ["healthy", 2, 2, [], None, flags]

    page = open_altered(alter)
    flag = row(page, LUN_A).locator(".flag")
    expect(row(page, LUN_A)).to_be_visible()
    expect(flag).to_be_hidden()
    for now, ask in ((["io-hangs"], "fail"), ([], "reinstate")):
        flags[:] = now
        cluster.nodes[1].ask_host(f"{ask} path {device(0, 1)}")
        expect(flag).to_be_visible(visible=bool(now))
        assert ("I/O hangs" in str(row(page, LUN_A).locator("button.lun").get_attribute("aria-label"))) is bool(now)
        expect(cell(page, LUN_A, 1)).to_have_attribute("data-flag", "grave") if now else expect(cell(page, LUN_A, 1)).not_to_have_attribute(
            "data-flag", "grave"
        )


# -- names ------------------------------------------------------------------------------------------------------------

ARRAY = "36001405aaaaaaaa00000000000000"


def _visible_end(page: Page, wwid: str) -> bool:
    """Return whether the last character of a LUN's name is visible."""
    return bool(
        row(page, wwid)
        .locator(".lun-name")
        .evaluate(
            """(element) => {
              const range = document.createRange();
              const text = element.lastChild;
              range.setStart(text, text.length - 1);
              range.setEnd(text, text.length);
              const [box, end] = [element.getBoundingClientRect(), range.getBoundingClientRect()];
              return end.right <= box.right + 1 && end.left >= box.left - 1;
            }"""
        )
    )


@pytest.mark.nightly
@pytest.mark.parametrize("width", [1280, 360])
def test_luns_without_a_name_are_distinguished_by_the_end_of_their_wwid(open_altered: Any, accessible: Any, width: int) -> None:
    ids = [f"{ARRAY}{number:03x}" for number in range(40)]
    page = open_altered(
        lambda body: body["resources"].extend(brief(wwid, {"n1": ["healthy", 2, 2]}) for wwid in ids),
        viewport={"width": width, "height": 740},
    )
    expect(row(page, ids[0])).to_be_visible()
    assert all(_visible_end(page, wwid) for wwid in ids[:5])
    assert row(page, ids[0]).locator(".lun-name").inner_text() == ids[0], "all of it is there to be copied"
    accessible(page)


@pytest.mark.nightly
def test_wwids_are_not_treated_as_numbers(open_altered: Any) -> None:
    ids = [f"{ARRAY}{end}" for end in ("0a1", "2", "1e3", "10", "9")]
    page = open_altered(lambda body: body["resources"].extend(brief(wwid, {"n1": ["healthy", 2, 2]}) for wwid in ids))
    expect(page.locator(".grid[aria-rowcount='8']")).to_be_visible()
    assert page.locator(".grid-row .lun-name").all_inner_texts() == ["vmpool-a", "vmpool-b", *sorted(ids)], (
        "names first, then WWIDs as text"
    )


@pytest.mark.nightly
def test_long_node_names_remain_distinguishable(open_altered: Any, accessible: Any) -> None:
    names = [f"pve-frankfurt-r{number % 3}-node{number:02}.example.net" for number in range(24)]

    def alter(body: dict[str, Any]) -> None:
        body["reporters"] = {name: {"state": "fresh", "age_seconds": 1.0} for name in names}

    page = open_altered(alter)
    expect(page.locator(".grid[aria-colcount='28']")).to_be_visible()
    heads = page.locator(".head.node .sort").all()
    shown = [head.locator(".node-name").inner_text() for head in heads]
    assert len(set(shown)) == 24 and set(shown) >= {"…r0-node00…", "…r2-node23…"}
    cut = "(element) => element.scrollWidth > element.clientWidth || element.scrollHeight > element.clientHeight + 1"
    assert not any(head.locator(".node-name").evaluate(cut) for head in heads), "none is cut once more"
    for head, name in zip(heads, sorted(names, key=lambda name: name), strict=True):
        assert f"{name}: " in str(head.get_attribute("aria-label")) and name in str(head.get_attribute("title"))
    accessible(page)


@pytest.mark.nightly
def test_names_are_left_as_they_are_where_nothing_can_be_left_out(cluster: Any, visit: Any) -> None:
    page = visit(cluster.nodes[0]).page
    short = "async (names) => (await import('/static/multipath/columns.js')).shortNames(names)"
    for names, expected in (
        (["n1", "n2"], None),
        (["a-very-long-name-of-one"], None),
        (["frankfurt-one", "munich-number-two"], None),
        (["frankfurt-one-", "frankfurt-one-b"], None),
        (["frankfurt-a", "frankfurt-number-b"], ["…a", "…number-b"]),
        (["one.example.net", "two.example.net"], ["one…", "two…"]),
        (["same-long-prefix-x.net", "same-long-prefix-y.net"], ["…x…", "…y…"]),
    ):
        assert page.evaluate(short, names) == (expected or names)


# -- headers ----------------------------------------------------------------------------------------------------------


@pytest.mark.nightly
def test_the_direction_of_sorting_by_a_node_is_seen(cluster: Any, visit: Any) -> None:
    page = visit(cluster.nodes[0]).page
    tally = page.locator(".head.node .tally").nth(1)
    arrow = "(element) => getComputedStyle(element, '::after').content"
    for expected in ('"↑"', '"↓"', "none"):
        page.locator(".grid-head").get_by_role("button", name="n2: ").click()
        assert tally.evaluate(arrow) == expected


def test_a_node_in_maintenance_is_named_so_and_its_tally_is_quiet(cluster: Any, visit: Any, accessible: Any) -> None:
    n1, _, n3 = cluster.nodes
    page = visit(n1).page
    head = page.locator(".grid-head").get_by_role("button", name="n3: ")
    expect(head).to_be_visible()
    expect(head.locator(".in-maintenance")).to_be_hidden()
    colour = "(element) => getComputedStyle(element.querySelector('.tally')).color"
    n3.ask_host(f"fail path {device(0, 1)}")
    expect(head.locator(".tally")).to_have_attribute("data-state", "degraded")
    loud = head.evaluate(colour)
    assert n1.ask("PUT", "/v1/members/n3/maintenance", {"on": True, "reason": "new HBA"}).status == 200
    try:
        expect(head.locator(".in-maintenance")).to_be_visible()
        expect(head).to_have_attribute("aria-label", "n3 1 maintenance. n3: degraded, 1 of 2 LUNs not healthy; in maintenance")
        open_row = row(page, LUN_A).locator("button.lun")
        open_row.click()
        expect(page.locator(".node-card", has=page.locator("h3 :text-is('n3')")).locator(".counts")).to_contain_text("in maintenance")
        open_row.click()
        assert head.evaluate(colour) != loud
        page.wait_for_selector(".chip[data-state=degraded] strong:text-is('0')", state="attached")
        accessible(page)
    finally:
        n1.ask("PUT", "/v1/members/n3/maintenance", {"on": False})
    expect(head.locator(".in-maintenance")).to_be_hidden()
    assert head.evaluate(colour) == loud


# -- empty state and narrow screens -----------------------------------------------------------------------------------


@pytest.mark.nightly
def test_an_empty_matrix_leads_to_where_a_lun_is_added(open_altered: Any, accessible: Any) -> None:
    page = open_altered(lambda body: body["resources"].clear())
    empty = page.locator(".panel.multipath .empty")
    expect(empty).to_contain_text("No LUNs are configured or detected.")
    assert "pathmesh lun" not in empty.inner_text()
    accessible(page)
    empty.get_by_role("link").click()
    page.wait_for_selector(".luns-table:visible")
    page.wait_for_url(lambda url: url.endswith("#/configuration?part=luns"))


@pytest.mark.nightly
@pytest.mark.parametrize("width", [360, 1280])
def test_only_the_states_that_occur_are_counted(cluster: Any, visit: Any, width: int) -> None:
    page = visit(cluster.nodes[0], "#/multipath?state=failed", viewport={"width": width, "height": 740}).page
    cluster.nodes[1].ask_host(f"fail path {device(0, 1)}")
    degraded = page.locator(".chip[data-state=degraded]")
    expect(degraded).to_contain_text("1")
    shown = page.locator(".chip:visible").evaluate_all("(chips) => chips.map((chip) => chip.dataset.state)")
    assert shown == ["failed", "last-path", "degraded", "healthy"], "those with a count, and the one that was asked for"
    for box in (chip.bounding_box() for chip in page.locator(".chip:visible").all()):
        assert box["x"] >= 0 and box["x"] + box["width"] <= width, "none has to be swiped to"


# -- the worst state and its location ---------------------------------------------------------------------------------

SIXTEEN = [f"n{number}" for number in range(1, 17)]


def _sixteen(body: dict[str, Any]) -> None:
    def lun(name: str, state: str, **cells: Any) -> dict[str, Any]:
        return brief(ARRAY + name, {node: ["healthy", 4, 4] for node in SIXTEEN} | cells, alias=name, state=state)

    body["reporters"] = {name: {"state": "fresh", "age_seconds": 1.0} for name in SIXTEEN}
    body["resources"] = [
        lun("a-well", "healthy"),
        lun("b-silent", "unknown", n2=["unknown", 3, 4, ["reporter-offline"], "degraded"]),
        lun("c-three", "degraded", n1=["degraded", 3, 4]),
        lun("d-two", "degraded", n1=["degraded", 2, 4]),
        lun("e-accepted", "healthy", n3=["healthy", 1, 1]),
        lun("f-one", "degraded", n1=["degraded", 3, 4], n2=["degraded", 2, 4], n15=["degraded", 1, 4]),
        lun("g-down", "partial", n1=["degraded", 2, 4], n16=["failed", 0, 4]),
    ]


@pytest.mark.nightly
def test_array_size_and_storages_have_their_own_columns_if_there_is_room(open_altered: Any) -> None:
    page = open_altered(_sixteen)
    page.set_viewport_size({"width": 1920, "height": 740})
    expect(page.locator(".grid-row .array").first).to_be_visible()
    for column in (2, 3, 4, 5, 20):
        head, below = (page.locator(f".{part} [aria-colindex='{column}']").first.bounding_box() for part in ("grid-head", "grid-row"))
        assert (head["x"], head["width"]) == (below["x"], below["width"]), f"column {column} is aligned with its header"


def test_fewest_paths_come_first_and_the_row_names_the_node(open_altered: Any, accessible: Any) -> None:
    page = open_altered(_sixteen)
    names, wheres = page.locator(".lun-name"), page.locator(".lun-where:visible")
    expect(names).to_have_text(["g-down", "f-one", "e-accepted", "d-two", "c-three", "b-silent", "a-well"])
    expect(row(page, f"{ARRAY}e-accepted").locator(".mark")).to_have_attribute("data-state", "last-path")
    for width in (1920, 1280, 360):
        page.set_viewport_size({"width": width, "height": 740})
        expect(page.locator(".head.array")).to_be_visible(visible=width == 1920)
        several = ["n16: 0 of 4 paths +1 more node", "n15: 1 of 4 paths +2 more nodes"]
        expect(wheres).to_have_text([*several, "n3: 1 of 1 path", "n1: 2 of 4 paths", "n1: 3 of 4 paths", "n2: unknown"])
        assert page.locator(".words > :not(.lun-sub), .lun-where *").evaluate_all(
            "(all) => all.every((e) => e.scrollWidth <= e.clientWidth)"
        )
    accessible(page)
    for first in (1, 4, 7, 10, 13):
        expect(page.locator(".node-pager")).to_contain_text(f"Nodes {first} to {first + 2} of 16")
        page.get_by_role("button", name="Next nodes").click()
    expect(page.locator(".head.node").last).to_be_in_viewport(ratio=0.99)
    row(page, f"{ARRAY}f-one").locator("button.lun").press("ArrowRight")
    expect(cell(page, f"{ARRAY}f-one", 1)).to_be_focused()
    page.get_by_role("button", name="one path left 2").click()
    expect(names).to_have_text(["f-one", "e-accepted"])


@pytest.mark.parametrize("mouse", ["resting", "moving", "pressed"])
def test_a_failing_row_moves_up_unless_the_mouse_is_aiming(cluster: Any, visit: Any, mouse: str) -> None:
    page = visit(cluster.nodes[0]).page
    names = page.locator(".lun-name")
    cell(page, LUN_A, 1).hover()
    if mouse == "pressed":
        page.mouse.down()
    if mouse == "moving":
        page.locator(".grid").evaluate("(grid) => { window.moves = setInterval(() => grid.dispatchEvent(new Event('pointermove')), 20); }")
    for fabric in (1, 2):
        cluster.nodes[1].ask_host(f"fail path {device(1, fabric)}")
    expect(row(page, LUN_B).locator(".lun-where")).to_have_text("n2: 0 of 2 paths")
    assert page.evaluate("() => document.getAnimations().length") == 0, "a flash is no work for every frame"
    if mouse != "resting":
        expect(page.locator("#verdict")).to_have_attribute("data-state", "failed")
        assert page.locator("#problem-line[data-state=failed]").count() == 0, "a new line would move the rows"
        assert names.all_inner_texts() == ["vmpool-a", "vmpool-b"]
        page.evaluate("() => clearInterval(window.moves)")
    if mouse == "pressed":
        page.evaluate("() => { location.hash = '#/multipath?sort=-name'; }")
        expect(names.first).to_have_text("vmpool-b")
        page.mouse.up()
        expect(row(page, LUN_A).locator("button.lun")).to_have_attribute("aria-expanded", "true")
    expect(names).to_have_text(["vmpool-b", "vmpool-a"])
    expect(page.locator("#problem-line[data-state=failed]")).to_be_visible()


def test_the_tab_counts_problems_on_any_panel_and_while_hidden(cluster: Any, visit: Any) -> None:
    n1 = cluster.nodes[0]
    page = visit(n1, "#/history", loses=True).page
    page.clock.install()
    page.reload()
    n1.ask_host(f"fail path {device(0, 1)}")
    expect(page).to_have_title(re.compile(r"^\(1\) History"))
    page.evaluate("Object.defineProperty(document, 'hidden', {value: true}); document.dispatchEvent(new Event('visibilitychange'))")
    for fabric in (1, 2):
        n1.ask_host(f"fail path {device(1, fabric)}")
    wait_for("the agent knows", lambda: [item["severity"] for item in n1.get("/v1/status")["problems"]] == ["error", "warning"], 30)
    page.clock.fast_forward(20_000)
    expect(page).to_have_title(re.compile(r"^\(2\) History"))
    icon = page.evaluate("() => document.querySelector('link[rel=icon]').href")
    assert icon.endswith("/failed-2.svg") and ">2<" in page.request.get(icon).text()
    page.route("**/v1/status/headlines", lambda route: route.abort("connectionrefused"))
    page.clock.fast_forward(20_000)
    expect(page).to_have_title(re.compile(r"^\(2\?\) History"))
    now = page.evaluate("async () => (await import('/static/strings.js')).formatTime(new Date())")
    assert re.match(r"\d+ [A-Z]\w+", now), "a time of today is still true tomorrow"
