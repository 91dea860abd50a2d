"""The Audit panel."""

import multiprocessing
import re
from concurrent.futures import ProcessPoolExecutor

from playwright.sync_api import expect

from agent.cli.commands.audit.page import report_page
from agent.features.audit.model.check import Note
from scripts.cluster.nodes import Cluster, running
from scripts.cluster.patience import patient
from scripts.cluster.sample import write_hand_made_lun
from tests.agent.features.audit.blacklisting import blacklisted_report
from tests.agent.features.audit.reports import giving, report_of


def test_a_warning_is_shown_first_and_can_be_accepted(browser, tmp_path_factory, visit, axe, accessible):
    cluster = Cluster(tmp_path_factory.mktemp("a"), 1, web=True)
    [node] = cluster.nodes
    write_hand_made_lun(node, 4)
    with running(cluster):
        page = visit(node, "#/audit", loses=True, viewport={"width": 1280, "height": 720}).page
        expect(page.get_by_text("Examined: 1 node")).to_be_visible()
        expect(page.locator("[data-question=failover]")).to_contain_text("Failover: ")
        (node.etc / "conf.d/vendor.conf").write_text("defaults {\n no_path_retrys 18\n}\n")
        page.get_by_role("button", name="Check again").click()
        first = page.locator(".audit-checks > li").first
        expect(first).to_contain_text("did you mean no_path_retry?", timeout=patient(30_000))
        expect(page.get_by_text("1 finding needs attention")).to_be_visible()
        page.get_by_text("not applicable").first.click()
        expect(page.locator("[data-code=session-not-persistent]")).to_contain_text("not applicable")
        expect(page.locator(".audit > section.prose")).to_contain_text("The array's own state")
        expect(page.locator("[data-question=failover]")).to_contain_text("Reason for the doubt: ")
        expect(page.locator("[data-question=reboot]")).to_have_text("Reboot: cannot tell on n1. The doubt has the same reason.")
        page.get_by_text("What a reboot must restore").click()
        expect(page.get_by_text("claim the LUN under this name")).to_be_visible()
        axe(page, "audit")

        first.get_by_role("button", name="Accept …").click()
        question = page.get_by_role("dialog")
        question.get_by_label("Applies").select_option("7d")
        expect(question).to_contain_text("when it expires")
        question.get_by_label("Why is this intended?").fill("<b>intended</b>")
        question.get_by_role("button", name="Accept").click()
        listed = page.locator(".acceptances li")
        expect(listed).to_contain_text(re.compile("no_path_retrys.* until .*<b>intended</b>"))
        axe(page, "acceptances")
        german = visit(node, "#/audit", loses=True, locale="de-DE", viewport={"width": 360, "height": 740}).page
        check = german.locator("[data-code=local-file-broken]")
        for text in ("akzeptiert", "Eine Multipath-Konfigurationsdatei enthält Fehler", "<b>intended</b>"):
            expect(check).to_contain_text(text)
        expect(german.locator("[data-question=reboot]")).to_contain_text("Neustart: ja auf n1 (bis auf akzeptierte Befunde).")
        accessible(german)

        page.evaluate("location.hash = '#/history'")
        page.get_by_role("button", name=re.compile("Acceptance of “.*no_path_retrys")).click()
        page.get_by_role("button", name="Revert", exact=True).click()
        expect(question).to_contain_text(re.compile("To be revoked: Acceptance of “.*no_path_retrys"))
        question.get_by_role("button", name="Cancel").click()
        expect(question).to_be_hidden()
        page.evaluate("location.hash = '#/audit'")
        listed.get_by_role("button", name="Revoke").click()
        question.get_by_role("button", name="Revoke").click()
        expect(first.get_by_role("button", name="Accept …")).to_be_visible()
        for viewer in (page, german):
            expect(viewer.locator(".acceptances")).to_be_hidden()


def test_the_panel_shows_a_fold_once_and_the_html_report_fits_a_phone(cluster, visit):
    # Virtual time replaces the clocks and the event loop of its whole process.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        report = pool.submit(blacklisted_report).result(patient(120))
    [fold] = [warning["fold"] for check in report["checks"] for warning in check["warnings"] if "fold" in warning]
    wwid = "36001405" + "1" * 25
    [noting] = report_of(giving("paths-without-map", Note("n1", "no map: `rm x`", step=f"Run `pathmesh lun add {wwid}`")))["checks"]
    assert noting["notes"][0]["text"] == f"no map: `rm x`. Run `pathmesh lun add {wwid}`"
    report["checks"].append(noting)
    page = visit(cluster.nodes[0], "#/audit", routes={"**/v1/audit?*": report}, viewport={"width": 390, "height": 844}).page
    expect(page.get_by_text("2 findings need attention")).to_be_visible()
    finding = page.locator(".audit > .audit-checks > [data-code=layer-not-persistent]")
    for text in (fold["where"], fold["steps"][0], fold["accept_command"]):
        expect(finding).to_contain_text(text)
    note = page.locator(".audit > .audit-checks > li", has_text="no map: `rm x`")
    expect(note.locator(".command")).to_have_text([f"pathmesh lun add {wwid}"])
    expect(note.get_by_role("button", name="Add")).to_be_visible()

    phone = page.context.new_page()
    phone.set_content(report_page(report))
    assert phone.evaluate("document.documentElement.scrollWidth") <= 390
    narrowest = "Math.min(...[...document.querySelectorAll('dd, td')].map((cell) => cell.offsetWidth))"
    assert phone.evaluate(narrowest) > 300
