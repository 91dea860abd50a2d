"""Judges how the nodes' hosts stand against the configuration. Pure."""

from collections.abc import Collection, Mapping

from apply.cells.apply_outcome import ApplyState
from apply.cells.multipath_apply import ApplyDetail, ToldFault
from store.codes.entry import Code, Severity
from store.codes.finding import About, Finding
from store.codes.host import APPLY_BEHIND, MAP_AT_RISK
from store.codes.table import TABLE, advice, explain, matters
from store.health.matrix import CellState, Expectation, Judged, ShownCell


def judge_apply(_id: str, shown: Mapping[str, ShownCell], _expectation: Expectation, excluded: Collection[str]) -> Judged:
    """The outcomes as they are to be shown; what several nodes say alike is one finding."""
    found: dict[tuple[Code, Severity, str, str], list[str]] = {}
    for node, cell in sorted(shown.items()):
        if node in excluded or cell.cell is None or cell.state is CellState.UNKNOWN:
            continue
        detail = cell.cell.read(ApplyDetail)
        if detail.state == ApplyState.NOT_APPLICABLE:
            continue
        errors = [fault for fault in detail.errors if matters(fault.code)]
        notes = [note for note in detail.notes if explain(note.code) is not None and matters(note.code)]
        if APPLY_BEHIND in cell.reasons:
            why = next(iter((*errors, *notes, *detail.notes)), None)
            errors, notes = [each for each in errors if each is not why], [each for each in notes if each is not why]
            found.setdefault(_behind(why), []).append(node)
        for fault in errors:
            severity = TABLE[MAP_AT_RISK].severity if fault.code == MAP_AT_RISK else Severity.ERROR  # waiting is not a failure
            found.setdefault((Code(fault.code), severity, fault.message, _hint(fault)), []).append(node)
        for note in notes:
            found.setdefault((Code(note.code), TABLE[Code(note.code)].severity, note.message, _hint(note)), []).append(node)
    return Judged(shown, tuple(Finding(*told, About.NODE, (), tuple(nodes)) for told, nodes in found.items()))


def _hint(fault: ToldFault) -> str:
    return fault.hint or advice(fault.code)


def _behind(why: ToldFault | None) -> tuple[Code, Severity, str, str]:
    """With what holds it up, where the node says so."""
    entry = TABLE[APPLY_BEHIND]
    if why is None:
        return APPLY_BEHIND, entry.severity, entry.words, entry.hint
    return APPLY_BEHIND, entry.severity, f"{entry.words}: {why.message}", _hint(why) or entry.hint
