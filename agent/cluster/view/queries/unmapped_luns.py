"""The LUNs that nodes have without a map.

Four reports of a node describe such LUNs. They are read in this order, and a later one replaces what an earlier one says of a LUN:

1. The health poll lists the visible LUNs with their devices, and the configured LUNs whose map is missing with their number of paths.
2. The audit's facts on failover list the unmapped LUNs that have several paths.
3. The examination, which runs less often than the poll, says what prevents each map and who uses the paths.
4. The scan for users runs more often than the examination, and adds the users that the examination has not seen yet.

Only the poll is always current, so it alone decides whether a LUN has a map by now.
"""

from collections.abc import Collection
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from agent.cluster.diagnosis.no_map import Entry, UnmappedLun
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.queries.retired_luns import retired_luns_on
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.facts import read_facts
from apply.cells.audit.failover import FailoverFacts
from apply.cells.unmapped import UnmappedDisk, UnmappedFacts, UnmappedGroup
from store.health.cells import AUDIT_FACTS

_SEVERAL_PATHS = 2


class Sighting(NamedTuple):
    """A LUN without a map on one node. `group` has no `luns`, and is None if the node has not examined the LUN."""

    disk: UnmappedDisk
    paths: int
    group: UnmappedGroup | None = None


def sightings_on(cells: ReportedCells, node: str) -> dict[str, Sighting]:
    """Return the SAN LUNs to which a node has paths and no map, by WWID."""
    sightings = _polled_sightings(cells, node)
    examination, error = read_facts(cells.cell(node, AUDIT_FACTS, UnmappedFacts.SUBJECT), UnmappedFacts)
    if examination is None or examination.omitted:
        _add_luns_with_several_paths(sightings, cells, node)
    if examination is not None:
        _add_examined_luns(sightings, examination, error)
    if sightings:
        _add_recent_users(sightings, cells, node)

    map_cells = cells.maps(node).cells
    unmapped = {}
    for wwid, sighting in sightings.items():
        has_map = wwid in map_cells and map_cells[wwid].state != "missing"
        if not has_map:
            unmapped[wwid] = sighting
    return unmapped


def _polled_sightings(cells: ReportedCells, node: str) -> dict[str, Sighting]:
    sightings = {}
    for lun in cells.visible_luns(node):
        if lun.local:
            continue
        devs = tuple((lun.devs or "").split())
        sightings[lun.wwid] = Sighting(UnmappedDisk(lun.wwid, devs, lun.size_bytes or 0), lun.paths)
    for situation, wwids in cells.maps(node).groups.items():
        if situation.fields.state != "missing":
            continue
        visible_paths = situation.detail.paths["visible"]
        if not visible_paths:
            continue
        for wwid in wwids:
            sightings[wwid] = Sighting(UnmappedDisk(wwid), visible_paths)
    return sightings


def _add_luns_with_several_paths(sightings: dict[str, Sighting], cells: ReportedCells, node: str) -> None:
    """Add the LUNs from the facts on failover. These do not give the number of paths, so assume the lowest."""
    failover = read_facts(cells.cell(node, AUDIT_FACTS, FailoverFacts.SUBJECT), FailoverFacts).facts
    if failover is None:
        return
    for wwid in failover.unmapped:
        if wwid not in sightings or sightings[wwid].paths < _SEVERAL_PATHS:
            sightings[wwid] = Sighting(UnmappedDisk(wwid), _SEVERAL_PATHS)


def _add_examined_luns(sightings: dict[str, Sighting], examination: UnmappedFacts, error: str) -> None:
    """Add the examined LUNs. If the examination has reported an `error`, each of them may have further users."""
    for group in examination.groups:
        without_luns = replace(group, luns=(), unknown=group.unknown or error)
        for disk in group.luns:
            sightings[disk.wwid] = Sighting(disk, len(disk.devs), without_luns)


def _add_recent_users(sightings: dict[str, Sighting], cells: ReportedCells, node: str) -> None:
    """Add the users of the LUNs that the examination has found unused."""
    for disk in cells.direct_disks(node).disks:
        sighting = sightings.get(disk.wwid)
        if sighting is None or sighting.group is None or sighting.group.users:
            continue
        user = f"{disk.dev}: {', '.join(disk.used_by)}"
        sightings[disk.wwid] = sighting._replace(group=replace(sighting.group, users=(user,)))


