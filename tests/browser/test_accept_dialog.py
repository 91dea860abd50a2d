"""The preview in the dialogs that accept a problem or a LUN's paths."""

from typing import Any

from playwright.sync_api import Locator, Page, expect

from agent.features.accept.endings import Ending
from scripts.cluster.nodes import Cluster
from scripts.cluster.sample import LUN_B, device
from tests.browser.problems import problem, reporting

SILENCED = {"kind": "paths", "revocable": True, "where": "vm-01 on n3", "message": "a path is lost", "paths": []}
PLAN = {
    "silenced": [SILENCED | {"ends": Ending.EXPIRES.value, "ends_keys": ["expires"]}, SILENCED | {"ends": "It ends in a new way"}],
    "remaining": [
        {"id": "0000000b", "problem": "0000000c", "message": "n3 depends on fabric A", "uncovered": True},
        {"id": None, "message": "problem 0000000d: a port is down", "uncovered": False},
    ],
    "shown": "a-plan",
}
ROUTES = reporting([problem(10, acceptable=True)])


def open_dialog(page: Page, answer: dict[str, Any]) -> Locator:
    """Open the dialog of the invented problem. Each dry run gets the current content of `answer`."""
    page.route("**/v1/acceptances?dry_run=true", lambda route: route.fulfill(**answer))
    page.locator("[data-command=accept]").click()
    return page.get_by_role("dialog")


def test_the_preview_separates_what_is_new_and_goes_while_its_problem_is_gone(cluster: Cluster, visit: Any, axe: Any) -> None:
    page = visit(cluster.nodes[0], "#/overview", routes=ROUTES, allowed=("status of 404",)).page
    answer: dict[str, Any] = {"json": PLAN}
    dialog = open_dialog(page, answer)
    expect(dialog.locator("h3:text-is('Newly reported afterwards') + ul li")).to_have_text(["0000000c n3 depends on fabric A"])
    expect(dialog.locator("h3:text-is('Remains') + ul li")).to_have_text(["problem 0000000d: a port is down"])
    dialog.get_by_label("Why is this intended?").fill("typed")
    accept = dialog.get_by_role("button", name="Accept")

    answer.update(status=404, json={"code": "not-found", "detail": "no such ID", "hint": "Run `pathmesh status 0000000a`"})
    expect(dialog.get_by_role("status")).to_contain_text("This problem is gone")
    expect(dialog.get_by_role("status").locator(".command")).to_have_text("pathmesh status 0000000a")
    expect(dialog.get_by_text("a path is lost").first).to_be_hidden()
    expect(accept).to_be_disabled()
    axe(page, "a problem that is gone")

    answer.update(status=200, json=PLAN)
    expect(accept).to_be_enabled()
    expect(dialog.get_by_text("a path is lost").first).to_be_visible()
    expect(dialog).not_to_contain_text("This problem is gone")
    expect(dialog.get_by_label("Why is this intended?")).to_have_value("typed")


def test_the_end_of_an_acceptance_is_translated(cluster: Cluster, visit: Any) -> None:
    page = visit(cluster.nodes[0], "#/overview", routes=ROUTES, locale="de-DE").page
    dialog = open_dialog(page, {"json": PLAN})
    expect(dialog).to_contain_text("Sie können sie nicht widerrufen.")
    expect(dialog).not_to_contain_text("You cannot revoke")
    expect(dialog.locator("p[lang=en]")).to_have_text("It ends in a new way.")


def test_the_preview_of_paths_goes_when_they_return(cluster: Cluster, visit: Any) -> None:
    n1, _, n3 = cluster.nodes
    page = visit(n1).page
    page.locator(f".grid-row[data-key='multipath.map {LUN_B}'] button.lun").click()
    n3.ask_host(f"del path {device(1, 2)}")
    page.get_by_role("button", name="Expect fewer paths on n3").click()
    dialog = page.get_by_role("dialog")
    expect(dialog.locator(".path[data-state=lost]")).to_be_visible()
    n3.ask_host(f"add path {device(1, 2)}")
    expect(dialog.get_by_role("status")).to_contain_text("No path is lost any more")
    expect(dialog.locator(".accept-list")).to_be_hidden()
    expect(dialog.locator("[type=submit]")).to_be_disabled()
