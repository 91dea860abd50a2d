"""Confirmation dialogs of a save, closing dialogs, and keyboard focus."""

from typing import Any

import pytest
from playwright.sync_api import Page, expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster
from scripts.cluster.sample import LUN_A, LUN_B
from tests.browser.configuration_panel import Held, go, option, save, saved, sections, seen_wwid


@pytest.fixture
def page(cluster: Cluster, visit: Any) -> Page:
    """The Configuration panel in its initial state, opened from the matrix."""
    opened: Page = visit(cluster.nodes[0], "#/configuration").page
    expect(opened.locator(".lun-line:visible")).to_have_count(2)
    return opened


@pytest.mark.nightly
def test_thirty_renamed_luns_are_one_line_above_the_notes(cluster: Cluster, page: Page) -> None:
    n1 = cluster.nodes[0]
    body = {"changes": [{"key": f"wwid/{seen_wwid(n)}", "set": {"alias": f"old-{n}"}} for n in range(30)]}
    assert n1.ask("POST", "/v1/config/edits", body, if_match=n1.ask("GET", "/v1/config").digest).status == 200
    expect(page.locator(".lun-line")).to_have_count(32)
    page.locator(".lun-line .alias").evaluate_all(
        "all => all.slice(0, 30).forEach((each, n) => { each.value = `vm-${n}`; each.dispatchEvent(new Event('input')); })"
    )
    kinds = ["Warning: 30 maps are renamed", "Note: 30 names end in a digit"]
    expect(page.locator(".save-bar .finding summary")).to_have_text(kinds)
    save(page)
    question = page.get_by_role("dialog")
    expect(question.locator(".finding summary")).to_have_text(kinds)
    assert len(question.inner_text().splitlines()) < 15
    question.get_by_text("30 maps are renamed").click()
    expect(question.locator(".finding .finding:visible")).to_have_count(30)


@pytest.mark.nightly
def test_a_note_needs_no_confirmation_and_the_focus_returns(page: Page) -> None:
    go(page, "defaults")
    page.get_by_label("Find an option").fill("recheck-wwid")
    option(page, "recheck-wwid").select_option("no")
    option(page, "recheck-wwid").focus()
    expect(page.locator(".save-bar .finding[data-severity=info]").first).to_be_visible()
    save(page)
    saved(page)
    expect(option(page, "recheck-wwid")).to_be_focused()


def test_unticking_listed_requires_confirmation_like_a_removal(cluster: Cluster, page: Page) -> None:
    cluster.nodes[0].run("lun", "unset", LUN_B, "alias")
    expect(page.get_by_label(f"Name of {LUN_B}")).to_have_value("")
    listed = page.get_by_label(f"{LUN_B} is enabled")
    listed.uncheck()
    for place in (".lun-line[data-change]", ".save-bar"):
        expect(page.locator(place)).to_contain_text("disabled on all nodes")
    save(page)
    expect(page.get_by_role("dialog")).to_contain_text("To be disabled on all nodes: LUN")
    expect(page.get_by_role("dialog")).to_contain_text("its multipath map is removed from each node")
    page.locator("dialog button.danger").click()
    saved(page)
    expect(listed).to_be_focused()
    with judging_writes():
        assert sections(cluster.nodes[0]).get(LUN_B) == {"disable": "1"}


@pytest.mark.nightly
def test_a_dialog_leaves_no_history_entry_and_covers_no_other_panel(cluster: Cluster, page: Page) -> None:
    address, dialog = page.url, page.locator("dialog")
    page.get_by_role("button", name=f"Remove {LUN_B}").click()
    for leave in (page.go_back, lambda: page.keyboard.press("Escape"), dialog.get_by_role("button", name="Cancel").click):
        save(page)
        dialog.wait_for()
        leave()
        expect(page.locator(".save-bar button[type=submit]")).to_be_focused()
        assert page.url == address and not dialog.count()
    page.go_back()
    expect(page.locator("[data-panel=multipath]")).to_be_visible()
    page.go_forward()
    save(page)
    dialog.wait_for()
    page.goto(address.replace("configuration", "nodes"))
    expect(dialog).to_have_count(0)

    page.goto(address)
    held = Held(page)
    save(page)
    held.wait()
    page.go_back()
    expect(page.locator("[data-panel=nodes]")).to_be_visible()
    held.let_go()
    expect(page.locator(".notice")).to_contain_text("Not saved: your confirmation is required")
    assert not dialog.count() and LUN_B in sections(cluster.nodes[0])


def test_the_table_of_luns_is_one_tab_stop(page: Page) -> None:
    page.get_by_label(f"Name of {LUN_A}").focus()
    for keys, label in (
        ("ArrowDown", f"Name of {LUN_B}"),
        ("Home ArrowRight", f"Name of {LUN_B}"),
        ("End ArrowRight End", f"Remove {LUN_B}"),
        ("Enter", f"Undo the changes to {LUN_B}"),
        ("Enter ArrowLeft ArrowUp", f"{LUN_A} is enabled"),
        ("Shift+Tab Tab", f"{LUN_A} is enabled"),
    ):
        for key in keys.split():
            page.keyboard.press(key)
        expect(page.get_by_label(label)).to_be_focused()
        assert page.locator(".luns-table *").evaluate_all("all => all.filter((each) => each.tabIndex >= 0).length") == 1
