"""The running guests with their disks. Nodes report the guests of each disk, and this module inverts these lists."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from agent.cluster.diagnosis.impact.collect import bounded_guests
from agent.cluster.diagnosis.impact.text import guest_label
from agent.cluster.view.reported_cells import ReportedCells
from agent.responses.cells import GuestsJson
from agent.responses.guests import RunningGuestJson
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import read_facts
from apply.cells.direct_disks import DirectDisk
from apply.cells.guests import Guest, Guests
from apply.cells.situations import split_cell
from store.health.cells import AUDIT_FACTS
from store.health.matrix import CellState


@dataclass
class RunningGuest:
    """One guest on one node, with the WWIDs of its `maps` and NVMe namespaces. `direct` has the path devices that it uses without a map."""

    guest: Guest
    node: str
    current: bool
    maps: set[str] = field(default_factory=set)
    direct: list[DirectDisk] = field(default_factory=list)
    images: set[str] = field(default_factory=set)
    """Those of its LUNs on which it has only image files."""

    @property
    def luns(self) -> set[str]:
        """The WWIDs of all its disks."""
        return self.maps.union(disk.wwid or disk.dev for disk in self.direct)

    @property
    def label(self) -> str:
        """The name for display, such as `VM 102 (db1)`."""
        return guest_label(self.json())

    def is_called(self, text: str) -> bool:
        """Return whether the text is the guest's ID, its name or its label, in any case."""
        names = (str(self.guest.id or ""), self.guest.name, self.label, self.label.partition(" (")[0])
        return text.strip().lower() in (name.lower() for name in names if name)

    def json(self) -> RunningGuestJson:
        """Return the JSON form."""
        guest = self.guest
        return {
            "type": guest.type,
            "id": guest.id,
            "name": guest.name,
            "node": self.node,
            "current": self.current,
            "luns": sorted(self.luns),
        }


def running_guests(cells: ReportedCells, fresh_nodes: Collection[str]) -> list[RunningGuest]:
    """Return the guests by ID and name. Those in an old report are included, unless they now run on another node."""
    guests: dict[tuple[int, str, str], RunningGuest] = {}
    for node in cells.node_names():
        for wwid, disk, report in _guest_reports(cells, node):
            if report is None:
                continue
            for guest in report.running or ():
                # Maps and path devices are scanned at different times, so one of their lists may still lack the name.
                key = (guest.id, "", node) if guest.id else (0, guest.name or "", node)
                running = guests.setdefault(key, RunningGuest(guest, node, node in fresh_nodes))
                if guest in (report.on_images or ()):
                    running.images.add(wwid)
                if disk is None:
                    running.maps.add(wwid)
                else:
                    running.direct.append(disk)
    current = {running.guest for running in guests.values() if running.current and running.guest.id}
    return [running for _, running in sorted(guests.items()) if running.current or running.guest not in current]


def guests_on(cells: ReportedCells, node: str) -> GuestsJson:
    """Return the guests in one node's report."""
    guests = [running.guest for running in running_guests(cells, [node]) if running.node == node]
    return {
        "running": [{"type": guest.type, "id": guest.id, "name": guest.name} for guest in guests],
        "omitted": 0,
        "complete": cells.maps(node).complete and not luns_with_unlisted_guests(cells, node),
    }


def uses_by_lun(cells: ReportedCells, node: str, luns: Collection[str] | None = None) -> dict[str, tuple[str, ...]]:
    """Return the uses (see `apply.volumes.usage`) that a node last reported for its maps and namespaces, or for those among `luns`."""
    maps = cells.maps(node).cells
    uses = {wwid: maps[wwid].inventory.uses() for wwid in (maps if luns is None else luns) if wwid in maps}
    for wwid, namespace in cells.namespaces(node).items():
        if luns is None or wwid in luns:
            uses[wwid] = split_cell(namespace).inventory.uses()
    return uses


def mounts_by_lun(cells: ReportedCells, node: str, luns: Collection[str] | None = None) -> dict[str, set[str]]:
    """Return the mount points that a node last reported on its LUNs, or on those among `luns`. A LUN without any is absent."""
    uses = [*uses_by_lun(cells, node, luns).items(), *((disk.wwid or disk.dev, disk.used_by) for disk in cells.direct_disks(node).disks)]
    places = [(lun, use.removeprefix("mount:")) for lun, listed in uses for use in listed if use.startswith("mount:")]
    # Only these facts show the file systems on logical volumes and other stacked devices.
    facts = read_facts(cells.cell(node, AUDIT_FACTS, CurrentMountFacts.SUBJECT), CurrentMountFacts).facts or CurrentMountFacts()
    places += [(lun, mount.target) for mount in facts.mounts if mount.target for lun, _ in mount.volumes]
    mounts: dict[str, set[str]] = {}
    for lun, place in places:
        if luns is None or lun in luns:
            mounts.setdefault(lun, set()).add(place)
    return mounts


def luns_with_unlisted_guests(cells: ReportedCells, node: str) -> set[str]:
    """Return the LUNs that any guest of the node may use without being listed."""
    return {wwid for wwid, _, report in _guest_reports(cells, node) if report is None or report.omitted or not report.complete}


def _guest_reports(cells: ReportedCells, node: str) -> Iterator[tuple[str, DirectDisk | None, Guests | None]]:
    for wwid, cell in cells.maps(node).cells.items():
        if cell.state != CellState.MISSING:
            yield wwid, None, bounded_guests(cell.inventory.guests)
    for wwid, namespace in cells.namespaces(node).items():
        yield wwid, None, bounded_guests(split_cell(namespace).inventory.guests)
    for disk in cells.direct_disks(node).disks:
        yield disk.wwid or disk.dev, disk, bounded_guests(disk.guests or None)
