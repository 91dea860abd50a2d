"""One answer for those who ask together, and never one from before they asked."""

import asyncio
import time
from itertools import count

import pytest

from agent.view.single_flight import BYTES_PER_YIELD, SingleFlight, join_json_array

pytestmark = pytest.mark.anyio


class Maker:
    """Numbers its answers."""

    made = 0

    async def __call__(self) -> bytes:
        self.made += 1
        return b"%d" % self.made


async def test_those_of_one_moment_share_and_who_comes_later_does_not() -> None:
    shared, make = SingleFlight(lambda: 0.0), Maker()
    first, *others = (asyncio.create_task(shared.get(make)) for _ in range(9))
    assert await first == b"1"
    assert await asyncio.gather(*others, shared.get(make)) == [b"1"] * 8 + [b"2"]


async def test_they_are_served_at_a_pace_and_not_with_what_has_grown_old(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.view.single_flight.BYTES_PER_SECOND", 50)
    shared, make, began = SingleFlight(count().__next__), Maker(), time.monotonic()
    assert list(await asyncio.gather(shared.get(make), shared.get(make))) == [b"1", b"2"]
    assert time.monotonic() - began > 0.015


async def test_one_who_gives_up_holds_nobody_up_and_who_is_alone_does_not_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.view.single_flight.BYTES_PER_SECOND", 0.001)
    shared, make = SingleFlight(), Maker()
    first, second = (asyncio.create_task(shared.get(make)) for _ in range(2))
    await asyncio.sleep(0)
    first.cancel()
    async with asyncio.timeout(10):
        assert (await second, await shared.get(make)) == (b"1", b"2")


async def test_who_asks_while_an_answer_is_made_gets_the_next() -> None:
    shared, make, late = SingleFlight(lambda: 0.0), Maker(), []

    async def slowly() -> bytes:
        late.append(asyncio.create_task(shared.get(make)))
        await asyncio.sleep(0)
        return await make()

    assert (await shared.get(slowly), await late[0]) == (b"1", b"2")


async def test_others_have_their_turn_while_a_large_answer_is_joined() -> None:
    items, turns = [b"1" * BYTES_PER_YIELD] * 5, 0
    joining = asyncio.create_task(join_json_array(b"[", items, b"]"))
    while not joining.done():
        turns += 1
        await asyncio.sleep(0)
    assert turns >= 5 and joining.result() == b"[" + b",".join(items) + b"]"
