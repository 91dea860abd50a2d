"""Batching and ordering of change notifications."""

import asyncio

import pytest

from agent.base.change_dispatcher import ChangeDispatcher
from gossip.events import Publish
from scripts.cluster.patience import patient

pytestmark = pytest.mark.anyio


def keys(*names, **more):
    return Publish(frozenset(names), **more)


def dispatcher(immediate, deferred, in_conflict):
    result = ChangeDispatcher(in_conflict, "me")
    result.immediate.append(immediate)
    result.deferred.append(deferred)
    return result


async def test_lun_changes_reach_immediate_subscribers_directly_and_deferred_ones_in_a_batch():
    first, later = [], asyncio.Queue()
    changes = dispatcher(first.append, later.put_nowait, lambda _: False)
    changes.publish(keys("wwid/a", settled=True))
    changes.publish(keys("wwid/b"))
    assert len(first) == 2 and later.empty()
    assert await asyncio.wait_for(later.get(), patient(30)) == keys("wwid/a", "wwid/b", settled=True)
    changes.flush()
    assert later.empty()


@pytest.mark.parametrize(
    "other",
    [keys(), keys(settled=True), keys("storage/s", "wwid/b"), keys("member/n2"), keys("wwid/both"), keys("wwid/b", health={"n2"})],
)
async def test_other_changes_are_delivered_immediately_and_in_order(other):
    later = []
    changes = dispatcher(lambda _: None, later.append, "wwid/both".__eq__)
    changes.publish(keys("wwid/a"))
    changes.publish(other)
    assert later == [keys("wwid/a"), other]


async def test_health_changes_are_batched_only_in_quick_succession(monkeypatch):
    monkeypatch.setattr("agent.base.change_dispatcher.HEALTH_BATCH_SECONDS", 600)
    later = asyncio.Queue()
    changes = dispatcher(lambda _: None, later.put_nowait, lambda _: False)
    for name in ("n1", "n2", "n3"):
        changes.publish(keys(health={name}))
    assert later.get_nowait() == keys(health={"n1"}) and later.empty()
    changes.publish(keys("wwid/a"))
    assert await asyncio.wait_for(later.get(), patient(30)) == keys("wwid/a", health={"n2", "n3"}), (
        "an edit does not wait for the rest's end"
    )
    changes.publish(keys(health={"me"}))
    assert later.get_nowait() == keys(health={"me"})
