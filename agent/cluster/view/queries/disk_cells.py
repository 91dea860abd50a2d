"""A node's last report on one LUN, whether that is a map or a native NVMe namespace."""

from agent.cluster.view.reported_cells import ReportedCells
from apply.health.nvme.luns import supersedes
from apply.options.wwid import is_namespace_wwid
from store.health.cells import MULTIPATH_MAP, CellView


def disk_cell(reports: ReportedCells, node: str, wwid: str) -> CellView | None:
    """Return the cell of the LUN's map or namespace on a node."""
    cell = reports.cell(node, MULTIPATH_MAP, wwid)
    namespace = reports.namespaces(node).get(wwid) if is_namespace_wwid(wwid) else None
    return namespace if namespace is not None and supersedes(namespace, cell) else cell


def has_namespace(reports: ReportedCells, node: str, wwid: str) -> bool:
    """Return whether the node had a device of the namespace at its last report."""
    cell = reports.namespaces(node).get(wwid)
    return cell is not None and cell.state != "missing"
