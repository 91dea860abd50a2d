"""The loop around an engine: it is told what happened, and what it asks for is done. As `gossip.runner`, in virtual time."""

from collections import deque
from collections.abc import Callable, Sequence

from gossip.events import (
    Accepted,
    Alarm,
    Commit,
    Connect,
    Disconnect,
    Effect,
    Event,
    Publish,
    Rebase,
    Rejected,
    Remake,
    Send,
    SetEpoch,
    Tick,
)
from scripts.simulation.world.connections import Wires
from scripts.simulation.world.hosts import apply_config
from scripts.simulation.world.machine import Arrived, Machine
from scripts.simulation.world.network import Link
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.shared_state import Ground
from scripts.simulation.world.storage import Storage

_NEVER = 2**62


class Pump:
    """Runs all engines, over the wires and the disks that are its own."""

    def __init__(self, ground: Ground, crash: Callable[[Machine], None]) -> None:
        """`crash` ends a machine's process at once."""
        self.wires = Wires(ground, self.hear)
        self.storage = Storage(ground, self.hear)
        self._ground = ground
        self._crash = crash

    def dispatch(self, machine: Machine, event: Event) -> None:
        """Tell a machine's engine what happened."""
        self.hear(machine, Arrived(event))

    def hear(self, machine: Machine, arrived: Arrived) -> None:
        """The same for what may have come in a frame. A stopped process hears of it later, one that is down never."""
        if machine.engine is None:
            return
        if machine.paused:
            machine.inbox.append(arrived)
            return
        if arrived.link is not None and arrived.link.generation == arrived.generation:
            arrived.link.under_way -= 1
        self._handle(machine, arrived)

    def _handle(self, machine: Machine, arrived: Arrived) -> None:
        ground, engine, event, frame = self._ground, machine.running, arrived.event, arrived.frame
        ground.trace.event(ground.now, machine.index, machine.label, event, b"" if frame is None else frame.digest)
        machine.events += 1
        ground.observer.hearing(machine, event, frame)
        try:
            effects = engine.handle(event, machine.now(ground.now))
        except Exception as fault:
            what = f"the engine fails at {type(event).__name__}: {type(fault).__name__}: {fault}"
            raise Violation(7, machine.label, what, ground.now) from fault
        ground.observer.heard(machine, event, frame)
        if machine.events == machine.crash_at:
            ground.happened["crash amid effects"] += 1
            self.perform(machine, effects[: machine.crash_after])
            if machine.engine is engine:
                self._crash(machine)
            return
        self.perform(machine, effects)
        if machine.engine is engine:
            wanted = ground.now + engine.tick_ms
            if wanted < machine.due_ms:
                self.tick_at(machine, wanted)

    def perform(self, machine: Machine, effects: Sequence[Effect]) -> None:
        """Do what the engine asks for, as long as its process lives."""
        ground = self._ground
        queue: deque[Effect] = deque(effects)
        life = machine.life
        while queue and machine.life == life:
            effect = queue.popleft()
            ground.observer.asked(machine, effect)
            match effect:
                case Send():
                    queue.extend(self.wires.send(machine, effect))
                case Commit() | Rebase() | SetEpoch():
                    self.storage.write(machine, effect)
                case Connect():
                    old = machine.links.get(effect.key)
                    if old is not None:
                        old.reset()
                    link = machine.links[effect.key] = Link(effect.key, generation=old.generation + 1 if old else 0)
                    ground.later(ground.random.randint(1, 20), machine, self.wires.connect, machine, link, link.generation)
                case Disconnect():
                    machine.links.pop(effect.key).reset()
                case Remake():
                    link = machine.links[effect.key]
                    link.reset()
                    ground.later(ground.random.randint(10, 40), machine, self.wires.connect, machine, link, link.generation)
                case Accepted():
                    machine.accepted[effect.request] = effect.dot
                case Rejected():
                    machine.rejected[effect.request] = effect
                case Alarm():
                    machine.alarms.append(effect)
                    ground.happened[f"alarm {effect.code}"] += 1
                    ground.trace.note(ground.now, machine.label, "!", f"{effect.code}: {effect.message}")
                case Publish():
                    self._published(machine, effect)

    def _published(self, machine: Machine, effect: Publish) -> None:
        if effect.keys or effect.settled:
            self.plan_apply(machine)
        if effect.settled and machine.guard.restored:
            replica = machine.running.replica
            if all(replica.knows(member.actor) for member in machine.bootstrap):
                machine.guard.settle(replica.fold.clock, replica.fold.clock.get(machine.member.actor, 0))

    # -- what comes by itself -----------------------------------------------------------------------------------------

    def tick_at(self, machine: Machine, time: int) -> None:
        """The engine's next tick is then."""
        machine.due_ms = time
        self._ground.at(time, self._tick, machine, machine.life, time)

    def _tick(self, machine: Machine, life: int, time: int) -> None:
        if machine.life != life or machine.due_ms != time:
            return  # one that is due sooner took its place
        if not machine.paused:
            machine.due_ms = _NEVER
            self._handle(machine, Arrived(Tick()))
        if machine.engine is not None and machine.life == life:
            wanted = self._ground.now + machine.engine.tick_ms
            if wanted < machine.due_ms or machine.due_ms == time:
                self.tick_at(machine, wanted)

    def plan_apply(self, machine: Machine) -> None:
        """Soon the agent brings the host to what the node knows, and again until nothing is left to do."""
        ground = self._ground
        if machine.apply_due <= ground.now:
            machine.apply_due = ground.now + ground.random.randint(10, 300)
            ground.later(machine.apply_due - ground.now, machine, self._apply, machine)

    def _apply(self, machine: Machine) -> None:
        ground = self._ground
        if machine.paused:
            ground.later(500, machine, self._apply, machine)
        elif not apply_config(machine, ground.observer):
            machine.apply_due = ground.now + 2_000
            ground.later(2_000, machine, self._apply, machine)
