"""The LUNs that have down paths, and whether their links or the LUNs themselves explain that."""

from collections import defaultdict
from collections.abc import Iterable, Sequence, Set
from typing import NamedTuple

from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.direct_paths import DirectPath
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import DOWN_STATES, UP_STATES, Group, PathState, Pattern, SanNode


class Loss(NamedTuple):
    """The LUNs of one pattern on one node, with the link of each of their down paths."""

    node: str
    group: Group
    links: tuple[Link, ...]


def observed_groups(san: San) -> list[tuple[str, Group]]:
    """Return the LUNs whose paths count, with their node. Those of a node that is in maintenance or has left do not."""
    nodes = (node for node in san.nodes.values() if not node.maintenance and not node.left)
    return _observed_luns(nodes)


def _observed_luns(nodes: Iterable[SanNode]) -> list[tuple[str, Group]]:
    return [(node.name, group) for node in nodes for group in node.groups if node.observes(group.pattern) and not group.pattern.is_stand_in]


def find_losses(san: San) -> list[Loss]:
    """Return the losses among the `observed_groups`."""
    return _losses_of(observed_groups(san))


def _losses_of(groups: Iterable[tuple[str, Group]]) -> list[Loss]:
    losses = []
    for node, group in groups:
        down = (path for path in group.pattern.paths if path.state in DOWN_STATES and not path.left_out)
        if links := tuple(Link(node, path.host_port, path.array_port) for path in down):
            losses.append(Loss(node, group, links))
    return losses


def paths_left_of(pattern: Pattern) -> int:
    """Return the number of paths that the host can use for I/O.

    Unlisted paths and those whose ALUA state allows no I/O are unknown, not dead. If no other path is left, they count as one. If they
    are down too, the LUN's own error reports that.
    """
    usable = sum(path.state in UP_STATES and path.state is not PathState.NO_ACCESS and not path.is_passive for path in pattern.paths)
    return max(usable, 1) if pattern.truncated or lacks_access(pattern) else usable


def lacks_access(pattern: Pattern) -> bool:
    """Return whether paths are up, but the ALUA state of each allows no I/O."""
    return {path.state for path in pattern.paths if path.state in UP_STATES} == {PathState.NO_ACCESS}


def looks_unmapped(loss: Loss, down: Set[Link]) -> bool:
    """Return whether LUNs have no path left for a reason of their own. If links are down, one more failed path does not show that."""
    if loss.group.pattern.is_unmapped:
        return True
    return not paths_left_of(loss.group.pattern) and (down.isdisjoint(loss.links) or len(set(loss.links) - down) > 1)


def luns_by_node(losses: Iterable[Loss], direct: Iterable[DirectPath] = ()) -> dict[str, frozenset[str]]:
    """Return, by node, the LUNs of the losses and of the direct uses."""
    luns = defaultdict(list)
    for loss in losses:
        luns[loss.node].append(loss.group.luns)
    for path in direct:
        luns[path.link.node].append(path.luns)
    return {node: sets[0] if len(sets) == 1 else frozenset().union(*sets) for node, sets in luns.items()}


def fully_explained(san: San, links: Set[Link]) -> dict[str, frozenset[str]]:
    """Return, by node, the LUNs that have down paths and have all of them on these links."""
    return luns_by_node(loss for loss in find_losses(san) if links >= set(loss.links))


def failed_on_working_links(san: San, causes: Sequence[Cause]) -> dict[str, frozenset[str]]:
    """Return, by node, the LUNs whose down paths are no fault of a port or a cable, because other paths over the same links work."""
    suspected = {link for cause in causes for link in cause.links | cause.failing_links | cause.sick_links}
    luns = fully_explained(san, {link for link, status in san.links.items() if status.state is LinkState.UP} - suspected)
    for cause in causes:
        if cause.kind is CauseKind.LUN:
            luns |= {node: wwids.union(luns.get(node, ())) for node, wwids in cause.affected.items()}
    return luns


def dead_luns(san: San) -> dict[str, frozenset[str]]:
    """Return, by node, the LUNs that have no path for a reason of their own. Unlike the causes, this includes nodes in maintenance."""
    down = {link for link, status in san.links.items() if status.state is LinkState.DOWN}
    observed = _observed_luns(san.nodes.values())
    return luns_by_node(loss for loss in _losses_of(observed) if looks_unmapped(loss, down))
