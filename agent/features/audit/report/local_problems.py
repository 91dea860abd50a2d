"""The problems that `pathmesh status` would show for a host without an agent, with their causes, and why paths are down."""

import time
from asyncio import sleep, timeout
from collections.abc import Iterator, Sequence

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence, all_findings
from agent.cluster.diagnosis.direct_use import direct_use_findings, single_path_uses
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.patterns import may_have_down_paths
from agent.cluster.san.ports import path_ends
from agent.cluster.view.matrix.state_since import StateSince
from agent.cluster.view.san.outages import build_outages
from agent.features.audit.checks.core.results import Outcome
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.model.evidence import AuditEvidence
from agent.features.audit.report.linked_problems import ProblemLinks, ShownProblems
from agent.host.health.path_reasons import examined_host
from agent.host.readers.runner import READ_TIMEOUT_SECONDS
from agent.host.readers.source import AuditHost
from agent.responses.problems import ListedProblemJson
from apply.cells.direct_disks import DirectDisk
from apply.cells.path_reasons import PathReasons
from apply.health.reasons.examiner import Examiner, Permissions
from apply.health.reasons.history import BRIEF_SECONDS
from apply.health.reasons.suspects import path_reasons, suspects_of
from store.codes.advice import Hint, steps_json, text_of
from store.codes.entry import Code
from store.codes.finding import Finding, Subject, finding
from store.codes.host import DAEMON_DOWN
from store.codes.maps import PATH_USED_DIRECTLY
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.health.matrix import Freshness, RowInputs
from store.shell import shell_command
from store.threads import run_in_thread

_KINDS = (MULTIPATH_MAP, NVME_SUBSYSTEM)
_PAUSES = 2
"""The pauses between the readings of down paths. The array's refusal of a LUN shows only after two."""
_PAUSE_SECONDS = 1.05 * BRIEF_SECONDS / _PAUSES


async def read_reasons(host: AuditHost, polled: Sequence[Cell]) -> PathReasons:
    """Return why paths are down, as far as a few seconds show it.

    No repair of a device is advised, because only an agent knows whether its LUN is being retired.
    """
    suspects = [suspect for cell in polled if cell.kind in _KINDS and may_have_down_paths(cell) for suspect in suspects_of(cell)]
    if not suspects:
        return PathReasons()
    examiner, ports = Examiner(examined_host(host)), host.cells.port_facts(host.node)
    try:
        async with timeout(READ_TIMEOUT_SECONDS):
            results = await run_in_thread(examiner.examine, suspects, ports, Permissions(), time.monotonic())
            for _ in range(_PAUSES if examiner.is_sampling else 0):
                await sleep(_PAUSE_SECONDS)
                results = await run_in_thread(examiner.examine, suspects, ports, Permissions(), time.monotonic())
    except OSError:  # this includes the timeout; the report still names the failed paths
        return PathReasons()
    return path_reasons(zip(suspects, results, strict=True), path_ends)


def status_evidence(evidence: AuditEvidence, direct: Sequence[DirectDisk], reasons: PathReasons) -> Evidence:
    """Return the input from which `pathmesh status` would list this host's problems. A host without multipath-tools may not need them."""
    [node], san = evidence.nodes, evidence.san
    reporters, rows = {node: Freshness.FRESH}, dict(NO_ROWS)
    for kind in _KINDS:
        inputs = RowInputs({node: evidence.cells.cells_of(node, kind)}, reporters)
        rows[kind] = {row.id: row for row in diagnosed_rows(kind, inputs, {})}
    facts = evidence.cells.node_facts(node)
    notes = [*([DAEMON_DOWN] if facts.daemon == "down" else []), *(facts.notes if facts.daemon != "not-installed" else [])]
    return Evidence(
        rows,
        reporters,
        notes={node: notes},
        name_of=evidence.name_of,
        node_count=1,
        file_owners=evidence.file_owners,
        contributed=list(direct_use_findings(single_path_uses({node: direct}), NO_ROWS)),  # no later poll reports a pending map
        outages=build_outages(san, find_causes(san, evidence.name_of), (), rows),
        reasons=Reasons(san, {node: reasons}),
    )


def local_findings(status: Evidence) -> Iterator[Finding]:
    """Yield the findings of the status for the check `host-problem`."""
    for item in all_findings(status):
        if _has_local_hint(item):
            yield item
        else:
            yield finding(item.code, "", _explain_hint(item.code), item.severity, about=Subject.LUN, ids=item.ids, nodes=item.nodes)


def _has_local_hint(item: Finding) -> bool:
    """Return whether a finding's hint works without an agent. That of a LUN may name commands that need one."""
    return not item.ids or item.code == PATH_USED_DIRECTLY


def _explain_hint(code: Code) -> str:
    return f"Run `{shell_command('pathmesh', 'explain', code)}` for the usual causes"


def local_problems(outcomes: Sequence[Outcome], status: Evidence) -> ShownProblems | None:
    """Return the problems that the report's warnings repeat. They add no warning, and change neither an answer nor the verdict."""
    warnings = [item for outcome in outcomes if outcome.check is DOCTOR_CHECK for item in outcome.warnings]
    if not warnings:
        return None
    links = ProblemLinks(ProblemList(status).problems, outcomes)
    repeated = {problem for item in warnings for problem in links.problems_of(DOCTOR_CHECK, item)}
    problems = [problem for problem in links.problems if problem in repeated]
    return ShownProblems(ProblemLinks(problems, outcomes), {problem.id: _problem_json(problem) for problem in problems})


def _problem_json(problem: Problem) -> ListedProblemJson:
    document = problem.json(StateSince(time.time(), before=True).json())
    hint = _next_step(problem)
    return {**document, "hint": text_of(hint), "steps": steps_json(hint), "acceptable": False, "codes": list(problem.notable_codes)}


def _next_step(problem: Problem) -> Hint:
    if problem.reason_step is not None:
        return problem.reason_step.text_without_agent
    if problem.outage is not None and problem.outage.parts and not problem.outage.sick:
        return problem.outage.finding().advice
    if problem.outage is None and _has_local_hint(problem.lead):
        return problem.advice
    return _explain_hint(problem.notable_codes[0] if problem.notable_codes else problem.code)
