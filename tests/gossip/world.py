"""An in-process cluster: real engines and real frames, with a network, disks and a clock that the test controls.

A run depends only on its seed. Commits take time, may fail, and may or may not survive a kill. Connections are established, refused
and lost. Messages are lost, duplicated and reordered on request.

The world checks its invariants while it runs: a dot identifies one edit, no edit is advertised before it is durable, no heartbeat
age is understated, and no message is oversized.
"""

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from random import Random

from gossip.engine import TICK_MS, Engine
from gossip.events import (
    Accepted,
    Commit,
    CommitFailed,
    Committed,
    Connect,
    Disconnect,
    EngineEffect,
    EngineEvent,
    EpochSet,
    InstallCheckpoint,
    LocalEdit,
    LocalSnapshot,
    Publish,
    Rebased,
    Reconnect,
    Rejected,
    Send,
    SendRefused,
    SetEpoch,
    Tick,
)
from gossip.state import EngineIdentity
from gossip.wire import codec
from gossip.wire.messages import Delta, Digest, WireMessage
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from store.codes.finding import Finding
from store.document import Options
from store.health.cells import Cell
from store.health.matrix import Freshness
from store.health.storage_format import decode_stream, encode_stream
from store.limits import limit
from store.replica.auth.members import Member, Role
from store.replica.checkpoint import decode_checkpoint
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, SignedEdit, decode_edit
from store.replica.replica import Replica
from tests.support.edits import Scribe

LATENCY_MS = 3


@dataclass
class Link:
    """One node's connection to a peer. Incrementing `generation` discards the messages in flight on the previous connection."""

    up: bool = False
    generation: int = 0
    in_flight: int = 0
    last_arrival_ms: int = 0


@dataclass
class Node:
    """One process and its disk. `disk`, `streams` and `epoch` survive a kill."""

    name: str
    member: Member
    cluster: str
    bootstrap: tuple[Member, ...] = ()
    disk: list[bytes] = field(default_factory=list)
    base: bytes | None = None
    streams: dict[str, bytes] = field(default_factory=dict)
    epoch: int = 0
    incarnation: int = 0
    due_ms: int = 0
    running: Engine | None = None
    paused: bool = False
    inbox: list[EngineEvent] = field(default_factory=list)
    reads: int = 0
    """The read rate in bytes per millisecond. Messages that arrive faster are queued. 0 means unlimited."""
    unread: dict[str, list[MessageReceived]] = field(default_factory=dict)
    """Queued messages by sender. They are read round-robin, as from a real socket."""
    links: dict[str, Link] = field(default_factory=dict)
    accepted: dict[int, Dot] = field(default_factory=dict)
    rejected: dict[int, Rejected] = field(default_factory=dict)
    alarms: list[Finding] = field(default_factory=list)
    published: list[Publish] = field(default_factory=list)
    on_disk: set[Dot] = field(default_factory=set)
    standings: list[tuple[int, str, Freshness]] = field(default_factory=list)

    @property
    def engine(self) -> Engine:
        assert self.running is not None, f"{self.name} is down"
        return self.running

    def codes(self) -> Counter[str]:
        return Counter(alarm.code for alarm in self.alarms)


