"""The draft of the Configuration panel survives slow saves, lost responses, concurrent edits and navigation."""

import re
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Node
from scripts.cluster.sample import LUN_A, LUN_B
from tests.browser.configuration_panel import (
    DEVICE,
    STALE,
    Held,
    agree,
    field,
    go,
    newest,
    option,
    save,
    saved,
    sections,
    see,
    seen_wwid,
    unfold,
    write_overrides,
)
from tests.browser.visit import status_of

# -- a save uses a snapshot of the draft -------------------------------------------------------------------------------


def test_changes_made_after_the_click_are_not_part_of_the_save(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], "luns")
    held = Held(page)
    page.get_by_label(f"Name of {LUN_A}").fill("vm-new")
    page.get_by_label("Reason").fill("first")
    save(page)
    held.wait()
    page.get_by_label(f"Name of {LUN_A}").fill("vm-n")
    page.get_by_role("button", name=f"Remove {LUN_B}").click()
    held.let_go()
    question = page.get_by_role("dialog")
    expect(question).to_contain_text('alias "vm-new"')
    expect(question).not_to_contain_text("To be removed from the configuration")
    question.get_by_role("button", name="Save").click()
    expect(page.get_by_text("Saved. The nodes are applying the change.")).to_be_visible()
    now = sections(nodes[0])
    with judging_writes():
        assert now.get(LUN_A) == {"alias": "vm-new"} and now.get(LUN_B) == {"alias": "vmpool-b"}
        assert newest(nodes[0])["keys"] == [f"wwid/{LUN_A}"] and newest(nodes[0])["reason"] == "first"
    # The rest is still to be saved, on top of that.
    expect(page.locator(f".lun-line[data-wwid='{LUN_B}'][data-change=removed]")).to_be_visible()
    expect(page.get_by_label(f"Name of {LUN_A}")).to_have_value("vm-n")
    expect(page.locator(".save-bar")).to_contain_text("2 sections changed")
    expect(page.locator(".moved")).to_be_hidden()
    page.get_by_role("button", name=f"Undo the changes to {LUN_B}").click()
    save(page)
    held.wait()
    held.let_go()
    agree(page)
    with judging_writes():
        assert sections(nodes[0]).get(LUN_A) == {"alias": "vm-n"} and LUN_B in sections(nodes[0])


def test_undoing_after_the_click_becomes_a_change_of_the_saved_state(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0])
    held = Held(page)
    option(page, "polling-interval").fill("7")
    save(page)
    held.wait()
    option(page, "polling-interval").fill("5")
    held.let_go()
    expect(page.locator(".save-bar button[type=submit]")).to_have_text("Save")
    with judging_writes():
        assert sections(nodes[0]).get("global", {}).get("polling-interval") == "7"
    assert option(page, "polling-interval").input_value() == "5"
    expect(field(page, "polling-interval")).to_contain_text("was 7")


def test_overrides_that_are_half_typed_are_not_written(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0])
    held = Held(page)
    option(page, "polling-interval").fill("8")
    save(page)
    held.wait()
    go(page, "overrides")
    page.get_by_label("Overrides", exact=True).fill("# half a li")
    held.let_go()
    expect(page.locator(".save-bar button[type=submit]")).to_have_text("Save")
    with judging_writes():
        assert sections(nodes[0]).get("global", {}).get("polling-interval") == "8"
    assert nodes[0].get("/v1/overrides")["text"] == ""
    expect(page.get_by_label("Overrides", exact=True)).to_have_value("# half a li")


# A draft may be validated before the page has read the result of its lost write. That validation is then stale too.
LOST = r"ERR_FAILED|ERR_ABORTED"


def lose_answers(page: Page, path: str, method: str) -> None:
    """Forward writes to the agent and drop its responses."""

    def lose(route: Any) -> None:
        if route.request.method != method or "dry_run" in route.request.url:
            route.continue_()
            return
        route.fetch()
        route.abort()

    page.route(re.compile(re.escape(path)), lose)


def test_overrides_are_cleared_after_confirmation(nodes: list[Node], panel: Any) -> None:
    write_overrides(nodes[0], DEVICE)
    page = panel(nodes[0], "overrides")
    page.get_by_label("Overrides", exact=True).fill("\n")
    save(page)
    question = page.get_by_role("dialog")
    expect(question).to_contain_text("To be removed from the configuration: Overrides.")
    question.get_by_role("button", name="Save").click()
    saved(page)
    with judging_writes():
        assert nodes[0].get("/v1/overrides")["text"] == ""
    expect(page.get_by_label("Overrides", exact=True)).to_have_value("")


