"""The discrete-event scheduler, and the state that all parts of a world share: randomness, machines, network and observer.

The seed determines the whole run. There is a single event queue, ordered by time and then by insertion. The world, the network and
the disks each have their own random generator.
"""

import heapq
from collections import Counter
from collections.abc import Callable
from random import Random
from typing import Any

from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import SimulatedNetwork
from scripts.simulation.world.observer import Observer, Violation
from scripts.simulation.world.trace import RunTrace
from store.replica.clocks import Dot


class WorldState:
    """The shared state and the scheduler of a world. `trace` records every event, and `coverage` counts rare events."""

    def __init__(self, seed: int | str, trace: RunTrace | None = None) -> None:
        self.random = Random(f"{seed}/world")
        self.net = SimulatedNetwork(Random(f"{seed}/network"))
        self.disks = Random(f"{seed}/disks")
        self.trace = trace or RunTrace()
        self.observer = Observer()
        self.now = 0
        self.machines: dict[str, Machine] = {}
        self.by_key: dict[str, list[Machine]] = {}
        self.commit_ms = (1, 20)
        self.commit_failure = 0.0
        self.faults_ended = False
        """Whether all faults have ended."""
        self.coverage: Counter[str] = Counter()
        self.bytes_sent = 0
        self.sent: Counter[str] = Counter()
        self.on_durable: Callable[[Machine, Dot], None] | None = None
        """Called for each edit that becomes durable on a machine."""
        self._queue: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._sequence = 0

    def at(self, time: int, call: Callable[..., None], *args: Any) -> None:
        """Schedule a call at an absolute simulated time."""
        self._sequence += 1
        heapq.heappush(self._queue, (time, self._sequence, call, args))

    def later(self, ms: int, machine: Machine, call: Callable[..., None], *args: Any) -> None:
        """Schedule a call after `ms`. The call is dropped if the machine's process crashes or restarts first."""
        self.at(self.now + ms, self._call_if_same_incarnation, machine, machine.incarnation, call, args)

    @staticmethod
    def _call_if_same_incarnation(machine: Machine, incarnation: int, call: Callable[..., None], args: tuple[Any, ...]) -> None:
        if machine.incarnation == incarnation:
            call(*args)

    def run(self, ms: int) -> None:
        """Advance simulated time by `ms`, running the calls that become due."""
        end = self.now + ms
        queue, pop = self._queue, heapq.heappop
        while queue and queue[0][0] <= end:
            time, _, call, args = pop(queue)
            self.now = time
            call(*args)
        self.now = end

    def until(self, condition: Callable[[], object], within_ms: int, description: str, step_ms: int = 100) -> int:
        """Advance time until the condition holds, and return the milliseconds that it took. Raise `Violation` on timeout."""
        start = self.now
        while not condition():
            if self.now - start >= within_ms:
                raise Violation(2, "", f"{description}: not after {within_ms} ms", self.now)
            self.run(step_ms)
        return self.now - start

    @property
    def members(self) -> list[Machine]:
        """The machines that belong to the cluster, whether running or not, excluding clones."""
        return [m for m in self.machines.values() if not m.gone and not m.clone]

    @property
    def participants(self) -> list[Machine]:
        """The machines that must converge: the running members that have not been retired and have not left."""
        return [m for m in self.members if not m.retired and m.engine is not None]

    @property
    def up(self) -> list[Machine]:
        """The machines whose process is running and not paused."""
        return [m for m in self.machines.values() if m.engine is not None and not m.paused]
