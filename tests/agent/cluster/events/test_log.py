"""The event log: monotonic cursors, reporting of gaps to readers, and a slow or failing database."""

import asyncio
from collections.abc import Sequence
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.events.kinds import AGENT_STOPPED
from agent.cluster.events.log import EventLog, EventPage, LoggedEvent, has_gap_between
from scripts.cluster.patience import patient
from store.errors import UnavailableError
from store.limits import limit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


class Journal:
    """An in-memory event store that retains the last `capacity` events. Set `broken` to an error message to fail writes."""

    def __init__(self, capacity: int = 10_000) -> None:
        self.rows: list[tuple[int, float, bytes]] = []
        self.capacity = capacity
        self.broken = ""
        self.writes = 0

    async def append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        await asyncio.sleep(0)
        if self.broken:
            raise UnavailableError(self.broken, code="disk-full")
        self.writes += 1
        self.rows = [*self.rows, *(tuple(row) for row in rows)][-self.capacity :]

    async def load_events(self, after: int, limit: int) -> list[tuple[int, float, bytes]]:
        await asyncio.sleep(0)
        return [row for row in self.rows if row[0] > after][:limit]

    async def newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        return await self.load_events(max(0, await self.last_event() - span), span)

    async def last_event(self) -> int:
        return self.rows[-1][0] if self.rows else 0


async def open_log(journal: Journal) -> EventLog:
    events = EventLog(journal, lambda: 1_700_000_000.0)
    await events.open()
    return events


def set_limits(monkeypatch: pytest.MonkeyPatch, **limits: int) -> None:
    monkeypatch.setattr("agent.cluster.events.log.limit", lambda name: limits.get(name) or limit(name))


def cursors(page: EventPage) -> list[int]:
    return [event.cursor for event in page.events]


async def test_an_appended_event_is_read_back_unchanged() -> None:
    events = await open_log(Journal())
    events.append("alarm", "something is wrong", code="storage-failed", detail={"a": [1, None]})
    [event] = (await events.read(None, 10)).events
    assert event.kind == "alarm" and event.cursor == events.newest == 1
    assert msgspec.json.decode(event.json()) == {
        "cursor": 1,
        "at": "2023-11-14T22:13:20Z",
        "kind": "alarm",
        "message": "something is wrong",
        "code": "storage-failed",
        "detail": {"a": [1, None]},
    }


async def test_cursors_continue_after_an_orderly_stop_and_skip_ahead_after_a_crash() -> None:
    journal = Journal()
    for expected in (0, 2, 4):
        events = await open_log(journal)
        assert events.newest == expected
        events.append("agent-started", "x")
        events.append(AGENT_STOPPED, "x")
        await events.close()
    events = await open_log(journal)
    events.append("agent-started", "x")
    await events.close()
    after = await open_log(journal)
    assert after.newest == 7 + limit("events"), "what the last process showed and did not write is never another event's cursor"
    assert cursors(await after.read(4, 10)) == [5, 6, 7]
    page = await after.read(7, 10)
    assert page.events == () and page.next == after.newest and not page.gap


async def test_writes_are_batched_and_rate_limited() -> None:
    journal = Journal()
    events = await open_log(journal)
    writer = asyncio.create_task(events.run())
    for n in range(50):
        events.append("edit", str(n))
    await until("all are written", lambda: len(journal.rows) == 50)
    assert journal.writes == 1
    for n in range(50):
        events.append("edit", str(n))
    for _ in range(20):
        await asyncio.sleep(0)
    assert journal.writes == 1, "the next write waits its time"
    writer.cancel()
    await asyncio.wait([writer])
    await events.close()
    assert [row[0] for row in journal.rows] == list(range(1, 101))


async def test_without_events_nothing_is_written() -> None:
    journal = Journal()
    events = await open_log(journal)
    await events.close()
    assert journal.writes == 0


async def test_the_events_of_a_write_that_hung_do_not_count_as_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    set_limits(monkeypatch, events_in_memory=10)
    journal = Journal()
    events = await open_log(journal)
    events.append("edit", "first")
    saving = asyncio.create_task(events.save())
    await asyncio.sleep(0)
    for n in range(25):
        events.append("edit", str(n))
    await saving
    await events.close()
    assert (len(journal.rows), events.unsaved) == (11, 15)


