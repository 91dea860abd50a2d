"""Measurements in simulated time: the propagation latency of an edit, and the traffic of an idle cluster.

A transaction takes 1 to 3 ms here (the flush of an SSD), and a link takes 1 to 5 ms one way. An edit has reached a node when that
node has committed it.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from scripts.simulation.world.machine import Machine
from scripts.simulation.world.world import World
from store.health.matrix import Freshness
from store.replica.clocks import Dot


@dataclass(frozen=True, slots=True)
class PropagationLatency:
    """Statistics of the time from a user's write until the last node has committed it."""

    nodes: int
    edits: int
    p50_ms: int
    p99_ms: int
    max_ms: int


@dataclass(frozen=True, slots=True)
class Traffic:
    """The average outgoing traffic per node while nothing changes, in bytes per second."""

    nodes: int
    seconds: int
    bytes_per_second: float


def connected_world(nodes: int, *, seed: int = 1, within_ms: int = 120_000) -> World:
    """Start a world and run it until every node sees every other node as fresh."""
    world = World(seed, nodes)
    world.commit_ms = (1, 3)
    for machine in world.machines.values():
        world.start(machine)
    world.until(lambda: _all_fresh(world), within_ms, "every node sees every other one", step_ms=1_000)
    return world


def _all_fresh(world: World) -> bool:
    machines = list(world.machines.values())
    return all(
        a.running.freshness(b.name, a.now(world.now)) is Freshness.FRESH
        for a in (machines if len(machines) <= 64 else machines[:: len(machines) // 16])
        for b in machines
        if a is not b
    )


def measure_propagation(
    nodes: int, *, edits: int = 100, loss: float = 0.0, seed: int = 1, world: World | None = None
) -> PropagationLatency:
    """Write edits on random nodes, one at a time, and measure how long each takes to reach the last node."""
    world = world or connected_world(nodes, seed=seed)
    world.net.loss = loss
    machines = list(world.machines.values())
    missing: dict[Dot, int] = {}

    def on_durable(_: Machine, dot: Dot) -> None:
        missing[dot] = missing.get(dot, len(machines)) - 1

    world.on_durable = on_durable
    times = []
    for number in range(edits):
        machine = world.random.choice(machines)
        started = world.now
        request = world.edit(machine, {f"wwid/36005076801810523800000000000{number % 64:04x}": {"alias": f"lun-{number}"}})
        while request not in machine.accepted or missing[machine.accepted[request]]:
            if world.now - started > 60_000:
                raise RuntimeError(f"after 60 s {len(machines)} nodes are still missing an edit")
            world.run(1)
        times.append(world.now - started)
        world.run(world.random.randint(20, 200))
    world.on_durable = None
    world.net.loss = 0.0
    return PropagationLatency(nodes, edits, _quantile(times, 0.5), _quantile(times, 0.99), max(times))


def _quantile(values: Sequence[int], fraction: float) -> int:
    """Return the smallest value that at least this fraction of the values do not exceed."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, max(0, -int(-fraction * len(ordered) // 1) - 1))]


def idle_traffic(nodes: int, *, seconds: int = 30, seed: int = 1, world: World | None = None) -> Traffic:
    """Run an idle cluster and measure the bytes that each node sends, including headers."""
    world = world or connected_world(nodes, seed=seed)
    world.run(10_000)
    before = world.bytes_sent
    world.run(seconds * 1_000)
    return Traffic(nodes, seconds, (world.bytes_sent - before) / nodes / seconds)
