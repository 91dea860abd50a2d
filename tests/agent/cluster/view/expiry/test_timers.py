"""Expiry timers, which run for their full duration on every node despite clock skew and restarts."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from agent.cluster.view.expiry import timers
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, maintenance_value
from agent.cluster.view.expiry.timers import TIMER_RECORD_KIND, ClockReading, ExpiryTimers
from gossip.engine import Engine
from gossip.events import Publish
from scripts.memory_records import MemoryRecords
from tests.support.waiting import until

pytestmark = pytest.mark.anyio
KEY = MAINTENANCE_PREFIX + "n1"
DAY = 86_400


class Host:
    """A node with clocks that the test controls, and records that survive a restart of its agent."""

    def __init__(self, node: Any) -> None:
        self.node = node
        self.boot, self.steady, self.wall = "first", 500.0, 1_700_000_000.0
        self.records = MemoryRecords()

    @asynccontextmanager
    async def agent(self) -> AsyncIterator[None]:
        self.node.view.expiry_timers = ExpiryTimers(self.node.engine, lambda: ClockReading(self.boot, self.steady, self.wall))
        async with self.node.view.expiry_timers.persisted(self.records):
            yield

    def advance(self, seconds: float) -> None:
        self.steady += seconds
        self.wall += seconds

    async def write(self, ahead: float) -> None:
        """Write 100 seconds of maintenance, as an author whose clock is `ahead` seconds fast."""
        self.value = maintenance_value("", self.wall + ahead, self.wall + ahead + 100)
        await self.node.writer.record({KEY: self.value})

    @property
    def left(self) -> float:
        return float(self.node.view.expiry_timers.local_period(KEY, self.value).expires - self.wall)


@pytest.fixture
async def host(memory_cluster: Any) -> Host:
    return Host(memory_cluster("n1")["n1"])


@pytest.mark.parametrize("ahead", [-DAY, 0, DAY])
@pytest.mark.parametrize("step", [-DAY, 0, DAY])
async def test_no_clock_and_no_restart_changes_the_length(host: Host, ahead: int, step: int) -> None:
    async with host.agent():
        await host.write(ahead)
        host.advance(30)
        host.wall += step
        assert host.left == 70
    host.advance(30)
    host.wall += step
    async with host.agent():
        assert host.left == 40


@pytest.mark.parametrize(("ran", "off", "left"), [(30, 50, 20), (30, -DAY, 70), (101, -DAY, -1)])
async def test_downtime_counts_and_a_timer_never_gains_time(host: Host, ran: int, off: int, left: int) -> None:
    async with host.agent():
        await host.write(DAY)
        host.advance(ran)
    host.boot, host.steady, host.wall = "second", 5.0, host.wall + off
    async with host.agent():
        assert host.left == left


@pytest.mark.parametrize(("ahead", "left"), [(-DAY, 100 - DAY), (-30, 70), (DAY, 100)])
@pytest.mark.parametrize("notes", [{}, {"time": b"\xc1", KEY: b"?"}])
async def test_a_value_without_a_stored_timer_does_not_restart(host: Host, ahead: int, left: int, notes: dict[str, bytes]) -> None:
    await host.write(ahead)
    await host.records.change(TIMER_RECORD_KIND, notes)
    async with host.agent():
        assert host.left == left


async def test_a_value_that_a_new_node_receives_does_not_restart(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    member = Engine.member
    monkeypatch.setattr(Engine, "member", None)
    async with host.agent():
        monkeypatch.setattr(Engine, "member", member)
        await host.write(-DAY)
        assert host.left < 0
        host.node.view.on_change(Publish(settled=True))
        await host.write(-2 * DAY)
        assert host.left == 100


async def test_only_a_new_value_restarts_a_timer_and_timers_are_deleted_with_their_key(host: Host) -> None:
    async with host.agent():
        await host.write(0)
        host.advance(30)
        await host.node.writer.record({KEY: host.value})
        assert host.left == 70
        await host.write(0)
        assert host.left == 100
    async with host.agent():
        await host.node.writer.record({KEY: None})
    assert KEY not in await host.records.load(TIMER_RECORD_KIND)


async def test_a_timer_is_stored_before_any_stop(host: Host) -> None:
    async with host.agent():
        await host.write(0)
        await until("it is stored", lambda: KEY in host.records._records.get(timers.TIMER_RECORD_KIND, {}))
