"""The facts about each node that the reports on guests need. They are read once per request, and shared by all guests."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass

from agent.cluster.san.paths import SanNode
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.guests import luns_with_unlisted_guests
from agent.reports.san.stop_evidence import report_doubts
from apply.cells.situations import MapCell, cells_with_use, split_cell
from apply.volumes.usage import MAX_USES
from store.errors import abbreviate_list
from store.health.matrix import CellState

_Disks = list[tuple[str, Sequence[str]]]
"""The WWID and the uses of each disk."""


@dataclass(frozen=True)
class GuestHost:
    """One node as a host of guests."""

    monitor_only: bool
    doubts: Sequence[str]
    """Why the node's report may be out of date or lack LUNs, as sentences."""
    unlisted: Set[str]
    """The LUNs that any guest may use without being listed. The host's internal disks are not LUNs."""
    groups_by_lun: Mapping[str, Set[str]]
    luns_by_group: Mapping[str, Set[str]]
    truncated_uses: Set[str]
    """The LUNs with so many users that their volume group may be missing from the report."""

    def group_members(self, luns: Collection[str]) -> set[str]:
        """Return all LUNs of the volume groups that are on these LUNs."""
        groups = {group for wwid in luns for group in self.groups_by_lun.get(wwid, ())}
        return set().union(*(self.luns_by_group[group] for group in groups))


def guest_hosts(view: ClusterView, luns: Set[str] | None = None) -> dict[str, GuestHost]:
    """Return the facts about all nodes. With `luns`, they describe only the volume groups on those, and the uses of their members."""
    return {name: _guest_host(view, node, luns) for name, node in view.san().nodes.items()}


def _maps_around(maps: Mapping[str, MapCell], luns: Set[str], other_disks: _Disks) -> list[MapCell]:
    """Return the maps of these LUNs, and those that share a volume group with one of them."""
    own = [maps[wwid] for wwid in luns if wwid in maps]
    uses = {use for cell in own for use in cell.inventory.uses()}
    uses.update(use for wwid, listed in other_disks if wwid in luns for use in listed)
    return own + [cell for use in uses if use.partition(":")[0] == "pv" for cell in cells_with_use(maps.values(), use)]


def _guest_host(view: ClusterView, node: SanNode, luns: Set[str] | None) -> GuestHost:
    disks: _Disks = [(wwid, split_cell(cell).inventory.uses()) for wwid, cell in view.namespaces(node.name).items()]
    disks += [(disk.wwid or disk.dev, disk.used_by) for disk in view.direct_disks(node.name).disks]
    maps = view.maps(node.name).cells
    disks += [(cell.id, cell.inventory.uses()) for cell in (maps.values() if luns is None else _maps_around(maps, luns, disks))]
    groups_by_lun, luns_by_group = defaultdict(set), defaultdict(set)
    for wwid, uses in disks:
        for use in uses:
            kind, _, group = use.partition(":")
            if kind == "pv":
                groups_by_lun[wwid].add(group)
                luns_by_group[group].add(wwid)
    internal = {lun.wwid for lun in node.ports.local_luns or () if lun.internal}
    return GuestHost(
        monitor_only=bool(view.node_facts(node.name).monitor_only),
        doubts=[f"{node.name} {clause}" for clause in _doubts(view, node)],
        unlisted=luns_with_unlisted_guests(view, node.name) - internal,
        groups_by_lun=groups_by_lun,
        luns_by_group=luns_by_group,
        truncated_uses={wwid for wwid, uses in disks if len(uses) >= MAX_USES},
    )


def _doubts(view: ClusterView, node: SanNode) -> Iterator[str]:
    if not node.fresh:
        yield "has no current report"
        return
    yield from node.gaps
    if not node.gaps and any(situation.fields.state == CellState.UNKNOWN for situation in view.maps(node.name).groups):
        yield "does not know the state of all its maps"
    yield from (doubt.why for doubt in report_doubts(view, node.name))
    if pathless := [storage.name for storage in view.direct_disks(node.name).pathless]:
        yield f"cannot see the LUNs of storage {abbreviate_list(pathless, 3)}, to which guests connect themselves"
