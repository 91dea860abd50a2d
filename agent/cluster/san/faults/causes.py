"""The causes of failed, lost and sick paths: the fewest parts of the SAN, or the LUNs, that explain them.

A cause states what the hosts see, not what is broken. It depends only on the snapshot, so all nodes name the same causes.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from enum import StrEnum
from typing import NamedTuple

from agent.cluster.san.faults.cover import Explanation, Suspect, explain_links
from agent.cluster.san.faults.direct_paths import DirectPath, direct_paths, lost_direct_paths, unplugged_ports
from agent.cluster.san.faults.remainder import PathsLeft, Remainder
from agent.cluster.san.faults.sick import SickPart, trace_sick_paths
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import DOWN_STATES, Group, PathState, Pattern
from agent.cluster.san.wording import either, paths_of, paths_through
from agent.responses.san import SanCauseJson
from store.errors import abbreviate_list, amount

MAX_LUN_CAUSES = 3
"""More LUNs than this that are down on working links share one cause."""
_ARRAY_SIDE = frozenset({PartKind.LINK, PartKind.ARRAY_PORT, PartKind.NODE_CONTROLLER, PartKind.CONTROLLER, PartKind.ARRAY})
_BETWEEN_PARTS = frozenset({PartKind.LINK, PartKind.NODE_CONTROLLER})
_CLEARED_OR_NAMED = frozenset({PartKind.HOST_PORT, PartKind.ADAPTER, PartKind.HOST, PartKind.ARRAY_PORT})
"""The parts that the link of a host port clears, and the array ports, which the sentence then names anyway."""
_MAX_NAMED_PORTS = 3


class CauseKind(StrEnum):
    """What a cause says about its paths."""

    DOWN = "down"  # all paths through a part are down
    FAILING = "failing"  # some are: multipathd checks paths one by one, so the others may follow
    LUN = "lun"  # a LUN has no path left, although its links work for other LUNs
    SICK = "sick"  # paths through a part are up, but slow or erring
    FLAPPING = "flapping"  # paths through a part are up, but have failed repeatedly


_SICK_WORDING = {
    CauseKind.SICK: ("sick:", "are slow or have errors", "They are still in use."),
    CauseKind.FLAPPING: ("", "are flapping", "They are up at the moment."),
}
"""The prefix of the ID, the condition of the paths, and the last sentence."""


class Harm(NamedTuple):
    """The affected LUNs by node, and the lowest number of paths that one of them still has."""

    luns: Mapping[str, frozenset[str]]
    paths_left: int


class Cause(NamedTuple):
    """One cause.

    `id` is the ID of the first part, or `lun:<WWID>`, or `luns`. It stays the same when a failing part goes down completely.
    `parts` fit the observations equally well. `alternatives` are other sets of parts that, with as few faults, explain the same.
    `links` are down, and `failing_links` are up with some paths down. `affected` has the LUNs with such a path, by node.
    `paths_left` is the lowest number of paths that one of them still has.

    A cause of the kind `sick` has the ID `sick:<part>`, and only `sick_links`. One of the kind `flapping` also has only these links,
    but keeps the ID that it has while its part is down.
    """

    id: str
    kind: CauseKind
    parts: tuple[Part, ...]
    alternatives: tuple[tuple[Part, ...], ...]
    links: frozenset[Link]
    failing_links: frozenset[Link]
    affected: Mapping[str, frozenset[str]]
    paths: int
    luns: int
    nodes: int
    paths_left: int
    message: str
    sick_links: frozenset[Link] = frozenset()
    direct: tuple[DirectPath, ...] = ()
    """The disks that are in use without or beside a map, and have lost their path. `paths_left` is then 0."""
    truncated: bool = False
    """Whether an affected LUN has more paths than its node reports, so that the numbers of paths are not exact."""
    summary: str = ""
    """The first sentence of `message` without its full stop, if the cause names a part."""
    flapping: bool = False
    """Whether the part fails repeatedly. It may be up or down now."""
    own: Harm | None = None
    """The harm without the LUNs that have also lost their other paths although no part has failed there. None if there are none."""
    others_unmapped: bool = False
    """Whether all LUNs without a path look unmapped, so that they would have none even if the part worked."""
    unconfirmed: Part | None = None
    """A part that only other nodes clear, which have not had time to notice a failure (`agent.cluster.san.faults.unconfirmed`)."""

    link: Part | None = None
    """The link that the sentences name instead of a host port, because either end of that link may be at fault."""
    opening: str = ""
    """The sentences of `message` before those of the `remainder`."""
    array_side_opening: str = ""
    array_side_summary: str = ""
    """If the first part is a host port: the sentences for the case that the port has a link, and its array ports have left the fabric."""
    only_missing: bool = False
    """Whether a `failing` part has no failed path, but lacks the devices of some LUNs, as it does while they return after a boot."""
    remainder: Remainder = Remainder()
    """The paths that are left, whose sentences end the messages of a part that is down."""

    @property
    def current_message(self) -> str:
        """The message with the `unconfirmed` part, which is of no interest in a record of the past."""
        return f"{self.message} {self.closing}" if self.closing else self.message

    @property
    def closing(self) -> str:
        """The sentence about the `unconfirmed` part, if there is one."""
        return f"The other nodes may not have noticed yet, so the cause may also be {self.unconfirmed.title}." if self.unconfirmed else ""

    def json(self) -> SanCauseJson:
        """Return the form that the API shows."""
        document: SanCauseJson = {
            "id": self.id,
            "kind": self.kind.value,
            "parts": [part.id for part in self.parts],
            "alternatives": [[part.id for part in parts] for parts in self.alternatives],
            "message": self.current_message,
            "paths": self.paths,
            "luns": self.luns,
            "nodes": self.nodes,
            "paths_left": self.paths_left,
        }
        if self.link is not None:
            document["link"] = self.link.id
        if self.truncated:
            document["truncated"] = True
        if self.flapping:
            document["flapping"] = True
        return document


class _Loss(NamedTuple):
    """The LUNs of one pattern on one node, with the link of each of their down paths."""

    node: str
    group: Group
    links: tuple[Link, ...]


def find_causes(san: San, lun_name: Callable[[str], str] = str) -> list[Cause]:
    """Return the causes, the most serious first. `lun_name` returns the name to show for a WWID.

    A single path gets no cause, and neither does a single LUN that has lost some paths on working links: its own problem says it all.
    The down paths of a node in maintenance are ignored, but its working links still clear a part.
    """
    down, observed = _down_causes(san, lun_name), _observed(san)
    explained = {link for cause in down for link in cause.links | cause.failing_links}
    sick = [_sick_cause(part, CauseKind.SICK) for part in trace_sick_paths(san, observed, PathState.SICK)]
    # A node in maintenance may have restarted and forgotten the failures, so its links do not clear a flapping part.
    ignored = explained.union(link for link in san.links if san.nodes[link.node].maintenance)
    sick += [_sick_cause(part, CauseKind.FLAPPING) for part in trace_sick_paths(san, observed, PathState.FLAPPING, ignored)]
    return [*down, *sorted(sick, key=lambda cause: (-cause.paths, cause.id))]


def _down_causes(san: San, lun_name: Callable[[str], str]) -> list[Cause]:
    losses = _losses(san)
    if not losses:
        return []
    down = {link for loss in losses for link in loss.links if link in san.links and san.links[link].state is LinkState.DOWN}
    partly_down: dict[Link, int] = defaultdict(int)
    unmapped = []
    for loss in losses:
        if _looks_unmapped(loss, down):
            unmapped.append(loss)
        else:
            for link in set(loss.links):
                if link in san.links and link not in down:
                    partly_down[link] += len(loss.group.luns)
    # One LUN's down path is usually no fault of its link. But the last path of a returning link still belongs to that outage.
    returning = {link for loss in losses if loss.group.pattern.arriving for link in loss.links}
    failing = {link for link, luns in partly_down.items() if luns > 1 or link in returning}
    good = {link for link, status in san.links.items() if status.state is LinkState.UP and link not in partly_down}
    builder = _PartCauses(san, losses, frozenset(partly_down), lun_name, down, failing)
    parts = [_without_links_of_other_fabrics(san, part, good) if part.kind is PartKind.FABRIC else part for part in san.parts]
    causes = [builder.build(explanation) for explanation in explain_links(parts, down | failing, good)]
    causes = _without_guesses_about_one_lun(causes, losses, unplugged_ports(san))
    causes += _lun_causes(unmapped, good, lun_name)
    return sorted((cause for cause in causes if cause.paths > 1), key=lambda cause: (cause.paths_left, -cause.paths, cause.id))


def _without_guesses_about_one_lun(causes: Sequence[Cause], losses: Sequence[_Loss], unplugged: Set[tuple[str, str]]) -> list[Cause]:
    """Return the causes without several that one dead LUN explains as well.

    No other LUN can clear the ports of an array that has only one. The LUN's own problem is then the shorter explanation.
    """
    dead = _by_node(loss for loss in losses if not _paths_left(loss.group.pattern))
    by_lun = defaultdict(list)
    for cause in causes:
        if cause.luns != 1 or cause.direct or any((link.node, link.host_port) in unplugged for link in cause.links):
            continue
        if all(luns <= dead.get(node, frozenset()) for node, luns in cause.affected.items()):
            by_lun[frozenset().union(*cause.affected.values())].append(cause.id)
    guesses = {cause_id for ids in by_lun.values() if len(ids) > 1 for cause_id in ids}
    return [cause for cause in causes if cause.id not in guesses]


def _without_links_of_other_fabrics(san: San, fabric: Part, good: Set[Link]) -> Part:
    """Return a fabric without the good links whose labels name only other fabrics.

    A fabric contains every link that may pass through it, which behind a group address is every link. Those do not show that it works.
    """

    def is_elsewhere(link: Link) -> bool:
        names = {san.labels[port].fabric for port in (link.host_port, link.array_port) if port in san.labels} - {""}
        return bool(names) and fabric.name not in names

    elsewhere = set(filter(is_elsewhere, fabric.links & good))
    return fabric._replace(links=fabric.links - elsewhere) if elsewhere else fabric


def fully_explained(san: San, links: Set[Link]) -> dict[str, frozenset[str]]:
    """Return, by node, the LUNs that have down paths and have all of them on these links."""
    return _by_node(loss for loss in _losses(san) if links >= set(loss.links))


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
    observed = [(node.name, group) for node in san.nodes.values() for group in node.groups if node.observes(group.pattern)]
    return _by_node(loss for loss in _losses_of(observed) if _looks_unmapped(loss, down))


def are_unplugged(san: San, links: Iterable[Link], unplugged: Collection[tuple[str, str]]) -> bool:
    """Return whether the host port of each link has lost its link to a switch. `unplugged` is the result of `unplugged_ports`."""
    return all((link.node, link.host_port) in unplugged and san.parts_of(link, PartKind.FABRIC) for link in links)


def _observed(san: San) -> list[tuple[str, Group]]:
    nodes = (node for node in san.nodes.values() if not node.maintenance and not node.left)
    return [(node.name, group) for node in nodes for group in node.groups if node.observes(group.pattern)]


def _losses(san: San) -> list[_Loss]:
    return _losses_of(_observed(san))


def _losses_of(groups: Iterable[tuple[str, Group]]) -> list[_Loss]:
    losses = []
    for node, group in groups:
        down = (path for path in group.pattern.paths if path.state in DOWN_STATES and not path.left_out)
        if links := tuple(Link(node, path.host_port, path.array_port) for path in down):
            losses.append(_Loss(node, group, links))
    return losses


def _paths_left(pattern: Pattern) -> int:
    """Return the paths that are up. Unlisted paths count as one: if they are down too, the LUN's own error reports that."""
    return max(pattern.paths_up, 1) if pattern.truncated else pattern.paths_up


