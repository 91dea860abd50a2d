"""The cluster at one moment, as the tracker of incidents sees it: the current causes, and the problems that they do not explain.

This module only regroups the existing diagnosis. It handles the LUNs of a node as sets, except for their names and guests.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Set
from functools import cached_property

from msgspec.structs import replace

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS
from agent.cluster.diagnosis.grouped.group import restricted_to
from agent.cluster.diagnosis.impact.namespaces import LunRows, namespace_rows
from agent.cluster.diagnosis.outages import Outages
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.problems.collector import Problems
from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.direct_paths import lost_direct_paths
from agent.cluster.san.faults.losses import paths_left_of
from agent.cluster.san.graph import San
from agent.cluster.san.parts import NAMED_KINDS, Link, PartKind
from agent.cluster.san.paths import PathState
from agent.cluster.san.ports import normalize_port, port_name
from agent.cluster.san.storage_ports import missing_ports
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.guests import mounts_by_lun
from agent.cluster.view.san.reasons import current_reasons
from agent.features.incidents.faults import NO_LINKS, SeenFault, code_description, code_weight, links_of_down_paths, problem_fault
from agent.features.incidents.guests import doubled_guests, guest_disks
from agent.features.incidents.model import ACCESS, ANY, SICK, SILENT, UNREACHABLE, GuestDisk, Headline, Incident, Level
from agent.features.incidents.part_faults import PartFaults, links_of_subject, not_working
from agent.features.incidents.part_terms import lasting_terms
from apply.cells.situations import Situation, split_cell
from apply.cells.storage import SessionsDetail
from apply.health.nvme.luns import disk_cells
from store.codes import maps
from store.codes.entry import Code, Severity
from store.codes.finding import decode_note
from store.codes.guests import GUEST_RUNNING_TWICE
from store.codes.host import DAEMON_CODES
from store.codes.table import FOLLOWS_LUN, FOLLOWS_PATH_LOSS, HANGS_IO, LACKS_DEVICE, NO_INCIDENT, STOPS_IO, lookup_condition
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_APPLY, NODE_FACTS, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import CellState, Freshness, Row

MAX_NAMED = 3
"""A step lists this many LUNs or nodes."""
_UNUSABLE_CODES = STOPS_IO | HANGS_IO | LACKS_DEVICE
_PATH_CODES = FOLLOWS_PATH_LOSS | {maps.PATH_PHANTOM, maps.ANA_INACCESSIBLE, maps.PATH_SIZE_MISMATCH, maps.SESSION_WITHOUT_PATH}
_PATH_CODES |= {maps.FEWER_THAN_PEERS, maps.UNLIKE_PEER}
"""The problems that join the incident of a LUN's down paths. The additional ones can have other causes, so the diagnosis keeps them."""
_PATH_STATES = {maps.PATH_SLOW: PathState.SICK, maps.PATH_ERRORS: PathState.SICK, maps.FLAPPING: PathState.FLAPPING}
"""The problems of paths that are up, with the state that identifies these paths."""
_SILENT_CODES = {
    Freshness.OFFLINE: maps.REPORTER_OFFLINE,
    Freshness.STALE: maps.REPORTER_STALE,
    Freshness.UNHEARD: maps.REPORTER_UNHEARD,
    Freshness.SUSPECT: maps.REPORTER_SUSPECT,
}
_Problems = dict[tuple[str, Code, str], set[str]]


def _is_fault_of_part(cause: Cause) -> bool:
    """Return whether a part is down or sick. One through which LUNs return after a boot works, so their lost paths are their own."""
    return cause.kind is CauseKind.SICK or (bool(cause.links or cause.failing_links) and not cause.only_missing)


