"""The guests on the LUNs of an incident."""

from collections.abc import Set

from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.view.cluster_view import ClusterView
from agent.features.incidents.model import GuestDisk
from apply.cells.guests import GuestType, bounded_guests
from apply.cells.situations import split_cell
from store.codes.guests import GUEST_RUNNING_TWICE


def guest_disks(view: ClusterView, node: str, luns: Set[str]) -> tuple[list[GuestDisk], bool]:
    """Return the guests that a node has last reported on these LUNs, and whether they are all of them."""
    cells = view.maps(node).cells
    reports = [(lun, cells[lun].inventory.guests) for lun in luns if lun in cells]
    reports += [(lun, split_cell(cell).inventory.guests) for lun, cell in view.namespaces(node).items() if lun in luns]
    reports += [(lun, disk.guests or None) for disk in view.direct_disks(node).disks if (lun := disk.wwid or disk.dev) in luns]
    disks, is_complete = [], len(dict(reports)) == len(luns)
    for lun, reported in reports:
        guests = bounded_guests(reported) if reported and (reported.running or reported.on_images) else reported
        if guests is None or guests.omitted or not guests.complete:
            is_complete = False
        if guests is not None and guests.running:
            disks += [
                GuestDisk("" if guest.id is None else str(guest.id), guest.name or "", guest.type, node, lun) for guest in guests.running
            ]
    return disks, is_complete


def doubled_guests(rows: LunRows, node: str, luns: Set[str]) -> list[GuestDisk]:
    """Return a node's copies of the guests that run twice on these LUNs."""
    return [
        GuestDisk("", name, GuestType.LIBVIRT.value, node, lun)
        for lun in luns & rows.by_wwid.keys()
        for item in rows.by_wwid[lun].findings
        for place, name in item.guests
        if item.code == GUEST_RUNNING_TWICE and place == node
    ]
