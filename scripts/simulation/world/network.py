"""The simulated network: partitions, send queues, and the loss, duplication, delay and reordering of frames."""

from dataclasses import dataclass, field
from enum import Enum
from random import Random

from gossip.wire.messages import WireMessage
from gossip.wire.transport import Frames

TCP_TIMEOUT_MS = 6_000
"""How long the kernel waits for an acknowledgement before it closes a connection (TCP_USER_TIMEOUT in tcp(7)).

Heartbeats are always in flight, so the keepalive timeout never expires first.
"""
RETRY_MS = (100, 5_000)
"""The initial and the maximum delay between connection attempts."""


AgeErrors = tuple[tuple[str, tuple[bytes, int, int], int], ...]
"""For each stream whose age is in a message: its name, its heartbeat (actor, epoch, number), and by how much the age is too low."""


class PartitionShape(Enum):
    """How a partition affects the traffic from one side to the other."""

    BOTH = "all packets are dropped in both directions"
    ONE_WAY = "packets are dropped in this direction only, until the connections time out in both directions"
    PORT = "connections are blocked in this direction only"


@dataclass(frozen=True, slots=True)
class Partition:
    """A network partition from `side` to `other`. If `other` is None, it stands for all other machines."""

    shape: PartitionShape
    side: frozenset[str]
    other: frozenset[str] | None = None

    def _crosses(self, a: str, b: str) -> bool:
        return a in self.side and (b not in self.side if self.other is None else b in self.other)

    def drops(self, a: str, b: str) -> bool:
        """Return whether packets from `a` to `b` are lost."""
        return (self.shape is not PartitionShape.PORT and self._crosses(a, b)) or (
            self.shape is PartitionShape.BOTH and self._crosses(b, a)
        )

    def severs(self, a: str, b: str) -> bool:
        """Return whether the partition breaks a connection that `a` opens to `b`."""
        return self._crosses(a, b) or (self.shape is not PartitionShape.PORT and self._crosses(b, a))


@dataclass(slots=True, eq=False)
class Frame:
    """A message in flight, with the age errors that the observer computed when it was sent."""

    frames: Frames
    digest: bytes
    sent_ms: int
    message: WireMessage | None = None
    ages: AgeErrors = ()


@dataclass(slots=True, eq=False)
class SimulatedLink:
    """A machine's outgoing connection to a peer. `generation` invalidates the frames in flight on earlier connections."""

    key: str
    up: bool = False
    generation: int = 0
    target: str = ""
    in_flight: int = 0
    last_arrival_ms: int = 0
    retry_ms: int = RETRY_MS[0]
    stuck: list[Frame] = field(default_factory=list)
    """The frames sent while packets are being dropped. They arrive if the network heals before the connection times out."""

    def reset(self) -> None:
        """Close the connection and drop all frames in flight."""
        self.up = False
        self.generation += 1
        self.in_flight = 0
        self.stuck.clear()


@dataclass(slots=True)
class SimulatedNetwork:
    """The current state of the network. Probabilities are per message, and delays are in milliseconds."""

    random: Random
    delay_ms: tuple[int, int] = (1, 5)
    loss: float = 0.0
    duplicate: float = 0.0
    reorder_ms: int = 0
    refuse: float = 0.0
    garbage: float = 0.0
    corrupt_sender: str = ""
    """The label of a machine whose messages are all corrupted."""
    capacity: int = 16
    partitions: list[Partition] = field(default_factory=list)

    def drops(self, a: str, b: str) -> bool:
        """Return whether packets from `a` to `b` are currently lost."""
        return any(cut.drops(a, b) for cut in self.partitions)

    def severs(self, a: str, b: str) -> bool:
        """Return whether a partition currently prevents a connection from `a` to `b`."""
        return any(cut.severs(a, b) for cut in self.partitions)

    def accepts(self, link: SimulatedLink) -> bool:
        """Return whether the connection's send queue accepts another message."""
        return link.in_flight < self.capacity and not (self.refuse and self.random.random() < self.refuse)

    def arrivals(self, now_ms: int, link: SimulatedLink) -> list[int]:
        """Return the arrival times of a message that is sent now: none if it is lost, and two if it is duplicated."""
        draw = self.random.random
        if self.loss and draw() < self.loss:
            return []
        copies = 2 if self.duplicate and draw() < self.duplicate else 1
        times = []
        low, high = self.delay_ms
        for _ in range(copies):
            arrival = now_ms + low + int(draw() * (high - low + 1))
            if self.reorder_ms:
                arrival += int(draw() * self.reorder_ms)
            else:
                arrival = link.last_arrival_ms = max(arrival, link.last_arrival_ms)
            times.append(arrival)
        return times

    def clear_faults(self) -> None:
        """End all per-message faults. Partitions are healed separately."""
        self.loss = self.duplicate = self.refuse = self.garbage = 0.0
        self.corrupt_sender = ""
        self.reorder_ms = 0
        self.delay_ms = (1, 5)
        self.capacity = 16
