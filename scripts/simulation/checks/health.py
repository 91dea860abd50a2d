"""Checks of the health and the peer status that engines show for each other (invariant 6)."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from apply.cells.node_maps import MapReader
from gossip.events import Publish
from gossip.peers.heartbeats import STALE_MS
from gossip.wire.messages import Delta
from scripts.simulation.checks.sometimes import sample_coverage
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import AgeErrors, Frame
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.world import World
from store.health.matrix import Freshness
from store.health.streams import Head, HealthStream

HeartbeatId = tuple[bytes, int, int]
ContentVersion = tuple[bytes, int, int]
Content = Mapping[tuple[str, str], str]
SAMPLE_EVERY = 16
"""In a large simulation, only one in this many messages and publications is checked."""
STEADY_MS = 20_000
"""This long after the last fault, no node may consider a running node offline."""


def _heartbeat_id(head: Head) -> HeartbeatId:
    return (head.actor, head.epoch, head.beat)


class HeldHeartbeat(NamedTuple):
    """The newest heartbeat that a machine has of a stream, and the age that it shows for it."""

    head: Head
    age_ms: int


@dataclass(slots=True)
class ObservedHealth:
    """The health state that a machine's current process last published or received."""

    own: object = None
    """The head of the machine's own stream."""
    freshness: dict[str, Freshness] = field(default_factory=dict)
    positions: dict[str, tuple[bytes, tuple[int, int]]] = field(default_factory=dict)
    readers: defaultdict[str, MapReader] = field(default_factory=lambda: defaultdict(MapReader))
    lag: dict[str, int] = field(default_factory=dict)
    """The maximum amount by which this machine underestimates the age of each stream, in milliseconds."""
    before: dict[str, HeldHeartbeat] = field(default_factory=dict)
    """The heartbeats of the streams in an incoming frame, before the engine handled the frame."""


