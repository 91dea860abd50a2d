"""The health matrix: one row per resource, with its health on each node (a cell) and one overall state (the roll-up).

This module is generic and knows nothing about paths. Multipath maps are one kind of resource, and apply results are another. Each
kind supplies its own expectations and diagnosis.

States are ordered from mild to severe. An unknown cell never hides a worse state and is never shown as healthy.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from enum import StrEnum

import msgspec

from store.codes.entry import Code
from store.codes.finding import Finding
from store.codes.maps import NOT_REPORTED, REPORTER_LEFT, REPORTER_OFFLINE, REPORTER_STALE, REPORTER_SUSPECT, REPORTER_UNHEARD
from store.health.cells import CellView, last_known


class CellState(StrEnum):
    """The state of one resource on one node. The members are defined from mild to severe."""

    ABSENT = "absent"
    HEALTHY = "healthy"
    UNEXPECTED = "unexpected"
    PENDING = "pending"
    UNKNOWN = "unknown"
    DEGRADED = "degraded"
    MISSING = "missing"
    FAILED = "failed"


class RollUp(StrEnum):
    """The combined state of one resource across all nodes. The members are defined from mild to severe."""

    UNUSED = "unused"
    HEALTHY = "healthy"
    PENDING = "pending"
    UNKNOWN = "unknown"
    DEGRADED = "degraded"
    PARTIAL = "partial"
    FAILED = "failed"


SEVERITY: dict[str, int] = {state: rank for rank, state in enumerate(CellState)}
ROLL_UP_SEVERITY: dict[str, int] = {state: rank for rank, state in enumerate(RollUp)}

_STATES = {state.value: state for state in CellState}
_OK = frozenset({CellState.HEALTHY, CellState.DEGRADED})
_DOWN = frozenset({CellState.MISSING, CellState.FAILED})
_HAS_RESOURCE = frozenset({CellState.HEALTHY, CellState.DEGRADED, CellState.FAILED, CellState.PENDING, CellState.UNKNOWN})


def read_state(text: str) -> CellState:
    """Parse a state that a peer reported. A state from another version is read as unknown."""
    return _STATES.get(text) or CellState.UNKNOWN


class Freshness(StrEnum):
    """How current a node's health report is."""

    FRESH = "fresh"
    STALE = "stale"
    SUSPECT = "suspect"
    OFFLINE = "offline"
    LEFT = "left"
    UNHEARD = "unheard"


_FRESHNESS_REASONS = {
    Freshness.STALE: REPORTER_STALE,
    Freshness.SUSPECT: REPORTER_SUSPECT,
    Freshness.OFFLINE: REPORTER_OFFLINE,
    Freshness.LEFT: REPORTER_LEFT,
    Freshness.UNHEARD: REPORTER_UNHEARD,
}


class EffectiveCell(msgspec.Struct, frozen=True, gc=False):
    """A cell as it is shown: its effective state and reasons, and the cell that the node last reported."""

    state: CellState
    reasons: tuple[Code, ...]
    cell: CellView | None

    def decoded(self) -> "EffectiveCell":
        """Return a copy with the cell decoded. Use it to read the detail repeatedly, and do not keep it for long."""
        return EffectiveCell(self.state, self.reasons, self.cell.decoded()) if self.cell is not None else self


class Expectation(msgspec.Struct, frozen=True):
    """The nodes that should have a resource, and whether the resource is in use at all (`wanted`).

    `stray` means that no node should have the resource, so an unknown cell does not worsen the roll-up.
    """

    nodes: frozenset[str] = frozenset()
    wanted: bool = False
    stray: bool = False


def effective_cell(cell: CellView | None, freshness: Freshness, *, expected: bool, settled: bool) -> EffectiveCell | None:
    """Return the effective cell for one node, or None if the node has no cell and none is expected.

    `settled` is false while the node is still applying the current configuration. An expected cell that is absent is then pending
    instead of missing.
    """
    if cell is None and not expected:
        return None
    if freshness is not Freshness.FRESH:
        return EffectiveCell(CellState.UNKNOWN, (_FRESHNESS_REASONS[freshness],), cell)
    if cell is None:
        return EffectiveCell(CellState.MISSING if settled else CellState.PENDING, (NOT_REPORTED,), None)
    return EffectiveCell(read_state(cell.state), cell.reasons, cell)


def roll_up(cells: Mapping[str, CellState], expectation: Expectation) -> RollUp:
    """Combine the states of all nodes into one.

    `cells` has the effective state of every node that counts. The caller omits nodes in maintenance. It also omits a node that is
    not expected, is unknown, and did not have the resource before.

    Expected nodes are considered, and so are other nodes that have the resource. `unexpected` and `absent` cells never worsen the result.
    """
    considered = {node: state for node, state in cells.items() if node in expectation.nodes or state in _HAS_RESOURCE}
    states = set(considered.values())
    if not states & (_OK | _DOWN | {CellState.PENDING, CellState.UNKNOWN}):
        return RollUp.HEALTHY if states else RollUp.UNUSED
    if not expectation.wanted and not states & _HAS_RESOURCE:
        return RollUp.UNUSED
    if states & _DOWN:
        return RollUp.PARTIAL if states & _OK else RollUp.FAILED
    for state, result in ((CellState.DEGRADED, RollUp.DEGRADED), (CellState.UNKNOWN, RollUp.UNKNOWN), (CellState.PENDING, RollUp.PENDING)):
        if state in states:
            return result
    return RollUp.HEALTHY


