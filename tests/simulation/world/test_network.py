"""Cuts, queues and delays of the simulated network."""

from random import Random

from gossip.wire import sockets
from scripts.simulation.world import network
from scripts.simulation.world.network import Partition, PartitionShape, SimulatedLink, SimulatedNetwork

SIDE, OTHER = frozenset({"a"}), frozenset({"b"})


def test_each_partition_shape_drops_messages_and_severs_connections() -> None:
    both, one_way, port = (Partition(shape, SIDE, OTHER) for shape in (PartitionShape.BOTH, PartitionShape.ONE_WAY, PartitionShape.PORT))
    assert both.drops("a", "b") and both.drops("b", "a") and both.severs("b", "a")
    assert one_way.drops("a", "b") and not one_way.drops("b", "a")
    assert one_way.severs("a", "b") and one_way.severs("b", "a"), "a connection needs both directions"
    assert not port.drops("a", "b") and port.severs("a", "b") and not port.severs("b", "a")
    assert not both.drops("a", "c") and Partition(PartitionShape.BOTH, SIDE).drops("c", "a"), "the other side defaults to all other nodes"


def test_messages_arrive_in_order_unless_they_are_to_be_shuffled() -> None:
    net, link = SimulatedNetwork(Random(1)), SimulatedLink("key")
    times = [time for now in range(200) for time in net.arrivals(now, link)]
    assert times == sorted(times) and len(times) == 200
    net.reorder_ms = 50
    shuffled = [time for now in range(200) for time in net.arrivals(now, link)]
    assert shuffled != sorted(shuffled)


def test_loss_repetition_and_full_queues() -> None:
    net, link = SimulatedNetwork(Random(1), loss=0.2, duplicate=0.1), SimulatedLink("key")
    counts = [len(net.arrivals(0, link)) for _ in range(2_000)]
    assert 300 < counts.count(0) < 500 and 100 < counts.count(2) < 220
    link.in_flight = net.capacity
    assert not net.accepts(link)
    link.reset()
    assert net.accepts(link) and link.generation == 1


def test_calm_clears_all_message_faults() -> None:
    net = SimulatedNetwork(Random(1), loss=1.0, duplicate=1.0, refuse=1.0, garbage=1.0, reorder_ms=9, capacity=1)
    net.clear_faults()
    assert net.accepts(SimulatedLink("key")) and len(net.arrivals(0, SimulatedLink("key"))) == 1 and not net.garbage


def test_the_dead_connection_timeout_matches_the_product() -> None:
    assert network.TCP_TIMEOUT_MS == sockets.TCP_USER_TIMEOUT_MS
