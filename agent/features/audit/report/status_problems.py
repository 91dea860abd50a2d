"""The audit's part of the list of problems: what is broken now is a problem, unless an admin has accepted it."""

from collections.abc import Iterator, Mapping
from functools import partial
from operator import is_

from agent.cluster.diagnosis.accepted_setups import Setups
from agent.cluster.diagnosis.grouping import group_findings
from agent.cluster.diagnosis.last_outage import as_last_known
from agent.cluster.problems.sources import Contribution, Scope
from agent.cluster.problems.stranded_guests import strands_guest
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.checks.core.results import own_results
from agent.features.audit.checks.san_report import audit_findings, current_setups
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.check import Check, NotChecked, Warn, parameters_of
from agent.features.audit.model.evidence import AuditEvidence
from agent.host.readers.subjects import JUST_STARTED
from store.codes.entry import Code
from store.codes.finding import Finding, Source, Subject, finding
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Row


class AuditProblems:
    """The `ProblemSource` of the checks. Its result is cached while the nodes, their reports and the configuration are the same."""

    def __init__(self) -> None:
        self._nodes: tuple[list[str], ...] = ()
        self._inputs: list[object] = []
        self._cached = Contribution()

    def __call__(self, scope: Scope) -> Contribution:
        view = scope.view
        nodes = tuple(map(sorted, (scope.nodes, scope.silent, scope.in_maintenance, scope.silent_in_maintenance)))
        fresh, silent, in_maintenance, silent_in_maintenance = nodes
        inputs = [view.config, *map(view.entries, view.node_names())]
        is_unchanged = nodes == self._nodes and len(inputs) == len(self._inputs) and all(map(is_, inputs, self._inputs))
        if not is_unchanged:
            rows = scope.rows[MULTIPATH_MAP]
            last = _find_problems(view, silent, rows) if silent else Contribution()
            found = _find_problems(view, fresh, rows)
            findings = list(found.findings)
            for node in (*in_maintenance, *silent_in_maintenance):
                stranding = [item for item in _find_problems(view, [node], rows).findings if strands_guest(view, node, item)]
                findings += stranding if node in in_maintenance else map(as_last_known, stranding)
            self._cached = found._replace(findings=findings, last_findings=last.findings, last_accepted=lambda _rows: last.accepted)
            self._nodes, self._inputs = nodes, inputs
        return self._cached


def san_problems(scope: Scope) -> Contribution:
    """Return the weaknesses of the SAN that belong in the status, and the warnings of rows that `pathmesh accept` can end."""
    accepted = current_setups(scope.view, scope.rows, scope.direct)
    weaknesses = partial(audit_findings, scope.view, scope.nodes)
    return Contribution(accepted=accepted, weaknesses=weaknesses, last_accepted=partial(current_setups, scope.view, uses={}))


def _find_problems(view: ClusterView, nodes: list[str], rows: Mapping[str, Row]) -> Contribution:
    evidence = AuditEvidence(view, nodes, config=view.config, name_of=display_names(view).short, cluster_san=view.san)
    acceptances = Acceptances(accepted_in_effect(view))
    problems: list[Finding] = []
    accepted: dict[tuple[Code, str, str], str] = {}  # an acceptance also ends a row's own finding with the check's code
    undecided: set[str] = set()
    for check in CHECKS:
        if not check.in_status and check.code not in acceptances.codes:
            continue
        results = list(own_results(check, evidence))
        undecided.update(result.node for result in results if isinstance(result, NotChecked) and result.pending)
        if check.in_status:
            undecided.update(node for node in nodes if _awaits_first_reading(evidence, node, check))
        warnings = [result for result in results if isinstance(result, Warn)]
        for warning, acceptance in (part for whole in warnings for part in acceptances.split(check.code, whole)):
            if acceptance is not None and not check.in_status:
                accepted |= {(check.code, warning.node, lun): acceptance.id for lun in warning.luns}
            elif acceptance is None and check.in_status and warning.broken:
                problem = finding(check.code, warning.evidence, warning.cure, nodes=[warning.node])
                problems += _findings(problem._replace(parameters=parameters_of(warning.text)), warning, rows)
    of_nodes = group_findings((problem for problem in problems if not problem.ids), str, node_count=len(view.node_names()))
    of_luns = (problem for problem in problems if problem.ids)
    return Contribution([*of_luns, *of_nodes], Setups(accepted, set(accepted.values())), undecided_nodes=undecided)


def _awaits_first_reading(evidence: AuditEvidence, node: str, check: Check) -> bool:
    """Return whether a node has just started, so that its report cannot yet show a problem that it had before."""
    return any(evidence.reading(node, facts).error == JUST_STARTED for facts in check.needs)


def _findings(problem: Finding, warning: Warn, rows: Mapping[str, Row]) -> Iterator[Finding]:
    """Yield one finding for each of the warning's LUNs that has a row, and one for the node that names the others."""
    without_row = []
    for lun in sorted(warning.luns):
        if lun in rows and warning.node in rows[lun].nodes:
            yield problem._replace(about=Subject.LUN, ids=(lun,), sources=(Source(warning.node, warning.key, lun),))
        else:
            without_row.append(lun)
    if without_row:
        sources = tuple(Source(warning.node, warning.key, lun) for lun in without_row)
        yield problem._replace(message=f"{abbreviate_list(without_row, 3)}: {problem.message}", sources=sources)
    elif not warning.luns:
        yield problem._replace(sources=(Source(warning.node, warning.key),))
