"""Audit reports with given results, and their screens."""

from dataclasses import replace

from agent.cli.commands.audit.text import report_lines
from agent.cli.terminal.console import Console
from agent.cluster.san.caveats import caveat
from agent.features.audit.acceptances.covers import Acceptances, acceptance_value
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.check import NotChecked, Warn
from agent.features.audit.report.document import report_json
from apply.cells.audit.boot import BootFacts
from store.health.cells import NODE_FACTS, Cell
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.path_counts import FC, lun

BY_CODE = {item.code: item for item in CHECKS}
WARNING, GAP = Warn("n1", "x"), NotChecked("n1", "x")
DOUBT = NotChecked("n1", "x", layer="a", settle="Look", can_accept=True)


def host(*cells, daemon="running", boot=BootFacts(), **facts):  # noqa: B008
    return [Cell(NODE_FACTS, "node", "healthy", (), {"daemon": daemon, **facts}), boot, *cells]


def screen(report, *, verbose=False):
    console = Console()
    console.verbose = verbose
    return "\n".join(report_lines(report, console))


SOUND = host(lun(*FC))


def giving(code, *results):
    """Return a real check that has these results."""
    return BY_CODE[code]._replace(run=lambda _: results, needs=(), compares_nodes=False)


def report_of(*checks, accept=False, skipped=None, strict_node="", **nodes):
    evidence = replace(
        evidence_of(**nodes or {"n1": SOUND}), skipped={node: caveat("test", why, "Wait") for node, why in (skipped or {}).items()}
    )
    outcomes = [run_check(check, evidence, Acceptances({})) for check in checks]
    if accept:
        items = [(outcome.check.code, item) for outcome in outcomes for item in outcome.acceptable]
        stored = {f"san/accepted/{item.id}": acceptance_value(code, item.warning, item.places, "why") for code, item in items}
        outcomes = [run_check(check, evidence, Acceptances(stored)) for check in checks]
    report = report_json(outcomes, evidence, cluster="san", refreshed=True, strict_node=strict_node)
    for answer in report["answers"].values():
        doubted = [node for node, own in answer["by_node"].items() if own == "cannot-tell"]
        assert list(answer["doubts"]) == doubted and all(answer["doubts"].values())
    return report
