"""The SAN panel, the problem line and the folded events on the simulated SAN of `scripts/demo --san`."""

import re
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from scripts.cluster.nodes import Cluster, running, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from tests.browser.navigation import open_panel

SLOW_MS = patient(30_000)


def part(page: Page, name: str) -> Locator:
    return page.locator(".san-part").filter(has=page.get_by_text(name, exact=True))


def skip_settling(page: Page) -> None:
    """Let paths count at once, instead of after a minute."""
    page.route("**/v1/san/ok-to-stop?*", lambda route: route.continue_(url=f"{route.request.url}&settle=0"))


def go(page: Page, panel: str) -> None:
    open_panel(page, panel.lower())


# The next test must wait until the paths of the site have been up for a minute. This test runs meanwhile.
@pytest.mark.usefixtures("module_site")
def test_the_namespaces_of_a_subsystem_have_guests(tmp_path_factory: pytest.TempPathFactory, visit: Any, axe: Any) -> None:
    directory = tmp_path_factory.mktemp("n")
    cluster, san = Cluster(directory, 2, web=True), SimulatedSan(directory, 2, 4, guests=True, setup="nvme-tcp")
    san.write()
    with running(cluster):
        add_luns(cluster, san)
        page = visit(cluster.nodes[0], loses=True).page
        expect(page.locator(".multipath .panel-head")).to_contain_text("4 LUNs on 2 nodes · 1 NVMe subsystem", timeout=SLOW_MS)
        page.locator("button.lun").click()
        row = page.locator(".namespaces tbody tr").filter(has_text=san.wwids["vm-02"])
        expect(row).to_contain_text("VM 102 (db1)", timeout=SLOW_MS)
        san.fail("vm-02")
        san.write()
        expect(row.locator(".state")).to_have_attribute("data-state", "failed", timeout=SLOW_MS)
        axe(page, "namespaces")
        go(page, "Overview")
        expect(page.locator(".problem:visible")).to_contain_text("VM 102 (db1) on n2", timeout=SLOW_MS)


