"""Request coalescing: concurrent callers share one response, which is never older than their request."""

import asyncio
import time
from itertools import count

import pytest

from agent.cluster.view.single_flight import BYTES_PER_YIELD, SingleFlight, join_json_array
from scripts.cluster.patience import patient

pytestmark = pytest.mark.anyio


class CountingBuilder:
    """A response builder that returns the number of its call."""

    calls = 0

    async def __call__(self) -> bytes:
        self.calls += 1
        return b"%d" % self.calls


async def test_concurrent_callers_share_a_response_and_later_ones_do_not() -> None:
    shared, make = SingleFlight(lambda: 0.0), CountingBuilder()
    first, *others = (asyncio.create_task(shared.get(make)) for _ in range(9))
    assert await first == b"1"
    assert await asyncio.gather(*others, shared.get(make)) == [b"1"] * 8 + [b"2"]


async def test_callers_are_paced_and_do_not_get_an_outdated_response(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.cluster.view.single_flight.BYTES_PER_SECOND", 50)
    shared, make, began = SingleFlight(count().__next__), CountingBuilder(), time.monotonic()
    assert list(await asyncio.gather(shared.get(make), shared.get(make))) == [b"1", b"2"]
    assert time.monotonic() - began > 0.015


async def test_a_cancelled_caller_blocks_no_other_and_a_single_caller_does_not_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.cluster.view.single_flight.BYTES_PER_SECOND", 0.001)
    shared, make = SingleFlight(), CountingBuilder()
    first, second = (asyncio.create_task(shared.get(make)) for _ in range(2))
    await asyncio.sleep(0)
    first.cancel()
    async with asyncio.timeout(patient(10)):
        assert (await second, await shared.get(make)) == (b"1", b"2")


async def test_a_caller_that_arrives_during_a_build_gets_the_next_response() -> None:
    shared, make, late = SingleFlight(lambda: 0.0), CountingBuilder(), []

    async def slowly() -> bytes:
        late.append(asyncio.create_task(shared.get(make)))
        await asyncio.sleep(0)
        return await make()

    assert (await shared.get(slowly), await late[0]) == (b"1", b"2")


async def test_other_tasks_run_while_a_large_response_is_joined() -> None:
    items, turns = [b"1" * BYTES_PER_YIELD] * 5, 0
    joining = asyncio.create_task(join_json_array(b"[", items, b"]"))
    while not joining.done():
        turns += 1
        await asyncio.sleep(0)
    assert turns >= 5 and joining.result() == b"[" + b",".join(items) + b"]"
