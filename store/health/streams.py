"""Health streams: each node's signed, versioned map of its cells (one health report per resource), replicated by deltas.

A stream has a single writer, the node that it describes. `(epoch, seq)` orders its content. The epoch is a boot counter, and seq
counts the content changes within an epoch from 0. Every cell carries the seq of its last change, and a removed cell remains as an
`absent` tombstone. A delta from any base therefore consists of the cells with a greater seq. Any node that has the stream can
produce a delta for any receiver, and merging keeps the newest version of each cell.

`beat` counts heartbeats and advances even if the content does not change. Ages need no synchronised clocks. A heartbeat is sent
with its age in milliseconds, and each node adds the time for which it has held it, measured on a clock that keeps running during
suspend.

At every heartbeat, the node signs the stream's position, the heartbeat counter, and the hash and size of the whole map. The hash
covers every field of every entry. A receiver must arrive at that hash after merging, or it requests the whole map again. A relay
can therefore neither change nor omit anything, nor forge a heartbeat. Only the age is unsigned, because every hop adds to it.

Other nodes' cells are stored packed, because a hundred nodes with five hundred maps each have fifty thousand cells.
"""

import hashlib
from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum, IntEnum
from itertools import compress
from operator import is_not
from typing import Annotated, Generic, NamedTuple, TypeVar

import msgspec
from msgspec import Meta

from store.codes.maps import TRUNCATED
from store.health.cells import (
    Cell,
    CellView,
    PackedCell,
    Value,
    canonical_body,
    changed_by_identity,
    compress_body,
    has_same_content,
    is_repeated,
    pack_with_body,
)
from store.limits import limit

ABSENT_STATE = "absent"
UNKNOWN_AGE_MS = 2**40
"""The age of a heartbeat loaded from disk, whose real age is unknown. Elapsed time can be added to it, and it is always stale."""
SMALL_STREAM_BYTES = 16 * 1024
"""The cells of a map up to this size are stored uncompressed. Compression would save little and slow down every change and read."""
UNCOMPRESSED_STATES = frozenset({"degraded", "failed"})
"""Cells in these states are stored uncompressed. They are rare, and arrive in bursts.

When a fabric fails under all LUNs, this saves compressing each cell, for 0.9 kB more memory per cell with four paths.
"""
_Count = Annotated[int, Meta(ge=0, le=2**53)]
_AnyKey = TypeVar("_AnyKey")


TAG_BYTES = 8
"""How many bytes of the hash of its vector clock a node sends with each heartbeat."""


class Head(msgspec.Struct, frozen=True, array_like=True):
    """The position of a stream. `(epoch, seq)` orders its content, and `(epoch, beat)` orders its heartbeats.

    `clock_tag` is a prefix of the hash of the node's committed vector clock. From these tags, nodes learn which edits all members have.
    """

    actor: Annotated[bytes, Meta(min_length=16, max_length=16)]
    epoch: _Count
    seq: _Count
    beat: _Count
    clock_tag: Annotated[bytes, Meta(max_length=TAG_BYTES)] = b""

    @property
    def content(self) -> tuple[int, int]:
        return (self.epoch, self.seq)

    @property
    def heartbeat_position(self) -> tuple[int, int]:
        return (self.epoch, self.beat)


class CellEntry(msgspec.Struct, Generic[Value], frozen=True, array_like=True):
    """A cell and the seq at which it last changed."""

    seq: _Count
    cell: Cell[Value]


class HealthDelta(msgspec.Struct, Generic[Value], frozen=True, array_like=True):
    """The cells of one stream that changed after `base`, with the signed hash of the resulting map.

    `base` is a seq of the same epoch, or 0 for the whole map. `map_hash` and `size` (bytes) describe the whole map at `head`. A
    delta that is too large for one message is split into `parts`, which the receiver reassembles before merging.
    """

    node: Annotated[str, Meta(max_length=255)]
    head: Head
    base: _Count
    age_ms: _Count
    map_hash: Annotated[bytes, Meta(min_length=32, max_length=32)]
    size: _Count
    signature: Annotated[bytes, Meta(max_length=64)]
    cells: Annotated[tuple[CellEntry[Value], ...], Meta(max_length=2 * 4096 + 16)]
    part: _Count = 0
    parts: Annotated[int, Meta(ge=1, le=256)] = 1

    @property
    def body(self) -> bytes:
        """The bytes that `signature` covers."""
        return head_body(self.node, self.head, self.map_hash, self.size)


