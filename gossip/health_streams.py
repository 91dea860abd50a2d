"""Replication of health streams (each node's signed health reports): storing them, and computing and reassembling their deltas.

Each node is the only writer of its own signed stream, whose content is versioned by (epoch, seq). A digest lists the version of
each stream that its sender has. The reply contains a delta for each stream with newer content, or just the heartbeat if only that
is newer. A delta that is too large for one message is split into parts, which the receiver reassembles before merging.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

import msgspec

from gossip.report_receipts import NO_REPORT, ReportReceipts
from gossip.wire.codec import batch_by_size
from gossip.wire.messages import Beat, Digest, StreamVersion
from store.health.streams import Head, HealthDelta, HealthStream, MergeResult, OwnStream, StoredEntry, new_stream, pack_entries
from store.limits import limit
from store.replica.auth.members import Registry
from store.replica.edits import Verify

FIELD_NAMES_BYTES = 52
"""Bytes that field names add to an entry on the wire, beyond the size in its `EntryDigest`."""
ENVELOPE_BYTES = 640
"""Bytes of a health delta other than its cells: name, head, hash and signature."""
PART_BYTES = limit("delta_bytes") // 2 - ENVELOPE_BYTES
PART_CELLS = 4096

StreamPosition = tuple[int, int]
"""The epoch and seq of a stream's content."""
NameRange = tuple[str, str]
"""An inclusive range of node names. An empty last name means no upper bound."""
ALL_NODES: NameRange = ("", "")
NO_NODES: NameRange = ("~", "~")
"""An empty range, because no node can have this name."""

_ERROR_COUNTERS = {
    MergeResult.FORGED: "health_forged",
    MergeResult.EQUIVOCATION: "health_equivocation",
    MergeResult.MISMATCH: "health_mismatch",
    MergeResult.GAP: "health_gap",
    MergeResult.OVERSIZED: "health_oversized",
}

assert limit("stream_bytes") + limit("stream_cells") * FIELD_NAMES_BYTES < (PART_BYTES - limit("cell_bytes")) * 256, (
    "the parts of the largest map"
)


@dataclass(slots=True)
class _Assembly:
    """The parts of a multi-part delta received so far from one peer.

    Each part is packed on arrival, and `first` has no cells. Decoded cells are several times larger, and after a fabric failure
    the parts of all peers arrive interleaved.
    """

    first: HealthDelta
    parts: dict[int, list[StoredEntry]] = field(default_factory=dict)
    size: int = 0

    def matches(self, delta: HealthDelta) -> bool:
        """Return whether the delta is a part of this assembly. Its heartbeat, signature and age may be newer."""
        first, other = self.first, delta
        return (first.node, first.head.actor, first.head.content, first.base, first.parts, first.map_hash, first.size) == (
            other.node, other.head.actor, other.head.content, other.base, other.parts, other.map_hash, other.size
        )  # fmt: skip


class ReplyCursor(NamedTuple):
    """The point at which the reply to a digest was truncated: the next part to send of a node's delta."""

    node: str
    part: int


class HealthReply(NamedTuple):
    """The reply to a digest: health deltas grouped into messages, newer heartbeats, and a cursor if the reply was truncated."""

    messages: list[tuple[HealthDelta, ...]]
    beats: dict[str, Beat]
    cursor: ReplyCursor | None


