"""The run of one check: its results on all nodes, with equal ones folded into one."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple, TypeVar

import structlog

from agent.cluster.san.caveats import Caveat, caveat
from agent.features.audit.acceptances.covers import Acceptance, Acceptances, Place, warning_id
from agent.features.audit.checks.core.layer_results import layer_results
from agent.features.audit.checks.core.objects import unchecked_luns
from agent.features.audit.checks.core.reported_doubts import cause_of_doubt, step_for_doubt
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, DetailNote, Examined, NotChecked, Note, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from store.codes.entry import Effect

NEEDS_CLUSTER = caveat("needs-cluster", "this check needs the agents of a cluster", steps.USE_CLUSTER)
_Text = TypeVar("_Text", str, tuple[Warn, Acceptance | None])

log = structlog.get_logger("host")


class FoldedWarning(NamedTuple):
    """A warning with all its places. `warning` has the texts, but no node or LUNs."""

    id: str
    warning: Warn
    places: list[Place]
    acceptance: Acceptance | None
    is_doubt: bool = False
    """Whether it stands for a layer that is not checked."""


class Outcome(NamedTuple):
    """The results of one check. The mappings have the places of each text."""

    check: Check
    warnings: list[FoldedWarning]
    not_checked: dict[str, list[Place]]
    notes: dict[str, list[Place]]
    examined: int
    """The number of objects that the check has examined."""
    details: frozenset[str]
    """The texts of the notes that are a `DetailNote`."""
    doubts: Sequence[FoldedWarning] = ()
    """The entries of `not_checked` that an admin can accept, each for one layer on one node. An accepted one is among the `warnings`."""
    objections: Sequence[tuple[Warn | NotChecked, bool]] = ()
    """The results that are no pass, each with whether it is accepted. They are kept only for the checks of the next boot."""
    gaps: Mapping[str, NotChecked] = {}
    """One of the results that have each reason in `not_checked`."""
    advising_notes: Mapping[str, Note] = {}
    """The `notes` that end with a step."""

    @property
    def acceptable(self) -> list[FoldedWarning]:
        """Everything that has an ID."""
        return [*self.warnings, *self.doubts]

    def with_gap(self, doubt: Caveat, *places: Place) -> "Outcome":
        """Return the outcome with a further reason why something was not checked. Without `places`, it concerns all nodes."""
        not_checked = {**self.not_checked, doubt.why: [*self.not_checked.get(doubt.why, ()), *places]}
        return self._replace(not_checked=not_checked, gaps={**self.gaps, doubt.why: NotChecked.of("", doubt)})


def run_check(check: Check, evidence: AuditEvidence, acceptances: Acceptances) -> Outcome:
    """Run a check and fold its results."""
    unchecked = list(_unchecked_nodes(check, evidence))
    unchecked_nodes = {gap.node for gap in unchecked}
    results = [*own_results(check, evidence), *unchecked]
    if _can_run(check, evidence):
        results += [gap for gap in unchecked_luns(check, evidence, results) if gap.node not in unchecked_nodes]
    parts = [part for result in results if isinstance(result, Warn) for part in acceptances.split(check.code, result)]
    folded = fold(((part._replace(node="", luns=()), acceptance), part.node, part.luns) for part, acceptance in parts)
    warnings = [
        FoldedWarning(acceptance.id if acceptance else warning_id(check.code, warning, places), warning, places, acceptance)
        for (warning, acceptance), places in folded.items()
    ]
    objections: list[tuple[Warn | NotChecked, bool]] = [(part, acceptance is not None) for part, acceptance in parts]
    gaps, doubts = list[NotChecked](), list[FoldedWarning]()
    for gap in (_with_meaning(result) for result in results if isinstance(result, NotChecked)):
        doubt = _as_doubt(check, gap, acceptances) if gap.can_accept else None
        is_accepted = doubt is not None and doubt.acceptance is not None
        objections.append((gap, is_accepted))
        if doubt is not None:
            (warnings if is_accepted else doubts).append(doubt)
        if not is_accepted:
            gaps.append(gap)
    return Outcome(
        check,
        sorted(warnings, key=lambda item: item.acceptance is not None),
        fold((gap.reason, gap.node, gap.luns) for gap in gaps),
        fold((result.with_step, result.node, result.luns) for result in results if isinstance(result, Note)),
        sum(result.objects for result in results if isinstance(result, Examined) and result.node not in unchecked_nodes),
        frozenset(result.with_step for result in results if isinstance(result, DetailNote)),
        doubts,
        objections if check.reboot is Effect.NEEDED else (),
        {gap.reason: gap for gap in gaps},
        {result.with_step: result for result in results if isinstance(result, Note) and result.step},
    )


def _with_meaning(gap: NotChecked) -> NotChecked:
    return gap._replace(settle=gap.settle or step_for_doubt(gap.reported), cause=gap.cause or cause_of_doubt(gap.reported))


def _as_doubt(check: Check, gap: NotChecked, acceptances: Acceptances) -> FoldedWarning:
    """Return a layer that is not checked in the form of a warning. Its acceptance does not cover a real warning about the layer."""
    text = gap.text if gap.verdict else gap.reason
    warning = Warn(gap.node, text, gap.settle, key=f"not checked: {gap.layer}", verdict=gap.verdict, faults=gap.faults)
    [(_, acceptance)] = acceptances.split(check.code, warning)
    places = [Place((gap.node,), tuple(sorted(gap.luns)))]
    name = acceptance.id if acceptance else warning_id(check.code, warning, places)
    return FoldedWarning(name, warning._replace(node=""), places, acceptance, is_doubt=True)


def own_results(check: Check, evidence: AuditEvidence) -> list[Result]:
    """Return the results of the check's own rules, and of the layers that it reports."""
    if not _can_run(check, evidence):
        return [NotChecked.of(node, NEEDS_CLUSTER)._replace(is_limit=True) for node in evidence.nodes]
    try:
        results = list(check.run(evidence))
        return [*results, *layer_results(check.code, evidence, results)]
    except Exception as error:  # the input comes from peers, and one check must not prevent the report or the status
        log.error("failed to run a check of the audit", code=check.code, exc_info=True)
        return [
            NotChecked(node, f"internal error: {type(error).__name__}", settle="Report this bug with the traceback from the log")
            for node in evidence.nodes
        ]