class MergeResult(Enum):
    """The result of merging a delta."""

    TAKEN = "the content changed"
    BEAT = "only the heartbeat advanced"
    OLD = "the delta contains nothing new"
    GAP = "the delta starts after the local position: request the missing range"
    MISMATCH = "the merged map does not match the signed map: request the whole map"
    FORGED = "the signature is invalid: drop the delta"
    EQUIVOCATION = "the same position was signed with two different contents: raise an alarm"
    OVERSIZED = "the signed map exceeds the size limit: do not request it"


def head_body(node: str, head: Head, map_hash: bytes, size: int) -> bytes:
    """Return the bytes that a node signs: its name, the stream's head, and the hash and size of the map at that head."""
    return msgspec.msgpack.encode(("pathmesh-health", node, head.actor, head.epoch, head.seq, head.beat, head.clock_tag, map_hash, size))


class EntryDigest(NamedTuple):
    """An entry's contribution to its map: its hash (32 bytes) and its size in bytes."""

    digest: bytes
    size: int


_canonical = msgspec.msgpack.Encoder(order="deterministic")


def digest_entry(entry: CellEntry) -> EntryDigest:
    """Return the hash and size of an entry. Fields that a later version adds are excluded, because older versions do not know them."""
    return EntryDigest(*_digest_entry(entry, canonical_body(entry.cell)))


def _digest_entry(entry: CellEntry, encoded_body: bytes) -> tuple[bytes, int]:
    """Hash an entry as one msgpack array of eight elements, reusing `encoded_body`, an array of the sixth and seventh.

    Arrays this short have a one-byte header, so they can be spliced by dropping their first byte.
    """
    cell = entry.cell
    first = _canonical.encode((entry.seq, cell.kind, cell.id, cell.state, cell.reasons))
    body = b"".join((b"\x98", first[1:], encoded_body[1:], _canonical.encode(float(cell.observed_at))))
    return hashlib.sha256(body).digest(), len(body)


class StoredEntry(msgspec.Struct, frozen=True, gc=False):
    """An entry as a stream stores it, with its hash and size. The cell is packed if it belongs to another node."""

    seq: int
    cell: CellView
    digest: bytes
    size: int

    def encodable(self) -> CellEntry:
        """Return the entry for sending or writing to disk. A packed cell encodes like its decoded form, but is not decoded."""
        return CellEntry(self.seq, self.cell.encodable() if isinstance(self.cell, PackedCell) else self.cell.decoded())


def store_own_entry(entry: CellEntry) -> StoredEntry:
    """Prepare one of this node's own entries for storage. Its cell stays unpacked because every report reads it."""
    return StoredEntry(entry.seq, entry.cell, *digest_entry(entry))


def store_peer_entry(entry: CellEntry, *, compressed: bool = True) -> StoredEntry:
    """Prepare another node's entry for storage by packing its cell."""
    body = canonical_body(entry.cell)
    compressed = compressed and entry.cell.state not in UNCOMPRESSED_STATES
    return StoredEntry(entry.seq, pack_with_body(entry.cell, compress_body(body) if compressed else body), *_digest_entry(entry, body))


def pack_entries(delta: HealthDelta) -> list[StoredEntry]:
    """Prepare the entries of a received delta, or of one of its parts, for storage."""
    return [store_peer_entry(entry, compressed=delta.size > SMALL_STREAM_BYTES) for entry in delta.cells]


def changed_entry_keys(before: Mapping[_AnyKey, object], after: Mapping[_AnyKey, object]) -> list[_AnyKey]:
    """Return the keys whose entries were added, removed or replaced. The usual case, equal key order, needs no dict lookups."""
    if list(before) == list(after):
        return list(compress(after, map(is_not, before.values(), after.values())))
    return [key for key, stored in after.items() if before.get(key) is not stored] + [key for key in before if key not in after]


