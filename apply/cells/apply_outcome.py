"""The outcome of this host's last attempt to apply the configuration, and the cell (health report) that sends it to other nodes."""

import enum
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime

import msgspec
from msgspec import UNSET, UnsetType

from apply.cells.kept_queueing import KeptQueueing
from apply.cells.local_values import LocalValue
from apply.cells.map_names import KeptName
from apply.cells.published_finding import PublishedFinding
from store.codes.entry import Code
from store.codes.finding import Finding
from store.codes.host import APPLY_BEHIND, WWID_BLACKLISTED, WWID_CREATE_FAILED
from store.codes.table import advice_for, needs_action
from store.health.cells import MULTIPATH_APPLY, Cell
from store.health.detail import Detail
from store.limits import limit
from store.replica.clocks import Vector

APPLY_ID = "config"
APPLIED_CLOCK = "applied_clock"
INTERNAL_FIELDS = frozenset(
    {APPLIED_CLOCK, "kept", "kept_omitted", "kept_queueing", "kept_queueing_omitted", "local_values", "root_queueing"}
)
"""The names of the fields that only nodes use. They are never shown to users."""
BEHIND_SECONDS = 60.0
"""How long an apply may stay pending before the host is reported as behind."""
MAP_GRACE_SECONDS = 20.0
MAP_GRACE_TRIES = 3
"""How many seconds and applies multipathd may take to create the map of a newly allowed LUN before that counts as an error."""
WITHOUT_MAP = frozenset({WWID_BLACKLISTED, WWID_CREATE_FAILED})
"""The errors of a LUN whose disks the host has, but for which multipathd has no map."""


class ApplyState(enum.StrEnum):
    """The state of this host relative to the desired configuration."""

    IN_SYNC = "in-sync"
    PENDING = "pending"
    FAILED = "failed"
    TEARDOWN = "teardown"  # everything managed by Pathmesh must be removed, but some of it cannot be removed yet
    NOT_APPLICABLE = "not-applicable"  # multipath-tools is not installed, and this host does not need it
    HELD = "held"  # in sync with the configuration that a trial holds this node on. This state is reported, but never stored
    MONITOR = "monitor"  # the node is in monitor mode and applies nothing. This state is reported, but never stored


class ApplyError(PublishedFinding, frozen=True, omit_defaults=True):
    """The stored form of a finding from a reconcile, with its history. `merge_error_history` creates it.

    `since` is the time of its first occurrence, in unix seconds. `count` is the number of consecutive failed reconciles in which it
    occurred. `wwid` is the affected LUN, or empty if there is none or more than one.
    """

    code: Code
    since: float = 0.0
    count: int = 1
    wwid: str = ""
    former_queueing: str = ""
    """As in `Finding`. The notes of earlier versions lack it, so they stay until they expire."""

    def to_finding(self) -> Finding:
        """Return the error without its history."""
        return super().to_finding()._replace(ids=(self.wwid,) if self.wwid else ())


class ApplyOutcome(msgspec.Struct, frozen=True):
    """The result of one reconcile.

    `desired` and `applied` are the digests of the desired and of the last verified configuration. `at` is the time of that
    verification (unix seconds, 0 = never). `since` is when the current `state` began (unix seconds), even if the desired
    configuration changed later. `applied_clock` is the vector clock of the configuration that was last in effect, keyed by actor in
    hex.

    `notes` are informational and are not errors. `added` and `removed` are the allow-list lines that this reconcile changed.
    `differing` has the WWIDs of configured maps that do not match their configuration. `keeps_names` is False in outcomes of the
    first released version, which refused changes that would rename unconfigured maps. `kept` has the maps whose rename waits, by WWID.
    `kept_queueing` has those that keep their queueing. `root_queueing` has the seconds for which the host's own files let each map
    below the root file system queue, or -1 for no limit. Unlike the notes, these three and `local_values` outlast an attempt that could
    not examine the maps.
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
    kept: Mapping[str, KeptName] = {}
    local_values: tuple[LocalValue, ...] = ()
    kept_queueing: Mapping[str, KeptQueueing] = {}
    root_queueing: Mapping[str, int] = {}


class ReportedError(PublishedFinding, frozen=True):
    """One error or note: its first occurrence, the number of consecutive failed applies that had it, and the affected LUN."""

    since: str = ""
    count: int = 1
    wwid: str | UnsetType = UNSET


class ApplyDetail(Detail, frozen=True):
    """The state of a host relative to the desired configuration (see `ApplyOutcome`). Times are ISO 8601 in UTC."""

    state: str = "pending"
    desired: str = ""
    applied: str = ""
    at: str | None = None
    errors: Sequence[ReportedError] = []
    notes: Sequence[ReportedError] = []
    applied_clock: Mapping[str, int] | UnsetType = UNSET
    """The vector clock of the edits that this host has applied, keyed by actor in hex."""
    kept: Sequence[KeptName] | UnsetType = UNSET
    kept_omitted: int | UnsetType = UNSET
    """The number of further maps whose rename waits."""
    local_values: Sequence[LocalValue] | UnsetType = UNSET
    kept_queueing: Sequence[KeptQueueing] | UnsetType = UNSET
    kept_queueing_omitted: int | UnsetType = UNSET
    """The number of further maps that keep their queueing."""
    root_queueing: Mapping[str, int] | UnsetType = UNSET


def reported_clock(clock: Vector) -> Mapping[str, int]:
    """Return the vector clock in the cell's format, or an empty mapping if it has too many actors for a cell."""
    return {actor.hex(): counter for actor, counter in sorted(clock.items())} if len(clock) <= limit("applied_clock") else {}