def test_a_save_whose_response_is_lost_counts_as_saved(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], allowed=(LOST, STALE))
    lose_answers(page, "/v1/config/edits", "POST")
    option(page, "polling-interval").fill("14")
    page.get_by_label("Reason").fill("once")
    save(page)
    expect(page.get_by_text("Saved. The nodes are applying the change.")).to_be_visible()
    saved(page)
    expect(page.locator(".moved")).to_be_hidden()
    with judging_writes():
        assert sections(nodes[0]).get("global", {}).get("polling-interval") == "14"

    go(page, "overrides")
    lose_answers(page, "/v1/overrides", "PUT")
    page.get_by_label("Overrides", exact=True).fill("# theirs\n")
    save(page)
    saved(page)
    with judging_writes():
        assert nodes[0].get("/v1/overrides")["text"] == "# theirs\n"
    expect(page.get_by_label("Reason")).to_have_value("")


def test_a_save_of_unknown_outcome_is_not_called_unsaved(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], allowed=("status of 507", STALE))
    page.route("**/v1/config/edits", lambda route: route.fulfill(status=507, json={"code": "outcome-unknown", "detail": "disk full"}))
    option(page, "polling-interval").fill("14")
    save(page)
    bar = page.get_by_role("form", name="Changes that may have been saved")
    expect(bar).to_contain_text("disk full")
    expect(page.locator("body")).not_to_contain_text(re.compile("not saved|[Uu]nsaved|Saved"))
    with page.expect_response(re.compile("dry_run")):
        option(page, "polling-interval").fill("15")
    expect(bar.get_by_text("The last save may have succeeded")).to_be_visible()
    expect(bar).to_contain_text("disk full")

    nodes[1].run("defaults", "set", "polling-interval=14")  # as if it came back from there
    expect(field(page, "polling-interval")).to_contain_text("was 14")
    expect(option(page, "polling-interval")).to_have_value("15")
    expect(page.get_by_text("The last save may have succeeded")).to_be_hidden()
    expect(page.locator(".moved")).to_be_hidden()


def test_changes_after_a_lost_response_are_based_on_the_saved_state(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], allowed=(LOST, STALE))
    lose_answers(page, "/v1/config/edits", "POST")
    held = Held(page)
    option(page, "polling-interval").fill("14")
    save(page)
    held.wait()
    option(page, "polling-interval").fill("15")
    held.let_go()
    expect(field(page, "polling-interval")).to_contain_text("was 14")
    expect(option(page, "polling-interval")).to_have_value("15")
    expect(page.locator(".moved")).to_be_hidden()
    expect(page.locator(".save-bar")).not_to_contain_text("is unreachable")


# -- concurrent edits -------------------------------------------------------------------------------------------------


@pytest.mark.nightly
def test_edits_by_others_are_shown_while_there_is_no_draft(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0])
    control = option(page, "polling-interval").element_handle()
    option(page, "polling-interval").focus()
    nodes[1].run("defaults", "set", "polling-interval=9")
    expect(option(page, "polling-interval")).to_have_value("9")
    assert control.evaluate("element => element.isConnected && element === document.activeElement")
    saved(page)


def test_concurrent_edits_from_two_browsers_are_both_preserved(nodes: list[Node], panel: Any, accessible: Any) -> None:
    one, two = panel(nodes[0], allowed=(STALE,)), panel(nodes[1])
    unfold(one)
    unfold(two)
    option(one, "polling-interval").fill("11")
    option(one, "verbosity").fill("3")
    typed = option(one, "polling-interval").element_handle()
    option(two, "polling-interval").fill("13")
    option(two, "max-fds").fill("8192")
    save(two)
    saved(two)
    expect(one.locator(".moved")).to_contain_text(re.compile("was changed by .+@n2"))
    assert typed.evaluate("element => element.isConnected && element.value") == "11"
    save(one)
    view = one.get_by_role("dialog")
    expect(view.get_by_role("heading", level=2)).to_have_text("The configuration changed while you were editing")
    clash = view.get_by_role("table", name="Changed by both: choose (1)").locator("tbody tr")
    assert [cell.strip() for cell in clash.locator("td").all_inner_texts()][:1] == ["5"]
    expect(clash).to_contain_text("13")
    expect(clash).to_contain_text("11")
    accessible(one)
    view.get_by_role("button", name="Use this result").click()
    expect(view).to_be_visible()  # nothing is chosen automatically
    view.get_by_role("button", name="Not now").click()
    assert option(one, "polling-interval").input_value() == "11"
    one.get_by_role("button", name="Compare").click()
    view.get_by_label("Keep yours").check()
    view.get_by_role("button", name="Use this result").click()
    expect(one.locator(".moved")).to_be_hidden()
    with judging_writes():
        assert sections(nodes[0]).get("global", {}).get("polling-interval") == "13"
    save(one)
    saved(one)
    now = sections(nodes[0]).get("global", {})
    with judging_writes():
        assert now.get("polling-interval") == "11" and now.get("verbosity") == "3" and now.get("max-fds") == "8192"
    expect(option(two, "polling-interval")).to_have_value("11")


