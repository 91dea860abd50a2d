"""The audit of the cluster, from the reports that this node has."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.nagios import diagnose_current
from agent.cluster.problems.collector import Problems, stale_view_reason
from agent.cluster.problems.documents import listed_problem_json, problems_including
from agent.cluster.san.caveats import caveat
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.too_old import is_too_old
from agent.cluster.view.reported_cells import CellsSnapshot
from agent.cluster.view.san.path_labels import port_labeller
from agent.edits.writer import EditWriter
from agent.features.audit.acceptances.covers import Acceptance, Acceptances, Place, accepting_values
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.acceptances.san_accept import accept_weaknesses
from agent.features.audit.checks.core.results import FoldedWarning, Outcome, run_check
from agent.features.audit.checks.diagnosed import SAN_CHECK
from agent.features.audit.checks.san_report import all_weaknesses, audit_json, audit_of
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model import steps
from agent.features.audit.model.check import Warn
from agent.features.audit.model.evidence import AuditEvidence
from agent.features.audit.report.document import report_json
from agent.features.audit.report.linked_problems import SETUP_CODES, ProblemLinks, ShownProblems
from agent.features.audit.report.refresh import await_facts
from agent.host.loops import Host
from agent.responses.audit import AuditReportJson
from agent.responses.san import AuditJson
from store.codes.entry import Code, MaybeCode
from store.codes.finding import Finding
from store.document import ACCEPTED_PREFIX
from store.errors import UsageError, quote_for_message
from store.health.matrix import Freshness
from store.replica.clocks import Dot
from store.threads import run_query

_LATE = caveat(
    "report-outdated",
    "the node did not read its facts again in time, so its warnings may be out of date",
    "Repeat the audit. If the node is late again, run `pathmesh doctor` <place:there>",
)
_TOO_OLD = caveat("other-version", "the node's version of Pathmesh is too old, so its report does not count", steps.UPGRADE)
_NO_REPORT = caveat("node-unreachable", "the node has no current report", steps.START_NODE)
_IN_MAINTENANCE = caveat(
    "maintenance", "the node is in maintenance", f"{steps.AFTER_MAINTENANCE}, or run `pathmesh audit --strict` <place:on that node>"
)
_REPORTED_ELSEWHERE = SETUP_CODES.union(check.code for check in CHECKS)
"""The codes of the status that another check of the audit reports."""


class ClusterAudit(NamedTuple):
    """The outcome of every check, and the inputs."""

    outcomes: list[Outcome]
    evidence: AuditEvidence
    san: AuditJson
    links: ProblemLinks


async def audit_report_json(
    problems: Problems, host: Host, cluster: str, *, refresh: bool, resume: int = 0, strict: bool = False, inventory: bool = False
) -> AuditReportJson:
    """Return the report. With `refresh`, all nodes first read their facts again.

    `resume` is the number of an earlier refresh to wait for instead. With `strict`, this node is checked even in maintenance.
    """
    view = problems.view
    strict_node = view.own_name if strict else ""
    facts = await await_facts(view, host, resume or host.request_polls(), strict_node) if refresh or resume else None
    audit = await run_audit(view, await problems.copy(including=strict_node), facts.late if facts else (), strict_node)
    build = partial(report_json, cluster=cluster, refreshed=facts is not None, strict_node=strict_node, with_inventory=inventory)
    shown = ShownProblems(audit.links, {problem.id: listed_problem_json(problem, source=problems) for problem in audit.links.problems})
    report = await run_query(partial(build, audit.outcomes, audit.evidence, san=await view.prepare_san(), problems=shown))
    if facts is not None:
        report["refresh"] = {"request": facts.request, "waiting": facts.waiting}
    used = {item.id for outcome in audit.outcomes for item in outcome.warnings}
    report["unused_acceptances"] += audit.san["unused_acceptances"]
    for name, value in Acceptances(accepted_in_effect(view)).values.items():
        if name not in used:
            report["unused_acceptances"].append({"id": name, "message": value.get("message", ""), "reason": value.get("reason", "")})
    return report


async def run_audit(view: ClusterView, status: Evidence, late: Collection[str] = (), including: str = "") -> ClusterAudit:
    """Run all checks. `status` is the input of the diagnosis. The `late` nodes keep their warnings, but pass no check.

    The node named by `including` is checked even in maintenance.
    """
    san = await audit_json(view)
    too_old = {name for name in status.reporters if is_too_old(view, name)}
    nodes = sorted(name for name, freshness in status.reporters.items() if freshness is Freshness.FRESH and name not in too_old)
    skipped = dict.fromkeys(late, _LATE)
    skipped |= dict.fromkeys(status.reporters.keys() - set(nodes), _NO_REPORT)
    skipped |= dict.fromkeys(too_old, _TOO_OLD)
    skipped |= dict.fromkeys(set(view.maintenance()) - {including}, _IN_MAINTENANCE)
    if reason := stale_view_reason(status):
        step = "Run the audit on another node, and `pathmesh doctor` on this one"
        skipped[view.own_name] = caveat("report-outdated", "{reason}", step, reason=reason)
    cells, snapshot = CellsSnapshot(view), view.san()  # the checks run in a thread, which must not read the view
    evidence = AuditEvidence(
        cells,
        nodes,
        skipped,
        view.config,
        status.name_of,
        label_ports=port_labeller(view),
        cluster_san=lambda: snapshot,
        accepted=accepted_in_effect(view),
    )
    return await run_query(_run_checks, evidence, status, san, including if including in view.maintenance() else "")


def _run_checks(evidence: AuditEvidence, status: Evidence, san: AuditJson, in_maintenance: str) -> ClusterAudit:
    evidence = replace(evidence, problems=host_problems(status, evidence.nodes))
    acceptances, of_san = Acceptances(evidence.accepted or {}), CHECKS.index(SAN_CHECK)
    outcomes = [run_check(check, evidence, acceptances) for check in CHECKS]
    _add_san_findings(outcomes[of_san], san)
    for gap in audit_of(evidence.san).gaps:
        outcomes[of_san] = outcomes[of_san].with_gap(gap)
    if in_maintenance:  # the weaknesses of the SAN never cover such a node
        outcomes[of_san] = outcomes[of_san].with_gap(
            _IN_MAINTENANCE._replace(steps=(steps.AFTER_MAINTENANCE,)), Place((in_maintenance,), ())
        )
    return ClusterAudit(outcomes, evidence, san, ProblemLinks(problems_including(status, in_maintenance), outcomes))


def host_problems(status: Evidence, nodes: Collection[str]) -> list[Finding]:
    """Return the findings that `pathmesh doctor` has on these nodes, without those about the agents and the configuration."""
    findings = diagnose_current(replace(status, own=(), problems=(), conflicts=())).findings
    return [
        item._replace(nodes=tuple(name for name in item.nodes if name in nodes))
        for item in findings
        if item.code not in _REPORTED_ELSEWHERE
    ]


def _add_san_findings(outcome: Outcome, san: AuditJson) -> None:
    for item in san["findings"]:
        places = [Place(tuple(item["nodes"]), tuple(item["luns"]))]
        acceptance = Acceptance(item["id"], item["accepted"]["reason"]) if item["accepted"] else None
        if acceptance or item["severity"] == "warning":
            cure = item["hint"] or "Add paths that avoid it"
            if item["without_map"]:
                cure = "Stop using the path device, and use the LUN through a multipath map. If the LUN has only one path, add another"
            cause: MaybeCode = Code(item["code"]) if item["code"] in SETUP_CODES else ""
            outcome.warnings.append(FoldedWarning(item["id"], Warn("", item["message"], cure, cause=cause), places, acceptance))
        else:
            outcome.notes.setdefault(f"{item['message']} (ID {item['id']})", places)


async def accept_warnings(
    problems: Problems, writer: EditWriter, ids: Sequence[str], *, reason: str, revoke: bool, dry_run: bool
) -> tuple[list[str], Dot | None]:
    """Accept warnings, or revoke their acceptance. Return the IDs that changed, and the last edit.

    Raises UsageError `not-found` for an unknown ID, before anything is written.
    """
    view = problems.view
    audit = await run_audit(view, await problems.copy())
    current = [(outcome.check.code, item) for outcome in audit.outcomes for item in outcome.acceptable]
    of_san = {item["id"] for item in audit.san["findings"]}
    values = view.config.san if revoke else accepted_in_effect(view)  # a new reason must not bring back what a repair has ended
    changes: dict[str, dict[str, str] | None] = {}
    for name in (name for name in ids if name not in of_san):
        key = ACCEPTED_PREFIX + name
        still_open = [(code, item.warning, item.places) for code, item in current if item.id == name and item.acceptance is None]
        if still_open and not revoke:
            changes |= accepting_values(still_open, reason, values)
        elif (stored := values.get(key)) is not None:
            if revoke or stored.get("reason") != reason:
                changes[key] = None if revoke else {**stored, "reason": reason}
        elif not any(item.id == name for _, item in current):
            message = f"no warning of the audit has the ID {quote_for_message(name)}"
            raise UsageError(message, code="not-found", hint="Run `pathmesh audit` to list the current IDs")
    san_ids, weaknesses = [name for name in ids if name in of_san], await all_weaknesses(view)
    changed, edit = await accept_weaknesses(view, writer, weaknesses, san_ids, reason=reason, revoke=revoke, dry_run=dry_run)
    if changes:
        edit = await writer.record(changes, reason=reason, dry_run=dry_run)
    return [*changed, *(key.removeprefix(ACCEPTED_PREFIX) for key in changes)], edit