class HealthChecks:
    """Health checks against the true time of each heartbeat and the true content of each stream."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.exhaustive = world.small
        self._observed: dict[Machine, ObservedHealth] = {}
        self.steady_since: int | None = None
        self.strict_liveness = False
        """If set, no node may ever consider a running node offline."""
        self.forked: frozenset[bytes] = frozenset()
        """The identities that were restored or cloned, and whose streams may therefore have forked."""
        self._heartbeat_times: dict[HeartbeatId, int] = {}
        self._contents: dict[ContentVersion, list[Content]] = {}
        self._sampled = 0

    def fail(self, machine: Machine, text: str) -> None:
        """Raise a `Violation` of invariant 6."""
        raise Violation(6, machine.label, text, self.world.now)

    def allow_fork(self, machine: Machine) -> None:
        """Allow this identity to reuse sequence numbers from now on."""
        self.forked |= {machine.member.actor}

    def age_errors(self, machine: Machine, message: Delta) -> AgeErrors:
        """Return, for each stream whose age is in the message, by how much that age is too low."""
        self._sampled += 1
        if not self.exhaustive and self._sampled % SAMPLE_EVERY:
            return ()
        streams = machine.running.health.streams
        claims = []
        ages = {delta.node: delta.age_ms for delta in message.health}
        ages.update({name: beat.age_ms for name, beat in message.beats.items()})
        for name, age in ages.items():
            stream = streams.get(name)
            if stream is None:
                continue
            heartbeat = _heartbeat_id(stream.head)
            sent_at = self._heartbeat_times.get(heartbeat)
            if sent_at is not None:
                claims.append((name, heartbeat, self.world.now - sent_at - age))
        return tuple(claims)

    def started(self, machine: Machine) -> None:
        """Reset the record for a new process."""
        self._observed[machine] = ObservedHealth()
        self.record_own_stream(machine)

    def before_frame(self, machine: Machine, frame: Frame) -> None:
        """Record the stream heads before the engine handles the frame."""
        if frame.ages:
            streams = machine.running.health.streams
            local_now = machine.now(self.world.now)
            held = (streams[name] for name, _, _ in frame.ages if name in streams)
            self._observed[machine].before = {stream.node: HeldHeartbeat(stream.head, stream.age_ms(local_now)) for stream in held}

    def after_frame(self, machine: Machine, frame: Frame) -> None:
        """Check the ages that a frame updated.

        A newer heartbeat is never older than the one before it. An age may only be too low by the frame's transit time plus the sender's
        own error, or by as much as that of the earlier heartbeat was.
        """
        if not frame.ages:
            return
        streams, now, observed = machine.running.health.streams, self.world.now, self._observed[machine]
        for name, heartbeat, sender_error in frame.ages:
            stream = streams.get(name)
            before = observed.before.get(name)
            if stream is None or (before is not None and stream.head is before.head):
                continue
            inherited_error = self._check_not_older(machine, stream, before)
            if not stream.fresh:
                continue
            if _heartbeat_id(stream.head) != heartbeat:
                continue
            lag = now - self._heartbeat_times[heartbeat] - stream.age_ms(machine.now(now))
            allowed = max(max(0, sender_error) + now - frame.sent_ms, inherited_error)
            if lag > allowed + 1:
                self.fail(machine, f"the health of {name} appears {lag - allowed} ms more recent than is possible")
            observed.lag[name] = max(lag, 0)

    def _check_not_older(self, machine: Machine, stream: HealthStream, before: HeldHeartbeat | None) -> int:
        """Compare a stream's age with that of its previous heartbeat in this epoch. Return by how much that one was too low."""
        if before is None or (before.head.actor, before.head.epoch) != (stream.head.actor, stream.head.epoch):
            return 0
        now = self.world.now
        if (excess := stream.age_ms(machine.now(now)) - before.age_ms) > 0:
            self.fail(machine, f"a newer heartbeat of {stream.node} appears {excess} ms older than the one before it")
        sent_at = self._sent_at(before.head)
        if stream.head.actor in self.forked:
            # Two machines number their heads independently, so the higher head may be the earlier one. It still inherits the age.
            sent_at = min(sent_at, self._sent_at(stream.head))
        return now - sent_at - before.age_ms

    def _sent_at(self, head: Head) -> int:
        return self._heartbeat_times.get(_heartbeat_id(head), self.world.now)

    def record_own_stream(self, machine: Machine) -> None:
        """Record any change to the machine's own stream. This is called after each event."""
        stream = machine.running.health.own.stream
        head = stream.head
        if head is self._observed[machine].own:
            return
        self._observed[machine].own = head
        heartbeat = _heartbeat_id(head)
        self._heartbeat_times[heartbeat] = self.world.now
        position = (head.actor, head.epoch, head.seq)
        if position not in self._contents or machine.member.actor in self.forked:
            content = {key: entry.cell.state for key, entry in stream.entries.items()}
            versions = self._contents.setdefault(position, [])
            if content not in versions:
                versions.append(content)

    def published(self, machine: Machine, effect: Publish) -> None:
        """Check the health and the peer statuses that the engine published."""
        if effect.health:
            self._sampled += 1
            if self.exhaustive or self._sampled % SAMPLE_EVERY == 0:
                for name in sorted(effect.health):
                    self._check_cells(machine, name)
        if effect.freshness:
            for name in sorted(effect.freshness):
                self._check_peer_status(machine, name)

    def _check_cells(self, machine: Machine, name: str) -> None:
        stream = machine.running.health.streams.get(name)
        if stream is None or name == machine.name:
            return
        head = stream.head
        versions = self._contents.get((head.actor, head.epoch, head.seq), ())
        cells = {key: entry.cell.state for key, entry in stream.entries.items()}
        if not any(cells == content for content in versions):
            self.fail(machine, f"the cells of {name} at {head.epoch}.{head.seq} were never reported by that node")
        maps = self._observed[machine].readers[name].read(stream.entries)
        states = frozenset((wwid, cell.state) for wwid, cell in maps.cells.items())
        if stream.entries and not (maps.complete and (name, states) in self.world.reported_maps):
            self.fail(machine, f"the maps of {name} at {head.epoch}.{head.seq} are in states that its host never had")
        positions = self._observed[machine].positions
        before = positions.get(name)
        if before is not None and before[0] == head.actor and head.content < before[1] and head.actor not in self.forked:
            self.fail(machine, f"the cells of {name} go back from {before[1]} to {head.content}")
        positions[name] = (head.actor, head.content)

    def _check_peer_status(self, machine: Machine, name: str) -> None:
        engine, now = machine.running, self.world.now
        freshness = engine.freshness(name, machine.now(now))
        before = self._observed[machine].freshness.get(name)
        self._observed[machine].freshness[name] = freshness
        if freshness is not Freshness.OFFLINE or before in (None, Freshness.OFFLINE, Freshness.UNHEARD, Freshness.LEFT):
            return
        self.world.coverage["called offline"] += 1
        target = self.world.machines.get(name)
        if target is None or not target.up:
            return
        steady = self.steady_since is not None and now - self.steady_since > STEADY_MS
        if steady or (self.strict_liveness and now - target.since_ms > 1_000):
            self.fail(machine, f"{name} is shown as offline, but is running")

    def every_second(self) -> None:
        """Check, once per simulated second, that no node is shown as fresh whose last heartbeat is too old."""
        now = self.world.now
        observers = [m for m in self.world.machines.values() if m.up]
        if not self.exhaustive and observers:
            observers = [observers[now // 1_000 % len(observers)]]
        for machine in observers:
            sample_coverage(self.world, machine)
            engine, local_now = machine.running, machine.now(now)
            for name, stream in engine.health.streams.items():
                if name == machine.name or engine.freshness(name, local_now) is not Freshness.FRESH:
                    continue
                sent_at = self._heartbeat_times.get(_heartbeat_id(stream.head))
                if sent_at is not None and now - sent_at > STALE_MS + self._observed[machine].lag.get(name, 0) + 5 and self.exhaustive:
                    self.fail(machine, f"{name} is shown as fresh {now - sent_at} ms after its last heartbeat")
