"""Comparison of the current problems with those in the last alert, to find which got worse and which improved."""

from collections.abc import Iterable, Mapping
from enum import Enum, auto

from agent.alerts.problem_tracker import AlertProblem, ProblemId
from store.codes.entry import Severity
from store.codes.maps import (
    BELOW_EXPECTED,
    BELOW_MIN_PATHS,
    CONTROLLER_LOST,
    FLAPPING,
    NO_OPTIMIZED,
    PATH_FAILED,
    PATH_LOST,
    PATH_SUSPECT,
    SINGLE_PATH,
    STANDBY_ONLY,
)

_PARTIAL_LOSS = frozenset(
    {BELOW_EXPECTED, BELOW_MIN_PATHS, CONTROLLER_LOST, NO_OPTIMIZED, PATH_FAILED, PATH_LOST, PATH_SUSPECT, SINGLE_PATH, STANDBY_ONLY}
)
"""The codes that a LUN passes through while its paths return one by one."""


class ChangeKind(Enum):
    """How the current problems differ from the last alert, most urgent first."""

    NEW_ERROR = auto()
    WORSE = auto()
    BETTER = auto()
    BETTER_BUT_FLAPPING = auto()


def worsened(current: Mapping[ProblemId, AlertProblem], reported: Mapping[ProblemId, AlertProblem]) -> list[AlertProblem]:
    """Return the current problems that are new, or worse than they were reported."""
    usable = {problem.location: problem.paths.usable for problem in reported.values() if problem.paths is not None}
    places_with_errors = {problem.location for problem in reported.values() if is_error(problem)}
    return [
        problem
        for problem_id, problem in current.items()
        if (is_error(problem) and problem.location not in places_with_errors)
        or _is_worse(problem, reported.get(problem_id), usable.get(problem.location))
    ]


def _is_worse(problem: AlertProblem, before: AlertProblem | None, usable_before: int | None) -> bool:
    paths = problem.paths
    if before is None:
        regained_paths = paths is not None and usable_before is not None and paths.usable > usable_before
        return not (regained_paths and problem.finding.code in _PARTIAL_LOSS)
    if (is_error(problem) and not is_error(before)) or not problem.namespaces <= before.namespaces:
        return True
    if paths is None or before.paths is None or problem.finding.code == FLAPPING:
        return False
    lost_another = paths.usable == before.paths.usable and not set(paths.gone) <= set(before.paths.gone)
    return paths.usable < before.paths.usable or lost_another


def has_new_error(worse: Iterable[AlertProblem], reported: Mapping[ProblemId, AlertProblem]) -> bool:
    """Return whether one of the worsened problems is an error that was not reported as an error."""
    return any(is_error(problem) and not _is_same_error(problem, reported.get(problem.id)) for problem in worse)


def _is_same_error(problem: AlertProblem, before: AlertProblem | None) -> bool:
    return before is not None and is_error(before) and problem.namespaces <= before.namespaces


def improved(current: Mapping[ProblemId, AlertProblem], reported: Mapping[ProblemId, AlertProblem]) -> list[AlertProblem]:
    """Return the reported problems that have ended, or that are milder now."""
    return [problem for problem_id, problem in reported.items() if problem_id not in current or is_milder(current[problem_id], problem)]


def is_milder(problem: AlertProblem, before: AlertProblem) -> bool:
    """Return whether the same problem has more usable paths than before, affects fewer namespaces, or is no longer an error."""
    if problem.namespaces < before.namespaces:
        return True
    if problem.paths is not None and before.paths is not None and problem.finding.code != FLAPPING:
        return problem.paths.usable > before.paths.usable
    return is_error(before) and not is_error(problem)


def is_error(problem: AlertProblem) -> bool:
    """Return whether the diagnosis rates the problem as an error."""
    return problem.finding.severity is Severity.ERROR
