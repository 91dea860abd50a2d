"""Debouncing, and waiting for an event with a timeout."""

import asyncio

import pytest

from agent.base.debounce import Debouncer, wait_for_event
from scripts.cluster.patience import patient

pytestmark = pytest.mark.anyio


async def test_the_wait_returns_whether_the_event_was_set() -> None:
    event = asyncio.Event()
    assert await wait_for_event(event, 0) is False
    asyncio.get_running_loop().call_soon(event.set)
    assert await wait_for_event(event, 10) is True
    assert await wait_for_event(event, 0) is True, "it stays set"


async def test_a_cancellation_that_coincides_with_the_event_is_propagated() -> None:
    event = asyncio.Event()

    async def forever() -> None:
        while True:
            event.clear()
            await wait_for_event(event, 10)

    for order in (0, 1):
        task = asyncio.create_task(forever())
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        (event.set, task.cancel)[order]()
        (task.cancel, event.set)[order]()
        done, _ = await asyncio.wait([task], timeout=patient(2))
        assert done and task.cancelled()


async def test_many_edits_cause_one_delayed_wakeup() -> None:
    calls: asyncio.Queue[None] = asyncio.Queue()
    soon = Debouncer(0, lambda: calls.put_nowait(None))
    for _ in range(2):
        soon.trigger()
        soon.trigger()
        assert calls.empty()
        await asyncio.wait_for(calls.get(), patient(10))
        assert calls.empty()


async def test_a_shorter_delay_brings_the_action_forward_and_a_longer_one_does_not_postpone_it() -> None:
    called = asyncio.Event()
    debouncer = Debouncer(600, called.set)
    for delay in (None, 0, None):
        debouncer.trigger(delay)
    assert await wait_for_event(called, patient(10)) and not debouncer.pending


async def test_a_pause_holds_back_the_action_until_it_is_flushed() -> None:
    called = asyncio.Event()
    debouncer = Debouncer(0, called.set)
    debouncer.flush()
    debouncer.pause(600)
    debouncer.trigger()
    assert not await wait_for_event(called, 0.01)
    debouncer.flush()
    assert called.is_set()


async def test_a_coroutine_runs_once_after_the_pause_and_the_delay() -> None:
    debouncer, clock = Debouncer(0.02), asyncio.get_running_loop().time
    debouncer.trigger()
    debouncer.trigger()
    started = clock()
    debouncer.pause(0.03)
    assert await debouncer.wait(0) and clock() - started >= 0.045
    assert not await debouncer.wait(0)
