"""The steps of other programs' routine work, which become problems only if they last for `ROUTINE_SECONDS`.

Programs such as os-brick attach, grow and detach a volume in several steps, and a poll can fall between any two of them.

    step                 begins when                                       reported only afterwards
    growth               a size exceeds the one on which all paths agreed  differing sizes on this node, and smaller ones on others
    new map              multipathd first lists an unconfigured map        a single failure domain or point, and left-out paths
    session, no disk     a logged-in iSCSI session has no disk             `session-without-path`

Only a step whose beginning this run of the agent has seen gets that time, so a restart hides no problem. The sizes and paths are always
reported as they are, so no guard waits. This module reads no clock, and all times are monotonic seconds.
"""

from collections.abc import Callable, Mapping, Sequence, Set

from msgspec import Struct

from apply.host.path_facts import IscsiSession

ROUTINE_SECONDS = 60.0
"""On a busy host, one operation of os-brick takes up to half of this time."""


class Growth(Struct, frozen=True, gc=False):
    """The recent growth of a LUN from `former_size` bytes, which is routine until `ends_at`."""

    former_size: int
    ends_at: float


def next_growth(before: Growth | None, agreed_size: int | None, largest_size: int, now: float) -> Growth | None:
    """Return the growth after a poll. `agreed_size` is the size at the previous poll, or None if it was unknown or differed."""
    if agreed_size and largest_size > agreed_size:
        return Growth(agreed_size, now + ROUTINE_SECONDS)
    return before if before is not None and now < before.ends_at else None


class NewMaps(Struct, frozen=True):
    """The WWIDs of the maps that were `listed` last, or None before the first complete list, and when each new one stops being new."""

    listed: Set[str] | None = None
    ends_at: Mapping[str, float] = {}

    def after_poll(self, present: Set[str], is_attached: Callable[[str], bool], now: float, *, is_complete: bool) -> "NewMaps":
        """Return the state after a poll. `is_attached` decides whether a map that has just appeared counts as new."""
        ends_at = {wwid: end for wwid, end in self.ends_at.items() if now < end}
        if present == self.listed:
            return NewMaps(self.listed, ends_at)
        if self.listed is None:
            return NewMaps(frozenset(present) if is_complete else None)
        for wwid in filter(is_attached, present - self.listed):
            ends_at[wwid] = now + ROUTINE_SECONDS
        # A map that a starting multipathd has yet to list must not return as a new one.
        return NewMaps(frozenset(present if is_complete else present | self.listed), ends_at)


class DisklessSessions:
    """The iSCSI sessions that had no disk in the last poll, sorted."""

    def __init__(self) -> None:
        self.lasting: Sequence[IscsiSession] = ()
        """The logged-in sessions that are a problem."""
        self.has_recent = False
        """Whether a logged-in session may still be scanning, or about to log out."""
        self.offline: Sequence[IscsiSession] = ()
        self._ends_at: Mapping[IscsiSession, float] | None = None

    def update(self, sessions: Sequence[IscsiSession], now: float) -> None:
        """Record a poll."""
        diskless = sorted({session for session in sessions if not session.disks})
        before = self._ends_at or {}
        new_end = now if self._ends_at is None else now + ROUTINE_SECONDS
        self._ends_at = {session: before.get(session, new_end) for session in diskless if session.logged_in}
        self.lasting = [session for session, end in self._ends_at.items() if now >= end]
        self.has_recent = len(self.lasting) < len(self._ends_at)
        self.offline = [session for session in diskless if not session.logged_in]
