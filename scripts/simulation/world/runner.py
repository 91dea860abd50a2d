"""The simulated counterpart of `gossip.runner`: feeds events to the engines and performs their effects in virtual time."""

from collections import deque
from collections.abc import Callable, Sequence

from gossip.events import (
    Accepted,
    Commit,
    Connect,
    Disconnect,
    EngineEffect,
    EngineEvent,
    InstallCheckpoint,
    Publish,
    Reconnect,
    Rejected,
    Send,
    SetEpoch,
    Tick,
)
from scripts.simulation.world.connections import SimulatedConnections
from scripts.simulation.world.hosts import apply_config
from scripts.simulation.world.machine import InboundEvent, Machine
from scripts.simulation.world.network import SimulatedLink
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.shared_state import WorldState
from scripts.simulation.world.storage import SimulatedStorage
from store.codes.finding import Finding

_NEVER = 2**62


class SimulatedRunner:
    """The runner of all engines. It owns the simulated connections and storage."""

    def __init__(self, world: WorldState, crash: Callable[[Machine], None]) -> None:
        """`crash` kills a machine's process immediately."""
        self.wires = SimulatedConnections(world, self.deliver)
        self.storage = SimulatedStorage(world, self.deliver)
        self._world = world
        self._crash = crash

    def dispatch(self, machine: Machine, event: EngineEvent) -> None:
        """Pass an event to a machine's engine."""
        self.deliver(machine, InboundEvent(event))

    def deliver(self, machine: Machine, inbound: InboundEvent) -> None:
        """Pass an event that may have a frame. The event is queued if the process is paused, and dropped if it is down."""
        if machine.engine is None:
            return
        if machine.paused:
            machine.inbox.append(inbound)
            return
        if inbound.link is not None and inbound.link.generation == inbound.generation:
            inbound.link.in_flight -= 1
        self._handle(machine, inbound)

    def _handle(self, machine: Machine, inbound: InboundEvent) -> None:
        world, engine, event, frame = self._world, machine.running, inbound.event, inbound.frame
        world.trace.event(world.now, machine.index, machine.label, event, b"" if frame is None else frame.digest)
        machine.events += 1
        world.observer.before_event(machine, event, frame)
        try:
            effects = engine.handle(event, machine.now(world.now))
        except Exception as error:
            message = f"the engine fails at {type(event).__name__}: {type(error).__name__}: {error}"
            raise Violation(7, machine.label, message, world.now) from error
        world.observer.after_event(machine, event, frame)
        if machine.events == machine.crash_at:
            world.coverage["crash amid effects"] += 1
            self.perform(machine, effects[: machine.crash_after])
            if machine.engine is engine:
                self._crash(machine)
            return
        self.perform(machine, effects)
        if machine.engine is engine:
            next_tick = world.now + engine.tick_ms
            if next_tick < machine.due_ms:
                self.tick_at(machine, next_tick)

    def perform(self, machine: Machine, effects: Sequence[EngineEffect]) -> None:
        """Perform the engine's effects, stopping if its process crashes."""
        world = self._world
        queue: deque[EngineEffect] = deque(effects)
        incarnation = machine.incarnation
        while queue and machine.incarnation == incarnation:
            effect = queue.popleft()
            world.observer.before_effect(machine, effect)
            match effect:
                case Send():
                    queue.extend(self.wires.send(machine, effect))
                case Commit() | InstallCheckpoint() | SetEpoch():
                    self.storage.write(machine, effect)
                case Connect():
                    old = machine.links.get(effect.key)
                    if old is not None:
                        old.reset()
                    link = machine.links[effect.key] = SimulatedLink(effect.key, generation=old.generation + 1 if old else 0)
                    world.later(world.random.randint(1, 20), machine, self.wires.connect, machine, link, link.generation)
                case Disconnect():
                    machine.links.pop(effect.key).reset()
                case Reconnect():
                    link = machine.links[effect.key]
                    link.reset()
                    world.later(world.random.randint(10, 40), machine, self.wires.connect, machine, link, link.generation)
                case Accepted():
                    machine.accepted[effect.request] = effect.dot
                case Rejected():
                    machine.rejected[effect.request] = effect
                case Finding():
                    machine.alarms.append(effect)
                    world.coverage[f"alarm {effect.code}"] += 1
                    world.trace.note(world.now, machine.label, "!", f"{effect.code}: {effect.message}")
                case Publish():
                    self._published(machine, effect)

    def _published(self, machine: Machine, effect: Publish) -> None:
        if effect.keys or effect.settled:
            self.schedule_apply(machine)
        if effect.settled and machine.watermark.restored:
            replica = machine.running.replica
            if all(replica.was_admitted(member.actor) for member in machine.bootstrap):
                machine.watermark.settle(replica.registers.clock, replica.registers.clock.get(machine.member.actor, 0))

    # -- timers -------------------------------------------------------------------------------------------------------

    def tick_at(self, machine: Machine, time: int) -> None:
        """Schedule the engine's next tick."""
        machine.due_ms = time
        self._world.at(time, self._tick, machine, machine.incarnation, time)

    def _tick(self, machine: Machine, incarnation: int, time: int) -> None:
        if machine.incarnation != incarnation or machine.due_ms != time:
            return  # an earlier tick has replaced this one
        if not machine.paused:
            machine.due_ms = _NEVER
            self._handle(machine, InboundEvent(Tick()))
        if machine.engine is not None and machine.incarnation == incarnation:
            next_tick = self._world.now + machine.engine.tick_ms
            if next_tick < machine.due_ms or machine.due_ms == time:
                self.tick_at(machine, next_tick)

    def schedule_apply(self, machine: Machine) -> None:
        """Schedule an apply after a short delay. It is repeated until nothing is left to do."""
        world = self._world
        if machine.apply_due <= world.now:
            machine.apply_due = world.now + world.random.randint(10, 300)
            world.later(machine.apply_due - world.now, machine, self._apply, machine)

    def _apply(self, machine: Machine) -> None:
        world = self._world
        if machine.paused:
            world.later(500, machine, self._apply, machine)
        elif not apply_config(machine, world.observer):
            machine.apply_due = world.now + 2_000
            world.later(2_000, machine, self._apply, machine)
