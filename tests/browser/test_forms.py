"""What the forms state: the values in effect, the users who have edited, their errors, and what a revert removes."""

import re
from typing import Any

from playwright.sync_api import expect

from scripts.cluster.nodes import Cluster
from scripts.cluster.sample import LUN_A, LUN_B
from tests.browser.configuration_panel import STALE, go, option, save, sections

REFUSED = r"status of 422"
PHONE = {"width": 390, "height": 500}


def test_an_option_that_is_not_set_shows_the_value_in_effect(cluster: Cluster, visit: Any, accessible: Any) -> None:
    n1 = cluster.nodes[0]
    n1.run("defaults", "set", "no-path-retry=12")
    page = visit(n1, f"#/configuration?key=wwid/{LUN_A}&option=no-path-retry").page
    field = page.locator(".lun-options .option", has=page.get_by_label("no-path-retry", exact=True))
    expect(field.locator("input")).to_have_attribute("placeholder", "defaults: 12")
    expect(field.locator(".in-effect")).to_have_text("In effect: 12 (defaults)")
    accessible(page)
    n1.run("lun", "set", LUN_A, "no-path-retry=7")
    expect(field.locator(".in-effect")).to_have_text("In effect: 7 (this LUN)")

    go(page, "defaults")
    labels = page.locator(".part:visible .option :is(input, select)").evaluate_all(
        "controls => Object.fromEntries(controls.map((each) => [each.name, each.placeholder ?? each.options[0].text]))"
    )
    of_multipath = [each["name"] for each in n1.get("/v1/options")["options"]["defaults"] if each["rendered"]]
    assert {labels[name] for name in of_multipath} == {"depends on the host"} and labels["min-paths"] == "default: 2"


def test_an_outdated_draft_names_its_editor_in_sight_and_drops_a_corrected_error(cluster: Cluster, visit: Any) -> None:
    n1, n2, n3 = cluster.nodes
    page = visit(n1, "#/configuration?part=defaults", allowed=(REFUSED, STALE), viewport=PHONE).page
    option(page, "polling-interval").fill("soon")
    expect(page.locator(".save-bar .findings")).to_contain_text("polling-interval")
    n2.run("lun", "set", LUN_A, "comment=edited")
    expect(page.locator(".moved")).to_contain_text("@n2")
    n3.run("lun", "rescan")
    page.locator(".part:visible .more-options").last.scroll_into_view_if_needed()
    expect(page.locator(".moved")).to_be_in_viewport()
    expect(page.locator(".save-bar .findings")).to_be_visible()

    option(page, "polling-interval").fill("7")
    expect(page.locator(".save-bar .findings")).to_be_hidden()
    save(page)
    expect(page.get_by_role("dialog")).to_contain_text(re.compile(r"While you were editing, [^@]+@n2 saved"))


def test_the_error_of_a_form_goes_with_the_next_input(cluster: Cluster, visit: Any) -> None:
    page = visit(cluster.nodes[0], "#/configuration?part=storages", viewport=PHONE).page
    form = page.get_by_role("form", name="Add a storage")
    for _ in range(2):
        form.get_by_role("textbox").fill("twice")
        form.get_by_role("textbox").press("Enter")
    expect(form.get_by_role("alert")).to_be_in_viewport()
    form.get_by_role("textbox").fill("other")
    expect(form.get_by_role("alert")).to_be_hidden()


def test_a_revert_names_the_storage_that_it_removes_and_the_users_of_its_luns(cluster: Cluster, visit: Any, axe: Any) -> None:
    n1 = cluster.nodes[0]
    n1.run("storage", "add", "multipath", "extra", f"wwids={LUN_B}")
    edit = n1.get("/v1/history?limit=1")["edits"][0]["edit"]
    page = visit(n1, f"#/history?edit={edit}", allowed=("status of 503",), viewport=PHONE).page
    answers = {
        "n1": {"state": "in-use", "users": ["mounted at /srv"], "references": [], "unknown": []},
        "n2": {"state": "no-users", "users": [], "references": [], "unknown": []},
        "n3": {"state": "unknown", "users": [], "references": [], "unknown": ["no answer"]},
    }
    page.route(f"**/v1/luns/{LUN_B}/users", lambda route: route.fulfill(json={"nodes": answers}))
    page.get_by_role("button", name="Revert", exact=True).click()
    question = page.get_by_role("dialog")
    expect(question).to_contain_text("To be removed from the configuration: Storage extra.Users of vmpool-b")
    expect(question.locator(".removal-users li")).to_have_text(["n1: mounted at /srv", "n2: none", "n3: users not known (no answer)"])
    axe(page, "removal")

    page.route("**/revert", lambda route: route.fulfill(status=503, json={"detail": "the agent is busy"}))
    question.get_by_label("Reason").press("Enter")
    expect(question.get_by_role("alert")).to_be_in_viewport()
    question.get_by_label("Reason").fill("again")
    expect(question.get_by_role("alert")).to_be_hidden()
    assert "extra" in sections(n1)
