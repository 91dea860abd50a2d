"""The storage that the audit has examined: the nodes, arrays, LUNs, maps, paths, sessions and guests."""

from collections import defaultdict
from collections.abc import Iterator

from agent.cluster.san.graph import San
from agent.cluster.san.parts import Part, PartKind
from agent.cluster.san.paths import LunAccess, PathState
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditExaminedJson, AuditLunJson, AuditNodeJson
from apply.cells.audit.boot import BootFacts, Start
from apply.cells.audit.names import NameFacts
from apply.cells.guests import Guest
from apply.host.identity.transports import is_in_session


def examined_json(evidence: AuditEvidence, san: San) -> AuditExaminedJson:
    """Return the totals of the checked nodes."""
    nodes = [node_json(evidence, san, node) for node in evidence.nodes]
    return {
        "nodes": len(nodes),
        "arrays": len(_arrays(evidence, san)),
        "luns": len(set[str]().union(*(_luns(evidence, san, node) for node in evidence.nodes))),
        "maps": sum(node["maps"] for node in nodes),
        "paths": sum(node["paths"] for node in nodes),
        "sessions": sum(node["sessions"] for node in nodes),
        "guests": sum(node["guests"] for node in nodes),
    }


def node_json(evidence: AuditEvidence, san: San, node: str) -> AuditNodeJson:
    """Return one checked node with its totals."""
    return {
        "name": node,
        "multipath_tools": evidence.cells.node_facts(node).tools_version,
        "maps": len(evidence.mapped[node]),
        "paths": sum(count * len(luns) for count, luns in _path_counts(evidence, san, node)),
        "sessions": _count_sessions(evidence, node),
        "guests": len(_guests(evidence, node)),
    }


def luns_json(evidence: AuditEvidence, san: San) -> list[AuditLunJson]:
    """Return the LUNs of the checked nodes, sorted by name."""
    paths: dict[str, dict[str, int]] = defaultdict(dict)
    models: dict[str, tuple[str, int | None]] = {}
    for node in evidence.nodes:
        for count, wwids in _path_counts(evidence, san, node):
            for wwid in wwids:
                paths[wwid][node] = count
        for lun in evidence.cells.visible_luns(node):
            models.setdefault(lun.wwid, (f"{lun.vendor} {lun.product}", lun.size_bytes))
        for wwid in evidence.mapped[node]:
            disk = evidence.cells.maps(node).cells[wwid].inventory
            if disk.size_bytes:
                models[wwid] = (f"{disk.vendor} {disk.product}", disk.size_bytes)
    luns: list[AuditLunJson] = []
    for wwid, by_node in paths.items():
        model, size = models.get(wwid, ("", None))
        luns.append({"wwid": wwid, "name": evidence.name_of(wwid), "model": model.strip(), "size_bytes": size, "paths": by_node})
    return sorted(luns, key=lambda lun: (lun["name"], lun["wwid"]))


def has_storage(evidence: AuditEvidence, node: str) -> bool:
    """Return whether a node has a LUN, or anything that shows that it expects one."""
    cells, boot = evidence.cells, evidence.reading(node, BootFacts).facts or BootFacts()
    if cells.cells_with_paths(node) or cells.direct_disks(node).disks:
        return True
    if any(not lun.local for lun in cells.visible_luns(node)):
        return True
    names = evidence.reading(node, NameFacts).facts or NameFacts()
    # An enabled multipathd is listed even if the host does not need it.
    needs_daemon = any(daemon.start is not Start.ENABLED for daemon in boot.daemons)
    return needs_daemon or bool(boot.logins or boot.platform or names.names)


def may_hide_storage(evidence: AuditEvidence, node: str) -> bool:
    """Return whether a node could have storage that it does not report."""
    boot, error = evidence.reading(node, BootFacts)
    has_unknown_sessions = boot is None or bool(error or boot.iscsi_unknown)
    has_unknown_maps = node in evidence.map_gaps and not evidence.lacks_tools(node)
    return has_unknown_sessions or has_unknown_maps or bool(evidence.cells.direct_disks(node).unread)


def _arrays(evidence: AuditEvidence, san: San) -> list[Part]:
    nodes = set(evidence.nodes)
    return [part for part in san.parts if part.kind is PartKind.ARRAY and any(link.node in nodes for link in part.links)]


def _luns(evidence: AuditEvidence, san: San, node: str) -> set[str]:
    return set[str]().union(*(luns for _, luns in _path_counts(evidence, san, node)))


def _path_counts(evidence: AuditEvidence, san: San, node: str) -> Iterator[tuple[int, frozenset[str]]]:
    """Yield each number of present paths with the LUNs that have it. Each LUN of the node appears once."""
    seen: set[str] = set()
    for group in san.nodes[node].groups if node in san.nodes else ():
        count = sum(path.state is not PathState.LOST for path in group.pattern.paths)
        if count and group.pattern.attachment is not LunAccess.DIRECT:
            seen.update(group.luns)
            yield count, group.luns
    others = {disk.wwid or disk.dev: disk.paths for disk in evidence.cells.direct_disks(node).disks}
    others |= evidence.without_map.path_counts(node)
    others |= {wwid: 0 for wwid in evidence.mapped[node] - seen if wwid not in others}
    yield from ((count, frozenset([wwid])) for wwid, count in others.items() if wwid not in seen)


def _count_sessions(evidence: AuditEvidence, node: str) -> int:
    """Return the number of iSCSI sessions. The logins omit those of a platform, and the paths omit those without a map."""
    boot = evidence.reading(node, BootFacts).facts or BootFacts()
    logged_in = sum(len(logins.targets) for logins in boot.logins if logins.has_session)
    maps, of_paths = evidence.cells.maps(node), set[tuple[str, str]]()
    for situation, wwids in maps.groups.items():
        if paths := [path.id for path in situation.detail.path_list if is_in_session(path.id)]:
            targets = {maps.cells[wwid].inventory.target for wwid in wwids}
            of_paths.update((path, target) for path in paths for target in targets)
    return max(logged_in, len(of_paths))


def _guests(evidence: AuditEvidence, node: str) -> set[Guest]:
    lists = [cell.inventory.guests for cell in evidence.cells.maps(node).cells.values()]
    lists += [disk.guests or None for disk in evidence.cells.direct_disks(node).disks]
    return {guest for guests in lists if guests is not None for guest in guests.listed}
