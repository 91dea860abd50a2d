"""The figures and the sentences of a cause that names a part whose paths are down."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence, Set
from typing import NamedTuple

from agent.cluster.san.faults.causes import Cause, CauseKind, Harm
from agent.cluster.san.faults.charges import Charges
from agent.cluster.san.faults.cover import Explanation, Suspect
from agent.cluster.san.faults.direct_paths import DirectPath, are_unplugged, direct_paths, lost_direct_paths, unplugged_ports
from agent.cluster.san.faults.losses import Loss, lacks_access, looks_unmapped, luns_by_node, observed_groups, paths_left_of
from agent.cluster.san.faults.remainder import PathsLeft, RemainingPaths
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import ARRAY_SIDE, Link, Part, PartKind
from agent.cluster.san.paths import DOWN_STATES, LunAccess, PathState, SanNode
from agent.cluster.san.wording import either, paths_of, paths_through, title_of_paths
from store.codes.sentence import Sentence, Summary
from store.errors import abbreviate_list, amount

BETWEEN_PARTS = frozenset({PartKind.LINK, PartKind.NODE_CONTROLLER})
"""The kinds that are connections between physical parts. A cause prefers to name a physical part."""
_CLEARED_OR_NAMED = frozenset({PartKind.HOST_PORT, PartKind.ADAPTER, PartKind.HOST, PartKind.ARRAY_PORT})
"""The parts that the link of a host port clears, and the array ports, which the sentence then names anyway."""
_MAX_NAMED_PORTS = 3


class _Extent(NamedTuple):
    """The size of an outage, for the first sentences of its cause. `Cause` describes the flags."""

    paths_down: int
    paths_up: int
    luns: int
    nodes: int
    truncated: bool
    failing: bool
    only_missing: bool
    flapping: bool

    def summary(self, place: str, title: str = "") -> Summary:
        """Return the first sentence. `place` is a phrase such as `to array port CT0.FC0`, for which a brief form may use the `title`."""
        if self.truncated:
            sentence = brief = Sentence(f"At least {self.paths_down} paths {place} are down")
        elif self.paths_down == 1 and not self.failing:  # the others are those of silent nodes
            sentence = brief = Sentence(f"One path {place} is down")
        elif not self.failing:
            sentence = Sentence(f"{paths_of(self.paths_down)} {place} are down")
            brief = Sentence(f"{self.paths_down} paths down", title) if title and self.paths_down != 2 else sentence
        else:
            share = f"{self.paths_down} of {self.paths_down + self.paths_up}"
            condition, fault = ("missing", share) if self.only_missing else ("failing", f"{share} are down")
            sentence = brief = Sentence(fault, f"Paths {place} are {condition}")
        return Summary(f"{sentence.text} ({amount(self.luns, 'LUN')}, {amount(self.nodes, 'node')})", sentence.text, brief)

    def opening(self, place: str, other_suspects: Sequence[str]) -> str:
        """Return the sentences before those about the paths that are left."""
        sentences = [f"{self.summary(place).text}."]
        if self.flapping:
            sentences.append("They are flapping.")
        if other_suspects:
            sentences.append(f"The cause may also be {either(other_suspects)}.")
        return " ".join(sentences)


class PartCauses:
    """The builder of the causes that name a part. Its indexes by link keep the cost of a cause independent of the other causes."""

    def __init__(
        self,
        san: San,
        losses: Sequence[Loss],
        partly_down: frozenset[Link],
        lun_name: Callable[[str], str],
        down: Set[Link],
        failing: Set[Link],
    ) -> None:
        self._san = san
        self._down = down
        self._faulty = frozenset(down | failing)
        self._partly_down = partly_down
        self._lun_name = lun_name
        self._unplugged = unplugged_ports(san)
        self._losses = losses
        self._losses_on: dict[Link, list[int]] = defaultdict(list)
        self._down_again: set[Link] = set()
        for index, loss in enumerate(losses):
            self._down_again.update(
                Link(loss.node, path.host_port, path.array_port) for path in loss.group.pattern.paths if path.down_again
            )
            for link in loss.links:
                self._losses_on[link].append(index)
        self._direct = {path.link: path for path in direct_paths(san) if not san.nodes[path.link.node].maintenance}
        self._direct_links = frozenset(self._direct)
        self._lost_direct = {path.link: path for path in lost_direct_paths(san)}
        patterns = [group.pattern for _, group in observed_groups(san)]
        self._fewest_paths = min(map(paths_left_of, patterns))
        self._counts_all_luns = not self._direct and not any(pattern.truncated for pattern in patterns)
        self._lacks_reports = any(map(_has_unknown_paths, san.nodes.values()))

    def build(self, explanation: Explanation, charges: Charges | None = None) -> Cause:
        """Build the cause for one suspect. Without `charges`, it has the outage of every LUN that has only faulty links."""
        parts = self._likely_parts(explanation.suspect)
        alternatives = tuple(tuple(self._likely_parts(other)[0] for other in cover) for cover in explanation.alternatives)
        failing = parts[0].links & self._partly_down
        links = (explanation.suspect.links & self._faulty) | failing  # without those of silent nodes
        losses = [self._losses[index] for index in sorted({index for link in links for index in self._losses_on[link]})]
        direct = self._direct_losses(parts, links, is_down=not failing)
        affected = luns_by_node(losses, direct)
        luns = frozenset().union(*affected.values())
        extent = _Extent(
            paths_down=self._paths_down(links, losses, direct),
            paths_up=sum(self._san.links[link].paths_up for link in links),
            luns=len(luns),
            nodes=len(affected),
            truncated=any(loss.group.pattern.truncated for loss in losses),
            failing=bool(failing),
            only_missing=bool(failing) and not direct and not any(_has_failed_path(loss, links) for loss in losses),
            flapping=links <= self._down_again,
        )

        own, dead_anyway, of_others = self._split_losses(losses, parts[0].id, charges)
        own_direct = tuple(path for path in direct if charges is None or parts[0].id in charges.charged([path.link]))
        direct_of_others = [path for path in direct if path not in own_direct]
        has_other_faults = bool(dead_anyway or of_others or direct_of_others)
        own_left = _fewest_paths_left(own, own_direct)
        # A LUN that is known to be missing behind a working connection is never this part's outage.
        described = own or [loss for loss in dead_anyway if not loss.group.pattern.is_unmapped]
        has_own_outage = own_left == 0 and bool(described or own_direct)
        others_dead = bool(of_others or direct_of_others) or len(described) < len(own) + len(dead_anyway)
        remainder = self._remainder(described, own_direct, len(affected), others_dead=others_dead)

        only_link = self._undecided_link(parts)
        place = paths_through(only_link or parts[0])
        unnamed = [part for part in parts[1:] if only_link is None or part.kind is not PartKind.ARRAY_PORT]
        opening = extent.opening(place, self._other_suspects(unnamed, alternatives, luns))
        array_side_opening, array_side_summary = "", Summary()
        if parts[0].kind is PartKind.HOST_PORT:
            to_array_ports = self._to_array_ports(parts[0].node, links)
            between = [part for part in parts if part.kind not in _CLEARED_OR_NAMED]
            array_side_opening = extent.opening(to_array_ports, self._other_suspects(between, alternatives, luns))
            array_side_summary = extent.summary(to_array_ports)
        return Cause(
            id=parts[0].id,
            kind=CauseKind.FAILING if failing else CauseKind.DOWN,
            parts=parts,
            alternatives=alternatives,
            is_behind_another=explanation.is_behind_another,
            links=links - failing,
            failing_links=failing,
            affected=affected,
            paths=extent.paths_down,
            luns=extent.luns,
            nodes=extent.nodes,
            paths_left=_fewest_paths_left(losses, direct),
            message=f"{opening} {remainder.text()}",
            direct=direct,
            truncated=extent.truncated,
            summary=extent.summary(place, title_of_paths(only_link or parts[0])),
            link=only_link,
            opening=opening,
            array_side_opening=array_side_opening,
            array_side_summary=array_side_summary,
            only_missing=extent.only_missing,
            remainder=remainder,
            flapping=extent.flapping,
            own=Harm(luns_by_node(own, own_direct), own_left, own_direct) if has_other_faults else None,
            charged_to_others=luns_by_node(of_others, direct_of_others),
            is_blameless=not has_own_outage and all(looks_unmapped(loss, self._down) for loss in dead_anyway),
        )

    def _split_losses(self, losses: Sequence[Loss], cause_id: str, charges: Charges | None) -> tuple[list[Loss], list[Loss], list[Loss]]:
        """Return this cause's own harm, the LUNs that have also lost their paths over sound links, and the outages of other causes."""
        own, dead_anyway, of_others = [], [], []
        for loss in losses:
            if paths_left_of(loss.group.pattern):
                own.append(loss)
            elif not self._faulty.issuperset(loss.links):
                dead_anyway.append(loss)
            elif charges is None or cause_id in charges.charged(loss.links):
                own.append(loss)
            else:
                of_others.append(loss)
        return own, dead_anyway, of_others

    def _paths_down(self, links: Set[Link], losses: Sequence[Loss], direct: Sequence[DirectPath]) -> int:
        """Return the number of down paths over the links. A direct use counts only if no map has counted its path."""
        mapped = luns_by_node(losses)
        of_maps = sum(self._san.links[link].paths_down for link in links)
        return of_maps + sum(len(path.luns - mapped.get(path.link.node, frozenset())) for path in direct)

    def _likely_parts(self, suspect: Suspect) -> tuple[Part, ...]:
        """Return the names of a suspect, with the physical parts first.

        If every host port reports that its link to a switch is down, the fault is not in the array. Without a switch it may well be.
        """
        parts: Sequence[Part] = suspect.parts
        if are_unplugged(self._san, suspect.links, self._unplugged):
            parts = [part for part in parts if part.kind not in ARRAY_SIDE] or parts
        return tuple(sorted(parts, key=lambda part: part.kind in BETWEEN_PARTS))

    def _undecided_link(self, parts: Sequence[Part]) -> Part | None:
        """Return the link whose two ends are both suspects, unless its host port reports that it has no link."""
        first = parts[0]
        if first.kind is not PartKind.HOST_PORT or (first.node, first.port) in self._unplugged:
            return None
        if all(part.kind is not PartKind.ARRAY_PORT for part in parts):
            return None
        return next((part for part in parts if part.kind is PartKind.LINK), None)

    def _to_array_ports(self, node: str, links: Iterable[Link]) -> str:
        names = sorted({self._san.port_name(link.array_port) or "?" for link in links})
        return f"from {node} to array port{'s' if len(names) > 1 else ''} {abbreviate_list(names, _MAX_NAMED_PORTS)}"

    def _direct_losses(self, parts: Sequence[Part], links: Set[Link], *, is_down: bool) -> tuple[DirectPath, ...]:
        """Return the direct uses that have lost their path. A link that no map uses is down if it leads through every suspected part."""
        lost = []
        for link in sorted(parts[0].links & self._direct_links):
            is_unchecked = self._san.links[link].state is LinkState.UNKNOWN
            if link in links and link in self._lost_direct:
                lost.append(self._lost_direct[link])
            elif is_down and is_unchecked and all(link in part.links for part in parts):
                lost.append(self._direct[link])
        return tuple(lost)

    def _other_suspects(self, parts: Iterable[Part], alternatives: Sequence[Sequence[Part]], luns: Set[str]) -> list[str]:
        """Return the names of the single things that explain the down paths as well as the part that the cause names."""
        others = [part.title for part in parts if part.kind not in BETWEEN_PARTS]
        others += [cover[0].title for cover in alternatives if len(cover) == 1][:2]
        if len(luns) == 1:  # a dead link and an unmapped LUN look alike
            others.append(f"the mapping of LUN {self._lun_name(min(luns))}")
        return others

    def _remainder(self, losses: Sequence[Loss], direct: Sequence[DirectPath], affected_nodes: int, *, others_dead: bool) -> RemainingPaths:
        """Return the paths that are left. `others_dead` means that `losses` lack LUNs that have no path anyway."""
        shares = [
            PathsLeft(
                node,
                luns,
                paths_left_of(pattern),
                pattern.truncated,
                subsystems=self._san.nodes[node].subsystems,
                lacks_access=lacks_access(pattern),
            )
            for node, (pattern, luns), _ in losses
        ]
        of_all = self._counts_all_luns and self._fewest_paths >= min((share.paths for share in shares), default=0)
        shares += [PathsLeft(path.link.node, path.luns, 0, is_direct=True) for path in direct]
        return RemainingPaths(shares, affected_nodes, of_all, others_dead, self._lacks_reports)


def _has_unknown_paths(node: SanNode) -> bool:
    """Return whether a node whose paths count is silent, or does not know their states."""
    if node.maintenance or node.left:
        return False
    return not node.fresh or any(not pattern.known and pattern.attachment is not LunAccess.DIRECT for pattern, _ in node.groups)


def _has_failed_path(loss: Loss, links: Set[Link]) -> bool:
    """Return whether a down path over one of these links still has its device."""
    existing = (path for path in loss.group.pattern.paths if path.state in DOWN_STATES and path.state is not PathState.LOST)
    return any(Link(loss.node, path.host_port, path.array_port) in links for path in existing)


def _fewest_paths_left(losses: Iterable[Loss], direct: Sequence[DirectPath]) -> int:
    """Return the lowest number of paths that one of these LUNs has. A disk that is used directly had only the path that it has lost."""
    if direct:
        return 0
    return min((paths_left_of(loss.group.pattern) for loss in losses), default=0)
