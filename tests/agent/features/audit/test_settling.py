"""Every "not checked" says what would settle it."""

import ast
from pathlib import Path

import pytest

from agent.cli.commands.audit.page import report_page
from agent.cli.commands.audit.text import records
from agent.cluster.san.gaps import ReportGap
from agent.features.audit.checks.core.reported_doubts import _STEPS
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked
from apply.cells.audit.mounts import STARTING
from apply.volumes.usable.file_systems import NO_SIGNAL
from tests.agent.features.audit.reports import BY_CODE, DOUBT, giving, host, report_of, screen

AUDIT = Path(__file__).parents[4] / "agent/features/audit"


def test_each_reason_that_a_check_words_itself_has_its_own_step():
    nodes = [(file.name, node) for file in AUDIT.rglob("*.py") for node in ast.walk(ast.parse(file.read_text()))]
    calls = [(name, node) for name, node in nodes if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "NotChecked"]
    worded = [(name, call) for name, call in calls if isinstance(call.args[1], ast.Constant | ast.JoinedStr)]
    assert len(worded) > 20
    assert [(name, call.lineno) for name, call in worded if "settle" not in [item.arg for item in call.keywords]] == []
    assert steps.OF_GAPS.keys() == set(ReportGap)


@pytest.mark.parametrize(
    ("gap", "step"),
    [
        (NotChecked("n1", STARTING), steps.WAIT),
        (NotChecked("n1", STARTING, settle="Wait for Monday"), "Wait for Monday"),
        (NotChecked("n1", f"lvm: /dev/{STARTING}: exit status 5"), steps.REMOVE_CAUSE),
    ],
)
def test_every_form_has_the_step(gap, step):
    report = report_of(giving("vg-hidden", gap))
    assert step in report["checks"][0]["not_checked"][0]["cure"]
    assert all(step in form for form in (screen(report), report_page(report), next(records(report))[7]))


def test_the_reasons_that_released_nodes_report_keep_their_steps():
    """These sentences are values on the wire. Checks compare them with constants, so a constant must never be reworded."""
    released = Path(__file__).with_name("released_reasons.txt").read_text().splitlines()
    assert len(released) > 20
    assert set(released) == _STEPS.keys()
    assert NO_SIGNAL == "does not show whether it has stopped"


def test_a_node_that_is_not_checked_as_a_whole_has_the_step_for_its_state():
    report = report_of(BY_CODE["slow-failover"], skipped={"n3": "it is away"}, n1=host(daemon="down"), n2=host())
    by_node = {gap["nodes"][0]: gap["cure"] for gap in report["checks"][0]["not_checked"]}
    assert by_node == {"n1": "Start multipathd, unless it was stopped on purpose", "n2": steps.UPGRADE, "n3": "Wait"}


def test_a_layer_that_can_be_accepted_shows_its_id():
    report = report_of(giving("layer-not-persistent", DOUBT))
    [item] = report["checks"][0]["not_checked"][0]["accept"]
    assert f"ID: {item['id']}" in screen(report) and "pathmesh accept" in screen(report)
    assert "accepted     A layer was not checked" in screen(report_of(giving("layer-not-persistent", DOUBT), accept=True))


def test_the_page_has_titles_instead_of_codes():
    checks = giving("vg-hidden", NotChecked("n1", "x")), giving("slow-failover")
    page = report_page(report_of(*checks, strict_node="n1"))
    assert all(check.code not in page and BY_CODE[check.code].title in page for check in checks)
