"""The collection of the evidence about a trial from the nodes' reports. Only reports that are fresh count."""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import all_findings
from agent.cluster.problems.collector import Problems
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.unapplied import apply_detail, kept_queueing
from agent.features.audit.report.path_groups import path_group_findings
from agent.features.trials.coverage import Coverage, unsuitable_reason
from agent.features.trials.verdict import Observation, ProblemKey
from apply.cells.apply_outcome import ApplyState
from apply.cells.kept_queueing import Cause
from apply.cells.node_maps import NodeMaps
from store.codes import host, maps
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.table import HARMLESS_IN_TRIAL, NOT_IN_EFFECT
from store.health.cells import STORAGE
from store.health.matrix import CellState

DEFAULT_CHECK_SECONDS, MAX_CHECK_SECONDS = 20, 60
"""multipathd's usual longest time between two checks of a path, and the longest such time that delays an abort."""
_NO_HARM = HARMLESS_IN_TRIAL | NOT_IN_EFFECT
_UNSETTLED = (CellState.PENDING, CellState.UNKNOWN)


class FailedApply(NamedTuple):
    """The outcome of a node's failed apply: the last configuration that it has applied, and its errors."""

    applied: str | None
    errors: frozenset[tuple[str, str]]


class HealthSnapshot(NamedTuple):
    """The state of the reachable nodes outside maintenance."""

    problems: Mapping[ProblemKey, Finding]
    maps: Mapping[str, NodeMaps]
    unapplied: Collection[ProblemKey]
    """The parts of the configuration that are not in effect."""
    unsettled: Collection[tuple[str, str]]
    """The nodes, each with a LUN or a storage whose state it does not know."""
    failed_applies: Mapping[str, FailedApply]


UNKNOWN_HEALTH = HealthSnapshot({}, {}, (), (), {})


def health_snapshot(source: Problems) -> HealthSnapshot:
    """Return the current state. The audit's warnings about path groups count too, because a change of the options can cause them."""
    view = source.view
    names = set(view.fresh_nodes()).difference(view.maintenance())
    problems = {}
    for problem in (*all_findings(source.snapshot()), *path_group_findings(view, sorted(names))):
        if problem.severity is Severity.INFO or problem.code in _NO_HARM:
            continue
        for name in names.intersection(problem.nodes):
            problems[ProblemKey(name, problem.code, problem.wwid)] = problem._replace(nodes=(name,))
    unapplied = {key for name in names for key in _unapplied(view, name)}
    unsettled = {(name, subject) for name in names for subject in _unsettled(view, name)}
    failed_applies = {name: failed for name in names if (failed := _failed_apply(view, name))}
    return HealthSnapshot(problems, {name: view.maps(name) for name in names}, unapplied, unsettled, failed_applies)


def observe(source: Problems, coverage: Coverage, before: HealthSnapshot, *, is_recovery: bool = False) -> Observation:
    """Compare the current state with the state `before` the trial.

    A trial must prove that its change is in effect. A recovery must only restore the earlier state, so older obstacles do not count.
    """
    view, now = source.view, health_snapshot(source)
    excused = before if is_recovery else UNKNOWN_HEALTH
    luns = () if is_recovery else coverage.luns
    reporting = [name for name in coverage.canaries if name in now.maps]
    others = [facts for name in now.maps.keys() - coverage.canaries if (facts := view.node_facts(name)).daemon in ("running", "busy")]
    failures = [error for name in reporting if not _fails_as_before(view, name, excused) for error in _apply_failures(view, name)]
    doubt = ""
    if not failures and before is UNKNOWN_HEALTH:
        doubt = "this agent does not know the state from before the trial"
    elif not failures and not others:
        doubt = "no held node reports its maps for comparison"
    lost = dict(_lost_paths(view, before, now))
    interval = max((facts.check_interval or DEFAULT_CHECK_SECONDS for facts in others), default=0)
    return Observation(
        canaries=coverage.canaries,
        problems={**now.problems, **lost},
        old=before.problems.keys() - lost.keys(),
        failures=failures,
        obstacles=[f"{name} {reason}" for name in coverage.canaries if (reason := _obstacle(view, name, luns, before, excused))],
        doubt=doubt,
        detection_seconds=min(interval, MAX_CHECK_SECONDS),
    )


