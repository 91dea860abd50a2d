"""The contents of the cells (health reports) that list the SAN disks that a node uses without a multipath map."""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import UNSET, UnsetType

from apply.cells.guests import Guests
from store.health.cells import DIRECT_DISKS, Cell
from store.health.detail import Detail
from store.limits import limit

DISKS_PER_CELL = 8
"""The number of entries that fit into one cell, even with the longest names."""
MAX_DIRECT_DISKS = limit("direct_disks")


class DirectDisk(Detail, frozen=True):
    """One path device that is in use although its LUN has no map on this node."""

    wwid: str = ""
    dev: str = ""
    path: str = ""
    """The identity of the path, in the same form as the paths of a map (`apply.host.path_identity`)."""
    paths: int = 1
    """The number of paths that the host has to this disk, including this one."""
    used_by: Sequence[str] = []
    """The users of the device and of its partitions (`apply.volumes.usage`)."""
    confirmed: bool = False
    """Whether two consecutive scans saw the use. Until then it may be a probe, or part of attaching a volume."""
    vendor: str | UnsetType = UNSET
    product: str | UnsetType = UNSET
    guests: Guests | UnsetType = UNSET
    """The running guests that use the device. UNSET means unknown, as with an older version."""


class PathlessStorage(Detail, frozen=True):
    """A Proxmox VE storage whose guests connect to an iSCSI portal themselves, so that the host has no path to it."""

    name: str = ""
    portal: str = ""
    """The portal as it is configured. It may be a host name."""


class DirectDisks(Detail, frozen=True):
    """A batch of disks. `omitted` counts the node's disks that are in no batch."""

    disks: Sequence[DirectDisk] = []
    omitted: int = 0


class DirectDiskReport(NamedTuple):
    """All batches of one node. Unless the report is `complete`, the node may use further disks without a map."""

    disks: Sequence[DirectDisk]
    complete: bool
    pathless: Sequence[PathlessStorage] = ()
    unread: Sequence[str] = ()
    """For people: the sources that the node could not read, which make the report incomplete."""


def direct_disk_cells(disks: Sequence[DirectDisk], wall: float, *, current: bool = True) -> list[Cell]:
    """Build the cells, which are numbered from 1. The first exists even without disks, so that "none" differs from "unknown"."""
    listed = sorted(disks, key=lambda disk: (disk.paths < 2, disk.wwid, disk.dev))[:MAX_DIRECT_DISKS]
    batches = [listed[start : start + DISKS_PER_CELL] for start in range(0, len(listed) or 1, DISKS_PER_CELL)]
    state, omitted = "healthy" if current else "unknown", len(disks) - len(listed)
    return [Cell(DIRECT_DISKS, str(n), state, (), DirectDisks(batch, omitted).to_plain(), {}, wall) for n, batch in enumerate(batches, 1)]
