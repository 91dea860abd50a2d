"""The Overview and the Audit panel show the problems of the status, for pairs of faults that agents in virtual time have reported."""

import multiprocessing
from concurrent.futures import ProcessPoolExecutor

import pytest
from playwright.sync_api import expect

from scripts.cluster.patience import patient
from tests.agent.cluster.problems.faults import SAMPLED_PAIRS, responses_for


@pytest.mark.parametrize("seed", [pytest.param(seed, marks=pytest.mark.nightly if seed else ()) for seed in SAMPLED_PAIRS])
def test_two_faults(cluster, visit, accessible, seed):
    # Virtual time replaces the clocks and the event loop of its whole process.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        status, headlines, audit = pool.submit(responses_for, seed).result(patient(120))
    problems = status["problems"]
    page = visit(cluster.nodes[0], "#/overview", routes={"**/v1/status/headlines": headlines, "**/v1/audit?*": audit}).page
    expect(page.locator(".problem .problem-id")).to_have_text([problem["id"] for problem in problems])
    for index, problem in enumerate(problems):
        card = page.locator(".problem").nth(index)
        expect(card.locator("h2")).to_have_text(problem["message"].replace("`", ""), ignore_case=True)
        expect(card).to_have_attribute("data-state", {"error": "failed", "warning": "degraded", "info": "pending"}[problem["severity"]])
        assert card.locator("[data-command=accept]").count() == problem["acceptable"]
        assert_guests_without_disk(card, problem)

    page.evaluate("location.hash = '#/audit'")
    repeated = {name for check in audit["checks"] for warning in check["warnings"] for name in warning.get("problems", ())}
    findings = [problem for problem in problems if problem["id"] in repeated]
    assert findings
    expect(page.locator(".audit-checks .problem-id")).to_have_text([problem["id"] for problem in findings])
    for problem in findings:
        entry = page.locator(".audit-checks > li", has=page.locator(".problem-id", has_text=problem["id"]))
        expect(entry).to_contain_text(problem["message"].replace("`", ""), ignore_case=True)
        assert_guests_without_disk(entry, problem)
    expect(page.locator(".audit-checks").first).not_to_contain_text("may lose access")
    accessible(page)


def assert_guests_without_disk(element, problem):
    rows = element.locator("dt:not([hidden] *)", has_text="ithout a disk").locator("xpath=following-sibling::dd[1]")
    expect(rows).to_have_count(int(problem["guests_without_disk"] > 0))
    for guest in problem["guests"] if problem["guests_without_disk"] else ():
        assert (f" {guest['id']} " in rows.text_content()) == (guest["harm"] == "no-disk")