def worst(states: Iterable[RollUp]) -> RollUp:
    """Return the most severe roll-up, or `unused` if there are none."""
    return max(states, key=lambda s: ROLL_UP_SEVERITY[s], default=RollUp.UNUSED)


class Row(msgspec.Struct, frozen=True):
    """One resource with its roll-up, each node's effective cell, and its findings."""

    kind: str
    id: str
    state: RollUp
    nodes: dict[str, EffectiveCell]
    findings: tuple[Finding, ...] = ()
    rank: float = float("inf")
    """The sort key for rows with findings. The lowest rank is listed first."""


class RowInputs(msgspec.Struct, frozen=True):
    """The inputs for one kind's rows: each node's cells by ID, its freshness, and the nodes that are applying or in maintenance.

    `unpolled` nodes have not polled their hosts yet. They may have any resource, so they are unknown in every row.
    """

    cells: Mapping[str, Mapping[str, CellView]]
    freshness: Mapping[str, Freshness]
    unsettled: Collection[str] = ()
    maintenance: Collection[str] = ()
    unpolled: Collection[str] = ()


class RowDiagnosis(msgspec.Struct, frozen=True):
    """The diagnosis of a resource: its effective cells, its findings, and a lower bound for the severity of its roll-up."""

    nodes: Mapping[str, EffectiveCell]
    findings: tuple[Finding, ...] = ()
    min_state: RollUp = RollUp.UNUSED


DiagnoseRow = Callable[[str, Mapping[str, EffectiveCell], Expectation, Collection[str]], RowDiagnosis]
"""Diagnoses a resource from its ID, the cells of all nodes, its expectation, and the nodes to exclude."""
_NOT_EXPECTED = Expectation()


def no_diagnosis(_id: str, cells: Mapping[str, EffectiveCell], _expectation: Expectation, _excluded: Collection[str]) -> RowDiagnosis:
    """Return the cells unchanged and without findings. This is the default diagnosis."""
    return RowDiagnosis(cells)


def build_rows(
    kind: str,
    inputs: RowInputs,
    expectations: Mapping[str, Expectation],
    *,
    ids: Iterable[str] | None = None,
    diagnose: DiagnoseRow = no_diagnosis,
    default_expectation: Expectation = _NOT_EXPECTED,
) -> list[Row]:
    """Build the rows of one kind, sorted by ID. Without `ids`, build a row for every ID that is expected or reported.

    `default_expectation` applies to IDs that are not in `expectations`.
    """
    row_ids = set(expectations).union(*(by_id.keys() for by_id in inputs.cells.values())) if ids is None else set(ids)
    rows = []
    for name in sorted(row_ids):
        expectation = expectations.get(name, default_expectation)
        cells: dict[str, EffectiveCell] = {}
        for node, freshness in inputs.freshness.items():
            cell = inputs.cells.get(node, {}).get(name)
            if cell is None and node not in expectation.nodes:
                continue
            effective = effective_cell(cell, freshness, expected=node in expectation.nodes, settled=node not in inputs.unsettled)
            if effective is not None:
                cells[node] = effective
        if not (cells or expectation.wanted or name in expectations):
            continue
        for node in inputs.unpolled:
            cells[node] = EffectiveCell(CellState.UNKNOWN, (REPORTER_UNHEARD,), None)
        diagnosis = diagnose(name, cells, expectation, inputs.maintenance)
        counted = {
            node: effective.state
            for node, effective in diagnosis.nodes.items()
            if node not in inputs.maintenance and (node in expectation.nodes or _counts_in_roll_up(effective, expectation))
        }
        state = worst((roll_up(counted, expectation), diagnosis.min_state))
        rows.append(Row(kind, name, state, dict(diagnosis.nodes), diagnosis.findings))
    return rows


def _counts_in_roll_up(effective: EffectiveCell, expectation: Expectation) -> bool:
    """Return whether the cell of a node that is not expected to have the resource counts in the roll-up.

    An unknown cell counts only if its last known state shows that the node had the resource.
    """
    if effective.state is not CellState.UNKNOWN or effective.cell is None:
        return True
    return not expectation.stray and _last_known_state(effective.cell) in _HAS_RESOURCE


def _last_known_state(cell: CellView) -> CellState:
    """Return the last state other than unknown that the node reported, or unknown if there is none."""
    if cell.state != CellState.UNKNOWN:
        return read_state(cell.state)
    last = last_known(cell)
    return read_state(last.state) if last is not None else CellState.UNKNOWN


def count_states(rows: Iterable[Row]) -> dict[str, int]:
    """Return the number of rows per roll-up state, including states with no rows."""
    counts = Counter(row.state for row in rows)
    return {state.value: counts[state] for state in RollUp}
