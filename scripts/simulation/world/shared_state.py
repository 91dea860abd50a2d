"""What the parts of a world share: time, chance, the machines, the network between them, and who watches.

Everything follows from the seed: there is one agenda, ordered by time and then by when a thing was put on it, and every random choice comes
from a generator of its own (world, network, disks).
"""

import heapq
from collections import Counter
from collections.abc import Callable
from random import Random
from typing import Any

from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Network
from scripts.simulation.world.observer import Observer, Violation
from scripts.simulation.world.trace import Trace
from store.replica.clocks import Dot


class Ground:
    """`trace` takes every event; `happened` counts what rarely happens."""

    def __init__(self, seed: int | str, trace: Trace | None = None) -> None:
        self.random = Random(f"{seed}/world")
        self.net = Network(Random(f"{seed}/network"))
        self.disks = Random(f"{seed}/disks")
        self.trace = trace or Trace()
        self.observer = Observer()
        self.now = 0
        self.machines: dict[str, Machine] = {}
        self.by_key: dict[str, list[Machine]] = {}
        self.commit_ms = (1, 20)
        self.commit_failure = 0.0
        self.calm = False
        """All faults have ended."""
        self.happened: Counter[str] = Counter()
        self.bytes_sent = 0
        self.sent: Counter[str] = Counter()
        self.heard_edit: Callable[[Machine, Dot], None] | None = None
        """Called for each edit that becomes durable on a machine."""
        self._agenda: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._number = 0

    def at(self, time: int, call: Callable[..., None], *args: Any) -> None:
        """Put a call on the agenda."""
        self._number += 1
        heapq.heappush(self._agenda, (time, self._number, call, args))

    def later(self, ms: int, machine: Machine, call: Callable[..., None], *args: Any) -> None:
        """The same, for the present life of a machine's process only."""
        self.at(self.now + ms, self._in_life, machine, machine.life, call, args)

    @staticmethod
    def _in_life(machine: Machine, life: int, call: Callable[..., None], args: tuple[Any, ...]) -> None:
        if machine.life == life:
            call(*args)

    def run(self, ms: int) -> None:
        """Let so much time pass."""
        end = self.now + ms
        agenda, pop = self._agenda, heapq.heappop
        while agenda and agenda[0][0] <= end:
            time, _, call, args = pop(agenda)
            self.now = time
            call(*args)
        self.now = end

    def until(self, condition: Callable[[], object], within_ms: int, what: str, step_ms: int = 100) -> int:
        """Let time pass until it holds; returns how long that took. Violation if it does not in time."""
        start = self.now
        while not condition():
            if self.now - start >= within_ms:
                raise Violation(2, "", f"{what}: not after {within_ms} ms", self.now)
            self.run(step_ms)
        return self.now - start

    @property
    def members(self) -> list[Machine]:
        """The machines that belong to the cluster, running or not; no clones."""
        return [m for m in self.machines.values() if not m.gone and not m.clone]

    @property
    def participants(self) -> list[Machine]:
        """The machines that must agree with each other: those that run and have not been retired or left."""
        return [m for m in self.members if not m.retired and m.engine is not None]

    @property
    def up(self) -> list[Machine]:
        """The machines whose process runs and is not stopped."""
        return [m for m in self.machines.values() if m.engine is not None and not m.paused]
