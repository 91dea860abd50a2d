"""The matrix: Resource(kind, id) x Node -> Cell, a lattice of states, an expectation, and a roll-up policy per kind.

Multipath maps are one kind of it and the outcome of apply another; nothing here knows what a path is. States order from mild to severe. A
cell that is not known never hides a worse one and never reads as healthy.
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
    """What one node says of one resource, mild to severe (the order of definition)."""

    ABSENT = "absent"
    HEALTHY = "healthy"
    UNEXPECTED = "unexpected"
    PENDING = "pending"
    UNKNOWN = "unknown"
    DEGRADED = "degraded"
    MISSING = "missing"
    FAILED = "failed"


class RollUp(StrEnum):
    """What all nodes together say of one resource, mild to severe (the order of definition)."""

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
_CARRIES = frozenset({CellState.HEALTHY, CellState.DEGRADED, CellState.FAILED, CellState.PENDING, CellState.UNKNOWN})


def read_state(text: str) -> CellState:
    """The state that a peer's text names; a name from another version reads as unknown."""
    return _STATES.get(text) or CellState.UNKNOWN


class Reporter(StrEnum):
    """How far a node's word can be taken now."""

    FRESH = "fresh"
    STALE = "stale"
    SUSPECT = "suspect"
    OFFLINE = "offline"
    LEFT = "left"
    UNHEARD = "unheard"


_SILENT = {
    Reporter.STALE: REPORTER_STALE,
    Reporter.SUSPECT: REPORTER_SUSPECT,
    Reporter.OFFLINE: REPORTER_OFFLINE,
    Reporter.LEFT: REPORTER_LEFT,
    Reporter.UNHEARD: REPORTER_UNHEARD,
}


class ShownCell(msgspec.Struct, frozen=True, gc=False):
    """A cell as readers see it: what it reads now, why, and what its node said last."""

    state: CellState
    reasons: tuple[Code, ...]
    cell: CellView | None

    def whole(self) -> "ShownCell":
        """The same with the cell decoded: for who reads more than once what is in it, and drops it soon."""
        return ShownCell(self.state, self.reasons, self.cell.whole()) if self.cell is not None else self


class Expectation(msgspec.Struct, frozen=True):
    """Which nodes should carry a resource, and whether anybody uses it at all.

    `stray`: nobody should carry it, so losing sight of it worsens nothing.
    """

    nodes: frozenset[str] = frozenset()
    wanted: bool = False
    stray: bool = False


def show_cell(cell: CellView | None, reporter: Reporter, *, expected: bool, settled: bool) -> ShownCell | None:
    """What the matrix shows for one node.

    None where there is nothing to show: no cell and none expected. `settled` is false while the reporter is still applying the present
    configuration: an expected cell that it does not have yet is pending, not missing.
    """
    if cell is None and not expected:
        return None
    if reporter is not Reporter.FRESH:
        return ShownCell(CellState.UNKNOWN, (_SILENT[reporter],), cell)
    if cell is None:
        return ShownCell(CellState.MISSING if settled else CellState.PENDING, (NOT_REPORTED,), None)
    return ShownCell(read_state(cell.state), cell.reasons, cell)


def roll_up(cells: Mapping[str, CellState], expectation: Expectation) -> RollUp:
    """Many nodes' states as one.

    `cells` holds the shown states of every node that counts: nodes in maintenance are left out by the caller, and so is a node that is
    not expected, not known, and was no carrier. Nodes that are expected, and nodes that carry the resource without being expected, are
    considered; `unexpected` and `absent` cells worsen nothing.
    """
    considered = {node: state for node, state in cells.items() if node in expectation.nodes or state in _CARRIES}
    states = set(considered.values())
    if not states & (_OK | _DOWN | {CellState.PENDING, CellState.UNKNOWN}):
        return RollUp.HEALTHY if states else RollUp.UNUSED
    if not expectation.wanted and not states & _CARRIES:
        return RollUp.UNUSED
    if states & _DOWN:
        return RollUp.PARTIAL if states & _OK else RollUp.FAILED
    for state, result in (
        (CellState.DEGRADED, RollUp.DEGRADED),
        (CellState.UNKNOWN, RollUp.UNKNOWN),
        (CellState.PENDING, RollUp.PENDING),
    ):
        if state in states:
            return result
    return RollUp.HEALTHY


