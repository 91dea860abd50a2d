"""What the other nodes' reports show about the disks of their guests. This module does no I/O.

A plugin's volume ID names no device, so only the node on which a guest runs can see which LUN is its disk.
"""

from collections.abc import Collection

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.boot import BootLunFacts
from apply.cells.audit.facts import read_facts
from apply.cells.multipath_map import MapDetail
from apply.volumes.inventory.model import Process
from store.health.cells import AUDIT_FACTS, CellView


def luns_of_guests(cells: ReportedCells, own_name: str, luns: Collection[str]) -> frozenset[str]:
    """Return those of the LUNs that a virtual machine on another node had open at its last report."""
    found = set()
    for node in cells.node_names() if luns else ():
        if node == own_name:
            continue
        reported: dict[str, CellView] = {**cells.namespaces(node), **cells.maps(node).cells}
        for lun in reported.keys() & luns:
            uses = reported[lun].read(MapDetail).used_by or ()
            if any(_is_guest(use) for use in uses):
                found.add(lun)
    return frozenset(found)


def _is_guest(use: str) -> bool:
    kind, _, program = use.partition(":")
    return kind == "open" and Process(0, program.partition(" ")[0]).runs_guest


class PeerGroups:
    """A cache of the groups that the other nodes have found inside the disks of their own guests."""

    def __init__(self) -> None:
        self._cells: list[CellView | None] = []
        self._uuids: frozenset[str] = frozenset()

    def read(self, cells: ReportedCells, own_name: str) -> frozenset[str]:
        """Return the UUIDs of these groups. One that a node has only from its peers is left out, or it would never be forgotten."""
        current = [cells.cell(node, AUDIT_FACTS, BootLunFacts.SUBJECT) for node in cells.node_names() if node != own_name]
        if current != self._cells:
            groups = [group for cell in current for group in (read_facts(cell, BootLunFacts).facts or BootLunFacts()).guest_groups]
            self._uuids = frozenset(group.uuid for group in groups if group.uuid and not group.is_of_peer)
            self._cells = current
        return self._uuids
