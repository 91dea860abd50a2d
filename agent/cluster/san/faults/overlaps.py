"""The correction of a shortest answer in which one fault hides a part of another.

`explain_links` prefers the widest suspects. If a controller is down and one port of its partner fails, no link of that port's fabric
works, so the answer is the controller and the fabric. But only the links that a suspect explains alone are evidence against it, and
those are the port's. A narrower part that has all of these *own* links competes with the wide suspect. The first row that applies decides:

    fact                                                                 the cause names
    the own links went down before the shared ones                       the narrow part, whose problem is open and keeps its ID
    the wide suspect is a node, and only some of its ports have a link   the narrow part
    the narrow part is a fabric                                          the wide one, because the host ports have kept their links
    the own links went down after the shared ones                        the narrow part
    both went down together, unless the other fault began then too       the wide one, whose problem is open and keeps its ID
    a maintenance explains the own links                                 the narrow part
    the times are unknown, and a maintenance explains the shared links   the narrow part
    the wide suspect is a connection, and the shared links are unplugged the narrow part
    the wide suspect is on the array's side                              the wide one
    otherwise                                                            the narrow part

The loser remains an alternative, unless the times rule it out. While the times are known, a maintenance changes the answer in only one
way: a part in maintenance that is down is separated from a wider suspect that contains it. If all links went down together, the other
fault may explain the whole rest of that suspect.

A host port without a link is a fault that nothing on the array's side explains, so it is named even while its whole array is down.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence, Set
from functools import cached_property
from typing import NamedTuple

from agent.cluster.san.faults.cover import EXACT_UP_TO, Explanation, Suspect, explain_links
from agent.cluster.san.faults.direct_paths import unplugged_ports
from agent.cluster.san.faults.part_causes import BETWEEN_PARTS
from agent.cluster.san.faults.timing import Timing, timing
from agent.cluster.san.graph import San
from agent.cluster.san.parts import ARRAY_SIDE, KIND_ORDER, Link, Part, PartKind


class _Contest(NamedTuple):
    """A narrow part that competes with a wide suspect, because the `sharers` explain the other links. `is_open` means that both fit."""

    narrow: Suspect
    sharers: Sequence[Suspect]
    prefers_narrow: bool
    is_open: bool


class Overlaps:
    """The rules for one snapshot. `bad` and `good` are as in `explain_links`. The parts `in_maintenance` have only their certain links."""

    def __init__(self, san: San, bad: Set[Link], good: Set[Link], in_maintenance: Iterable[Part]) -> None:
        self._san, self._bad, self._good = san, bad, good
        self._planned = {link for part in in_maintenance if part.links.isdisjoint(good) for link in part.links if link in bad}
        """The links of the parts in maintenance that are really down."""

    def corrected(self, explanations: Sequence[Explanation]) -> list[Explanation]:
        """Return the explanations with the narrower parts, and with the faults that they hide. They cover the same links."""
        originals = [*explanations, *self._hidden_host_ports(explanations)]
        winners, contests = self._decide([explanation.suspect for explanation in originals])
        by_suspect = {explanation.suspect: explanation for explanation in originals}
        corrected = []
        for suspect, winner in winners.items():
            original = by_suspect.get(suspect, Explanation(suspect))
            losers = _losers(suspect, contests[suspect], winners) if suspect in contests else ()
            alternatives = (*losers, *self._ports_of_fabric(winner), *original.alternatives)
            corrected.append(original._replace(suspect=winner, alternatives=alternatives))
        return corrected

    def _decide(self, suspects: Sequence[Suspect]) -> tuple[dict[Suspect, Suspect], dict[Suspect, _Contest]]:
        """Return by suspect the one to name in its place, and its contest. A suspect that has become redundant is left out."""
        winners, contests = {suspect: suspect for suspect in suspects}, {}
        coverage = Counter(link for suspect in suspects for link in suspect.links)
        shared = {link for link, count in coverage.items() if count > 1}
        planned = [explanation.suspect for explanation in self._cover_exactly(self._san.parts, self._planned, self._planned)]

        def precedence(suspect: Suspect) -> tuple[bool, int]:
            """A suspect of which only a maintenance would remain is the first to give up its shared links."""
            own = suspect.links - shared
            is_only_planned = bool(own) and own <= self._planned and not suspect.links <= self._planned
            return is_only_planned, KIND_ORDER[suspect.parts[-1].kind]

        for wide in sorted(suspects, key=precedence, reverse=True):
            inside = [part for part in planned if part.links < wide.links and any(coverage[link] == 1 for link in part.links)]
            if not inside and shared.isdisjoint(wide.links):
                continue
            if all(coverage[link] > 1 for link in wide.links) and self._has_no_host_side(wide):
                coverage.subtract(winners.pop(wide).links)
                continue
            sharers = [other for other in suspects if other is not wide and not other.links.isdisjoint(wide.links)]
            contest = self._contest(wide, sharers)
            if inside and not (contest and contest.prefers_narrow):
                contest = self._contest(wide, [*sharers, *inside]) or contest
            if contest is None:
                continue
            contests[wide] = contest
            inside = [part for part in inside if part in contest.sharers]
            released = wide.links.difference(contest.narrow.links, *(part.links for part in inside))
            # Of two suspects that could each do without their shared links, one has to keep them.
            if contest.prefers_narrow and all(coverage[link] > 1 for link in released):
                coverage.subtract(released)
                winners |= {wide: contest.narrow} | {part: part for part in inside}
        return winners, contests

    def _contest(self, wide: Suspect, sharers: Sequence[Suspect]) -> _Contest | None:
        """Apply the table. Return None if no narrower part has all own links."""
        explained = frozenset().union(*(other.links for other in sharers))
        only_unplugged_here = self._explained_unplugged(wide).difference(*map(self._explained_unplugged, sharers))
        own = (wide.links - explained) | only_unplugged_here
        if not own or (narrow := self._narrowest(own)) is None or not narrow.links < wide.links:
            return None
        shared = wide.links - narrow.links
        order = timing(self._san, own, shared)
        order_of_others = timing(self._san, explained - wide.links, shared)
        is_connection = all(part.kind in BETWEEN_PARTS for part in narrow.parts)
        is_node = wide.parts[0].kind is PartKind.HOST
        ports_differ = not wide.links.isdisjoint(self._unplugged) and self._any_has_link(wide.links)
        if order is Timing.EARLIER or (is_node and ports_differ):
            return _Contest(narrow, sharers, prefers_narrow=True, is_open=False)
        if is_connection and not self._have_links(own):  # a host port fails far more often than one of its connections
            return None
        if order is Timing.TOGETHER and order_of_others is not Timing.TOGETHER:
            return _Contest(narrow, sharers, prefers_narrow=False, is_open=order_of_others is Timing.UNKNOWN)
        is_own_planned, is_shared_planned = own <= self._planned, shared <= self._planned
        is_planned = is_own_planned != is_shared_planned and (is_own_planned or order is Timing.UNKNOWN)
        is_unplugged_connection = all(part.kind in BETWEEN_PARTS for part in wide.parts) and shared <= self._unplugged
        prefers_narrow = order is Timing.LATER or is_planned or is_unplugged_connection or not self._has_no_host_side(wide)
        # A node is no part to repair, so it adds nothing to a host port that has no link.
        is_open = not (prefers_narrow and is_node and own <= self._unplugged)
        return _Contest(narrow, sharers, prefers_narrow and narrow.parts[0].kind is not PartKind.FABRIC, is_open)

    def _narrowest(self, links: Set[Link]) -> Suspect | None:
        """Return the suspect with the fewest bad links among those that have all of these."""
        parts = [part for part in self._san.parts_of(min(links)) if links <= part.links and part.links.isdisjoint(self._good)]
        if not parts:
            return None
        fewest = min((part.links.intersection(self._bad) for part in parts), key=len)
        return Suspect(fewest, tuple(part for part in parts if part.links.intersection(self._bad) == fewest))

    def _cover_exactly(self, parts: Iterable[Part], links: Set[Link], allowed: Set[Link]) -> list[Explanation]:
        """Explain these links with parts that have no bad link beyond the `allowed` ones."""
        return explain_links(parts, links, self._good | (self._bad - allowed)) if links else []

    # -- the links of the host ports ----------------------------------------------------------------------------------

    @cached_property
    def _unplugged(self) -> frozenset[Link]:
        """The bad links whose host ports have lost their link to a switch.

        A port that is cabled directly loses its link with the array, whatever its labels say. Only a switch leads from several nodes to
        one array port.
        """
        ports = unplugged_ports(self._san)
        array_ports = (part for part in self._san.parts if part.kind is PartKind.ARRAY_PORT)
        switched = {part.port for part in array_ports if len({link.node for link in part.links}) > 1} if ports else set()
        return frozenset(link for link in self._bad if link.array_port in switched and (link.node, link.host_port) in ports)

    @cached_property
    def _ports_with_link(self) -> set[tuple[str, str]]:
        return {(node.name, port.id) for node in self._san.nodes.values() for port in node.ports.host_ports if port.link == "up"}

    def _have_links(self, links: Iterable[Link]) -> bool:
        return all((link.node, link.host_port) in self._ports_with_link for link in links)

    def _any_has_link(self, links: Iterable[Link]) -> bool:
        return any((link.node, link.host_port) in self._ports_with_link for link in links)

    def _has_no_host_side(self, suspect: Suspect) -> bool:
        return all(part.kind in ARRAY_SIDE for part in suspect.parts)

    def _explained_unplugged(self, suspect: Suspect) -> frozenset[Link]:
        """Return the links whose host ports may have lost their link through this suspect."""
        kinds, unplugged = {part.kind for part in suspect.parts} - ARRAY_SIDE, suspect.links & self._unplugged
        # A switch takes the links of several ports. A fabric may have further switches, whose ports keep theirs.
        is_one_port = len({(link.node, link.host_port) for link in unplugged}) == 1
        is_own_fault = kinds == {PartKind.FABRIC} and is_one_port and self._any_has_link(suspect.links)
        return unplugged if kinds and not is_own_fault else frozenset()

    def _hidden_host_ports(self, explanations: Iterable[Explanation]) -> list[Explanation]:
        """Return the explanations for the host ports whose loss of link no suspect explains."""
        hidden = self._unplugged.difference(*(self._explained_unplugged(explanation.suspect) for explanation in explanations))
        parts = (part for part in self._san.parts if part.kind not in ARRAY_SIDE)
        return [explanation._replace(is_behind_another=True) for explanation in self._cover_exactly(parts, hidden, self._unplugged)]

    def _ports_of_fabric(self, suspect: Suspect) -> Iterator[tuple[Suspect, ...]]:
        """Yield the array ports of a fabric whose host ports all have their links, if they are few enough to have failed together."""
        if suspect.parts[0].kind is PartKind.FABRIC and self._have_links(suspect.links):
            array_ports = (part for part in self._san.parts if part.kind is PartKind.ARRAY_PORT)
            ports = tuple(explanation.suspect for explanation in self._cover_exactly(array_ports, suspect.links, suspect.links))
            if len(ports) <= EXACT_UP_TO and sum(len(port.links) for port in ports) == len(suspect.links):
                yield ports


def _losers(wide: Suspect, contest: _Contest, winners: dict[Suspect, Suspect]) -> tuple[tuple[Suspect, ...], ...]:
    """Return the alternative that a contest leaves. The narrow part needs those sharers too that are not named as they were."""
    if not contest.is_open:
        return ()
    if winners[wide] != wide:
        return ((wide,),)
    return ((contest.narrow, *(other for other in contest.sharers if winners.get(other) != other)),)
