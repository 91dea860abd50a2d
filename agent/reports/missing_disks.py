"""The explanations of `lun show` and `lun scan`: why a node has no map for a LUN, or does not see a LUN or a namespace."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from agent.cluster.diagnosis.absence import Absence, LackingNode, Route, explain_absence
from agent.cluster.diagnosis.no_map import Entry, NoMap, blacklist_reason, explain_no_map
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.ports import path_ends, port_name
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.hosts_without_luns import gaps_without_luns
from agent.cluster.view.queries.unmapped_luns import UnmappedLuns, sightings_on
from agent.responses.luns import AbsenceJson, NoMapJson, PortGapJson
from agent.responses.status import AffectedLunJson
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.unmapped import UnmappedFacts
from apply.health.nvme.luns import lists_all, omits_losses
from apply.host.identity.path_identity import parse_path_identity
from apply.host.identity.transports import Medium, is_in_session, medium_of
from store.codes.advice import steps_json
from store.health.cells import AUDIT_FACTS, MULTIPATH_MAP, NVME_SUBSYSTEM

_NOT_CURRENT = "its report is not current"


def unmapped_luns(view: ClusterView) -> UnmappedLuns:
    """Return the LUNs without a map on all nodes."""
    return UnmappedLuns(view, view.config, set(view.node_names()) - set(view.fresh_nodes()))


def wwids_without_map(view: ClusterView) -> list[str]:
    """Return the LUNs with several paths that have no row in the matrix, because they have no map and are not configured."""
    rows = view.matrix.rows(MULTIPATH_MAP)
    wwids = {wwid for node in view.fresh_nodes() for wwid, sighting in sightings_on(view, node).items() if sighting.paths > 1}
    return sorted(wwids - rows.keys())


def no_map_json(view: ClusterView, luns: UnmappedLuns, wwid: str | None = None) -> list[NoMapJson]:
    """Return the explanations for one LUN, or for all that have several paths or are blacklisted.

    Nodes with the same explanation share an entry.
    """
    nodes: dict[tuple[str, NoMap, str], list[str]] = defaultdict(list)
    for node in view.fresh_nodes():
        for name, sighting in luns.by_node[node].items():
            is_listed = name == wwid if wwid is not None else sighting.paths > 1 or bool(blacklist_reason(sighting.group))
            if is_listed:
                lun = luns.lun(name, node)
                nodes[name, explain_no_map(lun), explain_no_map(lun._replace(name="WWID")).step].append(node)
    return [
        {"wwid": name, "nodes": names, "causes": [*causes], "message": why, "hint": step, "steps": steps_json(step), "general_hint": same}
        for (name, (causes, why, step), same), names in sorted(nodes.items())
    ]


def port_gaps_json(view: ClusterView) -> list[PortGapJson]:
    """Return how far the ports get on each node that sees no SAN LUN."""
    return [
        {
            "node": node,
            "protocol": reach.protocol,
            "initiator": reach.initiator,
            "gap": reach.gap,
            "targets": list(reach.targets),
            "message": message,
            "hint": hint,
            "steps": steps_json(hint),
        }
        for node in view.fresh_nodes()
        for reach, message, hint in gaps_without_luns(view, node)
    ]


def with_disk_of_paths(lun: AffectedLunJson, luns: UnmappedLuns) -> AffectedLunJson:
    """Return a LUN with the array and the size that its paths show, unless a map describes them."""
    lun = lun.copy()
    for disk, _, group in luns.sightings(lun["wwid"]):
        lun["size_bytes"] = lun["size_bytes"] or disk.size_bytes or None
        if group is not None:
            lun["vendor"], lun["product"] = lun["vendor"] or group.vendor or None, lun["product"] or group.product or None
    return lun


def lun_absences(view: ClusterView, luns: UnmappedLuns, wwid: str) -> list[AbsenceJson]:
    """Return an entry for each node that lacks a LUN which another node has. A retired LUN must not be scanned for."""
    routes: set[Route] = set()
    lacking, fresh = [], view.fresh_nodes()
    for node in _members(view):
        cell, sighting = view.cell(node, MULTIPATH_MAP, wwid), luns.by_node[node].get(wwid)
        paths = [path.id for path in cell.read(MapDetail).path_list] if cell is not None and cell.state != "missing" else []
        if sighting is not None and sighting.group is not None and node in fresh:
            routes.update(Route(port, target) for port in sighting.group.array_ports for target in sighting.disk.targets or [""])
        elif node in fresh:
            routes.update(map(_route, paths))
        if sighting is None and not paths and wwid not in _native_namespaces(view, node):
            lacking.append(node)
    routes = {route for route in routes if route.port}
    if not routes or luns.entry(wwid) is Entry.RETIRED:
        return []
    san = view.san()
    nodes = (_lacking_node(view, san, node)._replace(gap=_lun_gap(view, node, wwid)) for node in lacking)
    return [_absence_json(node.name, [wwid], explain_absence(node, routes, san.port_name)) for node in nodes]


def namespace_absences(view: ClusterView, nqn: str, namespace: str = "") -> list[AbsenceJson]:
    """Return an entry for each node that lacks this namespace, or any namespace of the subsystem, which another node has."""
    fresh, san = view.fresh_nodes(), view.san()
    cells = {node: cell for node in _members(view) if (cell := view.cell(node, NVME_SUBSYSTEM, nqn)) is not None}
    details = {node: cell.read(SubsystemDetail) for node, cell in cells.items()}
    routes: dict[str, set[Route]] = defaultdict(set)
    for node in details.keys() & fresh:
        for listed in details[node].namespaces or ():
            ports = {path_ends(path)[1] for path in listed.paths} - {""}
            routes[listed.wwid].update(Route(port, nqn.lower(), is_namespace=True) for port in ports if namespace in ("", listed.wwid))
    absences = []
    for node in _members(view):
        detail = details.get(node, SubsystemDetail())
        missing = sorted({wwid for wwid in routes if routes[wwid]} - _present_disks(view, node))
        if not missing:
            continue
        is_partial = not lists_all(detail) or omits_losses(detail) or view.node_facts(node).omits_maps
        gap = _NOT_CURRENT if node not in fresh else "it does not list all its namespaces" if is_partial else ""
        lacking = _lacking_node(view, san, node)._replace(gap=gap)
        all_routes = set[Route]().union(*(routes[wwid] for wwid in missing))
        absences.append(_absence_json(node, missing, explain_absence(lacking, all_routes, san.port_name)))
    return absences


def _native_namespaces(view: ClusterView, node: str) -> set[str]:
    subsystems = (cell.read(SubsystemDetail) for cell in view.cells_of(node, NVME_SUBSYSTEM).values())
    return {namespace.wwid for subsystem in subsystems for namespace in subsystem.namespaces or ()}


def _present_disks(view: ClusterView, node: str) -> set[str]:
    """Return a node's disks. It may have a namespace through another subsystem, or without native multipath."""
    maps = (wwid for wwid, cell in view.maps(node).cells.items() if cell.state != "missing")
    return _native_namespaces(view, node).union(maps, sightings_on(view, node))


