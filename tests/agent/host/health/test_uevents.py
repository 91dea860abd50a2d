"""Polls that kernel uevents trigger: immediate, rate-limited, and robust against monitor failures."""

import asyncio
import errno
import itertools
import os
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from agent.host.health.uevents import UeventWatcher
from apply.host import kernel_events
from apply.host.kernel_events import KernelEvent, open_monitor
from scripts.cluster.patience import patient
from store.errors import UnavailableError
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

# Some of the awaited states last only a few milliseconds.
soon = partial(until, seconds=5, every=0.001)


class DiskEvent:
    subsystem, action, sys_name, device_type = "block", "change", "dm-0", "disk"


class PipeMonitor:
    """A fake udev monitor on a pipe. Each byte is one event."""

    def __init__(self) -> None:
        self.reading, self._writing = os.pipe()
        os.set_blocking(self.reading, False)
        self.error: Exception | None = None

    def fileno(self) -> int:
        return self.reading

    def poll(self, timeout: float | None = None) -> KernelEvent | None:
        try:
            os.read(self.reading, 1)
        except BlockingIOError:
            return None
        if self.error is not None:
            raise self.error
        return DiskEvent()

    def send(self) -> None:
        os.write(self._writing, b".")

    def close(self) -> None:
        os.close(self.reading)
        os.close(self._writing)


@pytest.fixture
def pipe() -> Iterator[PipeMonitor]:
    made = PipeMonitor()
    yield made
    made.close()


def watcher(monkeypatch: pytest.MonkeyPatch, on_event: Callable[[], None], *, gap: float, trailing: float) -> UeventWatcher:
    monkeypatch.setattr("agent.host.health.uevents.UEVENT_MIN_GAP_SECONDS", gap)
    monkeypatch.setattr("agent.host.health.uevents.TRAILING_POLL_SECONDS", trailing)
    return UeventWatcher(on_event)


async def test_the_first_event_polls_immediately_a_storm_is_throttled_and_the_last_polls_twice(monkeypatch: pytest.MonkeyPatch) -> None:
    times: list[float] = []
    loop = asyncio.get_running_loop()
    coalesced = watcher(monkeypatch, lambda: times.append(loop.time()), gap=0.05, trailing=0.1)
    begun = loop.time()
    coalesced._trigger()
    assert len(times) == 1, "synchronously, without yielding to the event loop"
    while loop.time() < begun + 0.3 or len(times) < 2:
        coalesced._trigger()
        await asyncio.sleep(0.001)
    ended = loop.time()
    gaps = [b - a for a, b in itertools.pairwise(times)]
    assert gaps and min(gaps) >= 0.049
    assert len(times) <= 8
    await soon("it looks once more after the last", lambda: times[-1] > ended)
    count = len(times)
    await asyncio.sleep(0.3)
    assert len(times) <= count + 1 and times[-1] >= ended
    coalesced._debouncer.cancel()


async def test_a_single_event_causes_two_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    polls: list[int] = []
    coalesced = watcher(monkeypatch, lambda: polls.append(1), gap=0.01, trailing=0.02)
    coalesced._trigger()
    await soon("the second look", lambda: len(polls) == 2)
    await asyncio.sleep(0.1)
    assert len(polls) == 2
    coalesced._trigger()
    assert len(polls) == 3
    coalesced._debouncer.cancel()
    await asyncio.sleep(0.05)
    assert len(polls) == 3, "closed"


async def test_an_event_wakes_and_cancellation_leaves_nothing(pipe: PipeMonitor) -> None:
    polls: list[int] = []
    watch = UeventWatcher(lambda: polls.append(1), monitor_factory=lambda: pipe)
    running = asyncio.create_task(watch.run())
    pipe.send()
    await soon("it looked", lambda: polls)
    assert watch.note == ""
    running.cancel()
    await asyncio.wait([running])
    seen = len(polls)
    pipe.send()
    await asyncio.sleep(0.05)
    assert len(polls) == seen


async def test_lost_events_cause_one_poll(pipe: PipeMonitor) -> None:
    polls: list[int] = []
    watch = UeventWatcher(lambda: polls.append(1), monitor_factory=lambda: pipe)
    running = asyncio.create_task(watch.run())
    pipe.error = OSError(errno.ENOBUFS, "No buffer space available")
    pipe.send()
    await soon("it looked", lambda: polls)
    assert watch.note == "" and not running.done()
    running.cancel()
    await asyncio.wait([running])


