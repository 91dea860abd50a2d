"""The runner of the readings that are too slow, or change too rarely, to be part of each health poll.

Each job has its own task, so a job that hangs delays no other. A job has at most one reading in progress. A timeout ends only the wait
for that reading: cancelling it would leave its thread running, and each retry would occupy another thread of the shared pool.

Exceptions are logged with their type and place, but without their text, which may quote a password from storage.cfg.

The jobs read the audit's facts, the periodic checks, the disks that are used without a map, the reasons of down paths, and the files of
Proxmox VE. Each has its own interval. The job's owner keeps the result, and the next health poll publishes it. New facts
of the audit and new reasons need no poll: they amend the last report (`agent.host.health.last_report`).

A requested poll, such as that of `ok-to-stop`, waits for a new reading of each job with `on_request`. If that reading fails, the request
gets no answer. The audit's jobs instead report a failure or a timeout in their cells.

`StorageLoop` is not a job, because it also logs in to targets, and its users must be scanned on request while it waits for LVM (see
`agent.host.storage.users`).
"""

import asyncio
import contextlib
import math
import time
import traceback
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import structlog

from agent.base.debounce import Debouncer
from apply.cells.link_ages import Purpose
from store.errors import PathmeshError

ANSWER_SECONDS = 7.0
"""How long a request waits for a job with `on_failure`. The poll that answers must follow within the 10 s that the asking node waits."""
READ_TIMEOUT_SECONDS = 60.0
FIRST_READING_SECONDS = 5.0
"""How long the first poll waits for the jobs with `before_first_poll`. The first apply waits with it."""
CHANGE_DELAY_SECONDS = 2.0
"""The delay between a change of the maps and the reading, so that the poll and the alerts come first."""
MAX_PAUSE_SECONDS = 30.0
_LOGGED_FRAMES = 4

log = structlog.get_logger("host")


class Job(NamedTuple):
    """A slow reading of this host, and its schedule. The job's owner keeps the result and publishes it."""

    name: str
    read: Callable[[bool], Awaitable[None]]
    """Reads once, and is never called concurrently. The argument is true if an admin has requested the reading."""
    interval: float
    """The seconds between the end of a reading and the start of the next."""
    on_request: bool = False
    """Whether a requested poll, such as that of `ok-to-stop`, needs a reading that begins after the request."""
    for_trials: bool = True
    """Whether that also applies to the poll that confirms the verdict on a trial."""
    for_stops: bool = True
    """Whether it applies to the poll that confirms an answer of `ok-to-stop`."""
    on_failure: Callable[[Exception], None] | None = None
    """Publishes an exception or a TimeoutError. Without it, a request waits for the reading, and gets no answer if that fails."""
    after_first_poll: bool = False
    before_first_poll: bool = False
    """Whether the first poll waits for the first reading, because a report without it could pass for healthy."""
    follows_maps: bool = False
    """Whether to read again soon after this node's maps or NVMe subsystems have changed."""
    follows_mounts: bool = False
    """Whether to read again soon after a block device was mounted or unmounted (see `agent.host.mount_watcher`)."""
    retry_seconds: float = math.inf
    """The interval after a failure, if it is shorter than `interval`."""
    pause_factor: float = 0.0
    """An extra pause after an unrequested reading, as a multiple of its duration. It bounds the cost while maps keep changing."""
    delay: float = 0.0
    """The seconds between a change and the reading, if they differ from `CHANGE_DELAY_SECONDS`."""
    busy_interval: Callable[[], float] = lambda: math.inf
    """Returns a shorter interval while the job has something to watch. Call `ReaderRunner.wake` when that begins."""

    def is_needed_for(self, purpose: Purpose) -> bool:
        """Return whether a requested poll waits for a new reading."""
        return self.on_request and {Purpose.FULL: True, Purpose.TRIAL: self.for_trials, Purpose.STOP: self.for_stops}[purpose]


