"""The comparison of the current problems with those in the last alert: what is worse, and what is better. Pure."""

from collections.abc import Iterable, Mapping
from enum import Enum, auto

from agent.alerts.problem_tracker import Trouble, TroubleId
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


class Change(Enum):
    """How the current problems differ from the last alert, most urgent first."""

    NEW_ERROR = auto()
    WORSE = auto()
    BETTER = auto()
    BETTER_BUT_FLAPPING = auto()


def worsened(current: Mapping[TroubleId, Trouble], reported: Mapping[TroubleId, Trouble]) -> list[Trouble]:
    """Return the current problems that are new, or worse than they were reported."""
    usable = {each.place: each.paths.usable for each in reported.values() if each.paths is not None}
    failed = {each.place for each in reported.values() if is_error(each)}
    return [
        each
        for name, each in current.items()
        if (is_error(each) and each.place not in failed) or _is_worse(each, reported.get(name), usable.get(each.place))
    ]


def _is_worse(trouble: Trouble, before: Trouble | None, usable_before: int | None) -> bool:
    paths = trouble.paths
    if before is None:
        regained_paths = paths is not None and usable_before is not None and paths.usable > usable_before
        return not (regained_paths and trouble.finding.code in _PARTIAL_LOSS)
    if (is_error(trouble) and not is_error(before)) or not trouble.namespaces <= before.namespaces:
        return True
    if paths is None or before.paths is None or trouble.finding.code == FLAPPING:
        return False
    lost_another = paths.usable == before.paths.usable and not set(paths.gone) <= set(before.paths.gone)
    return paths.usable < before.paths.usable or lost_another


def has_new_error(worse: Iterable[Trouble], reported: Mapping[TroubleId, Trouble]) -> bool:
    """Return whether one of the worsened problems is an error that was not reported as an error."""
    return any(is_error(each) and not _is_same_error(each, reported.get(each.id)) for each in worse)


def _is_same_error(trouble: Trouble, before: Trouble | None) -> bool:
    return before is not None and is_error(before) and trouble.namespaces <= before.namespaces


def improved(current: Mapping[TroubleId, Trouble], reported: Mapping[TroubleId, Trouble]) -> list[Trouble]:
    """Return the reported problems that have ended, or that are milder now."""
    return [each for name, each in reported.items() if name not in current or is_milder(current[name], each)]


def is_milder(trouble: Trouble, before: Trouble) -> bool:
    """Return whether the same problem has more usable paths than before, affects fewer namespaces, or is no longer an error."""
    if trouble.namespaces < before.namespaces:
        return True
    if trouble.paths is not None and before.paths is not None and trouble.finding.code != FLAPPING:
        return trouble.paths.usable > before.paths.usable
    return is_error(before) and not is_error(trouble)


def is_error(trouble: Trouble) -> bool:
    """Return whether the diagnosis rates the problem as an error."""
    return trouble.finding.severity is Severity.ERROR