def map_hash(digests: Iterable[bytes]) -> bytes:
    """Return the hash of a map (32 bytes): the SHA-256 of its entries' hashes, which must be sorted.

    A sum of the hashes would be unsafe, because other entries with the same sum can be constructed (Wagner 2002).
    """
    return hashlib.sha256(b"".join(digests)).digest()


_Key = tuple[str, str]


class HealthStream:
    """The local copy of one node's health stream.

    Invariants:

    - No entry's seq is greater than the head's.
    - `map_hash` and `size` are derived from the entries' hashes and sizes.
    - `signature` covers exactly `head`, `map_hash` and `size`. It is empty only while the stream is being built.
    """

    def __init__(self, node: str, head: Head, age_ms: int = 0, received_ms: int = 0) -> None:
        self.node = node
        self.head = head
        self.signature = b""
        self.set_entries({})
        self._age_ms = age_ms
        self._received_ms = received_ms
        self.fresh = True
        """False after a restart, until a heartbeat of known age arrives that is newer than the one on disk."""

    def set_entries(self, entries: Mapping[_Key, StoredEntry]) -> None:
        """Replace the content. The caller must not modify the mapping afterwards."""
        self.entries = entries
        self._digests = sorted(e.digest for e in entries.values())
        self.map_hash = map_hash(self._digests)
        self.size = sum(e.size for e in entries.values())

    def _digests_with(self, changed: Mapping[_Key, StoredEntry]) -> tuple[list[bytes], int]:
        """Return the sorted hashes and the size that the map would have with these entries. Other entries are not visited."""
        digests, size = self._digests.copy(), self.size
        for key, stored in changed.items():
            if (old := self.entries.get(key)) is not None:
                del digests[bisect_left(digests, old.digest)]
                size -= old.size
            insort(digests, stored.digest)
            size += stored.size
        return digests, size

    def age_ms(self, now_ms: int) -> int:
        """Return the age of the newest heartbeat in milliseconds: its age on arrival plus the time since."""
        return self._age_ms + max(0, now_ms - self._received_ms)

    def cells(self) -> Iterable[CellView]:
        """Return the cells that exist, without tombstones."""
        return (e.cell for e in self.entries.values() if e.cell.state != ABSENT_STATE)

    def delta(self, base: tuple[int, int] | None, now_ms: int) -> HealthDelta:
        """Return the delta for a receiver at the position `base`, `(epoch, seq)`. For None or another epoch, return the whole map.

        The delta is meant to be encoded: the detail of another node's cells is raw msgpack.
        """
        start = base[1] if base is not None and base[0] == self.head.epoch and base[1] <= self.head.seq else 0
        changed = tuple(e.encodable() for e in self.entries.values() if e.seq > start)
        return HealthDelta(self.node, self.head, start, self.age_ms(now_ms), self.map_hash, self.size, self.signature, changed)

    def merge_heartbeat(
        self, head: Head, signature: bytes, age_ms: int, now_ms: int, verify: Callable[[bytes, bytes], bool]
    ) -> MergeResult:
        """Accept a newer heartbeat for exactly the current content. Return BEAT, OLD or FORGED.

        The signature is verified only if the heartbeat would otherwise be accepted. A heartbeat for newer content is ignored until
        that content arrives, because it would make the current cells look fresher than they are.
        """
        if head.content != self.head.content or head.beat <= self.head.beat or (self.fresh and age_ms >= UNKNOWN_AGE_MS):
            return MergeResult.OLD
        if not verify(head_body(self.node, head, self.map_hash, self.size), signature):
            return MergeResult.FORGED
        self._advance(head, signature, age_ms, now_ms)
        return MergeResult.BEAT

    def _advance(self, head: Head, signature: bytes, age_ms: int, now_ms: int) -> None:
        """Move to a newer head of the same epoch, which cannot be older than the one before it.

        A relay that was paused does not know for how long a message has waited, and so may overstate its age by the whole pause.
        """
        has_earlier_head = bool(self.signature)
        self._age_ms = min(age_ms, self.age_ms(now_ms)) if has_earlier_head else age_ms
        self._received_ms = now_ms
        self.fresh = self._age_ms < UNKNOWN_AGE_MS
        self.head = head
        self.signature = signature

    def merge(
        self, delta: HealthDelta, now_ms: int, verify: Callable[[bytes, bytes], bool], packed: Sequence[StoredEntry] | None = None
    ) -> MergeResult:
        """Merge a delta of the same epoch. `verify(body, signature)` checks a signature against the node's registered key.

        For a delta in several parts, `packed` has the entries of all parts and replaces `delta.cells`.
        """
        if delta.head.epoch != self.head.epoch or delta.head.seq < self.head.seq:
            return MergeResult.OLD
        if delta.head.seq == self.head.seq and self.signature:
            if (delta.map_hash, delta.size) != (self.map_hash, self.size):
                return MergeResult.EQUIVOCATION if verify(delta.body, delta.signature) else MergeResult.FORGED
            return self.merge_heartbeat(delta.head, delta.signature, delta.age_ms, now_ms, verify)
        if delta.base > self.head.seq:
            return MergeResult.GAP
        if not verify(delta.body, delta.signature):
            return MergeResult.FORGED
        if delta.size > limit("stream_bytes"):
            return MergeResult.OVERSIZED
        base = self if delta.base else HealthStream(self.node, self.head)
        changed: dict[_Key, StoredEntry] = {}
        for entry in pack_entries(delta) if packed is None else packed:
            if entry.seq > delta.head.seq:
                return MergeResult.MISMATCH
            key = (entry.cell.kind, entry.cell.id)
            old = changed.get(key) or base.entries.get(key)
            if old is None or old.seq < entry.seq:
                changed[key] = entry
        digests, size = base._digests_with(changed)
        if size != delta.size or map_hash(digests) != delta.map_hash:
            return MergeResult.MISMATCH
        if len(digests) > limit("stream_cells"):
            return MergeResult.OVERSIZED
        self.entries, self._digests, self.map_hash, self.size = {**base.entries, **changed}, digests, delta.map_hash, size
        self._advance(delta.head, delta.signature, delta.age_ms, now_ms)
        return MergeResult.TAKEN


