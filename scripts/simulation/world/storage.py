"""Transactions: they take their time, one after the other, and happen whole or not at all."""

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
"""How often health rows are written (unsynced)."""


class Storage:
    """All machines' disks at work."""

    def __init__(self, ground: Ground, hear: Callable[[Machine, Arrived], None]) -> None:
        """`hear` gives an event to a machine's engine."""
        self._ground = ground
        self._hear = hear

    def write(self, machine: Machine, effect: Commit | Rebase | SetEpoch) -> None:
        ground = self._ground
        if not isinstance(effect, SetEpoch):
            if machine.writing is not None:
                raise Violation(7, machine.label, "two transactions at once", ground.now)
            machine.writing = effect
        if isinstance(effect, Commit):
            own = [s.edit.counter for s in effect.batch if s.edit.actor == machine.member.actor]
            if own and max(own) > machine.guard.ceiling:
                machine.guard.least, machine.guard.ceiling = min(own) - 1, max(own) + machine.guard_block - 1
        low, high = ground.commit_ms
        ms = ground.disks.randint(low, high) if ground.now >= machine.slow_until else ground.disks.randint(200, 3_000)
        ground.later(ms, machine, self._written, machine, effect)

    def _written(self, machine: Machine, effect: Commit | Rebase | SetEpoch) -> None:
        ground = self._ground
        failed = ground.now < machine.full_until or (ground.commit_failure > 0 and ground.disks.random() < ground.commit_failure)
        if isinstance(effect, SetEpoch):
            if failed:
                ground.later(500, machine, self._written, machine, effect)
                return
            self.persist(machine, effect)
            self._hear(machine, Arrived(EpochSet(effect.epoch)))
            return
        machine.writing = None
        if failed:
            ground.happened["commit failed"] += 1
            ground.observer.lost(machine, effect)
            why = "disk full"
            self._hear(machine, Arrived(CommitFailed(effect.batch, why) if isinstance(effect, Commit) else RebaseFailed(why)))
            return
        self.persist(machine, effect)
        self._hear(machine, Arrived(Committed(effect.batch) if isinstance(effect, Commit) else Rebased()))

    def persist(self, machine: Machine, effect: Commit | Rebase | SetEpoch) -> None:
        ground = self._ground
        disk = machine.disk
        match effect:
            case Commit():
                raws = {signed.dot: signed.raw for signed in effect.batch}
                disk.known = ground.observer.writing(machine, effect)
                disk.append(raws)
                if ground.heard_edit is not None:
                    for dot in raws:
                        ground.heard_edit(machine, dot)
            case Rebase():
                log = None if effect.log is None else {decode_edit(raw).dot: raw for raw in effect.log}
                disk.known = ground.observer.writing(machine, effect)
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
