"""Read access to the cells (one resource's health on one node) that nodes last reported, live or as a snapshot for threads."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Protocol

from msgspec.structs import replace

from apply.cells.activity import ACTIVITY_CELL, read_activity
from apply.cells.direct_disks import DirectDiskReport, read_direct_disks
from apply.cells.map_reports import UNREADABLE_MAPS_NOTE
from apply.cells.namespace_pages import SubsystemReader
from apply.cells.node_facts import MoreLuns, NodeFacts, VisibleLun
from apply.cells.node_maps import NO_MAPS, MapReader, NodeMaps
from apply.cells.ports import PortFacts
from apply.cells.remembered import MAX_ABSENT, MAX_STRANDED, REMEMBERED_CELL, Remembered
from apply.cells.situations import Situation, split_cell
from apply.health.nvme.luns import disk_cells, supersedes
from apply.multipathd.topology import DaemonSnapshot
from store.health.cells import DIRECT_DISKS, MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, SAN_PORTS, VISIBLE_LUNS, Cell, CellView
from store.health.streams import StoredEntry


class ReportedCells(Protocol):
    """The cells of all nodes."""

    @property
    def multipathd(self) -> DaemonSnapshot | None:
        """The snapshot of the local multipathd from the last apply, if there is one."""
        return None

    def node_names(self) -> list[str]:
        """Return the sorted names of the members that are shown."""

    def entries(self, node: str) -> Mapping[tuple[str, str], StoredEntry]:
        """Return the node's stream entries as received, including those marked absent."""

    def maps(self, node: str) -> NodeMaps:
        """Return the node's last reported maps."""
        return MapReader().read(self.entries(node))

    def subsystems(self, node: str) -> Mapping[str, CellView]:
        """Return the node's last reported NVMe subsystems by NQN, each with the namespaces of its pages."""
        return SubsystemReader().read(self.entries(node))

    def cell(self, node: str, kind: str, name: str) -> CellView | None:
        """Return the node's last reported cell for one resource."""
        if kind == MULTIPATH_MAP:
            return self.maps(node).cells.get(name)
        if kind == NVME_SUBSYSTEM:
            return self.subsystems(node).get(name)
        entry = self.entries(node).get((kind, name))
        return entry.cell if entry is not None and entry.cell.state != "absent" else None

    def cells_of(self, node: str, kind: str) -> dict[str, CellView]:
        """Return the node's last reported cells of one kind, by id."""
        if kind == MULTIPATH_MAP:
            return dict(self.maps(node).cells)
        if kind == NVME_SUBSYSTEM:
            return dict(self.subsystems(node))
        cells = (entry.cell for entry in self.entries(node).values())
        return {cell.id: cell for cell in cells if cell.kind == kind and cell.state != "absent"}

    def cells_with_paths(self, node: str) -> dict[str, CellView]:
        """Return the node's maps and NVMe subsystems by ID. Their paths have the same form."""
        return {**self.maps(node).cells, **self.subsystems(node)}

    def situations(self, node: str) -> Iterator[tuple[Situation, Sequence[str]]]:
        """Yield each situation of the node's `cells_with_paths`, with the IDs of those that are in it."""
        yield from self.maps(node).groups.items()
        for nqn, cell in self.subsystems(node).items():
            yield split_cell(cell).situation, [nqn]

    def namespaces(self, node: str) -> dict[str, Cell]:
        """Return the `disk_cells` of the node's NVMe subsystems. They are derived on each call."""
        cells: dict[str, Cell] = {}
        for subsystem in self.subsystems(node).values():
            cells |= {name: cell for name, cell in disk_cells(subsystem).items() if supersedes(cell, cells.get(name))}
        return cells

    def lun_ids(self, node: str) -> set[str]:
        """Return the IDs of the node's maps and `namespaces`."""
        return self.maps(node).cells.keys() | self.namespaces(node).keys()

    def node_facts(self, node: str) -> NodeFacts:
        """Return the facts that the node reports about itself. They include a note if this agent cannot read all of its maps."""
        cell = self.cell(node, NODE_FACTS, "node")
        facts = cell.read(NodeFacts) if cell is not None else NodeFacts()
        notes = [note for note in facts.notes if note != UNREADABLE_MAPS_NOTE]
        if self.maps(node).complete:
            return replace(facts, notes=notes)
        return replace(facts, notes=[*notes, UNREADABLE_MAPS_NOTE], omitted_maps=facts.omitted_maps or 1)

    def activity(self, node: str) -> str:
        """Return the `Activity` that the node's agent last reported."""
        return read_activity(self.cell(node, *ACTIVITY_CELL))

    def remembered(self, node: str) -> Remembered:
        """Return what the node last reported about its own past."""
        cell = self.cell(node, *REMEMBERED_CELL)
        remembered = cell.read(Remembered) if cell is not None else Remembered()
        return Remembered(remembered.stranded[:MAX_STRANDED], remembered.absent_luns[:MAX_ABSENT])

    def port_facts(self, node: str) -> PortFacts:
        """Return what the node last reported about the ports of its paths."""
        cell = self.cell(node, SAN_PORTS, "node")
        return cell.read(PortFacts).bounded() if cell is not None else PortFacts()

    def visible_luns(self, node: str) -> Iterator[VisibleLun]:
        """Yield the unconfigured LUNs that the node sees."""
        yield from self.node_facts(node).visible
        number = 1
        while (cell := self.cell(node, VISIBLE_LUNS, str(number))) is not None:
            yield from cell.read(MoreLuns).visible
            number += 1

    def direct_disks(self, node: str) -> DirectDiskReport:
        """Return the SAN disks that the node last reported as in use without a map."""
        return read_direct_disks(lambda number: self.cell(node, DIRECT_DISKS, number))


class CellsSnapshot(ReportedCells):
    """A snapshot of all reported cells. Cells and entry maps are immutable, so they are not copied."""

    def __init__(self, source: ReportedCells) -> None:
        self._multipathd = source.multipathd
        self._entries = {name: source.entries(name) for name in source.node_names()}
        self._maps = {name: source.maps(name) for name in self._entries}
        self._subsystems = {name: source.subsystems(name) for name in self._entries}

    @property
    def multipathd(self) -> DaemonSnapshot | None:
        return self._multipathd

    def node_names(self) -> list[str]:
        return list(self._entries)

    def entries(self, node: str) -> Mapping[tuple[str, str], StoredEntry]:
        return self._entries.get(node, {})

    def maps(self, node: str) -> NodeMaps:
        return self._maps.get(node, NO_MAPS)

    def subsystems(self, node: str) -> Mapping[str, CellView]:
        return self._subsystems.get(node, {})


class GivenCells(ReportedCells):
    """Cells that no stream has carried, such as those of a host without an agent."""

    def __init__(self, cells: Mapping[str, Iterable[CellView]]) -> None:
        self._entries = {name: {cell.key: StoredEntry(0, cell, b"", 0) for cell in cells[name]} for name in sorted(cells)}
        self._maps = {name: MapReader().read(entries) for name, entries in self._entries.items()}

    def node_names(self) -> list[str]:
        return list(self._entries)

    def entries(self, node: str) -> Mapping[tuple[str, str], StoredEntry]:
        return self._entries.get(node, {})

    def maps(self, node: str) -> NodeMaps:
        return self._maps.get(node, NO_MAPS)
