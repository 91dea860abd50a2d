"""An in-process `Transport` with the same guarantees as the real one, on a network that can be partitioned and reordered.

Messages between two transports keep their order, as on a TCP connection. Across pairs, delivery is first in, first out, or a
reproducible random interleaving if there is a seed.

No event is delivered during a call. Either the owner steps the network, or the network schedules its own steps through `later` (an
event loop's `call_later`).
"""

import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from gossip.wire.transport import Frames, MessageReceived, PeerDown, PeerUp, Sink, TransportEvent
from store.codes.node_lifecycle import ADDRESS_IN_USE
from store.errors import UnavailableError
from store.limits import limit

LANE_CAPACITY = 32
"""The maximum number of messages in flight in one direction. It matches the combined buffers of the real sockets on both sides."""
RECONNECT_DELAY_SECONDS = 0.05

Later = Callable[[float, Callable[[], object]], object]
Lane = tuple[str, str]


@dataclass(slots=True)
class _Link:
    """A transport's outgoing connection to a peer."""

    endpoint: str
    up: bool = False


@dataclass(slots=True)
class MemoryNetwork:
    """The network between `MemoryTransport` instances. An endpoint is any unique string.

    If `seed` is None, events are delivered first in, first out. Otherwise the next lane (an ordered pair of transports) is chosen
    at random, reproducibly.

    `later` calls a function after a delay in seconds, like `loop.call_later`. If it is None, the caller must step the network.
    """

    seed: int | None = None
    later: Later | None = None
    _transports: dict[str, "MemoryTransport"] = field(default_factory=dict, init=False)
    _lanes: dict[Lane, deque[TransportEvent]] = field(default_factory=dict, init=False)
    _order: deque[Lane] = field(default_factory=deque, init=False)
    _cut: set[Lane] = field(default_factory=set, init=False)
    _random: random.Random = field(init=False)
    _step_scheduled: bool = field(default=False, init=False)
    _retry_scheduled: bool = field(default=False, init=False)

    def __post_init__(self) -> None:
        self._random = random.Random(self.seed)

    def cut(self, a: str, b: str) -> None:
        """Disconnect two keys in both directions. Messages in flight are lost."""
        self.cut_one_way(a, b)
        self.cut_one_way(b, a)

    def cut_one_way(self, source: str, target: str) -> None:
        """Disconnect only the direction from `source` to `target`."""
        self._cut.add((source, target))
        self._break((source, target))

    def heal(self, a: str, b: str) -> None:
        """Restore the network between two keys in both directions, and reconnect."""
        self._cut -= {(a, b), (b, a)}
        self.retry()

    def heal_all(self) -> None:
        self._cut.clear()
        self.retry()

    def retry(self) -> None:
        """Retry every connection that is down, as real sockets do over time."""
        for key, transport in list(self._transports.items()):
            for peer in list(transport.links):
                self.connect(key, peer)

    def step(self) -> bool:
        """Deliver one event. Return False if there was none."""
        while self._order:
            lane = self._next_lane()
            if self._deliver(lane, self._lanes[lane].popleft()):
                return True
        return False

    def run(self, max_events: int = 100_000) -> int:
        """Deliver events until none is in flight, and return their number. Raise `RuntimeError` after `max_events` (a livelock)."""
        for count in range(max_events):
            if not self.step():
                return count
        raise RuntimeError(f"the network is not quiet after {max_events} events")

    @property
    def in_flight(self) -> int:
        """The number of events that have not been delivered yet."""
        return len(self._order)

    # The interface for `MemoryTransport`.

    def attach(self, transport: "MemoryTransport") -> None:
        if any(other.endpoint == transport.endpoint or other.key == transport.key for other in self._transports.values()):
            raise UnavailableError(f"{transport.endpoint}: in use by another transport", code=ADDRESS_IN_USE)
        self._transports[transport.key] = transport
        self.retry()

    def detach(self, transport: "MemoryTransport") -> None:
        if self._transports.get(transport.key) is not transport:
            return
        del self._transports[transport.key]
        for peer in transport.links:
            self.disconnect(transport.key, peer)
        for key in self._transports:
            self._break((key, transport.key))

    def connect(self, source: str, target: str) -> None:
        """Bring the link up if the network allows it and the target exists and admits the source. Otherwise retry later."""
        link = self._transports[source].links[target]
        if link.up:
            return
        remote = self._transports.get(target)
        if remote is None or remote.endpoint != link.endpoint or (source, target) in self._cut or not remote.admits(source):
            self._retry_later()
            return
        link.up = True
        self._put((source, target), PeerUp(target))

    def disconnect(self, source: str, target: str) -> None:
        """Drop the events in flight in one lane."""
        if self._lanes.pop((source, target), None):
            self._order = deque(lane for lane in self._order if lane != (source, target))

    def notify_down(self, source: str, target: str) -> None:
        """Notify `source` that its connection to `target` is lost."""
        self._put((source, target), PeerDown(target))

    def send(self, source: str, target: str, frames: Frames) -> bool:
        """Queue one message. Return False if its lane is full."""
        if len(self._lanes.get((source, target), ())) >= LANE_CAPACITY:
            return False
        self._put((source, target), MessageReceived(source, *frames))
        return True

    def _put(self, lane: Lane, event: TransportEvent) -> None:
        self._lanes.setdefault(lane, deque()).append(event)
        self._order.append(lane)
        if self.later is not None and not self._step_scheduled:
            self._step_scheduled = True
            self.later(0, self._scheduled_step)

    def _next_lane(self) -> Lane:
        if self.seed is not None:
            self._order.rotate(-self._random.randrange(len(self._order)))
        return self._order.popleft()

    def _deliver(self, lane: Lane, event: TransportEvent) -> bool:
        # A lane is dropped as soon as its source transport or link is removed, so every event that is still queued is valid.
        source, target = lane
        if not isinstance(event, MessageReceived):
            self._transports[source].sink(event)
            return True
        remote = self._transports.get(target)
        if remote is None or not remote.admits(source):
            return False
        remote.sink(event)
        return True

    def _break(self, lane: Lane) -> None:
        local = self._transports.get(lane[0])
        link = local.links.get(lane[1]) if local is not None else None
        if link is None or not link.up:
            return
        self.disconnect(*lane)
        link.up = False
        self.notify_down(*lane)
        self._retry_later()

    def _scheduled_step(self) -> None:
        self._step_scheduled = False
        try:
            self.step()
        finally:
            if self._order and self.later is not None and not self._step_scheduled:
                self._step_scheduled = True
                self.later(0, self._scheduled_step)

    def _retry_later(self) -> None:
        if self.later is not None and not self._retry_scheduled and self._transports:
            self._retry_scheduled = True
            self.later(RECONNECT_DELAY_SECONDS, self._scheduled_retry)

    def _scheduled_retry(self) -> None:
        self._retry_scheduled = False
        self.retry()