class UnmappedLuns:
    """A snapshot for all nodes. `config` is None without a cluster, and the `stale` nodes have no current report."""

    def __init__(self, cells: ReportedCells, config: ConfigView | None, stale: Collection[str] = ()) -> None:
        self.by_node = {node: sightings_on(cells, node) for node in cells.node_names()}
        self._config = config
        self._stale = stale
        self._managed = [node for node in self.by_node if _is_managed(cells, config, node)]
        self._cells = cells

    @cached_property
    def _retired(self) -> set[str]:
        """The WWIDs that any node or any task calls retired."""
        retired: set[str] = set()
        for node, sightings in self.by_node.items():
            retired.update(retired_luns_on(self._cells, node))
            for wwid, sighting in sightings.items():
                if sighting.group is not None and sighting.group.is_retired:
                    retired.add(wwid)
        if self._config is not None:
            retired.update(_retired_by_tasks(self._config))
        return retired

    def sightings(self, wwid: str) -> list[Sighting]:
        """Return what the nodes that lack a LUN's map see of it."""
        return [sightings[wwid] for sightings in self.by_node.values() if wwid in sightings]

    def path_counts(self, node: str) -> dict[str, int]:
        """Return the number of paths of each LUN without a map on a node, except for the retired LUNs."""
        retired_here = retired_luns_on(self._cells, node)
        counts = {}
        for wwid, sighting in self.by_node.get(node, {}).items():
            is_retired = wwid in retired_here or self.entry(wwid) is Entry.RETIRED
            if not is_retired:
                counts[wwid] = sighting.paths
        return counts

    def with_device(self, node: str, dev: str) -> str:
        """Return the WWID of the LUN that had this path device on a node, or an empty string. That may be too old for a write."""
        for wwid, sighting in self.by_node.get(node, {}).items():
            if dev in sighting.disk.devs:
                return wwid
        return ""

    def lun(self, wwid: str, node: str) -> UnmappedLun:
        """Return the inputs of the explanation for a LUN on a node."""
        own = self.by_node[node].get(wwid, Sighting(UnmappedDisk(wwid), 0))
        # On a managed node the step changes the configuration, which acts on every other managed node too.
        managed = self._groups_on_managed_nodes(wwid) if node in self._managed else {}
        return UnmappedLun(wwid, own.group, own.disk.devs, self.entry(wwid), managed)

    def _groups_on_managed_nodes(self, wwid: str) -> dict[str, UnmappedGroup | None]:
        """Return what each managed node that lacks a LUN's map has found, or None for a node that has not examined the LUN."""
        groups: dict[str, UnmappedGroup | None] = {}
        for node in self._managed:
            sighting = self.by_node[node].get(wwid)
            if sighting is None:
                continue
            group = sighting.group
            if group is not None and node in self._stale:
                group = replace(group, unknown="its report is not current")
            groups[node] = group
        return groups

    def entry(self, wwid: str) -> Entry:
        """Return what the configuration says about a LUN. Adding a retired LUN again ends its retirement."""
        config = self._config
        lun = config.monitored.luns.get(wwid) if config is not None else None
        if lun is None:
            return Entry.RETIRED if wwid in self._retired else Entry.NONE
        if not lun.configured:
            return Entry.PROXMOX
        return Entry.ENABLED if lun.enabled else Entry.DISABLED


def _is_managed(cells: ReportedCells, config: ConfigView | None, node: str) -> bool:
    """Return whether Pathmesh writes a node's files. Without a cluster, only the files themselves show that."""
    if config is not None:
        return not cells.node_facts(node).monitor_only
    facts = read_facts(cells.cell(node, AUDIT_FACTS, UnmappedFacts.SUBJECT), UnmappedFacts).facts
    return facts is not None and facts.has_managed_files


def _retired_by_tasks(config: ConfigView) -> set[str]:
    retired = set()
    for entry in config.tasks.values():
        task = entry.task
        if task is not None and task.operation.retires and not task.cancelled:
            retired.add(task.wwid)
    return retired
