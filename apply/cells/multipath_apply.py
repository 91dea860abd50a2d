"""What a node tells of its last apply. Times are ISO 8601 in UTC."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from store.health.detail import Detail

APPLIED_CLOCK = "applied_clock"
"""The name of the field that is for the nodes alone: it is shown to nobody."""


class ToldFault(Detail, frozen=True):
    """One fault or note: since when, and in how many failed applies in a row, it was met; `wwid` is the LUN that it is about."""

    code: str = ""
    message: str = ""
    hint: str = ""
    since: str = ""
    count: int = 1
    wwid: str | UnsetType = UNSET


class ApplyDetail(Detail, frozen=True):
    """How this host stands against the wanted configuration (see `apply.cells.apply_outcome.ApplyOutcome`)."""

    state: str = "pending"
    desired: str = ""
    applied: str = ""
    at: str | None = None
    errors: Sequence[ToldFault] = []
    notes: Sequence[ToldFault] = []
    applied_clock: Mapping[str, int] | UnsetType = UNSET
    """Up to which edits this host has applied, by actor in hex."""
