"""The search for the causes of failed, lost and sick paths: the fewest parts of the SAN, or the LUNs, that explain them.

The result depends only on the snapshot, the parts in maintenance, and the order of the faults and the silent nodes' last reports. All
nodes therefore name the same causes.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence, Set
from typing import NamedTuple

from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.last_paths import with_certain_links
from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.charges import Charges
from agent.cluster.san.faults.cover import Explanation, explain_links
from agent.cluster.san.faults.direct_paths import unplugged_ports
from agent.cluster.san.faults.losses import Loss, find_losses, looks_unmapped, luns_by_node, observed_groups, paths_left_of
from agent.cluster.san.faults.overlaps import Overlaps
from agent.cluster.san.faults.part_causes import BETWEEN_PARTS, PartCauses
from agent.cluster.san.faults.sick import SickPart, trace_sick_paths
from agent.cluster.san.faults.silent_nodes import NO_AGES, FaultAges, LinkEvidence, as_last_reported, still_valid
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import PathState
from agent.cluster.san.wording import either, paths_through
from store.errors import amount

MAX_LUN_CAUSES = 3
"""More LUNs than this that are down on working links share one cause."""
_MANY_LUNS = "luns"
"""The ID of that cause."""
_SICK_WORDING = {
    CauseKind.SICK: ("sick:", "are slow or have errors", "They are still in use."),
    CauseKind.FLAPPING: ("", "are flapping", "They are up at the moment."),
}
"""The prefix of the ID, the condition of the paths, and the last sentence."""


class _LinkStates(NamedTuple):
    """The links by the state of their paths. `partly_down` has the number of LUNs whose path is down on each link that is up."""

    down: Set[Link]
    failing: Set[Link]
    good: Set[Link]
    partly_down: Mapping[Link, int]

    @property
    def evidence(self) -> LinkEvidence:
        return LinkEvidence(self.down | self.failing, self.good)


def find_causes(
    san: San, lun_name: Callable[[str], str] = str, in_maintenance: Sequence[Part] = (), ages: Mapping[PathState, FaultAges] = {}
) -> list[Cause]:
    """Return the causes, the most serious first. `lun_name` returns the name to show for a WWID.

    `ages` has those of the `FAILED`, `SICK` and `FLAPPING` links. Without them, the silent nodes' last reports are no evidence.

    A single path usually gets no cause, and neither does a single LUN that has lost some paths on working links: its own problem says
    it all. The down paths of a node in maintenance are ignored, but its working links still clear a part.
    """
    down, observed = _down_causes(san, lun_name, in_maintenance, ages.get(PathState.FAILED, NO_AGES)), observed_groups(san)
    explained = {link for cause in down for link in cause.links | cause.failing_links}
    slow = trace_sick_paths(san, observed, PathState.SICK, ages=ages.get(PathState.SICK, NO_AGES))
    sick = [_sick_cause(part, CauseKind.SICK) for part in slow]
    # A node in maintenance may have rebooted and forgotten the failures, so its links do not clear a flapping part.
    ignored = explained.union(link for link in san.links if san.nodes[link.node].maintenance)
    flapping = trace_sick_paths(san, observed, PathState.FLAPPING, ignored, ages.get(PathState.FLAPPING, NO_AGES))
    sick += [_sick_cause(part, CauseKind.FLAPPING) for part in flapping]
    return [*down, *sorted(sick, key=lambda cause: (-cause.paths, cause.id))]


def _link_states(san: San, losses: Sequence[Loss]) -> _LinkStates:
    down = {link for loss in losses for link in loss.links if link in san.links and san.links[link].state is LinkState.DOWN}
    partly_down = _partly_down_links(san, losses, down)
    # One LUN's down path is usually no fault of its link. But the last path of a returning link still belongs to that outage.
    returning = {link for loss in losses if loss.group.pattern.arriving for link in loss.links}
    failing = {link for link, luns in partly_down.items() if luns > 1 or link in returning}
    good = {link for link, status in san.links.items() if status.state is LinkState.UP and link not in partly_down}
    return _LinkStates(down, failing, good, partly_down)


def _explain(san: San, current: LinkEvidence, in_maintenance: Sequence[Part], ages: FaultAges) -> list[Explanation]:
    """Return the explanations of the `current` bad links. They may also have bad links of silent nodes."""
    silent = as_last_reported(san, ages.reports)
    last = _link_states(silent, find_losses(silent)).evidence
    ever_good = current.good | last.good
    parts = [_without_links_of_other_fabrics(san, part, ever_good) if part.kind is PartKind.FABRIC else part for part in san.parts]
    valid = still_valid(parts, last, current, ages)
    bad = current.bad | valid.bad
    good = current.good | valid.good
    explanations = Overlaps(san, bad, good, in_maintenance).corrected(explain_links(parts, bad, good))
    return [explanation for explanation in explanations if not explanation.suspect.links.isdisjoint(current.bad)]


def _down_causes(san: San, lun_name: Callable[[str], str], in_maintenance: Sequence[Part], ages: FaultAges) -> list[Cause]:
    losses = find_losses(san)
    if not losses:
        return []
    states = _link_states(san, losses)
    down, failing, _, partly_down = states
    unmapped = [loss for loss in losses if looks_unmapped(loss, down)]
    builder = PartCauses(san, losses, frozenset(partly_down), lun_name, down, failing)
    planned = [with_certain_links(Exposures(san), part) for part in in_maintenance]
    explanations = _explain(san, states.evidence, planned, ages)
    causes = [builder.build(explanation) for explanation in explanations]
    explanation_of = {cause.id: explanation for cause, explanation in zip(causes, explanations, strict=True)}
    causes = _without_guesses_about_one_lun(causes, losses, unplugged_ports(san))
    causes = [cause for cause in causes if cause.paths > 1 or len(explanation_of[cause.id].suspect.links) > 1]
    if len(explanations) > 1 and not all(cause.paths_left for cause in causes):
        charges = Charges(causes, planned)
        causes = [cause if cause.paths_left else builder.build(explanation_of[cause.id], charges) for cause in causes]
    of_luns = []
    for cause, silent_paths in _lun_causes(san, losses, states, lun_name, ages):
        if cause.paths + silent_paths > 1 or _clears_part(cause, causes, unmapped):
            of_luns.append(cause)
    of_luns += _last_lun_causes(san, losses, states, lun_name, ages, of_luns)
    return sorted([*causes, *of_luns], key=lambda cause: (cause.paths_left, -cause.paths, cause.id))


def _clears_part(of_lun: Cause, of_parts: Sequence[Cause], unmapped: Sequence[Loss]) -> bool:
    """Return whether a cause with a single path is needed, because a failed part would otherwise get the error of a withdrawn namespace."""
    withdrawn = luns_by_node(loss for loss in unmapped if loss.group.pattern.is_withdrawn)
    for node, luns in of_lun.affected.items():
        if luns <= withdrawn.get(node, frozenset()) and any(luns <= part.affected.get(node, frozenset()) for part in of_parts):
            return True
    return False


def _partly_down_links(san: San, losses: Sequence[Loss], down: Set[Link]) -> dict[Link, int]:
    """Return the links that are up, each with its number of LUNs whose path is down. An unmapped LUN says nothing about a link."""
    partly_down: dict[Link, int] = defaultdict(int)
    for loss in losses:
        if looks_unmapped(loss, down):
            continue
        for link in set(loss.links):
            if link in san.links and link not in down:
                partly_down[link] += len(loss.group.luns)
    return partly_down


def _without_guesses_about_one_lun(causes: Sequence[Cause], losses: Sequence[Loss], unplugged: Set[tuple[str, str]]) -> list[Cause]:
    """Return the causes without several that one dead LUN explains as well.

    No other LUN can clear the ports of an array that has only one. The LUN's own problem is then the shorter explanation.
    """
    dead = luns_by_node(loss for loss in losses if not paths_left_of(loss.group.pattern) and not loss.group.pattern.is_unmapped)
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


def _sick_cause(sick: SickPart, kind: CauseKind) -> Cause:
    prefix, condition, remark = _SICK_WORDING[kind]
    parts = tuple(sorted(sick.parts, key=lambda part: part.kind in BETWEEN_PARTS))
    affected = luns_by_node(Loss(node, group, ()) for node, group in sick.groups)
    luns = len(frozenset().union(*affected.values()))
    extent = f"{amount(luns, 'LUN')}, {amount(len(affected), 'node')}"
    truncated = any(group.pattern.truncated for _, group in sick.groups)
    summary = f"{'At least ' if truncated else ''}{sick.paths} paths {paths_through(parts[0])} {condition} ({extent})"
    sentences = [f"{summary}."]
    if others := [part.title for part in parts[1:] if part.kind not in BETWEEN_PARTS]:
        sentences.append(f"The cause may also be {either(others)}.")
    return Cause(
        id=prefix + parts[0].id,
        kind=kind,
        parts=parts,
        affected=affected,
        paths=sick.paths,
        luns=luns,
        nodes=len(affected),
        paths_left=min(paths_left_of(group.pattern) for _, group in sick.groups),
        message=" ".join([*sentences, remark]),
        sick_links=sick.links,
        truncated=truncated,
        summary=summary,
        flapping=kind is CauseKind.FLAPPING,
    )


def _lun_causes(
    san: San, losses: Sequence[Loss], states: _LinkStates, lun_name: Callable[[str], str], ages: FaultAges
) -> list[tuple[Cause, int]]:
    """Return the causes for the LUNs that have no path left on a node, although links that they use are up.

    Each comes with the number of its down paths in the last reports of silent nodes.
    """
    dead = _dead_on_sound_links(san, losses, states)
    silent_paths = _last_dead_paths(san, [link for _, links in dead for link in links], ages)
    paths: dict[str, dict[str, int]] = defaultdict(dict)
    beside_others: set[str] = set()
    blamed = set(silent_paths).union(*(loss.group.luns for loss, links in dead if _blaming_links(loss, links, states)))
    for loss, links in dead:
        # A node with a failed port cannot tell, so it takes another node to blame the LUN.
        luns = loss.group.luns & blamed
        working = _blaming_links(loss, links, states) or links
        for lun in luns:
            paths[lun][loss.node] = len(working)
        patterns = (group.pattern for link in working for group in san.links[link].groups)
        if any(paths_left_of(pattern) and not pattern.is_stand_in for pattern in patterns):
            beside_others |= luns
    if paths and len(paths.keys() | silent_paths.keys()) > MAX_LUN_CAUSES:
        subject = f"{len(paths)} LUNs" if len(paths) > 1 else f"LUN {lun_name(min(paths))}"
        return [(_lun_cause(_MANY_LUNS, subject, paths, beside_others), silent_paths.total())]
    return [(_lun_cause(f"lun:{lun}", f"LUN {lun_name(lun)}", {lun: paths[lun]}, beside_others), silent_paths[lun]) for lun in paths]


def _blaming_links(loss: Loss, links: Sequence[Link], states: _LinkStates) -> list[Link]:
    """Return those of the `links` that show that the LUNs are dead for a reason of their own."""
    return [link for link in links if link in states.good] if looks_unmapped(loss, states.down) else []


def _last_lun_causes(
    san: San, losses: Sequence[Loss], states: _LinkStates, lun_name: Callable[[str], str], ages: FaultAges, current: Sequence[Cause]
) -> list[Cause]:
    """Return the causes for the LUNs that only silent nodes have blamed, and that have lost some of their paths on other nodes.

    Those paths belonged to the LUN's problem before the silence. `current` are the other causes that name LUNs.
    """
    if not ages.reports or any(cause.id == _MANY_LUNS for cause in current):
        return []
    degraded = [loss for loss in losses if paths_left_of(loss.group.pattern) and _sound_links(loss, states)]
    silent_paths = _last_dead_paths(san, [link for loss in degraded for link in _sound_links(loss, states)], ages)
    named = {lun for cause in current for luns in cause.affected.values() for lun in luns}
    last_dead = silent_paths.keys() - named
    if len(last_dead | named) > MAX_LUN_CAUSES:
        luns_by_id = {_MANY_LUNS: last_dead}
    else:
        luns_by_id = {f"lun:{lun}": {lun} for lun in last_dead if silent_paths[lun] > 1}
    causes = []
    for cause_id, luns in luns_by_id.items():
        own = [loss._replace(group=loss.group._replace(luns=common)) for loss in degraded if (common := loss.group.luns & luns)]
        if own:
            causes.append(_last_lun_cause(cause_id, own, states, lun_name))
    return causes


def _last_lun_cause(cause_id: str, losses: Sequence[Loss], states: _LinkStates, lun_name: Callable[[str], str]) -> Cause:
    """Build one such cause. Its figures are those of the nodes that report."""
    affected = luns_by_node(losses)
    luns = frozenset().union(*affected.values())
    total = sum(len(loss.group.luns) * len(_sound_links(loss, states)) for loss in losses)
    subject = f"LUN {lun_name(min(luns))} has" if len(luns) == 1 else f"{len(luns)} LUNs have"
    where = min(affected) if len(affected) == 1 else amount(len(affected), "node")
    message = f"{subject} {amount(total, 'path')} down on {where}, and had no path left on a node that no longer reports."
    paths_left = min(paths_left_of(loss.group.pattern) for loss in losses)
    return Cause(cause_id, CauseKind.LUN, affected, total, len(luns), len(affected), paths_left, message)


def _sound_links(loss: Loss, states: _LinkStates) -> list[Link]:
    """Return those links of the down paths that are up and not failing."""
    up = (link for link in loss.links if link in states.good or link in states.partly_down)
    return [link for link in up if link not in states.failing]


def _dead_on_sound_links(san: San, losses: Sequence[Loss], states: _LinkStates) -> list[tuple[Loss, list[Link]]]:
    """Return the LUNs without a path, each with those links of its down paths that are up and not failing."""
    dead = []
    for loss in losses:
        if paths_left_of(loss.group.pattern) and not loss.group.pattern.is_unmapped:
            continue
        if links := _sound_links(loss, states):
            dead.append((loss, links))
    return dead


def _last_dead_paths(san: San, links: Sequence[Link], ages: FaultAges) -> Counter[str]:
    """Return the LUNs that silent nodes have last blamed, with their numbers of down paths.

    A report counts only if none of the `links` has changed since, because it says nothing about a later fault.
    """
    paths: Counter[str] = Counter()
    if not links:
        return paths
    newest = min(ages.links.get(link, 0.0) for link in links)
    silent = as_last_reported(san, [node for node, age in ages.reports.items() if age <= newest])
    losses = find_losses(silent)
    states = _link_states(silent, losses)
    for loss in losses:
        # A link with a down path is good only if that LUN looks unmapped.
        if working := sum(link in states.good for link in loss.links):
            paths.update(dict.fromkeys(loss.group.luns, working))
    return paths


def _lun_cause(cause_id: str, subject: str, paths: Mapping[str, Mapping[str, int]], beside_others: Set[str]) -> Cause:
    """Build one cause from the number of down paths by LUN and node. Other LUNs work over links of the LUNs `beside_others`."""
    nodes = sorted({node for by_node in paths.values() for node in by_node})
    affected = {node: frozenset(lun for lun, by_node in paths.items() if node in by_node) for node in nodes}
    total = sum(sum(by_node.values()) for by_node in paths.values())
    where = nodes[0] if len(nodes) == 1 else amount(len(nodes), "node")
    verb = "has" if len(paths) == 1 else "have"
    others_work = paths.keys() <= beside_others
    evidence = "Other LUNs still work through the same ports" if others_work else "The connections through the same ports still work"
    message = f"{subject} {verb} no path left on {where} ({amount(total, 'path')} down). {evidence}."
    return Cause(cause_id, CauseKind.LUN, affected, total, len(paths), len(nodes), paths_left=0, message=message, others_work=others_work)
