"""Whether the standby paths of an active/standby NVMe target would serve I/O after a stop.

Such a target moves a namespace only when its active gateway stops. It does not notice that a host has lost a cable or a switch.
"""

from collections.abc import Iterable
from typing import NamedTuple

from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import DOWN_STATES, Group, Pattern

_GATEWAY_KINDS = (PartKind.ARRAY_PORT, PartKind.CONTROLLER, PartKind.ARRAY)


class Gateway(NamedTuple):
    """The known array ports of a gateway. `possible_ports` are down and have no known controller, so they may belong to it too."""

    ports: set[str]
    possible_ports: set[str]


def active_gateway(san: San, group: Group) -> Gateway:
    """Return the gateway that serves these namespaces. It has each port through which any node can access them."""
    paths = set(group.pattern.paths)
    for node in san.nodes.values():
        for other in node.groups:
            if node.observes(other.pattern) and not other.luns.isdisjoint(group.luns):
                paths.update(other.pattern.paths)
    ports = {path.array_port for path in paths if not path.is_passive and path.state not in DOWN_STATES}
    for controller in {san.controller_of(port)[0] for port in ports} - {""}:
        ports |= san.by_id[f"controller:{controller}"].array_ports
    on_standby = {path.array_port for path in paths if path.is_passive}
    unassigned = {path.array_port for path in paths if not san.controller_of(path.array_port)[0]}
    return Gateway(ports, unassigned - ports - on_standby - {""})


def active_links(node: str, pattern: Pattern) -> set[Link]:
    """Return the links of the paths that need no takeover, whatever their state."""
    return {Link(node, path.host_port, path.array_port) for path in pattern.paths if not path.is_passive}


def stopped_ports(parts: Iterable[Part]) -> set[str]:
    """Return the array ports that stop with these parts. A port behind a stopped fabric keeps running."""
    return {port for part in parts if part.kind in _GATEWAY_KINDS for port in part.array_ports}


def has_active_and_standby(pattern: Pattern) -> bool:
    """Return whether a namespace has both an accessible path and a standby path that are not down."""
    return {path.is_passive for path in pattern.paths if path.state not in DOWN_STATES} == {True, False}


def stays_on_standby(san: San, group: Group, parts: Iterable[Part]) -> bool:
    """Return whether the namespaces have standby paths that would not help, because the active gateway outlasts the parts."""
    if not has_active_and_standby(group.pattern):
        return False
    stopped = stopped_ports(parts)
    return not stopped or not active_gateway(san, group).ports <= stopped
