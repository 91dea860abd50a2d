"""One problem in words: its severity, its message, its next step and its guests. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property

from agent.cluster.diagnosis.cause_hints import ARRIVING_HINT, PLANNED_HINT, REMOVED_ON_PURPOSE
from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.attribution import NO_ACCESS, Group, lead_order
from agent.cluster.diagnosis.grouped.harm import TAKES_DISK, GuestsByNode, HarmedGuests
from agent.cluster.diagnosis.grouped.last_report import NOT_REPORTING, last_errors, last_guests
from agent.cluster.diagnosis.grouped.reason_choice import choose_step, without_guesses
from agent.cluster.diagnosis.grouped.text import with_section
from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from agent.cluster.diagnosis.impact.collect import guests_json, impact_on_node
from agent.cluster.diagnosis.outages import Outage, Rows, cause_finding
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL, RANK_OK, is_last_path
from agent.cluster.diagnosis.reasons.steps import ReasonStep
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, io_fails, path_counts
from agent.cluster.diagnosis.removed_paths import removal_hint
from agent.cluster.diagnosis.rows.layouts import layout_of
from agent.responses.cells import ImpactJson, SinceJson
from agent.responses.problems import ClusterProblemJson, ProblemImpactJson
from apply.cells.direct_disks import DirectDisk
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import split_cell
from apply.health.classify import PathClass
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject
from store.codes.hints import first_step, needs_problem_id, with_problem_ids
from store.codes.maps import ANA_INACCESSIBLE, COMMON_CAUSE, CONTROLLER_LOST, DIRECT_PATH_DOWN, PATH_LOST, RECOVERING
from store.codes.storages import LVM_BLOCKED
from store.codes.table import FOLLOWS_PATH_LOSS, HANGS_IO, NAMES_PATH_FAULT, OVERRULES_PATHS, RISKS_DATA, STOPS_IO, worst_first
from store.errors import abbreviate_list, amount, list_nodes
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import EffectiveCell, Row

_MAX_LISTED = 3
_TAKES_PATH = FOLLOWS_PATH_LOSS | {ANA_INACCESSIBLE}
_LOSSES = frozenset({PATH_LOST, CONTROLLER_LOST})
_SEVERITIES = list(Severity)

Places = Mapping[str, Sequence[str]]
"""The IDs of LUNs and subsystems, by node."""


class Problem:
    """A problem as a person counts it: one cause with its symptoms, or a finding that no cause explains.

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
        self._evidence = evidence
        self._selected = evidence.rows if selected is None else selected

    @property
    def code(self) -> Code:
        """The code of the finding that names the problem."""
        return COMMON_CAUSE if self.outage else self.group.leads[0].code

    @property
    def notable_codes(self) -> list[Code]:
        """The codes of the findings, without the warnings that a failed part explains."""
        is_explained = self.outage is not None and bool(self.outage.parts)
        return list(dict.fromkeys(item.code for item in self.findings if not is_explained or item.severity is Severity.ERROR))

    @cached_property
    def severity(self) -> Severity:
        """The worst severity of the findings. Only a maintenance, which never explains an error, makes a warning informational."""
        severities = {item.severity for item in self.findings}
        if self.outage is not None:
            severities.add(cause_finding(self.outage, self.findings).severity)
        worst = min(severities, key=_SEVERITIES.index)
        return Severity.INFO if self.group.planned and worst is Severity.WARNING else worst

    @cached_property
    def urgency(self) -> tuple[object, ...]:
        """A sort key that puts the worst problem first."""
        fewest = min((path_counts(cell)["usable"] for cell in self._cells(self._about_paths)), default=RANK_OK)
        if self.outage is not None:
            fewest = min(fewest, self.outage.own_paths_left)
        if self._last_errors:
            fewest = 0
        risks_data = not RISKS_DATA.isdisjoint(self.codes)
        is_failed_part = self.outage is not None and not self.outage.sick
        return _SEVERITIES.index(self.severity), not risks_data, fewest, not is_failed_part, worst_first(self.code), self.id

    @cached_property
    def nodes(self) -> list[str]:
        """The affected nodes."""
        return sorted(set(self.places).union(*{item.nodes for item in self.findings}))

    @cached_property
    def ids(self) -> list[str]:
        """The affected LUNs, subsystems and storages."""
        return sorted({name for item in self.findings for name in item.ids}.union(*set(self._harmed.values())))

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
        for node, harmed in self._harmed.items():
            places[node] |= dict.fromkeys(sorted(harmed - places[node].keys()))
        return {node: list(names) for node, names in places.items() if names}

    @cached_property
    def symptoms(self) -> list[Finding]:
        """All findings, grouped for display, the worst first."""
        findings = sorted(self.findings, key=lead_order)
        return self._grouped(map(without_guesses, findings) if self.reason_step else findings)

    @cached_property
    def message(self) -> str:
        """The sentences that describe the fault and its harm."""
        if self.outage is None:
            sentences = [self._lead_sentence(), self._last_report_sentence(), self._paths_sentence(), *self._named_paths()]
            sentences += ["This is planned maintenance."] if self.group.planned else []
        elif self.outage.parts or not self._without_access:
            sentences = [self.outage.for_reason(self.reason_step.reason if self.reason_step else "").headline]
        else:
            sentences = [self._dead_lun_sentence(self.outage)]
        return " ".join(filter(None, [*sentences, self._io_sentence()]))

    @cached_property
    def reason_step(self) -> ReasonStep | None:
        """The step that follows from the reasons of the down paths, if they are known and it replaces the usual one."""
        evidence = self._evidence
        if not evidence.reasons or (self.severity is Severity.INFO and self.group.planned):
            return None
        return choose_step(self.group, self.places, evidence.reasons, evidence.outages, evidence.rows[MULTIPATH_MAP])

    @cached_property
    def next_step(self) -> str:
        """The one thing to do. `symptoms` have the further steps and the dangerous ones."""
        if self.severity is Severity.INFO and self.group.planned:
            return PLANNED_HINT
        if self._is_arriving:
            return ARRIVING_HINT
        if self.outage is None and self.reason_step is not None:
            return self._with_removal(self.reason_step.text)
        if self.outage is None:
            step = first_step(self._lead.instructions())
            return self._with_removal(step) if self.code in _LOSSES and self._removal != REMOVED_ON_PURPOSE else step
        if not self.outage.parts and self._without_access and not self.reason_step:  # the LUN's own hint may warn against the usual steps
            return f"Other LUNs work through the same ports. {first_step(self._grouped(self._without_access)[0].instructions())}"
        step = self.reason_step.text if self.reason_step else self.outage._replace(planned=False).finding().hint
        return self._with_removal(step)

    @property
    def offers_acceptance(self) -> bool:
        """Whether the next step offers `pathmesh accept`."""
        if self.outage is None and self.reason_step is None:
            return needs_problem_id(self.group.leads[0].hint) and self.may_accept(self.code)
        return self._removal == REMOVED_ON_PURPOSE

    def may_accept(self, code: Code) -> bool:
        """Return whether the hint of a finding with this code may offer `pathmesh accept`, which would otherwise refuse."""
        return self._removal == REMOVED_ON_PURPOSE if code in _LOSSES else not self.is_passing

    def _with_removal(self, step: str) -> str:
        return f"{step}. {with_problem_ids(self._removal, [self.id])}" if self._removal else step

    @cached_property
    def _removal(self) -> str:
        """What to run if the lost paths were removed on purpose, or "" if no command applies."""
        if self.is_passing or self.severity is not Severity.WARNING or _LOSSES.isdisjoint(self.codes):
            return ""
        if self.outage is not None and (self.outage.sick or self.outage.flapping):
            return ""
        return removal_hint(self.outage, self.places, self._evidence.rows)

    @cached_property
    def is_passing(self) -> bool:
        """Whether the lost paths have just returned, or may return after a maintenance. No hint then offers to give them up."""
        if self.group.planned or self._is_arriving or (self.outage is not None and self.outage.touches_maintenance):
            return True
        losses = (item for item in self.findings if item.code in FOLLOWS_PATH_LOSS and needs_problem_id(item.hint))
        return any(RECOVERING in cell.reasons for cell in self._cells(losses))

    @cached_property
    def _is_arriving(self) -> bool:
        """Whether the problem is only about lost paths whose devices have all returned."""
        if PATH_LOST not in self.codes or not self.codes.isdisjoint(RISKS_DATA | OVERRULES_PATHS):
            return False
        cells = self._cells(item for item in self.findings if item.code in FOLLOWS_PATH_LOSS or item.code in NO_ACCESS)
        waiting = [cell.cell for cell in cells if RECOVERING not in cell.reasons]
        return bool(waiting) and all(cell is not None and split_cell(cell).situation.detail.paths_arriving for cell in waiting)

    def json(self, since: SinceJson) -> ClusterProblemJson:
        """Return the form that the status, alerts and the web page share."""
        return {
            "id": self.id,
            "severity": self.severity.value,
            "code": self.code,
            "message": self.message,
            "hint": self.next_step,
            "acceptable": self.offers_acceptance,
            **since,
            "cause": self.outage.id if self.outage else None,
            "reason": (self.reason_step.reason or None) if self.reason_step else None,
            "ids": self.ids,
            "nodes": self.nodes,
            "last_reported": [item._replace(hint="").json() for item in self._grouped(self._last_errors)],
            **self.impact(),
        }

    def impact(self) -> ProblemImpactJson:
        """Return the guests and the storages on the problem's LUNs. The guests without a disk come first."""
        affects = self._affects()
        reports = {impact["node"]: impact["guests"] for impact in affects}
        guests = HarmedGuests()
        guests.add("no-disk", self._guests_without_disk())
        guests.add("fewer-paths", reports, self._nodes_with_fewer_paths())
        guests.add("other", reports)
        silent_nodes = sorted({node for item in self._last_errors for node in item.nodes})
        guests.add("unknown", {node: last_guests(self._evidence.luns, node, self._last_errors) for node in silent_nodes})
        storages = [storage for impact in affects for storage in impact["storages"]]
        storages += [name for item in self.group.symptoms if _harms_storage(item) for name in item.ids]
        return {
            "guests": guests.listed,
            "more_guests": guests.omitted,
            "guests_unknown": [node for node, report in reports.items() if report is None or not report["complete"]],
            "storages": list(dict.fromkeys(storages)),
            "guests_without_disk": guests.count("no-disk"),
            "guests_with_fewer_paths": guests.count("fewer-paths"),
            "nodes_without_disk": sorted(self.places_without_disk),
        }

    @cached_property
    def places_without_disk(self) -> Places:
        """The `places` where a LUN or a subsystem serves no I/O."""
        return _places_of(item for item in self.findings if _takes_disk(item))

    def harmed_disks(self, node: str) -> set[str]:
        """Return the `places` of a node, and the harmed namespaces of the subsystems among them."""
        return {*self.places[node], *(row.id for row in self._harmed_rows(node))}

    def lost_disks(self, node: str) -> set[str]:
        """Return the same for `places_without_disk`."""
        names = self.places_without_disk[node]
        return {*names, *(row.id for row in self._rows_without_disk(node, names))}

    def _harmed_rows(self, node: str) -> list[Row]:
        """Return the rows of the LUNs and namespaces. A failed part also harms the working namespaces that no finding mentions."""
        own = {item.code for item in self.findings if item.about is Subject.SUBSYSTEM and node in item.nodes}
        other_parts = (outage for outage in self._evidence.outages.causes if self.outage is None or outage.id != self.outage.id)
        if own & TAKES_DISK and any(not outage.harmed.get(node, frozenset()).isdisjoint(self.places[node]) for outage in other_parts):
            own &= TAKES_DISK  # a subsystem's findings stay together, but its working namespaces belong to that part's problem

        def is_harmed(codes: set[str]) -> bool:
            return not own.isdisjoint(codes) or (node in self._harmed and TAKES_DISK.isdisjoint(codes))

        return self._evidence.luns.on_node(node, self.places[node], is_harmed)

    def _rows_without_disk(self, node: str, ids: Iterable[str]) -> list[Row]:
        taking = TAKES_DISK & self.codes
        return self._evidence.luns.on_node(node, ids, lambda codes: not taking.isdisjoint(codes))

    def _guests_without_disk(self) -> GuestsByNode:
        # The users of a map keep their disk if only the path device of another guest is down.
        dead_maps = _places_of(item for item in self.findings if _takes_disk(item) and item.code != DIRECT_PATH_DOWN)
        guests = {}
        for node, wwids in sorted(self.places_without_disk.items()):
            rows = self._rows_without_disk(node, dead_maps.get(node, ()))
            guests[node] = guests_json([row.nodes[node] for row in rows if node in row.nodes], self._disks(node, wwids))
        return guests

    def _nodes_with_fewer_paths(self) -> set[str]:
        nodes = {node for item in self.findings if item.code in _TAKES_PATH for node in item.nodes}
        has_down_paths = self.outage is not None and not self.outage.sick
        return nodes.union(self._harmed) if has_down_paths else nodes

    @cached_property
    def _last_errors(self) -> list[Finding]:
        """The errors that the nodes had before they stopped reporting, if that is the problem."""
        if self.outage is not None or self.code not in NOT_REPORTING:
            return []
        return [item for node in self.nodes for item in last_errors(self._selected, node, self._evidence.last_findings)]

    def _affects(self) -> list[ImpactJson]:
        evidence, affects = self._evidence, []
        for node, names in sorted(self.places.items()):
            rows = self._harmed_rows(node)
            if rows or not all(name in evidence.rows[NVME_SUBSYSTEM] for name in names):  # an empty subsystem has no guests
                affects.append(impact_on_node(node, rows, evidence.storages_on, self._disks(node, names)))
        return affects

    @property
    def _harmed(self) -> Mapping[str, frozenset[str]]:
        """The places of a cause. A cause that names LUNs has only those of its findings, because another problem may have the rest."""
        return self.outage.harmed if self.outage is not None and (self.outage.parts or not self.findings) else {}

    @cached_property
    def _without_access(self) -> list[Finding]:
        return sorted((item for item in self.findings if item.code in NO_ACCESS), key=lead_order)

    @cached_property
    def _about_paths(self) -> list[Finding]:
        """The findings that follow from lost paths, unless a cause counts the paths."""
        if self.outage is not None:
            return self._without_access
        return [item for item in self.findings if item.code in FOLLOWS_PATH_LOSS or item.code in NO_ACCESS]

    @cached_property
    def _lead(self) -> Finding:
        first, *others = self._grouped(self.group.leads)
        return first._replace(message=f"{first.message} (and {len(others)} similar)") if others else first

    def _grouped(self, findings: Iterable[Finding]) -> list[Finding]:
        evidence = self._evidence
        if self.group.general:
            return [self._with_id(item._replace(message=with_section(item.message, item.key, item.option))) for item in findings]
        grouped = group_findings(findings, evidence.name_of, evidence.aliases, evidence.node_count)
        return [self._with_id(item) for item in with_path_labels(grouped, evidence.label_paths)]

    def _with_id(self, item: Finding) -> Finding:
        if not needs_problem_id(item.hint):
            return item
        return item._replace(hint=with_problem_ids(item.hint, [self.id] if self.may_accept(item.code) else []))

    def _lead_sentence(self) -> str:
        """Return the lead's message. If a LUN has paths with different faults, the message has all of them."""
        faults = (item.message for item in self.group.symptoms if item.code in NAMES_PATH_FAULT and self.code in NAMES_PATH_FAULT)
        others = [self._evidence.label_paths(message) for message in list(dict.fromkeys(faults))[:_MAX_LISTED]]
        return "; ".join([self._lead.message.removesuffix("."), *others]) + "."

    def _last_report_sentence(self) -> str:
        if not self._last_errors:
            return ""
        first, *others = self._grouped(self._last_errors)
        more = f" (and {amount(len(others), 'other error')})" if others else ""
        return f"Last reported: {first.message}{more}."

    def _dead_lun_sentence(self, outage: Outage) -> str:
        places, evidence = _places_of(self._without_access), self._evidence
        names = sorted({evidence.name_of(name) for listed in places.values() for name in listed})
        nodes = list_nodes(sorted(places), evidence.node_count, _MAX_LISTED)
        if outage.subsystems:  # the findings are about a subsystem whose other namespaces work, and name the dead ones
            return f"{self._grouped(self._without_access)[0].message}."
        if len(names) == 1:
            return f"LUN {names[0]} has no path on {nodes}."
        is_everywhere = all(len(listed) == len(names) for listed in places.values())
        return f"LUNs {abbreviate_list(names, _MAX_LISTED)} have no path on {'' if is_everywhere else 'one or more of '}{nodes}."

    def _paths_sentence(self) -> str:
        """Return the number of paths that are left. A recovering cell has its former problems, but its current paths."""
        affected = list(self._cells(self._about_paths))
        cells = [cell for cell in affected if RECOVERING not in cell.reasons]
        if affected and not cells:
            return "Paths have just returned, and the next poll has yet to confirm that."
        if not cells or self.code in NO_ACCESS:
            return ""
        counts = {(paths["usable"], max(paths["expected"] or 0, paths["visible"])) for paths in map(path_counts, cells)}
        usable, total = min(counts)
        worst = "At worst, " if len(counts) > 1 else ""
        if any(is_last_path(cell.state, path_counts(cell)["usable"]) for cell in cells) and usable == 1:
            text = f"{worst}{LAST_PATH_LABEL} (1 of {total})."
        elif usable == 0 and self._without_access:
            text = f"{worst}no path is left."
        elif 0 < usable < total:
            text = f"{worst}{usable} of {amount(total, 'path')} are left."
        else:
            return ""
        return text[:1].upper() + text[1:]

    def _named_paths(self) -> Iterator[str]:
        """Yield the failed, blocked and lost paths of a problem that concerns one working LUN on one node."""
        places = {(name, node) for item in self._about_paths for name in item.ids for node in item.nodes} if len(self.nodes) == 1 else ()
        if len(places) != 1 or self._without_access:
            return
        [(name, node)] = places
        for row in filter(None, (self._evidence.rows[kind].get(name) for kind in KINDS_WITH_PATHS)):
            cell = row.nodes[node].cell if node in row.nodes else None
            detail = cell.read(MapDetail) if cell is not None else MapDetail()
            listed = {"Failed": detail.path_ids(PathClass.FAILED), "Blocked": detail.blocked_paths, "Lost": detail.missing_paths}
            for title, paths in listed.items():
                if paths:
                    yield f"{title}: {self._evidence.label_paths(abbreviate_list(paths, 2))}."

    def _io_sentence(self) -> str:
        waits = not HANGS_IO.isdisjoint(self.codes)
        fails = any(map(io_fails, self._cells([item for item in self._without_access if item.code in STOPS_IO])))
        if waits and fails:
            return "Some I/O is waiting, and some fails."
        return "I/O is waiting." if waits and self.code not in HANGS_IO else "I/O fails." if fails else ""

    def _cells(self, findings: Iterable[Finding]) -> Iterator[EffectiveCell]:
        """Yield the cells that these findings are about. Rows with the same layout contribute one cell for each node."""
        seen = set()
        for item in findings:
            for row in (row for kind in KINDS_WITH_PATHS for name in item.ids if (row := self._evidence.rows[kind].get(name))):
                layout = layout_of(row)
                if (layout, item.nodes) not in seen:
                    seen.add((layout, item.nodes))
                    yield from (layout.cells[node] for node in item.nodes if node in layout.cells)

    def _disks(self, node: str, wwids: Sequence[str]) -> list[DirectDisk]:
        """Return the devices that are in use without a map, if the problem concerns them."""
        evidence = self._evidence
        errors = (error for error in evidence.san_errors if error.node == node and error.template.code in self.codes)
        disks = [disk for error in errors for disk in error.disks if (disk.wwid or disk.dev) in wwids]
        if evidence.direct and self.outage is None and FOLLOWS_PATH_LOSS.isdisjoint(self.codes):
            disks += [disk for wwid in wwids for disk in evidence.direct.get((wwid, node), ())]
        return disks


def _harms_storage(item: Finding) -> bool:
    return item.about is Subject.STORAGE and item.code != LVM_BLOCKED


def _takes_disk(item: Finding) -> bool:
    return item.code in TAKES_DISK and item.about in (Subject.LUN, Subject.SUBSYSTEM)


def _places_of(findings: Iterable[Finding]) -> Places:
    places: dict[str, dict[str, None]] = defaultdict(dict)
    for item in findings:
        for node in item.nodes:
            places[node] |= dict.fromkeys(item.ids)
    return {node: sorted(names) for node, names in places.items()}
