"""The slow loop that reads the audit's facts. A subject's cell changes only when its facts do, so an idle node sends nothing."""

import asyncio
import time
from collections.abc import Callable, Sequence

import structlog

from agent.base.debounce import Debouncer
from agent.host.readers.source import AuditHost, Source
from apply.cells.audit.facts import Facts, Reading, facts_cell
from apply.cells.node_maps import NO_MAPS
from store.errors import PathmeshError
from store.health.cells import Cell

ANSWER_SECONDS = 7.0
"""How long a request waits for a reader. The poll that answers it must follow within the 10 seconds that the asking node waits."""
READ_TIMEOUT_SECONDS = 60.0
CHANGE_DELAY_SECONDS = 2.0
"""The delay between a change of the maps and the reading, so that the poll and the alerts come first."""
PAUSE_FACTOR = 20
"""The shortest pause after an unrequested reading, as a multiple of its duration. It bounds the cost while maps keep changing."""
MAX_PAUSE_SECONDS = 30.0
RETRY_SECONDS = 30.0
_MAX_ERROR_CHARS = 300
_TOO_SLOW = "reading the facts takes too long"

log = structlog.get_logger("host")


class SubjectLoop:
    """The readings of one subject. After an error the last facts remain, so that a known problem does not seem to be solved."""

    def __init__(self, source: Source, host: AuditHost, on_change: Callable[[], None]) -> None:
        self.source = source
        self.due = Debouncer(CHANGE_DELAY_SECONDS)
        self._reader = source.reader(host)
        self._on_change = on_change
        self._lock = asyncio.Lock()
        self._reading: Reading[Facts] = Reading(None, "the agent has just started")
        self.cell = facts_cell(source.facts.SUBJECT, *self._reading, time.time())

    async def run(self) -> None:
        """Read periodically until cancelled."""
        while True:
            started = time.monotonic()
            await self.read(READ_TIMEOUT_SECONDS, requested=False)
            self.due.pause(min(PAUSE_FACTOR * (time.monotonic() - started), MAX_PAUSE_SECONDS, self.source.interval))
            await self.due.wait(min(self.source.interval, RETRY_SECONDS) if self._reading.error else self.source.interval)

    async def read(self, seconds: float, *, requested: bool) -> None:
        """Read the facts once, within this time. Errors are reported in the cell."""
        try:
            async with asyncio.timeout(seconds), self._lock:
                self._publish(Reading(await self._reader.read(requested)))
        except TimeoutError:
            self._fail(_TOO_SLOW)
            self.due.trigger()
        except PathmeshError as error:
            self._fail(error.message)
        except OSError as error:
            self._fail(f"cannot read {error.filename or 'the facts'}: {error.strerror}")
        except Exception as error:  # the loop must survive whatever the host's files contain
            log.error("failed to read the facts for the audit", why=type(error).__name__, exc_info=True)
            self._fail(f"internal error: {type(error).__name__}")

    def _fail(self, reason: str) -> None:
        self._publish(Reading(self._reading.facts, reason[:_MAX_ERROR_CHARS]))

    def _publish(self, reading: Reading[Facts]) -> None:
        if reading != self._reading:
            self._reading = reading
            self.cell = facts_cell(self.source.facts.SUBJECT, *reading, time.time())
            self._on_change()


class AuditLoop:
    """The loops of all subjects. They are independent, so a reader that hangs delays no other."""

    def __init__(self, sources: Sequence[Source], host: AuditHost, on_change: Callable[[], None]) -> None:
        self._host = host
        self._subjects = [SubjectLoop(source, host, on_change) for source in sources]
        self._maps = NO_MAPS

    def cells(self) -> list[Cell]:
        """Return the cells to publish."""
        return [subject.cell for subject in self._subjects]

    def on_report(self) -> None:
        """Schedule the subjects that follow the maps, if this node's new report has changed them."""
        before, self._maps = self._maps, self._host.cells.maps(self._host.node)
        for subject in self._subjects:
            if subject.source.follows_maps and before is not self._maps:
                subject.due.trigger()

    async def refresh(self, seconds: float = ANSWER_SECONDS) -> None:
        """Read all facts now."""
        await asyncio.gather(*(subject.read(seconds, requested=True) for subject in self._subjects))

    async def run(self, polled: asyncio.Event) -> None:
        """Read from the first poll on, until cancelled."""
        await polled.wait()
        async with asyncio.TaskGroup() as group:
            for subject in self._subjects:
                group.create_task(subject.run(), name=f"audit-{subject.source.facts.SUBJECT}")