def mark_pending(outcome: ApplyOutcome, desired: str, now: float) -> ApplyOutcome:
    """Return the outcome as pending for a newer configuration. It is pending since `now` (unix seconds), unless it already was."""
    since = outcome.since if outcome.state is ApplyState.PENDING else now
    return msgspec.structs.replace(outcome, state=ApplyState.PENDING, desired=desired, since=since)


def merge_error_history(errors: Iterable[Finding], before: Iterable[ApplyError], now: float, *, counted: bool) -> tuple[ApplyError, ...]:
    """Convert findings to their stored form, with the time of their first occurrence and, if `counted`, an incremented count.

    An error continues an earlier one if code and message are equal. An error without a hint gets the hint from the table of codes.
    """
    previous = {(error.code, error.message): error for error in before}
    result = []
    for error in dict.fromkeys(errors):
        old = previous.get((error.code, error.message))
        since, count = (now, 1) if old is None else (old.since, old.count + counted)
        advised = error._replace(advice=error.advice or advice_for(error.code))
        result.append(ApplyError.of(advised, since=since, count=count, wwid=error.wwid, former_queueing=error.former_queueing))
    return tuple(result)


_CELL_STATES = {
    ApplyState.IN_SYNC: "healthy",
    ApplyState.NOT_APPLICABLE: "healthy",
    ApplyState.HELD: "healthy",
    ApplyState.MONITOR: "healthy",
    ApplyState.PENDING: "pending",
    ApplyState.TEARDOWN: "pending",
    ApplyState.FAILED: "failed",
}


def _is_within_grace(error: ApplyError, now: float) -> bool:
    return bool(error.since) and error.count < MAP_GRACE_TRIES and 0 <= now - error.since < MAP_GRACE_SECONDS


def outcome_detail(outcome: ApplyOutcome) -> ApplyDetail:
    """Convert the outcome to the detail that its cell reports."""
    kept = sorted(outcome.kept.values(), key=lambda item: (not item.needed_by, item.wwid))[: limit("kept_names")]
    queueing = sorted(outcome.kept_queueing.values(), key=lambda item: (item.wwid not in outcome.root_queueing, item.wwid))
    listed = queueing[: limit("kept_queueing")]
    return ApplyDetail(
        state=outcome.state.value,
        desired=outcome.desired,
        applied=outcome.applied,
        at=_iso(outcome.at) if outcome.at else None,
        errors=[_reported_error(error) for error in outcome.errors],
        notes=[_reported_error(note) for note in outcome.notes],
        applied_clock=outcome.applied_clock or UNSET,
        kept=kept or UNSET,
        kept_omitted=len(outcome.kept) - len(kept) or UNSET,
        local_values=list(outcome.local_values) or UNSET,
        kept_queueing=listed or UNSET,
        kept_queueing_omitted=len(queueing) - len(listed) or UNSET,
        root_queueing=outcome.root_queueing or UNSET,
    )


def apply_cell(outcome: ApplyOutcome, wall: float) -> Cell:
    """Build the cell that reports this node's apply state. `wall` is the current time in unix seconds."""
    outcome = _downgrade_transient_errors(outcome, wall)
    reasons = tuple(dict.fromkeys(error.code for error in outcome.errors))
    state = _CELL_STATES[outcome.state]
    if outcome.state is ApplyState.PENDING and outcome.since and wall - outcome.since >= BEHIND_SECONDS:
        state, reasons = "degraded", (APPLY_BEHIND, *reasons)
    return Cell(MULTIPATH_APPLY, APPLY_ID, state, reasons, outcome_detail(outcome).to_plain(), {}, wall)


def _downgrade_transient_errors(outcome: ApplyOutcome, now: float) -> ApplyOutcome:
    """Downgrade recent failures to create a map to notes, because a newly allowed LUN may get its map in a moment."""
    transient = [error for error in outcome.errors if error.code == WWID_CREATE_FAILED and _is_within_grace(error, now)]
    if not transient:
        return outcome
    errors = tuple(error for error in outcome.errors if error not in transient)
    is_pending = outcome.state is ApplyState.FAILED and not any(needs_action(error.code) for error in errors)
    state = ApplyState.PENDING if is_pending else outcome.state
    return msgspec.structs.replace(outcome, state=state, errors=errors, notes=(*outcome.notes, *transient))


def _reported_error(error: ApplyError) -> ReportedError:
    return ReportedError(
        error.code, error.message, error.hint, _iso(error.since), error.count, error.wwid or UNSET, spans=error.spans, values=error.values
    )


def _iso(seconds: float) -> str:
    return datetime.fromtimestamp(int(seconds), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