def worst(states: Iterable[RollUp]) -> RollUp:
    """The most severe of the roll-ups; unused if there are none."""
    return max(states, key=lambda s: ROLL_UP_SEVERITY[s], default=RollUp.UNUSED)


class Row(msgspec.Struct, frozen=True):
    """One resource: its roll-up, what each node shows, and what somebody has to do about it."""

    kind: str
    id: str
    state: RollUp
    nodes: dict[str, ShownCell]
    findings: tuple[Finding, ...] = ()
    rank: float = float("inf")
    """Of rows with findings, the lowest is named first."""


class Sources(msgspec.Struct, frozen=True):
    """What a kind's rows are made from: each node's cells of the kind by id, how far each node's word goes, and what is expected."""

    cells: Mapping[str, Mapping[str, CellView]]
    reporters: Mapping[str, Reporter]
    unsettled: Collection[str] = ()
    maintenance: Collection[str] = ()


class Judged(msgspec.Struct, frozen=True):
    """What is to be said of a resource: its cells as they are shown, the findings, and how bad the roll-up is at least."""

    nodes: Mapping[str, ShownCell]
    findings: tuple[Finding, ...] = ()
    least: RollUp = RollUp.UNUSED


Judge = Callable[[str, Mapping[str, ShownCell], Expectation, Collection[str]], Judged]
"""Judges a resource by its id, the cells of all nodes, what is expected, and the nodes that count nowhere."""
_NOTHING = Expectation()


def unjudged(_id: str, shown: Mapping[str, ShownCell], _expectation: Expectation, _excluded: Collection[str]) -> Judged:
    """Each cell as its node told it."""
    return Judged(shown)


def build_rows(
    kind: str,
    sources: Sources,
    expectations: Mapping[str, Expectation],
    *,
    ids: Iterable[str] | None = None,
    judge: Judge = unjudged,
    nothing: Expectation = _NOTHING,
) -> list[Row]:
    """The rows of one kind, by id: of all ids that are expected or reported, or of `ids` alone.

    `nothing` is what is expected of an id that is not in `expectations`.
    """
    wanted = set(expectations).union(*(by_id.keys() for by_id in sources.cells.values())) if ids is None else set(ids)
    rows = []
    for name in sorted(wanted):
        expectation = expectations.get(name, nothing)
        shown: dict[str, ShownCell] = {}
        for node, reporter in sources.reporters.items():
            cell = sources.cells.get(node, {}).get(name)
            if cell is None and node not in expectation.nodes:
                continue
            found = show_cell(cell, reporter, expected=node in expectation.nodes, settled=node not in sources.unsettled)
            if found is not None:
                shown[node] = found
        judged = judge(name, shown, expectation, sources.maintenance)
        counted = {
            node: found.state
            for node, found in judged.nodes.items()
            if node not in sources.maintenance and (node in expectation.nodes or _counts(found, expectation))
        }
        if shown or expectation.wanted or name in expectations:
            state = worst((roll_up(counted, expectation), judged.least))
            rows.append(Row(kind, name, state, dict(judged.nodes), judged.findings))
    return rows


def _counts(found: ShownCell, expectation: Expectation) -> bool:
    """Whether a cell of a node that is not expected to have one counts.

    One that is not known does if the node was a carrier when that was known last: by its cell, or by what stands beside an unknown one.
    """
    if found.state is not CellState.UNKNOWN or found.cell is None:
        return True
    return not expectation.stray and _last_known(found.cell) in _CARRIES


def _last_known(cell: CellView) -> CellState:
    """The last state of a cell that was not unknown, as its node told it; unknown if it told none."""
    if cell.state != CellState.UNKNOWN:
        return read_state(cell.state)
    last = last_known(cell)
    return read_state(last.state) if last is not None else CellState.UNKNOWN


def count_states(rows: Iterable[Row]) -> dict[str, int]:
    """How many rows roll up to each state, every state named."""
    counts = Counter(row.state for row in rows)
    return {state.value: counts[state] for state in RollUp}
