"""The extent of one problem: its findings, and the nodes, LUNs and cells that they are about. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.group import NO_ACCESS, Group, lead_order
from agent.cluster.diagnosis.grouped.last_report import NOT_REPORTING, last_errors
from agent.cluster.diagnosis.grouped.text import with_section
from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from agent.cluster.diagnosis.impact.dead_disks import TAKES_DISK
from agent.cluster.diagnosis.outages import Rows
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.diagnosis.rows.layouts import layout_of
from store.codes.entry import Code
from store.codes.finding import Finding, Subject
from store.codes.maps import COMMON_CAUSE, RECOVERING
from store.codes.sentence import Sentence
from store.codes.table import FOLLOWS_PATH_LOSS
from store.health.matrix import EffectiveCell

Places = Mapping[str, Sequence[str]]
"""The IDs of LUNs and subsystems, by node."""


class ProblemExtent:
    """The facts from which a problem's message, next step and guests follow.

    It reads the evidence on demand, and is valid as long as the evidence is. `selected` are the rows of a part of the cluster, if the
    group has been reduced to that part.
    """

    def __init__(self, group: Group, evidence: Evidence, selected: Rows | None = None) -> None:
        self.group = group
        self.id = group.id
        self.outage = group.outage
        self.findings = group.findings
        """The ungrouped findings."""
        self.codes = frozenset(item.code for item in self.findings)
        self.evidence = evidence
        self.selected = evidence.rows if selected is None else selected

    @property
    def code(self) -> Code:
        """The code of the finding that names the problem."""
        return COMMON_CAUSE if self.outage else self.group.leads[0].code

    @cached_property
    def nodes(self) -> list[str]:
        """The affected nodes."""
        return sorted(set(self.places_of_paths).union(*{item.nodes for item in self.findings}))

    @cached_property
    def ids(self) -> list[str]:
        """The affected LUNs, subsystems and storages."""
        of_cause = {*self.harmed.values(), *self._charged_to_others.values()}
        return sorted({name for item in self.findings for name in item.ids}.union(*of_cause))

    @cached_property
    def places(self) -> Places:
        """The LUNs and subsystems that this problem harms on each node. Those without access come first."""
        by_nodes: dict[tuple[bool, tuple[str, ...]], list[str]] = defaultdict(list)
        for item in self.findings:
            if item.about in (Subject.LUN, Subject.SUBSYSTEM):
                by_nodes[item.code not in NO_ACCESS, item.nodes] += item.ids
        places: dict[str, dict[str, None]] = defaultdict(dict)
        for (_, nodes), names in sorted(by_nodes.items()):
            ordered = dict.fromkeys(sorted(names))
            for node in nodes:
                places[node] |= ordered
        for node, harmed in self.harmed.items():
            places[node] |= dict.fromkeys(sorted(harmed - places[node].keys()))
        return {node: list(names) for node, names in places.items() if names}

    @cached_property
    def places_of_paths(self) -> Places:
        """The `places`. If a failed part has none, because other problems have all its outages, the places of these outages."""
        return self.places or {node: sorted(names) for node, names in self._charged_to_others.items() if names}

    @property
    def _charged_to_others(self) -> Mapping[str, frozenset[str]]:
        return {} if self.outage is None or any(self.harmed.values()) else self.outage.charged_to_others

    @cached_property
    def places_without_disk(self) -> Places:
        """The `places` where a LUN or a subsystem serves no I/O."""
        return places_of(item for item in self.findings if takes_disk(item))

    @property
    def harmed(self) -> Mapping[str, frozenset[str]]:
        """The places of a cause. A cause that names LUNs has only those of its findings, because another problem may have the rest."""
        return self.outage.harmed if self.outage is not None and (self.outage.parts or not self.findings) else {}

    @cached_property
    def without_access(self) -> list[Finding]:
        """The findings of the LUNs and subsystems that have no path, the worst first."""
        return sorted((item for item in self.findings if item.code in NO_ACCESS), key=lead_order)

    @cached_property
    def about_paths(self) -> list[Finding]:
        """The findings that follow from lost paths, unless a cause counts the paths."""
        if self.outage is not None:
            return self.without_access
        return [item for item in self.findings if item.code in FOLLOWS_PATH_LOSS or item.code in NO_ACCESS]

    @property
    def silent_nodes(self) -> list[str]:
        """The nodes that have stopped reporting, if that is the problem."""
        return self.nodes if self.outage is None and self.code in NOT_REPORTING else []

    @cached_property
    def last_errors(self) -> list[Finding]:
        """The errors that the `silent_nodes` had in their last reports."""
        return [item for node in self.silent_nodes for item in last_errors(self.selected, node, self.evidence.last_findings)]

    @cached_property
    def lead(self) -> Finding:
        """The finding that names a problem without a cause, for all its LUNs and nodes."""
        first, *others = self.grouped(self.group.leads)
        sentence = first.sentence or Sentence(first.message)
        return first.with_sentence(sentence._replace(fault=f"{sentence.fault} (and {len(others)} similar)") if others else sentence)

    def grouped(self, findings: Iterable[Finding]) -> list[Finding]:
        """Return the findings as they are shown, with the names of their LUNs and nodes. Their hints still lack the problem's ID."""
        evidence = self.evidence
        if self.group.general:
            return [_located(item) if item.key or item.option else item for item in findings]
        grouped = group_findings(findings, evidence.name_of, evidence.aliases, evidence.node_count)
        return with_path_labels(grouped, evidence.label_paths)

    @cached_property
    def is_recovering(self) -> bool:
        """Whether paths of all affected LUNs have just returned, and the next poll has yet to confirm that."""
        return {RECOVERING in cell.reasons for cell in self.cells(self.about_paths)} == {True}

    def cells(self, findings: Iterable[Finding]) -> Iterator[EffectiveCell]:
        """Yield the cells that these findings are about. Rows with the same layout contribute one cell for each node."""
        seen = set()
        for item in findings:
            for row in (row for kind in KINDS_WITH_PATHS for name in item.ids if (row := self.evidence.rows[kind].get(name))):
                layout = layout_of(row)
                if (layout, item.nodes) not in seen:
                    seen.add((layout, item.nodes))
                    yield from (layout.cells[node] for node in item.nodes if node in layout.cells)


def takes_disk(item: Finding) -> bool:
    """Return whether a finding means that its LUN or subsystem serves no I/O."""
    return item.code in TAKES_DISK and item.about in (Subject.LUN, Subject.SUBSYSTEM)


def places_of(findings: Iterable[Finding]) -> Places:
    """Return the sorted IDs of the findings, by node."""
    places: dict[str, dict[str, None]] = defaultdict(dict)
    for item in findings:
        for node in item.nodes:
            places[node] |= dict.fromkeys(item.ids)
    return {node: sorted(names) for node, names in places.items()}


def _located(item: Finding) -> Finding:
    return item.with_sentence(with_section(item.message, item.key, item.option, dict(item.parameters)))
