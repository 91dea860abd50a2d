"""The nodes that are known to run Proxmox VE, which decide on its storage lock."""

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.disk_cells import disk_cell
from store.health.cells import PROXMOX_STORAGES


def proxmox_nodes(view: ClusterView, wwid: str) -> list[str]:
    """Return the nodes that report the LUN, and also report a storage of Proxmox VE on any LUN. A rescan has no `wwid`."""
    with_lun = (node for node in sorted(view.config.members) if not wwid or disk_cell(view, node, wwid) is not None)
    return [node for node in with_lun if view.cell(node, PROXMOX_STORAGES, "storages") is not None]