class HealthStreams:
    """The health streams of all nodes, including this one.

    Invariants:
    - Every stream belongs to a registered member and has the actor that the registry lists.
    - Only `own` writes this node's stream.
    - No stream exceeds its size limits.
    - At most one delta per peer is being reassembled, and it never grows beyond the size that its node signed.
    """

    def __init__(self, own: OwnStream, streams: Mapping[str, HealthStream], verify: Verify, counters: Counter[str]) -> None:
        self.own = own
        self.streams: dict[str, HealthStream] = {**streams, own.stream.node: own.stream}
        self.awaits_first_report = False
        """Whether this node has yet to observe its host. Its empty stream is withheld, because it would replace the last report."""
        self.receipts = ReportReceipts()
        self._verify = verify
        self._counters = counters
        self._assemblies: dict[str, _Assembly] = {}
        self._refused: dict[str, Head] = {}
        """The latest head of each stream that was refused as too large."""

    def prune(self, registry: Registry) -> set[str]:
        """Remove the streams whose actor is no longer registered under that name, and return their names."""

        def is_registered(name: str, head: Head) -> bool:
            return (member := registry.by_name.get(name)) is not None and member.actor == head.actor

        removed = {name for name, stream in self.streams.items() if not is_registered(name, stream.head)} - {self.own.stream.node}
        for name in removed:
            del self.streams[name]
        self._refused = {name: head for name, head in self._refused.items() if is_registered(name, head)}
        return removed

    def forget_peer(self, sender: str) -> None:
        """Discard a partly received delta from this peer."""
        self._assemblies.pop(sender, None)

    def places(self, span: NameRange = ALL_NODES) -> dict[str, StreamVersion]:
        """Return the health section of a digest: the version of each stream in the range."""
        first, last = span
        return {
            name: StreamVersion(stream.head.actor[:4], stream.head.epoch, stream.head.seq, stream.head.beat, stream.map_hash[:4])
            for name, stream in self.streams.items()
            if first <= name and (not last or name <= last) and not self._is_withheld(name)
        }

    def _is_withheld(self, node: str) -> bool:
        return self.awaits_first_report and node == self.own.stream.node

    def heartbeat(self, node: str, now_ms: int) -> Beat:
        """Return the latest heartbeat of a node, whose stream must be present."""
        stream = self.streams[node]
        head = stream.head
        return Beat(head.actor[:4], head.epoch, head.seq, head.beat, head.clock_tag, stream.age_ms(now_ms), stream.signature)

    @property
    def refused(self) -> dict[str, StreamPosition]:
        """The latest position of each stream that was refused as too large. Peers need not send it again."""
        return {name: head.content for name, head in self._refused.items()}

    def record_positions(self, digest: Digest, sender: str, now_ms: int) -> None:
        """Record in `receipts` how far the digest's sender has got in its own stream and in this node's stream."""
        if (announced := digest.health.get(sender)) is not None:
            self.receipts.record_announcement(sender, (announced.epoch, announced.seq), now_ms)
        if self.awaits_first_report:
            return
        own = self.own.stream
        version = digest.health.get(own.node)
        first, last = digest.span
        if version is not None and version.actor_tag == own.head.actor[:4]:
            self.receipts.record_receipt(sender, (version.epoch, version.seq), own.head.content, now_ms)
        elif first <= own.node and (not last or own.node <= last):
            self.receipts.record_receipt(sender, NO_REPORT, own.head.content, now_ms)

    def has_outdated_report(self, node: str, now_ms: int) -> bool:
        """Return whether a node is known to have a newer report than the one that has arrived here."""
        stream = self.streams.get(node)
        return stream is not None and self.receipts.is_outdated(node, stream.head.content, now_ms)

    def missing_at_peer(self, digest: Digest, asker: str, now_ms: int) -> tuple[list[str], dict[str, Beat]]:
        """Return the nodes whose content the digest's sender needs (stalest first) and the newer heartbeats, except refused streams."""
        wants_full = set(digest.whole)
        first, last = digest.span
        content, beats = [], {}
        for name, stream in self.streams.items():
            head, version = stream.head, digest.health.get(name)
            if name < first or (last and name > last) or name == asker or digest.refused.get(name) == head.content:
                continue
            if self._is_withheld(name):
                continue
            if version is None or name in wants_full or version.actor_tag != head.actor[:4] or (version.epoch, version.seq) < head.content:
                content.append(name)
            elif (version.epoch, version.seq) == head.content and version.beat < head.beat:
                beats[name] = self.heartbeat(name, now_ms)
        content.sort(key=lambda n: ((p.epoch, p.seq) if (p := digest.health.get(n)) else (0, 0), n))
        return content, beats

    def build_reply(self, digest: Digest, asker: str, cursor: ReplyCursor | None, now_ms: int) -> HealthReply:
        """Build the reply to a digest, in at most `answer_parts` messages.

        A delta that was truncated last time resumes at `cursor`, so that a delta of any size eventually gets through.
        """
        wants_full = set(digest.whole)
        content, beats = self.missing_at_peer(digest, asker, now_ms)
        messages: list[tuple[HealthDelta, ...]] = []
        group: list[HealthDelta] = []
        used = 0
        for node in content:
            version = digest.health.get(node)
            same_stream = version is not None and node not in wants_full and version.actor_tag == self.streams[node].head.actor[:4]
            parts = self.deltas(node, (version.epoch, version.seq) if version and same_stream else None, now_ms)
            start = cursor.part % len(parts) if cursor is not None and cursor.node == node else 0
            for position in (*range(start, len(parts)), *range(start)):
                size = self._wire_bytes(parts[position])
                if group and used + size > limit("delta_bytes"):
                    messages.append(tuple(group))
                    group, used = [], 0
                    if len(messages) >= limit("answer_parts"):
                        return HealthReply(messages, beats, ReplyCursor(node, position))
                group.append(parts[position])
                used += size
        if group:
            messages.append(tuple(group))
        return HealthReply(messages, beats, None)

    def newer_at_peer(self, places: Mapping[str, StreamVersion], registry: Registry) -> list[str]:
        """Return the nodes for which a peer with these stream versions has newer content than this node."""
        names = []
        for name, version in places.items():
            member = registry.by_name.get(name)
            if name == self.own.stream.node or member is None or member.actor[:4] != version.actor_tag:
                continue
            stream = self.streams.get(name)
            position = (version.epoch, version.seq)
            newer = stream is None or stream.head.actor != member.actor or stream.head.content < position
            if newer and not self._was_refused(name, member.actor, position):
                names.append(name)
        return names

    def peer_has_newer_heartbeats(self, places: Mapping[str, StreamVersion]) -> bool:
        """Return whether a peer with these stream versions has newer heartbeats for content that this node has."""
        own = self.own.stream.node
        return any(
            name != own and (stream := self.streams.get(name)) is not None and stream.head.actor[:4] == version.actor_tag
            and stream.head.content == (version.epoch, version.seq) and stream.head.beat < version.beat
            for name, version in places.items()
        )  # fmt: skip

    def conflicting_own_epoch(self, places: Mapping[str, StreamVersion]) -> int | None:
        """Return the epoch of a peer's copy of this node's stream if that copy is ahead or has different content, otherwise None."""
        head = self.own.stream.head
        version = places.get(self.own.stream.node)
        if version is None or version.actor_tag != head.actor[:4]:
            return None
        position = (version.epoch, version.seq)
        differs = position == head.content and version.map_tag != self.own.stream.map_hash[:4]
        ahead = differs or position > head.content or (version.epoch, version.beat) > head.heartbeat_position
        return version.epoch if ahead else None

    def deltas(self, node: str, since: StreamPosition | None, now_ms: int) -> list[HealthDelta]:
        """Return the node's changes since a position (all content if None), split into parts that each fit a message."""
        stream = self.streams[node]
        return split_delta(stream.delta(since, now_ms), stream.entries)

    def merge_delta(self, delta: HealthDelta, registry: Registry, now_ms: int, sender: str = "") -> MergeResult:
        """Merge a delta received from the peer `sender`."""
        member = registry.by_name.get(delta.node)
        if member is None or member.actor != delta.head.actor or delta.node == self.own.stream.node:
            return MergeResult.OLD
        result = self._merge(delta, now_ms, sender, partial(self._verify, member.signing_key))
        if result is MergeResult.TAKEN:
            self._refused.pop(delta.node, None)
        elif result is MergeResult.OVERSIZED:
            self._refused[delta.node] = delta.head
        if result in _ERROR_COUNTERS:
            self._counters[_ERROR_COUNTERS[result]] += 1
        return result

    def merge_heartbeat(self, node: str, beat: Beat, registry: Registry, now_ms: int) -> MergeResult:
        """Merge a relayed heartbeat. Return BEAT, OLD, FORGED, or GAP if it refers to content that has not arrived yet."""
        stream, member = self.streams.get(node), registry.by_name.get(node)
        if member is None or node == self.own.stream.node or member.actor[:4] != beat.actor_tag:
            return MergeResult.OLD
        position = (beat.epoch, beat.seq)
        if stream is None or stream.head.actor != member.actor or position > stream.head.content:
            return MergeResult.OLD if self._was_refused(node, member.actor, position) else MergeResult.GAP
        head = Head(stream.head.actor, beat.epoch, beat.seq, beat.beat, beat.clock_tag)
        return stream.merge_heartbeat(head, beat.signature, beat.age_ms, now_ms, partial(self._verify, member.signing_key))

    def _was_refused(self, node: str, actor: bytes, content: StreamPosition) -> bool:
        refused = self._refused.get(node)
        return refused is not None and refused.actor == actor and content <= refused.content

    def _merge(self, delta: HealthDelta, now_ms: int, sender: str, verify: Callable[[bytes, bytes], bool]) -> MergeResult:
        current = self.streams.get(delta.node)
        if current is not None and current.head.actor == delta.head.actor and delta.head.content < current.head.content:
            return MergeResult.OLD
        if self._was_refused(delta.node, delta.head.actor, delta.head.content):
            return MergeResult.OLD
        packed = None
        if delta.parts > 1:
            if delta.part >= delta.parts or not verify(delta.body, delta.signature):
                return MergeResult.FORGED
            if delta.size > limit("stream_bytes"):
                return MergeResult.OVERSIZED
            is_repeat = current is not None and (current.head.actor, current.head.content) == (delta.head.actor, delta.head.content)
            # Of content that is already here, only the head is of interest.
            assembled = self._assemble(msgspec.structs.replace(delta, cells=()) if is_repeat else delta, sender)
            if isinstance(assembled, MergeResult):
                return assembled
            packed = assembled
        if current is not None and current.head.epoch >= delta.head.epoch and current.head.actor == delta.head.actor:
            return current.merge(delta, now_ms, verify, packed)
        stream, result = new_stream(delta, now_ms, verify, packed)
        if stream is not None:
            self.streams[delta.node] = stream
        return result

    def _assemble(self, delta: HealthDelta, sender: str) -> list[StoredEntry] | MergeResult:
        """Add a part, and return all entries once the delta is complete. Return OLD until then, or MISMATCH if it is too large."""
        assembly = self._assemblies.get(sender)
        if assembly is None or not assembly.matches(delta):
            assembly = self._assemblies[sender] = _Assembly(msgspec.structs.replace(delta, cells=()))
        if delta.part not in assembly.parts:
            assembly.parts[delta.part] = pack_entries(delta)
            assembly.size += sum(entry.size for entry in assembly.parts[delta.part])
        if assembly.size > delta.size:
            del self._assemblies[sender]
            return MergeResult.MISMATCH
        if len(assembly.parts) < delta.parts:
            return MergeResult.OLD
        del self._assemblies[sender]
        return [entry for part in sorted(assembly.parts) for entry in assembly.parts[part]]

    def _wire_bytes(self, delta: HealthDelta) -> int:
        """Return an upper bound on the delta's encoded size."""
        entries = self.streams[delta.node].entries
        return ENVELOPE_BYTES + sum(entries[entry.cell.key].size + FIELD_NAMES_BYTES for entry in delta.cells)


def split_delta(delta: HealthDelta, entries: Mapping[tuple[str, str], StoredEntry]) -> list[HealthDelta]:
    """Split a delta into parts of about `PART_BYTES`. The sizes come from `entries`, the stream that the delta was made from."""
    parts = list(batch_by_size(delta.cells, PART_BYTES, lambda entry: entries[entry.cell.key].size + FIELD_NAMES_BYTES, PART_CELLS))
    if len(parts) <= 1:
        return [delta]
    return [msgspec.structs.replace(delta, cells=cells, part=n, parts=len(parts)) for n, cells in enumerate(parts)]
