"""The audit's effect on the status, the check and alerts: what is broken now is a problem, unless an admin has accepted it."""

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from operator import is_
from weakref import WeakKeyDictionary

from msgspec.structs import replace

from agent.audit.acceptances import Acceptances
from agent.audit.check import Warn
from agent.audit.evidence import AuditEvidence
from agent.audit.results import own_results
from agent.audit.table import CHECKS
from agent.diagnosis.accepted_setups import Setups
from agent.diagnosis.redundancy import with_rank
from agent.view.cluster_view import ClusterView
from agent.view.display_names import display_names
from store.codes.entry import Code
from store.codes.finding import Finding, Subject, finding
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Row


@dataclass
class AuditProblems:
    """Ungrouped findings. Those of `luns` concern one LUN that has a row, and those of `nodes` no such LUN."""

    luns: list[Finding] = field(default_factory=list)
    nodes: list[Finding] = field(default_factory=list)
    accepted: dict[tuple[Code, str, str], str] = field(default_factory=dict)
    """The ID of each acceptance by code, node and LUN. It also ends a row's own finding with that code."""

    def added_to(self, rows: Mapping[str, Row]) -> Mapping[str, Row]:
        """Return the rows of the maps with these findings."""
        if not self.luns:
            return rows
        by_lun = defaultdict(list)
        for problem in self.luns:
            by_lun[problem.wwid].append(problem)
        changed = {
            wwid: with_rank(replace(rows[wwid], findings=(*rows[wwid].findings, *by_lun[wwid]))) for wwid in by_lun.keys() & rows.keys()
        }
        return {**rows, **changed}

    def extend(self, setups: Setups) -> Setups:
        """Return the acceptances of the SAN's audit together with these."""
        return Setups({**setups.ids, **self.accepted}, {*setups.accepted, *self.accepted.values()})


_cache: WeakKeyDictionary[ClusterView, tuple[list[str], list[object], AuditProblems]] = WeakKeyDictionary()
"""The last result of each view, with the nodes and the immutable objects that it was computed from."""


def audit_problems(view: ClusterView, nodes: Collection[str]) -> AuditProblems:
    """Return the problems of these nodes."""
    names, inputs = sorted(nodes), [view.config, *map(view.entries, view.node_names())]
    cached = _cache.get(view)
    if cached is None or cached[0] != names or not all(map(is_, cached[1], inputs)):
        evidence = AuditEvidence(view, names, config=view.config, name_of=display_names(view).short)
        cached = _cache[view] = (names, inputs, _find_problems(evidence, Acceptances(view.config.san), view.matrix.rows(MULTIPATH_MAP)))
    return cached[2]


def _find_problems(evidence: AuditEvidence, acceptances: Acceptances, rows: Mapping[str, Row]) -> AuditProblems:
    problems = AuditProblems()
    for check in CHECKS:
        if not check.in_status and check.code not in acceptances.codes:
            continue
        warnings = [result for result in own_results(check, evidence) if isinstance(result, Warn)]
        for warning, acceptance in (part for whole in warnings for part in acceptances.split(check.code, whole)):
            if acceptance is not None and not check.in_status:
                problems.accepted |= {(check.code, warning.node, lun): acceptance.id for lun in warning.luns}
            elif acceptance is None and check.in_status and warning.broken:
                _add_problem(problems, finding(check.code, warning.evidence, warning.cure, nodes=[warning.node]), warning, rows)
    return problems


def _add_problem(problems: AuditProblems, problem: Finding, warning: Warn, rows: Mapping[str, Row]) -> None:
    without_row = []
    for lun in sorted(warning.luns):
        if lun in rows and warning.node in rows[lun].nodes:
            problems.luns.append(problem._replace(about=Subject.LUN, ids=(lun,)))
        else:
            without_row.append(lun)
    if without_row:
        problems.nodes.append(problem._replace(message=f"{abbreviate_list(without_row, 3)}: {problem.message}"))
    elif not warning.luns:
        problems.nodes.append(problem)
