"""The rules for what Pathmesh may do to a map in use. They compare states of the simulated multipathd, and know no cause of a change.

    rule         a map in use …
    queued-io    keeps its queueing time while it has no working path
    root-disk    below `/` gets at least the time of the host's own files, unless its LUN's own section decides
    conflict     keeps its time, even with paths, while a conflict decides the value
    paths        loses no working path, apart from the stated exceptions, and never the last one
    longer-time  gets a longer time even during an outage
    too-early    keeps the value of an outage until a path has worked for a minute
    not-released has the configured time in the end

`queued-io`, `root-disk`, `conflict`, `paths` and `too-early` judge each command of Pathmesh. The others judge a host at rest.
"""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

RELEASE_SECONDS = 60


@dataclass(frozen=True)
class MapState:
    """A map at one moment, with the times in seconds that the files of that moment give it."""

    is_used: bool = True
    working: frozenset[str] = frozenset()
    worked_for: float = 0
    """How long the map has had a working path without interruption."""
    queues: bool = True
    """The kernel's flag."""
    seconds: float = math.inf
    is_current: bool = True
    """Whether the last `reconfigure` has given the map its options. It skips a map without path devices, or with a refused table."""
    has_section: bool = True
    """Whether multipathd still knows the map's own section. It forgets that of a map without path devices in a `reconfigure`."""
    is_root: bool = False
    is_needed: bool = False
    """Whether fstab or a guest names the LUN."""
    is_given_up: bool = False
    """Whether an admin has retired the LUN as dead, or has disabled its queueing."""
    wanted: float = 0
    """The time that the configuration and the host's own files give the map."""
    of_host: float = 0
    """The time that the host's own files alone give the map."""
    has_own_value: bool = False
    """Whether the LUN's own section of the configuration decides."""
    contested: float = 0
    """The time up to which a conflict decides: infinite for the count, and the longest candidate for the interval alone."""

    @property
    def has_queued_io(self) -> bool:
        return self.is_used and self.queues and not self.working and not self.is_given_up


@dataclass(frozen=True)
class Change:
    """One command that Pathmesh has sent to multipathd, with the maps around it by name of the LUN."""

    command: str
    before: Mapping[str, MapState]
    after: Mapping[str, MapState]
    removed_paths: frozenset[str] = frozenset()
    is_rollback: bool = False
    has_consent: bool = False
    """Whether `apply --now` is running with `--allow-removals` or `--force`."""


class Violation(NamedTuple):
    rule: str
    text: str


