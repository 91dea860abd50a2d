"""The sizes that the other nodes report for a LUN, which decide whether `pvresize` is safe."""

from collections.abc import Mapping

from agent.cluster.view.cluster_view import ClusterView
from apply.cells.multipath_map import MapDetail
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


def _size_problem(cell: CellView | None, size: int, *, used_directly: bool) -> str:
    if used_directly:
        return "it uses the LUN without a map"
    if cell is None or cell.state in ("missing", "pending"):
        return "it has no map of the LUN"
    actual = cell.read(MapDetail).size_bytes if cell.state in _EXISTING_MAP else None
    if not actual:
        return "the size of its map is unknown"
    return "" if actual == size else f"its map has {format_precise_size(actual)}"
