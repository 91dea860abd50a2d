"""Cluster-wide diagnosis: the overall state and the list of findings, from the reports of all nodes. This module does no I/O.

Each row of the health matrix is diagnosed when it changes, so this step only aggregates. It is cheap, however often it runs.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from typing import Protocol

from agent.cluster.diagnosis.accepted_setups import NO_SETUPS, Setups
from agent.cluster.diagnosis.connections import ExplainedFailure
from agent.cluster.diagnosis.direct_use import DirectUses, direct_use_findings, with_direct_use
from agent.cluster.diagnosis.distributions import with_host_commands
from agent.cluster.diagnosis.file_owners import FileOwners
from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from agent.cluster.diagnosis.impact.collect import StoragesOn, no_storages
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.last_outage import as_error, nodes_with_outage
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outages, Rows
from agent.cluster.diagnosis.reasons.lookup import NO_REASONS, Reasons
from agent.cluster.diagnosis.san_errors import SanError
from apply.cells.remembered import StrandedDisk
from store.codes.cluster import CONFLICTS, NODE_BEHIND
from store.codes.distributions import Distribution, with_initramfs_command
from store.codes.entry import SEVERITY_RANK, Code, Severity
from store.codes.finding import Finding, Note, Subject, decode_note, finding
from store.codes.host import APPLY_BEHIND, SAME_INITIATOR
from store.codes.initiators import shared_name_advice
from store.codes.maps import PATH_USED_DIRECTLY, REPORTER_OFFLINE, REPORTER_STALE, REPORTER_UNHEARD
from store.codes.retire import RETIRED_PATHS_BACK
from store.codes.table import HIDES_STATE, lookup_condition, needs_action, worst_first
from store.document import STORAGE_PREFIX, WWID_PREFIX
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import Freshness, RollUp, Row, worst

RESOURCE_KINDS = (MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE)
"""The kinds of resource that hold data, and whose states therefore determine the cluster's state."""
NO_ROWS: Rows = {kind: {} for kind in (*RESOURCE_KINDS, MULTIPATH_APPLY)}
_UNREACHABLE_CODES: Mapping[Freshness, Code] = {
    Freshness.OFFLINE: REPORTER_OFFLINE,
    Freshness.STALE: REPORTER_STALE,
    Freshness.UNHEARD: REPORTER_UNHEARD,
}


class ProblemIds(Protocol):
    """The part of `agent.cluster.diagnosis.grouped.listing.ProblemList` that the display of findings needs."""

    def with_ids(self, item: Finding) -> Finding: ...


@dataclass(frozen=True)
class Evidence:
    """All inputs of the diagnosis.

    `rows` are the rows of the health matrix, by kind and id. `reporters` gives the freshness of each node, and omits nodes that are
    excluded from the diagnosis. `notes` are what the remaining nodes report about themselves. `problems` and `conflicts` are those
    of the configuration.

    `own` are the local node's findings about itself and its membership. `recent` are its recent failures, which are reported but do
    not affect the state. `name_of` returns a LUN's display name, and `aliases` has the names for commands in hints. `direct` has
    the LUNs that nodes use through one of several paths. `outages` are the causes in the SAN.
    """

    rows: Mapping[str, Mapping[str, Row]]
    reporters: Mapping[str, Freshness]
    notes: Mapping[str, Sequence[Note]] = field(default_factory=dict)
    problems: Sequence[Finding] = ()
    conflicts: Sequence[str] = ()
    own: Sequence[Finding] = ()
    recent: Sequence[Finding] = ()
    name_of: Callable[[str], str] = str
    node_count: int = 0
    storages_on: StoragesOn = no_storages
    aliases: Mapping[str, str] = field(default_factory=dict)
    direct: DirectUses = field(default_factory=dict)
    outages: Outages = NO_OUTAGES
    reasons: Reasons = field(default_factory=lambda: NO_REASONS)
    """Why paths are down. It affects only the next steps, never a finding or an ID."""
    connection_failures: Mapping[str, ExplainedFailure] = field(default_factory=dict)
    """Why the local node cannot reach other nodes. It too affects only the next steps, because each node observes something else."""
    contributed: Sequence[Finding] = ()
    """The findings of features that belong to no row."""
    named_namespaces: Mapping[str, Set[str]] = field(default_factory=dict)
    """The namespaces that the `contributed` findings are about, by the NQN of their subsystem."""
    last_findings: Sequence[Finding] = ()
    """The findings of features in the last reports of nodes that no longer report. They are shown, but do not count."""
    last_leads: Sequence[Finding] = ()
    """The findings that would name problems if those last reports were current. They only keep the IDs of other nodes' problems."""
    hidden_errors: Mapping[str, Set[str]] = field(default_factory=dict)
    """The nodes whose last report had errors or unchecked LUNs, each with the IDs. They keep the check from being a mere warning."""
    last_stranded: Mapping[str, Sequence[StrandedDisk]] = field(default_factory=dict)
    """By node, the disks and guests of the findings that are marked as last reported."""
    distributions: Mapping[str, Distribution] = field(default_factory=dict)
    """The distributions of the nodes that need other hints than Debian."""
    file_owners: FileOwners = field(default_factory=dict)
    san_errors: Sequence[SanError] = ()
    setups: Setups = NO_SETUPS
    """The warnings that an admin can accept. `rows` already lack the accepted ones."""
    label_paths: Callable[[str], str] = str
    """A function that replaces the path identities in a text with their labels."""
    learning_nodes: Set[str] = frozenset()
    """The nodes that learn the paths of every map, which they do in monitor mode. They do not report that they are still learning."""
    undecided_nodes: Set[str] = frozenset()
    """The nodes that may have a problem which is not confirmed yet, such as a needed LUN that is late after a boot."""
    excused_nodes: Set[str] = frozenset()
    """The nodes whose silence is never an error, because they are in maintenance, or stopped in order while all guests had disks."""
    grouped: ProblemIds | None = None
    """The grouped problems of the evidence before it was narrowed. They provide the IDs, which must not depend on a filter."""

    @cached_property
    def luns(self) -> LunRows:
        """The rows of the maps and of the NVMe namespaces."""
        return LunRows(self.rows, self.contributed)

    @cached_property
    def resources(self) -> list[Finding]:
        """The result of `resource_findings`."""
        return list(resource_findings(self))

    @cached_property
    def silent_in_outage(self) -> Set[str]:
        """The nodes whose silence is an error."""
        silent = {node for node, freshness in self.reporters.items() if freshness in _UNREACHABLE_CODES} - self.excused_nodes
        return nodes_with_outage(self.luns, silent) if silent else frozenset()

    @property
    def hides_error(self) -> bool:
        """Whether a node that no longer reports had an error, or an error keeps a node from checking a LUN."""
        return not self.reporters.keys().isdisjoint(self.hidden_errors)

    def with_problem_ids(self, findings: Iterable[Finding]) -> list[Finding]:
        """Return the findings for display. A hint that offers `pathmesh accept` gets the ID of the finding's problem."""
        return list(map(self.grouped.with_ids, findings) if self.grouped is not None else findings)


