"""The faults of the parts of the SAN, from the current causes."""

from collections import defaultdict
from collections.abc import Callable, Sequence, Set

from msgspec.structs import replace

from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.losses import paths_left_of
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import LunAccess
from agent.features.incidents.faults import NO_LINKS, SeenFault, Share, common_ports, links_of_down_paths
from agent.features.incidents.model import ACCESS, SICK, Headline, Level, fewest
from store.codes import maps

_JOINED_PREFIX = "ports:"


class PartFaults:
    """The conversion of causes into faults.

    `down_links` are the links of all causes, and `planned` the IDs of the causes that a maintenance explains. `lacks_reports(luns)`
    returns whether some node does not report the state of these LUNs.
    """

    def __init__(
        self, san: San, causes: Sequence[Cause], down_links: frozenset[Link], planned: Set[str], lacks_reports: Callable[[Set[str]], bool]
    ) -> None:
        self._san = san
        self._causes = causes
        self._down_links = down_links
        self._planned = planned
        self._lacks_reports = lacks_reports

    def faults(self) -> list[SeenFault]:
        """Return a fault for each cause. The down ports of a controller that is only proposed have a cause each, but share a fault."""
        faults = list(map(self._cause_fault, self._causes))
        for proposal in self._san.proposals:
            # A port in maintenance is down for a reason of its own.
            down = {fault.headline.id: fault for fault in faults if fault.headline.family == ACCESS and not fault.planned}
            ports = sorted(down.keys() & proposal.ports)
            if len(ports) > 1:
                members = [down[port] for port in ports]
                faults = [fault for fault in faults if fault not in members]
                faults.append(_joined_ports(members, sorted(map(self._san.port_name, ports))))
        return faults

    def _cause_fault(self, cause: Cause) -> SeenFault:
        down = self._own_down_links(cause)
        links = down or cause.sick_links
        shares, dead = self._shares(cause)
        fault = SeenFault(
            self._headline(cause, links, is_down=bool(down)),
            cause.affected,
            cause.message,
            links=links,
            part_links=cause.parts[0].links | links,
            paths_left=cause.paths_left,
            is_error=not cause.paths_left,
            planned=cause.id in self._planned,
            part_shares=shares,
        )
        return fault.without(dead)

    def _own_down_links(self, cause: Cause) -> frozenset[Link]:
        down = cause.links | cause.failing_links
        if cause.parts[0].kind is not PartKind.NODE_CONTROLLER:
            return down
        # A dead host port and one link of a dead array port also look like this, while only some nodes report the array port.
        # Without the links of other causes, the fault fits into the array port's episode.
        return down.difference(*(other.links | other.failing_links for other in self._causes if other is not cause)) or down

    def _headline(self, cause: Cause, links: frozenset[Link], *, is_down: bool) -> Headline:
        part = cause.parts[0]
        if is_down:
            family, condition = ACCESS, "failing" if cause.failing_links else "down"
        else:
            family, condition = SICK, "slow or erring"
        name = f"all ports of {part.name}" if part.kind is PartKind.HOST else part.title
        weight = (len(links), len(cause.links & links))
        suspects = self._suspects(part, links, is_down=is_down).union(other.id for other in cause.parts)
        headline = Headline(family, Level.PART, maps.COMMON_CAUSE, condition, "part", part.id, name, weight, suspects)
        # Only a second node can tell a part of one node from a part that the nodes share.
        alternative = next((other.title for other in cause.parts if bool(other.node) != bool(part.node)), "")
        if is_down and alternative and self._lacks_reports(set().union(*cause.affected.values())):
            return replace(headline, alternative=alternative)
        if cause.link is not None:
            return replace(headline, name=cause.link.title)
        return headline

    def _suspects(self, part: Part, links: frozenset[Link], *, is_down: bool) -> frozenset[str]:
        """Return the IDs of the other parts whose failure could explain these links."""
        suspects = common_ports(links)
        if part.kind is PartKind.NODE_CONTROLLER:
            suspects |= {controller.id for controller in self._san.parts_of(min(links), PartKind.CONTROLLER)}
        # A sick part still has working paths.
        return not_working(self._san, suspects) if is_down else suspects

    def _shares(self, cause: Cause) -> tuple[list[Share], dict[str, set[str]]]:
        """Return the harm of a cause, and by node the LUNs that have no path for another reason. Those belong to another fault."""
        shares = [Share(path.link.node, path.luns, 0, True) for path in cause.direct]
        dead: dict[str, set[str]] = defaultdict(set, {node: set(luns) for node, luns in cause.charged_to_others.items()})
        for node, affected in cause.affected.items():
            for pattern, luns in self._san.nodes[node].groups:
                common = luns if luns is affected else luns & affected
                if not common or pattern.attachment is LunAccess.DIRECT:
                    continue
                paths_left = paths_left_of(pattern)
                shares.append(Share(node, common, paths_left, not paths_left))
                if not paths_left and not links_of_down_paths(node, pattern) <= self._down_links:
                    dead[node] |= common
        return shares, dead


def not_working(san: San, part_ids: frozenset[str]) -> frozenset[str]:
    """Return those of the parts through which no node has a working path."""
    parts = (san.by_id[part_id] for part_id in part_ids if part_id in san.by_id)
    return frozenset(part.id for part in parts if not any(san.links[link].paths_up for link in part.links))


def links_of_subject(san: San, subject: str) -> frozenset[Link]:
    """Return all links of the part, or of the joined ports, that a headline names."""
    part_ids = subject.removeprefix(_JOINED_PREFIX).split("+") if subject.startswith(_JOINED_PREFIX) else [subject]
    return NO_LINKS.union(*(san.by_id[part_id].links for part_id in part_ids if part_id in san.by_id))


def _joined_ports(faults: Sequence[SeenFault], names: Sequence[str]) -> SeenFault:
    """Return one fault for those of several array ports. It names the ports, because their controller is not certain."""
    affected: dict[str, set[str]] = defaultdict(set)
    for fault in faults:
        for node, luns in fault.affected.items():
            affected[node].update(luns)
    headlines = [fault.headline for fault in faults]
    subject, name = _JOINED_PREFIX + "+".join(headline.id for headline in headlines), f"array ports {', '.join(names)}"
    condition = "down" if all(headline.condition == "down" for headline in headlines) else "failing"
    weight = tuple(map(sum, zip(*(headline.weight for headline in headlines), strict=True)))
    return SeenFault(
        Headline(ACCESS, Level.PART, maps.COMMON_CAUSE, condition, "part", subject, name, weight),
        affected,
        f"The paths to {name} are {condition}. These ports are probably on one controller.",
        links=NO_LINKS.union(*(fault.links for fault in faults)),
        part_links=NO_LINKS.union(*(fault.part_links for fault in faults)),
        paths_left=fewest(fault.paths_left for fault in faults),
        is_error=any(fault.is_error for fault in faults),
        part_shares=[share for fault in faults for share in fault.part_shares],
    )
