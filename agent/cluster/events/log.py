"""This node's log of cluster events, which clients read or follow.

Every event has a cursor that increases monotonically, even across restarts. The newest events are served from memory. All events
are written to the database at most once per second, and the database drops the oldest when it is full. A reader whose cursor has
expired is notified of the gap.
"""

import asyncio
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import islice, pairwise, takewhile
from typing import Any, NamedTuple, Protocol

import msgspec
import structlog

from agent.base.access.quotas import SlotHolder, SlotQuota
from agent.base.debounce import Debouncer
from agent.cluster.events.kinds import AGENT_STOPPED, EVENT_KINDS
from agent.cluster.events.log_lines import log_event
from agent.cluster.view.time_format import format_timestamp
from store.errors import PathmeshError
from store.limits import limit

EVENT_FLUSH_SECONDS = 1.0
EVENT_RETRY_SECONDS = 5.0
"""The retry delay after a failed write."""
STREAM_PAGE = 200

log = structlog.get_logger("events")


class EventStore(Protocol):
    """Durable storage for events. Any method may raise UnavailableError, in which case that call stored nothing."""

    async def append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        """Store rows of cursor, Unix time and body. The oldest events may be dropped to make room."""

    async def load_events(self, after: int, limit: int) -> list[tuple[int, float, bytes]]:
        """Return the first `limit` events after a cursor, in order."""

    async def newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        """Return the stored events within the last `span` cursors, in order."""


class LoggedEvent(NamedTuple):
    """An event. `at` is an informational Unix time. `body` is a JSON object with `kind`, `message` and further fields."""

    cursor: int
    at: float
    body: bytes

    def json(self) -> bytes:
        """Return the JSON that readers receive."""
        return b'{"cursor":%d,"at":"%s",%s' % (self.cursor, format_timestamp(self.at).encode(), self.body[1:])

    @property
    def kind(self) -> str:
        """The kind of the event."""
        return _read_kind(self.body)


class EventPage(NamedTuple):
    """A page of events. `next` is the cursor to continue from. `gap` means that events after the requested cursor were lost."""

    events: tuple[LoggedEvent, ...]
    next: int
    gap: bool


class _Kind(msgspec.Struct):
    kind: str


_kind_decoder = msgspec.json.Decoder(_Kind)
_encoder = msgspec.json.Encoder()


def _read_kind(body: bytes) -> str:
    """Return the kind in an event body, or an empty string if the body is invalid."""
    try:
        return _kind_decoder.decode(body).kind
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        return ""


