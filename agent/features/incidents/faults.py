"""Faults: the causes and problems of one moment, in the form that the tracker follows over time."""

from collections.abc import Iterator, Mapping, Sequence, Set
from typing import NamedTuple

from agent.cluster.san.parts import Link, host_port_id
from agent.cluster.san.paths import DOWN_STATES, Pattern
from agent.features.incidents.model import ACCESS, Headline, Level, fewest
from store.codes.entry import Code, Severity
from store.codes.table import lookup_condition, worst_first

NO_LINKS: frozenset[Link] = frozenset()


class Share(NamedTuple):
    """The LUNs of one node that a fault harms alike."""

    node: str
    luns: frozenset[str]
    paths_left: int | None
    is_error: bool


class SeenFault(NamedTuple):
    """A cause or a problem at one moment. A `minor` fault also occurs during normal work, so it counts only if it lasts."""

    headline: Headline
    affected: Mapping[str, Set[str]]
    """The IDs of the resources, by node."""
    message: str = ""
    links: frozenset[Link] = NO_LINKS
    part_links: frozenset[Link] = NO_LINKS
    """All links of the part, including those whose state is unknown."""
    paths_left: int | None = None
    is_error: bool = False
    planned: bool = False
    minor: bool = False
    part_shares: Sequence[Share] = ()
    """The harm of a failed part, which differs from LUN to LUN."""
    lacks_diagnosis: bool = False

    @property
    def resources(self) -> set[str]:
        return set().union(*self.affected.values())

    def shares(self) -> Iterator[Share]:
        """Yield at least one share for each affected node."""
        yield from self.part_shares
        for node in self.affected.keys() - {share.node for share in self.part_shares}:
            luns = frozenset(() if self.headline.kind == "storage" else self.affected[node])
            yield Share(node, luns, self.paths_left if luns else None, self.is_error and self.headline.level is not Level.PART)

    def without(self, dead: Mapping[str, Set[str]]) -> "SeenFault":
        """Return the fault of a part without these LUNs, which are given by node."""
        if not any(dead.get(node) for node in self.affected):
            return self
        rest = (share._replace(luns=share.luns.difference(dead.get(share.node, ()))) for share in self.part_shares)
        shares = [share for share in rest if share.luns]
        return self._replace(
            affected={node: frozenset(luns).difference(dead.get(node, ())) for node, luns in self.affected.items()},
            part_shares=shares,
            paths_left=fewest(share.paths_left for share in shares),
            is_error=any(share.is_error for share in shares),
        )


def problem_fault(
    family: str, level: Level, kind: str, code: Code, node: str, ids: Set[str], links: frozenset[Link] = NO_LINKS
) -> SeenFault:
    """Return the fault for a problem of these resources on one node."""
    entry = lookup_condition(code)
    is_error = entry is not None and entry.severity is Severity.ERROR
    headline = Headline(family, level, code, code_description(code), kind, weight=code_weight(code), suspects=common_ports(links))
    leaves_damage = entry is not None and bool(entry.follow_up)
    minor = not is_error and not leaves_damage and family != ACCESS
    return SeenFault(headline, {node: ids}, links=links, is_error=is_error, minor=minor)


def code_description(code: Code) -> str:
    """Return the description of a code, or the code itself if it is from another version."""
    entry = lookup_condition(code)
    return entry.description if entry is not None else code


def code_weight(code: Code) -> tuple[int, int]:
    """Return the weight of a headline with this code. A worse code has a greater weight."""
    severity, position, _ = worst_first(code)
    return -severity, -position


def common_ports(links: frozenset[Link]) -> frozenset[str]:
    """Return the part IDs of the ports that all of these links use."""
    ends = [frozenset({host_port_id(link.node, link.host_port), link.array_port}) for link in links]
    return ends[0].intersection(*ends) - {""} if ends else frozenset()


def links_of_down_paths(node: str, pattern: Pattern) -> frozenset[Link]:
    """Return the links on which a pattern of this node has a down path."""
    return frozenset(Link(node, path.host_port, path.array_port) for path in pattern.paths if path.state in DOWN_STATES)
