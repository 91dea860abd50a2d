"""The requests for a new poll: their scans and answers, beside a second client and with older nodes."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import msgspec
import pytest

from agent.host.health.poll_requests import PollRequests
from apply.cells.link_ages import LINK_AGES_CELL, LinkAges, Purpose
from scripts.golden.host.link_ages import STOP_REQUEST
from store.health.cells import Cell

pytestmark = pytest.mark.anyio

FULL, TRIAL, STOP = Purpose.FULL, Purpose.TRIAL, Purpose.STOP


class Peer:
    """A node that serves the requests of n1. Each scan waits until the test ends it."""

    def __init__(self) -> None:
        self.asker, self.requests = PollRequests(), PollRequests()
        self.scans: dict[Purpose, asyncio.Future[None]] = {}

    async def scan(self, purpose: Purpose) -> None:
        self.scans[purpose] = asyncio.Future()
        await self.scans[purpose]

    async def ask(self, *purposes: Purpose) -> int:
        for purpose in purposes:
            self.asker.new(purpose)
        report = Cell(*LINK_AGES_CELL, "healthy", (), self.asker.added_to(LinkAges()).to_plain())
        ages = msgspec.msgpack.decode(msgspec.msgpack.encode(report), type=Cell).read(LinkAges)
        self.requests.receive("n1", ages, ["n1"])
        await run_tasks()
        return self.asker.last

    async def end(self, purpose: Purpose, error: Exception | None = None) -> None:
        scan = self.scans.pop(purpose)
        scan.set_exception(error) if error else scan.set_result(None)
        await run_tasks()

    def answer(self, purpose: Purpose) -> int:
        return LinkAges(answered=self.requests.open("n2")).answer_to("n1", purpose)


async def run_tasks() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


@contextlib.asynccontextmanager
async def serving() -> AsyncIterator[Peer]:
    peer = Peer()
    async with asyncio.TaskGroup() as group:
        task = group.create_task(peer.requests.serve([peer.scan], lambda: None))
        yield peer
        task.cancel()


@pytest.mark.parametrize("purpose", Purpose)
async def test_a_request_is_answered_only_after_a_successful_scan_that_began_after_it(purpose: Purpose) -> None:
    async with serving() as peer:
        await peer.ask(purpose)
        await peer.end(purpose, OSError())
        second = await peer.ask(purpose)
        assert peer.answer(purpose) == 0
        await peer.ask(purpose)
        await peer.end(purpose)
        assert peer.answer(purpose) == second


async def test_a_trial_gets_a_short_scan_unless_it_hides_a_full_request() -> None:
    async with serving() as peer:
        for purposes, scan in [([TRIAL], TRIAL), ([FULL], FULL), ([TRIAL], TRIAL), ([FULL, TRIAL], FULL), ([TRIAL], TRIAL)]:
            await peer.ask(*purposes)
            assert list(peer.scans) == [scan]
            await peer.end(scan)


@pytest.mark.parametrize("other", [FULL, TRIAL])
@pytest.mark.parametrize("stop_ends_first", [True, False])
async def test_a_stop_and_a_second_client_neither_delay_nor_answer_each_other(other: Purpose, stop_ends_first: bool) -> None:
    first, second = (STOP, other) if stop_ends_first else (other, STOP)
    async with serving() as peer:
        later = await peer.ask(second, first)
        await peer.end(first)
        assert (peer.answer(first), peer.answer(second)) == (later, 0)
        await peer.end(second)
        assert peer.answer(second) == later - 1 and not peer.scans


def test_the_golden_request_of_a_stop_is_read() -> None:
    file = Path(__file__).parents[3] / "data/golden/stop_requests-1/ages.cell"
    assert msgspec.msgpack.decode(file.read_bytes(), type=Cell).read(LinkAges) == STOP_REQUEST
