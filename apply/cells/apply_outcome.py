"""What the last reconcile of this host came to, and how it is told to other nodes."""

import enum
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import lru_cache

import msgspec
from msgspec import UNSET

from apply.cells.multipath_apply import ApplyDetail, ToldFault
from store.codes.entry import Code
from store.codes.host import APPLY_BEHIND, WWID_CREATE_FAILED
from store.codes.table import advice, matters
from store.health.cells import MULTIPATH_APPLY, Cell
from store.limits import limit
from store.replica.clocks import Vector

APPLY_ID = "config"
BEHIND_SECONDS = 60.0
"""So long a host may take to what is wanted, before somebody should look."""
PASSING_SECONDS = 20.0
PASSING_TRIES = 3
"""So long, and so many applies, multipathd may take to make the map of a LUN that was just allowed, before that is a fault."""


class ApplyState(enum.StrEnum):
    """Where this host stands against the wanted configuration."""

    IN_SYNC = "in-sync"
    PENDING = "pending"
    FAILED = "failed"
    TEARDOWN = "teardown"  # everything of ours is to go, and something may not go yet
    NOT_APPLICABLE = "not-applicable"  # no multipath-tools here, and nothing here needs them


class ApplyError(msgspec.Struct, frozen=True, omit_defaults=True):
    """One fault or note. `since` is in unix seconds; `count` is in how many failed reconciles in a row it was met.

    `wwid` is the LUN that it is about, empty if it is about none or about several.
    """

    code: Code
    message: str
    hint: str = ""
    since: float = 0.0
    count: int = 1
    wwid: str = ""


class ApplyOutcome(msgspec.Struct, frozen=True):
    """The result of one reconcile.

    `desired` and `applied` are digests, `applied` that of the last verified state; `at` is when it was verified (unix seconds, 0 = never).
    `notes` are worth knowing and are no faults. `added` and `removed` are the allow-list lines that this reconcile changed. `since` is when
    this state began (unix seconds), whatever was wanted meanwhile. `applied_clock` is the clock of the configuration that was last in
    effect, by actor in hex. `differing` are maps of the configuration, by WWID, that do something else than it says. `keeps_names` is False
    of outcomes by the first released version, which refused what would rename maps that are not configured.
    """

    state: ApplyState
    desired: str
    applied: str = ""
    at: float = 0.0
    errors: tuple[ApplyError, ...] = ()
    notes: tuple[ApplyError, ...] = ()
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    changed: bool = False
    since: float = 0.0
    applied_clock: Mapping[str, int] = {}
    differing: frozenset[str] = frozenset()
    keeps_names: bool = False


def told_clock(clock: Vector) -> Mapping[str, int]:
    """The clock as the cell carries it; empty if it has more actors than a cell should."""
    return {actor.hex(): counter for actor, counter in sorted(clock.items())} if len(clock) <= limit("applied_clock") else {}


def awaiting(outcome: ApplyOutcome, desired: str, now: float) -> ApplyOutcome:
    """The outcome once something newer is to be applied: pending, since now (unix seconds) or since it has been."""
    since = outcome.since if outcome.state is ApplyState.PENDING else now
    return msgspec.structs.replace(outcome, state=ApplyState.PENDING, desired=desired, since=since)


def carry_on(found: Sequence[ApplyError], before: Iterable[ApplyError], now: float, *, counted: bool) -> tuple[ApplyError, ...]:
    """The same faults with the time they were first met and, if `counted`, how often; a fault is the same if code and message are.

    One that says nothing of what to do gets what the table of codes advises.
    """
    known = {(error.code, error.message): error for error in before}
    result = []
    for error in dict.fromkeys(found):
        old = known.get((error.code, error.message))
        since, count = (now, 1) if old is None else (old.since, old.count + counted)
        result.append(msgspec.structs.replace(error, hint=error.hint or advice(error.code), since=since, count=count))
    return tuple(result)


_CELL_STATES = {
    ApplyState.IN_SYNC: "healthy",
    ApplyState.NOT_APPLICABLE: "healthy",
    ApplyState.PENDING: "pending",
    ApplyState.TEARDOWN: "pending",
    ApplyState.FAILED: "failed",
}


def _passes_yet(error: ApplyError, now: float) -> bool:
    return bool(error.since) and error.count < PASSING_TRIES and 0 <= now - error.since < PASSING_SECONDS


def told_outcome(outcome: ApplyOutcome) -> ApplyDetail:
    """The outcome as it is told."""
    return ApplyDetail(
        state=outcome.state.value,
        desired=outcome.desired,
        applied=outcome.applied,
        at=_iso(outcome.at) if outcome.at else None,
        errors=[_told(error) for error in outcome.errors],
        notes=[_told(note) for note in outcome.notes],
        applied_clock=outcome.applied_clock or UNSET,
    )


def ages(outcome: ApplyOutcome) -> bool:
    """Whether time alone may change its cell."""
    return bool(outcome.errors) or outcome.state is ApplyState.PENDING


def apply_cell(outcome: ApplyOutcome, wall: float) -> Cell:
    """The cell that tells every node how this one fares. `wall` is now (unix seconds)."""
    outcome = _without_passing(outcome, wall)
    reasons = tuple(dict.fromkeys(error.code for error in outcome.errors))
    state = _CELL_STATES[outcome.state]
    if outcome.state is ApplyState.PENDING and outcome.since and wall - outcome.since >= BEHIND_SECONDS:
        state, reasons = "degraded", (APPLY_BEHIND, *reasons)
    return Cell(MULTIPATH_APPLY, APPLY_ID, state, reasons, told_outcome(outcome).told(), {}, wall)


def _without_passing(outcome: ApplyOutcome, now: float) -> ApplyOutcome:
    """A LUN that was just allowed may have its map in a moment: until then nothing has failed, and it is a note."""
    passing = [error for error in outcome.errors if error.code == WWID_CREATE_FAILED and _passes_yet(error, now)]
    if not passing:
        return outcome
    errors = tuple(error for error in outcome.errors if error not in passing)
    waits = outcome.state is ApplyState.FAILED and not any(matters(error.code) for error in errors)
    state = ApplyState.PENDING if waits else outcome.state
    return msgspec.structs.replace(outcome, state=state, errors=errors, notes=(*outcome.notes, *passing))


def _told(error: ApplyError) -> ToldFault:
    return ToldFault(error.code, error.message, error.hint, _iso(error.since), error.count, error.wwid or UNSET)


@lru_cache(maxsize=64)
def _iso(seconds: float) -> str:
    return datetime.fromtimestamp(int(seconds), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
