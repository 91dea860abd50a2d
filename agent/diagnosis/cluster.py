"""Cluster-wide diagnosis: the overall state and the list of findings, from the reports of all nodes. This module does no I/O.

Each row of the health matrix is diagnosed when it changes, so this step only aggregates. It is cheap, however often it runs.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from agent.diagnosis.grouping import in_brief
from apply.options.problems import Problem
from store.codes.cluster import CONFLICTS
from store.codes.entry import Code, Severity
from store.codes.finding import About, Finding, finding
from store.codes.host import APPLY_BEHIND, DAEMON, DISABLED_CMDLINE, MODULE_MISSING
from store.codes.maps import REPORTER_OFFLINE, REPORTER_STALE, REPORTER_UNHEARD
from store.codes.table import TABLE, explain, matters, worst_first
from store.document import STORAGE_PREFIX, WWID_PREFIX
from store.errors import listed
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import Reporter, RollUp, Row, worst

RESOURCES = (MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE)
"""The kinds of resource that hold data, and whose states therefore determine the cluster's state."""
_WITHOUT_DAEMON = frozenset({DISABLED_CMDLINE, MODULE_MISSING})
"""Codes that explain why multipathd cannot run."""
_GRAVITY = {severity: rank for rank, severity in enumerate(Severity)}
_SILENT: Mapping[Reporter, Code] = {
    Reporter.OFFLINE: REPORTER_OFFLINE,
    Reporter.STALE: REPORTER_STALE,
    Reporter.UNHEARD: REPORTER_UNHEARD,
}


@dataclass(frozen=True)
class Evidence:
    """All inputs of the diagnosis.

    `rows` are the rows of the health matrix, by kind and id. `reporters` gives the freshness of each node, and omits nodes that are
    excluded from the diagnosis. `notes` are what the remaining nodes report about themselves. `problems` and `conflicts` are those
    of the configuration.

    `own` are the local node's findings about itself and its membership. `recent` are its recent failures, which are reported but do
    not affect the state. `name_of` returns a LUN's display name.
    """

    rows: Mapping[str, Mapping[str, Row]]
    reporters: Mapping[str, Reporter]
    notes: Mapping[str, Sequence[str]] = field(default_factory=dict)
    problems: Sequence[Problem] = ()
    conflicts: Sequence[str] = ()
    own: Sequence[Finding] = ()
    recent: Sequence[Finding] = ()
    name_of: Callable[[str], str] = str


@dataclass(frozen=True)
class Judgement:
    """The cluster's state and its findings, worst first. The same problem on several nodes or LUNs is one finding.

    `local_findings` are the local node's findings about itself.
    """

    state: RollUp
    findings: tuple[Finding, ...]
    of_agent: tuple[Finding, ...] = ()


def judge(evidence: Evidence) -> Judgement:
    """Diagnose the cluster. All interfaces report this one result."""
    hosts = in_brief([*_silent(evidence.reporters), *_of(evidence, MULTIPATH_APPLY), *_noted(evidence)], evidence.name_of)
    first = [*evidence.own, *_configuration(evidence), *_new(hosts, evidence.own)]
    resources = in_brief((item for kind in RESOURCES for item in _of(evidence, kind)), evidence.name_of)
    active = [*first, *_new(resources, first)]
    active_codes = {item.code for item in active}
    recent = [item for item in evidence.recent if item.code not in active_codes]
    combined = [*active, *recent]
    findings = sorted(combined, key=lambda item: (_GRAVITY[item.severity], worst_first(item.code)))
    return Judgement(_state(evidence, active), tuple(findings), (*evidence.own, *recent))


def _of(evidence: Evidence, kind: str) -> Iterator[Finding]:
    rows = sorted((row for row in evidence.rows[kind].values() if row.findings), key=lambda row: row.rank)
    return (item for row in rows for item in row.findings)


def _new(findings: Iterable[Finding], told: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings that add to those already reported for the same nodes.

    For example, a daemon that is down is reported once, and not again for each LUN.
    """
    covered = {(item.code, node) for item in told for node in item.nodes}
    return (item for item in findings if not item.nodes or any((item.code, node) not in covered for node in item.nodes))


def _state(evidence: Evidence, standing: Iterable[Finding]) -> RollUp:
    """Return the worst state of any resource, or a worse one if an active finding or an unreachable node requires it."""
    states = {row.state for kind in RESOURCES for row in evidence.rows[kind].values()}
    any_unreachable = any(freshness in _SILENT or freshness is Reporter.SUSPECT for freshness in evidence.reporters.values())
    return worst([*states, *map(_allows, standing), RollUp.UNKNOWN if any_unreachable else RollUp.UNUSED])


def _allows(problem: Finding) -> RollUp:
    """Return the best state that the cluster can have with this finding. An error or a host that is behind degrades the cluster."""
    if problem.severity is Severity.ERROR and (problem.code in DAEMON.entries or problem.code in _WITHOUT_DAEMON):
        return RollUp.UNKNOWN  # a node that cannot query multipathd does not know its state
    return RollUp.DEGRADED if problem.severity is Severity.ERROR or problem.code == APPLY_BEHIND else RollUp.UNUSED


def _configuration(evidence: Evidence) -> Iterator[Finding]:
    for problem in evidence.problems:
        subject, name = About.CLUSTER, ""
        for prefix, kind in ((WWID_PREFIX, About.LUN), (STORAGE_PREFIX, About.STORAGE)):
            if problem.key.startswith(prefix):
                subject, name = kind, problem.key.removeprefix(prefix)
        yield Finding(Code(problem.code), problem.severity, problem.message, problem.hint, subject, (name,) if name else ())
    if evidence.conflicts:
        count = len(evidence.conflicts)
        noun = "entry was" if count == 1 else "entries were"
        message = f"{count} {noun} changed on both sides: {listed(sorted(evidence.conflicts), 5)}"
        yield finding(CONFLICTS, message, about=About.CLUSTER)


def _silent(reporters: Mapping[str, Reporter]) -> Iterator[Finding]:
    for node, freshness in sorted(reporters.items()):
        if freshness in _SILENT:
            yield finding(_SILENT[freshness], nodes=(node,))


def _noted(evidence: Evidence) -> Iterator[Finding]:
    """Yield findings for the `code: message` notes that nodes report about themselves.

    A host that neither has nor needs multipath contributes no findings about multipath.
    """
    for node, notes in sorted(evidence.notes.items()):
        for note in notes:
            code, _, message = note.partition(": ")
            if explain(code) is not None and matters(code):
                yield finding(Code(code), message or TABLE[Code(code)].words, nodes=(node,))
