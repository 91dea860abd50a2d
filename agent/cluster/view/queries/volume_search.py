"""Search for the LUNs below a volume group or a logical volume. This module does no I/O."""

import re
from collections.abc import Iterator

from agent.cluster.view.queries.guests import uses_by_lun
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.storage import VolumeGroupDetail
from apply.volumes.inventory.model import lv_in_dm_name, vg_in_dm_name
from store.health.cells import STORAGE

_GUEST_VOLUME = re.compile(r"vm-(\d+)-.+")


def split_volume(text: str) -> tuple[str, str]:
    """Return the group and the volume in `VG/LV`, its device's path, or Proxmox VE's `STORAGE:LV`. Another text may be either."""
    if text.startswith("/dev/mapper/") or ("--" in text and "/" not in text):
        name = text.removeprefix("/dev/mapper/")
        return vg_in_dm_name(name), lv_in_dm_name(name)
    group, slash, volume = text.removeprefix("/dev/").partition("/")
    return (group, volume) if slash else (text, text.rpartition(":")[2])


def owner_of(volume: str) -> str:
    """Return the ID of the guest after which Proxmox VE has named a volume, or an empty string."""
    match = _GUEST_VOLUME.fullmatch(volume)
    return match[1] if match else ""


def luns_of_volume(group: str, volume: str, cells: ReportedCells, node: str) -> Iterator[tuple[str, str]]:
    """Yield each LUN of the node that holds the group, or the group of the volume, with that group's name. The names are lower-case.

    A node reports the names of its active volumes only for LVM storages, and never which of a group's LUNs a volume is on.
    """
    for cell in cells.cells_of(node, STORAGE).values():
        detail = cell.read(VolumeGroupDetail)
        is_named = group in (detail.vg.lower(), volume, f"{cell.id}:{volume}".lower())
        if is_named and volume in map(str.lower, detail.names):
            yield from ((wwid, detail.vg) for wwid in detail.on)
    for wwid, uses in uses_by_lun(cells, node).items():
        yield from ((wwid, use.removeprefix("pv:")) for use in uses if group and use.lower() == f"pv:{group}")
