"""The Configuration panel: its forms, and validating, previewing and saving them as one edit."""

from collections.abc import Callable
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Node
from scripts.cluster.sample import LUN_A, LUN_B
from tests.browser.configuration_panel import DEVICE, agree, field, go, newest, option, save, saved, sections, see, seen_wwid, unfold

REFUSED = r"status of 422"
MARKUP = '<script>alert(1)</script><img src=x onerror="alert(1)">'
PARTS = ("luns", "defaults", "storages", "overrides", "preview")


# -- editing ----------------------------------------------------------------------------------------------------------


def test_defaults_are_a_form_of_the_option_model(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0])
    model = {each["name"]: each for each in nodes[0].get("/v1/options")["options"]["defaults"]}
    assert page.locator(".part:visible .option").count() == len(model)
    assert option(page, "polling-interval").input_value() == "5"
    expect(option(page, "path-checker")).to_be_hidden()
    unfold(page)
    words = option(page, "path-checker").locator("option").all_inner_texts()
    assert words == ["depends on the host", *model["path-checker"]["form"]["words"]]
    assert "1 to 600 seconds" in field(page, "polling-interval").inner_text()
    page.get_by_label("Find an option").fill("marginal")
    shown = page.locator(".part:visible .option:visible label").all_inner_texts()
    assert len(shown) > 3 and all("marginal" in name or "marginal" in model[name]["note"] for name in shown)
    page.get_by_label("Find an option").fill("")
    accessible(page)


def test_an_edit_is_saved_with_its_reason_in_one_edit_and_the_form_stays(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0])
    unfold(page)
    control = option(page, "polling-interval").element_handle()
    option(page, "polling-interval").fill("7")
    option(page, "path-checker").select_option("directio")
    option(page, "no-path-retry").fill("")
    expect(page.locator(".option.changed")).to_have_count(3)
    page.get_by_label("Reason").fill("quieter")
    page.get_by_label("Reason").press("Enter")
    saved(page)
    with judging_writes():
        assert sections(nodes[0]).get("global") == {"learn-window": "0", "polling-interval": "7", "path-checker": "directio"}
        assert newest(nodes[0])["reason"] == "quieter" and newest(nodes[0])["keys"] == ["defaults"]
    assert control.evaluate("element => element.isConnected && element.value") == "7"
    expect(page.locator(".option.changed")).to_have_count(0)


def test_an_error_is_shown_at_its_field_and_reachable_from_every_part(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0], allowed=(REFUSED,))
    option(page, "polling-interval").fill("9000")
    fault = field(page, "polling-interval").locator(".finding")
    expect(fault).to_contain_text("must be a whole number from 1 to 600")
    described = option(page, "polling-interval").get_attribute("aria-describedby") or ""
    assert fault.evaluate("element => element.parentElement.id") in described.split()
    assert option(page, "polling-interval").get_attribute("aria-invalid") == "true"
    expect(page.locator(".save-bar button[type=submit]")).to_be_disabled()
    accessible(page)
    go(page, "storages")
    page.get_by_role("button", name="Show Defaults, polling-interval").click()
    expect(option(page, "polling-interval")).to_be_focused()
    option(page, "polling-interval").fill("8")
    expect(page.locator(".save-bar button[type=submit]")).to_be_enabled()
    save(page)
    saved(page)


def test_a_lun_is_renamed_in_place_after_confirmation(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0], "luns")
    row = page.locator(f".lun-line[data-wwid='{LUN_A}']")
    expect(row).to_contain_text("PURE FlashArray · 64 GiB")
    expect(row).to_contain_text("n1, n2")
    page.get_by_label(f"Name of {LUN_A}").fill("db-pool")
    expect(row.locator(".finding")).to_contain_text("the map will be renamed")
    page.get_by_role("button", name=f"Options of {LUN_A}").click()
    unfold(page)
    option(page, "comment").fill("for the database\nsecond line")
    option(page, "min-paths").fill("1")
    accessible(page)
    save(page)
    question = page.get_by_role("dialog")
    expect(question).to_contain_text("the map will be renamed")
    expect(question).to_contain_text('alias "db-pool"')
    accessible(page)
    assert sections(nodes[0])[LUN_A] == {"alias": "vmpool-a"}
    question.get_by_role("button", name="Save").click()
    saved(page)
    with judging_writes():
        assert sections(nodes[0]).get(LUN_A) == {"alias": "db-pool", "comment": "for the database\nsecond line", "min-paths": "1"}
    expect(row).to_contain_text("min-paths 1")