def test_editing_a_concurrently_removed_lun_requires_a_decision(nodes: list[Node], panel: Any) -> None:
    gone = f"status of 404 .*/v1/luns/{LUN_B}$"  # the open form reloads its values, before or after the nodes have removed their maps
    page = panel(nodes[0], "luns", allowed=(STALE, gone))
    page.get_by_role("button", name=f"Options of {LUN_B}").click()
    unfold(page)
    option(page, "comment").fill("keep me")
    nodes[1].run("lun", "rm", LUN_B)
    page.get_by_role("button", name="Compare").click()
    view = page.get_by_role("dialog")
    expect(view.locator(".three-way tbody tr").first).to_contain_text("no such section")
    view.get_by_label("Keep yours").check()
    view.get_by_role("button", name="Use this result").click()
    expect(page.locator(f".lun-line[data-wwid='{LUN_B}'][data-change=added]")).to_be_visible()
    save(page)
    agree(page)  # a node that just lets go of its map may have it without its name: that is warned about
    with judging_writes():
        assert sections(nodes[0]).get(LUN_B) == {"alias": "vmpool-b", "comment": "keep me"}


def test_texts_are_merged_line_by_line(nodes: list[Node], panel: Any, accessible: Any) -> None:
    write_overrides(nodes[0], DEVICE)
    page = panel(nodes[0], "overrides")
    area = page.get_by_label("Overrides", exact=True)
    expect(area).to_have_value(DEVICE)
    area.fill("# mine\n" + DEVICE)
    write_overrides(nodes[0], DEVICE.replace("retry 7", "retry 9"))
    page.get_by_role("button", name="Compare").click()
    view = page.get_by_role("dialog")
    expect(view.locator(".side")).to_have_count(3)
    expect(view.get_by_label("Merged result")).to_have_value("# mine\n" + DEVICE.replace("retry 7", "retry 9"))
    accessible(page)
    view.get_by_role("button", name="Use this result").click()
    expect(area).to_have_value("# mine\n" + DEVICE.replace("retry 7", "retry 9"))
    with judging_writes():
        assert nodes[0].get("/v1/overrides")["text"] == DEVICE.replace("retry 7", "retry 9")


@pytest.mark.nightly
def test_identical_changes_on_both_sides_need_no_decision(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0], allowed=(STALE,))
    option(page, "polling-interval").fill("12")
    nodes[1].run("defaults", "set", "polling-interval=12")
    saved(page)
    expect(page.locator(".moved")).to_be_hidden()
    expect(option(page, "polling-interval")).to_have_value("12")


# -- drafts are not lost ----------------------------------------------------------------------------------------------


def test_a_draft_survives_switching_panels_and_is_discarded_only_after_confirmation(nodes: list[Node], panel: Any) -> None:
    page = panel(nodes[0])
    option(page, "polling-interval").click()
    page.keyboard.press("End")
    page.keyboard.type("5")
    page.get_by_role("link", name="Multipath").click()
    expect(page.get_by_role("link", name=re.compile("Configuration.*Unsaved changes"))).to_be_visible()
    page.get_by_role("link", name="Configuration").click()
    assert option(page, "polling-interval").input_value() == "55"

    page.get_by_role("button", name="Log out").click()
    question = page.get_by_role("dialog")
    expect(question).to_contain_text("unsaved changes in: Configuration")
    question.get_by_role("button", name="Cancel").click()
    assert status_of(page, "GET", "/v1/whoami") == 200

    with page.expect_event("dialog") as asked:
        page.close(run_before_unload=True)
    assert asked.value.type == "beforeunload"
    asked.value.dismiss()
    assert option(page, "polling-interval").input_value() == "55"


def test_discarding_a_reason_or_selected_luns_requires_confirmation_too(nodes: list[Node], panel: Any) -> None:
    def leaves(page: Page) -> None:
        with page.expect_event("dialog") as asked:
            page.close(run_before_unload=True)
        assert asked.value.type == "beforeunload"
        asked.value.dismiss()

    page = panel(nodes[0])
    option(page, "polling-interval").fill("6")
    page.get_by_label("Reason").fill("a long story")
    option(page, "polling-interval").fill("5")
    expect(page.locator(".save-bar")).to_contain_text("No changes.")
    expect(page.get_by_label("Reason")).to_have_value("a long story")
    expect(page.locator(".save-bar button[type=submit]")).to_be_disabled()
    leaves(page)
    page.get_by_role("button", name="Discard").click()
    page.get_by_role("dialog").get_by_role("button", name="Discard").click()
    saved(page)

    see(page, 2)
    go(page, "luns")
    page.get_by_label(f"Select {seen_wwid(0)}").check()
    leaves(page)