@dataclass(frozen=True)
class ClusterDiagnosis:
    """The cluster's state and its findings, worst first. The same problem on several nodes or LUNs is one finding.

    `local_findings` are the local node's findings about itself.
    """

    state: RollUp
    findings: tuple[Finding, ...]
    local_findings: tuple[Finding, ...] = ()
    hides_error: bool = False


def diagnose_cluster(evidence: Evidence, of_resources: Iterable[Finding] | None = None) -> ClusterDiagnosis:
    """Diagnose the cluster. All interfaces report this one result. Pass the result of `resource_findings` if it is known."""
    of_resources = evidence.resources if of_resources is None else of_resources
    hosts = group_findings(host_findings(evidence), evidence.name_of, node_count=evidence.node_count)
    first = [*evidence.own, *_config_findings(evidence), *_not_yet_reported(hosts, evidence.own)]
    resources = group_findings(of_resources, evidence.name_of, evidence.aliases, evidence.node_count)
    active = [*first, *_not_yet_reported(resources, first), *_general_contributions(evidence)]
    active_codes = {item.code for item in active}
    recent = [item for item in evidence.recent if item.code not in active_codes]
    combined = [*with_path_labels(evidence.with_problem_ids(active), evidence.label_paths), *recent]
    findings = sorted(combined, key=lambda item: (SEVERITY_RANK[item.severity], worst_first(item.code)))
    return ClusterDiagnosis(_cluster_state(evidence, active), tuple(findings), (*evidence.own, *recent), evidence.hides_error)


def all_findings(evidence: Evidence) -> Iterator[Finding]:
    """Yield every finding that is not the local agent's own, before grouping."""
    yield from general_findings(evidence)
    yield from host_findings(evidence)
    yield from resource_findings(evidence)


def general_findings(evidence: Evidence) -> Iterator[Finding]:
    """Yield the findings of the configuration and of features that are shown as they are."""
    yield from _config_findings(evidence)
    yield from _general_contributions(evidence)


def resource_findings(evidence: Evidence) -> Iterator[Finding]:
    """Yield every ungrouped finding about a LUN, a subsystem or a storage, with its cause and its final hint."""
    yield from rowless_findings(evidence)
    for kind in RESOURCE_KINDS:
        for row in _troubled_rows(evidence, kind):
            for problem in row_findings(evidence, row):
                yield from evidence.outages.with_causes(problem)


