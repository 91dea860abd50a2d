"""Simulated connections between machines: connecting, refusing, disconnecting and delivering frames."""

from collections.abc import Callable, Sequence

from gossip.events import Effect, Send, SendRefused
from gossip.wire import codec
from gossip.wire.messages import Hello, Message
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import Arrived, Machine
from scripts.simulation.world.network import DEAD_AFTER_MS, RETRY_MS, Cut, Frame, Link
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.shared_state import Ground
from scripts.simulation.world.trace import frame_digest


class Wires:
    """All connections of a world. Each machine sends on its own link to each peer, and receives on a single socket."""

    def __init__(self, world: Ground, deliver: Callable[[Machine, Arrived], None]) -> None:
        """`deliver` passes an event to a machine's engine."""
        self._ground = world
        self._hear = deliver

    def cut(self, cut: Cut, *, loud: bool) -> None:
        """Start a partition. A `loud` partition is detected immediately, and a silent one after the TCP timeout."""
        world = self._ground
        world.net.cuts.append(cut)
        world.trace.note(world.now, "", "*", f"cut: {cut.shape.value}: {' '.join(sorted(cut.side))[:80]}")
        for machine in world.machines.values():
            for link in machine.links.values():
                if link.up and cut.severs(machine.label, link.target):
                    wait = world.random.randint(1, 5) if loud else DEAD_AFTER_MS + world.random.randint(0, 500)
                    world.later(wait, machine, self._severed, machine, link, link.generation)

    def _severed(self, machine: Machine, link: Link, generation: int) -> None:
        if link.up and link.generation == generation and self._ground.net.severs(machine.label, link.target):
            self.link_lost(machine, link, 0)

    def mend(self, cut: Cut) -> None:
        """End a partition, and deliver the frames that were queued on connections that survived it."""
        world = self._ground
        if cut not in world.net.cuts:
            return
        world.net.cuts.remove(cut)
        world.trace.note(world.now, "", "*", "mended")
        for machine in world.machines.values():
            for link in machine.links.values():
                if link.stuck and link.up and not world.net.drops(machine.label, link.target):
                    stuck, link.stuck = link.stuck, []
                    for frame in stuck:
                        self._launch(machine, link, frame)

    def link_lost(self, machine: Machine, link: Link, ms: int) -> None:
        """Break a connection. After `ms`, its owner is notified and starts to reconnect."""
        link.reset()
        link.retry_ms = RETRY_MS[0]
        self._ground.later(ms, machine, self._hear, machine, Arrived(PeerDown(link.key)))
        self._ground.later(link.retry_ms + ms, machine, self.connect, machine, link, link.generation)

    def connect(self, machine: Machine, link: Link, generation: int) -> None:
        if link.up or link.generation != generation or machine.links.get(link.key) is not link:
            return
        target = self._reachable(machine, link.key)
        if target is None or machine.paused:
            link.retry_ms = min(RETRY_MS[1], link.retry_ms * 2)
            self._ground.later(
                self._ground.random.randint(link.retry_ms // 2, link.retry_ms), machine, self.connect, machine, link, generation
            )
            return
        link.up, link.target, link.clear_ms, link.retry_ms = True, target.label, 0, RETRY_MS[0]
        self._hear(machine, Arrived(PeerUp(link.key)))

    def _reachable(self, machine: Machine, key: str) -> Machine | None:
        world = self._ground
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
        if target.running.concerns(machine.key):
            self._hear(target, Arrived(Knocked(machine.key)))
        return None

    def send(self, machine: Machine, effect: Send) -> list[Effect]:
        world = self._ground
        message, engine = effect.message, machine.running
        effects: list[Effect] = []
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
            if world.net.cuts and world.net.drops(machine.label, link.target):
                link.under_way += 1
                link.stuck.append(frame)
            else:
                self._launch(machine, link, frame, counted=False)
        return effects

    def deliver(self, machine: Machine, old_key: str, key: str, messages: Sequence[Message]) -> None:
        """Send messages on a short connection under a former key, bypassing the machine's engine, like `gossip.wire.key_announce`."""
        net = self._ground.net
        for target in self._ground.by_key.get(key, ()):
            for message in messages:
                if (
                    target.up
                    and target.running.allowed(old_key)
                    and not net.severs(machine.label, target.label)
                    and net.random.random() >= net.loss
                ):
                    self._hear(target, Arrived(MessageReceived(old_key, *product_hooks.encode(machine.running, message))))

    def _frame(self, machine: Machine, effect: Send) -> Frame:
        world = self._ground
        message = effect.message
        ages = world.observer.sending(machine, message)
        if isinstance(message, Hello) and machine.version_shift:
            message = Hello(
                message.cluster, message.name, message.actor, message.version_min + machine.version_shift,
                message.version_max + machine.version_shift, message.boot_nonce, message.features, message.ask,
            )  # fmt: skip
        try:
            frames = product_hooks.encode(machine.running, message)
        except codec.BadMessage as error:
            raise Violation(7, machine.label, f"a message that no peer takes: {error}", world.now) from error
        if world.net.babbler == machine.label or (world.net.garbage and world.net.random.random() < world.net.garbage):
            frames = self._spoiled(frames)
            ages = ()
        return Frame(frames, frame_digest(*frames), world.now, message, ages)

    def _spoiled(self, frames: tuple[bytes, bytes]) -> tuple[bytes, bytes]:
        """Return corrupted frames, as a faulty peer of this or another version could send them."""
        world = self._ground
        world.happened["garbage sent"] += 1
        header, body = frames
        draw = world.net.random.random()
        if draw < 0.4:
            return header[:6] + bytes((200,)) + header[7:], body  # a message class from a future version
        if draw < 0.7:
            truncated = body[: len(body) // 2]
            return header[:7] + len(truncated).to_bytes(4, "big") + header[11:], truncated
        return world.net.random.randbytes(len(header)), body[:64]

    def _launch(self, machine: Machine, link: Link, frame: Frame, *, counted: bool = True) -> None:
        """Schedule the arrival of a frame. `counted` means that it already occupies a slot in the send queue."""
        world = self._ground
        target = world.machines[link.target]
        arrivals = world.net.arrivals(world.now, link)
        link.under_way += len(arrivals) - counted
        for time in arrivals:
            world.at(time, self._arrive, machine, target, target.life, link, link.generation, frame)

    def _arrive(self, machine: Machine, target: Machine, life: int, link: Link, generation: int, frame: Frame) -> None:
        if link.generation != generation or target.life != life:
            return
        self._hear(target, Arrived(MessageReceived(machine.key, *frame.frames), frame, link, generation))
