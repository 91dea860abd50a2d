"""Conversion of a resource's cells (its health on each node) to findings: one per problem code, with the nodes that report it.

This module does no I/O.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache

from agent.cluster.diagnosis.rows.node_splits import set_apart
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import split_cell
from apply.options.wwid import device_path
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.hints import NODE, placeholders
from store.codes.maps import LUN_SHRUNK, MAP_VANISHED, NON_OPTIMIZED_GROUP, NOT_ASSEMBLED, PATH_LEFT_OUT
from store.codes.table import lookup_condition, needs_action, worst_first
from store.health.matrix import CellState, EffectiveCell, Expectation

IMPAIRED_STATES = frozenset({CellState.DEGRADED, CellState.FAILED})
_UNAVAILABLE_STATES = frozenset({CellState.MISSING, CellState.UNKNOWN, CellState.PENDING})
"""States that are a problem only on nodes where the resource is expected."""
_RESOLVABLE_CODES = frozenset({PATH_LEFT_OUT, NON_OPTIMIZED_GROUP})
_CREATE_MAP_BY_HAND = (
    "A node in monitor mode creates no maps. Run `multipath -a WWID` and `multipathd add map WWID` on NODE, "
    'or set `multipath.mode = "manage"` in its settings and restart its agent'
)


def unhealthy_cells(
    cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]
) -> Iterator[tuple[str, EffectiveCell]]:
    """Yield each node whose cell is in a state that needs attention, with that cell, sorted by node."""
    for node, cell in sorted(cells.items()):
        if node not in excluded and (cell.state in IMPAIRED_STATES or (node in expectation.nodes and cell.state in _UNAVAILABLE_STATES)):
            yield node, cell


def escalate(cell: EffectiveCell, state: CellState, reason: Code) -> EffectiveCell:
    """Return the cell with at least this severity and with `reason` as its first reason."""
    worst = cell.state if cell.state is CellState.FAILED else state
    return EffectiveCell(worst, tuple(dict.fromkeys((reason, *cell.reasons))), cell.cell)


def write_protected(read_only: Mapping[str, object]) -> list[str]:
    """Return the nodes on which a disk is read-only, if another node can write to it. A value that is no boolean means unknown."""
    if not any(value is False for value in read_only.values()):
        return []
    return [node for node, value in read_only.items() if value is True]


def cell_findings(
    subject: Subject,
    name: str,
    cells: Mapping[str, EffectiveCell],
    expectation: Expectation,
    excluded: Collection[str],
    flags: Mapping[str, Sequence[Code]],
) -> dict[Code, Finding]:
    """Return the findings by code, worst first. An unreachable node is reported once elsewhere, not for each of its resources."""
    nodes_by_code: dict[Code, list[str]] = {}
    for node, cell in unhealthy_cells(cells, expectation, excluded):
        for code in _problem_codes(cell.reasons):
            if code not in _RESOLVABLE_CODES or not _is_resolved(code, cell):
                nodes_by_code.setdefault(code, []).append(node)
    for node, codes in sorted(flags.items()):
        for code in codes if node not in excluded else ():
            if lookup_condition(code) is not None and node not in nodes_by_code.setdefault(code, []):
                nodes_by_code[code].append(node)
    return {
        code: _build_finding(code, subject, name, sorted(nodes_by_code[code]), cells) for code in sorted(nodes_by_code, key=worst_first)
    }


@lru_cache(maxsize=256)
def _problem_codes(reasons: tuple[Code, ...]) -> tuple[Code, ...]:
    """Return the reasons that need action and concern the resource itself."""
    return tuple(code for code in reasons if needs_action(code) and not code.startswith("reporter-"))


def with_monitor_hints(findings: Iterable[Finding], cells: Mapping[str, EffectiveCell]) -> Iterator[Finding]:
    """Yield a LUN's findings. A map that is missing on nodes in monitor mode gets its own finding, because no apply will create it."""
    for problem in findings:
        monitoring = [node for node in problem.nodes if problem.code == NOT_ASSEMBLED and _is_monitoring(cells[node])]
        yield from set_apart(problem, monitoring, _CREATE_MAP_BY_HAND, [(node, "WWID", problem.ids[0]) for node in monitoring])


def _is_monitoring(effective: EffectiveCell) -> bool:
    return effective.cell is not None and effective.cell.read(MapDetail).monitor_only is True


def _is_resolved(code: Code, effective: EffectiveCell) -> bool:
    """Return whether a recovering map still lists this reason although the path or the group that its hint needs is no longer reported."""
    if effective.cell is None:
        return False
    detail = effective.cell.read(MapDetail)
    return not (detail.left_out if code == PATH_LEFT_OUT else detail.better_group)


def _build_finding(code: Code, subject: Subject, name: str, nodes: Sequence[str], cells: Mapping[str, EffectiveCell]) -> Finding:
    if lookup_condition(code) is None:
        hint = "A different version of Pathmesh reported this code. See the documentation of that version"
        return Finding(code, code, hint, Severity.WARNING, subject, (name,), tuple(nodes))
    result = finding(code, about=subject, ids=(name,), nodes=nodes)
    if subject is not Subject.LUN or not _needs_arguments(code, result.hint):
        return result
    return result._replace(arguments=tuple((node, *item) for node in nodes for item in _hint_arguments(name, cells[node]).items()))


@lru_cache(maxsize=256)
def _needs_arguments(code: Code, hint: str) -> bool:
    """Return whether a hint needs values from the cells, which must be decoded for that. A shrunk LUN may get another hint later."""
    return code == LUN_SHRUNK or bool(placeholders(hint) - {NODE, "LUN"})


def lun_arguments(wwid: str, effective: EffectiveCell) -> dict[str, str]:
    """Return the values for the placeholders that name a LUN on one node."""
    # The last known name may belong to another LUN by now, for example after a reboot. The WWID never does.
    has_map = effective.state not in _UNAVAILABLE_STATES and MAP_VANISHED not in effective.reasons
    alias = split_cell(effective.cell).inventory.alias if has_map and effective.cell is not None else None
    return {"DEVICE": device_path(wwid), "MAP": alias or wwid, "WWID": wwid}


def _hint_arguments(wwid: str, effective: EffectiveCell) -> dict[str, str]:
    """Return the values for the placeholders in a LUN's hints on one node."""
    detail = effective.cell.read(MapDetail) if effective.cell is not None else MapDetail()
    values = lun_arguments(wwid, effective)
    if detail.better_group:
        values["GROUP"] = str(detail.better_group)
    if detail.left_out:
        values["PATH"] = detail.left_out[0]
    return values
