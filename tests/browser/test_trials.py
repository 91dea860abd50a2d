"""Trials on the page: saving and reverting with a canary, the verdict, and ending a trial from another node."""

from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster
from scripts.cluster.patience import patient
from scripts.cluster.sample import device
from tests.browser.configuration_panel import option
from tests.browser.sample import config_text, wait_for_same_config

SLOW_MS = patient(40_000)
ENDED = "status of (404|422)"
"""A poll can cross the end of its trial, and the agent refuses to show the rollout of an aborted change."""
TRIED = "polling-interval 7"


@pytest.fixture(autouse=True)
def no_trial_is_left(cluster: Cluster) -> Iterator[None]:
    yield
    wait_for_same_config(cluster)
    for trial in cluster.nodes[0].get("/v1/trials")["trials"]:
        cluster.nodes[0].ask("POST", f"/v1/trials/{trial['id']}/abort", {})


def choose_n2(page: Page, soak: int) -> None:
    page.get_by_role("checkbox", name="n2", exact=True).check()
    page.get_by_label("Soak time").fill(str(soak))
    expect(page.locator(".trial-plan")).to_contain_text("Canaries: n2. Held on the previous configuration: n1, n3.")


def try_on_n2(page: Page, soak: int) -> Locator:
    option(page, "polling-interval").fill("7")
    page.get_by_role("button", name="Start a trial").click()
    expect(page.get_by_role("button", name="Start the trial")).to_be_disabled()
    choose_n2(page, soak)
    page.get_by_role("button", name="Start the trial").click()
    return page.locator(".trial")


def test_a_good_change_is_continued_and_a_harmful_revert_is_aborted(cluster: Cluster, visit: Any, axe: Any) -> None:
    n1, n2, _ = cluster.nodes
    page = visit(n1, "#/configuration?part=defaults", allowed=(ENDED,)).page
    card = try_on_n2(page, soak=1)
    expect(card).to_have_attribute("data-verdict", "continued", timeout=SLOW_MS)
    expect(card).to_contain_text("applied on 3 of 3 nodes")
    card.get_by_role("link").click()
    card.get_by_role("button", name="Close").click()

    page.get_by_role("button", name="Revert", exact=True).click()
    choose_n2(page, soak=600)
    axe(page, "canaries")
    page.locator("dialog").get_by_role("button", name="Revert").click()
    expect(card).to_have_attribute("data-verdict", "soaking", timeout=SLOW_MS)
    expect(page.locator(".newest [data-rollout=held]")).to_have_count(2)
    for fabric in (1, 2):
        n2.ask_host(f"fail path {device(0, fabric)}")
    expect(card).to_have_attribute("data-verdict", "aborted", timeout=SLOW_MS)
    expect(card.locator(".finding").first).to_contain_text("vmpool-a")
    expect(card).to_contain_text("The recovery is not confirmed")
    with judging_writes():
        assert TRIED in config_text(n1)
    page.get_by_role("button", name="7 → 5, Trial started").first.click()
    expect(page.locator(".entry .rollout", has_text="The trial was aborted")).to_be_visible()
    for fabric in (1, 2):
        n2.ask_host(f"reinstate path {device(0, fabric)}")
    expect(card).to_contain_text("The canaries have recovered", timeout=SLOW_MS)


def test_no_page_continues_a_trial_that_its_user_is_aborting(cluster: Cluster, visit: Any, axe: Any, accessible: Any) -> None:
    n1, _, n3 = cluster.nodes
    other = visit(n3, "#/history", allowed=(ENDED,), locale="de-DE", viewport={"width": 360, "height": 740}).page
    page = visit(n1, "#/configuration?part=defaults", allowed=(ENDED,)).page
    card = try_on_n2(page, soak=600)
    card.get_by_role("button", name="Abort").click()
    for watcher in (page, other):
        watcher.route(
            "**/v1/trials/*", lambda route: route.fulfill(response=(real := route.fetch()), json=real.json() | {"verdict": "passed"})
        )
    for watcher in (page, other):
        expect(watcher.locator(".trial")).to_have_attribute("data-verdict", "passed")
    axe(other, "trial")
    accessible(other)
    assert n1.get("/v1/trials")["trials"] and n3.get("/v1/trials")["trials"]

    page.get_by_role("button", name="Cancel").click()
    expect(page.locator("#nav .nav-badge")).to_contain_text("a trial is open")
    other.get_by_role("button", name="Probelauf abbrechen").click()
    other.get_by_role("button", name="Änderung zurücknehmen").click()
    expect(card).to_have_count(0)
    with judging_writes():
        assert TRIED not in config_text(n1)