class Observation:
    """The cluster at one moment. Use it without yielding to the event loop."""

    def __init__(self, source: Problems) -> None:
        view = self._view = source.view
        self._source = source
        found = source.rows()
        self._rows = found.rows
        self._damage = [item for contribution in found.contributions for item in contribution.damage]
        self._maintenance = view.maintenance()
        left = view.excluded_nodes().difference(self._maintenance)
        self._freshness = {node: state for node, state in view.freshness_by_node().items() if node not in left}
        self.node_count = len(self._freshness)
        self._watched = {node for node, state in self._freshness.items() if state is Freshness.FRESH and node not in self._maintenance}
        self._causes = list(filter(_is_fault_of_part, view.san_causes()))
        self.down_links = NO_LINKS.union(*(cause.links | cause.failing_links for cause in self._causes))
        """The links that belong to a cause."""
        self._lun_causes = [cause for cause in view.san_causes() if cause.kind is CauseKind.LUN and not cause.paths_left]
        self.queued: dict[str, set[str]] = defaultdict(set)
        self.failed: dict[str, set[str]] = defaultdict(set)
        """The LUNs whose I/O is queued, and those whose I/O fails, by node."""
        self._recovering: dict[str, set[str]] = defaultdict(set)
        self._masked: dict[str, set[str]] = defaultdict(set)
        """The resources whose down paths may hide their other problems."""
        for node in self._watched:
            self._read_situations(node)
        problems = self._problems()
        of_nodes = list(self._node_faults(problems))
        self.faults = [*self._part_faults(), *of_nodes, *self._resource_faults(problems, of_nodes)]
        for node in self._maintenance:
            if self._freshness.get(node) is Freshness.FRESH:
                self.faults += self._stranded_guests(node)

    @property
    def is_complete(self) -> bool:
        """Whether all nodes outside maintenance are reporting."""
        return self._watched.union(self._maintenance) >= self._freshness.keys()

    @property
    def is_cut_off(self) -> bool:
        """Whether at least half of the nodes outside maintenance are unreachable."""
        states = [state for node, state in self._freshness.items() if node not in self._maintenance or state is Freshness.FRESH]
        unreachable = states.count(Freshness.OFFLINE) + states.count(Freshness.UNHEARD)
        return unreachable > 0 and 2 * unreachable >= len(states)

    def is_unknown(self, node: str, resources: Set[str]) -> bool:
        """Return whether a member's reports cannot show that these resources have recovered."""
        if node not in self._watched:
            return node in self._freshness
        unknown = (CellState.UNKNOWN, CellState.PENDING)
        return any(situation.fields.state in unknown and not resources.isdisjoint(ids) for situation, ids in self._situations(node))

    def why_unknown(self, nodes: Set[str]) -> str:
        """Return the sentences that say why the state of these nodes' LUNs is unknown."""
        by_cause = defaultdict(list)
        for node in sorted(nodes):
            if self._freshness.get(node) is not Freshness.FRESH:
                by_cause["No reports arrive from {}."].append(node)
            elif node in self._maintenance:
                by_cause["The state is not checked during the maintenance of {}."].append(node)
            else:
                by_cause["The agent on {} cannot read the state of the LUNs."].append(node)
        return " ".join(sentence.format(abbreviate_list(names, MAX_NAMED)) for sentence, names in by_cause.items())

    def without_paths(self, luns: Set[str], nodes: Iterable[str]) -> set[str]:
        """Return those LUNs and subsystems to which none of these nodes has a working path."""
        rest = set(luns)
        for node in (self._san.nodes[name] for name in nodes if name in self._san.nodes):
            for pattern, members in node.groups:
                if paths_left_of(pattern):
                    rest.difference_update(members, (node.subsystems.get(lun) for lun in members))
        return rest

    def any_works(self, links: Set[tuple[str, str, str]]) -> bool:
        """Return whether one of these links has a working path."""
        return any(status.paths_up for link, status in self._san.links.items() if link in links)

    def shows_working(self, subject: str) -> bool:
        """Return whether no fault names a part, and a fresh report has a sound link through it."""
        if any(fault.headline.id == subject and fault.headline.family == ACCESS for fault in self.faults):
            return False
        return any(self._san.links[link].paths_up for link in links_of_subject(self._san, subject) - self.down_links)

    def has_reported(self, node: str) -> bool:
        """Return whether this agent has any report of a node, however old."""
        return self._view.cell(node, NODE_FACTS, "node") is not None

    def report_age(self, node: str) -> float:
        """Return the seconds since a node's last report, or 0 if it has sent none."""
        return self._view.age_seconds(node) or 0.0

    def guest_terms(self, node: str) -> set[str]:
        """Return the lower-case IDs and names of the guests that a node has last reported, with `ANY` if it may have others."""
        luns = self._view.maps(node).cells.keys() | {disk.wwid or disk.dev for disk in self._view.direct_disks(node).disks}
        disks, is_complete = guest_disks(self._view, node, luns.union(self._view.namespaces(node)))
        terms = {name.lower() for disk in disks for name in (disk.id, disk.name) if name}
        return terms if is_complete and not self._view.node_facts(node).omits_maps else terms | {ANY}

    def have_paths(self, node: str, luns: Set[str]) -> bool:
        """Return whether a node reports a usable path to each of these LUNs. It may be in maintenance."""
        working = [ids for situation, ids in self._view.maps(node).groups.items() if situation.detail.paths["usable"]]
        working += [[wwid] for wwid, namespace in self._view.namespaces(node).items() if namespace.detail["paths"]["usable"]]
        return self._freshness.get(node) is Freshness.FRESH and not set(luns).difference(*working)

    def is_masked(self, node: str, resources: Set[str]) -> bool:
        """Return whether a path failure may hide other problems of these resources."""
        return bool(resources & self._masked[node] or resources & self._recovering[node])

    def describe(self, incident: Incident, node: str, luns: Set[str]) -> tuple[list[GuestDisk], bool]:
        """Add the current names of these LUNs, and their users on one node, to the incident. Return the result of `guest_disks`."""
        names = display_names(self._view)
        incident.luns.update({lun: names.short(lun) for lun in sorted(luns - incident.luns.keys())})
        # A doubled guest does not harm the other guests on its LUN.
        copies = doubled_guests(LunRows(self._rows), node, luns) if incident.headline.code == GUEST_RUNNING_TWICE else []
        disks, is_complete = (copies, True) if copies else guest_disks(self._view, node, luns)
        incident.guests.update(disks)
        if not copies and not incident.headline.is_unreachable:
            incident.add_mounts((node, place) for places in mounts_by_lun(self._view, node, luns).values() for place in places)
        omits_maps = self._view.node_facts(node).omits_maps
        incident.guests_complete &= is_complete and not omits_maps
        # A subsystem stands for the namespaces that its node does not list.
        incident.luns_complete &= not omits_maps and luns.isdisjoint(self._rows[NVME_SUBSYSTEM])
        return disks, is_complete

    def part_names(self, links: frozenset[Link], down_before: Set[tuple[str, str, str]] = NO_LINKS) -> Iterator[str]:
        """Yield the IDs and names of the parts that contain all of these links, or consist of them and were not `down_before`."""
        for part in self._san.parts:
            if links <= part.links or (part.links <= links and not part.links <= down_before):
                yield from (part.id, *lasting_terms(part))
                if part.kind in NAMED_KINDS:
                    yield from filter(None, (part.name, port_name(part.port), part.node and f"{part.node}/{part.name}"))

    def link_titles(self, links: Iterable[Link]) -> list[str]:
        """Return the sorted phrases for these links, such as "host port h1 of n2 to array port CT0.FC0"."""
        return sorted({part.title for link in links for part in self._san.parts_of(link, PartKind.LINK)})

    @cached_property
    def reasons(self) -> Reasons:
        """Why the paths of the watched nodes are down."""
        return current_reasons(self._view, self._watched)

    @cached_property
    def _san(self) -> San:
        return self._view.san()

    @cached_property
    def _outages(self) -> Outages:
        return self._view.outages()

    def _situations(self, node: str) -> Iterator[tuple[Situation, Iterable[str]]]:
        yield from self._view.maps(node).groups.items()
        for nqn, row in self._rows[NVME_SUBSYSTEM].items():
            cell = row.nodes[node].cell if node in row.nodes else None
            if cell is not None and (row.findings or cell.state != CellState.HEALTHY):
                yield split_cell(cell).situation, [nqn]
                yield from ((split_cell(namespace).situation, [wwid]) for wwid, namespace in disk_cells(cell).items())

    def _read_situations(self, node: str) -> None:
        for situation, ids in self._situations(node):
            reasons = situation.fields.reasons
            if maps.RECOVERING in reasons:
                self._recovering[node].update(ids)
            elif not (HANGS_IO.isdisjoint(situation.detail.flags) and HANGS_IO.isdisjoint(reasons)):
                self.queued[node].update(ids)
            elif not STOPS_IO.isdisjoint(reasons) or maps.NAMESPACE_REPLACED in reasons:
                self.failed[node].update(ids)

    def _stranded_guests(self, node: str) -> Iterator[SeenFault]:
        """Yield the stopped I/O of the guests that still run on a node in maintenance. The diagnosis omits such a node."""
        self._read_situations(node)
        disks, _ = guest_disks(self._view, node, self.queued[node] | self.failed[node])
        used = {disk.lun for disk in disks}
        for code, stopped in ((maps.IO_HANGS, self.queued[node]), (maps.ALL_PATHS_FAILED, self.failed[node])):
            if luns := used & stopped:
                yield problem_fault(ACCESS, Level.UNUSABLE, "lun", code, node, luns)._replace(lacks_diagnosis=True)

    def _part_faults(self) -> list[SeenFault]:
        if not self._causes:
            return []
        planned = {cause.id for cause in self._outages.causes if cause.planned} if self._view.san_maintenance() else set()
        return PartFaults(self._san, self._causes, self.down_links, planned, self._lacks_reports).faults()

    def _lacks_reports(self, luns: Set[str]) -> bool:
        """Return whether some node is silent, or does not know the state of these LUNs."""
        has_silent_node = any(state is not Freshness.FRESH for state in self._freshness.values())
        return has_silent_node or any(self.is_unknown(node, luns) for node in self._watched)

    def _node_faults(self, problems: _Problems) -> Iterator[SeenFault]:
        for node, freshness in self._freshness.items():
            if freshness in _SILENT_CODES:
                yield self._node_fault(node, _SILENT_CODES[freshness])
                continue
            findings = [item for row in self._rows[MULTIPATH_APPLY].values() for item in row.findings if node in item.nodes]
            if self._view.maps(node).cells:  # a host without maps may not need multipath
                findings += map(decode_note, self._view.node_facts(node).notes)
            errors = {item.code for item in findings if item.severity is Severity.ERROR and lookup_condition(item.code)}
            # Without multipathd, the node's other errors and those of its LUNs are consequences.
            of_daemon = [code for code in DAEMON_CODES.entries if code in errors or ("lun", code, node) in problems]
            for code in of_daemon or sorted(errors):
                yield self._node_fault(node, code)._replace(is_error=True)

    def _node_fault(self, node: str, code: Code) -> SeenFault:
        is_silent = code in _SILENT_CODES.values()
        is_offline = code == maps.REPORTER_OFFLINE and self.has_reported(node)  # a node that has just joined has not failed
        hides_luns = is_silent or code in DAEMON_CODES.entries  # a reboot causes both
        condition = UNREACHABLE if is_silent and code != maps.REPORTER_STALE else code_description(code)
        weight = (int(is_offline), *code_weight(code))
        headline = Headline(SILENT if hides_luns else code, Level.NODE, code, condition, "node", node, f"node {node}", weight)
        luns = frozenset(self._view.maps(node).cells if hides_luns else ())
        return SeenFault(
            headline, {node: luns}, f"{node}: {code_description(code)}.", planned=node in self._maintenance, minor=not is_offline
        )

    def _resource_faults(self, problems: _Problems, of_nodes: Iterable[SeenFault]) -> Iterator[SeenFault]:
        reported = {(fault.headline.code, fault.headline.id) for fault in of_nodes}
        for (kind, code, node), ids in problems.items():
            if (code, node) in reported or (kind == "storage" and code in FOLLOWS_LUN):
                continue
            if code in _PATH_CODES or code in _UNUSABLE_CODES:
                for fault in self._access_faults(kind, code, node, ids):
                    yield fault._replace(headline=replace(fault.headline, suspects=not_working(self._san, fault.headline.suspects)))
                continue
            state, links = _PATH_STATES.get(code), set[Link]()
            for pattern, luns in self._san.nodes[node].groups if state else ():
                if not ids.isdisjoint(luns):
                    links.update(Link(node, path.host_port, path.array_port) for path in pattern.paths if path.state is state)
            yield problem_fault(SICK if state is PathState.SICK else code, Level.PROBLEM, kind, code, node, ids, frozenset(links))

    def _problems(self) -> _Problems:
        """Return the resources with a warning or an error, by their kind, the code and the node."""
        problems: _Problems = defaultdict(set)
        in_setup = self._source.storages_in_setup(self._rows)
        for kind in RESOURCE_KINDS:
            alike = defaultdict(list)  # thousands of rows can have the same finding on the same nodes
            for row in self._namespace_rows() if kind == NVME_SUBSYSTEM else self._rows[kind].values():
                if kind == STORAGE and row.id in in_setup:
                    continue
                for item in row.findings:
                    alike[item.code, item.severity, item.nodes or tuple(row.nodes)].append(row.id)
            for (code, severity, nodes), ids in alike.items():
                if severity is Severity.INFO or code in NO_INCIDENT:
                    continue
                for node in self._watched.intersection(nodes):
                    problems["storage" if kind == STORAGE else "lun", code, node].update(ids)
        for item in self._damage:
            for node in item.nodes:
                if self._freshness.get(node) is Freshness.FRESH:
                    problems["lun", item.code, node].update(item.ids)
        if self._view.san_index.has_down_paths():
            self._add_lost_direct_paths(problems)
        return problems

    def _namespace_rows(self) -> Iterator[Row]:
        """Yield the namespaces of the subsystems with findings, as causes list them. A subsystem keeps the nodes on which it has none."""
        for row in (row for row in self._rows[NVME_SUBSYSTEM].values() if row.findings):
            namespaces = namespace_rows(row).values()
            yield from namespaces
            empty = set(row.nodes).difference(*(namespace.nodes for namespace in namespaces))
            yield replace(row, findings=tuple(restricted_to(empty, row.findings)))

    def _add_lost_direct_paths(self, problems: _Problems) -> None:
        """Record the disks without a map whose path is down. Their I/O fails, and they are a problem unless a cause has the path."""
        for path in lost_direct_paths(self._san, {path.link for cause in self._causes for path in cause.direct}):
            if path.link.node not in self._watched:
                continue
            self.failed[path.link.node] |= path.luns
            if not any(path in cause.direct for cause in self._causes):
                problems["lun", maps.DIRECT_PATH_DOWN, path.link.node] |= path.luns

    def _access_faults(self, kind: str, code: Code, node: str, ids: set[str]) -> Iterator[SeenFault]:
        """Yield a problem that down paths can produce, unless all of these paths belong to the cause of a part."""
        rest = ids - self._recovering[node]  # for one poll, a resource still has its former problems
        for members, links, paths_left in self._lost_sessions(node, ids) if kind == "storage" else self._lost_paths(node):
            rest -= members
            self._masked[node] |= members
            is_behind_parts = links <= self.down_links and code != maps.SUSPENDED
            affected = (ids & self._blamed_luns(node) if is_behind_parts else ids) & members
            if not affected:
                continue
            if paths_left == 0 or (code in _UNUSABLE_CODES and not affected <= self._recovering[node]):
                yield problem_fault(ACCESS, Level.UNUSABLE, kind, code, node, affected, links)._replace(paths_left=paths_left)
            elif code not in _UNUSABLE_CODES or not links <= self.down_links:
                first = min(affected)
                why = self._outages.explained.get(node, {}).get(self._san.nodes[node].subsystems.get(first, first))
                remaining = maps.PATH_FAILED if code in _UNUSABLE_CODES else code  # the LUN is recovering, but not on all paths
                fault = problem_fault(ACCESS, Level.PROBLEM, kind, remaining, node, affected, links - self.down_links)
                yield fault._replace(paths_left=paths_left, planned=why is not None and why.planned)
        if rest and code in _UNUSABLE_CODES:
            yield problem_fault(ACCESS, Level.UNUSABLE, kind, code, node, rest)
        elif rest and code != maps.SINGLE_FAILURE_DOMAIN:  # without down paths, this describes the cabling
            yield problem_fault("redundancy", Level.PROBLEM, kind, code, node, rest)

    def _blamed_luns(self, node: str) -> set[str]:
        """Return the LUNs that are themselves the cause of their outage on a node, even if a failing part contains all their links."""
        return set().union(*(cause.affected.get(node, ()) for cause in self._lun_causes))

    def _lost_paths(self, node: str) -> Iterator[tuple[frozenset[str], frozenset[Link], int | None]]:
        """Yield the IDs of rows that have the same down paths, the links of these paths, and the number of working paths."""
        if not self._causes and not self._view.san_index.has_down_paths():
            return
        subsystems = self._san.nodes[node].subsystems
        for pattern, luns in self._san.nodes[node].groups:
            if links := links_of_down_paths(node, pattern):
                ids = luns.union(subsystems.get(lun, lun) for lun in luns) if subsystems else luns
                yield ids, links, None if pattern.truncated else paths_left_of(pattern)

    def _lost_sessions(self, node: str, ids: Iterable[str]) -> Iterator[tuple[frozenset[str], frozenset[Link], int | None]]:
        """Yield the same for iSCSI storages. A session can fail before its paths, and return after them."""
        for storage in ids:
            if (cell := self._view.cell(node, STORAGE, storage)) is not None:
                portals = set(map(normalize_port, missing_ports(cell.read(SessionsDetail))))
                if links := frozenset(link for link in self._san.links if link.node == node and link.array_port in portals):
                    yield frozenset({storage}), links, None
