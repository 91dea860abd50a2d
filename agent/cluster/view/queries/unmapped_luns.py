"""The LUNs that nodes have without a map, joined from the polls, the slower examination of each node and the configuration."""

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


class Sighting(NamedTuple):
    """A LUN without a map on one node. `group` has no `luns`, and is None if the node has not examined the LUN."""

    disk: UnmappedDisk
    paths: int
    group: UnmappedGroup | None = None


def sightings_on(cells: ReportedCells, node: str) -> dict[str, Sighting]:
    """Return the SAN LUNs to which a node has paths and no map, by WWID."""
    maps, sightings = cells.maps(node), {}
    for lun in cells.visible_luns(node):
        if not lun.local:
            sightings[lun.wwid] = Sighting(UnmappedDisk(lun.wwid, tuple((lun.devs or "").split()), lun.size_bytes or 0), lun.paths)
    for situation, wwids in maps.groups.items():
        if situation.fields.state == "missing" and (paths := situation.detail.paths["visible"]):
            sightings |= {wwid: Sighting(UnmappedDisk(wwid), paths) for wwid in wwids}
    facts, error = read_facts(cells.cell(node, AUDIT_FACTS, UnmappedFacts.SUBJECT), UnmappedFacts)
    if facts is None or facts.omitted:  # older versions report only which LUNs have several paths
        older = read_facts(cells.cell(node, AUDIT_FACTS, FailoverFacts.SUBJECT), FailoverFacts).facts or FailoverFacts()
        for wwid in older.unmapped:
            if wwid not in sightings or sightings[wwid].paths < 2:
                sightings[wwid] = Sighting(UnmappedDisk(wwid), 2)
    for group in facts.groups if facts is not None else ():
        shared = replace(group, luns=(), unknown=group.unknown or error)
        sightings |= {disk.wwid: Sighting(disk, len(disk.devs), shared) for disk in group.luns}
    # The scan for users runs more often than the examination.
    for used in cells.direct_disks(node).disks if sightings else ():
        sighting = sightings.get(used.wwid)
        if sighting is not None and sighting.group is not None and not sighting.group.users:
            users = (f"{used.dev}: {', '.join(used.used_by)}",)
            sightings[used.wwid] = sighting._replace(group=replace(sighting.group, users=users))
    return {wwid: sighting for wwid, sighting in sightings.items() if wwid not in maps.cells or maps.cells[wwid].state == "missing"}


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
        retired = {wwid for node in self.by_node for wwid in retired_luns_on(self._cells, node)}
        for sightings in self.by_node.values():
            retired.update(wwid for wwid, seen in sightings.items() if seen.group is not None and seen.group.is_retired)
        return retired.union(_retired_by_tasks(self._config) if self._config is not None else ())

    def sightings(self, wwid: str) -> list[Sighting]:
        """Return what the nodes that lack a LUN's map see of it."""
        return [sightings[wwid] for sightings in self.by_node.values() if wwid in sightings]

    def path_counts(self, node: str) -> dict[str, int]:
        """Return the number of paths of each LUN without a map on a node, except for the retired LUNs."""
        retired_here = retired_luns_on(self._cells, node)
        sightings = self.by_node.get(node, {}).items()
        return {wwid: seen.paths for wwid, seen in sightings if wwid not in retired_here and self.entry(wwid) is not Entry.RETIRED}

    def with_device(self, node: str, dev: str) -> str:
        """Return the WWID of the LUN that had this path device on a node, or an empty string. That may be too old for a write."""
        return next((wwid for wwid, sighting in self.by_node.get(node, {}).items() if dev in sighting.disk.devs), "")

    def lun(self, wwid: str, node: str) -> UnmappedLun:
        """Return the inputs of the explanation for a LUN on a node."""
        own = self.by_node[node].get(wwid, Sighting(UnmappedDisk(wwid), 0))
        managed: dict[str, UnmappedGroup | None] = {}
        for name in self._managed if node in self._managed else ():
            if (sighting := self.by_node[name].get(wwid)) is not None:
                group = sighting.group
                managed[name] = replace(group, unknown="its report is not current") if group and name in self._stale else group
        return UnmappedLun(wwid, own.group, own.disk.devs, self.entry(wwid), managed)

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
    if config is not None:
        return not cells.node_facts(node).monitor_only
    facts = read_facts(cells.cell(node, AUDIT_FACTS, UnmappedFacts.SUBJECT), UnmappedFacts).facts
    return facts is not None and facts.has_managed_files


def _retired_by_tasks(config: ConfigView) -> set[str]:
    tasks = (entry.task for entry in config.tasks.values() if entry.task is not None)
    return {task.wwid for task in tasks if task.operation.retires and not task.cancelled}
