"""Checks of whether other nodes use a LUN or volume group. They run before writing to a LUN, which all nodes share.

A node that is unreachable, or that does not report the LUN's users, might be using the LUN. Unknown usage is never treated as free.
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
    """The users of a LUN by node, and the reason for each node whose usage is unknown. Nodes without users are in neither."""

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
    """Return the usage of a LUN on all nodes except `local_name`. An `ignored` node counts only if a fresh report shows a user."""
    used: dict[str, tuple[str, ...]] = {}
    unknown: dict[str, str] = {}
    for node, freshness in picture.reporters().items():
        if node == own:
            continue
        cell, fresh = picture.cell(node, MULTIPATH_MAP, wwid), freshness is Reporter.FRESH
        uses = _uses(cell)
        if uses and (fresh or node not in ignored):
            used[node] = uses
        elif node in ignored:
            continue
        elif not fresh:
            unknown[node] = _SILENT.get(freshness, "it is not heard")
        elif uses is None and not _out_of_sight(cell, wwid):
            unknown[node] = "it says nothing of the LUN" if cell is None else "it does not tell who uses the LUN"
    return Elsewhere(used, unknown)


def groups_elsewhere(picture: Picture, own: str, storage: str) -> dict[str, GroupDetail]:
    """Return the last reported volume group of an `lvm` storage from each other node that has the group."""
    cells = {node: picture.cell(node, STORAGE, storage) for node in picture.reporters() if node != own}
    groups = {node: cell.read(GroupDetail) for node, cell in cells.items() if cell is not None}
    return {node: group for node, group in groups.items() if group.size_bytes > 0}


def active_elsewhere(picture: Picture, own: str, storage: str, volumes: Collection[str] = ()) -> list[dict[str, Any]]:
    """Return the other nodes that last reported the given logical volumes as active. No `volumes` means all of the storage.

    In each entry, `heard` is true if the node's report is fresh.
    """
    reporters, entries = picture.reporters(), []
    for node, group in sorted(groups_elsewhere(picture, own, storage).items()):
        if active := [name for name in group.names if not volumes or name in volumes]:
            entries.append({"node": node, "volumes": active, "heard": reporters[node] is Reporter.FRESH})
    return entries


def group_elsewhere(picture: Picture, own: str, storage: str, ignored: Collection[str] = ()) -> str:
    """Return a node whose last report contains the volume group of an `lvm` storage, or an empty string."""
    reporters = picture.reporters()
    groups = groups_elsewhere(picture, own, storage)
    return next((node for node in groups if reporters[node] is Reporter.FRESH or node not in ignored), "")


def _uses(cell: CellView | None) -> tuple[str, ...] | None:
    """Return the reported users of a map, or None if they are not reported or have an unexpected format."""
    users = cell.read(MapDetail).used_by if cell is not None else UNSET
    return tuple(users) if users is not UNSET else None


def _out_of_sight(cell: CellView | None, wwid: str) -> bool:
    """Return whether the node is known to see no disk of the LUN.

    Visibility is derived from the kernel's disk identifiers, which match multipathd's WWIDs only for NAA and EUI. A held-down or
    flapping state does not count, because it is not what the node currently sees.
    """
    return cell is not None and cell.state == "missing" and cell.reasons == (NOT_VISIBLE,) and wwid.startswith(("3", "2"))
