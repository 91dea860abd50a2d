"""Who is asked for health next, ping by ping."""

from collections.abc import Callable
from typing import Any

import pytest

from gossip.health_streams import ALL_NODES
from gossip.sync.pull_barrier import DeferredRequest, PullBarrier
from gossip.wire.messages import Ping

Make = Callable[..., Any]


class Pinged:
    """Turns whose pings are answered when the test wants."""

    def __init__(self, parts: Any) -> None:
        self.barrier = PullBarrier(parts.state)
        self.barrier.health_changing = True
        self._parts = parts

    def wait(self, name: str) -> int:
        """A question to this peer is put off; returns the ping that went out for it."""
        self.barrier.defer(self._key(name), False, ALL_NODES)
        return self.ping(name)

    def ping(self, name: str) -> int:
        """The one ping that was just sent, which is for this peer."""
        ((names, ping),) = self._parts.sent(Ping)
        assert names == (name,)
        return int(ping.nonce)

    def pong(self, name: str, nonce: int) -> DeferredRequest | None:
        return self.barrier.on_pong(self._key(name), nonce)

    def ask(self, name: str) -> int:
        """The peer waits, answers, and is asked; returns the ping behind the digest."""
        assert self.pong(name, self.wait(name))
        self.barrier.mark_sent(self._key(name))
        return self.ping(name)

    def forget(self, name: str) -> None:
        self.barrier.forget(self._key(name))

    def _key(self, name: str) -> str:
        return str(self._parts.mesh.by_name[name].key)


@pytest.fixture
def pinged(parts: Make) -> Pinged:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    return Pinged(p)


def test_the_first_to_answer_is_asked_and_the_others_are_not(pinged: Pinged) -> None:
    first, second = pinged.wait("n2"), pinged.wait("n3")
    assert pinged.pong("n3", second) == DeferredRequest(second, False, ALL_NODES)
    assert not pinged.barrier.health_changing
    assert pinged.pong("n2", first) is None


def test_only_a_ping_since_the_question_came_up_counts_and_a_later_one_does_too(pinged: Pinged) -> None:
    first = pinged.wait("n2")
    later = pinged.wait("n2")
    assert pinged.pong("n2", first - 1) is None
    assert pinged.pong("n3", later) is None
    assert pinged.pong("n2", first)
    first = pinged.wait("n2")
    assert pinged.pong("n2", first + 5)


def test_while_an_answer_is_on_its_way_another_peer_has_to_answer_twice(pinged: Pinged) -> None:
    pinged.ask("n2")
    assert pinged.pong("n3", pinged.wait("n3")) is None
    assert pinged.pong("n3", pinged.ping("n3"))


def test_once_the_answer_was_read_the_next_is_asked_at_its_first_pong(pinged: Pinged) -> None:
    behind = pinged.ask("n2")
    waits = pinged.wait("n3")
    assert pinged.pong("n2", behind) is None
    assert pinged.pong("n3", waits)


def test_a_peer_that_went_away_is_not_waited_for(pinged: Pinged) -> None:
    pinged.ask("n2")
    pinged.forget("n2")
    waits = pinged.wait("n3")
    assert pinged.pong("n3", waits)
    waits = pinged.wait("n2")
    pinged.forget("n2")
    assert pinged.pong("n2", waits) is None