class MemoryTransport:
    """A `Transport` on a `MemoryNetwork`. `allowed(key)` is called for every connection and every message."""

    def __init__(self, network: MemoryNetwork, key: str, endpoint: str, allowed: Callable[[str], bool], sink: Sink) -> None:
        self.key = key
        self.endpoint = endpoint
        self.sink = sink
        self.links: dict[str, _Link] = {}
        self._network = network
        self._allowed = allowed
        self._removed: set[str] = set()
        self._closed = False
        network.attach(self)

    def admits(self, key: str) -> bool:
        """Return whether messages from `key` are accepted."""
        return key not in self._removed and self._allowed(key)

    def add_peer(self, key: str, endpoint: str) -> None:
        """See `Transport`."""
        self._removed.discard(key)
        link = self.links.get(key)
        if link is not None and link.endpoint == endpoint:
            return
        self._relink(key, endpoint)

    def remove_peer(self, key: str) -> None:
        """See `Transport`."""
        self._removed.add(key)
        if self.links.pop(key, None) is not None:
            self._network.disconnect(self.key, key)

    def reconnect(self, key: str) -> None:
        """Reconnect to the peer. Unknown keys are ignored."""
        link = self.links.get(key)
        if link is not None:
            self._relink(key, link.endpoint)

    def send(self, key: str, frames: Frames) -> bool:
        """See `Transport`. A frame that exceeds the `frame_bytes` limit is a bug, and raises `ValueError`."""
        if max(len(frame) for frame in frames) > limit("frame_bytes"):
            raise ValueError("a frame is longer than any peer accepts")
        link = self.links.get(key)
        return link is not None and link.up and self._network.send(self.key, key, frames)

    def close(self) -> None:
        """See `Transport`."""
        if not self._closed:
            self._closed = True
            self._network.detach(self)
            self.links.clear()

    def _relink(self, key: str, endpoint: str) -> None:
        before = self.links.get(key)
        self._network.disconnect(self.key, key)
        self.links[key] = _Link(endpoint)
        if before is not None and before.up:
            self._network.notify_down(self.key, key)
        self._network.connect(self.key, key)