def _lost_paths(view: ClusterView, before: HealthSnapshot, now: HealthSnapshot) -> Iterator[tuple[ProblemKey, Finding]]:
    """Yield the maps that have fewer usable paths. They have no new code if they were degraded before, or are still being learned."""
    for name in before.maps.keys() & now.maps.keys():
        for wwid in now.maps[name].changed_since(before.maps[name]):
            old, new = before.maps[name].cells.get(wwid), now.maps[name].cells.get(wwid)
            if old is None or new is None or new.state in _UNSETTLED or maps.DETACHING in new.reasons:
                continue
            had, has = old.situation.detail.paths["usable"], new.situation.detail.paths["usable"]
            was_removed = not has and wwid not in view.config.model.enabled_wwids
            if has < had and not was_removed:
                message = f"the usable paths have dropped from {had} to {has}"
                yield ProblemKey(name, maps.PATH_LOST, wwid), finding(maps.PATH_LOST, message, about=Subject.LUN, ids=[wwid], nodes=[name])


def _unapplied(view: ClusterView, name: str) -> dict[ProblemKey, str]:
    """Return a message for each part of the configuration that an apply has left out. A postponed removal is an error of a host in sync."""
    apply = apply_detail(view, name)
    messages = {}
    for report in (*apply.errors, *apply.notes):
        if report.code in NOT_IN_EFFECT and report.code != host.QUEUEING_KEPT:
            messages[ProblemKey(name, Code(report.code), report.wwid or report.message)] = report.message
    for wwid, kept in kept_queueing(view, name).items():
        # A root disk keeps its queueing permanently, so a trial that waited for it could never pass.
        if kept.cause != Cause.ROOT:
            messages[ProblemKey(name, host.QUEUEING_KEPT, wwid)] = kept.to_finding().message
    return messages


def _unsettled(view: ClusterView, name: str) -> Iterator[str]:
    """Yield the LUNs and storages whose state a node does not know."""
    for situation, wwids in view.maps(name).groups.items():
        if situation.fields.state in _UNSETTLED:
            yield from wwids
    for storage, cell in view.cells_of(name, STORAGE).items():
        if cell.state == CellState.PENDING:
            yield storage


def _failed_apply(view: ClusterView, name: str) -> FailedApply | None:
    """Return the outcome of a node's apply of the current configuration, if it has failed."""
    apply = apply_detail(view, name)
    if apply.state != ApplyState.FAILED or apply.desired != view.config.apply_digest:
        return None
    return FailedApply(apply.applied, frozenset((error.code, error.message) for error in apply.errors))


def _fails_as_before(view: ClusterView, name: str, before: HealthSnapshot) -> bool:
    """Return whether a node's apply fails in the same way as in `before`, and none has succeeded since."""
    return name in before.failed_applies and before.failed_applies[name] == _failed_apply(view, name)


def _apply_failures(view: ClusterView, name: str) -> Iterator[Finding]:
    """Yield the errors of a failed apply of the current configuration. Those of multipathd itself count only if they last."""
    apply = apply_detail(view, name)
    if apply.state != ApplyState.FAILED or apply.desired != view.config.apply_digest:
        return
    for error in apply.errors:
        if error.code not in _NO_HARM and error.code not in host.DAEMON_CODES.entries:
            yield error.to_finding()._replace(advice=error.hint and error.advice, nodes=(name,))


def _obstacle(view: ClusterView, name: str, luns: Collection[str], before: HealthSnapshot, excused: HealthSnapshot) -> str:
    """Return why the configuration is not known to be in effect on a node, as a clause that follows its name, or an empty string."""
    if reason := unsuitable_reason(view, name):
        return reason
    apply = apply_detail(view, name)
    has_applied = apply.state in (ApplyState.IN_SYNC, ApplyState.TEARDOWN) and apply.applied == view.config.apply_digest
    if not has_applied and not _fails_as_before(view, name, excused):
        causes = [f" ({error.code}: {error.message})" for error in apply.errors if error.code != host.PRUNE_DEFERRED]
        return "has not applied the change yet" + "".join(causes[:1])
    for key, message in _unapplied(view, name).items():
        is_affected_map = key.code == maps.MAP_DIFFERS and key.subject in luns
        if is_affected_map or key not in before.unapplied:
            return f"does not have the change in effect ({key.code}: {message})"
    for situation, wwids in view.maps(name).groups.items():
        is_unsettled = situation.fields.state in _UNSETTLED or situation.detail.has_new_block
        if is_unsettled and (new := [wwid for wwid in wwids if (name, wwid) not in excused.unsettled]):
            return f"does not know the state of {display_names(view).short(new[0])} yet"
    for storage, cell in view.cells_of(name, STORAGE).items():
        if cell.state == CellState.PENDING and (name, storage) not in excused.unsettled:
            return f"does not know the state of storage {storage} yet"
    return ""
