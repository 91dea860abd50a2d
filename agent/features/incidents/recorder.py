"""The recorder, which feeds the tracker, watches the clock and saves the results. None of its failures stops the agent.

The saved state contains the time of the last observation. Whatever is lost in a crash or on a full disk is later than that time, so the
next start reports it as unobserved.
"""

import asyncio
import math
import secrets
import time
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, TypeVar

import msgspec
import structlog

from agent.base.debounce import Debouncer
from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import IDLE_COMPARE_SECONDS
from agent.cluster.problems.collector import Problems
from agent.cluster.view.clock_steps import ClockSteps
from agent.cluster.view.expiry.timers import boot_id
from agent.cluster.view.queries.display_names import display_names
from agent.features.incidents.archive import Archive
from agent.features.incidents.change_words import stored_line
from agent.features.incidents.model import GapReason, Incident, TrackerState, Unobserved
from agent.features.incidents.observation import Observation
from agent.features.incidents.tracker import Tracker
from gossip.runner import boottime_ms
from store.database.pending_calls import PendingCalls
from store.errors import UnavailableError
from store.limits import limit
from store.threads import WorkerThread

SAVE_DELAY_SECONDS, SAVE_PAUSE_SECONDS, IDLE_SAVE_SECONDS = 0.5, 5.0, 60.0
STARTUP_SECONDS = 10.0
"""How long a starting agent waits for the reports of all nodes."""
STALL_SECONDS = 2 * IDLE_COMPARE_SECONDS
"""A longer time between two observations means that the process or the host was suspended."""
_DAY = 86400
_MAX_CHANGES = 10
_Result = TypeVar("_Result")
_CHANGE_KINDS = {"edit": "change", "late-edit": "change", "snapshot-taken": "change", "task-created": "task", "task-finished": "task"}

log = structlog.get_logger("incidents")


