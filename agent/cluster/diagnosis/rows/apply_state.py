"""Diagnosis of whether each host has applied the configuration. This module does no I/O."""

from collections.abc import Collection, Mapping

from apply.cells.apply_outcome import ApplyDetail, ApplyState, ReportedError
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, finding
from store.codes.host import APPLY_BEHIND, MAP_AT_RISK
from store.codes.published import advice_from_text
from store.codes.table import CODE_TABLE, lookup_condition, needs_action
from store.health.matrix import CellState, EffectiveCell, Expectation, RowDiagnosis


def diagnose_apply(_id: str, cells: Mapping[str, EffectiveCell], _expectation: Expectation, excluded: Collection[str]) -> RowDiagnosis:
    """Diagnose the apply results of all nodes. Identical problems on several nodes become one finding."""
    nodes_by_problem: dict[Finding, list[str]] = {}
    for node, cell in sorted(cells.items()):
        if node in excluded or cell.cell is None or cell.state is CellState.UNKNOWN:
            continue
        detail = cell.cell.read(ApplyDetail)
        if detail.state == ApplyState.NOT_APPLICABLE:
            continue
        errors = [error for error in detail.errors if needs_action(error.code)]
        notes = [note for note in detail.notes if lookup_condition(note.code) is not None and needs_action(note.code)]
        if APPLY_BEHIND in cell.reasons:
            cause = next(iter((*errors, *notes, *detail.notes)), None)
            errors, notes = [item for item in errors if item is not cause], [item for item in notes if item is not cause]
            nodes_by_problem.setdefault(_behind_problem(cause), []).append(node)
        for error in errors:
            severity = CODE_TABLE[MAP_AT_RISK].severity if error.code == MAP_AT_RISK else Severity.ERROR  # waiting is not a failure
            nodes_by_problem.setdefault(_to_finding(error, severity), []).append(node)
        for note in notes:
            nodes_by_problem.setdefault(_to_finding(note, CODE_TABLE[Code(note.code)].severity), []).append(node)
    return RowDiagnosis(cells, tuple(problem._replace(nodes=tuple(nodes)) for problem, nodes in nodes_by_problem.items()))


def _to_finding(error: ReportedError, severity: Severity) -> Finding:
    return Finding(Code(error.code), error.message, advice_from_text(error.code, error.hint), severity)


def _behind_problem(cause: ReportedError | None) -> Finding:
    """Return the finding for a node that is behind, including the cause if the node reports one."""
    behind = finding(APPLY_BEHIND)
    if cause is None:
        return behind
    return finding(APPLY_BEHIND, f"{behind.message}: {cause.message}", advice_from_text(cause.code, cause.hint))