def test_an_array_port_fails_and_then_the_rest_of_the_san(
    module_site: tuple[Cluster, SimulatedSan], visit: Any, axe: Any, accessible: Any, screenshot: Any
) -> None:
    cluster, san = module_site
    n1 = cluster.nodes[0]
    opened = visit(n1, warm=True, loses=True, viewport={"width": 1280, "height": 720})
    opened.allowed.append("status of 422")  # the refusals of a maintenance
    page = opened.page
    skip_settling(page)
    expect(page.locator(".grid-row").first).to_be_visible()
    expect(page.locator("#problem-line")).to_be_hidden()

    # One line names the cause, and leads through the Overview to the part.
    san.fail("CT0.FC0")
    san.write()
    line = page.locator("#problem-line")
    expect(line).to_contain_text("All 36 paths to array port CT0.FC0 are down (12 LUNs, 3 nodes)", timeout=SLOW_MS)
    expect(page.locator("#verdict")).to_have_text("1 warning")
    page.locator("button.lun").first.click()
    expect(page.locator(".port h4").first).to_contain_text("n1-hba0")
    expect(page.locator(".path[data-state=failed] .target")).to_have_text(["CT0.FC0"] * 3)
    page.locator("button.lun").first.click()
    line.get_by_role("link").click()
    problem = page.locator(".problem:visible")
    expect(problem).to_have_count(1)
    expect(problem).to_contain_text(re.compile(r"Since .*GuestsVM 101 \(web1\) on n1.*9 more.*Next step"), timeout=SLOW_MS)
    expect(problem).to_contain_text("The array port CT0.FC0 is no longer visible to n1, n2, n3 in the fabric", timeout=SLOW_MS)
    problem.get_by_role("link", name="Show in the SAN").click()
    expect(part(page, "CT0.FC0")).to_have_attribute("aria-pressed", "true")
    expect(page.locator(".san-canvas .wire[data-state=failed]:not(.dimmed)")).to_have_count(1)
    answer = page.locator(".san-answer")
    part(page, "CT0").click()
    expect(answer).to_have_attribute("data-answer", "yes", timeout=SLOW_MS)
    screenshot(page, "san")

    wait_for("the agent's own check has settled too", lambda: n1.get("/v1/san/ok-to-stop?parts=CT0")["answer"] == "yes", 90, 2)
    page.get_by_role("button", name="Start maintenance").click()
    page.get_by_label("Reason").fill("firmware")
    page.get_by_role("button", name="Start", exact=True).click()
    expect(page.locator(".san-facts")).to_contain_text("firmware", timeout=SLOW_MS)
    expect(line).to_contain_text("This is planned maintenance")
    expect(page.locator("#verdict")).to_have_text("Maintenance")
    page.get_by_role("button", name="End maintenance").click()
    go(page, "History")
    expect(page.locator(".entry .what")).to_contain_text(["Maintenance of CT0 ended", "Maintenance of CT0 started", "Labels of port CT"])

    go(page, "Events")
    began = page.locator(".event[data-kind^=cause-]", has_text="CT0.FC0").filter(has=page.locator("summary")).first
    began.locator("summary").click(timeout=SLOW_MS)
    expect(began.locator("details")).to_contain_text("vm-01")
    expect(page.locator(".event[data-kind=path-failed]")).to_have_count(0)

    # The answer follows the SAN.
    go(page, "SAN")
    part(page, "CT1").click()
    san.fail("CT0.FC1")
    san.write()
    expect(answer).to_have_attribute("data-answer", "no", timeout=SLOW_MS)
    expect(answer.get_by_role("listitem").first).to_contain_text("vm-01 on n1, n2, n3 · VM 101 (web1)", timeout=SLOW_MS)
    axe(page, "SAN")
    page.get_by_role("button", name="Start maintenance").click()
    page.get_by_role("button", name="Start", exact=True).click()
    expect(page.locator("dialog")).to_contain_text("No. Do not take it down.", timeout=SLOW_MS)
    expect(page.get_by_role("button", name="Start", exact=True)).to_be_disabled()
    assert not any(entry["maintenance"] for entry in n1.get("/v1/san")["parts"])
    page.get_by_label("Start the maintenance anyway").check()
    axe(page, "maintenance")
    page.get_by_role("button", name="Start", exact=True).click()
    page.get_by_role("button", name="End maintenance").click()

    part(page, "CT1.FC0").click()
    page.get_by_role("button", name="Edit labels").click()
    page.get_by_role("dialog").get_by_label("Name", exact=True).fill("<b>left</b>")
    axe(page, "labels")
    page.get_by_role("button", name="Save labels").click()
    expect(page.locator(".san-selection h2")).to_have_text("Array port <b>left</b>")
    [labelled] = [entry for entry in n1.get("/v1/san")["parts"] if entry["name"] == "<b>left</b>"]
    assert labelled["controller_source"] == "rule", "a field that was not changed is not saved"

    # The selection filters the matrix.
    page.route("**/v1/san/luns?*", lambda route: route.fulfill(json={"luns": route.fetch().json()["luns"][:2], "subsystems": []}))
    go(page, "Multipath")
    expect(page.locator(".part-filter")).to_contain_text("Array port <b>left</b>")
    expect(page.locator(".multipath .panel-head")).to_contain_text("2 of 12 shown")
    page.get_by_role("button", name="Clear the filter").click()
    expect(page.locator(".multipath .panel-head")).not_to_contain_text("shown")

    german = visit(n1, "#/san", loses=True, locale="de-DE", viewport={"width": 360, "height": 740}).page
    skip_settling(german)
    expect(german.locator(".line-title")).to_contain_text("Controller CT0")
    expect(german.locator(".line-title")).to_contain_text("72 Pfade")
    expect(german.locator(".san-diagram")).to_be_hidden()
    german.get_by_role("button", name="Controller CT0", exact=True).click()
    expect(german.locator(".san-verdict")).to_contain_text("Ja.")
    expect(german.locator(".san-verdict")).to_be_in_viewport()
    accessible(german)

    san.fail("vm-03")
    san.write()
    expect(line).to_contain_text("LUN vm-03 has no path on n1, n2, n3. I/O is waiting.", timeout=SLOW_MS)
    for tab in page.locator("#nav a").all()[1:]:
        tab.click()
        expect(page.locator(f"[data-panel={tab.get_attribute('href').removeprefix('#/')}] h1:visible")).to_be_visible()
        expect(line).to_be_visible()
        expect(page.locator("#verdict")).to_have_text("1 error, 1 warning")
    expect(german.locator(".line-title")).to_contain_text(re.compile("LUN vm-03 hat .* I/O hängt"))
    for tab in german.locator("#nav a, #verdict").all():
        expect(tab).to_be_in_viewport(ratio=0.99)
    accessible(german)

    n1.stop()
    expect(german.locator(".san-answer")).to_have_attribute("data-answer", "offline")
