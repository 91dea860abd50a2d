"""The steps that remain after a problem has ended, such as a check of the data. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import product

from agent.cluster.diagnosis.impact.interrupted_io import RESUME_STEP, check_step, combined_guests, may_have_guests
from agent.features.alerts.interruptions import Interruption
from agent.features.alerts.problem_tracker import AlertFinding
from agent.features.alerts.schedule import DueAlert
from agent.responses.cells import GuestsJson
from store.codes.table import lookup_condition


def follow_ups(due: DueAlert, name_of: Callable[[str], str]) -> dict[str, list[str]]:
    """Return each step with the names of its LUNs or guests. While one has a problem with the same follow-up, that step comes first.

    A step has no names unless all are known, because a partial list would clear the others.
    """
    lasting = _subjects_by_step(due.problems)
    steps = {}
    for step, subjects in _subjects_by_step([*due.changes.better, *due.transient]).items():
        if ended := subjects.difference(lasting.get(step, ())):
            steps[step] = sorted({f"VM {guest}" if guest else name_of(lun) for lun, guest in ended})
    for key in due.changes.unknown_keys:
        step = _step(key.partition(" ")[2])
        if step and key not in due.marks and step not in lasting:
            steps[step] = []
    return dict(sorted(steps.items()))


def interruption_steps(interruptions: Sequence[Interruption], name_of: Callable[[str], str]) -> list[str]:
    """Return the steps after I/O has failed or waited for long. They name the guests."""
    if not interruptions:
        return []
    by_node = _guests_by_node(interruptions)
    steps = [check_step(interrupted_luns(interruptions, name_of), by_node)]
    if may_have_guests(by_node) and not any(interruption.risks_data for interruption in interruptions):
        steps.append(RESUME_STEP)
    return steps


def interrupted_luns(interruptions: Sequence[Interruption], name_of: Callable[[str], str]) -> list[str]:
    """Return the names of the LUNs, or none unless all are known."""
    if not all(interruption.luns for interruption in interruptions):
        return []
    return sorted({name_of(lun) for interruption in interruptions for lun in interruption.luns})


def _guests_by_node(interruptions: Sequence[Interruption]) -> dict[str, GuestsJson]:
    reports: dict[str, list[GuestsJson]] = defaultdict(list)
    for interruption in interruptions:
        reports[interruption.node].append(interruption.guests)
    return {node: combined_guests(of_node) for node, of_node in reports.items()}


def _subjects_by_step(problems: Iterable[AlertFinding]) -> dict[str, set[tuple[str, str]]]:
    """Return pairs of a LUN and a doubled guest. The guest is empty if the step is about the whole LUN."""
    subjects: dict[str, set[tuple[str, str]]] = defaultdict(set)
    for problem in problems:
        if step := _step(problem.finding.code):
            subjects[step].update(product(problem.finding.ids, problem.doubled_guests or [""]))
    return subjects


def _step(code: str) -> str:
    entry = lookup_condition(code)
    return entry.follow_up if entry is not None else ""