@pytest.mark.nightly
def test_an_error_in_a_row_is_shown_in_that_row(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], "luns", allowed=(REFUSED,))
    page.get_by_label(f"Name of {LUN_A}").fill("vmpool-b")
    row = page.locator(f".lun-line[data-wwid='{LUN_A}']")
    expect(row.locator(".finding[data-severity=error]")).to_contain_text("is already used by LUN")
    expect(row.locator(".hint")).to_have_text("Choose another alias")
    page.get_by_role("button", name=f"Undo the changes to {LUN_A}").click()
    assert page.get_by_label(f"Name of {LUN_A}").input_value() == "vmpool-a"
    saved(page)


def test_luns_are_removed_and_discovered_ones_added_together(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0], "storages")
    page.get_by_role("button", name="Remove san-lvm").click()
    go(page, "luns")
    for wwid in (LUN_A, LUN_B):
        page.get_by_role("button", name=f"Remove {wwid}").click()
    expect(page.locator(".lun-line[data-change=removed]")).to_have_count(2)
    save(page)
    question = page.get_by_role("dialog")
    expect(question).to_contain_text("LUN vmpool-a")
    question.get_by_role("button", name="Save").click()
    saved(page)
    with judging_writes():
        assert not {LUN_A, LUN_B} & sections(nodes[0]).keys()

    expect(page.locator(".seen-table tbody tr")).to_have_count(2)
    expect(page.locator(f".seen-table tr[data-wwid='{LUN_A}']")).to_contain_text("n1 (2 paths), n2 (2 paths), n3 (2 paths)")
    page.locator(f".seen-table tr[data-wwid='{LUN_A}']").get_by_role("textbox").fill("again-a")
    page.get_by_label("Select all").check()
    page.get_by_role("button", name="Add 2 LUNs").click()
    expect(page.locator(".seen-table tbody tr")).to_have_count(0)
    expect(page.locator(".lun-line[data-change=added]")).to_have_count(2)
    accessible(page)
    save(page)
    agree(page)
    now = sections(nodes[0])
    with judging_writes():
        assert now.get(LUN_A) == {"alias": "again-a"} and now.get(LUN_B) == {}
        assert newest(nodes[0])["keys"] == [f"wwid/{LUN_A}", f"wwid/{LUN_B}"]


@pytest.mark.nightly
def test_a_lun_is_added_by_its_wwid(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], "luns", allowed=(REFUSED,))
    page.get_by_text("Add by WWID").click()
    form = page.get_by_role("form", name="Add by WWID")
    form.get_by_label("WWID").fill(LUN_A)
    form.get_by_role("button", name="Add").click()
    expect(form).to_contain_text("already exists")
    for typed, reported in (("sdzz", "can change at every boot"), ("sda", f"already exists as wwid/{LUN_A}")):
        form.get_by_label("WWID").fill(typed)
        form.get_by_role("button", name="Add").click()
        expect(page.locator("[data-panel=configuration]")).to_contain_text(reported)
        page.get_by_role("button", name=f"Undo the changes to {typed}").click()
    form.get_by_label("WWID").fill("360014050000000c00000000000000009")
    form.get_by_label("Name").fill("later")
    form.get_by_role("button", name="Add").click()
    save(page)
    expect(page.get_by_role("dialog")).to_contain_text("is not visible on any node")
    agree(page)
    with judging_writes():
        assert sections(nodes[0]).get("360014050000000c00000000000000009") == {"alias": "later"}


