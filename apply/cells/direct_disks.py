"""The contents of the cells (health reports) that list the SAN disks that a node uses through a path device."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec import UNSET, UnsetType

from apply.cells.guests import Guests
from store.health.cells import DIRECT_DISKS, Cell, CellView
from store.health.detail import Detail
from store.limits import limit

DISKS_PER_CELL = 8
"""The number of entries that fit into one cell, even with the longest names."""
GUESTS_PER_DISK = 6
"""The number of guests that fit into an entry. The others are only counted."""
_MAX_UNREAD = 4
MAX_DIRECT_DISKS = limit("direct_disks")


class DirectDisk(Detail, frozen=True):
    """One path device that is in use. Either its LUN has no map on this node, or the user bypasses the map."""

    wwid: str = ""
    dev: str = ""
    path: str = ""
    """The identity of the path, in the same form as the paths of a map (`apply.host.identity.path_identity`)."""
    paths: int = 1
    """The number of paths that the host has to this disk, including this one."""
    used_by: Sequence[str] = []
    """The users of the device and of its partitions (`apply.volumes.usage`)."""
    confirmed: bool = False
    """Whether two consecutive scans saw the use. Until then it may be a probe, or part of attaching a volume."""
    vendor: str | UnsetType = UNSET
    product: str | UnsetType = UNSET
    guests: Guests | UnsetType = UNSET
    """The running guests that use the device. UNSET means unknown."""
    has_map: bool | UnsetType = UNSET
    """True if the LUN has a map on this node."""
    blocked: bool | UnsetType = UNSET
    """True if the device's remote port, session or controller could not carry I/O at the last scan."""
    access_state: str | UnsetType = UNSET
    """The device's ALUA state, as in `ListedPath`."""


class PathlessStorage(Detail, frozen=True):
    """A Proxmox VE storage whose guests connect to an iSCSI portal themselves, so that the host has no path to it."""

    name: str = ""
    portal: str = ""
    """The portal as it is configured. It may be a host name."""


class DirectDisks(Detail, frozen=True):
    """A batch of disks. `omitted` counts the node's disks that are in no batch."""

    disks: Sequence[DirectDisk] = []
    omitted: int = 0
    pathless: Sequence[PathlessStorage] | UnsetType = UNSET
    unread: Sequence[str] | UnsetType = UNSET


class DirectDiskReport(NamedTuple):
    """All batches of one node. Unless the report is `complete`, the node may use further disks without a map."""

    disks: Sequence[DirectDisk]
    complete: bool
    pathless: Sequence[PathlessStorage] = ()
    unread: Sequence[str] = ()
    """For people: the sources that the node could not read, which make the report incomplete."""


def direct_disk_cells(
    disks: Sequence[DirectDisk], wall: float, *, current: bool = True, pathless: Sequence[PathlessStorage] = (), unread: Sequence[str] = ()
) -> list[Cell]:
    """Build the cells, which are numbered from 1. The first exists even without disks, so that "none" differs from "unknown"."""
    listed = sorted(disks, key=lambda disk: (disk.paths < 2, disk.wwid, disk.dev))[:MAX_DIRECT_DISKS]
    state = "healthy" if current and not unread else "unknown"
    cells = []
    for number, start in enumerate(range(0, max(len(listed), len(pathless), 1), DISKS_PER_CELL), 1):
        end = start + DISKS_PER_CELL
        sources = unread[:_MAX_UNREAD] if number == 1 else ()
        batch = DirectDisks(listed[start:end], len(disks) - len(listed), list(pathless[start:end]) or UNSET, list(sources) or UNSET)
        cells.append(Cell(DIRECT_DISKS, str(number), state, (), batch.to_plain(), {}, wall))
    return cells


def read_direct_disks(cell_by_id: Callable[[str], CellView | None]) -> DirectDiskReport:
    """Return the report that one node's cells contain. Without cells, it is incomplete."""
    disks: list[DirectDisk] = []
    pathless: list[PathlessStorage] = []
    unread: list[str] = []
    complete = False
    for number in range(1, MAX_DIRECT_DISKS // DISKS_PER_CELL + 1):
        if (cell := cell_by_id(str(number))) is None:
            break
        batch = cell.read(DirectDisks)
        disks += batch.disks[:DISKS_PER_CELL]
        pathless += (batch.pathless or ())[:DISKS_PER_CELL]
        unread += batch.unread or ()
        is_whole = cell.state == "healthy" and not cell.reasons and not batch.omitted  # a truncated cell has a reason
        complete = (complete or number == 1) and is_whole
    return DirectDiskReport(disks, complete, tuple(pathless), tuple(unread[:_MAX_UNREAD]))
