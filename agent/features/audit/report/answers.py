"""The answers to the audit's two questions, for each node. The first row that applies to a node decides.

Each `Check` declares its `Effect` on both questions.

| the node has | failover | reboot |
|--|--|--|
| an open warning that refutes the question | no | no |
| the same, but accepted | no, because intending one cable adds no second | no effect: the admin vouches for it, as for `--strict` |
| a LUN in use whose remaining paths share a port, even in a maintenance of the SAN | no | no effect |
| an open warning that casts doubt | cannot tell | cannot tell |
| other paths that are down or unreliable | cannot tell | no effect |
| no current facts, or a needed check that was not made | cannot tell | cannot tell, exactly if `--strict` fails for that |
| nothing to examine | no answer | no answer |
| none of these | yes | yes |
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from agent.cluster.san.paths import DOWN_STATES, Group, InUse, PathState, SanNode, SanPath
from agent.features.audit.checks.core.results import NEEDS_CLUSTER, Outcome
from agent.features.audit.checks.failover.one_path import Exemptions
from agent.features.audit.model.check import Check, NotChecked, Warn
from agent.features.audit.model.evidence import MAPS_UNKNOWN, AuditEvidence
from agent.features.audit.report.inventory import has_storage, may_hide_storage
from agent.responses.audit import AuditAnswer, AuditAnswerJson
from store.codes.audit import peers
from store.codes.entry import Code, Effect

YES: AuditAnswer = "yes"
NO: AuditAnswer = "no"
CANNOT_TELL: AuditAnswer = "cannot-tell"
MAX_REASONS = 8

_AFTER_WARNING: Mapping[Effect, AuditAnswer] = {Effect.NONE: YES, Effect.DOUBTS: CANNOT_TELL, Effect.REFUTES: NO, Effect.NEEDED: NO}
"""The best answer that a warning with each effect allows."""
_UNKNOWN_PATHS = "the state of a LUN's paths is unknown"
_UNSOUND_PATHS = "paths are down or unreliable"
_SOUND_STATES = frozenset({PathState.WORKING, PathState.STANDBY})


@dataclass
class _Tally:
    """The nodes with each kind of evidence about one question."""

    refuted: set[str] = field(default_factory=set)
    intended: set[str] = field(default_factory=set)
    """Refuted by something that an admin has accepted or configured."""
    doubted: dict[str, str] = field(default_factory=dict)
    """Each with the first reason that was found."""
    vouched: set[str] = field(default_factory=set)
    """With an accepted finding that would otherwise prevent a yes."""
    examined: set[str] = field(default_factory=set)

    def add_warnings(
        self, outcomes: Sequence[Outcome], effect_of: Callable[[Check, Warn], AuditAnswer], *, acceptance_cures: bool = False
    ) -> None:
        for outcome in outcomes:
            for item in outcome.warnings:
                effect = effect_of(outcome.check, item.warning)
                if effect == YES:
                    continue
                nodes = [node for place in item.places for node in place.nodes]
                if item.acceptance is not None:
                    (self.intended if effect == NO and not acceptance_cures else self.vouched).update(nodes)
                elif effect == NO:
                    self.refuted.update(nodes)
                else:
                    self.doubted = dict.fromkeys(nodes, item.warning.evidence) | self.doubted

    def json(self, evidence: AuditEvidence) -> AuditAnswerJson:
        by_node = dict.fromkeys(self.examined, YES) | dict.fromkeys(self.doubted, CANNOT_TELL)
        by_node |= dict.fromkeys(self.refuted | self.intended, NO)
        answer = next((answer for answer in (NO, CANNOT_TELL, YES) if answer in by_node.values()), CANNOT_TELL)
        accepted = (self.intended - self.refuted) | {node for node in self.vouched if by_node.get(node) == YES}
        return {
            "answer": answer,
            "nodes": sorted(node for node in by_node if by_node[node] == answer) or sorted(evidence.nodes),
            "by_node": dict(sorted(by_node.items())),
            "accepted": sorted(accepted),
            "doubts": {node: evidence.label_ports(why) for node, why in sorted(self.doubted.items()) if by_node[node] == CANNOT_TELL},
            "summary": [],  # `with_phrases` words the finished answer
            "details": [],
        }


def reboot_answer(outcomes: Sequence[Outcome], evidence: AuditEvidence) -> AuditAnswerJson:
    """Return whether the storage of each node returns after a reboot."""
    tally = _Tally(doubted=_unexamined_nodes(outcomes, evidence))
    tally.add_warnings(outcomes, _effect_on_reboot, acceptance_cures=True)
    for node in evidence.nodes:
        if blocking := [outcome for outcome in outcomes if blocks_reboot(outcome, evidence, node)]:
            tally.doubted.setdefault(node, _first_gap(blocking, node))
        elif has_storage(evidence, node):
            tally.examined.add(node)
    return tally.json(evidence)


def blocks_reboot(outcome: Outcome, evidence: AuditEvidence, node: str) -> bool:
    """Return whether a check for a reboot applies to the node, and was not checked there."""
    if outcome.check.reboot is not Effect.NEEDED:
        return False
    if node not in evidence.nodes or node in evidence.skipped:
        return True
    if outcome.check.objects.are_maps and evidence.lacks_tools(node):
        return False
    return any(_gaps(outcome, node))


def _effect_on_reboot(check: Check, warning: Warn) -> AuditAnswer:
    return _AFTER_WARNING[warning.reboot or check.reboot]


def failover_answer(outcomes: Sequence[Outcome], evidence: AuditEvidence) -> AuditAnswerJson:
    """Return whether the LUNs in use of each node survive the failure of a path."""
    tally = _Tally(doubted=_unexamined_nodes(outcomes, evidence))
    tally.add_warnings(outcomes, _effect_on_failover)
    needed = [outcome for outcome in outcomes if outcome.check.failover is Effect.NEEDED]
    for node in evidence.nodes:
        may_have_luns = has_storage(evidence, node) or may_hide_storage(evidence, node)
        if may_have_luns and (hiding := [outcome for outcome in needed if _hides_failover(outcome, evidence, node)]):
            tally.doubted.setdefault(node, _first_gap(hiding, node))
    exemptions, paths_down = Exemptions(evidence), set()
    for san_node in evidence.san_nodes:
        for group in san_node.groups:
            _add_paths(tally, exemptions, san_node, group)
            if group.pattern.in_use is not InUse.NO and group.pattern.known and _has_unsound_path(group):
                paths_down.add(san_node.name)
    answer = tally.json(evidence)
    answer["paths_down"] = sorted(paths_down)
    undecided = {node for node, own in answer["by_node"].items() if own == CANNOT_TELL}
    undecided.difference_update(evidence.skipped)  # their one reason covers all checks, and the report shows it once
    # A local audit does not wait for the checks that need a cluster, so their reason comes last.
    doubts = dict(_failover_doubts(outcomes, undecided))
    reasons = sorted(doubts, key=lambda reason: doubts[reason] == NEEDS_CLUSTER.code)
    answer["reasons"] = [evidence.label_ports(reason) for reason in reasons[:MAX_REASONS]]
    answer["not_checked"] = [str(code) for code in _unchecked_beyond_hosts(outcomes, answer["by_node"])]
    return answer


def _failover_doubts(outcomes: Sequence[Outcome], nodes: set[str]) -> Iterator[tuple[str, str]]:
    """Yield the gaps and the open warnings that keep these nodes from a yes, each with its cause."""
    for outcome in outcomes:
        if outcome.check.failover is Effect.NEEDED or outcome.check.code == peers.NODE_WITHOUT_AGENT:
            yield from ((gap.reason, gap.cause) for node in sorted(nodes) for gap in _gaps(outcome, node))
        for item in outcome.warnings:
            casts_doubt = item.acceptance is None and _effect_on_failover(outcome.check, item.warning) == CANNOT_TELL
            if casts_doubt and any(nodes.intersection(place.nodes) for place in item.places):
                yield item.warning.evidence, item.warning.cause


def _effect_on_failover(check: Check, warning: Warn) -> AuditAnswer:
    return _AFTER_WARNING[warning.failover or check.failover]


def _add_paths(tally: _Tally, exemptions: Exemptions, node: SanNode, group: Group) -> None:
    """Count the paths themselves, because a maintenance of the SAN, an acceptance or `min-paths` silences their warnings."""
    pattern = group.pattern
    if not pattern.known:
        tally.doubted.setdefault(node.name, _UNKNOWN_PATHS)
        return
    if len(pattern.paths) > 1:
        tally.examined.add(node.name)
    if pattern.in_use is InUse.NO:
        return
    remaining = [path for path in pattern.paths if path.state not in DOWN_STATES]
    if len(pattern.paths) == 1 and not pattern.lacks_expected:
        if _has_one_path_by_design(exemptions, node, group):
            tally.intended.add(node.name)
    elif pattern.lacks_expected or (len(remaining) < len(pattern.paths) and not pattern.truncated and _share_a_port(remaining)):
        tally.refuted.add(node.name)
    elif _has_unsound_path(group):
        tally.doubted.setdefault(node.name, _UNSOUND_PATHS)


def _has_one_path_by_design(exemptions: Exemptions, node: SanNode, group: Group) -> bool:
    """Return whether a group has a SAN LUN that `lun-with-one-path` omits only because an admin intends it."""
    as_used = group._replace(pattern=group.pattern._replace(in_use=InUse.YES))
    intended = set(exemptions.on_san(node, group)).difference(exemptions.remaining(node, group))
    return any(not exemptions.doubt(node, as_used, lun) for lun in intended)


def _share_a_port(remaining: Sequence[SanPath]) -> bool:
    ends = ({path.host_port for path in remaining}, {path.array_port for path in remaining})
    return len(remaining) < 2 or any(len(ports) == 1 and "" not in ports for ports in ends)


def _has_unsound_path(group: Group) -> bool:
    return any(path.state not in _SOUND_STATES for path in group.pattern.paths)


def _hides_failover(outcome: Outcome, evidence: AuditEvidence, node: str) -> bool:
    """Return whether a needed check was not made. A host without multipath-tools has no maps, but can have native NVMe."""
    if not evidence.lacks_tools(node):
        return any(_gaps(outcome, node))
    lacks_facts = any(evidence.reading(node, facts).error for facts in outcome.check.needs)
    has_gap = lacks_facts or any(gap.cause != MAPS_UNKNOWN for gap in _gaps(outcome, node))
    return has_gap and not outcome.check.objects.are_maps


def _unchecked_beyond_hosts(outcomes: Sequence[Outcome], by_node: Mapping[str, AuditAnswer]) -> Iterator[Code]:
    nodes = [node for node, answer in by_node.items() if answer == YES]
    for outcome in outcomes:
        if outcome.check.is_beyond_host and any(any(_gaps(outcome, node)) for node in nodes):
            yield outcome.check.code


def _unexamined_nodes(outcomes: Sequence[Outcome], evidence: AuditEvidence) -> dict[str, str]:
    """Return the nodes that are skipped or possibly have no agent, each with the reason."""
    reasons: dict[str, str] = {}
    for outcome in (outcome for outcome in outcomes if outcome.check.code == peers.NODE_WITHOUT_AGENT):
        for reason, places in outcome.not_checked.items():
            reasons |= {node: reason for place in places for node in place.nodes if node not in evidence.nodes}
    return reasons | {node: doubt.why for node, doubt in evidence.skipped.items()}


def _first_gap(outcomes: Sequence[Outcome], node: str) -> str:
    return next((gap.reason for outcome in outcomes for gap in _gaps(outcome, node)), "a check could not be made")


def _gaps(outcome: Outcome, node: str) -> Iterator[NotChecked]:
    """Yield the reasons why a check was not made on a node. A gap without a place concerns all nodes."""
    for reason, places in outcome.not_checked.items():
        if not places or any(node in place.nodes for place in places):
            yield outcome.gaps[reason]
