"""The in-process transport: the transport contract, and reproducible partitions and reordering."""

import asyncio
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.wire.transport import MessageReceived, PeerDown, PeerUp, Transport, TransportEvent
from scripts.cluster.patience import patient
from scripts.simulation.memory_transport import LANE_CAPACITY, MemoryNetwork, MemoryTransport
from store.errors import UnavailableError
from store.limits import limit


class Endpoint:
    """One transport and the events that it received."""

    def __init__(self, network: MemoryNetwork, name: str, allowed: set[str]) -> None:
        self.events: list[TransportEvent] = []
        self.transport = MemoryTransport(network, name, f"mem://{name}", lambda key: key in allowed, self.events.append)

    @property
    def bodies(self) -> list[bytes]:
        return [event.body for event in self.events if isinstance(event, MessageReceived)]

    def links(self) -> list[TransportEvent]:
        return [event for event in self.events if not isinstance(event, MessageReceived)]


def mesh(network: MemoryNetwork, names: str = "ab") -> list[Endpoint]:
    """Return fully connected endpoints."""
    ends = [Endpoint(network, name, set(names)) for name in names]
    for end in ends:
        for other in ends:
            if other is not end:
                end.transport.add_peer(other.transport.key, other.transport.endpoint)
    network.run()
    return ends


def test_the_transport_delivers_bytes_with_the_senders_key() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)
    port: Transport = a.transport
    assert port.send("b", (b"header", b"body"))
    assert b.bodies == []
    assert network.in_flight == 1
    network.run()
    assert b.events == [PeerUp("a"), MessageReceived("a", b"header", b"body")]


def test_send_returns_false_while_down_and_queues_nothing() -> None:
    network = MemoryNetwork()
    a = Endpoint(network, "a", {"b"})
    assert not a.transport.send("b", (b"", b""))
    a.transport.add_peer("b", "mem://b")
    assert not a.transport.send("b", (b"", b""))
    b = Endpoint(network, "b", {"a"})
    network.run()
    assert a.events == [PeerUp("b")]
    assert a.transport.send("b", (b"", b"x"))
    network.run()
    assert b.bodies == [b"x"]


def test_the_buffer_is_bounded_and_frees_up() -> None:
    network = MemoryNetwork()
    a, _b = mesh(network)
    sent = [a.transport.send("b", (b"", b"x")) for _ in range(LANE_CAPACITY + 1)]
    assert sent == [True] * LANE_CAPACITY + [False]
    network.step()
    assert a.transport.send("b", (b"", b"x"))


def test_an_oversized_frame_is_an_error_of_the_sender() -> None:
    network = MemoryNetwork()
    a, _b = mesh(network)
    with pytest.raises(ValueError, match="frame"):
        a.transport.send("b", (b"", bytes(limit("frame_bytes") + 1)))


def test_a_cut_takes_both_links_down_and_loses_messages_in_flight() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)
    assert a.transport.send("b", (b"", b"lost"))
    network.cut("a", "b")
    assert not a.transport.send("b", (b"", b"no"))
    network.run()
    assert (a.events[-1], b.events[-1], b.bodies) == (PeerDown("b"), PeerDown("a"), [])
    network.retry()
    network.run()
    assert a.events[-1] == PeerDown("b")
    network.heal("a", "b")
    network.run()
    assert (a.events[-1], b.events[-1]) == (PeerUp("b"), PeerUp("a"))


def test_a_one_way_cut_leaves_the_other_way() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)
    network.cut_one_way("a", "b")
    assert not a.transport.send("b", (b"", b""))
    assert b.transport.send("a", (b"", b"still"))
    network.run()
    assert a.bodies == [b"still"]
    network.heal_all()
    network.run()
    assert a.events[-1] == PeerUp("b")


def test_an_unknown_key_is_refused_until_it_is_allowed() -> None:
    network = MemoryNetwork()
    allowed: set[str] = set()
    a, b = Endpoint(network, "a", {"b"}), Endpoint(network, "b", allowed)
    a.transport.add_peer("b", b.transport.endpoint)
    network.run()
    assert a.events == []
    allowed.add("a")
    network.retry()
    network.run()
    assert a.events == [PeerUp("b")]


