"""The pull barrier, which uses pings to select the next peer to ask for health."""

from collections.abc import Callable
from typing import Any

import pytest

from gossip.health_streams import ALL_NODES
from gossip.sync.pull_barrier import DeferredRequest, PullBarrier
from gossip.wire.messages import Ping

Make = Callable[..., Any]


class BarrierDriver:
    """A pull barrier whose pings the test answers explicitly."""

    def __init__(self, parts: Any) -> None:
        self.barrier = PullBarrier(parts.state)
        self.barrier.health_changing = True
        self._parts = parts

    def wait(self, name: str) -> int:
        """Defer a request to this peer and return the nonce of the resulting ping."""
        self.barrier.defer(self._key(name), False, ALL_NODES)
        return self.ping(name)

    def ping(self, name: str) -> int:
        """Return the nonce of the only ping just sent, which must be for this peer."""
        ((names, ping),) = self._parts.sent(Ping)
        assert names == (name,)
        return int(ping.nonce)

    def pong(self, name: str, nonce: int) -> DeferredRequest | None:
        return self.barrier.on_pong(self._key(name), nonce)

    def ask(self, name: str) -> int:
        """Defer a request, answer its ping and send it. Return the nonce of the ping that follows the digest."""
        assert self.pong(name, self.wait(name))
        self.barrier.mark_sent(self._key(name))
        return self.ping(name)

    def forget(self, name: str) -> None:
        self.barrier.forget(self._key(name))

    def _key(self, name: str) -> str:
        return str(self._parts.mesh.by_name[name].key)


@pytest.fixture
def pinged(parts: Make) -> BarrierDriver:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    return BarrierDriver(p)


def test_the_first_to_answer_is_asked_and_the_others_are_not(pinged: BarrierDriver) -> None:
    first, second = pinged.wait("n2"), pinged.wait("n3")
    assert pinged.pong("n3", second) == DeferredRequest(second, False, ALL_NODES)
    assert not pinged.barrier.health_changing
    assert pinged.pong("n2", first) is None


def test_only_pings_sent_after_the_request_was_deferred_count(pinged: BarrierDriver) -> None:
    first = pinged.wait("n2")
    later = pinged.wait("n2")
    assert pinged.pong("n2", first - 1) is None
    assert pinged.pong("n3", later) is None
    assert pinged.pong("n2", first)
    first = pinged.wait("n2")
    assert pinged.pong("n2", first + 5)


def test_while_an_answer_is_on_its_way_another_peer_has_to_answer_twice(pinged: BarrierDriver) -> None:
    pinged.ask("n2")
    assert pinged.pong("n3", pinged.wait("n3")) is None
    assert pinged.pong("n3", pinged.ping("n3"))


def test_once_the_answer_was_read_the_next_is_asked_at_its_first_pong(pinged: BarrierDriver) -> None:
    behind = pinged.ask("n2")
    waits = pinged.wait("n3")
    assert pinged.pong("n2", behind) is None
    assert pinged.pong("n3", waits)


def test_a_peer_that_went_away_is_not_waited_for(pinged: BarrierDriver) -> None:
    pinged.ask("n2")
    pinged.forget("n2")
    waits = pinged.wait("n3")
    assert pinged.pong("n3", waits)
    waits = pinged.wait("n2")
    pinged.forget("n2")
    assert pinged.pong("n2", waits) is None