async def test_a_failing_database_loses_only_the_oldest_events_beyond_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    set_limits(monkeypatch, events_in_memory=10)
    monkeypatch.setattr("agent.cluster.events.log.EVENT_RETRY_SECONDS", 0.01)
    journal = Journal()
    events = await open_log(journal)
    journal.broken = "the disk is full"
    writer = asyncio.create_task(events.run())
    for n in range(25):
        events.append("edit", str(n))
        await asyncio.sleep(0)
    assert events.unsaved == 15 and journal.rows == []
    assert cursors(await events.read(None, 100)) == list(range(16, 26)), "readers are served from memory"
    journal.broken = ""
    await until("what is left is written", lambda: [row[0] for row in journal.rows] == list(range(16, 26)))
    writer.cancel()
    await asyncio.wait([writer])
    journal.broken = "again"
    events.append("edit", "last")
    await events.close()  # logs the failure and does not prevent the stop


async def test_reading_from_an_expired_cursor_reports_a_gap(monkeypatch: pytest.MonkeyPatch) -> None:
    set_limits(monkeypatch, events_in_memory=5)
    journal = Journal(capacity=8)
    events = await open_log(journal)
    for n in range(12):
        events.append("edit", str(n))
        await events._flush()
    for since, gap in ((0, True), (3, True), (4, False), (5, False), (11, False), (12, False)):
        page = await events.read(since, 100)
        assert (cursors(page), page.gap) == ([n for n in range(5, 13) if n > since], gap), since
        assert page.next == 12
    page = await events.read(99, 3)
    assert page.gap and cursors(page) == [5, 6, 7] and page.next == 7, "a cursor of another log: what there is comes from its beginning"
    assert cursors(await events.read(None, 2)) == [11, 12]


async def test_a_damaged_row_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    set_limits(monkeypatch, events_in_memory=2)
    journal = Journal()
    journal.rows = [(n, 1.0, body) for n, body in enumerate((b'{"kind":"a"}', b"nonsense", b"[]", b'{"kind":7}', b'{"kind":"b"}'), 1)]
    events = await open_log(journal)
    assert cursors(await events.read(0, 100)) == [1, 5]
    page = await events.read(1, 3)
    assert page.events == () and page.next == 4, "the reader skips all three damaged rows"


async def test_a_failing_database_fails_only_reads_of_events_that_are_not_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    set_limits(monkeypatch, events_in_memory=3)
    journal = Journal()
    events = await open_log(journal)
    for n in range(9):
        events.append("edit", str(n))
        await events._flush()

    async def broken(after: int, limit: int) -> list[tuple[int, float, bytes]]:
        raise UnavailableError("no", code="database-failed")

    monkeypatch.setattr(journal, "load_events", broken)
    assert cursors(await events.read(7, 10)) == [8, 9]
    with pytest.raises(UnavailableError):
        await events.read(2, 10)


# -- following --------------------------------------------------------------------------------------------------------


async def test_a_follower_gets_past_and_new_events() -> None:
    events = await open_log(Journal())
    events.append("edit", "1")
    got: list[int] = []

    async def follow(since: int | None) -> None:
        async for page in events.follow(since):
            got.extend(cursors(page))

    tasks = [asyncio.create_task(follow(since)) for since in (0, None)]
    await until("the first is there", lambda: got == [1])
    events.append("edit", "2")
    events.append("edit", "3")
    await until("both have both", lambda: sorted(got) == [1, 2, 2, 3, 3])
    events.append("edit", "4")
    await until("and the next", lambda: sorted(got) == [1, 2, 2, 3, 3, 4, 4])
    events.end_streams()
    await asyncio.wait_for(asyncio.gather(*tasks), patient(5))
    assert [page async for page in events.follow(0)] == [], "a follower of a closed log gets nothing"


async def test_a_follower_that_waits_costs_nothing() -> None:
    events = await open_log(Journal())
    reads = 0
    whole = events.read

    async def counted(since: int | None, most: int) -> EventPage:
        nonlocal reads
        reads += 1
        return await whole(since, most)

    events.read = counted  # type: ignore[method-assign]
    follower = asyncio.ensure_future(anext(events.follow(None)))
    for _ in range(100):
        await asyncio.sleep(0)
    assert reads <= 2
    events.append("edit", "x")
    assert cursors(await asyncio.wait_for(follower, patient(5))) == [1]


