"""Simulated connections between machines: connecting, refusing, disconnecting and delivering frames."""

from collections.abc import Callable, Sequence

from gossip.events import EngineEffect, Send, SendRefused
from gossip.wire import codec
from gossip.wire.messages import Hello, WireMessage
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import InboundEvent, Machine
from scripts.simulation.world.network import RETRY_MS, TCP_TIMEOUT_MS, Frame, Partition, SimulatedLink
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.shared_state import WorldState
from scripts.simulation.world.trace import frame_digest


class SimulatedConnections:
    """All connections of a world. Each machine sends on its own link to each peer, and receives on a single socket."""

    def __init__(self, world: WorldState, deliver: Callable[[Machine, InboundEvent], None]) -> None:
        """`deliver` passes an event to a machine's engine."""
        self._world = world
        self._deliver = deliver

    def cut(self, cut: Partition, *, loud: bool) -> None:
        """Start a partition. A `loud` partition is detected immediately, and a silent one after the TCP timeout."""
        world = self._world
        world.net.partitions.append(cut)
        world.trace.note(world.now, "", "*", f"cut: {cut.shape.value}: {' '.join(sorted(cut.side))[:80]}")
        for machine in world.machines.values():
            for link in machine.links.values():
                if link.up and cut.severs(machine.label, link.target):
                    wait = world.random.randint(1, 5) if loud else TCP_TIMEOUT_MS + world.random.randint(0, 500)
                    world.later(wait, machine, self._severed, machine, link, link.generation)

    def _severed(self, machine: Machine, link: SimulatedLink, generation: int) -> None:
        if link.up and link.generation == generation and self._world.net.severs(machine.label, link.target):
            self.link_lost(machine, link, 0)

    def heal(self, cut: Partition) -> None:
        """End a partition, and deliver the frames that were queued on connections that survived it."""
        world = self._world
        if cut not in world.net.partitions:
            return
        world.net.partitions.remove(cut)
        world.trace.note(world.now, "", "*", "mended")
        for machine in world.machines.values():
            for link in machine.links.values():
                if link.stuck and link.up and not world.net.drops(machine.label, link.target):
                    stuck, link.stuck = link.stuck, []
                    for frame in stuck:
                        self._transmit(machine, link, frame)

    def link_lost(self, machine: Machine, link: SimulatedLink, ms: int) -> None:
        """Break a connection. After `ms`, its owner is notified and starts to reconnect."""
        link.reset()
        link.retry_ms = RETRY_MS[0]
        self._world.later(ms, machine, self._deliver, machine, InboundEvent(PeerDown(link.key)))
        self._world.later(link.retry_ms + ms, machine, self.connect, machine, link, link.generation)

    def connect(self, machine: Machine, link: SimulatedLink, generation: int) -> None:
        if link.up or link.generation != generation or machine.links.get(link.key) is not link:
            return
        target = self._reachable(machine, link.key)
        if target is None or machine.paused:
            link.retry_ms = min(RETRY_MS[1], link.retry_ms * 2)
            self._world.later(
                self._world.random.randint(link.retry_ms // 2, link.retry_ms), machine, self.connect, machine, link, generation
            )
            return
        link.up, link.target, link.last_arrival_ms, link.retry_ms = True, target.label, 0, RETRY_MS[0]
        self._deliver(machine, InboundEvent(PeerUp(link.key)))

    def _reachable(self, machine: Machine, key: str) -> Machine | None:
        world = self._world
        candidates = [
            peer
            for peer in world.by_key.get(key, ())
            if peer is not machine and peer.engine is not None and not peer.paused and not world.net.severs(machine.label, peer.label)
        ]
        if not candidates:
            return None
        target = candidates[0] if len(candidates) == 1 else world.random.choice(candidates)
        if target.running.allowed(machine.key):
            return target
        if target.running.is_retired_key(machine.key):
            self._deliver(target, InboundEvent(Knocked(machine.key)))
        return None

    def send(self, machine: Machine, effect: Send) -> list[EngineEffect]:
        world = self._world
        message, engine = effect.message, machine.running
        effects: list[EngineEffect] = []
        frame: Frame | None = None
        for key in effect.keys:
            link = machine.links.get(key)
            if link is None or not link.up or not world.net.accepts(link):
                refused = SendRefused(key, message)
                world.trace.event(world.now, machine.index, machine.label, refused)
                effects += engine.handle(refused, machine.now(world.now))
                continue
            if frame is None:
                frame = self._frame(machine, effect)
            world.bytes_sent += len(frame.frames[1]) + len(frame.frames[0])
            world.sent[type(message).__name__] += 1
            if world.net.partitions and world.net.drops(machine.label, link.target):
                link.in_flight += 1
                link.stuck.append(frame)
            else:
                self._transmit(machine, link, frame, counted=False)
        return effects

    def announce_key(self, machine: Machine, old_key: str, key: str, messages: Sequence[WireMessage]) -> None:
        """Send messages on a short connection under a former key, bypassing the machine's engine, like `send_with_old_key`."""
        net = self._world.net
        for target in self._world.by_key.get(key, ()):
            for message in messages:
                if (
                    target.up
                    and target.running.allowed(old_key)
                    and not net.severs(machine.label, target.label)
                    and net.random.random() >= net.loss
                ):
                    self._deliver(target, InboundEvent(MessageReceived(old_key, *product_hooks.encode_frames(machine.running, message))))

    def _frame(self, machine: Machine, effect: Send) -> Frame:
        world = self._world
        message = effect.message
        ages = world.observer.on_send(machine, message)
        if isinstance(message, Hello) and machine.version_shift:
            message = Hello(
                message.cluster, message.name, message.actor, message.version_min + machine.version_shift,
                message.version_max + machine.version_shift, message.boot_nonce, message.features, message.ask,
            )  # fmt: skip
        try:
            frames = product_hooks.encode_frames(machine.running, message)
        except codec.BadMessage as error:
            raise Violation(7, machine.label, f"a message that no peer takes: {error}", world.now) from error
        if world.net.corrupt_sender == machine.label or (world.net.garbage and world.net.random.random() < world.net.garbage):
            frames = self._corrupt(frames)
            ages = ()
        return Frame(frames, frame_digest(*frames), world.now, message, ages)

    def _corrupt(self, frames: tuple[bytes, bytes]) -> tuple[bytes, bytes]:
        """Return corrupted frames, as a faulty peer of this or another version could send them."""
        world = self._world
        world.coverage["garbage sent"] += 1
        header, body = frames
        draw = world.net.random.random()
        if draw < 0.4:
            return header[:6] + bytes((200,)) + header[7:], body  # a message class from a future version
        if draw < 0.7:
            truncated = body[: len(body) // 2]
            return header[:7] + len(truncated).to_bytes(4, "big") + header[11:], truncated
        return world.net.random.randbytes(len(header)), body[:64]

    def _transmit(self, machine: Machine, link: SimulatedLink, frame: Frame, *, counted: bool = True) -> None:
        """Schedule the arrival of a frame. `counted` means that it already occupies a slot in the send queue."""
        world = self._world
        target = world.machines[link.target]
        arrivals = world.net.arrivals(world.now, link)
        link.in_flight += len(arrivals) - counted
        for time in arrivals:
            world.at(time, self._arrive, machine, target, target.incarnation, link, link.generation, frame)

    def _arrive(self, machine: Machine, target: Machine, incarnation: int, link: SimulatedLink, generation: int, frame: Frame) -> None:
        if link.generation != generation or target.incarnation != incarnation:
            return
        self._deliver(target, InboundEvent(MessageReceived(machine.key, *frame.frames), frame, link, generation))
