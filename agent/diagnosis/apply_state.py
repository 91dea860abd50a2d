"""Diagnosis of whether each host has applied the configuration. This module does no I/O."""

from collections.abc import Collection, Mapping

from apply.cells.apply_outcome import ApplyState
from apply.cells.multipath_apply import ApplyDetail, ToldFault
from store.codes.entry import Code, Severity
from store.codes.finding import About, Finding
from store.codes.host import APPLY_BEHIND, MAP_AT_RISK
from store.codes.table import TABLE, advice, explain, matters
from store.health.matrix import CellState, Expectation, Judged, ShownCell


def judge_apply(_id: str, shown: Mapping[str, ShownCell], _expectation: Expectation, excluded: Collection[str]) -> Judged:
    """Diagnose the apply results of all nodes. Identical problems on several nodes become one finding."""
    nodes_by_problem: dict[tuple[Code, Severity, str, str], list[str]] = {}
    for node, cell in sorted(shown.items()):
        if node in excluded or cell.cell is None or cell.state is CellState.UNKNOWN:
            continue
        detail = cell.cell.read(ApplyDetail)
        if detail.state == ApplyState.NOT_APPLICABLE:
            continue
        errors = [error for error in detail.errors if matters(error.code)]
        notes = [note for note in detail.notes if explain(note.code) is not None and matters(note.code)]
        if APPLY_BEHIND in cell.reasons:
            cause = next(iter((*errors, *notes, *detail.notes)), None)
            errors, notes = [item for item in errors if item is not cause], [item for item in notes if item is not cause]
            nodes_by_problem.setdefault(_behind(cause), []).append(node)
        for error in errors:
            severity = TABLE[MAP_AT_RISK].severity if error.code == MAP_AT_RISK else Severity.ERROR  # waiting is not a failure
            nodes_by_problem.setdefault((Code(error.code), severity, error.message, _hint(error)), []).append(node)
        for note in notes:
            nodes_by_problem.setdefault((Code(note.code), TABLE[Code(note.code)].severity, note.message, _hint(note)), []).append(node)
    return Judged(shown, tuple(Finding(*problem, About.NODE, (), tuple(nodes)) for problem, nodes in nodes_by_problem.items()))


def _hint(fault: ToldFault) -> str:
    return fault.hint or advice(fault.code)


def _behind(why: ToldFault | None) -> tuple[Code, Severity, str, str]:
    """Return the code, severity, message and hint for a node that is behind, including the cause if the node reports one."""
    entry = TABLE[APPLY_BEHIND]
    if why is None:
        return APPLY_BEHIND, entry.severity, entry.words, entry.hint
    return APPLY_BEHIND, entry.severity, f"{entry.words}: {why.message}", _hint(why) or entry.hint
