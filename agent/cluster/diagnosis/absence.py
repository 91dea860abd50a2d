"""Why a node does not see a LUN or a namespace that other nodes have. This is information, and never a problem. This module does no I/O."""

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from apply.cells.connections import ConnectionFacts
from apply.host.identity.transports import Medium, is_in_session, is_nvme, medium_of
from store.errors import abbreviate_list
from store.shell import shell_command

NOT_CONNECTED, NOT_PRESENTED, UNKNOWN = "not-connected", "not-presented", "unknown"
_MAX_LISTED = 8


class Route(NamedTuple):
    """An array port through which another node reaches the disk, and the lower-case iSCSI target or subsystem, if any."""

    port: str
    target: str = ""
    is_namespace: bool = False

    @property
    def uses_nvme(self) -> bool:
        """Whether the disk is a namespace, with native multipath or below a map."""
        return self.is_namespace or is_nvme(self.port)


class LackingNode(NamedTuple):
    """A node without the disk. `gap` is the reason why that is uncertain, if it is."""

    name: str
    facts: ConnectionFacts
    working_ports: Collection[str] = ()
    """The array ports through which its other disks work."""
    gap: str = ""


class Absence(NamedTuple):
    """The explanation for one node. `ports` are the IDs of the array ports that the message names."""

    reason: str
    ports: Sequence[str]
    initiators: Sequence[str]
    message: str
    hint: str


def explain_absence(node: LackingNode, routes: Collection[Route], port_name: Callable[[str], str]) -> Absence:
    """Return why a node lacks the disk that the other nodes reach over these routes."""
    targets_at = {port.id: port.targets for port in node.facts.ports}
    reached = [route for route in routes if route.port in targets_at or route.port in node.working_ports]
    connected = [route for route in reached if not route.target or route.target in (targets_at.get(route.port) or [route.target])]
    ports = sorted({route.port for route in connected or routes})
    where, initiators = abbreviate_list([port_name(port) for port in ports], _MAX_LISTED), _initiators(node.facts, routes)
    host = f"the host with {abbreviate_list(initiators, _MAX_LISTED)}" if initiators else "this host"

    def absence(reason: str, message: str, hint: str) -> Absence:
        return Absence(reason, ports, initiators, message, hint)

    if node.gap:
        return absence(UNKNOWN, f"it is not known whether the node sees it, because {node.gap}", "")
    is_connected = f"the other nodes reach it through {where}, to which the node is connected too"
    rescan = shell_command("pathmesh", "lun", "rescan", "--node", node.name)
    if any(route.uses_nvme for route in connected):
        hint = f"If the node needs it, attach it on the array to {host}. If it does not appear, run `{rescan}`"
        return absence(NOT_PRESENTED, f"{is_connected}, so it is not attached to the node or has not been scanned", hint)
    if connected:
        hint = f"If the node needs it, map it on the array to {host}, and run `{rescan}`"
        return absence(NOT_PRESENTED, f"{is_connected}, so it is not mapped to the node or has not been scanned", hint)
    hint = f"If the node needs it, allow {host} on the array, and {_how_to_connect(routes)}"
    if reached:
        targets = abbreviate_list(sorted({route.target for route in reached}), _MAX_LISTED)
        return absence(NOT_CONNECTED, f"the node has no connection to {targets}, which the other nodes reach at {where}", hint)
    if node.facts.complete and all(medium_of(port) in (Medium.IP, Medium.FC) for port in ports):
        return absence(NOT_CONNECTED, f"the node has no connection to {where}, through which the other nodes reach it", hint)
    message = f"the node has no disk behind {where}, through which the other nodes reach it, and it is not known whether it is connected"
    return absence(UNKNOWN, message, f"If the node needs it, check the connection and the mapping to {host}, and run `{rescan}`")


def _how_to_connect(routes: Collection[Route]) -> str:
    if any(route.uses_nvme for route in routes):
        return "connect the node to the subsystem"
    return "log the node in to the target" if any(is_in_session(route.port) for route in routes) else "check its zoning and its cables"


def _initiators(facts: ConnectionFacts, routes: Collection[Route]) -> list[str]:
    """Return the node's names in the protocols of these routes."""
    names: set[str] = set()
    for route in routes:
        if route.uses_nvme:
            names.update((facts.host_nqns_by_subsystem or {}).get(route.target) or facts.host_nqns)
        elif is_in_session(route.port):
            names.update(facts.iscsi_names)
        elif medium_of(route.port) is Medium.FC:
            names.update(facts.wwpns)
    return sorted(names)