def new_stream(
    delta: HealthDelta, now_ms: int, verify: Callable[[bytes, bytes], bool], packed: Sequence[StoredEntry] | None = None
) -> tuple[HealthStream | None, MergeResult]:
    """Create a stream from the first delta of an epoch. The stream is None if the delta is partial or fails verification."""
    if delta.base:
        return None, MergeResult.GAP
    stream = HealthStream(delta.node, Head(delta.head.actor, delta.head.epoch, 0, 0), 0, now_ms)
    result = stream.merge(delta, now_ms, verify, packed)
    return (stream if result is MergeResult.TAKEN else None), result


class Truncation(IntEnum):
    """The data that is omitted from a stream to keep it within its size limit. Each level omits more than the previous one."""

    NOTHING = 0
    MEASURES = 1
    LISTS = 2
    DETAIL = 3


def truncate_cell(cell: Cell, level: Truncation) -> Cell:
    """Return the cell truncated to the given level. A cell that loses detail gets the reason `truncated`."""
    if level is Truncation.NOTHING:
        return cell
    detail = {} if level is Truncation.DETAIL else dict(cell.detail)
    if level is Truncation.LISTS:
        detail = {key: value for key, value in detail.items() if not isinstance(value, list | tuple)}
    reasons = cell.reasons if len(detail) == len(cell.detail) else (*cell.reasons[:16], TRUNCATED)
    return Cell(cell.kind, cell.id, cell.state, reasons, detail, observed_at=cell.observed_at)


