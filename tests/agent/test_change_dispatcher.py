import asyncio

import pytest

from agent.change_dispatcher import ChangeDispatcher
from gossip.events import Publish

pytestmark = pytest.mark.anyio


def keys(*names, **more):
    return Publish(frozenset(names), **more)


def dispatcher(immediate, deferred, in_conflict):
    result = ChangeDispatcher(in_conflict, "me")
    result.immediate.append(immediate)
    result.deferred.append(deferred)
    return result


async def test_changed_luns_reach_the_picture_at_once_and_followers_together():
    first, later = [], asyncio.Queue()
    news = dispatcher(first.append, later.put_nowait, lambda _: False)
    news.publish(keys("wwid/a", settled=True))
    news.publish(keys("wwid/b"))
    assert len(first) == 2 and later.empty()
    assert await asyncio.wait_for(later.get(), 30) == keys("wwid/a", "wwid/b", settled=True)
    news.flush()
    assert later.empty()


@pytest.mark.parametrize(
    "other",
    [keys(), keys(settled=True), keys("storage/s", "wwid/b"), keys("member/n2"), keys("wwid/both"), keys("wwid/b", health={"n2"})],
)
async def test_other_news_neither_waits_nor_overtakes(other):
    later = []
    news = dispatcher(lambda _: None, later.append, "wwid/both".__eq__)
    news.publish(keys("wwid/a"))
    news.publish(other)
    assert later == [keys("wwid/a"), other]


async def test_health_is_told_at_once_unless_it_follows_hard_upon_other_health(monkeypatch):
    monkeypatch.setattr("agent.change_dispatcher.HEALTH_BATCH_SECONDS", 600)
    later = asyncio.Queue()
    news = dispatcher(lambda _: None, later.put_nowait, lambda _: False)
    for name in ("n1", "n2", "n3"):
        news.publish(keys(health={name}))
    assert later.get_nowait() == keys(health={"n1"}) and later.empty()
    news.publish(keys("wwid/a"))
    assert await asyncio.wait_for(later.get(), 30) == keys("wwid/a", health={"n2", "n3"}), "an edit does not wait for the rest's end"
    news.publish(keys(health={"me"}))
    assert later.get_nowait() == keys(health={"me"})
