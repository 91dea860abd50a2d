"""The runner of the slow readers: schedules, requests, failures and readings that hang."""

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator
from typing import Any

import pytest

from agent.host.readers import runner
from agent.host.readers.runner import Job, ReaderRunner
from scripts.cluster.patience import patient
from store.threads import run_in_thread
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

NEVER = 3600.0


class Reader:
    """A reader that records its calls, waits until `may_end` is set, and then raises `error`."""

    def __init__(self, error: Exception | None = None, *, hangs: bool = False) -> None:
        self.calls: list[bool] = []
        self.ended = 0
        self.error = error
        self.may_end = asyncio.Event()
        if not hangs:
            self.may_end.set()

    async def __call__(self, requested: bool) -> None:
        self.calls.append(requested)
        try:
            await self.may_end.wait()
        finally:
            self.ended += 1
        if self.error is not None:
            raise self.error


@contextlib.asynccontextmanager
async def running(*jobs: Job, polled: asyncio.Event | None = None) -> AsyncIterator[ReaderRunner]:
    readers = ReaderRunner(jobs)
    async with asyncio.TaskGroup() as group:
        task = group.create_task(readers.run(polled or asyncio.Event()))
        yield readers
        task.cancel()


async def test_a_job_that_hangs_delays_no_other_and_ends_with_the_runner() -> None:
    hanging, other = Reader(hangs=True), Reader()
    async with running(Job("a", hanging, 0), Job("b", other, 0)):
        await until("the other job repeats", lambda: len(other.calls) > 3)
    assert (hanging.calls, hanging.ended) == ([False], 1)


async def test_a_reading_that_hangs_does_not_prevent_the_first_poll(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "FIRST_READING_SECONDS", 0.01)
    hanging = Reader(hangs=True)
    async with running(Job("a", hanging, NEVER, before_first_poll=True)) as readers, asyncio.timeout(patient(30)):
        await readers.wait_for_first_readings()
        assert (hanging.calls, hanging.ended) == ([False], 0)


async def test_a_hanging_thread_is_reported_and_gets_no_successor(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("READ_TIMEOUT_SECONDS", "CHANGE_DELAY_SECONDS"):
        monkeypatch.setattr(runner, name, 0.001)
    may_end, calls, failures = threading.Event(), [], []

    async def read(requested: bool) -> None:
        calls.append(requested)
        await run_in_thread(may_end.wait, 30)

    async with running(Job("a", read, NEVER, on_request=True, on_failure=failures.append)) as readers:
        await until("several timeouts", lambda: len(failures) > 3)
        await readers.refresh(0.001)
        calls_while_hanging = len(calls)
        may_end.set()
        await until("the job reads again", lambda: len(calls) > 1)
    assert calls_while_hanging == 1
    assert {type(failure) for failure in failures} == {TimeoutError}


async def test_a_request_waits_for_a_reading_that_began_after_it() -> None:
    scan, other = Reader(hangs=True), Reader()
    async with running(Job("a", scan, NEVER, on_request=True), Job("b", other, NEVER)) as readers:
        await until("the periodic reading has begun", lambda: scan.calls)
        request = asyncio.create_task(readers.refresh(0))
        await asyncio.wait([request], timeout=0.02)
        assert not request.done() and scan.calls == [False]
        scan.may_end.set()
        await request
        assert (scan.calls, scan.ended, other.calls) == ([False, True], 2, [False])


async def test_a_failure_fails_the_request_unless_the_job_publishes_it() -> None:
    error, failures = OSError("sysfs is unreadable"), []
    published = Job("a", Reader(error), NEVER, on_request=True, on_failure=failures.append)
    await ReaderRunner([published]).refresh()
    assert failures == [error]
    with pytest.raises(OSError, match="sysfs"):
        await ReaderRunner([published, Job("b", Reader(error), NEVER, on_request=True)]).refresh()


@pytest.mark.parametrize("on_failure", [None, lambda _: None])
async def test_a_failed_reading_is_retried_and_logged_without_its_text(on_failure: Any, capfd: Any) -> None:
    reader = Reader(ValueError("hunter2"))
    async with running(Job("storage-cfg", reader, NEVER, on_failure=on_failure, retry_seconds=0)):
        await until("the job is retried", lambda: len(reader.calls) > 2)
    output = "".join(capfd.readouterr())
    assert all(part in output for part in ("storage-cfg", "ValueError", "test_runner.py:"))
    assert "hunter2" not in output


async def test_only_the_jobs_that_follow_the_mounts_read_after_a_mount(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "CHANGE_DELAY_SECONDS", 0)
    follower, other = Reader(), Reader()
    async with running(Job("a", other, NEVER, follows_maps=True), Job("b", follower, NEVER, follows_mounts=True)) as readers:
        await until("the first reading", lambda: follower.ended)
        readers.on_mounts_changed()
        await until("the second reading", lambda: follower.ended == 2)
    assert other.calls == [False]


async def test_a_job_can_wait_for_the_first_poll_and_follow_the_maps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "CHANGE_DELAY_SECONDS", 0)
    follower, other, polled = Reader(), Reader(), asyncio.Event()
    jobs = (Job("a", follower, NEVER, after_first_poll=True, follows_maps=True), Job("b", other, NEVER))
    async with running(*jobs, polled=polled) as readers:
        await until("the other job has read", lambda: other.ended)
        assert follower.calls == []
        polled.set()
        await until("the first reading", lambda: follower.ended)
        readers.on_maps_changed()
        await until("the second reading", lambda: follower.ended == 2)
    assert other.calls == [False]
