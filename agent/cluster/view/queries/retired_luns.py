"""The retired LUNs that nodes see again, and whether they have a map."""

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_cells import ReportedCells
from store.health.cells import MULTIPATH_MAP

_STATES_WITHOUT_MAP = frozenset({"missing", "absent"})


def retired_luns_on(reports: ReportedCells, node: str) -> frozenset[str]:
    """Return the LUNs that the node has retired, and to which it had paths again in its last report."""
    return frozenset(lun.wwid for lun in reports.visible_luns(node) if lun.retired)


def has_map(reports: ReportedCells, node: str, wwid: str) -> bool:
    """Return whether the node's last report may describe an existing map of the LUN."""
    cell = reports.cell(node, MULTIPATH_MAP, wwid)
    return cell is not None and cell.state not in _STATES_WITHOUT_MAP


def has_current_maps(reports: ReportedCells, node: str) -> bool:
    """Return whether multipathd answered the node's last poll. Otherwise the report can list maps and paths that a task has removed."""
    return reports.node_facts(node).daemon == "running"


def is_wanted_again(view: ClusterView, wwid: str) -> bool:
    """Return whether an admin has put a LUN back into the configuration of Pathmesh or of Proxmox VE, which ends its retirement."""
    # An `iscsi` storage only offers the LUNs of its target.
    return wwid in view.config.monitored.luns or any(user.type != "iscsi" for user in view.proxmox.users.get(wwid, ()))


def is_retired(view: ClusterView, wwid: str) -> bool:
    """Return whether a LUN that some node sees is retired."""
    return any(wwid in retired_luns_on(view, node) for node in view.node_names()) and not is_wanted_again(view, wwid)
