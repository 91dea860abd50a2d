"""The steps that remain after a problem has ended, such as a check of the data. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable

from agent.features.alerts.problem_tracker import AlertProblem
from agent.features.alerts.schedule import DueAlert
from store.codes.table import lookup_condition


def follow_ups(due: DueAlert, name_of: Callable[[str], str]) -> dict[str, list[str]]:
    """Return each step with the names of its LUNs. While a LUN has a problem with the same follow-up, that problem's step comes first.

    A step has no names unless all are known, because a partial list would clear the other LUNs.
    """
    lasting = _luns_by_step(due.problems)
    steps = {}
    for step, luns in _luns_by_step([*due.changes.better, *due.transient]).items():
        if ended := luns.difference(lasting.get(step, ())):
            steps[step] = sorted(map(name_of, ended))
    for key in due.changes.unknown_keys:
        step = _step(key.partition(" ")[2])
        if step and key not in due.marks and step not in lasting:
            steps[step] = []
    return dict(sorted(steps.items()))


def _luns_by_step(problems: Iterable[AlertProblem]) -> dict[str, set[str]]:
    luns: dict[str, set[str]] = defaultdict(set)
    for problem in problems:
        if step := _step(problem.finding.code):
            luns[step].update(problem.finding.ids)
    return luns


def _step(code: str) -> str:
    entry = lookup_condition(code)
    return entry.follow_up if entry is not None else ""