class IncidentRecorder:
    """The incidents of one node. Use the `archive` through `in_archive_thread`, within `reading`."""

    def __init__(self, problems: Problems, events: EventLog, archive: Archive, pending: PendingCalls) -> None:
        self.view = problems.view
        self._problems = problems
        self.archive = archive
        self._lock = asyncio.Lock()
        self._worker = WorkerThread("incidents")
        self._pending = pending
        self._events = events
        self._cursor = 0
        self._changes: deque[tuple[float, str, str]] = deque(maxlen=_MAX_CHANGES)
        self._tracker = self._new_tracker(TrackerState())
        self._debouncer = Debouncer(SAVE_DELAY_SECONDS)
        self._ticked = self._waiting_since = _uptime()
        self._has_observed = self._is_observing = self._has_logged_bug = False
        self._expire_at = _uptime() + _DAY
        """When old incidents are deleted next. A clock that is wrong for less than a day deletes nothing."""
        self._unsaved_since: float | None = None
        self._clock = ClockSteps()
        self._saved_gaps: set[Unobserved] = set()
        """The periods that were stored while a step of the clock could still move them."""

    @asynccontextmanager
    async def recording(self) -> AsyncIterator[None]:
        """Load the saved state, and keep saving it until the block ends."""
        try:
            self._tracker = self._new_tracker(await self.in_archive_thread(self.archive.load))
        except UnavailableError as error:
            log.warning("failed to load incidents", why=error.message)
            self._tracker.gaps.settled.append(Unobserved(0, time.time(), GapReason.STORE_FAILED))
        saving = asyncio.create_task(self._save_forever(), name="incidents")
        try:
            yield
        finally:
            saving.cancel()
            self.observe()
            await self._save()
            self._worker.shutdown()

    @asynccontextmanager
    async def reading(self) -> AsyncIterator[bool]:
        """Keep incidents from moving to the archive during the block. Yield False instead of waiting if the disk is known to hang."""
        if self._pending.hang_error() is not None:
            yield False
            return
        async with self._lock:
            yield True

    async def in_archive_thread(self, read: Callable[..., _Result], *arguments: Any) -> _Result:
        """Call a method that reads the archive. Raises UnavailableError if that fails, or if the disk is known to hang."""
        self._pending.check()
        return await self._pending.track(self._worker.run(read, *arguments))

    def observe(self) -> None:
        """Record the current diagnosis. The event producer calls this after each comparison, when the rows are already built."""
        try:
            self._observe()
        except Exception:  # the input comes from peers
            if not self._has_logged_bug:
                log.exception("failed to record incidents")
            self._is_observing, self._has_logged_bug = False, True

    def unarchived(self) -> tuple[list[Incident], list[Unobserved]]:
        """Return the incidents and the unobserved periods that are not in the archive. The next observation changes the incidents."""
        state, periods = self._tracker.state, self._tracker.gaps
        gaps = [gap for gap in (*periods.settled, *periods.recent()) if gap not in self._saved_gaps] + periods.ongoing()
        if not self._is_observing:
            gaps.append(
                Unobserved(min(state.seen_at, time.time()), math.inf, GapReason.STOPPED if state.seen_at else GapReason.NOT_RECORDED)
            )
        if self._unsaved_since is not None:
            gaps.append(Unobserved(self._unsaved_since, math.inf, GapReason.STORE_FAILED))
        return self._tracker.incidents(), gaps

    def moved_gaps(self) -> set[Unobserved]:
        """Return the periods in the archive that a step of the clock has outdated."""
        return self._saved_gaps.difference(self._tracker.gaps.settled, self._tracker.gaps.recent())

    def _new_tracker(self, state: TrackerState) -> Tracker:
        return Tracker(state, lambda: secrets.token_hex(4), self._changes)

    def _observe(self) -> None:
        seen, tracker = Observation(self._problems), self._tracker
        now, uptime = time.time(), _uptime()
        if self._is_observing and uptime - self._ticked > STALL_SECONDS:
            self._is_observing, self._waiting_since = False, uptime
        if not self._is_observing and not seen.is_complete and uptime - self._waiting_since < STARTUP_SECONDS:
            return
        self._follow_clock(now, uptime)
        state = tracker.state
        # After a reboot, only the wall clock knows for how long the host was off.
        stopped_at = state.uptime if state.boot_id == boot_id() else 0.0
        downtime = max(0.0, uptime - stopped_at) if state.boot_id else 0.0
        for event in self._events.after(self._cursor):
            if kind := _CHANGE_KINDS.get(event.kind):
                self._changes.append((event.at, kind, stored_line(msgspec.json.decode(event.body), display_names(self.view).short)))
        self._cursor = self._events.newest
        tracker.update(seen, now, after_gap=not self._is_observing, downtime=downtime)
        state.boot_id, state.uptime = boot_id(), uptime
        self._ticked, self._is_observing, self._has_observed = uptime, True, True
        if tracker.has_news or tracker.finished or tracker.gaps.settled or self._saved_gaps != set(tracker.gaps.recent()):
            self._debouncer.trigger()

    def _follow_clock(self, now: float, uptime: float) -> None:
        """Move the times of this run after a step of the wall clock. Time must not run backwards even by less than a step."""
        step = self._clock.take(now) or min(0.0, now - self._tracker.state.seen_at)
        if not step or not self._has_observed:
            return
        self._tracker.shift(step)
        self._expire_at = uptime + _DAY
        self._unsaved_since = self._unsaved_since and self._unsaved_since + step
        for index, (at, kind, message) in enumerate(list(self._changes)):
            self._changes[index] = (at + step, kind, message)

    async def _save_forever(self) -> None:
        while True:
            await self._debouncer.wait(IDLE_SAVE_SECONDS)
            await self._save()
            self._debouncer.pause(SAVE_PAUSE_SECONDS)

    async def _save(self) -> None:
        async with self._lock:
            tracker, expired = self._tracker, 0.0
            if _uptime() >= self._expire_at:
                expired, self._expire_at = max(0.0, tracker.state.seen_at - limit("incident_days") * _DAY), _uptime() + _DAY
            incidents, settled, recent, tracker.has_news = list(tracker.finished), list(tracker.gaps.settled), tracker.gaps.recent(), False
            gaps = [gap for gap in (*settled, *recent) if gap not in self._saved_gaps]
            try:
                state = msgspec.json.encode(tracker.state)
                save = partial(self.archive.save, state, incidents, gaps, expired, self.moved_gaps())
                await self._pending.track(self._worker.run(self._pending.timed, save))
            except UnavailableError as error:
                if self._unsaved_since is None:
                    log.warning("failed to save incidents", why=error.message)
                    self._unsaved_since = time.time()
                self._bound_unsaved()
            else:
                del tracker.finished[: len(incidents)], tracker.gaps.settled[: len(settled)]
                self._unsaved_since, self._saved_gaps = None, set(recent)

    def _bound_unsaved(self) -> None:
        """Replace too many unsaved records with one unobserved period."""
        tracker = self._tracker
        unsaved: list[Incident | Unobserved] = [*tracker.finished, *tracker.gaps.settled]
        if len(unsaved) > limit("incidents_in_memory"):
            tracker.gaps.settled = [
                Unobserved(min(item.start for item in unsaved), max(item.end for item in unsaved), GapReason.STORE_FAILED)
            ]
            tracker.finished = []


def _uptime() -> float:
    return boottime_ms() / 1000
