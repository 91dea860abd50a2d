"""The cells of the audit's facts. A subject's cell changes only when its facts do, so an idle node sends nothing."""

import asyncio
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import cast

from agent.host.readers.runner import Job
from agent.host.readers.source import AuditHost, Source
from apply.cells.audit.facts import Facts, FactsT, Reading, facts_cell
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.paths import PathFacts
from apply.cells.audit.peers import PeerFacts
from apply.cells.audit.usable import UsableFacts
from apply.cells.connections import ConnectionFacts
from store.errors import PathmeshError

PAUSE_FACTOR = 20
RETRY_SECONDS = 30.0
JUST_STARTED, _TOO_SLOW = STILL_READING = ("the agent has just started", "reading the facts takes too long")
"""The errors that end when the reading in progress does. Peers recognize them, so they are part of the wire format."""
REREADING = "the node is reading its settings again after a change"
"""The error between an apply and the next reading. It is part of the wire format too."""
_MAX_ERROR_CHARS = 300
_USED_BY_TRIALS = (PeerFacts, UsableFacts)
"""The facts that a change of the multipath options can affect, and that the verdict on a trial reads."""
USED_BY_STOPS = (ConnectionFacts, IscsidFacts, PathFacts, UsableFacts)
"""The facts that an answer of `ok-to-stop` reads. A test compares them with the cells that it looks up."""


class SubjectReader:
    """The readings of one source. After an error the last facts remain, so that a known problem does not seem to be solved."""

    def __init__(self, source: Source, host: AuditHost, on_change: Callable[[], None]) -> None:
        self._name = source.facts.SUBJECT
        self._reader = source.reader(host)
        self._devices = host.devices
        self._on_change = on_change
        self._lock = asyncio.Lock()
        self._serves_request = False
        self.follows_apply = source.follows_apply
        self.is_due = partial(source.is_due, self._reader)
        self._applies = 0
        self._reading: Reading[Facts] = Reading(None, JUST_STARTED)
        self.cell = facts_cell(self._name, *self._reading, time.time())
        self.job = Job(
            f"audit-{self._name}",
            self._read,
            source.interval,
            on_request=True,
            for_trials=source.facts in _USED_BY_TRIALS,
            for_stops=source.facts in USED_BY_STOPS,
            on_failure=self._fail,
            after_first_poll=not source.before_first_poll,
            before_first_poll=source.before_first_poll,
            follows_maps=source.follows_maps,
            follows_mounts=source.follows_mounts,
            retry_seconds=RETRY_SECONDS,
            pause_factor=PAUSE_FACTOR,
            busy_interval=partial(source.busy_interval, self._reader),
        )

    async def facts(self, *, fresh: bool) -> Facts:
        """Return the facts for the reader of another subject. See `OtherFacts`."""
        must_read = fresh and not self._serves_request
        async with self._lock:
            facts, error = self._reading
            return await self._read_and_publish(fresh) if must_read or facts is None or error else facts

    def on_applied(self) -> None:
        """Report that an apply has outdated the facts. The caller schedules the job."""
        self._applies += 1
        if not self._reading.error:
            self._publish(Reading(self._reading.facts, REREADING))

    async def _read(self, requested: bool) -> None:
        async with self._lock:
            self._serves_request = requested
            try:
                await self._read_and_publish(requested)
            finally:
                self._serves_request = False

    async def _read_and_publish(self, requested: bool) -> Facts:
        applies = self._applies
        if self._devices is not None:
            self._devices.begin_reading()
        try:
            facts = await self._reader.read(requested)
        except Exception as error:
            self._fail(error)  # before the lock is released, so that no other reader takes the last facts for current
            raise
        self._publish(Reading(facts, "" if applies == self._applies else REREADING))
        return facts

    def _fail(self, error: Exception) -> None:
        self._publish(Reading(self._reading.facts, _reason(error)[:_MAX_ERROR_CHARS]))

    def _publish(self, reading: Reading[Facts]) -> None:
        if reading != self._reading:
            self._reading = reading
            self.cell = facts_cell(self._name, *reading, time.time())
            self._on_change()


def subject_readers(sources: Iterable[Source], host: AuditHost, on_change: Callable[[], None]) -> list[SubjectReader]:
    """Return the readers of these sources, each of which can use the facts of the others."""

    async def facts_of(facts: type[FactsT], *, fresh: bool) -> FactsT:
        return cast(FactsT, await readers[facts].facts(fresh=fresh))

    readers = {source.facts: SubjectReader(source, host._replace(facts_of=facts_of), on_change) for source in sources}
    return list(readers.values())


def _reason(error: Exception) -> str:
    """Return the text with which a cell reports a failed reading."""
    if isinstance(error, TimeoutError):
        return _TOO_SLOW
    if isinstance(error, PathmeshError):
        return error.message
    if isinstance(error, OSError):
        return f"cannot read {error.filename or 'the facts'}: {error.strerror}"
    return f"internal error: {type(error).__name__}"
