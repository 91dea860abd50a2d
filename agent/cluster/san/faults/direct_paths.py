"""The paths of disks that are in use without or beside a map. Nothing checks such a path, so its state follows from other evidence."""

from collections.abc import Collection, Iterable, Iterator, Set
from typing import NamedTuple

from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, PartKind
from agent.cluster.san.paths import DOWN_STATES, InUse, LunAccess


class DirectPath(NamedTuple):
    """The LUNs that a node uses directly over one link."""

    link: Link
    luns: frozenset[str]


def direct_paths(san: San) -> Iterator[DirectPath]:
    """Yield the confirmed direct uses on the reachable nodes, as far as their links are known."""
    for node in san.nodes.values():
        if not node.fresh or node.left:
            continue
        for pattern, luns in node.groups:
            if pattern.attachment is not LunAccess.DIRECT or pattern.in_use is not InUse.YES:
                continue
            for path in pattern.paths:
                link = Link(node.name, path.host_port, path.array_port)
                if link in san.links:
                    yield DirectPath(link, luns)


def lost_direct_paths(san: San, presumed_down: Set[Link] = frozenset()) -> Iterator[DirectPath]:
    """Yield the direct uses whose path is down. `presumed_down` are links that no map uses, and that lead through a part that is down."""
    unplugged = unplugged_ports(san)
    for link, luns in direct_paths(san):
        state = san.links[link].state
        has_dead_end = link in presumed_down or (link.node, link.host_port) in unplugged
        if state is LinkState.DOWN or (state is LinkState.UNKNOWN and has_dead_end):
            yield DirectPath(link, luns)
        elif failed := luns & _failed_in_maps(san, link):
            yield DirectPath(link, failed)


def unplugged_ports(san: San) -> set[tuple[str, str]]:
    """Return the node and the ID of each host port that reports that its link is down."""
    return {(node.name, port.id) for node in san.nodes.values() for port in node.ports.host_ports if port.link == "down"}


def are_unplugged(san: San, links: Iterable[Link], unplugged: Collection[tuple[str, str]]) -> bool:
    """Return whether the host port of each link has lost its link to a switch. `unplugged` is the result of `unplugged_ports`."""
    return all((link.node, link.host_port) in unplugged and san.parts_of(link, PartKind.FABRIC) for link in links)


def _failed_in_maps(san: San, link: Link) -> set[str]:
    """Return the LUNs whose maps have only down paths over a link."""
    failed: set[str] = set()
    for pattern, luns in san.links[link].groups:
        states = {path.state for path in pattern.paths if (path.host_port, path.array_port) == (link.host_port, link.array_port)}
        if san.nodes[link.node].observes(pattern) and states <= DOWN_STATES:
            failed |= luns
    return failed
