"""Connections between machines: made, refused, lost, and what happens to frames on them."""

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
    """Every machine has a link of its own to each peer: what it sends leaves on that, and comes to the peer's one socket."""

    def __init__(self, ground: Ground, hear: Callable[[Machine, Arrived], None]) -> None:
        """`hear` gives an event to a machine's engine."""
        self._ground = ground
        self._hear = hear

    def cut(self, cut: Cut, *, loud: bool) -> None:
        """Break the network. A loud break is noticed at once, a silent one when the kernel gives up waiting for answers."""
        ground = self._ground
        ground.net.cuts.append(cut)
        ground.trace.note(ground.now, "", "*", f"cut: {cut.shape.value}: {' '.join(sorted(cut.side))[:80]}")
        for machine in ground.machines.values():
            for link in machine.links.values():
                if link.up and cut.severs(machine.label, link.target):
                    wait = ground.random.randint(1, 5) if loud else DEAD_AFTER_MS + ground.random.randint(0, 500)
                    ground.later(wait, machine, self._severed, machine, link, link.generation)

    def _severed(self, machine: Machine, link: Link, generation: int) -> None:
        if link.up and link.generation == generation and self._ground.net.severs(machine.label, link.target):
            self.link_lost(machine, link, 0)

    def mend(self, cut: Cut) -> None:
        """End one cut; what was handed to connections that still stand arrives."""
        ground = self._ground
        if cut not in ground.net.cuts:
            return
        ground.net.cuts.remove(cut)
        ground.trace.note(ground.now, "", "*", "mended")
        for machine in ground.machines.values():
            for link in machine.links.values():
                if link.stuck and link.up and not ground.net.drops(machine.label, link.target):
                    stuck, link.stuck = link.stuck, []
                    for frame in stuck:
                        self._launch(machine, link, frame)

    def link_lost(self, machine: Machine, link: Link, ms: int) -> None:
        """The connection breaks; its owner hears of it and connects anew."""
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
        ground = self._ground
        found = [
            peer
            for peer in ground.by_key.get(key, ())
            if peer is not machine and peer.engine is not None and not peer.paused and not ground.net.severs(machine.label, peer.label)
        ]
        if not found:
            return None
        target = found[0] if len(found) == 1 else ground.random.choice(found)
        if target.running.allowed(machine.key):
            return target
        if target.running.concerns(machine.key):
            self._hear(target, Arrived(Knocked(machine.key)))
        return None

    def send(self, machine: Machine, effect: Send) -> list[Effect]:
        ground = self._ground
        message, engine = effect.message, machine.running
        answers: list[Effect] = []
        frame: Frame | None = None
        for key in effect.keys:
            link = machine.links.get(key)
            if link is None or not link.up or not ground.net.accepts(link):
                refused = SendRefused(key, message)
                ground.trace.event(ground.now, machine.index, machine.label, refused)
                answers += engine.handle(refused, machine.now(ground.now))
                continue
            if frame is None:
                frame = self._frame(machine, effect)
            ground.bytes_sent += len(frame.frames[1]) + len(frame.frames[0])
            ground.sent[type(message).__name__] += 1
            if ground.net.cuts and ground.net.drops(machine.label, link.target):
                link.under_way += 1
                link.stuck.append(frame)
            else:
                self._launch(machine, link, frame, counted=False)
        return answers

    def deliver(self, machine: Machine, old_key: str, key: str, messages: Sequence[Message]) -> None:
        """As `gossip.wire.key_announce`: one short connection under a former key, of which the machine's own engine knows nothing."""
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
        ground = self._ground
        message = effect.message
        ages = ground.observer.sending(machine, message)
        if isinstance(message, Hello) and machine.version_shift:
            message = Hello(
                message.cluster, message.name, message.actor, message.version_min + machine.version_shift,
                message.version_max + machine.version_shift, message.boot_nonce, message.features, message.ask,
            )  # fmt: skip
        try:
            frames = product_hooks.encode(machine.running, message)
        except codec.BadMessage as fault:
            raise Violation(7, machine.label, f"a message that no peer takes: {fault}", ground.now) from fault
        if ground.net.babbler == machine.label or (ground.net.garbage and ground.net.random.random() < ground.net.garbage):
            frames = self._spoiled(frames)
            ages = ()
        return Frame(frames, frame_digest(*frames), ground.now, message, ages)

    def _spoiled(self, frames: tuple[bytes, bytes]) -> tuple[bytes, bytes]:
        """What a faulty peer of this or another version could send in its place."""
        ground = self._ground
        ground.happened["garbage sent"] += 1
        header, body = frames
        draw = ground.net.random.random()
        if draw < 0.4:
            return header[:6] + bytes((200,)) + header[7:], body  # a class of a later version
        if draw < 0.7:
            cut = body[: len(body) // 2]
            return header[:7] + len(cut).to_bytes(4, "big") + header[11:], cut
        return ground.net.random.randbytes(len(header)), body[:64]

    def _launch(self, machine: Machine, link: Link, frame: Frame, *, counted: bool = True) -> None:
        """Put the frame on its way; `counted` if it already takes a place in the queue."""
        ground = self._ground
        target = ground.machines[link.target]
        arrivals = ground.net.arrivals(ground.now, link)
        link.under_way += len(arrivals) - counted
        for time in arrivals:
            ground.at(time, self._arrive, machine, target, target.life, link, link.generation, frame)

    def _arrive(self, machine: Machine, target: Machine, life: int, link: Link, generation: int, frame: Frame) -> None:
        if link.generation != generation or target.life != life:
            return
        self._hear(target, Arrived(MessageReceived(machine.key, *frame.frames), frame, link, generation))
