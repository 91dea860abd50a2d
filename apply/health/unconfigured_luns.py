"""The LUNs that a node sees and that nobody configured, as its cells tell them."""

import re
from collections.abc import Collection, Mapping, Sequence

from apply.cells.node_facts import MoreLuns, VisibleLun
from apply.host.path_facts import PathFacts
from apply.multipathd.topology import Seen, clean
from store.document import beyond
from store.health.cells import VISIBLE_LUNS, Cell
from store.limits import limit

PER_CELL = 128
"""So many fit into a cell, however long their names are. The first are in the node's facts."""
_MOST_PATHS = limit("paths_per_lun")
MOST = limit("luns_per_node")
_VENDOR_SPECIFIC = "0"
"""What udev's scsi_id puts before a name that is no more than its vendor's: nobody sees to it that no other disk has it."""
_LOCAL_BUS = re.compile(r"/(?:ata|usb)[0-9]")
_FABRIC = re.compile(r"/(?:rport-|session|port-)")


def visible_luns(seen: Mapping[str, Seen], configured: Collection[str], facts: PathFacts) -> list[VisibleLun]:
    """All of them, by WWID."""
    return [_visible(seen[wwid], facts) for wwid in sorted(beyond(seen, configured))]


def more_cells(luns: Sequence[VisibleLun], wall: float) -> list[Cell]:
    """The cells with those that the facts do not hold."""
    chunks = [luns[start : start + PER_CELL] for start in range(PER_CELL, min(len(luns), MOST), PER_CELL)]
    return [Cell(VISIBLE_LUNS, str(number), "healthy", (), MoreLuns(chunk).told(), {}, wall) for number, chunk in enumerate(chunks, 1)]


def is_local(wwid: str, paths: int, places: Collection[str] = ()) -> bool:
    """Whether it is a disk of this host alone, though others may have one of the same name, as `0QEMU_QEMU_HARDDISK_drive-scsi0`.

    `places` are those of its paths in the device tree, as far as they are known.
    """
    if places and all(map(_LOCAL_BUS.search, places)):
        return True
    return wwid.startswith(_VENDOR_SPECIFIC) and paths < 2 and not any(map(_FABRIC.search, places))


def _visible(found: Seen, facts: PathFacts) -> VisibleLun:
    places = [place for dev in found.hcil if (place := facts.ancestry(dev))]
    local = is_local(found.wwid, len(found.hcil), places)
    devs = clean(" ".join(sorted(found.hcil)[:_MOST_PATHS]))
    return VisibleLun(clean(found.wwid), clean(found.vendor), clean(found.product), found.size_bytes, len(found.hcil), local, devs)