@pytest.mark.nightly
def test_storages_show_their_dependencies_and_derived_nodes(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0], "storages", allowed=(REFUSED,))
    card = page.locator(".storage", has=page.get_by_role("heading", name="san-lvm", exact=True))
    expect(card.locator(".chain li")).to_have_text(["lvmvg_san", "multipathsan", "LUNvmpool-a"])
    expect(card.locator(".nodes-line")).to_contain_text("vmpool-a is expected on n1, n2")
    expect(card.locator(".on-nodes li")).to_have_text(["n1", "n2"])
    form = page.get_by_role("form", name="Add a storage")
    form.get_by_label("Type").select_option("iscsi")
    form.get_by_label("Name").fill("box")
    form.get_by_role("button", name="Add a storage").click()
    box = page.locator(".storage", has=page.get_by_role("heading", name="box", exact=True))
    expect(box.locator(".finding[data-severity=error]").first).to_be_visible()
    accessible(page)
    box.get_by_label("portals", exact=True).fill("10.0.0.1")
    box.get_by_label("target", exact=True).fill("iqn.2001-05.com.example:box")
    expect(page.locator(".save-bar button[type=submit]")).to_be_enabled()
    save(page)
    saved(page)
    with judging_writes():
        assert sections(nodes[0]).get("box") == {"portals": "10.0.0.1:3260", "target": "iqn.2001-05.com.example:box"}


def test_errors_in_overrides_are_marked_at_their_lines(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0], "overrides")
    area = page.get_by_label("Overrides", exact=True)
    area.fill(DEVICE + "bogus x\n")
    expect(page.locator(".gutter [data-severity=error]")).to_have_text(["8"])
    expect(page.locator(".lint")).to_contain_text("is outside of a section")
    expect(page.locator(".save-bar button[type=submit]")).to_be_disabled()
    accessible(page)
    page.get_by_role("button", name="Line 8").click()
    assert area.evaluate("area => area.value.slice(area.selectionStart)") == "bogus x\n"
    expect(area).to_be_focused()
    area.fill(DEVICE)
    expect(page.locator(".gutter [data-severity=error]")).to_have_count(0)
    page.get_by_label("Reason").fill("the array's maker says so")
    save(page)
    agree(page)
    with judging_writes():
        assert nodes[0].get("/v1/overrides")["text"] == DEVICE
        assert newest(nodes[0])["reason"] == "the array's maker says so"


def test_the_preview_shows_the_files_of_every_node_and_writes_nothing(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0])
    before = nodes[0].ask("GET", "/v1/config").digest
    option(page, "polling-interval").fill("6")
    go(page, "luns")
    page.get_by_label(f"{LUN_B} is enabled").uncheck()
    page.locator(".save-bar").get_by_role("button", name="Preview").click()
    shown = page.locator(".node-files")
    expect(shown).to_have_count(1)
    expect(shown.get_by_role("heading", level=3)).to_contain_text("n1, n2, n3")
    expect(shown.locator("ins", has_text='polling_interval "6"')).to_be_visible()
    expect(page.locator(".previewed").first).to_contain_text("To be removed from the allow-list")
    expect(page.locator(".previewed .plain-list li").first).to_have_text(f"vmpool-b {LUN_B}")
    expect(page.locator(".previewed").last).to_contain_text("This host is up to date.")
    accessible(page)
    assert nodes[0].ask("GET", "/v1/config").digest == before
    page.get_by_role("button", name="Discard").click()
    page.get_by_role("dialog").get_by_role("button", name="Discard").click()
    saved(page)
    expect(page.locator(".previewed").first).to_contain_text("No changes.")


# -- read-only users ---------------------------------------------------------------------------------------------------


def test_a_read_only_user_sees_everything_and_can_change_nothing(nodes: list[Node], visit: Any, accessible: Any) -> None:
    def reader(route: Any) -> None:
        answer = route.fetch()
        route.fulfill(response=answer, json=answer.json() | {"may_write": False})

    page = visit(nodes[0], "#/configuration?part=defaults", routes={"**/v1/whoami": reader}).page
    expect(page.get_by_text("You have read-only access")).to_be_visible()
    expect(option(page, "polling-interval")).to_be_disabled()
    accessible(page)
    go(page, "luns")
    expect(page.get_by_label(f"Name of {LUN_A}")).to_be_disabled()
    expect(page.get_by_role("button", name=f"Remove {LUN_A}")).to_be_hidden()


