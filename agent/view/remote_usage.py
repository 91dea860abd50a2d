"""What the other nodes say of a LUN, before something is written on it: it is one disk for all of them.

A node that is not heard now, or that does not tell who uses the LUN, may use it: that is not known, and not known is not free.
"""

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from msgspec import UNSET

from agent.view.cluster_view import Picture
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import GroupDetail
from store.codes.maps import NOT_VISIBLE
from store.health.cells import MULTIPATH_MAP, STORAGE, CellView
from store.health.matrix import Reporter


class Elsewhere(NamedTuple):
    """By node: who uses the LUN there, and why it is not known whether anybody does. A node on which nothing uses it is in neither."""

    used: Mapping[str, tuple[str, ...]]
    unknown: Mapping[str, str]


_SILENT: Mapping[Reporter, str] = {
    Reporter.STALE: "what it said last is old",
    Reporter.SUSPECT: "it may be offline",
    Reporter.OFFLINE: "it is offline",
    Reporter.LEFT: "it has left the cluster",
    Reporter.UNHEARD: "it was not heard yet",
}


def users_elsewhere(picture: Picture, own: str, wwid: str, ignored: Collection[str] = ()) -> Elsewhere:
    """The word of every node but `own`. Of `ignored` nodes only counts what they say now, and only if it is that the LUN is used."""
    used: dict[str, tuple[str, ...]] = {}
    unknown: dict[str, str] = {}
    for node, reporter in picture.reporters().items():
        if node == own:
            continue
        cell, fresh = picture.cell(node, MULTIPATH_MAP, wwid), reporter is Reporter.FRESH
        uses = _uses(cell)
        if uses and (fresh or node not in ignored):
            used[node] = uses
        elif node in ignored:
            continue
        elif not fresh:
            unknown[node] = _SILENT.get(reporter, "it is not heard")
        elif uses is None and not _out_of_sight(cell, wwid):
            unknown[node] = "it says nothing of the LUN" if cell is None else "it does not tell who uses the LUN"
    return Elsewhere(used, unknown)


def groups_elsewhere(picture: Picture, own: str, storage: str) -> dict[str, GroupDetail]:
    """What the other nodes say, or said last, of the volume group of an `lvm` storage; only those that have it."""
    cells = {node: picture.cell(node, STORAGE, storage) for node in picture.reporters() if node != own}
    told = {node: cell.read(GroupDetail) for node, cell in cells.items() if cell is not None}
    return {node: group for node, group in told.items() if group.size_bytes > 0}


def active_elsewhere(picture: Picture, own: str, storage: str, volumes: Collection[str] = ()) -> list[dict[str, Any]]:
    """On which other nodes logical volumes of an `lvm` storage are active, all if none is named, by what these say or said last.

    `heard`: the node says it now.
    """
    reporters, found = picture.reporters(), []
    for node, group in sorted(groups_elsewhere(picture, own, storage).items()):
        if active := [name for name in group.names if not volumes or name in volumes]:
            found.append({"node": node, "volumes": active, "heard": reporters[node] is Reporter.FRESH})
    return found


def group_elsewhere(picture: Picture, own: str, storage: str, ignored: Collection[str] = ()) -> str:
    """A node that says, or said last, that the volume group of an `lvm` storage is there; empty if none does."""
    reporters = picture.reporters()
    found = groups_elsewhere(picture, own, storage)
    return next((node for node in found if reporters[node] is Reporter.FRESH or node not in ignored), "")


def _uses(cell: CellView | None) -> tuple[str, ...] | None:
    """Who uses a map as its node tells, None if it does not tell, or in another form."""
    found = cell.read(MapDetail).used_by if cell is not None else UNSET
    return tuple(found) if found is not UNSET else None


def _out_of_sight(cell: CellView | None, wwid: str) -> bool:
    """Whether it is known that the node sees no disk of the LUN at all.

    The kernel's names of disks are compared for that, which are only for the identifiers NAA and EUI the same as multipathd's WWIDs; and a
    state that is only shown until a better one has lasted, or that comes and goes, is not what the node sees now.
    """
    return cell is not None and cell.state == "missing" and cell.reasons == (NOT_VISIBLE,) and wwid.startswith(("3", "2"))
