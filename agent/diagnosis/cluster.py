"""Decides whether somebody must act, why, and what they should do: one answer for the whole cluster, from what all nodes tell. Pure.

What comes in is judged already, row by row, when a row moved. So the answer costs little, however often it is asked for.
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
"""The kinds whose state is the cluster's: what is stored on them, or cannot be."""
_WITHOUT_DAEMON = frozenset({DISABLED_CMDLINE, MODULE_MISSING})
"""Why a multipathd cannot run."""
_GRAVITY = {severity: rank for rank, severity in enumerate(Severity)}
_SILENT: Mapping[Reporter, Code] = {
    Reporter.OFFLINE: REPORTER_OFFLINE,
    Reporter.STALE: REPORTER_STALE,
    Reporter.UNHEARD: REPORTER_UNHEARD,
}


@dataclass(frozen=True)
class Evidence:
    """All that is judged. `rows` are the matrix's by kind and id; `reporters` leaves out the nodes that count nowhere.

    `notes` are what those nodes tell of themselves; `problems` and `conflicts` are the configuration's. `own` is what the node that is
    asked finds of itself and of its place in the cluster, `recent` what went wrong there lately: that is told, and worsens nothing.
    `name_of` gives the name of a LUN for people.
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
    """The cluster's state, and what somebody should act on, worst first; what is alike on several nodes or LUNs is one finding.

    `of_agent` are those that the asked node finds of itself.
    """

    state: RollUp
    findings: tuple[Finding, ...]
    of_agent: tuple[Finding, ...] = ()


def judge(evidence: Evidence) -> Judgement:
    """The one judgement that all faces tell."""
    hosts = in_brief([*_silent(evidence.reporters), *_of(evidence, MULTIPATH_APPLY), *_noted(evidence)], evidence.name_of)
    first = [*evidence.own, *_configuration(evidence), *_new(hosts, evidence.own)]
    resources = in_brief((each for kind in RESOURCES for each in _of(evidence, kind)), evidence.name_of)
    standing = [*first, *_new(resources, first)]
    known = {each.code for each in standing}
    recent = [each for each in evidence.recent if each.code not in known]
    found = [*standing, *recent]
    findings = sorted(found, key=lambda each: (_GRAVITY[each.severity], worst_first(each.code)))
    return Judgement(_state(evidence, standing), tuple(findings), (*evidence.own, *recent))


def _of(evidence: Evidence, kind: str) -> Iterator[Finding]:
    rows = sorted((row for row in evidence.rows[kind].values() if row.findings), key=lambda row: row.rank)
    return (each for row in rows for each in row.findings)


def _new(found: Iterable[Finding], told: Iterable[Finding]) -> Iterator[Finding]:
    """Those that say more than what was told already of the same nodes: a daemon that is down is told once, and not at each LUN."""
    known = {(each.code, node) for each in told for node in each.nodes}
    return (each for each in found if not each.nodes or any((each.code, node) not in known for node in each.nodes))


def _state(evidence: Evidence, standing: Iterable[Finding]) -> RollUp:
    """The worst of all that is stored on, and no better than what else stands allows."""
    states = {row.state for kind in RESOURCES for row in evidence.rows[kind].values()}
    silent = any(reporter in _SILENT or reporter is Reporter.SUSPECT for reporter in evidence.reporters.values())
    return worst([*states, *map(_allows, standing), RollUp.UNKNOWN if silent else RollUp.UNUSED])


def _allows(found: Finding) -> RollUp:
    """How well the cluster is at best while this stands: an error is one, and so is a host that has not what was configured."""
    if found.severity is Severity.ERROR and (found.code in DAEMON.entries or found.code in _WITHOUT_DAEMON):
        return RollUp.UNKNOWN  # whoever cannot ask does not know
    return RollUp.DEGRADED if found.severity is Severity.ERROR or found.code == APPLY_BEHIND else RollUp.UNUSED


def _configuration(evidence: Evidence) -> Iterator[Finding]:
    for problem in evidence.problems:
        about, name = About.CLUSTER, ""
        for prefix, kind in ((WWID_PREFIX, About.LUN), (STORAGE_PREFIX, About.STORAGE)):
            if problem.key.startswith(prefix):
                about, name = kind, problem.key.removeprefix(prefix)
        yield Finding(Code(problem.code), problem.severity, problem.message, problem.hint, about, (name,) if name else ())
    if evidence.conflicts:
        count = len(evidence.conflicts)
        what = "entry was" if count == 1 else "entries were"
        message = f"{count} {what} changed on both sides: {listed(sorted(evidence.conflicts), 5)}"
        yield finding(CONFLICTS, message, about=About.CLUSTER)


def _silent(reporters: Mapping[str, Reporter]) -> Iterator[Finding]:
    for node, reporter in sorted(reporters.items()):
        if reporter in _SILENT:
            yield finding(_SILENT[reporter], nodes=(node,))


def _noted(evidence: Evidence) -> Iterator[Finding]:
    """What nodes tell of themselves by code. A node whose host has no multipath and needs none lacks nothing."""
    for node, notes in sorted(evidence.notes.items()):
        for note in notes:
            code, _, message = note.partition(": ")
            if explain(code) is not None and matters(code):
                yield finding(Code(code), message or TABLE[Code(code)].words, nodes=(node,))
