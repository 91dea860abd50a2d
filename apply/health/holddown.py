"""Hold-down (a delay before an improvement is reported) for the state of a map, and the reporting of flapping paths.

A worse state is reported immediately. A better state is reported only after two consecutive better polls, so that an intermittent
path does not make the state oscillate. `unknown` and `pending` are not bad states, so leaving them needs no second poll.
"""

from msgspec import Struct
from msgspec.structs import replace

from apply.cells.multipath_map import BLOCKED
from apply.health.classify import PathClass
from apply.health.path_history import DEFAULT_RECOVERY_SECONDS, FLAP_FAILURES, PathHistory, record_poll
from store.codes.entry import Code
from store.codes.maps import FLAPPING, PATH_MARGINAL, RECOVERING
from store.health.cells import NVME_SUBSYSTEM, Cell

GOOD_POLLS = 2
"""The number of consecutive better polls after which a bad state is left."""

STATE_RANK = {"absent": 0, "healthy": 1, "unexpected": 1, "pending": 2, "unknown": 3, "degraded": 4, "missing": 5, "failed": 6}
_BAD = frozenset({"degraded", "missing", "failed"})
_UNOBSERVED = frozenset({"unknown", "pending"})
"""States that give no evidence about the paths."""


class HoldDownState(Struct, frozen=True):
    """The reported state of one map, and the history that it depends on.

    `better_polls` counts the consecutive polls that were better than the reported state. `history` is the recent history of the
    map's paths.
    """

    state: str
    reasons: tuple[Code, ...]
    better_polls: int = 0
    history: PathHistory = PathHistory()


def next_holddown(before: HoldDownState | None, state: str, reasons: tuple[Code, ...]) -> HoldDownState:
    """Return the hold-down state after a poll that found `state`."""
    if before is None:
        return HoldDownState(state, reasons)
    if before.state == state and before.reasons == reasons and not before.better_polls:
        return before
    recovering = before.state in _BAD and state != "unknown" and STATE_RANK[state] < STATE_RANK[before.state]
    if not recovering or before.better_polls + 1 >= GOOD_POLLS:
        return replace(before, state=state, reasons=reasons, better_polls=0)
    return replace(before, better_polls=before.better_polls + 1)


def update_holddown(
    before: HoldDownState | None,
    cell: Cell,
    now: float,
    marginal: frozenset[str] = frozenset(),
    recovery_seconds: float = DEFAULT_RECOVERY_SECONDS,
    flap_failures: int = FLAP_FAILURES,
    planned: frozenset[str] = frozenset(),
) -> HoldDownState:
    """Return the hold-down state after a poll that produced `cell`, and record its paths. See `record_poll` for the arguments."""
    holddown = next_holddown(before, cell.state, cell.reasons)
    if cell.state in _UNOBSERVED:
        return holddown
    classes = {}
    for path in cell.detail.get("path_list", ()):
        # A reconnecting controller keeps its class for longer than the kernel needs to connect it again.
        has_lost_connection = cell.kind == NVME_SUBSYSTEM and path.get("dev_state") == BLOCKED
        classes[path["id"]] = PathClass.FAILED if has_lost_connection else path["class"]
    history = record_poll(holddown.history, classes, now, marginal, recovery_seconds, flap_failures, planned)
    return holddown if history is holddown.history else replace(holddown, history=history)


def with_holddown(cell: Cell, holddown: HoldDownState, wall: float) -> Cell:
    """Return the cell, observed at `wall`, with the state that hold-down allows.

    A recovering cell keeps its previous reasons but has the current detail.
    """
    reasons = holddown.reasons if holddown.state == cell.state else (*holddown.reasons, RECOVERING)
    return with_history(Cell(cell.kind, cell.id, holddown.state, reasons, cell.detail, cell.measures, wall), holddown.history)


def with_history(cell: Cell, history: PathHistory) -> Cell:
    """Return the cell with its flapping and formerly marginal paths. Such a path degrades the map even while the path is up."""
    if cell.state in _UNOBSERVED or not (history.flapping_until or history.marginal_until):
        return cell
    reasons, detail = list(cell.reasons), dict(cell.detail)
    if history.marginal_until:
        reasons.append(PATH_MARGINAL)
        detail["formerly_marginal_paths"] = sorted(history.marginal_until)
    if history.flapping_until:
        reasons.append(FLAPPING)
        detail["flapping_paths"] = sorted(history.flapping_until)
    if detail.get("health") == "healthy":
        detail["health"] = "degraded"
    state = "degraded" if cell.state == "healthy" else cell.state
    return replace(cell, state=state, reasons=tuple(dict.fromkeys(reasons)), detail=detail)