# -- many LUNs, conflicts, reasons ------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [pytest.param((1280, 800), marks=pytest.mark.nightly), (360, 740)], ids=["wide", "narrow"])
def test_many_luns_are_found_named_and_added_and_the_dialog_lists_warnings_first(
    nodes: list[Node], panel: Any, accessible: Any, size: tuple[int, int]
) -> None:
    page = panel(nodes[0], viewport={"width": size[0], "height": size[1]})
    see(page, 60)
    go(page, "luns")
    box = page.locator(".seen-box")
    expect(box.locator("summary")).to_contain_text("(60)")
    assert box.get_attribute("open") is None
    expect(page.locator(f".lun-line[data-wwid='{LUN_A}']")).to_be_in_viewport()
    box.locator("summary").click()
    rows = page.locator(".seen-table tbody tr")
    expect(rows).to_have_count(60)
    box.get_by_role("searchbox").fill("acme n1")
    expect(rows).to_have_count(30)
    page.get_by_label("Select all").check()
    box.get_by_role("searchbox").fill("")
    expect(page.get_by_role("button", name="Add 30 LUNs")).to_be_enabled()
    page.get_by_label("Select all").check()
    page.get_by_label("Name of " + seen_wwid(3)).fill("vm-02")
    page.get_by_label("Name pattern").fill("vm-##")
    page.get_by_role("button", name="Name selected LUNs").click()
    names = [page.get_by_label("Name of " + seen_wwid(n)).input_value() for n in range(6)]
    assert names == ["vm-01", "vm-03", "vm-04", "vm-02", "vm-05", "vm-06"]
    accessible(page)
    page.get_by_role("button", name="Add 60 LUNs").click()
    page.get_by_label(f"Name of {LUN_A}").fill("renamed")
    save(page)
    question = page.get_by_role("dialog")
    expect(question.get_by_role("heading", level=2)).to_be_in_viewport(ratio=1)
    expect(question.get_by_text("the map will be renamed")).to_be_in_viewport(ratio=1)
    expect(question.get_by_role("button", name="Save")).to_be_in_viewport(ratio=1)
    expect(question.locator("summary", has_text="To be added to the allow-list (60)")).to_have_count(1)
    accessible(page)
    question.get_by_role("button", name="Cancel").click()
    expect(page.locator(".save-bar")).to_contain_text("61 sections changed")


@pytest.mark.nightly
def test_wwids_are_sorted_as_text_after_the_names(nodes: list[Node], panel: Any) -> None:
    digest = nodes[0].ask("GET", "/v1/config").digest
    wwids = [f"36001405100000000000000000000{tail}" for tail in ("0e9f", "0e10", "00b0")]
    body = {"changes": [{"key": f"wwid/{wwid}", "set": {}} for wwid in wwids]}
    assert nodes[0].ask("POST", "/v1/config/edits", body, if_match=digest).status == 200
    page = panel(nodes[0], "luns")
    expect(page.locator(".lun-line")).to_have_count(5)
    assert [row.get_attribute("data-wwid") for row in page.locator(".lun-line").all()] == [LUN_A, LUN_B, *sorted(wwids)]


@pytest.mark.nightly
def test_a_row_stays_under_a_filter_while_its_name_is_typed(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], "luns")
    page.get_by_label("Name, WWID, array, node").fill("vmpool-a")
    expect(page.locator(".lun-line")).to_have_count(1)
    name = page.get_by_label(f"Name of {LUN_A}")
    name.fill("")
    name.press_sequentially("db", delay=20)
    expect(name).to_be_focused()
    expect(name).to_have_value("db")
    page.get_by_label("Reason").focus()
    expect(page.locator(".lun-line")).to_have_count(1)