def test_membership_is_checked_for_each_message_and_removed_peers_are_ignored() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)
    assert a.transport.send("b", (b"", b"late"))
    b.transport.remove_peer("a")
    network.run()
    assert b.bodies == []
    b.transport.add_peer("a", a.transport.endpoint)
    assert a.transport.send("b", (b"", b"again"))
    network.run()
    assert b.bodies == [b"again"]


def test_a_closed_endpoint_disconnects_and_its_successor_connects() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)
    b.transport.close()
    b.transport.close()
    network.run()
    assert a.events[-1] == PeerDown("b")
    Endpoint(network, "b", {"a"})
    network.run()
    assert a.events[-1] == PeerUp("b")


def test_an_endpoint_is_used_once() -> None:
    network = MemoryNetwork()
    mesh(network)
    with pytest.raises(UnavailableError) as caught:
        MemoryTransport(network, "c", "mem://a", lambda _key: True, [].append)
    assert caught.value.code == "address-in-use"


def test_a_remade_or_moved_link_goes_down_and_up() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)
    a.transport.reconnect("b")
    network.run()
    assert a.links() == [PeerUp("b"), PeerDown("b"), PeerUp("b")]
    a.transport.add_peer("b", "mem://elsewhere")
    network.run()
    assert a.links()[3:] == [PeerDown("b")]
    a.transport.add_peer("b", b.transport.endpoint)
    network.run()
    assert a.links()[4:] == [PeerUp("b")]
    a.transport.add_peer("b", b.transport.endpoint)
    a.transport.reconnect("nobody")
    network.run()
    assert len(a.links()) == 5


@given(seed=st.none() | st.integers(0, 2**32), sends=st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from("abc")), max_size=60))
def test_messages_between_a_pair_arrive_once_and_in_order(seed: int | None, sends: list[tuple[str, str]]) -> None:
    def play() -> list[list[TransportEvent]]:
        network = MemoryNetwork(seed)
        ends = {end.transport.key: end for end in mesh(network, "abc")}
        expected: Counter[tuple[str, str]] = Counter()
        for number, (source, target) in enumerate(sends):
            if source != target and ends[source].transport.send(target, (b"", number.to_bytes(2, "big"))):
                expected[source, target] += 1
        network.run()
        for (source, target), count in expected.items():
            got = [event.body for event in ends[target].events if isinstance(event, MessageReceived) and event.key == source]
            assert len(got) == count
            assert got == sorted(got)
        return [end.events for end in ends.values()]

    assert play() == play()


def test_a_seed_reorders_across_pairs() -> None:
    def arrivals(seed: int | None) -> list[str]:
        network = MemoryNetwork(seed)
        a, b, c = mesh(network, "abc")
        for _ in range(8):
            a.transport.send("c", (b"", b""))
            b.transport.send("c", (b"", b""))
        network.run()
        return [event.key for event in c.events if isinstance(event, MessageReceived)]

    assert arrivals(None) == ["a", "b"] * 8
    assert len({tuple(arrivals(seed)) for seed in range(5)}) > 1


def test_an_endless_message_loop_is_detected() -> None:
    network = MemoryNetwork()
    a, b = mesh(network)

    def answer(end: Endpoint, peer: str) -> None:
        def sink(_event: TransportEvent) -> None:
            end.transport.send(peer, (b"", b""))

        end.transport.sink = sink

    answer(a, "b")
    answer(b, "a")
    a.transport.send("b", (b"", b""))
    with pytest.raises(RuntimeError, match="not quiet"):
        network.run(500)


@pytest.mark.anyio
async def test_delivery_is_automatic_with_an_event_loop() -> None:
    network = MemoryNetwork(later=asyncio.get_running_loop().call_later)
    allowed: set[str] = set()
    arrived = asyncio.Event()
    a = Endpoint(network, "a", {"b"})
    b = MemoryTransport(network, "b", "mem://b", lambda key: key in allowed, lambda event: arrived.set())
    a.transport.add_peer("b", b.endpoint)
    allowed.add("a")
    async with asyncio.timeout(patient(5)):
        while PeerUp("b") not in a.events:
            await asyncio.sleep(0.005)
        assert a.transport.send("b", (b"", b"hello"))
        await arrived.wait()
    a.transport.close()
    b.close()