def _has_failed_path(loss: _Loss, links: Set[Link]) -> bool:
    """Return whether a down path over one of these links still has its device."""
    existing = (path for path in loss.group.pattern.paths if path.state in DOWN_STATES and path.state is not PathState.LOST)
    return any(Link(loss.node, path.host_port, path.array_port) in links for path in existing)


def _looks_unmapped(loss: _Loss, down: Set[Link]) -> bool:
    """Return whether LUNs have no path left for a reason of their own. If links are down, one more failed path does not show that."""
    return not _paths_left(loss.group.pattern) and (down.isdisjoint(loss.links) or len(set(loss.links) - down) > 1)


def _by_node(losses: Iterable[_Loss], direct: Iterable[DirectPath] = ()) -> dict[str, frozenset[str]]:
    luns = defaultdict(list)
    for loss in losses:
        luns[loss.node].append(loss.group.luns)
    for path in direct:
        luns[path.link.node].append(path.luns)
    return {node: sets[0] if len(sets) == 1 else frozenset().union(*sets) for node, sets in luns.items()}


class _PartCauses:
    """The builder of the causes that name a part. Its indexes by link keep the cost of a cause independent of the other causes."""

    def __init__(
        self,
        san: San,
        losses: Sequence[_Loss],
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
        patterns = [group.pattern for _, group in _observed(san)]
        self._fewest_paths = min(pattern.paths_up for pattern in patterns)
        self._counts_all_luns = not self._direct and not any(pattern.truncated for pattern in patterns)

    def build(self, explanation: Explanation) -> Cause:
        """Build the cause for one suspect."""
        parts = self._likely_parts(explanation.suspect)
        failing = parts[0].links & self._partly_down
        links = explanation.suspect.links | failing
        losses = [self._losses[index] for index in sorted({index for link in links for index in self._losses_on[link]})]
        direct = self._direct_losses(parts, links, is_down=not failing)
        mapped, affected = _by_node(losses), _by_node(losses, direct)
        luns = frozenset().union(*affected.values())
        paths = sum(self._san.links[link].paths_down for link in links)
        paths += sum(len(path.luns - mapped.get(path.link.node, frozenset())) for path in direct)  # a map has counted the others
        truncated = any(loss.group.pattern.truncated for loss in losses)
        extent = f"{amount(len(luns), 'LUN')}, {amount(len(affected), 'node')}"
        only_missing = bool(failing) and not direct and not any(_has_failed_path(loss, links) for loss in losses)

        def summary_of(place: str) -> str:
            if truncated:
                return f"At least {paths} paths {place} are down ({extent})"
            if failing:
                total = paths + sum(self._san.links[link].paths_up for link in links)
                condition = f"missing: {paths} of {total}" if only_missing else f"failing: {paths} of {total} are down"
                return f"Paths {place} are {condition} ({extent})"
            return f"{paths_of(paths)} {place} are down ({extent})"

        alternatives = tuple(tuple(self._likely_parts(other)[0] for other in cover) for cover in explanation.alternatives)
        flapping = links <= self._down_again
        dead_anyway = [loss for loss in losses if not _paths_left(loss.group.pattern) and not self._faulty.issuperset(loss.links)]
        own = [loss for loss in losses if loss not in dead_anyway]
        own_left = 0 if direct else min((_paths_left(loss.group.pattern) for loss in own), default=0)
        remainder = self._remainder(own or losses, direct, len(affected), others_dead=bool(own and dead_anyway))

        def opening_of(place: str, other_parts: Iterable[Part]) -> str:
            sentences = [f"{summary_of(place)}.", "They are flapping."] if flapping else [f"{summary_of(place)}."]
            return " ".join([*sentences, *self._other_suspects(other_parts, alternatives, luns)])

        only_link = self._undecided_link(parts)
        place = paths_through(only_link or parts[0])
        unnamed = [part for part in parts[1:] if only_link is None or part.kind is not PartKind.ARRAY_PORT]
        opening = opening_of(place, unnamed)
        array_side_opening = array_side_summary = ""
        if parts[0].kind is PartKind.HOST_PORT:
            between = [part for part in parts if part.kind not in _CLEARED_OR_NAMED]
            to_array_ports = self._to_array_ports(parts[0].node, links)
            array_side_opening, array_side_summary = opening_of(to_array_ports, between), summary_of(to_array_ports)
        return Cause(
            id=parts[0].id,
            kind=CauseKind.FAILING if failing else CauseKind.DOWN,
            parts=parts,
            alternatives=alternatives,
            links=links - failing,
            failing_links=failing,
            affected=affected,
            paths=paths,
            luns=len(luns),
            nodes=len(affected),
            paths_left=0 if direct else min(_paths_left(loss.group.pattern) for loss in losses),
            message=f"{opening} {remainder.text()}",
            direct=direct,
            truncated=truncated,
            summary=summary_of(place),
            link=only_link,
            opening=opening,
            array_side_opening=array_side_opening,
            array_side_summary=array_side_summary,
            only_missing=only_missing,
            remainder=remainder,
            flapping=flapping,
            own=Harm(_by_node(own, direct), own_left) if dead_anyway else None,
            others_unmapped=own_left > 0 and all(_looks_unmapped(loss, self._down) for loss in dead_anyway),
        )

    def _likely_parts(self, suspect: Suspect) -> tuple[Part, ...]:
        """Return the names of a suspect, with the physical parts first.

        If every host port reports that its link to a switch is down, the fault is not in the array. Without a switch it may well be.
        """
        parts: Sequence[Part] = suspect.parts
        if are_unplugged(self._san, suspect.links, self._unplugged):
            parts = [part for part in parts if part.kind not in _ARRAY_SIDE] or parts
        return tuple(sorted(parts, key=lambda part: part.kind in _BETWEEN_PARTS))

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

    def _other_suspects(self, parts: Iterable[Part], alternatives: Sequence[Sequence[Part]], luns: Set[str]) -> Iterator[str]:
        others = [part.title for part in parts if part.kind not in _BETWEEN_PARTS]
        others += [" together with ".join(part.title for part in cover) for cover in alternatives[:2]]
        if len(luns) == 1:  # a dead link and an unmapped LUN look alike
            others.append(f"the mapping of LUN {self._lun_name(min(luns))}")
        if others:
            yield f"The cause may also be {either(others)}."

    def _remainder(self, losses: Sequence[_Loss], direct: Sequence[DirectPath], affected_nodes: int, *, others_dead: bool) -> Remainder:
        """Return the paths that are left. `others_dead` means that `losses` lack LUNs that have no path anyway."""
        shares = [
            PathsLeft(node, luns, _paths_left(pattern), pattern.truncated, subsystems=self._san.nodes[node].subsystems)
            for node, (pattern, luns), _ in losses
        ]
        of_all = self._counts_all_luns and self._fewest_paths >= min(share.paths for share in shares)
        shares += [PathsLeft(path.link.node, path.luns, 0, is_direct=True) for path in direct]
        return Remainder(shares, affected_nodes, of_all, others_dead)


def _sick_cause(sick: SickPart, kind: CauseKind) -> Cause:
    prefix, condition, remark = _SICK_WORDING[kind]
    parts = tuple(sorted(sick.parts, key=lambda part: part.kind in _BETWEEN_PARTS))
    affected = _by_node(_Loss(node, group, ()) for node, group in sick.groups)
    luns, left = len(frozenset().union(*affected.values())), min(group.pattern.paths_up for _, group in sick.groups)
    extent = f"{amount(luns, 'LUN')}, {amount(len(affected), 'node')}"
    truncated = any(group.pattern.truncated for _, group in sick.groups)
    summary = f"{'At least ' if truncated else ''}{sick.paths} paths {paths_through(parts[0])} {condition} ({extent})"
    sentences = [f"{summary}."]
    if others := [part.title for part in parts[1:] if part.kind not in _BETWEEN_PARTS]:
        sentences.append(f"The cause may also be {either(others)}.")
    message, counts = " ".join([*sentences, remark]), (sick.paths, luns, len(affected), left)
    cause = Cause(prefix + parts[0].id, kind, parts, (), frozenset(), frozenset(), affected, *counts, message, sick.links)
    return cause._replace(truncated=truncated, summary=summary, flapping=kind is CauseKind.FLAPPING)


def _lun_causes(losses: Sequence[_Loss], good: Set[Link], lun_name: Callable[[str], str]) -> list[Cause]:
    """Return the causes for the LUNs that have no path left on a node, although links that they use are up."""
    paths: dict[str, dict[str, int]] = defaultdict(dict)
    for loss in losses:
        if count := sum(link in good for link in loss.links):
            for lun in loss.group.luns:
                paths[lun][loss.node] = count
    if len(paths) > MAX_LUN_CAUSES:
        return [_lun_cause("luns", f"{len(paths)} LUNs", paths)]
    return [_lun_cause(f"lun:{lun}", f"LUN {lun_name(lun)}", {lun: by_node}) for lun, by_node in paths.items()]


def _lun_cause(cause_id: str, subject: str, paths: Mapping[str, Mapping[str, int]]) -> Cause:
    """Build one cause from the number of down paths by LUN and node."""
    nodes = sorted({node for by_node in paths.values() for node in by_node})
    affected = {node: frozenset(lun for lun, by_node in paths.items() if node in by_node) for node in nodes}
    total = sum(sum(by_node.values()) for by_node in paths.values())
    where = nodes[0] if len(nodes) == 1 else amount(len(nodes), "node")
    verb = "has" if len(paths) == 1 else "have"
    message = f"{subject} {verb} no path left on {where} ({total} paths down). Other LUNs still work through the same ports."
    return Cause(cause_id, CauseKind.LUN, (), (), frozenset(), frozenset(), affected, total, len(paths), len(nodes), 0, message)