@pytest.mark.nightly
def test_options_are_grouped_and_each_has_a_description(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0])
    model = nodes[0].get("/v1/options")["options"]["defaults"]
    parts = page.locator(".part:visible .option-part")
    expect(parts).to_have_count(len({each["group"] for each in model}))
    failover = parts.filter(has=page.get_by_role("heading", name="Paths and failover"))
    expect(failover.locator(".option:visible")).to_have_count(0)
    failover.locator("summary").click()
    expect(failover.locator(".option:visible label")).to_have_text(
        [each["name"] for each in model if each["group"] == "paths-and-failover"]
    )
    assert all(each.inner_text() for each in page.locator(".part:visible .option:visible .help [lang=en]").all())
    expect(failover.locator("summary")).to_contain_text("(8)")
    option(page, "path-grouping-policy").select_option("multibus")
    expect(failover.locator("summary")).to_contain_text("1 changed")
    page.get_by_role("button", name="Show only set options").click()
    expect(option(page, "polling-interval")).to_be_visible()
    expect(option(page, "path-grouping-policy")).to_be_hidden()
    page.get_by_label("Find an option").fill("udev")
    expect(page.locator(".part:visible .option:visible label")).to_have_text(["missing-uev-wait-timeout", "retrigger-tries"])
    accessible(page)


@pytest.mark.nightly
def test_sections_in_conflict_are_marked_and_lead_to_it(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0], "luns", allowed=(r"status of 409",))
    keys = [f"wwid/{LUN_A}", "storage/san", "defaults", "overrides"]
    page.route("**/v1/conflicts", lambda route: route.fulfill(json={"conflicts": [{"key": key, "siblings": []} for key in keys]}))

    def refuse(route: Any) -> None:
        problem = {
            "code": "conflict-open",
            "key": keys[0],
            "detail": "cannot change the section, because it has an open conflict",
            "hint": "pathmesh resolve",
        }
        route.fulfill(status=409, content_type="application/problem+json", json=problem)

    page.route("**/v1/config/edits?*", refuse)
    page.reload()
    go(page, "luns")
    marked = page.locator(f".lun-line[data-wwid='{LUN_A}'] .finding")
    expect(marked).to_contain_text("Resolve it before you make changes")
    expect(marked.get_by_role("link")).to_have_attribute("href", f"#/conflicts?key=wwid%2F{LUN_A}")
    expect(page.locator(f".lun-line[data-wwid='{LUN_B}'] .finding")).to_have_count(0)
    for part in ("storages", "defaults", "overrides"):
        go(page, part)
        expect(page.locator(".part:visible .finding a")).to_have_count(1)
        accessible(page)
    go(page, "luns")
    page.get_by_label(f"Name of {LUN_A}").fill("else")
    expect(page.locator(".save-bar .fault")).to_contain_text("has an open conflict")
    expect(page.locator(".save-bar .fault a")).to_be_visible()
    expect(page.locator(".save-bar")).not_to_contain_text("pathmesh resolve")


def test_an_unhealthy_storage_shows_the_cause(nodes: list[Node], panel: Any, accessible: Any) -> None:
    page = panel(nodes[0])
    reported: dict[str, Any] = nodes[0].get("/v1/storages")
    group = {"name": "vg_san", "size_bytes": 2**36, "free_bytes": 2**35, "active": True, "on": [LUN_A], "volumes": 3, "active_volumes": 2}
    errors = [{"code": "login-failed", "message": "the login to 10.0.0.2:3260 failed", "hint": "look at iscsid"}]
    for storage in reported["storages"]:
        if storage["id"] == "san-lvm":
            storage["state"] = "degraded"
            storage["status"]["n1"] |= {"state": "degraded", "reasons": ["below-expected"], "vg": group | {"missing_pvs": 1}}
            storage["status"]["n2"] |= {"state": "healthy", "reasons": [], "vg": group | {"missing_pvs": 0}}
        else:
            sessions = {"there": 1, "expected": 2, "missing": ["10.0.0.2:3260"], "errors": errors}
            storage["status"] = {"n3": {"state": "degraded", "reasons": [], "age_seconds": 1, "sessions": sessions}}
    page.route("**/v1/storages", lambda route: route.fulfill(json=reported))
    go(page, "storages")
    card = page.locator(".storage", has=page.get_by_role("heading", name="san-lvm", exact=True))
    expect(card.get_by_role("list", name="Problems by node").locator("li")).to_have_text(
        ["Warning: n1: degraded: fewer paths than expected"]
    )
    card.get_by_text("Details by node").click()
    facts = card.locator(".node-facts li")
    expect(facts).to_have_count(2)
    expect(facts.first).to_have_text(
        "n1: vg_san · 32 GiB of 64 GiB free · on vmpool-a · 1 physical volume is missing · 3 volumes, 2 active"
    )
    other = page.locator(".storage", has=page.get_by_role("heading", name="san", exact=True))
    expect(other.locator(".finding")).to_have_count(2)
    expect(other).to_contain_text("n3: no session with 10.0.0.2:3260")
    expect(other).to_contain_text("n3: the login to 10.0.0.2:3260 failed")
    other.get_by_text("Details by node").click()
    expect(other.locator(".node-facts li")).to_have_text(["n3: 1 of 2 sessions"])
    accessible(page)

    [storage] = (storage for storage in reported["storages"] if storage["id"] == "san")
    storage["type"] = "nvmeof"
    storage["status"]["n3"]["sessions"]["wait_seconds"] = 120
    page.reload()
    go(page, "storages")
    expect(other).to_contain_text("n3: no live controller at 10.0.0.2:3260")
    expect(other.locator(".node-facts li")).to_have_text(["n3: 1 of 2 portals have a live controller · I/O waits 120 s without a path"])


