"""The search for the causes of failed, lost and sick paths: the fewest parts of the SAN, or the LUNs, that explain them.

The result depends only on the snapshot, the parts in maintenance, and the order of the faults and the silent nodes' last reports. All
nodes therefore name the same causes.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence, Set

from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.last_paths import with_certain_links
from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.charges import Charges
from agent.cluster.san.faults.cover import Explanation, explain_links
from agent.cluster.san.faults.direct_paths import unplugged_ports
from agent.cluster.san.faults.link_states import link_states
from agent.cluster.san.faults.losses import Loss, find_losses, luns_by_node, observed_groups, paths_left_of
from agent.cluster.san.faults.lun_causes import find_lun_causes
from agent.cluster.san.faults.overlaps import Overlaps
from agent.cluster.san.faults.part_causes import BETWEEN_PARTS, PartCauses
from agent.cluster.san.faults.sick import SickPart, trace_sick_paths
from agent.cluster.san.faults.silent_nodes import NO_AGES, FaultAges, LinkEvidence, as_last_reported, still_valid
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.san.paths import PathState
from agent.cluster.san.wording import either, paths_through
from store.codes.sentence import Sentence, Summary
from store.errors import amount

_SICK_WORDING = {
    CauseKind.SICK: ("sick:", "are slow or have errors", "They are still in use."),
    CauseKind.FLAPPING: ("", "are flapping", "They are up at the moment."),
}
"""The prefix of the ID, the condition of the paths, and the last sentence."""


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


def _explain(san: San, current: LinkEvidence, in_maintenance: Sequence[Part], ages: FaultAges) -> list[Explanation]:
    """Return the explanations of the `current` bad links. They may also have bad links of silent nodes."""
    silent = as_last_reported(san, ages.reports)
    last = link_states(silent, find_losses(silent)).evidence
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
    states = link_states(san, losses)
    down, failing, _, partly_down = states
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
    of_luns = find_lun_causes(san, losses, states, lun_name, ages, causes)
    return sorted([*causes, *of_luns], key=lambda cause: (cause.paths_left, -cause.paths, cause.id))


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
    fault = f"{'At least ' if truncated else ''}{sick.paths} paths {paths_through(parts[0])} {condition}"
    summary = Summary(f"{fault} ({extent})", fault, Sentence(fault))
    sentences = [f"{summary.text}."]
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
