"""The problems on the Overview and on the other panels: their content, their number and their translation."""

import re
from typing import Any

from playwright.sync_api import expect

from scripts.cluster.nodes import Cluster
from tests.browser.navigation import open_panel
from tests.browser.problems import problem, reporting

MARKUP = "<img src=x onerror=alert(1)>"


def test_a_problem_has_the_words_of_the_status_as_text(cluster: Cluster, visit: Any, axe: Any) -> None:
    guests = [{"type": "vm", "id": 104, "name": MARKUP, "node": "n2"}]
    impact = {"guests": guests, "more_guests": 2, "guests_unknown": ["n3"], "storages": ["vmdata", "`rm all`"]}
    error = problem(1, "error", message=MARKUP, hint=f"{MARKUP} Check `rm all` with `pathmesh status`", **impact)
    problems = [error, problem(2, since_before=True, guests_unknown=["n3"]), problem(3, "info")]
    page = visit(cluster.nodes[0], "#/overview", routes=reporting(problems)).page
    first, second = page.locator(".problem:visible").first, page.locator(".problem:visible").last
    expect(first.get_by_role("heading")).to_have_text(MARKUP)
    expect(first.locator(".problem-step bdi")).to_have_text(f"{MARKUP} Check `rm all` with pathmesh status")
    expect(first.locator(".command code")).to_have_text(["pathmesh status"])
    expect(first.locator(".problem-meta")).to_have_text(re.compile(r"Error Since .* \(4 min( \d+ s)?\) 00000001 Show the paths"))
    expect(first.locator(".problem-guests dd > *")).to_have_text([f"VM 104 ({MARKUP}) on n2", "and 2 more", "others may be affected on n3"])
    expect(first.locator(".problem-storages dd")).to_have_text("vmdata, `rm all`")
    expect(second.locator(".problem-meta")).to_contain_text(re.compile(r"Warning Since .* \(at least 4 min"))
    expect(second.locator(".problem-guests")).to_have_attribute("hidden", "")
    page.get_by_text("More: 1 note").click()
    expect(page.locator(".problem:visible")).to_have_count(3)
    axe(page, "problems")


def test_many_problems_are_folded_and_other_panels_show_one_line(cluster: Cluster, visit: Any, accessible: Any) -> None:
    problems = [problem(number, "error" if number < 2 else "warning") for number in range(50)]
    problems[0]["message"] = "A long message. " * 20
    page = visit(cluster.nodes[0], "#/overview", routes=reporting(problems, omitted_problems={"warning": 7, "info": 1})).page
    shown, summary, line = page.locator(".problem-id:visible"), page.locator(".overview-problems summary"), page.locator("#problem-line")
    expect(shown).to_have_text([item["id"] for item in problems[:5]])
    expect(summary).to_have_text("More: 52 warnings, 1 note")
    expect(page.locator("#verdict")).to_have_text("2 errors, 55 warnings")
    expect(page).to_have_title(re.compile(r"^\(57\) Overview"))
    expect(line).to_be_hidden()
    summary.click()
    expect(shown).to_have_text([item["id"] for item in problems])
    expect(page.locator(".overview-problems")).to_contain_text("And 8 more")

    open_panel(page, "multipath")
    expect(line).to_contain_text(re.compile("A long message.*More: 1 error, 55 warnings"))
    page.set_viewport_size({"width": 360, "height": 740})
    expect(page.locator(".grid-row").first).to_be_in_viewport()
    assert line.bounding_box()["height"] < 40
    accessible(page)
    line.get_by_role("link").press("Enter")
    expect(shown.first).to_be_in_viewport()


def test_a_title_has_a_capital_letter_unless_it_begins_with_a_name(cluster: Cluster, visit: Any) -> None:
    with_names = ["n2: the node is offline.", "a on n2: a path has failed.", "multipathd is slow."]
    messages = ["conflicting changes to LUN vm-04.", *with_names]
    problems = [problem(number, message=message) for number, message in enumerate(messages)]
    page = visit(cluster.nodes[0], "#/overview", routes=reporting(problems)).page
    expect(page.locator(".problem h2")).to_have_text(["Conflicting changes to LUN vm-04.", *with_names])


