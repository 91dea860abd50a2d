"""Every "not checked" says what would settle it."""

import ast
import re
from pathlib import Path

import pytest

from agent.cli.commands.audit.page import report_page
from agent.cli.commands.audit.text import records
from agent.cluster.san.gaps import Gap
from agent.features.audit.check import NotChecked
from agent.features.audit.report.settling import ANY_OTHER_STEP, step_for
from store.codes.table import OUTDATES_VIEW
from tests.agent.features.audit.test_answers import BY_CODE, DOUBT, giving, report_of
from tests.agent.features.audit.test_report import screen

ROOT = Path(__file__).parents[4]
SOURCES = ("agent/features/audit", "agent/host/readers", "apply/cells/audit", "apply/volumes/usable", "apply/health/links")
CARRIES_A_REASON = re.compile("unknown|doubt|unchecked")


def text_of(node, constants):
    """Return a literal, with `X` for each value in it."""
    if isinstance(node, ast.Name):
        node = constants.get(node.id)
    if isinstance(node, ast.JoinedStr):
        return "".join(part.value if isinstance(part, ast.Constant) else "X" for part in node.values)
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


def written_reasons(file):
    """Yield the reasons that a file gives without a step of its own, except those that end with another reason."""
    tree = ast.parse(file.read_text())
    constants = {item.targets[0].id: item.value for item in tree.body if isinstance(item, ast.Assign) and hasattr(item.targets[0], "id")}
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
        values = [item.value for item in call.keywords if CARRIES_A_REASON.search(item.arg or "")]
        if getattr(call.func, "id", "") == "NotChecked" and "settle" not in [item.arg for item in call.keywords]:
            values += call.args[1:2]
        yield from (text for value in values if " " in (text := text_of(value, constants)) and not re.search("([:;]|node) X$", text))


def test_each_reason_that_the_code_names_has_its_own_step():
    reasons = {reason for folder in SOURCES for file in (ROOT / folder).rglob("*.py") for reason in written_reasons(file)}
    assert len(reasons) > 30
    reasons |= {f"the node {gap}" for gap in Gap} | {f"x ({code})" for code in OUTDATES_VIEW}
    assert [reason for reason in reasons if step_for(reason) == ANY_OTHER_STEP] == []


@pytest.mark.parametrize(
    ("gap", "step"),
    [
        (NotChecked("n1", "the node is in maintenance"), "End the node"),
        (NotChecked("n1", "the node is in maintenance", settle="Wait for Monday"), "Wait for Monday"),
        (NotChecked("n1", "lvm: exit status 5"), ANY_OTHER_STEP),
    ],
)
def test_every_form_has_the_step(gap, step):
    report = report_of(giving("vg-hidden", gap))
    assert step in report["checks"][0]["not_checked"][0]["cure"]
    assert all(step in form for form in (screen(report), report_page(report), next(records(report))[7]))


def test_the_gaps_of_an_older_agent_get_their_steps():
    report = report_of(giving("vg-hidden", NotChecked("n1", "the node is in maintenance")))
    del report["checks"][0]["not_checked"][0]["cure"]
    assert "to settle: End the node" in screen(report)


def test_a_layer_that_can_be_accepted_shows_its_id():
    report = report_of(giving("layer-not-persistent", DOUBT))
    [item] = report["checks"][0]["not_checked"][0]["accept"]
    assert f"ID: {item['id']}" in screen(report) and "pathmesh accept" in screen(report)
    assert "accepted     A layer was not checked" in screen(report_of(giving("layer-not-persistent", DOUBT), accept=True))


def test_the_page_has_titles_instead_of_codes():
    checks = giving("vg-hidden", NotChecked("n1", "x")), giving("slow-failover")
    page = report_page(report_of(*checks, strict_node="n1"))
    assert all(check.code not in page and BY_CODE[check.code].title in page for check in checks)
