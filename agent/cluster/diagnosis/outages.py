"""Outages: the causes in the SAN, with the findings that each cause or a part in maintenance explains. This module does no I/O."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

import msgspec

from agent.base.shared_texts import SharedText
from agent.cluster.diagnosis.cause_hints import (
    BEHIND_FAILED_PART,
    BRING_BACK,
    FLAPPING_HINT,
    FLAPPING_IP_HINT,
    MAPPING_HINT,
    ON_WORKING_LINKS,
    PLANNED_HINT,
    REFUSED_HINT,
    SICK_HINT,
)
from agent.cluster.san.faults.remainder import RemainingPaths
from apply.cells.path_reasons import Reason
from apply.host.identity.transports import Medium, medium_of
from store.codes.advice import Hint
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import ANA_INACCESSIBLE, COMMON_CAUSE, FLAPPING
from store.codes.sentence import Summary
from store.codes.storages import PROXMOX_LUN_DEGRADED
from store.codes.table import FOLLOWS_PATH_LOSS, FOLLOWS_SICK_PATH
from store.health.matrix import CellState, RollUp, Row

EXPLAINABLE_CODES = FOLLOWS_PATH_LOSS | FOLLOWS_SICK_PATH | {FLAPPING, PROXMOX_LUN_DEGRADED, ANA_INACCESSIBLE}

Rows = Mapping[str, Mapping[str, Row]]
Location = tuple[str, str]
"""A node, and the ID of a LUN, an NVMe subsystem or a storage."""
Link = tuple[str, str, str]
"""A node, a host port and an array port."""


class NeededPart(NamedTuple):
    """A part in maintenance, with the LUNs and namespaces of running guests that would get a path back through it."""

    title: str
    links: frozenset[Link]
    disks: frozenset[Location]


def bring_back(parts: Iterable[NeededPart]) -> str:
    """Return the step that offers the return of one of these parts, or an empty text if there are none."""
    titles = " or ".join(part.title for part in parts)
    return BRING_BACK.format(parts=titles) if titles else ""


class Outage(NamedTuple):
    """A cause as reports show it. `planned` means that all of its links belong to parts in maintenance."""

    id: str
    name: str
    message: str
    parts: tuple[str, ...]
    paths: int
    paths_left: int
    luns: tuple[str, ...]
    nodes: tuple[str, ...]
    links: frozenset[Link]
    planned: bool = False
    sick: bool = False
    """Whether the paths are up, but slow, erring or flapping."""
    summary: Summary = Summary()
    """The first sentence of `message`, if the cause names a part."""
    flapping: bool = False
    """Whether the part fails repeatedly. It is `sick` while it is up."""
    subsystems: frozenset[str] = frozenset()
    """The NVMe subsystems of the namespaces among `luns`."""
    harmed: Mapping[str, frozenset[str]] = {}
    """By node, the LUNs and subsystems that this cause harms. Unlike `luns`, it lacks those that have no path for another reason."""
    charged_to_others: Mapping[str, frozenset[str]] = {}
    """By node, the LUNs and subsystems that have no path through this part, but whose outage belongs to another cause."""
    own_paths_left: int = 0
    """Like `paths_left`, but only of the `harmed` LUNs."""
    direct: frozenset[Location] = frozenset()
    """The disks that are in use without a map, and have lost their path through this cause."""
    touches_maintenance: bool = False
    """Whether one of the links may lead through a part in maintenance."""
    unconfirmed: str = ""
    """The name of a second candidate that `summary` lacks, until the other nodes have had time to notice a failure."""
    opening: str = ""
    closing: str = ""
    """The sentences of `message` before and after those of the `remainder`."""
    array_side_opening: str = ""
    array_side_summary: Summary = Summary()
    """If the first part is a host port: the sentences for the case that the array ports have left the fabric."""
    remainder: RemainingPaths = RemainingPaths()
    """The paths that are left. Its text is a part of the messages."""
    is_unplugged: bool = False
    """Whether a host port of the links reports that it has no link."""
    is_refused: bool = False
    """Whether all NVMe controllers are connected, so that the paths are down only because of their ANA states."""
    is_in_maintenance: bool = False
    """Whether the links are down and belong to parts in maintenance. That is not `planned` if a LUN has no path left."""
    others_work: bool = True
    """Whether other LUNs work through the ports of a cause that names LUNs."""
    first_part: str = ""
    """The title of the first of the `parts`. Unlike `name`, which may be that of a link, it lasts as long as the ID."""
    needed_parts: Sequence[NeededPart] = ()
    """The parts in maintenance that explain this outage, and that a guest needs."""

    @property
    def headline(self) -> str:
        """The sentences that describe the outage."""
        return f"{self.message} {SharedText.PLANNED}" if self.planned else self.message

    @property
    def severity(self) -> Severity:
        """The severity of the cause alone."""
        return Severity.INFO if self.planned else Severity.WARNING

    def for_reason(self, reason: str) -> "Outage":
        """Return the outage in words that agree with a next step that has this reason. No finding and no ID depends on a reason."""
        if reason == Reason.LEFT_FABRIC and self.array_side_opening:
            return self._replace(opening=self.array_side_opening, summary=self.array_side_summary, unconfirmed="")._reworded()
        return self

    def _reworded(self) -> "Outage":
        return self._replace(message=" ".join(filter(None, (self.opening, self.remainder.text(), self.closing))))

    def within(self, nodes: Set[str], ids: Set[str] | None = None) -> "Outage":
        """Return the outage with the harm that it does to these nodes, and to these LUNs and subsystems or else to all."""

        def selected(by_node: Mapping[str, frozenset[str]]) -> dict[str, frozenset[str]]:
            return {node: names if ids is None else names.intersection(ids) for node, names in by_node.items() if node in nodes}

        narrowed = self._replace(harmed=selected(self.harmed), charged_to_others=selected(self.charged_to_others))
        remainder = self.remainder.within(nodes, ids)
        if remainder is self.remainder:
            return narrowed
        planned = self.planned or (self.is_in_maintenance and remainder.fewest > 0)
        return narrowed._replace(remainder=remainder, own_paths_left=remainder.fewest, planned=planned)._reworded()

    def finding(self) -> Finding:
        """Return the finding that names the cause."""
        result = finding(COMMON_CAUSE, self.headline, self._hint(), self.severity, about=Subject.LUN, ids=self.luns, nodes=self.nodes)
        return result._replace(cause=self.id)

    def _hint(self) -> Hint:
        if self.planned:
            return bring_back(self.needed_parts) or PLANNED_HINT
        if not self.parts:
            return MAPPING_HINT
        if self.flapping:
            return FLAPPING_IP_HINT if any(medium_of(array_port) is Medium.IP for _, _, array_port in self.links) else FLAPPING_HINT
        if self.sick:
            return SICK_HINT
        return REFUSED_HINT if self.is_refused else ""


class Explanation(NamedTuple):
    """Why a resource is degraded on one node.

    `causes` has the outage of each down path, and is empty unless all of them have one. `planned` means that maintenance explains
    all down paths. `codes` are the findings that follow from these paths.
    """

    causes: Mapping[str, str]
    planned: bool
    codes: frozenset[Code]


@dataclass(frozen=True)
class Outages:
    """The current outages, and the resources whose problems they or the parts in maintenance explain."""

    causes: Sequence[Outage] = ()
    explained: Mapping[str, Mapping[str, Explanation]] = field(default_factory=dict)
    """By node, then by the ID of the resource."""
    maintenance: Sequence[str] = ()
    """The names of the parts in maintenance."""
    lun_causes: Sequence[Outage] = ()
    """The causes that name LUNs instead of a part. They explain nothing, because the problems of these LUNs are errors."""
    on_working_links: Mapping[str, Set[str]] = field(default_factory=dict)
    """By node, the LUNs whose down paths lead through ports that work."""
    behind_failed_parts: Mapping[str, Set[str]] = field(default_factory=dict)
    """By node, the LUNs whose down paths all belong to causes. It is filled only if a LUN has no path left."""
    needed_parts: Sequence[NeededPart] = ()

    @property
    def all_causes(self) -> list[Outage]:
        """The causes of both kinds."""
        return [*self.lun_causes, *self.causes]

    @cached_property
    def shared_links(self) -> frozenset[Link]:
        """The links that lead through several failed parts."""
        counts = Counter(link for outage in self.causes if not outage.sick for link in outage.links)
        return frozenset(link for link, count in counts.items() if count > 1)

    @cached_property
    def locations(self) -> Mapping[str, Mapping[str, frozenset[str]]]:
        """The resources that each cause explains, by the ID of the cause and by node."""
        locations: dict[str, dict[str, frozenset[str]]] = defaultdict(dict)
        shared: dict[frozenset[str], frozenset[str]] = {}  # a cause usually explains the same LUNs on all nodes
        for node, by_name in self.explained.items():
            names_by_cause: dict[str, list[str]] = defaultdict(list)
            # Long runs of LUNs share one explanation.
            for _, run in groupby(zip(map(id, by_name.values()), by_name, strict=True), itemgetter(0)):
                names = [name for _, name in run]
                for cause in dict.fromkeys(by_name[names[0]].causes.values()):
                    names_by_cause[cause] += names
            for cause, names in names_by_cause.items():
                distinct = frozenset(names)
                locations[cause][node] = shared.setdefault(distinct, distinct)
        return dict(locations)

    def planned_locations(self) -> set[Location]:
        """Return the resources that the maintenance of a part explains."""
        if not self.maintenance:
            return set()
        return {(node, name) for node, by_name in self.explained.items() for name, why in by_name.items() if why.planned}

    def explanation(self, problem: Finding, node: str) -> Explanation | None:
        """Return what explains an ungrouped finding on one node, or None."""
        if problem.severity is not Severity.WARNING or not problem.ids:
            return None
        explanation = self.explained.get(node, {}).get(problem.ids[0])
        return explanation if explanation is not None and problem.code in explanation.codes else None

    def standing_of(self, name: str, nodes: Iterable[str]) -> Hashable:
        """Return a key for all that decides how the findings of a resource on these nodes are explained and split."""
        standing = []
        for node in nodes:
            why = self.explained.get(node, {}).get(name)
            explanation = why and (tuple(why.causes.values()), why.planned, why.codes)
            standing.append((explanation, name in self.on_working_links.get(node, ()), name in self.behind_failed_parts.get(node, ())))
        return tuple(standing)

    def with_causes(self, problem: Finding) -> Iterator[Finding]:
        """Yield an ungrouped finding, split by the outage that explains it on each node."""
        is_explainable = problem.code in EXPLAINABLE_CODES and problem.severity is Severity.WARNING
        if not (self.causes and is_explainable and problem.ids and problem.nodes):
            yield from self.with_hints(problem)
            return
        name, code, nodes_by_cause = problem.ids[0], problem.code, defaultdict(list)
        for node in problem.nodes:
            why = self.explained.get(node, {}).get(name)
            nodes_by_cause[next(iter(why.causes.values()), "") if why and code in why.codes else ""].append(node)
        for cause, nodes in nodes_by_cause.items():
            if cause:
                yield problem._replace(cause=cause, nodes=tuple(nodes), advice=_hint_behind_part(problem))
            else:
                yield from self.with_hints(problem._replace(cause="", nodes=tuple(nodes)))

    def with_hints(self, problem: Finding) -> Iterator[Finding]:
        """Yield an ungrouped finding, split by node so that no hint lists parts that are known to work. A special hint is kept."""
        if not _lists_every_part(problem) or not problem.nodes:
            yield problem
            return
        part_hint = _hint_behind_part(problem)
        if problem.cause:
            yield problem._replace(advice=part_hint)
            return
        wwid = problem.wwid
        nodes_by_hint: dict[Hint, list[str]] = defaultdict(list)
        for node in problem.nodes:
            if wwid in self.on_working_links.get(node, ()):
                nodes_by_hint[ON_WORKING_LINKS[problem.code]].append(node)
            elif wwid in self.behind_failed_parts.get(node, ()):
                nodes_by_hint[part_hint].append(node)
            else:
                nodes_by_hint[problem.advice].append(node)
        yield from (problem._replace(advice=hint, nodes=tuple(nodes)) for hint, nodes in nodes_by_hint.items())

    def affecting(self, ids: Set[str], nodes: Set[str]) -> Iterator[Outage]:
        """Yield the unplanned causes that affect these resources and nodes, whether or not they explain a finding."""
        for outage in self.all_causes:
            if outage.planned or nodes.isdisjoint(outage.nodes):
                continue
            # The sets come first, because the tuple is searched item by item.
            resources = (*self.locations.get(outage.id, {}).values(), outage.subsystems, outage.luns)
            if not all(map(ids.isdisjoint, resources)):
                yield outage

    def behind(self, rows: Rows) -> list[Outage]:
        """Return the outages that explain a finding of these rows."""
        locations = ((node, row.id) for by_id in rows.values() for row in by_id.values() for item in row.findings for node in item.nodes)
        causes = {cause for node, name in locations if (why := self.explained.get(node, {}).get(name)) for cause in why.causes.values()}
        return [outage for outage in self.causes if outage.id in causes]

    def without_planned(self, rows: Rows, nodes: Collection[str]) -> Rows:
        """Return the rows without the findings that maintenance explains. A row becomes healthy only if these nodes know its state."""
        return self._without(rows, lambda explanation: explanation.planned, nodes) if self.maintenance else rows

    def without_symptoms(self, rows: Rows) -> Rows:
        """Return the rows without the findings that an outage explains."""
        return self._without(rows, lambda explanation: bool(explanation.causes)) if self.causes else rows

    def _without(self, rows: Rows, applies: Callable[[Explanation], bool], counted: Collection[str] = ()) -> Rows:
        return {kind: {name: self._row_without(row, applies, counted) for name, row in by_id.items()} for kind, by_id in rows.items()}

    def _row_without(self, row: Row, applies: Callable[[Explanation], bool], counted: Collection[str]) -> Row:
        findings = []
        for problem in row.findings:
            nodes = tuple(node for node in problem.nodes if not ((why := self.explanation(problem, node)) and applies(why)))
            if nodes or not problem.nodes:
                findings.append(problem._replace(nodes=nodes))
        if tuple(findings) == row.findings:
            return row
        cleared = row.state is RollUp.DEGRADED and all(problem.severity is Severity.INFO for problem in findings)
        return msgspec.structs.replace(row, findings=tuple(findings), state=_cleared_state(row, counted) if cleared else row.state)


NO_OUTAGES = Outages()


def _lists_every_part(problem: Finding) -> bool:
    return problem.code in ON_WORKING_LINKS and problem.has_default_advice


def _hint_behind_part(problem: Finding) -> Hint:
    return BEHIND_FAILED_PART.get(problem.code, problem.advice) if _lists_every_part(problem) else problem.advice


def _cleared_state(row: Row, counted: Collection[str]) -> RollUp:
    """Return the state that the degraded cells of a row have outranked."""
    states = {cell.state for node, cell in row.nodes.items() if node in counted and cell.cell is not None}
    return RollUp.UNKNOWN if CellState.UNKNOWN in states else RollUp.PENDING if CellState.PENDING in states else RollUp.HEALTHY


def cause_finding(outage: Outage, findings: Iterable[Finding]) -> Finding:
    """Return the finding that names a cause, with the `cause_severity`."""
    return outage.finding()._replace(severity=cause_severity(outage, findings))


def cause_severity(outage: Outage, findings: Iterable[Finding]) -> Severity:
    """Return the severity of a cause. It is only information if it names LUNs that have no problem, such as unused ones."""
    if outage.parts:
        return outage.severity
    troubled = {name for problem in findings if problem.severity is not Severity.INFO for name in problem.ids}
    return Severity.INFO if troubled.isdisjoint((*outage.luns, *outage.subsystems)) else outage.severity


def with_cause_findings(findings: Iterable[Finding], outages: Iterable[Outage]) -> list[Finding]:
    """Return the findings, which must be sorted worst first, with those of the outages after the errors."""
    listed = list(findings)
    errors = sum(problem.severity is Severity.ERROR for problem in listed)
    return [*listed[:errors], *(cause_finding(outage, listed) for outage in outages), *listed[errors:]]
