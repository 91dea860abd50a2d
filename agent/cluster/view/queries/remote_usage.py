"""Checks of whether other nodes use a LUN or volume group. They run before writing to a LUN, which all nodes share.

A node that is unreachable, or that does not report the LUN's users, might be using the LUN. Unknown usage is never treated as free.

A node's report that it sees no disk of a LUN is trusted only for WWIDs that begin with 3 or 2. These are the NAA and EUI identifiers of
SCSI disks. Other LUNs have a different name in the kernel.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.disk_cells import disk_cell
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import VolumeGroupDetail
from apply.cells.tasks import Answers, DiskUsers, LunInspection
from store.codes.maps import NOT_VISIBLE
from store.health.cells import STORAGE, CellView
from store.health.matrix import Freshness
from store.limits import limit

_NOT_FRESH_REASONS: Mapping[Freshness, str] = {
    Freshness.STALE: "its last report is out of date",
    Freshness.SUSPECT: "it may be offline",
    Freshness.OFFLINE: "it is offline",
    Freshness.LEFT: "it has left the cluster",
    Freshness.UNHEARD: "it has not reported yet",
}


def remote_users(
    view: ClusterView, local_name: str, wwid: str, ignored: Collection[str] = (), *, is_namespace: bool = False
) -> dict[str, DiskUsers]:
    """Return the users of a LUN in the health reports of all nodes except `local_name`. An `ignored` node's old report does not count.

    No node reports that it lacks a namespace. The caller must therefore also have each node's inspection of it.
    """
    users = {}
    for node, freshness in view.freshness_by_node().items():
        if node == local_name:
            continue
        cell, fresh = disk_cell(view, node, wwid), freshness is Freshness.FRESH
        uses, unknown = _map_users(cell), []
        if not fresh:
            unknown = [_NOT_FRESH_REASONS.get(freshness, "it is unreachable")]
        elif uses is None and not is_namespace and not _is_invisible(cell, wwid):
            unknown = ["it does not report the LUN" if cell is None else "it does not report the LUN's users"]
        users[node] = DiskUsers(known=not unknown, unknown=unknown, others=uses if uses and (fresh or node not in ignored) else ())
    return users


def complete_answers(view: ClusterView, wwid: str, answers: Answers) -> Answers:
    """Return an answer for every node that may use the LUN. A node that has left counts, because its guests may still be running.

    If a reachable node has sent no inspection, the users of the whole LUN in its health report still count. The last report of an
    unreachable node is only quoted, because the admin who ignores a dead node must be able to continue.
    """
    complete: dict[str, LunInspection | str] = {}
    for node, freshness in view.freshness_by_node().items():
        answer = complete[node] = answers.get(node, _NOT_FRESH_REASONS.get(freshness, "it did not answer"))
        reported = _map_users(disk_cell(view, node, wwid))
        users = [use for use in reported or () if not use.startswith(("pv:", "copy:", "twin:"))]
        if not isinstance(answer, str) or not users:
            continue
        if freshness is Freshness.FRESH:
            complete[node] = LunInspection(users=users, disk_users=DiskUsers(unknown=[answer], others=users))
        else:
            complete[node] = f"{answer}, and the LUN was in use at its last report ({users[0]})"
    return complete


def remote_volume_groups(view: ClusterView, local_name: str, storage: str) -> dict[str, VolumeGroupDetail]:
    """Return the last reported volume group of an `lvm` storage from each other node that has the group."""
    cells = {node: view.cell(node, STORAGE, storage) for node in view.freshness_by_node() if node != local_name}
    groups = {node: cell.read(VolumeGroupDetail) for node, cell in cells.items() if cell is not None}
    return {node: group for node, group in groups.items() if group.size_bytes > 0}


class ActiveVolumes(NamedTuple):
    """The active logical volumes of one group in a node's last report."""

    node: str
    names: Sequence[str]
    is_fresh: bool

    @property
    def is_cut(self) -> bool:
        """Whether the node may have more."""
        return len(self.names) >= limit("active_volumes")


def remote_active_volumes(view: ClusterView, local_name: str, storage: str) -> list[ActiveVolumes]:
    """Return the other nodes that last reported active volumes of an `lvm` storage, even if their LVM no longer finds the group."""
    entries = []
    for node, freshness in sorted(view.freshness_by_node().items()):
        cell = view.cell(node, STORAGE, storage)
        if node != local_name and cell is not None and (names := cell.read(VolumeGroupDetail).names):
            entries.append(ActiveVolumes(node, names, freshness is Freshness.FRESH))
    return entries


def node_with_volume_group(view: ClusterView, local_name: str, storage: str, ignored: Collection[str] = ()) -> str:
    """Return a node whose last report contains the volume group of an `lvm` storage, or an empty string."""
    reporters = view.freshness_by_node()
    groups = remote_volume_groups(view, local_name, storage)
    return next((node for node in groups if reporters[node] is Freshness.FRESH or node not in ignored), "")


def _map_users(cell: CellView | None) -> tuple[str, ...] | None:
    """Return the reported users of a map, or None if they are not reported or have an unexpected format."""
    users = cell.read(MapDetail).used_by if cell is not None else UNSET
    return tuple(users) if users is not UNSET else None


def _is_invisible(cell: CellView | None, wwid: str) -> bool:
    """Return whether the node is known to see no disk of the LUN.

    Visibility is derived from the kernel's disk identifiers, which match multipathd's WWIDs only for NAA and EUI. A held-down or
    flapping state does not count, because it is not what the node currently sees.
    """
    return cell is not None and cell.state == "missing" and cell.reasons == (NOT_VISIBLE,) and wwid.startswith(("3", "2"))
