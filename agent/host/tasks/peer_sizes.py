"""The sizes that the other nodes report for a LUN, which decide whether `pvresize` is safe."""

from collections.abc import Mapping

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.disk_cells import disk_cell
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.tasks import TASK_PROGRESS, StepState, TaskProgress
from apply.health.nvme.luns import lists_all
from apply.tasks.task import Task
from store.errors import format_precise_size
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, CellView

_EXISTING_MAP = frozenset({"healthy", "degraded", "failed", "unexpected"})


def nodes_without_size(view: ClusterView, wwid: str, size: int) -> Mapping[str, str]:
    """Return the other nodes that have or expect a LUN and are not known to have a map of `size` bytes, each with the reason.

    Nodes in maintenance or in monitor mode count like all others. A node whose report is not fresh counts if it had the LUN when it
    last reported, if it is expected to have it, or if it has never reported.
    """
    config, fresh, reasons = view.config, set(view.fresh_nodes()), {}
    expected = config.expected[wwid].nodes if wwid in config.expected else ()
    for node in sorted(config.members - {view.own_name}):
        cell = view.cell(node, MULTIPATH_MAP, wwid)
        used_directly = any(disk.wwid == wwid for disk in view.direct_disks(node).disks)
        if cell is None and not used_directly and node not in expected:
            if view.cell(node, NODE_FACTS, "node") is None:
                reasons[node] = "it has not reported its LUNs yet"
            elif view.node_facts(node).omits_maps:
                reasons[node] = "it does not report all of its maps"
        elif node not in fresh:
            reasons[node] = "it is unreachable"
        elif reason := _size_problem(cell, size, used_directly=used_directly):
            reasons[node] = reason
    return reasons


def nodes_without_namespace_size(view: ClusterView, task: Task, size: int) -> Mapping[str, str]:
    """Like `nodes_without_size`, for the resize of a native namespace. A node that lacks it reads the size when it connects.

    A report shows only what the kernel has cached, so a node must also have asked its controllers in this task.
    """
    fresh, reasons = set(view.fresh_nodes()), {}
    for node in sorted(view.config.members - {view.own_name}):
        cell = disk_cell(view, node, task.wwid)
        has_device = cell is not None and cell.state != "missing"
        report = view.cell(node, TASK_PROGRESS, task.id)
        verified = report.read(TaskProgress).size_bytes if report is not None else None
        if node not in fresh:
            lists_namespaces = all(lists_all(item.read(SubsystemDetail)) for item in view.subsystems(node).values())
            if has_device or not lists_namespaces or view.cell(node, NODE_FACTS, "node") is None:
                reasons[node] = "it is unreachable"
        elif report is None or report.state != StepState.DONE:
            reasons[node] = "it has not confirmed the size on all live paths"
        elif verified and verified != size:
            reasons[node] = f"its controllers reported {format_precise_size(verified)}"
        elif cell is not None and has_device and cell.read(MapDetail).size_bytes != size:
            reasons[node] = "its device has another size"
    return reasons


def _size_problem(cell: CellView | None, size: int, *, used_directly: bool) -> str:
    if used_directly:
        return "it uses the LUN without a map"
    if cell is None or cell.state in ("missing", "pending"):
        return "it has no map of the LUN"
    actual = cell.read(MapDetail).size_bytes if cell.state in _EXISTING_MAP else None
    if not actual:
        return "the size of its map is unknown"
    return "" if actual == size else f"its map has {format_precise_size(actual)}"