def _members(view: ClusterView) -> Iterator[str]:
    """Yield the nodes that have not left the cluster."""
    left = view.excluded_nodes() - view.maintenance().keys()
    return (node for node in view.node_names() if node not in left)


def _route(path: str) -> Route:
    return Route(path_ends(path)[1], parse_path_identity(path).target.lower() if is_in_session(path) else "")


def _lun_gap(view: ClusterView, node: str, wwid: str) -> str:
    """Return why a node may have a LUN that it does not report, or an empty string."""
    facts = view.node_facts(node)
    if node not in view.fresh_nodes():
        return _NOT_CURRENT
    if facts.daemon not in ("running", "not-installed"):
        return "its multipathd does not answer"
    if (cell := view.cell(node, MULTIPATH_MAP, wwid)) is not None and cell.state in ("pending", "unknown"):
        return f"its state there is {cell.state}"
    unmapped, error = read_facts(view.cell(node, AUDIT_FACTS, UnmappedFacts.SUBJECT), UnmappedFacts)
    if unmapped is None:  # multipathd does not list a blacklisted LUN
        return error
    return "it does not list all its LUNs" if facts.omits_maps or unmapped.omitted else ""


def _lacking_node(view: ClusterView, san: San, node: str) -> LackingNode:
    facts, error = read_facts(view.cell(node, AUDIT_FACTS, ConnectionFacts.SUBJECT), ConnectionFacts)
    if facts is None or error:
        facts = _facts_from_polls(view, node)
    working = {link.array_port for link, status in san.links.items() if link.node == node and status.state is LinkState.UP}
    return LackingNode(node, facts, working)


def _facts_from_polls(view: ClusterView, node: str) -> ConnectionFacts:
    """Return the names of a node that does not report its connections."""
    ports = (port.id for port in view.port_facts(node).host_ports)
    wwpns = [port_name(port) for port in ports if medium_of(port) is Medium.FC]
    return ConnectionFacts(iscsi_names=view.node_facts(node).initiators or (), wwpns=wwpns)


def _absence_json(node: str, wwids: Collection[str], absence: Absence) -> AbsenceJson:
    return {
        "node": node,
        "wwids": list(wwids),
        "reason": absence.reason,
        "ports": list(absence.ports),
        "initiators": list(absence.initiators),
        "message": absence.message,
        "hint": absence.hint,
        "steps": steps_json(absence.hint),
    }