class OwnStream:
    """The writer of this node's own health stream.

    A report with unchanged content does not advance the stream. `sign(body)` signs each new head. `truncation` is the level that
    currently keeps the stream within its size limit.
    """

    def __init__(self, node: str, actor: bytes, epoch: int, sign: Callable[[bytes], bytes], now_ms: int) -> None:
        self.stream = HealthStream(node, Head(actor, epoch, 0, 0), 0, now_ms)
        self.truncation = Truncation.NOTHING
        self.clock_tag = b""
        """The tag of the node's committed clock, to be sent with the next heartbeat."""
        self._sign = sign
        self._reported: dict[_Key, Cell] = {}
        """The previous report, after `fit` was applied."""
        self._content: dict[_Key, Cell] = {}
        """The content of each existing cell, after truncation."""
        self._sign_head(self.stream.head)

    def report(self, cells: Iterable[Cell], now_ms: int, fit: Callable[[Cell], Cell] = Cell.decoded) -> bool:
        """Publish a complete set of cells and return whether the content changed. Cells that are missing from it become tombstones.

        `fit(cell)` returns the cell to publish in its place. A cell that repeats the previous report is not examined.
        """
        stream, before, snapshot = self.stream, self._reported, tuple(cells)
        updated: Sequence[Cell] | None = changed_by_identity(tuple(before.values()), snapshot)
        carried_over = before
        if updated is None or ABSENT_STATE in [cell.state for cell in updated]:
            updated, carried_over = snapshot, {}
        present = {(cell.kind, cell.id): cell for cell in updated if cell.state != ABSENT_STATE}
        candidates = {key: fit(cell) for key, cell in present.items() if (old := before.get(key)) is None or not is_repeated(cell, old)}
        reported = {**carried_over, **present, **candidates}
        seq = stream.head.seq + 1
        for level in Truncation:
            changed, content = self._changes(reported, reported if level or self.truncation else candidates, level, seq)
            digests, size = stream._digests_with(changed)
            entries = {**stream.entries, **changed} if changed else stream.entries
            # Volumes that come and go leave a tombstone each. They are dropped with a new cell, whose delta announces the new hash.
            crowded = len(entries) > len(stream.entries) and len(entries) - len(content) > max(limit("stream_tombstones"), len(content))
            if crowded or len(entries) > limit("stream_cells"):
                # Drop all tombstones together, because each drop changes the hash and makes every peer request the whole map.
                entries = {key: entries[key] for key in content}
                digests, size = HealthStream(stream.node, stream.head)._digests_with(entries)
            if size <= limit("stream_bytes"):
                break
        self.truncation, self._reported = level, reported
        if not any(key in entries for key in changed):
            return False
        self._content = content
        stream.entries, stream._digests, stream.map_hash, stream.size = entries, digests, map_hash(digests), size
        stream._received_ms = now_ms
        self._sign_head(Head(stream.head.actor, stream.head.epoch, seq, stream.head.beat + 1, self.clock_tag))
        return True

    def heartbeat(self, now_ms: int) -> None:
        """Advance the heartbeat counter without changing the content."""
        head = self.stream.head
        self.stream._received_ms = now_ms
        self._sign_head(Head(head.actor, head.epoch, head.seq, head.beat + 1, self.clock_tag))

    def begin_epoch(self, epoch: int, now_ms: int) -> None:
        """Continue with the same content in a later epoch. This is needed when a peer has seen this stream at a later position."""
        head = self.stream.head
        self.stream._received_ms = now_ms
        self.stream.set_entries({cell.key: store_own_entry(CellEntry(1, cell.decoded())) for cell in self.stream.cells()})
        self._sign_head(Head(head.actor, epoch, 1, 1, self.clock_tag))

    def _changes(
        self, reported: Mapping[_Key, Cell], candidates: Mapping[_Key, Cell], level: Truncation, seq: int
    ) -> tuple[dict[_Key, StoredEntry], dict[_Key, Cell]]:
        """Return the entries that would change at `seq`, and the resulting content. Only cells in `candidates` may differ."""
        stored, content = self.stream.entries, self._content.copy()
        changed: dict[_Key, StoredEntry] = {}
        for key, untruncated in candidates.items():
            cell, old = truncate_cell(untruncated, level), content.get(key)
            if old is None or not has_same_content(cell, old) or (level and stored[key].cell.measures):
                content[key] = cell
                changed[key] = store_own_entry(CellEntry(seq, cell))
        if len(content) > len(reported):
            for key in [key for key in content if key not in reported]:
                del content[key]
                changed[key] = store_own_entry(CellEntry(seq, Cell(*key, ABSENT_STATE)))
        return changed, content

    def _sign_head(self, head: Head) -> None:
        stream = self.stream
        stream.head = head
        stream.signature = self._sign(head_body(stream.node, head, stream.map_hash, stream.size))