class EventLog:
    """The event log of one process. Call `append` only from the event loop's thread, and only after `open`."""

    def __init__(self, store: EventStore, wall: Callable[[], float] = time.time) -> None:
        self.unsaved = 0
        """The number of events that were dropped because the database could not be written."""
        self._store = store
        self._wall = wall
        self._recent: deque[LoggedEvent] = deque(maxlen=limit("events_in_memory"))
        self._pending: deque[LoggedEvent] = deque()
        self._cursor = 0
        self._debouncer = Debouncer(EVENT_FLUSH_SECONDS / 20)  # give priority to the work that caused the event
        self._arrived = asyncio.Event()
        self._ended = False
        self._wakeups = 0
        hint = "Close one of the event streams, or read the events without following them"
        self._followers = SlotQuota(limit("event_streams"), "event streams", code="too-many-streams", hint=hint)
        self._writing: asyncio.Task[PathmeshError | None] | None = None

    async def open(self) -> None:
        """Resume after the last stored event.

        After an unclean shutdown, skip ahead. The previous process may have shown cursors that it never wrote, and none may be reused.
        """
        rows = await self._store.newest_events(limit("events_in_memory"))
        last = rows[-1][0] if rows else 0
        self._recent.extend(_valid_events(rows))
        clean_shutdown = not last or (bool(self._recent) and self._recent[-1].cursor == last and self._recent[-1].kind == AGENT_STOPPED)
        self._cursor = last if clean_shutdown else last + limit("events")

    @property
    def newest(self) -> int:
        """The cursor of the newest event."""
        return self._cursor

    def append(self, kind: str, message: str, **fields: Any) -> None:
        """Append an event with the current time. `message` is one human-readable line, and the other fields are plain JSON values."""
        assert kind in EVENT_KINDS, kind
        log_event(kind, message, fields)
        self._cursor += 1
        event = LoggedEvent(self._cursor, self._wall(), _encoder.encode({"kind": kind, "message": message} | fields))
        self._recent.append(event)
        self._pending.append(event)
        if len(self._pending) > limit("events_in_memory"):
            self._pending.popleft()
            self.unsaved += 1
        self._debouncer.trigger()
        self._arrived.set()

    # -- reading ------------------------------------------------------------------------------------------------------

    def recent(self, kinds: Collection[str]) -> Iterator[dict[str, Any]]:
        """Yield the fields of the events of these kinds that are in memory, oldest first."""
        yield from (msgspec.json.decode(event.body) for event in self._recent if event.kind in kinds)

    def after(self, cursor: int) -> list[LoggedEvent]:
        """Return the events after a cursor that are in memory, oldest first."""
        return list(takewhile(lambda event: event.cursor > cursor, reversed(self._recent)))[::-1]

    async def read(self, since: int | None, max_events: int) -> EventPage:
        """Return up to `max_events` events after the cursor `since`, or the newest events if it is None.

        May raise UnavailableError for events that are no longer in memory.
        """
        recent = self._recent
        if since is None:
            newest = tuple(islice(recent, max(0, len(recent) - max_events), None))
            return EventPage(newest, self._cursor, False)
        foreign_cursor = since > self._cursor  # from a log that no longer exists, so start from the beginning
        since = 0 if foreign_cursor else since
        if since == self._cursor or (recent and recent[0].cursor <= since + 1):
            return self._page(since, (e for e in recent if e.cursor > since), self._cursor, max_events, gap=foreign_cursor)
        stored = await self._store.load_events(since, max_events)
        oldest = await self._store.load_events(0, 1)
        first = min([row[0] for row in oldest] + [event.cursor for event in islice(self._recent, 1)], default=since + 1)
        last = stored[-1][0] if stored else since
        reached_end = len(stored) < max_events
        tail = [e for e in self._recent if e.cursor > last] if reached_end else []
        end = self._cursor if reached_end else last
        return self._page(since, [*_valid_events(stored), *tail], end, max_events, gap=foreign_cursor or first > since + 1)

    async def read_all(self, since: int) -> EventPage:
        """Return all stored events after a cursor. May raise UnavailableError."""
        return await self.read(since, limit("events") + limit("rare_events") + limit("events_in_memory"))

    def _page(self, since: int, events: Iterable[LoggedEvent], end: int, max_events: int, *, gap: bool) -> EventPage:
        """Build a page and detect gaps in it. `end` is the next cursor if there are no events.

        Cursors are consecutive, except for the fixed jump after an unclean shutdown. Any other step means that this process or an
        earlier one failed to write events.
        """
        selected = tuple(islice(events, max_events))
        steps = pairwise((since, *(event.cursor for event in selected)))
        contiguous = all(_is_next(before, after) for before, after in steps)
        return EventPage(selected, selected[-1].cursor if selected else end, gap or not contiguous)

    async def follow(self, since: int | None) -> AsyncIterator[EventPage]:
        """Yield pages of events after the cursor as they arrive, until the agent stops. Without a cursor, start from now.

        `wake_followers` also causes a page to be yielded, which may be empty.
        """
        position = self._cursor if since is None else since
        wakeups = self._wakeups
        while not self._ended:
            page = await self.read(position, STREAM_PAGE)
            position = page.next
            if page.events or page.gap or wakeups != self._wakeups:
                wakeups = self._wakeups
                yield page
            elif position >= self._cursor:
                arrived = self._arrived
                await arrived.wait()
                if self._arrived is arrived and not self._ended:
                    self._arrived = asyncio.Event()

    def wake_followers(self) -> None:
        """Wake all followers, because other data that their streams carry has changed."""
        self._wakeups += 1
        self._arrived.set()

    @property
    def streams(self) -> int:
        """The number of readers that are following the log."""
        return self._followers.in_use

    @contextmanager
    def follower_slot(self, holder: SlotHolder) -> Iterator[None]:
        """Hold one of the stream slots. Raises UsageError `too-many-streams` if the user's quota is exhausted."""
        self._followers.acquire(holder)
        try:
            yield
        finally:
            self._followers.release(holder)

    # -- writing ------------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Write pending events until cancelled. A failure is logged once, and the write is retried."""
        failing = False
        while True:
            await self._debouncer.wait()
            try:
                await self._flush()
                failing = False
            except PathmeshError as error:
                if not failing:
                    log.warning("failed to save events", why=error.message)
                failing = True
                self._debouncer.trigger()
            self._debouncer.pause(EVENT_RETRY_SECONDS if failing else EVENT_FLUSH_SECONDS)

    def end_streams(self) -> None:
        """End all streams, because the agent is stopping."""
        self._ended = True
        self._arrived.set()

    async def close(self) -> None:
        """End all streams and write the pending events."""
        self.end_streams()
        await self.save()

    async def save(self) -> None:
        """Write the pending events. Once a process has written its first event, its cursors cannot be reused."""
        try:
            await self._flush()
        except PathmeshError as error:
            log.warning("failed to save events", why=error.message)

    async def _flush(self) -> None:
        """Write the pending events in a task that is shielded from cancellation.

        The store's thread finishes a write even if the caller is cancelled. Without the shield, the events would be written twice
        and rejected.
        """
        while self._writing is not None and not self._writing.done():
            await asyncio.shield(self._writing)
        if self._pending:
            self._writing = asyncio.create_task(self._write(tuple(self._pending)))
            if (error := await asyncio.shield(self._writing)) is not None:
                raise error

    async def _write(self, batch: Sequence[LoggedEvent]) -> PathmeshError | None:
        try:
            await self._store.append_events(batch)
        except PathmeshError as error:
            return error
        for event in batch:
            if self._pending and self._pending[0] is event:
                self._pending.popleft()
            else:
                self.unsaved -= 1  # it left the queue while this write hung
        return None


def has_gap_between(events: Iterable[LoggedEvent], since: float, until: float) -> bool:
    """Return whether events between two times have been dropped from this whole log."""
    pairs = pairwise((LoggedEvent(0, 0.0, b""), *events))
    return any(after.at >= since and before.at <= until and not _is_next(before.cursor, after.cursor) for before, after in pairs)


def _is_next(before: int, after: int) -> bool:
    return after - before in (1, limit("events") + 1)


def _valid_events(rows: Iterable[tuple[int, float, bytes]]) -> list[LoggedEvent]:
    """Convert rows to events, skipping invalid ones."""
    return [event for event in (LoggedEvent(*row) for row in rows) if event.kind]
