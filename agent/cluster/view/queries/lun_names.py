"""Construction of the LUN name resolver (`apply.config.lun_names`) from the cluster view."""

from collections.abc import Collection

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.multipath_map import MapMeasures
from apply.cells.situations import MapCell
from apply.config.lun_names import DeviceNamesByNode, LunNames
from store.document import Document
from store.errors import UsageError, abbreviate_list, quote_for_message
from store.health.cells import MULTIPATH_MAP
from store.health.detail import read_detail

_ABSENT_STATES = frozenset({"missing", "absent"})


def lun_names(view: ClusterView, document: Document | None = None) -> LunNames:
    """Return the resolver for the current configuration, or for `document` if it is given."""
    config = view.config
    aliases = {lun.alias: wwid for wwid, lun in config.monitored.luns.items() if lun.alias} if document is None else {}
    document = config.document if document is None else document
    return LunNames(document, aliases, lambda: visible_wwids(view), lambda: _device_names_by_node(view), view.own_name)


def resolve_lun(view: ClusterView, text: str, nodes: Collection[str] | None = None, *, writing: bool = False) -> str:
    """Return the WWID that `text` denotes, as `LunNames.resolve_existing` does, but also by the name of a map on another node.

    If `nodes` are given, the names of their maps take precedence over this node's device names. Raises UsageError `ambiguous-name`
    if the name belongs to several LUNs.
    """
    names, rows = lun_names(view), view.matrix.rows(MULTIPATH_MAP)
    is_configured = any(text == lun.alias for lun in view.config.model.luns.values())
    if text in rows or is_configured or (not nodes and names.find(text, writing=writing) is not None):
        return names.resolve_existing(text, writing=writing)
    name = text.removeprefix("/dev/mapper/")
    matches = [
        (wwid, node) for node in nodes or view.node_names() for wwid, cell in view.maps(node).cells.items() if cell.inventory.alias == name
    ]
    if len({wwid for wwid, _ in matches}) > 1:
        details = abbreviate_list([f"{wwid} on {node}" for wwid, node in matches], 8)
        message = f"{quote_for_message(name)} is the name of more than one LUN: {details}"
        raise UsageError(message, code="ambiguous-name", hint="Specify the LUN by its WWID")
    return matches[0][0] if matches else names.resolve_existing(text, writing=writing)


def visible_wwids(view: ReportedCells) -> frozenset[str]:
    """Return the WWIDs for which any node has a map or paths."""
    nodes = view.node_names()
    maps: set[str] = set()
    for node in nodes:
        for situation, wwids in view.maps(node).groups.items():
            if situation.fields.state not in _ABSENT_STATES:
                maps.update(wwids)
    return frozenset(maps.union(lun.wwid for node in nodes for lun in view.visible_luns(node)))


def _device_names_by_node(view: ClusterView) -> DeviceNamesByNode:
    """Return each node's device names: the current ones for this node, and the last reported ones for its peers."""
    others = {node: _reported_device_names(view, node) for node in view.node_names() if node != view.own_name}
    return others | {view.own_name: view.device_names()}


def _reported_device_names(view: ClusterView, node: str) -> dict[str, str]:
    names: dict[str, str] = {}
    for lun in view.visible_luns(node):
        names |= dict.fromkeys(lun.devs.split() if lun.devs else (), lun.wwid)
    for wwid, cell in view.maps(node).cells.items():
        if cell.state not in _ABSENT_STATES and cell.state != "unknown":
            names |= dict.fromkeys(_map_device_names(cell, wwid), wwid)
    return names


def _map_device_names(cell: MapCell, wwid: str) -> list[str]:
    measures = read_detail(cell.measures, MapMeasures)
    return [name for name in (*measures.devs.values(), measures.sysfs, cell.inventory.alias or wwid) if name not in ("", "-", "undef")]