class World:
    """All nodes, the network between them, and the clock."""

    def __init__(self, count: int, *, seed: int = 0, roles: Mapping[str, Role] | None = None, start: bool = True) -> None:
        self.random = Random(seed)
        self.now = 1_000_000
        self.loss = self.duplicate = self.refuse = self.commit_failure = 0.0
        self.jitter_ms = 0
        self.commit_ms = (1, 20)
        self.capacity = 16
        self.collect_edits = limit("collect_edits")
        self.nodes: dict[str, Node] = {}
        self.cut: set[tuple[str, str]] = set()
        self.mute: set[tuple[str, str]] = set()
        self.sent: Counter[str] = Counter()
        self.bytes_sent = 0
        self.cells: Counter[str] = Counter()
        """How many cells were sent to each node."""
        self.check_ages = True
        self._worst_delay_ms = LATENCY_MS
        self._agenda: list[tuple[int, int, Callable[[], None]]] = []
        self._number = 0
        self._requests = 0
        self._dots: dict[Dot, bytes] = {}
        self._heartbeat_times: dict[tuple[bytes, int, int], int] = {}
        self._commits: list[tuple[Node, int, tuple[SignedEdit, ...]]] = []
        names = [f"n{n}" for n in range(1, count + 1)]
        log: list[SignedEdit] = [Scribe.founding("n1")]
        for name in names[1:]:
            member = Scribe.member(name, (roles or {}).get(name, Role.ADMIN))
            log.append(Scribe.registration("n1", member, {Scribe.actor("n1"): len(log)}))
        for name in names:
            self.add(name, [s.raw for s in log])
            if start:
                self.start(name)

    # -- nodes --------------------------------------------------------------------------------------------------------

    def add(self, name: str, disk: Iterable[bytes] = (), *, actor: str = "", bootstrap: Iterable[str] = (), label: str = "") -> Node:
        """Add a node without starting it. `label` distinguishes two nodes that have the same name."""
        node = Node(name, Scribe.member(name, actor=actor), Scribe.cluster, tuple(self.nodes[n].member for n in bootstrap), list(disk))
        node.on_disk = {decode_edit(raw).dot for raw in node.disk}
        self.nodes[label or name] = node
        return node

    def start(self, name: str, *, cluster: str = "", restored: bool = False) -> None:
        node = self.nodes[name]
        assert node.running is None
        node.epoch += 1
        node.incarnation += 1
        key = node.member.signing_key
        base = decode_checkpoint(node.base) if node.base is not None else None
        replica = Replica(cluster or node.cluster, Scribe.verify, [decode_edit(raw) for raw in node.disk], base)
        identity = EngineIdentity(
            node.name, node.member.actor, node.epoch, self.random.randbytes(16), lambda body: Scribe.sign_with(key, body),
            Scribe.verify, node.bootstrap, restored,
        )  # fmt: skip
        streams = {n: decode_stream(blob, self.now) for n, blob in node.streams.items() if n != node.name}
        node.running = Engine(identity, replica, streams, Random(self.random.random()), self.now, compact_after_edits=self.collect_edits)
        node.paused, node.inbox, node.unread, node.links = False, [], {}, {}
        self._after(node, node.engine.start(self.now))
        node.due_ms = self.now + TICK_MS
        self._tick_at(node, self.now + self.random.randrange(1, TICK_MS))

    def kill(self, name: str) -> None:
        """Simulate SIGKILL: the connections close, and a commit in progress may or may not be durable."""
        node = self.nodes[name]
        node.streams = {n: encode_stream(s) for n, s in node.engine.health.streams.items()}
        node.running = None
        node.incarnation += 1
        node.links = {}
        for commit in [c for c in self._commits if c[0] is node]:
            self._commits.remove(commit)
            if self.random.random() < 0.5:
                self._persist(node, commit[2])
        for other in self.nodes.values():
            self._break(other, node)

    def pause(self, name: str) -> None:
        """Simulate SIGSTOP: the connections stay open, and incoming events are queued."""
        self.nodes[name].paused = True

    def resume(self, name: str) -> None:
        node = self.nodes[name]
        node.paused = False
        inbox, node.inbox = node.inbox, []
        for event in inbox:
            self.dispatch(node, event)
        self.dispatch(node, Tick())

    @property
    def up(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.running is not None]

    # -- the network --------------------------------------------------------------------------------------------------

    def partition(self, *groups: Iterable[str]) -> None:
        """Partition the network so that nodes reach only their own group."""
        sides = [set(group) for group in groups]
        self.heal()
        for a in self.nodes:
            for b in self.nodes:
                if a != b and not any(a in side and b in side for side in sides):
                    self.cut.add((a, b))
        for a, b in sorted(self.cut):
            self._break(self.nodes[a], self.nodes[b])

    def heal(self) -> None:
        """Remove all partitions, so that the next connection attempt succeeds."""
        self.cut.clear()

    def calm(self) -> None:
        """Disable all random faults. Killed or paused nodes and partitions are not affected."""
        self.loss = self.duplicate = self.refuse = self.commit_failure = 0.0
        self.jitter_ms = 0

    def _label(self, node: Node) -> str:
        return next(label for label, other in self.nodes.items() if other is node)

    def _wired(self, node: Node, peer: Node) -> bool:
        ends = self._label(node), self._label(peer)
        return ends not in self.cut and ends[::-1] not in self.cut

    def _by_key(self, key: str) -> Node | None:
        return next((n for n in self.nodes.values() if n.member.curve_key == key and n.running is not None), None)

    def _break(self, node: Node, peer: Node) -> None:
        link = node.links.get(peer.member.curve_key)
        if link is not None and link.up:
            link.up = False
            link.generation += 1
            link.in_flight = 0
            self._later(self.random.randint(1, 5), node, lambda: self.dispatch(node, PeerDown(peer.member.curve_key)))
            self._connect_later(node, peer.member.curve_key, 100)

    def _connect_later(self, node: Node, key: str, ms: int) -> None:
        link = node.links.get(key)
        if link is not None:
            generation = link.generation
            self._later(ms, node, lambda: self._connect(node, key, generation))

    def _connect(self, node: Node, key: str, generation: int) -> None:
        link, peer = node.links.get(key), self._by_key(key)
        if link is None or link.up or link.generation != generation:
            return
        if peer is None or peer.paused or not self._wired(node, peer) or not peer.engine.allowed(node.member.curve_key):
            if peer is not None and self._wired(node, peer) and peer.engine.is_retired_key(node.member.curve_key):
                self.dispatch(peer, Knocked(node.member.curve_key))
            self._connect_later(node, key, self.random.randint(200, 500))
            return
        link.up, link.in_flight, link.last_arrival_ms = True, 0, 0
        self.dispatch(node, PeerUp(key))

    def _transmit(self, node: Node, key: str, message: WireMessage, frames: tuple[bytes, bytes]) -> bool:
        link = node.links.get(key)
        if link is None or not link.up or link.in_flight >= self.capacity or self.random.random() < self.refuse:
            return False
        self.sent[type(message).__name__] += 1
        self.bytes_sent += len(frames[1])
        peer = self._by_key(key)
        if peer is None or (self._label(node), self._label(peer)) in self.mute:
            return True
        if isinstance(message, Delta):
            self.cells[peer.name] += sum(len(part.cells) for part in message.health)
        copies = 0 if self.random.random() < self.loss else 2 if self.random.random() < self.duplicate else 1
        for _ in range(copies):
            delay = self.random.randint(1, LATENCY_MS) + (self.random.randint(0, self.jitter_ms) if self.jitter_ms else 0)
            self._worst_delay_ms = max(self._worst_delay_ms, delay)
            arrival = self.now + delay
            if not self.jitter_ms:
                arrival = link.last_arrival_ms = max(arrival, link.last_arrival_ms)
            link.in_flight += 1
            self._at(arrival, partial(self._arrive, node, peer, (peer.incarnation, link.generation), link, frames))
        return True

    def _arrive(self, node: Node, peer: Node, sent_in: tuple[int, int], link: Link, frames: tuple[bytes, bytes]) -> None:
        incarnation, generation = sent_in
        if link.generation != generation:
            return
        link.in_flight -= 1
        if peer.incarnation != incarnation or peer.running is None:
            return
        if not peer.reads:
            self.dispatch(peer, MessageReceived(node.member.curve_key, *frames))
            return
        idle = not peer.unread
        peer.unread.setdefault(node.member.curve_key, []).append(MessageReceived(node.member.curve_key, *frames))
        if idle:
            self._read_next(peer)

    def _read_next(self, node: Node) -> None:
        """Schedule the oldest message of the next sender, after the time that reading it takes."""
        key = next(iter(node.unread))
        size = len(node.unread[key][0].body)
        self._later(size // max(1, node.reads), node, partial(self._read, node, key))

    def _read(self, node: Node, key: str) -> None:
        waiting = node.unread.pop(key)
        self.dispatch(node, waiting.pop(0))
        if waiting:
            node.unread[key] = waiting
        if node.unread:
            self._read_next(node)

    # -- events and effects -------------------------------------------------------------------------------------------

    def dispatch(self, node: Node, event: EngineEvent) -> None:
        if node.running is None:
            return
        if node.paused:
            node.inbox.append(event)
            return
        self._after(node, node.running.handle(event, self.now))
        if self.now + node.running.tick_ms < node.due_ms:
            self._tick_at(node, self.now + node.running.tick_ms)

    def _after(self, node: Node, effects: list[EngineEffect]) -> None:
        head = node.engine.health.own.stream.head
        self._heartbeat_times.setdefault((head.actor, head.epoch, head.beat), self.now)
        pending = list(effects)
        while pending:
            effect = pending.pop(0)
            match effect:
                case Send():
                    self._check_durable(node, effect.message)
                    frames = codec.encode_message(effect.message, node.engine.identity.session)
                    for key in effect.keys:
                        if not self._transmit(node, key, effect.message, frames):
                            pending += node.engine.handle(SendRefused(key, effect.message), self.now)
                case Commit():
                    commit = (node, node.incarnation, effect.batch)
                    self._commits.append(commit)
                    self._at(self.now + self.random.randint(*self.commit_ms), partial(self._commit_done, commit))
                case InstallCheckpoint():
                    self._later(self.random.randint(*self.commit_ms), node, partial(self._checkpoint_done, node, effect))
                case SetEpoch():
                    self._later(self.random.randint(*self.commit_ms), node, partial(self._epoch_done, node, effect.epoch))
                case Connect():
                    old = node.links.get(effect.key)
                    node.links[effect.key] = Link(generation=old.generation + 1 if old else 0)
                    self._connect_later(node, effect.key, self.random.randint(1, 20))
                case Disconnect():
                    node.links.pop(effect.key).generation += 1
                case Reconnect():
                    link = node.links[effect.key]
                    link.up, link.generation = False, link.generation + 1
                    self._connect_later(node, effect.key, 20)
                case Accepted():
                    node.accepted[effect.request] = effect.dot
                case Rejected():
                    node.rejected[effect.request] = effect
                case Finding():
                    node.alarms.append(effect)
                case Publish():
                    node.published.append(effect)
                    node.standings += [(self.now, name, node.engine.freshness(name, self.now)) for name in sorted(effect.freshness)]

    def _commit_done(self, commit: tuple[Node, int, tuple[SignedEdit, ...]]) -> None:
        if commit not in self._commits:
            return
        self._commits.remove(commit)
        node, _, batch = commit
        if self.random.random() < self.commit_failure:
            self.dispatch(node, CommitFailed(batch, "disk full"))
            return
        self._persist(node, batch)
        self.dispatch(node, Committed(batch))

    def _checkpoint_done(self, node: Node, effect: InstallCheckpoint) -> None:
        node.base = effect.base
        if effect.log is None:
            gone = set(effect.gone)
            node.disk = [raw for raw in node.disk if decode_edit(raw).dot not in gone]
        else:
            node.disk = list(effect.log)
        node.on_disk = {decode_edit(raw).dot for raw in node.disk}
        self.dispatch(node, Rebased())

    def _epoch_done(self, node: Node, epoch: int) -> None:
        node.epoch = epoch
        self.dispatch(node, EpochSet(epoch))

    def _persist(self, node: Node, batch: tuple[SignedEdit, ...]) -> None:
        for signed in batch:
            assert signed.dot not in node.on_disk, f"{node.name} commits {signed.dot} twice"
            assert self._dots.setdefault(signed.dot, signed.raw) == signed.raw, f"{signed.dot} names two edits"
            node.disk.append(signed.raw)
            node.on_disk.add(signed.dot)

    def _check_durable(self, node: Node, message: WireMessage) -> None:
        if isinstance(message, Delta) and not (message.push and not node.engine.mesh.view.full_mesh):
            assert all(decode_edit(raw).dot in node.on_disk for raw in message.edits[:20]), "sent before it is durable"
        elif isinstance(message, Digest):
            stable = node.engine.replica.stable_clock
            for actor, counter in message.clock.items():
                assert Dot(actor, counter) in node.on_disk or counter <= stable.get(actor, 0), "advertised before it is durable"

    def _check_ages(self, node: Node) -> None:
        slack = 8 * self._worst_delay_ms
        for stream in node.engine.health.streams.values():
            made = self._heartbeat_times.get((stream.head.actor, stream.head.epoch, stream.head.beat))
            if stream.fresh and made is not None and stream.node != node.name:  # a restored node restarts its heartbeat count
                assert stream.age_ms(self.now) >= self.now - made - slack, f"{node.name} takes {stream.node} for younger than it is"

    # -- time ---------------------------------------------------------------------------------------------------------

    def _at(self, time: int, call: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._agenda, (time, self._number, call))

    def _later(self, ms: int, node: Node, call: Callable[[], None]) -> None:
        incarnation = node.incarnation
        self._at(self.now + ms, lambda: call() if node.incarnation == incarnation else None)

    def _tick_at(self, node: Node, time: int) -> None:
        node.due_ms = time
        self._later(time - self.now, node, lambda: self._tick(node, time))

    def _tick(self, node: Node, time: int) -> None:
        if node.due_ms != time:
            return  # an earlier tick has replaced this one
        if not node.paused:
            self.dispatch(node, Tick())
            if self.check_ages:
                self._check_ages(node)
        self._tick_at(node, self.now + node.engine.tick_ms)

    def run(self, ms: int) -> None:
        end = self.now + ms
        while self._agenda and self._agenda[0][0] <= end:
            time, _, call = heapq.heappop(self._agenda)
            self.now = max(self.now, time)
            call()
        self.now = end

    def until(self, condition: Callable[[], bool], within_ms: int, what: str = "the condition") -> int:
        """Run until the condition is true and return the elapsed milliseconds. Fail after `within_ms`."""
        start = self.now
        while not condition():
            assert self.now - start < within_ms, f"{what} does not hold after {within_ms} ms"
            self.run(50)
        return self.now - start

    # -- actions and queries for tests ---------------------------------------------------------------------------------

    def edit(
        self, name: str, changes: Mapping[str, Options | None], *, kind: str = CHANGE, covers: Mapping[str, tuple[Dot, ...]] | None = None
    ) -> int:
        self._requests += 1
        self.dispatch(self.nodes[name], LocalEdit(self._requests, changes, self.now / 1000, "test", kind, covers or {}))
        return self._requests

    def report(self, name: str, **states: str) -> None:
        self.dispatch(self.nodes[name], LocalSnapshot(tuple(Cell("multipath.map", w, s) for w, s in states.items())))

    def made(self, name: str, *requests: int) -> bool:
        """Return whether the node has acknowledged all of these requests."""
        node = self.nodes[name]
        assert not node.rejected.keys() & set(requests), node.rejected
        return node.accepted.keys() >= set(requests)

    def converged(self, *names: str) -> bool:
        nodes = [self.nodes[n] for n in names] if names else self.up
        first = nodes[0].engine.replica.registers
        return all(
            n.engine.replica.registers.clock == first.clock and n.engine.replica.registers.state_hash == first.state_hash for n in nodes
        )

    def shown(self, at: str, of: str) -> dict[str, str]:
        stream = self.nodes[at].engine.health.streams.get(of)
        return {c.id: c.state for c in stream.cells()} if stream else {}

    def sees(self, at: str, of: str) -> Freshness:
        return self.nodes[at].engine.freshness(of, self.now)

    def value(self, at: str, key: str) -> Options | None:
        return self.nodes[at].engine.replica.registers.value(key)

    def all_see(self, standing: Freshness) -> bool:
        return all(self.sees(a, n.name) is standing for a in self.nodes if self.nodes[a].running for n in self.up if n is not self.nodes[a])

    def settled(self) -> "World":
        """Run until every node sees all others as fresh, and return the world."""
        self.until(lambda: self.all_see(Freshness.FRESH), 10_000, "that all nodes see each other")
        assert self.converged()
        return self

    def check_accepted(self) -> None:
        """Assert that every running node has every acknowledged edit."""
        for node in self.nodes.values():
            for dot in node.accepted.values():
                for other in self.up:
                    assert other.engine.replica.raw(dot) == self._dots[dot]
