"""Diagnosis of whether each host has applied the configuration. This module does no I/O."""

from collections.abc import Collection, Mapping

from apply.cells.apply_outcome import ApplyDetail, ApplyState, ReportedError
from apply.cells.published_finding import merge_reports
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, finding
from store.codes.host import APPLY_BEHIND, MAP_AT_RISK
from store.codes.table import CODE_TABLE, lookup_condition, needs_action
from store.health.matrix import CellState, EffectiveCell, Expectation, RowDiagnosis


def diagnose_apply(_id: str, cells: Mapping[str, EffectiveCell], _expectation: Expectation, excluded: Collection[str]) -> RowDiagnosis:
    """Diagnose the apply results of all nodes. Identical problems on several nodes become one finding."""
    reports: list[tuple[str, Finding]] = []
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
            reports.append((node, _behind_problem(cause)))
        for error in errors:
            severity = CODE_TABLE[MAP_AT_RISK].severity if error.code == MAP_AT_RISK else Severity.ERROR  # waiting is not a failure
            reports.append((node, error.to_finding()._replace(severity=severity)))
        for note in notes:
            reports.append((node, note.to_finding()._replace(severity=CODE_TABLE[Code(note.code)].severity)))
    return RowDiagnosis(cells, tuple(merge_reports(reports)))


def _behind_problem(cause: ReportedError | None) -> Finding:
    """Return the finding for a node that is behind, including the cause if the node reports one."""
    if cause is None:
        return finding(APPLY_BEHIND)
    return finding(APPLY_BEHIND, hint=cause.advice).reworded("{message}: {reason}", reason=cause.message)
