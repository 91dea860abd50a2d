"""The thin pools and snapshots that the nodes had active at their last reports, by the LUNs of their volume groups."""

import asyncio
import time
from collections.abc import Collection, Iterator

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import read_facts
from apply.cells.multipath_map import MapDetail
from apply.health.nvme.luns import disk_cells
from apply.volumes.activation.exclusive import ByLun, ExclusiveVolume, Kind, describe, elsewhere, prevention
from apply.volumes.names.model import Blocker
from store.health.cells import AUDIT_FACTS, CellView

FIRST_REPORTS_SECONDS = 10.0
"""How long after its start an agent waits for its peers' reports, because a change can arrive before them."""
_CHECK_SECONDS = 0.1
_VOLUME_UUID = slice(len("LVM-") + 32, len("LVM-") + 64)
"""The place of the volume's UUID in that of its device, after the group's."""
_EXCLUSIVE_FIELDS = ("pools", "snapshots", "omitted_pools", "omitted_snapshots")


def exclusive_volumes(cells: ReportedCells) -> ByLun:
    """Return the volumes of all nodes. A silent node may still have them."""
    by_lun: dict[str, list[ExclusiveVolume]] = {}
    for node in cells.node_names():
        for volume, wwids in _of_node(cells, node):
            for wwid in wwids:
                by_lun.setdefault(wwid, []).append(volume)
    return by_lun


def arrival_risks(cells: ReportedCells, nodes: Collection[str]) -> Iterator[Blocker]:
    """Yield what LVM may activate on each of these nodes if a LUN appears there."""
    volumes = exclusive_volumes(cells)
    for node in sorted(nodes) if volumes else ():
        seen = {lun.wwid for lun in cells.visible_luns(node)}
        seen.update(wwid for wwid, cell in cells.maps(node).cells.items() if cell.state not in ("missing", "failed"))
        seen.update(cells.namespaces(node))
        if held := {volume for wwid, of_lun in elsewhere(volumes, node).items() if wwid not in seen for volume in of_lun}:
            yield Blocker(f"if its LUN appears on {node}, LVM may activate {describe(held)}, which loses data", prevention(node, held))


def subsystem_volumes(cells: ReportedCells, nqn: str, node: str, present: Collection[str]) -> set[ExclusiveVolume]:
    """Return the other nodes' volumes on those namespaces of a subsystem that are not `present` on a node yet."""
    volumes = elsewhere(exclusive_volumes(cells), node)
    wwids: set[str] = set()
    for peer in cells.node_names() if volumes else ():
        if (subsystem := cells.subsystems(peer).get(nqn)) is not None:
            wwids.update(disk_cells(subsystem))
    return {volume for wwid in wwids.difference(present) for volume in volumes.get(wwid, ())}


class PeerVolumes:
    """The exclusive volumes that this node must not activate. `patience` is the time after its start in which it awaits reports.

    A peer that is booting is about to activate its volumes again, so those of the previous reading still count.
    """

    def __init__(self, view: ClusterView, patience: float = FIRST_REPORTS_SECONDS) -> None:
        self._view = view
        self._deadline = time.monotonic() + patience
        self._by_lun: ByLun = {}
        self._by_subsystem: dict[str, set[ExclusiveVolume]] = {}

    def read(self) -> ByLun:
        """Return the volumes by WWID."""
        volumes = elsewhere(exclusive_volumes(self._view), self._view.own_name)
        for wwid, earlier in self._by_lun.items():
            if returning := self._of_booting_peers(earlier).difference(volumes.get(wwid, ())):
                volumes.setdefault(wwid, []).extend(sorted(returning))
        self._by_lun = volumes
        return volumes

    def of_subsystem(self, nqn: str, present: Collection[str]) -> set[ExclusiveVolume]:
        """Return the `subsystem_volumes` for this node."""
        returning = self._of_booting_peers(self._by_subsystem.get(nqn, ()))
        self._by_subsystem[nqn] = subsystem_volumes(self._view, nqn, self._view.own_name, present) | returning
        return self._by_subsystem[nqn]

    def _of_booting_peers(self, volumes: Collection[ExclusiveVolume]) -> set[ExclusiveVolume]:
        return {volume for volume in volumes if self._view.node_facts(volume.node).booting}

    async def await_reports(self) -> None:
        """Wait until every peer has reported its volumes, or the patience has ended."""
        while time.monotonic() < self._deadline and self._lacks_report():  # noqa: ASYNC110
            await asyncio.sleep(_CHECK_SECONDS)

    def _lacks_report(self) -> bool:
        view = self._view
        peers = view.config.members - {view.own_name}
        return any(view.cell(node, AUDIT_FACTS, CurrentMountFacts.SUBJECT) is None for node in peers)


def _of_node(cells: ReportedCells, node: str) -> Iterator[tuple[ExclusiveVolume, set[str]]]:
    """Yield each volume of a node with the LUNs of its group. An event of any of them activates the whole group."""
    cell = cells.cell(node, AUDIT_FACTS, CurrentMountFacts.SUBJECT)
    plain = cell.detail.get("facts") if cell is not None else None
    # Most nodes have none, and their mounts need not be decoded for each write.
    if not isinstance(plain, dict) or not any(map(plain.get, _EXCLUSIVE_FIELDS)):
        return
    facts = read_facts(cell, CurrentMountFacts).facts or CurrentMountFacts()
    luns = _luns_by_group(cells, node)
    for kind, items in ((Kind.POOL, facts.pools), (Kind.SNAPSHOT, facts.snapshots)):
        for item in items or ():
            uuid = next((place[_VOLUME_UUID] for _, place in item.volumes), "")
            volume = ExclusiveVolume(node, kind, item.target, uuid)
            yield volume, {wwid for wwid, _ in item.volumes}.union(luns.get(volume.group, ()))
    if facts.omitted_pools or facts.omitted_snapshots:
        yield from ((ExclusiveVolume(node, Kind.UNLISTED, group), wwids) for group, wwids in luns.items())


def _luns_by_group(cells: ReportedCells, node: str) -> dict[str, set[str]]:
    """Return the LUNs of each volume group that a node has found on its maps and namespaces."""
    luns: dict[str, set[str]] = {}
    disks: list[tuple[str, CellView]] = [*cells.maps(node).cells.items(), *cells.namespaces(node).items()]
    for wwid, cell in disks:
        for use in cell.read(MapDetail).used_by or ():
            if use.startswith("pv:"):
                luns.setdefault(use.removeprefix("pv:"), set()).add(wwid)
    return luns
