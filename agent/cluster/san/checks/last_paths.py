"""The LUNs in use whose working paths all lead through parts that are about to be stopped."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from agent.cluster.san.checks.dependence import Dependence
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.takeover import active_links, stays_on_standby
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import DOWN_STATES, InUse, LunAccess, Pattern


class LastPaths(NamedTuple):
    """LUNs of one node, and the titles of the parts that carry their working paths."""

    node: str
    luns: frozenset[str]
    attachment: LunAccess
    parts: tuple[str, ...]


def with_certain_links(exposures: Exposures, part: Part) -> Part:
    """Return the part without the links that only may pass through it, as a partly labelled fabric has them."""
    return part._replace(links=frozenset(link for link in part.links if exposures.of(link, [part]).dependence is Dependence.CERTAIN))


def covered_arrays(san: San, part: Part) -> list[Part]:
    """Return the arrays of which a part covers every port. Its maintenance is a planned outage of these arrays."""
    if part.node:
        return []
    return [array for array in san.parts if array.kind is PartKind.ARRAY and array.links <= part.links]


def find_last_paths(san: San, pending: Sequence[Part]) -> Iterator[LastPaths]:
    """Yield the LUNs that would lose their last path if the `pending` parts were stopped, unless their whole array is to be stopped."""
    stopping = frozenset().union(*(part.links for part in pending))
    planned_outage = frozenset().union(*(array.links for part in pending for array in covered_arrays(san, part)))
    for node in san.nodes.values():
        if not node.fresh or node.left:
            continue
        for group in node.groups:
            pattern, luns = group
            if not pattern.known or pattern.truncated or not _may_be_in_use(pattern):
                continue
            working = _links(node.name, pattern, without=DOWN_STATES)
            if not working.isdisjoint(stopping) and stays_on_standby(san, group, pending):
                working &= active_links(node.name, pattern)
            if working and working <= stopping and not _links(node.name, pattern) <= planned_outage:
                titles = tuple(part.title for part in pending if not part.links.isdisjoint(working))
                yield LastPaths(node.name, luns, pattern.attachment, titles)


def _may_be_in_use(pattern: Pattern) -> bool:
    if pattern.attachment is LunAccess.DIRECT:
        return pattern.in_use is InUse.YES  # an unconfirmed use may be a probe
    return pattern.in_use is not InUse.NO


def _links(node: str, pattern: Pattern, without: Collection[str] = ()) -> set[Link]:
    return {Link(node, path.host_port, path.array_port) for path in pattern.paths if path.state not in without}