def row_findings(evidence: Evidence, row: Row) -> Iterable[Finding]:
    """Return a row's part of `resource_findings`, before it is split by cause. It depends only on the row, `direct` and `distributions`."""
    findings: Iterable[Finding] = row.findings
    if evidence.direct:
        findings = [item for problem in findings for item in with_direct_use(problem, evidence.direct)]
    return with_host_commands(findings, evidence.distributions) if evidence.distributions else findings


def rowless_findings(evidence: Evidence) -> Iterator[Finding]:
    """Yield the rest of `resource_findings`. No cause explains them."""
    contributed = (problem for problem in evidence.contributed if problem.ids)
    errors = (error.finding(evidence.luns) for error in evidence.san_errors)
    retired = {problem.wwid for problem in evidence.contributed if problem.code == RETIRED_PATHS_BACK}
    direct = evidence.setups.findings(direct_use_findings(evidence.direct, evidence.rows, retired))
    return with_host_commands(chain(contributed, errors, direct), evidence.distributions)


def _general_contributions(evidence: Evidence) -> Iterator[Finding]:
    return (problem for problem in evidence.contributed if not problem.ids)


def host_findings(evidence: Evidence) -> Iterator[Finding]:
    """Yield the ungrouped findings about nodes: whether they are reachable, their applies and their notes."""
    of_applies = (problem for row in _troubled_rows(evidence, MULTIPATH_APPLY) for problem in row.findings)
    findings = chain(_unreachable_findings(evidence), of_applies, _note_findings(evidence))
    return with_host_commands(findings, evidence.distributions)


def _troubled_rows(evidence: Evidence, kind: str) -> list[Row]:
    return sorted((row for row in evidence.rows[kind].values() if row.findings), key=lambda row: row.rank)


def _not_yet_reported(findings: Iterable[Finding], reported: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings that add to those already reported for the same nodes.

    For example, a daemon that is down is reported once, and not again for each LUN.
    """
    covered = {(item.code, node) for item in reported for node in item.nodes}
    return (item for item in findings if not item.nodes or any((item.code, node) not in covered for node in item.nodes))


def _cluster_state(evidence: Evidence, active: Iterable[Finding]) -> RollUp:
    """Return the worst state of any resource, or a worse one if an active finding or an unreachable node requires it."""
    states = {row.state for kind in RESOURCE_KINDS for row in evidence.rows[kind].values()}
    any_unreachable = any(freshness in _UNREACHABLE_CODES or freshness is Freshness.SUSPECT for freshness in evidence.reporters.values())
    return worst([*states, *map(_best_state_with, active), RollUp.UNKNOWN if any_unreachable else RollUp.UNUSED])


def _best_state_with(problem: Finding) -> RollUp:
    """Return the best state that the cluster can have with this finding. An error or a lack of redundancy degrades it.

    So does a host that is behind.
    """
    if problem.severity is Severity.ERROR and problem.code in HIDES_STATE:
        return RollUp.UNKNOWN  # a node that cannot query multipathd does not know its state
    degrades = problem.severity is Severity.ERROR or problem.code in (APPLY_BEHIND, NODE_BEHIND, PATH_USED_DIRECTLY)
    return RollUp.DEGRADED if degrades else RollUp.UNUSED


def _config_findings(evidence: Evidence) -> Iterator[Finding]:
    for problem in evidence.problems:
        subject, name = Subject.CLUSTER, ""
        for prefix, kind in ((WWID_PREFIX, Subject.LUN), (STORAGE_PREFIX, Subject.STORAGE)):
            if problem.key.startswith(prefix):
                subject, name = kind, problem.key.removeprefix(prefix)
        yield problem._replace(about=subject, ids=(name,) if name else ())
    if evidence.conflicts:
        names = sorted(_section_name(key, evidence) for key in evidence.conflicts)
        yield finding(CONFLICTS, "conflicting changes to {sections}", about=Subject.CLUSTER, sections=abbreviate_list(names, 5))


def _section_name(key: str, evidence: Evidence) -> str:
    return f"LUN {evidence.name_of(key.removeprefix(WWID_PREFIX))}" if key.startswith(WWID_PREFIX) else key


def _unreachable_findings(evidence: Evidence) -> Iterator[Finding]:
    for node, freshness in sorted(evidence.reporters.items()):
        if freshness in _UNREACHABLE_CODES:
            silence = finding(_UNREACHABLE_CODES[freshness], nodes=(node,))
            yield as_error(silence) if node in evidence.silent_in_outage else silence


def _note_findings(evidence: Evidence) -> Iterator[Finding]:
    """Yield findings for the notes that nodes report about themselves.

    A host that neither has nor needs multipath contributes no findings about multipath.
    """
    for node, notes in sorted(evidence.notes.items()):
        for note in map(decode_note, notes):
            if lookup_condition(note.code) is not None and needs_action(note.code):
                advice = with_initramfs_command(note.advice, note.parameter("command"))
                if note.code == SAME_INITIATOR:
                    advice = shared_name_advice(note) or advice
                yield note._replace(advice=advice, nodes=(node,))
