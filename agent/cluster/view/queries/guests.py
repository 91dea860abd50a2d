"""The running guests with their disks. Nodes report the guests of each disk, and this module inverts these lists."""

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field

from agent.cluster.diagnosis.impact.text import guest_label
from agent.cluster.view.reported_cells import ReportedCells
from agent.responses.cells import GuestsJson
from agent.responses.guests import RunningGuestJson
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import read_facts
from apply.cells.direct_disks import DirectDisk
from apply.cells.guests import Guest, Guests, GuestType, bounded_guests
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
        """Return whether the text names the guest, as the function `is_called` decides."""
        return is_called(self.guest, text)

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


def is_called(guest: Guest, text: str) -> bool:
    """Return whether the text is the guest's ID, its name or its label, in any case."""
    wanted = text.strip().lower()
    if guest.name and wanted == guest.name.lower():
        return True
    if guest.id is not None and str(guest.id) not in wanted:  # every other form contains the ID
        return False
    label = guest_label({"type": guest.type, "id": guest.id, "name": guest.name}).lower()
    return wanted in (label, label.partition(" (")[0]) or (bool(guest.id) and wanted == str(guest.id))


def running_guests(cells: ReportedCells, fresh_nodes: Collection[str], where: Callable[[Guest], bool] | None = None) -> list[RunningGuest]:
    """Return the guests by ID and name. Those in an old report are included, unless they now run on another node.

    With `where`, only the guests that pass this test are returned, and the others cost little.
    """
    listings = [listing for node in cells.node_names() for listing in _listings(cells, node)]
    if where is not None:
        wanted = {_identity(guest) for guest, _, _, _, _ in listings if where(guest)}
        listings = [listing for listing in listings if _identity(listing[0]) in wanted]
    guests: dict[tuple[int, str, str], RunningGuest] = {}
    for guest, node, wwid, disk, report in listings:
        key = (*_identity(guest), node)
        if key not in guests:
            guests[key] = RunningGuest(guest, node, node in fresh_nodes)
        running = guests[key]
        if guest in (report.on_images or ()):
            running.images.add(wwid)
        if disk is None:
            running.maps.add(wwid)
        else:
            running.direct.append(disk)
    current = {running.guest for running in guests.values() if running.current and running.guest.id}
    listed = [running for _, running in sorted(guests.items()) if running.current or running.guest not in current]
    return listed if where is None else [running for running in listed if where(running.guest)]


def _identity(guest: Guest) -> tuple[int, str]:
    # Maps and path devices are scanned at different times, so one of their lists may still lack the name.
    return (guest.id, "") if guest.id else (0, guest.name or "")


def _listings(cells: ReportedCells, node: str) -> Iterator[tuple[Guest, str, str, DirectDisk | None, Guests]]:
    """Yield each mention of a guest, with the node, the WWID, the device if it is not a map, and the list that has the guest."""
    for wwid, disk, report in _guest_reports(cells, node):
        if report is not None:
            for guest in report.running or ():
                yield guest, node, wwid, disk, report


def has_libvirt_guest(cells: ReportedCells, node: str) -> bool:
    """Return whether a node's last report has a guest of libvirt."""
    return any(listing[0].type == GuestType.LIBVIRT for listing in _listings(cells, node))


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
    maps = cells.maps(node)
    missing = {situation for situation in maps.groups if situation.fields.state == CellState.MISSING}
    for wwid, cell in maps.cells.items():
        if cell.situation not in missing:
            yield wwid, None, cell.inventory.bounded_guests
    for wwid, namespace in cells.namespaces(node).items():
        yield wwid, None, split_cell(namespace).inventory.bounded_guests
    for disk in cells.direct_disks(node).disks:
        yield disk.wwid or disk.dev, disk, bounded_guests(disk.guests or None)
