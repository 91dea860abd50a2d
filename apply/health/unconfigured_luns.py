"""The unconfigured LUNs that a node sees, and the cells (health reports) that list them for other nodes."""

from collections.abc import Collection, Mapping, Sequence

from msgspec import UNSET

from apply.cells.node_facts import MoreLuns, VisibleLun
from apply.host.path_facts import Bus, PathFacts
from apply.multipathd.topology import LunPaths, sanitize
from store.document import keys_not_in
from store.health.cells import VISIBLE_LUNS, Cell
from store.limits import limit

LUNS_PER_CELL = 128
"""The number of LUNs that fit into one cell, even with the longest names. The first batch is part of the node's facts."""
_MAX_PATHS = limit("paths_per_lun")
MAX_VISIBLE_LUNS = limit("luns_per_node")
_VENDOR_SPECIFIC = "0"
"""The prefix that udev's scsi_id gives to a vendor-specific identifier, which is not guaranteed to be unique."""
_SHARED_BUSES = frozenset({Bus.FC, Bus.ISCSI, Bus.SAS})


def visible_luns(
    lun_paths: Mapping[str, LunPaths], configured: Collection[str], facts: PathFacts, retired: Collection[str] = ()
) -> list[VisibleLun]:
    """Return the visible LUNs that are not configured, sorted by WWID."""
    return [_to_visible_lun(lun_paths[wwid], facts, retired=wwid in retired) for wwid in sorted(keys_not_in(lun_paths, configured))]


def overflow_cells(luns: Sequence[VisibleLun], wall: float) -> list[Cell]:
    """Build the cells for the LUNs that do not fit into the node's facts."""
    chunks = [luns[start : start + LUNS_PER_CELL] for start in range(LUNS_PER_CELL, min(len(luns), MAX_VISIBLE_LUNS), LUNS_PER_CELL)]
    return [Cell(VISIBLE_LUNS, str(number), "healthy", (), MoreLuns(chunk).to_plain(), {}, wall) for number, chunk in enumerate(chunks, 1)]


def is_local(wwid: str, paths: int, buses: Collection[Bus] = ()) -> bool:
    """Return whether a disk belongs to this host alone. Other hosts may have the same WWID, as with `0QEMU_QEMU_HARDDISK_drive-scsi0`.

    `buses` are those of its paths, as far as they are known.
    """
    if set(buses) == {Bus.LOCAL}:
        return True
    return wwid.startswith(_VENDOR_SPECIFIC) and paths < 2 and _SHARED_BUSES.isdisjoint(buses)


def _to_visible_lun(lun: LunPaths, facts: PathFacts, *, retired: bool) -> VisibleLun:
    buses = [attachment.bus for dev in lun.hcil if (attachment := facts.attachment(dev))]
    local = is_local(lun.wwid, len(lun.hcil), buses)
    devs = sanitize(" ".join(sorted(lun.hcil)[:_MAX_PATHS]))
    return VisibleLun(
        sanitize(lun.wwid), sanitize(lun.vendor), sanitize(lun.product), lun.size_bytes, len(lun.hcil), local, devs, retired or UNSET
    )
