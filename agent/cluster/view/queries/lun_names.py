"""Construction of the LUN name resolver (`apply.config.lun_names`) from the cluster view."""

import re
from collections.abc import Collection
from functools import partial

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.retired_luns import has_map, is_retired
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.multipath_map import MapMeasures
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.situations import MapCell
from apply.config.lun_names import DeviceNamesByNode, LunNames, list_candidates
from store.document import Document
from store.errors import UsageError, quote_for_message
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.detail import read_detail
from store.shell import shell_command

_ABSENT_STATES = frozenset({"missing", "absent"})
_NVME_DEVICE = re.compile(r"(?:/dev/)?(nvme[0-9]+n[0-9]+)(?:p[0-9]+)?")


def lun_names(view: ClusterView, document: Document | None = None) -> LunNames:
    """Return the resolver for the current configuration, or for `document` if it is given."""
    config = view.config
    aliases = {lun.alias: wwid for wwid, lun in config.monitored.luns.items() if lun.alias} if document is None else {}
    document = config.document if document is None else document
    return LunNames(
        document,
        aliases,
        lambda: visible_wwids(view),
        lambda: _device_names_by_node(view),
        view.own_name,
        partial(_maps_named, view),
        partial(is_retired, view),
    )


def resolve_lun(view: ClusterView, text: str, nodes: Collection[str] | None = None, *, writing: bool = False) -> str:
    """Return the WWID that `text` denotes, as `LunNames.resolve_existing` does, but also by the name of a map on another node.

    If `nodes` are given, the names of their maps take precedence over this node's device names. Raises UsageError `ambiguous-name`
    if the name belongs to several LUNs. With `writing`, that includes a configured alias that a node uses for another LUN.
    """
    names, rows = lun_names(view), view.matrix.rows(MULTIPATH_MAP)
    is_configured = any(text == lun.alias for lun in view.config.model.luns.values())
    name = text.removeprefix("/dev/mapper/")
    matches = [(node, wwid) for node, wwid in _maps_named(view, name) if not nodes or node in nodes]
    if text in rows or is_configured or (not nodes and names.find(text, writing=writing) is not None):
        wwid = names.resolve_existing(text, writing=writing)
        if writing and text not in rows and (others := [match for match in matches if match[1] != wwid]):
            raise _ambiguous(f"{quote_for_message(name)} is the alias of {wwid}, but also the name of {list_candidates(others)}")
        return wwid
    if len({wwid for _, wwid in matches}) > 1:
        raise _ambiguous(f"{quote_for_message(name)} is the name of more than one LUN: {list_candidates(matches)}")
    return matches[0][1] if matches else names.resolve_existing(text, writing=writing)


def find_namespace(view: ClusterView, text: str) -> tuple[str, str] | None:
    """Return the NQN and the WWID of the namespace that `text` names by its WWID or its link in /dev/disk/by-id, or None.

    If several subsystems present the namespace, one that has lost it takes precedence.
    """
    wwid, match = text.removeprefix("/dev/disk/by-id/").removeprefix("nvme-"), None
    for nqn, row in view.matrix.rows(NVME_SUBSYSTEM).items():
        for detail in (effective.cell.read(SubsystemDetail) for effective in row.nodes.values() if effective.cell is not None):
            if any(namespace.wwid == wwid for namespace in detail.lost_namespaces or ()):
                return nqn, wwid
            if match is None and any(namespace.wwid == wwid for namespace in detail.namespaces or ()):
                match = nqn, wwid
    return match


def find_namespace_device(view: ClusterView, text: str) -> tuple[str, str] | None:
    """Like `find_namespace`, for the name that a namespace or its partition has on this node. A LUN with that name takes precedence."""
    match = _NVME_DEVICE.fullmatch(text)
    if match is None or lun_names(view).find(text) is not None:
        return None
    return view.namespace_devices().get(match[1])


def native_namespace(view: ClusterView, text: str) -> str:
    """Return the WWID of the namespace that a task is to change, or "" if `text` names none or a node has a map of it."""
    wwid = resolve_lun(view, text, writing=True)
    namespace = find_namespace(view, text) or find_namespace(view, wwid)
    if namespace is None or any(has_map(view, node, namespace[1]) for node in view.node_names()):
        return ""
    return namespace[1]


def resolve_task_lun(view: ClusterView, text: str) -> str:
    """Return the WWID of the LUN that a task is to change, like `resolve_lun`. Raises UsageError also for native NVMe."""
    wwid = resolve_lun(view, text, writing=True)
    namespace = find_namespace(view, text) or find_namespace(view, wwid)
    is_native = namespace is not None or text in view.matrix.rows(NVME_SUBSYSTEM)
    if is_native and not any(has_map(view, node, wwid) for node in view.node_names()):
        name, noun = (namespace[1], "namespace") if namespace else (text, "subsystem")
        show = shell_command("pathmesh", "lun", "show", name)
        hint = f"Run `{show}` to see its nodes and guests before you change it on the array"
        raise UsageError(f"{name} is a native NVMe {noun}, to which this command does not apply", code="native-namespace", hint=hint)
    return wwid


def _ambiguous(message: str) -> UsageError:
    return UsageError(message, code="ambiguous-name", hint="Specify the LUN by its WWID")


def _maps_named(view: ClusterView, name: str) -> list[tuple[str, str]]:
    """Return the node and the WWID of each map that has this name, or had it when its node last saw the map."""
    maps = []
    for wwid in display_names(view).meanings.get(name, ()):
        for node in view.node_names():
            cell = view.maps(node).cells.get(wwid)
            if cell is not None and cell.inventory.map_name == name:
                maps.append((node, wwid))
    return maps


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