def test_german_problems_keep_what_only_the_agent_can_say(cluster: Cluster, visit: Any) -> None:
    down = {"kind": "down", "paths": 8, "luns": 4, "nodes": 1, "paths_left": 0}
    causes = [down | {"id": host, "parts": [host]} for host in ("host:n1", "host:n2", "host:n3")]
    causes[2] |= {"paths_left": 1, "lacks_access": True}
    values = {"nodes": "n2", "ports": MARKUP, "details": "pathmesh status 00000005"}
    step = {"key": "candidates.alone.ip", "values": values, "candidates": ["tcp-dropped", "no-route"], "has_others": True}
    problems = [
        problem(1, "error", code="no-paths", io_waits=True),
        problem(2, cause="host:n1", paths_left=3, standard_step="down"),
        problem(3, cause="host:n2", paths_left=None, standard_step="down"),
        problem(4, cause="host:n3", paths_left=1, standard_step="down"),
        problem(5, reason_step=step),
        problem(6, reason_step=step | {"key": "of-a-later-version"}),
    ]
    page = visit(cluster.nodes[0], "#/overview", routes=reporting(problems, causes=causes), locale="de-DE").page
    page.locator(".overview-problems summary").click()
    cards = page.locator(".problem")
    expect(cards).to_have_count(len(problems))
    error, with_paths_left, with_other_outages, without_access, with_known_step, with_unknown_step = cards.all()

    expect(error.get_by_role("heading")).to_have_text("Die Map hat keine Pfade: vm-01 auf n2. I/O hängt.")
    expect(error.locator("[lang=en]")).to_have_text(["Problem 1.", "Step 1."])

    expect(with_paths_left).to_contain_text("Die LUNs ohne weiteren Fehler haben noch mindestens 3 Pfade.")
    expect(with_paths_left).to_contain_text("Prüfen Sie diese Komponente")
    expect(with_paths_left).not_to_contain_text("Problem 2.")

    expect(with_other_outages).to_contain_text("Die betroffenen LUNs haben wegen eines anderen Fehlers keinen Pfad.")

    expect(without_access).to_contain_text("Der ALUA-Zustand der verbliebenen Pfade")
    expect(without_access).not_to_contain_text("mindestens 1 Pfad")

    known = with_known_step.locator(".problem-step dd")
    expect(known).to_contain_text(f"Die Verbindung von n2 zu {MARKUP} ist unterbrochen")
    expect(known).to_contain_text("Mögliche Gründe: TCP wird verworfen; es gibt keine Route.")
    expect(known).to_contain_text("pathmesh status 00000005 listet die übrigen Pfade auf.")
    expect(with_unknown_step.locator(".problem-step dd")).to_contain_text("Step 6")


def test_the_messages_of_a_node_have_the_severities_of_the_status(cluster: Cluster, visit: Any) -> None:
    body = cluster.nodes[0].get("/v1/nodes")
    errors = [{"code": code, "message": code, "severity": "error"} for code in ("write-failed", "map-at-risk")]
    body["nodes"][0]["apply"] |= {"errors": errors, "notes": [{"code": "prune-deferred", "message": "in use"}]}
    body["nodes"][0]["notes"] = ["boot-name: the alias is missing", "initramfs-stale"]
    body["nodes"][0]["note_codes"] = ["boot-name", "initramfs-stale"]
    page = visit(cluster.nodes[0], "#/nodes", routes={"**/v1/nodes": body}).page
    page.locator(".node .opener").first.click()
    messages = page.locator(".node .opened > .problems li")
    expect(messages).to_have_count(5)
    assert [item.get_attribute("data-state") for item in messages.all()] == ["failed", "degraded", "pending", "failed", "degraded"]


def test_guests_without_a_disk_are_apart_from_those_with_fewer_paths(cluster: Cluster, visit: Any) -> None:
    def guest(number: int, harm: str) -> dict[str, Any]:
        return {"type": "vm", "id": number, "name": None, "node": f"n{number % 100}", "harm": harm}

    counts = {"more_guests": 1, "guests_without_disk": 2, "guests_with_fewer_paths": 1, "nodes_without_disk": ["n2"]}
    outage = problem(1, "error", guests=[guest(102, "no-disk"), guest(101, "fewer-paths")], **counts)
    problems = [outage, problem(2, code="reporter-offline", guests=[guest(103, "unknown")])]
    page = visit(cluster.nodes[0], "#/overview", routes=reporting(problems)).page
    rows = page.locator(".problem-guests:visible, .problem-other-guests:visible")
    expect(rows.locator("dt")).to_have_text(["Guests without a disk", "Guests with fewer paths", "Guests at the last report"])
    expect(rows.locator("dd")).to_contain_text(["VM 102 on n2and 1 more", "VM 101 on n1", "VM 103 on n3"])