class ReaderRunner:
    """The loops of all jobs."""

    def __init__(self, jobs: Sequence[Job]) -> None:
        self._loops = [_JobLoop(job) for job in jobs]

    async def run(self, polled: asyncio.Event) -> None:
        """Run the jobs until cancelled. `polled` is set after the first health poll."""
        async with asyncio.TaskGroup() as group:
            for loop in self._loops:
                group.create_task(loop.run(polled), name=loop.job.name)

    async def wait_for_first_readings(self) -> None:
        """Wait until the first poll may begin. `run` must be running."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(FIRST_READING_SECONDS):
                for loop in self._loops:
                    if loop.job.before_first_poll:
                        await loop.has_read.wait()

    def on_maps_changed(self) -> None:
        """Schedule the jobs that follow this node's maps."""
        for loop in self._loops:
            if loop.job.follows_maps:
                loop.due.trigger()

    def on_mounts_changed(self) -> None:
        """Schedule the jobs that follow the mount table."""
        for loop in self._loops:
            if loop.job.follows_mounts:
                loop.due.trigger()

    def wake(self, job: Job) -> None:
        """Schedule one job."""
        for loop in self._loops:
            if loop.job is job:
                loop.due.trigger()

    async def refresh(self, seconds: float = ANSWER_SECONDS, *, purpose: Purpose = Purpose.FULL) -> None:
        """Run the jobs that a request needs. When all have ended, raise the first failure that no job has published."""
        loops = [loop for loop in self._loops if loop.job.is_needed_for(purpose)]
        errors = await asyncio.gather(*(loop.read(seconds, requested=True) for loop in loops))
        for loop, error in zip(loops, errors, strict=True):
            if error is not None and loop.job.on_failure is None:
                raise error


class _JobLoop:
    """The readings of one job."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.due = Debouncer(job.delay or CHANGE_DELAY_SECONDS)
        self.has_read = asyncio.Event()
        """Set when the first periodic reading has ended or failed."""
        self._lock = asyncio.Lock()
        """Held until the reading has ended, even if no caller waits for it any longer."""
        self._reading: asyncio.Task[Exception | None] | None = None
        self._is_owed = False
        """Whether a request has timed out before its reading could begin."""

    async def run(self, polled: asyncio.Event) -> None:
        """Read periodically until cancelled."""
        job = self.job
        try:
            if job.after_first_poll:
                await polled.wait()
            while True:
                started = time.monotonic()
                error = await self.read(READ_TIMEOUT_SECONDS, requested=False)
                self.has_read.set()
                self.due.pause(min(job.pause_factor * (time.monotonic() - started), MAX_PAUSE_SECONDS, job.interval))
                await self.due.wait(min(job.interval, job.busy_interval(), math.inf if error is None else job.retry_seconds))
        finally:
            if self._reading is not None:
                self._reading.cancel()
                await asyncio.wait([self._reading])

    async def read(self, seconds: float, *, requested: bool) -> Exception | None:
        """Start a reading after the one in progress, and return its failure. `seconds` applies only if the job can publish a timeout."""
        on_failure, has_begun = self.job.on_failure, False
        try:
            async with asyncio.timeout(seconds if on_failure is not None else None):
                await self._lock.acquire()
                has_begun = True
                self._reading = asyncio.create_task(self._attempt(requested), name=f"{self.job.name}-reading")
                self._reading.add_done_callback(lambda _: self._lock.release())
                return await asyncio.shield(self._reading)
        except TimeoutError as error:
            assert on_failure is not None
            on_failure(error)
            self._is_owed |= requested and not has_begun
            self.due.trigger()
            return error

    async def _attempt(self, requested: bool) -> Exception | None:
        job = self.job
        try:
            requested, self._is_owed = requested or self._is_owed, False
            await job.read(requested)
            while self._is_owed and job.on_failure is not None:
                # This result is older than the request, whose client may still be waiting for the timeout to end.
                self._is_owed = False
                job.on_failure(TimeoutError())
                await job.read(True)
        except Exception as error:  # the loop must survive whatever the host's files contain
            is_bug = not isinstance(error, PathmeshError | OSError)
            if is_bug or job.on_failure is None:
                log.error("failed to read the host", reader=job.name, why=type(error).__name__, at=_place_of(error))
            if job.on_failure is not None:
                job.on_failure(error)
            return error
        return None


def _place_of(error: Exception) -> str:
    """Return the files and lines of the innermost calls that led to an exception."""
    frames = list(traceback.walk_tb(error.__traceback__))[-_LOGGED_FRAMES:]  # `extract_tb` would read the source files
    return " > ".join(f"{Path(frame.f_code.co_filename).name}:{line}" for frame, line in frames)