async def test_a_broken_socket_is_reported_and_reopened(pipe: PipeMonitor) -> None:
    polls: list[int] = []
    opened: list[PipeMonitor] = []
    may_open = asyncio.Event()

    def opening() -> PipeMonitor:
        if opened and not may_open.is_set():
            raise UnavailableError("no netlink", code="no-kernel-events")
        opened.append(PipeMonitor() if opened else pipe)
        return opened[-1]

    watch = UeventWatcher(lambda: polls.append(1), monitor_factory=opening, retry=0.001)
    running = asyncio.create_task(watch.run())
    await soon("the monitor is opened", lambda: opened)
    pipe.error = OSError(errno.EBADF, "Bad file descriptor")
    pipe.send()
    await soon("the failure is reported", lambda: watch.note.startswith("no-kernel-events: ") and polls)
    await soon("it is tried again", lambda: "no netlink" in watch.note)
    before = len(polls)
    may_open.set()
    await soon("the monitor is reopened, and a poll covers the missed events", lambda: watch.note == "" and len(polls) > before)
    assert len(opened) == 2 and not running.done()
    await soon("it is calm", lambda: not watch._debouncer.pending)
    before = len(polls)
    opened[1].send()
    await soon("an event on the new socket is received", lambda: len(polls) > before)
    running.cancel()
    await asyncio.wait([running])
    opened[1].close()


@pytest.mark.parametrize("error", [AttributeError("udev_new"), RuntimeError(), TypeError("x")])
async def test_no_library_error_ends_the_watcher(pipe: PipeMonitor, error: Exception) -> None:
    opened: list[PipeMonitor] = []

    def opening() -> PipeMonitor:
        opened.append(pipe)
        if len(opened) == 1:
            raise error
        return pipe

    watch = UeventWatcher(lambda: None, monitor_factory=opening, retry=0.001)
    running = asyncio.create_task(watch.run())
    await soon("the failure is reported, and opening is retried", lambda: len(opened) == 2 and watch.note == "")
    pipe.error = error
    pipe.send()
    await soon("the receive error is reported", lambda: type(error).__name__ in watch.note or len(opened) > 2)
    pipe.error = None
    await soon("the monitor is reopened", lambda: len(opened) > 2 and watch.note == "")
    assert not running.done()
    running.cancel()
    await asyncio.wait([running])


async def test_reopening_is_retried_with_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[float] = []
    plain = asyncio.sleep

    async def sleep(seconds: float) -> None:
        waits.append(seconds)
        await plain(0)

    def fails() -> Any:
        raise UnavailableError("no libudev", code="no-kernel-events")

    monkeypatch.setattr("agent.host.health.uevents.asyncio.sleep", sleep)
    polls: list[int] = []
    running = asyncio.create_task(UeventWatcher(lambda: polls.append(1), monitor_factory=fails).run())
    async with asyncio.timeout(patient(5)):
        while len(waits) < 12:
            await plain(0.001)
    running.cancel()
    await asyncio.wait([running])
    assert waits[:4] == [1.0, 2.0, 4.0, 8.0] and waits[10:12] == [300.0, 300.0]
    assert len(polls) <= 2, "a repeated failure triggers no poll"


async def test_a_host_without_udev_is_a_note() -> None:
    def fails() -> Any:
        raise UnavailableError("no libudev", code="no-kernel-events")

    watch = UeventWatcher(lambda: None, monitor_factory=fails)
    running = asyncio.create_task(watch.run())
    await soon("the failure is reported", lambda: "no libudev" in watch.note)
    running.cancel()
    await asyncio.wait([running])


async def test_a_real_uevent_is_received_promptly(monkeypatch: pytest.MonkeyPatch) -> None:
    trigger = Path("/sys/class/mem/null/uevent")
    if not os.access(trigger, os.W_OK):
        pytest.skip("needs root, and a sysfs that may be written")
    monkeypatch.setattr(kernel_events, "SUBSYSTEMS", ("mem",))
    polls: list[float] = []
    loop = asyncio.get_running_loop()
    watch = UeventWatcher(lambda: polls.append(loop.time()), monitor_factory=open_monitor)
    running = asyncio.create_task(watch.run())
    try:
        async with asyncio.timeout(5):
            while not polls and not watch.note:
                trigger.write_text("change")
                await asyncio.sleep(0.05)
        if watch.note:
            pytest.skip(watch.note)
        await asyncio.sleep(0.5)
        sent = loop.time()
        trigger.write_text("change")
        await soon("the event is received", lambda: polls[-1] >= sent)
    except TimeoutError:
        pytest.skip("this kernel sends its events to another network namespace")
    finally:
        running.cancel()
        await asyncio.wait([running])


async def test_the_listener_learns_when_events_begin_and_cease_to_arrive(pipe: PipeMonitor) -> None:
    states: list[bool] = []
    running = asyncio.create_task(UeventWatcher(lambda: None, on_listening=states.append, monitor_factory=lambda: pipe, retry=3600).run())
    await soon("it listens", lambda: states == [True])
    pipe.error = OSError(errno.EBADF, "Bad file descriptor")
    pipe.send()
    await soon("it has stopped", lambda: states == [True, False])
    running.cancel()
    await asyncio.wait([running])