def _can_run(check: Check, evidence: AuditEvidence) -> bool:
    return evidence.config is not None or not check.compares_nodes


def _unchecked_nodes(check: Check, evidence: AuditEvidence) -> Iterator[NotChecked]:
    if not _can_run(check, evidence):
        return
    for node, doubt in evidence.skipped.items():
        yield NotChecked.of(node, doubt)
    for node in evidence.nodes:
        if node in evidence.skipped:
            continue
        errors = (evidence.reading(node, facts).error for facts in check.needs)
        if check.needs_maps and node in evidence.map_gaps:
            yield NotChecked.of(node, evidence.map_gaps[node])
        elif error := next(filter(None, errors), ""):
            yield NotChecked(node, error)


def fold(results: Iterable[tuple[_Text, str, Collection[str]]]) -> dict[_Text, list[Place]]:
    """Return the places of each text, given as (text, node, LUNs). Nodes that have the same LUNs share a place."""
    luns_by_text: dict[_Text, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    for text, node, luns in results:
        luns_by_text[text][node].update(luns)
    folded = {}
    for text, luns_by_node in luns_by_text.items():
        nodes_by_luns = defaultdict(list)
        for node in sorted(luns_by_node):
            nodes_by_luns[frozenset(luns_by_node[node])].append(node)
        folded[text] = [Place(tuple(nodes), tuple(sorted(luns))) for luns, nodes in nodes_by_luns.items()]
    return folded
