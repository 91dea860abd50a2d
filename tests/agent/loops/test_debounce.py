"""Waiting for an event with a bound."""

import asyncio

import pytest

from agent.loops.debounce import Debouncer, wait_for_event

pytestmark = pytest.mark.anyio


async def test_it_says_whether_the_event_came() -> None:
    event = asyncio.Event()
    assert await wait_for_event(event, 0) is False
    asyncio.get_running_loop().call_soon(event.set)
    assert await wait_for_event(event, 10) is True
    assert await wait_for_event(event, 0) is True, "it stays set"


async def test_a_cancellation_that_comes_with_the_event_is_heard() -> None:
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
        done, _ = await asyncio.wait([task], timeout=2)
        assert done and task.cancelled()


async def test_many_edits_wake_once_and_not_at_once() -> None:
    calls: asyncio.Queue[None] = asyncio.Queue()
    soon = Debouncer(lambda: calls.put_nowait(None), 0)
    for _ in range(2):
        soon.trigger()
        soon.trigger()
        assert calls.empty()
        await asyncio.wait_for(calls.get(), 10)
        assert calls.empty()