@pytest.mark.nightly
def test_an_error_is_shown_once_in_the_preview(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], allowed=(REFUSED,))
    option(page, "polling-interval").fill("9000")
    go(page, "preview")
    expect(page.locator(".previewed").first.get_by_text("must be a whole number from 1 to 600")).to_have_count(1)


# -- escaping, small screens and translations -------------------------------------------------------------------------


def test_user_input_is_rendered_as_text(nodes: list[Node], panel: Any, accessible: Any) -> None:
    longest = "a" * 127
    digest = nodes[0].ask("GET", "/v1/config").digest
    hostile = MARKUP + "\u202ereversed"
    body = {
        "changes": [
            {"key": f"wwid/{LUN_A}", "set": {"alias": longest, "comment": hostile}},
            {"key": "storage/san", "set": {"comment": hostile}},
            {"key": "defaults", "set": {"comment": hostile}},
        ]
    }
    assert nodes[0].ask("POST", "/v1/config/edits", body, if_match=digest).status == 200
    page = panel(nodes[1])
    for width in (1280, 360):
        page.set_viewport_size({"width": width, "height": 800})
        go(page, "defaults")
        known = field(page, "comment").locator("textarea")
        expect(known).to_have_value(hostile)
        for part in PARTS:
            go(page, part)
            accessible(page)
        go(page, "luns")
        expect(page.locator(f".lun-line[data-wwid='{LUN_A}']")).to_contain_text("<script>alert(1)</script>")
        assert "\u202e" not in page.locator("main").inner_text() and "\\u202e" in page.locator("main").inner_text()
        assert page.evaluate("document.querySelectorAll('main script, main img').length") == 0


@pytest.mark.parametrize("options", [{"locale": "de-DE"}, {"color_scheme": "dark"}], ids=["german", "dark"])
def test_every_part_is_accessible_on_a_small_screen(nodes: list[Node], panel: Any, accessible: Any, options: dict[str, Any]) -> None:
    page = panel(nodes[0], viewport={"width": 360, "height": 740}, **options)
    option(page, "polling-interval").fill("6")
    for part in PARTS:
        go(page, part)
        if part in ("luns", "storages"):
            page.locator(".part:visible button[aria-expanded]").first.click()
        accessible(page)
    assert page.evaluate("document.documentElement.lang") == ("de" if "locale" in options else "en")


def test_the_options_of_a_lun_without_any_open_with_fields(nodes: list[Node], panel: Callable[..., Page]) -> None:
    page = panel(nodes[0], "luns")
    page.get_by_role("button", name=f"Options of {LUN_B}").click()
    expect(page.locator(".lun-options .option").first).to_be_visible()
    expect(page.locator(".lun-options details[open]")).to_have_count(1)