class HostJudge:
    """The judge of one host. It remembers which maps keep a value because of an outage."""

    def __init__(self) -> None:
        self.kept: dict[str, float] = {}
        """The time that each of these maps had when it began to keep it."""
        self._before_attempt: Mapping[str, MapState] = {}
        self._kept_before_attempt: set[str] = set()

    def judge(self, change: Change) -> list[Violation]:
        """Return the violations of one command."""
        if change.command == "reconfigure" and not change.is_rollback:
            self._before_attempt, self._kept_before_attempt = change.before, set(self.kept)
        found = []
        for lun, before in change.before.items():
            after = change.after.get(lun)
            if after is None or not before.is_used or before.is_given_up:
                self.kept.pop(lun, None)
                continue
            for rule, text in (*self._queueing(lun, change, before, after), *_paths(change, before)):
                found.append(Violation(rule, f"{lun}: `{change.command}` {text}"))
            self._note_kept_value(lun, change, before, after)
        return found

    def _queueing(self, lun: str, change: Change, before: MapState, after: MapState) -> Iterator[tuple[str, str]]:
        # A map with a refused table keeps its old count, which lasts longer by accident if the polling interval has grown.
        least = before.seconds if before.is_current else min(before.seconds, self.kept.get(lun, math.inf))
        is_shorter = after.is_current and after.seconds < least
        shortens = f"shortens the queueing from {before.seconds} s to {after.seconds if after.queues else 0} s"
        if before.has_queued_io and (is_shorter or not after.queues):
            yield "queued-io", f"{shortens} without a working path"
        elif before.has_queued_io and before.has_section and not after.has_section and not _may_go_on(change):
            yield "queued-io", "makes multipathd forget the section of a map that holds I/O"
        elif is_shorter and after.seconds < self.kept.get(lun, 0) and before.working and before.worked_for < RELEASE_SECONDS:
            yield "too-early", f"{shortens} after a path has worked for {before.worked_for:.0f} s"
        if change.command != "reconfigure" or not after.is_current:
            return
        if after.is_root and after.seconds < after.of_host and not after.has_own_value:
            yield "root-disk", f"gives the root disk {after.seconds} s, and the host's own files give it {after.of_host} s"
        # A rollback may take back the time that its own attempt has added.
        earlier = self._before_attempt.get(lun, before) if change.is_rollback else before
        if before.queues and after.seconds < min(before.seconds, earlier.seconds, after.contested):
            yield "conflict", f"{shortens}, although a conflict decides the value"

    def _note_kept_value(self, lun: str, change: Change, before: MapState, after: MapState) -> None:
        if change.command != "reconfigure":
            return
        unguarded = self._before_attempt.get(lun, before).seconds if change.is_rollback else after.wanted
        is_given_by_files = after.seconds <= unguarded
        if change.is_rollback:  # the earlier files may have had a kept value
            is_given_by_files = after.seconds > before.seconds or (is_given_by_files and lun not in self._kept_before_attempt)
        if is_given_by_files:
            self.kept.pop(lun, None)
        elif before.has_queued_io and after.is_current and after.seconds > unguarded:
            self.kept.setdefault(lun, before.seconds)

    def observe(self, maps: Mapping[str, MapState]) -> None:
        """Forget the kept values that Pathmesh may release by now. Call this before and after each change of the host."""
        for lun in list(self.kept):
            state = maps.get(lun)
            if state is None or not state.is_used or state.worked_for >= RELEASE_SECONDS or not (state.queues or state.working):
                del self.kept[lun]


def _paths(change: Change, before: MapState) -> Iterator[tuple[str, str]]:
    lost = before.working & change.removed_paths
    if not lost:
        return
    if lost == before.working:
        yield "paths", f"takes the last working paths: {', '.join(sorted(lost))}"
    elif not _may_go_on(change):
        yield "paths", f"takes the working path {', '.join(sorted(lost))}"


def _may_go_on(change: Change) -> bool:
    return change.has_consent or change.is_rollback or _is_urgent(change)


def _is_urgent(change: Change) -> bool:
    """Return whether a change gives a used map without paths a longer time, or creates a map that fstab or a guest needs."""
    for lun, after in change.after.items():
        before = change.before.get(lun)
        if before is None and after.is_needed:
            return True
        if before is not None and before.is_used and not before.working and max(after.seconds, after.wanted) > before.seconds:
            return True
    return False


def missing_longer_times(maps: Mapping[str, MapState]) -> list[Violation]:
    """Return the maps in an outage that lack a longer time. Nothing may hold the apply of their host."""
    found = []
    for lun, state in maps.items():
        is_in_outage = state.is_used and not state.working and not state.is_given_up
        if is_in_outage and state.is_current and state.seconds < state.wanted:
            found.append(Violation("longer-time", f"{lun}: it queues for {state.seconds} s instead of {state.wanted} s"))
    return found


def unreleased_values(maps: Mapping[str, MapState], root_limit: float) -> list[Violation]:
    """Return the maps that lack the configured time, on a host without faults. The root disk may have up to `root_limit` seconds."""
    found = []
    for lun, state in maps.items():
        longest = max(state.wanted, root_limit) if state.is_root and not state.has_own_value else state.wanted
        if not state.is_given_up and not state.wanted <= state.seconds <= longest:
            found.append(Violation("not-released", f"{lun}: it queues for {state.seconds} s instead of {state.wanted} s"))
    return found
