"""The guests, storages and disks that one problem affects. This module does no I/O."""

from collections.abc import Iterable, Sequence

from agent.cluster.diagnosis.grouped.extent import ProblemExtent, places_of, takes_disk
from agent.cluster.diagnosis.grouped.harm import GuestsByNode, HarmedGuests
from agent.cluster.diagnosis.grouped.last_report import last_guests
from agent.cluster.diagnosis.impact.collect import guests_json, impact_on_node
from agent.cluster.diagnosis.impact.dead_disks import TAKES_DISK
from agent.responses.cells import GuestsJson, ImpactJson
from agent.responses.problems import ProblemImpactJson
from apply.cells.direct_disks import DirectDisk
from apply.cells.guests import GuestType
from store.codes.finding import Finding, Subject
from store.codes.maps import ANA_INACCESSIBLE, DIRECT_PATH_DOWN, PATH_SIZE_MISMATCH
from store.codes.storages import LVM_BLOCKED
from store.codes.table import FOLLOWS_PATH_LOSS
from store.health.cells import NVME_SUBSYSTEM
from store.health.matrix import Row

_TAKES_PATH = FOLLOWS_PATH_LOSS | {ANA_INACCESSIBLE, PATH_SIZE_MISMATCH}


def problem_impact(problem: ProblemExtent) -> ProblemImpactJson:
    """Return the guests and the storages on the problem's LUNs. The guests without a disk come first."""
    affects = _affects(problem)
    reports = _named_guests(problem) or {impact["node"]: impact["guests"] for impact in affects}
    guests = HarmedGuests()
    guests.add("no-disk", _guests_without_disk(problem))
    guests.add("fewer-paths", reports, _nodes_with_fewer_paths(problem))
    guests.add("other", reports)
    luns, errors = problem.evidence.luns, problem.last_errors
    guests.add("unknown", {node: last_guests(luns, problem.selected, node, errors) for node in problem.silent_nodes})
    storages = [storage for impact in affects for storage in impact["storages"]]
    storages += [name for item in problem.group.symptoms if _harms_storage(item) for name in item.ids]
    return {
        "guests": guests.listed,
        "more_guests": guests.omitted,
        "guests_unknown": [node for node, report in reports.items() if report is None or not report["complete"]],
        "storages": list(dict.fromkeys(storages)),
        "guests_without_disk": guests.count("no-disk"),
        "guests_with_fewer_paths": guests.count("fewer-paths"),
        "nodes_without_disk": sorted(problem.places_without_disk),
    }


def _named_guests(problem: ProblemExtent) -> GuestsByNode:
    """Return the guests of a problem that is only about guests. The other guests on their LUNs are not affected."""
    if problem.outage is not None or not all(item.guests for item in problem.findings):
        return {}
    reports: dict[str, GuestsJson] = {}
    for node, name in sorted({guest for item in problem.findings for guest in item.guests if guest[0] in item.nodes}):
        report = reports.setdefault(node, {"running": [], "omitted": 0, "complete": True})
        report["running"].append({"type": GuestType.LIBVIRT.value, "id": None, "name": name})
    return reports


def harmed_disks(problem: ProblemExtent, node: str) -> set[str]:
    """Return the `places` of a node, and the harmed namespaces of the subsystems among them."""
    return {*problem.places[node], *(row.id for row in _harmed_rows(problem, node))}


def lost_disks(problem: ProblemExtent, node: str) -> set[str]:
    """Return the same for `places_without_disk`."""
    names = problem.places_without_disk[node]
    return {*names, *(row.id for row in _rows_without_disk(problem, node, names))}


def _harmed_rows(problem: ProblemExtent, node: str) -> list[Row]:
    """Return the rows of the LUNs and namespaces. A failed part also harms the working namespaces that no finding mentions."""
    own = {item.code for item in problem.findings if item.about is Subject.SUBSYSTEM and node in item.nodes}
    other_parts = (outage for outage in problem.evidence.outages.causes if problem.outage is None or outage.id != problem.outage.id)
    if own & TAKES_DISK and any(not outage.harmed.get(node, frozenset()).isdisjoint(problem.places[node]) for outage in other_parts):
        own &= TAKES_DISK  # a subsystem's findings stay together, but its working namespaces belong to that part's problem

    def is_harmed(codes: set[str]) -> bool:
        return not own.isdisjoint(codes) or (node in problem.harmed and TAKES_DISK.isdisjoint(codes))

    return problem.evidence.luns.on_node(node, problem.places[node], is_harmed)


def _rows_without_disk(problem: ProblemExtent, node: str, ids: Iterable[str]) -> list[Row]:
    taking = TAKES_DISK & problem.codes
    return problem.evidence.luns.on_node(node, ids, lambda codes: not taking.isdisjoint(codes))


def _guests_without_disk(problem: ProblemExtent) -> GuestsByNode:
    # The users of a map keep their disk if only the path device of another guest is down.
    dead_maps = places_of(item for item in problem.findings if takes_disk(item) and item.code != DIRECT_PATH_DOWN)
    guests = {}
    for node, wwids in sorted(problem.places_without_disk.items()):
        rows = _rows_without_disk(problem, node, dead_maps.get(node, ()))
        guests[node] = guests_json([row.nodes[node] for row in rows if node in row.nodes], _disks(problem, node, wwids))
    return guests


def _nodes_with_fewer_paths(problem: ProblemExtent) -> set[str]:
    nodes = {node for item in problem.findings if item.code in _TAKES_PATH for node in item.nodes}
    has_down_paths = problem.outage is not None and not problem.outage.sick
    return nodes.union(problem.harmed) if has_down_paths else nodes


def _affects(problem: ProblemExtent) -> list[ImpactJson]:
    evidence, affects = problem.evidence, []
    for node, names in sorted(problem.places.items()):
        rows = _harmed_rows(problem, node)
        if rows or not all(name in evidence.rows[NVME_SUBSYSTEM] for name in names):  # an empty subsystem has no guests
            affects.append(impact_on_node(node, rows, evidence.storages_on, _disks(problem, node, names)))
    return affects


def _disks(problem: ProblemExtent, node: str, wwids: Sequence[str]) -> list[DirectDisk]:
    """Return the devices that are in use without a map, if the problem concerns them, and its last reported disks."""
    evidence = problem.evidence
    errors = (error for error in evidence.san_errors if error.node == node and error.template.code in problem.codes)
    disks = [disk for error in errors for disk in error.disks if (disk.wwid or disk.dev) in wwids]
    for last in evidence.last_stranded.get(node, ()):  # no current cell has their guests
        if (last.subsystem or last.lun) in wwids and not problem.codes.isdisjoint(last.codes):
            disks.append(DirectDisk(last.lun, guests=last.guests))
    if evidence.direct and problem.outage is None and FOLLOWS_PATH_LOSS.isdisjoint(problem.codes):
        disks += [disk for wwid in wwids for disk in evidence.direct.get((wwid, node), ())]
    return disks


def _harms_storage(item: Finding) -> bool:
    return item.about is Subject.STORAGE and item.code != LVM_BLOCKED