async def test_a_follower_waits_at_the_end_after_a_cursor_jump() -> None:
    journal = Journal()
    journal.rows = [(1, 1.0, b'{"kind":"a","message":""}')]
    events = await open_log(journal)
    follower = asyncio.ensure_future(anext(events.follow(1)))
    for _ in range(100):
        await asyncio.sleep(0)
    assert not follower.done()
    events.append("edit", "x")
    assert cursors(await asyncio.wait_for(follower, patient(5))) == [1 + limit("events") + 1]


async def test_followers_can_be_woken_without_an_event() -> None:
    events = await open_log(Journal())
    pages: list[list[EventPage]] = [[], []]

    async def follow(found: list[EventPage]) -> None:
        async for page in events.follow(None):
            found.append(page)

    tasks = [asyncio.create_task(follow(found)) for found in pages]
    await asyncio.sleep(0)
    for count in (1, 2):
        events.wake_followers()
        await until("both look up", lambda count=count: [len(found) for found in pages] == [count, count])
    events.wake_followers()
    events.append("edit", "x")
    await until("both have the event", lambda: all(cursors(found[-1]) == [1] for found in pages))
    assert [len(found) for found in pages] == [3, 3], "the wakeup and the event share one page"
    events.end_streams()
    await asyncio.wait_for(asyncio.gather(*tasks), patient(5))


async def test_a_stop_in_the_middle_of_a_write_loses_nothing_and_is_no_crash() -> None:
    written, returns = asyncio.Event(), asyncio.Event()

    class Slow(Journal):
        async def append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
            if rows[0][0] <= await self.last_event():
                raise UnavailableError("UNIQUE constraint failed", code="database-refused")
            await super().append_events(rows)
            written.set()
            await returns.wait()

    journal = Slow()
    events = await open_log(journal)
    events.append("alarm", "first")
    writer = asyncio.create_task(events.run())
    await written.wait()
    writer.cancel()
    await asyncio.wait([writer])
    events.append(AGENT_STOPPED, "stopped")
    returns.set()
    await events.close()
    assert [row[0] for row in journal.rows] == [1, 2] and (await open_log(journal)).newest == 2


STEPS = st.lists(st.one_of(st.just("note"), st.just("flush"), st.just("stop"), st.just("crash"), st.integers(1, 5)), max_size=60)


@given(STEPS, st.integers(1, 6), st.integers(1, 8))
async def test_a_reader_gets_every_event_once_or_a_gap_marker(steps: list[Any], memory: int, capacity: int) -> None:
    """One reader polls with varying page sizes across restarts. A crash may lose events that were not written yet."""
    with pytest.MonkeyPatch.context() as patch:
        set_limits(patch, events_in_memory=memory, events=20)
        journal = Journal(capacity)
        noted: list[int] = []
        used: set[int] = set()
        position = 0

        async def started() -> EventLog:
            events = await open_log(journal)
            note(events, "agent-started")
            await events.save()
            return events

        def note(events: EventLog, kind: str) -> None:
            events.append(kind, "x")
            assert events.newest not in used, "a cursor is never used twice"
            used.add(events.newest)
            noted.append(events.newest)

        events = await started()
        for step in steps:
            if step == "note":
                note(events, "edit")
            elif step == "flush":
                await events._flush()
            elif step in ("stop", "crash"):
                if step == "stop":
                    note(events, AGENT_STOPPED)
                    await events.close()
                else:
                    saved = {row[0] for row in journal.rows}
                    noted = [n for n in noted if n in saved or n <= min(saved, default=0)]
                events = await started()
            else:
                page = await events.read(position, step)
                missed = [n for n in noted if position < n <= page.next and n not in cursors(page)]
                assert not missed or page.gap, (missed, position)
                assert cursors(page) == sorted(set(cursors(page))) and all(n > position or page.gap for n in cursors(page))
                position = page.next


def test_a_range_has_a_gap_only_where_events_were_dropped() -> None:
    events = [LoggedEvent(cursor, 10.0 * cursor, b"") for cursor in (3, 4, 7, 8)]
    assert [has_gap_between(events, since, since + 5) for since in (10, 32, 50, 72)] == [True, False, True, False]
