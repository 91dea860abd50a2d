"""The JSON document that lists the SAN: its parts, links and causes."""

from collections import Counter
from collections.abc import Iterable, Mapping

from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.losses import dead_luns
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import NAMED_KINDS, Link, Part, PartKind, host_port_id
from agent.cluster.san.paths import DOWN_STATES
from agent.responses.membership import MaintenanceJson
from agent.responses.san import SanJson, SanLinkJson, SanPartJson


def _dead_lun_paths(san: San) -> Counter[Link]:
    """Count the down paths that are no fault of their link, because it works and their LUN has no path for a reason of its own."""
    counts = Counter[Link]()
    for node, luns in dead_luns(san).items():
        for group in san.nodes[node].groups:
            if not san.nodes[node].observes(group.pattern) or not group.luns <= luns:
                continue
            for path in group.pattern.paths:
                link = Link(node, path.host_port, path.array_port)
                if path.state in DOWN_STATES and link in san.links and san.links[link].state is LinkState.UP:
                    counts[link] += len(group.luns)
    return counts


def _part_state(san: San, part: Part, dead_lun_paths: Counter[Link]) -> str:
    """Return `up`, `degraded`, `down` or `unknown`. Links whose state is unknown count neither for nor against the part."""
    up = any(san.links[link].paths_up for link in part.links)
    down = any(san.links[link].paths_down > dead_lun_paths[link] for link in part.links)
    return "degraded" if up and down else LinkState.UP.value if up else LinkState.DOWN.value if down else LinkState.UNKNOWN.value


def san_json(san: San, causes: Iterable[Cause], maintenance: Mapping[str, MaintenanceJson] | None = None) -> SanJson:
    """Return the document. A value that is unknown or does not apply is null. `maintenance` has the windows by part ID."""
    dead_lun_paths = _dead_lun_paths(san)
    links: list[SanLinkJson] = [
        {
            "node": link.node,
            "host_port": host_port_id(link.node, link.host_port) or None,
            "array_port": link.array_port or None,
            "state": status.state.value,
            "paths": status.paths,
            "paths_down": status.paths_down,
            "dead_lun_paths": dead_lun_paths[link],
        }
        for link, status in san.links.items()
    ]
    return {
        "parts": [
            _part_json(san, part, dead_lun_paths, (maintenance or {}).get(part.id)) for part in san.parts if part.kind in NAMED_KINDS
        ],
        "links": links,
        "causes": [cause.json() for cause in causes],
        "proposals": [proposal.json() for proposal in san.proposals],
    }


def _part_json(san: San, part: Part, dead_lun_paths: Counter[Link], maintenance: MaintenanceJson | None) -> SanPartJson:
    controller, source = "", ""
    if part.kind is PartKind.ARRAY_PORT:
        controller, source = san.controller_of(part.port)
    elif part.kind is PartKind.CONTROLLER:
        controller, source = part.name, min(san.controller_of(link.array_port)[1] for link in part.links)
    label = san.labels.get(part.port)
    fabric = _only_parent(san, part, PartKind.FABRIC) if part.port else None
    adapter = _only_parent(san, part, PartKind.ADAPTER) if part.kind is PartKind.HOST_PORT else None
    array = _only_parent(san, part, PartKind.ARRAY) if part.kind in (PartKind.ARRAY_PORT, PartKind.CONTROLLER) else None
    return {
        "id": part.id,
        "kind": part.kind.value,
        "name": part.name,
        "state": _part_state(san, part, dead_lun_paths),
        "node": part.node or None,
        "port": part.port or None,
        "paths": sum(san.links[link].paths for link in part.links),
        "paths_down": sum(san.links[link].paths_down for link in part.links),
        "dead_lun_paths": sum(dead_lun_paths[link] for link in part.links),
        "luns": len(san.luns_of(part)),
        "nodes": len({link.node for link in part.links}),
        "controller": controller or None,
        "controller_source": source or None,
        "fabric": label.fabric if label and label.fabric else fabric and fabric.name,
        "adapter": adapter and adapter.id,
        "array": array and array.id,
        "label": label._asdict() if label else None,
        "maintenance": maintenance,
    }


def _only_parent(san: San, part: Part, kind: PartKind) -> Part | None:
    parents = {parent.id: parent for link in part.links for parent in san.parts_of(link, kind)}
    return parents.popitem()[1] if len(parents) == 1 else None
