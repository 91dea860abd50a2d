"""The detail of the cell that reports a node's last apply. Times are ISO 8601 in UTC."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from store.health.detail import Detail

APPLIED_CLOCK = "applied_clock"
"""The name of a field that only nodes use. It is never shown to users."""


class ReportedError(Detail, frozen=True):
    """One error or note: its first occurrence, the number of consecutive failed applies that had it, and the affected LUN."""

    code: str = ""
    message: str = ""
    hint: str = ""
    since: str = ""
    count: int = 1
    wwid: str | UnsetType = UNSET


class ApplyDetail(Detail, frozen=True):
    """The state of a host relative to the desired configuration (see `apply.cells.apply_outcome.ApplyOutcome`)."""

    state: str = "pending"
    desired: str = ""
    applied: str = ""
    at: str | None = None
    errors: Sequence[ReportedError] = []
    notes: Sequence[ReportedError] = []
    applied_clock: Mapping[str, int] | UnsetType = UNSET
    """The vector clock of the edits that this host has applied, keyed by actor in hex."""
