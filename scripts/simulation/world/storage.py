"""Simulated database transactions, which take time, run one at a time, and are atomic."""

from collections.abc import Callable

from gossip.events import Commit, CommitFailed, Committed, EpochSet, InstallCheckpoint, Rebased, RebaseFailed, SetEpoch
from scripts.simulation.world.disk import clock_minimum
from scripts.simulation.world.machine import InboundEvent, Machine
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.product_hooks import checkpoint_clock
from scripts.simulation.world.shared_state import WorldState
from store.health.storage_format import encode_stream
from store.replica.edits import decode_edit

HEALTH_ROWS_MS = 4_000
"""The interval between unsynced writes of the health rows."""


class SimulatedStorage:
    """The executor of the transactions on all machines' disks."""

    def __init__(self, world: WorldState, deliver: Callable[[Machine, InboundEvent], None]) -> None:
        """`deliver` passes an event to a machine's engine."""
        self._world = world
        self._deliver = deliver

    def write(self, machine: Machine, effect: Commit | InstallCheckpoint | SetEpoch) -> None:
        world = self._world
        if not isinstance(effect, SetEpoch):
            if machine.writing is not None:
                raise Violation(7, machine.label, "two concurrent transactions", world.now)
            machine.writing = effect
        if isinstance(effect, Commit):
            own = [s.edit.counter for s in effect.batch if s.edit.actor == machine.member.actor]
            if own and max(own) > machine.watermark.ceiling:
                machine.watermark.least, machine.watermark.ceiling = min(own) - 1, max(own) + machine.reservation_size - 1
        low, high = world.commit_ms
        ms = world.disks.randint(low, high) if world.now >= machine.slow_until else world.disks.randint(200, 3_000)
        world.later(ms, machine, self._complete, machine, effect)

    def _complete(self, machine: Machine, effect: Commit | InstallCheckpoint | SetEpoch) -> None:
        world = self._world
        failed = world.now < machine.full_until or (world.commit_failure > 0 and world.disks.random() < world.commit_failure)
        if isinstance(effect, SetEpoch):
            if failed:
                world.later(500, machine, self._complete, machine, effect)
                return
            self.persist(machine, effect)
            self._deliver(machine, InboundEvent(EpochSet(effect.epoch)))
            return
        machine.writing = None
        if failed:
            world.coverage["commit failed"] += 1
            world.observer.on_write_lost(machine, effect)
            reason = "disk full"
            self._deliver(machine, InboundEvent(CommitFailed(effect.batch, reason) if isinstance(effect, Commit) else RebaseFailed(reason)))
            return
        self.persist(machine, effect)
        self._deliver(machine, InboundEvent(Committed(effect.batch) if isinstance(effect, Commit) else Rebased()))

    def persist(self, machine: Machine, effect: Commit | InstallCheckpoint | SetEpoch) -> None:
        world = self._world
        disk = machine.disk
        match effect:
            case Commit():
                raws = {signed.dot: signed.raw for signed in effect.batch}
                disk.edit_set = world.observer.on_write(machine, effect)
                disk.append(raws)
                if world.on_durable is not None:
                    for dot in raws:
                        world.on_durable(machine, dot)
            case InstallCheckpoint():
                log = None if effect.log is None else {decode_edit(raw).dot: raw for raw in effect.log}
                disk.edit_set = world.observer.on_write(machine, effect)
                disk.install_checkpoint(effect.base, effect.gone, log)
                if log is not None:
                    clock = dict(checkpoint_clock(effect.base))
                    for dot in log:
                        clock[dot.actor] = max(clock.get(dot.actor, 0), dot.counter)
                    machine.watermark.lower(clock, had=disk.applied)
                    disk.applied = clock_minimum(disk.applied, clock)
                    counter = clock.get(machine.member.actor, 0)
                    machine.watermark.ceiling = max(machine.watermark.ceiling, counter)
            case SetEpoch():
                disk.epoch = max(disk.epoch, effect.epoch)
                machine.watermark.epoch = max(machine.watermark.epoch, effect.epoch)

    def save_health(self, machine: Machine, *, again: bool = True) -> None:
        engine = machine.running
        machine.disk.save_health({name: encode_stream(stream) for name, stream in engine.health.streams.items()})
        if again:
            self._world.later(HEALTH_ROWS_MS, machine, self.save_health, machine)
