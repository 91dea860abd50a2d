"""Simulated database transactions, which take time, run one at a time, and are atomic."""

from collections.abc import Callable

from gossip.events import Commit, CommitFailed, Committed, EpochSet, Rebase, Rebased, RebaseFailed, SetEpoch
from scripts.simulation.world.disk import lowered
from scripts.simulation.world.machine import Arrived, Machine
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.product_hooks import base_clock
from scripts.simulation.world.shared_state import Ground
from store.health.storage_format import encode_stream
from store.replica.edits import decode_edit

HEALTH_ROWS_MS = 4_000
"""The interval between unsynced writes of the health rows."""


class Storage:
    """The executor of the transactions on all machines' disks."""

    def __init__(self, world: Ground, deliver: Callable[[Machine, Arrived], None]) -> None:
        """`deliver` passes an event to a machine's engine."""
        self._ground = world
        self._hear = deliver

    def write(self, machine: Machine, effect: Commit | Rebase | SetEpoch) -> None:
        world = self._ground
        if not isinstance(effect, SetEpoch):
            if machine.writing is not None:
                raise Violation(7, machine.label, "two concurrent transactions", world.now)
            machine.writing = effect
        if isinstance(effect, Commit):
            own = [s.edit.counter for s in effect.batch if s.edit.actor == machine.member.actor]
            if own and max(own) > machine.guard.ceiling:
                machine.guard.least, machine.guard.ceiling = min(own) - 1, max(own) + machine.guard_block - 1
        low, high = world.commit_ms
        ms = world.disks.randint(low, high) if world.now >= machine.slow_until else world.disks.randint(200, 3_000)
        world.later(ms, machine, self._written, machine, effect)

    def _written(self, machine: Machine, effect: Commit | Rebase | SetEpoch) -> None:
        world = self._ground
        failed = world.now < machine.full_until or (world.commit_failure > 0 and world.disks.random() < world.commit_failure)
        if isinstance(effect, SetEpoch):
            if failed:
                world.later(500, machine, self._written, machine, effect)
                return
            self.persist(machine, effect)
            self._hear(machine, Arrived(EpochSet(effect.epoch)))
            return
        machine.writing = None
        if failed:
            world.happened["commit failed"] += 1
            world.observer.lost(machine, effect)
            reason = "disk full"
            self._hear(machine, Arrived(CommitFailed(effect.batch, reason) if isinstance(effect, Commit) else RebaseFailed(reason)))
            return
        self.persist(machine, effect)
        self._hear(machine, Arrived(Committed(effect.batch) if isinstance(effect, Commit) else Rebased()))

    def persist(self, machine: Machine, effect: Commit | Rebase | SetEpoch) -> None:
        world = self._ground
        disk = machine.disk
        match effect:
            case Commit():
                raws = {signed.dot: signed.raw for signed in effect.batch}
                disk.known = world.observer.writing(machine, effect)
                disk.append(raws)
                if world.heard_edit is not None:
                    for dot in raws:
                        world.heard_edit(machine, dot)
            case Rebase():
                log = None if effect.log is None else {decode_edit(raw).dot: raw for raw in effect.log}
                disk.known = world.observer.writing(machine, effect)
                disk.rebase(effect.base, effect.gone, log)
                if log is not None:
                    clock = dict(base_clock(effect.base))
                    for dot in log:
                        clock[dot.actor] = max(clock.get(dot.actor, 0), dot.counter)
                    machine.guard.lower(clock, had=disk.applied)
                    disk.applied = lowered(disk.applied, clock)
                    counter = clock.get(machine.member.actor, 0)
                    machine.guard.ceiling = max(machine.guard.ceiling, counter)
            case SetEpoch():
                disk.epoch = max(disk.epoch, effect.epoch)
                machine.guard.epoch = max(machine.guard.epoch, effect.epoch)

    def save_health(self, machine: Machine, *, again: bool = True) -> None:
        engine = machine.running
        machine.disk.save_health({name: encode_stream(stream) for name, stream in engine.exchange.streams.items()})
        if again:
            self._ground.later(HEALTH_ROWS_MS, machine, self.save_health, machine)
