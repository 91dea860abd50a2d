"""Chunked, resumable and rate-limited transfer of snapshots between nodes.

A serialized snapshot (an *image*) is identified by its checksum. A server that restarted or rebuilt the image from the same state
can therefore resume where the client left off. If the state has changed, the chunk carries a new ID and the client starts over.

The client drives the transfer with a sliding window of requests, and repeats each request until its chunk arrives. It accepts the
result only if the checksum matches, so chunks may be lost, duplicated or reordered. The server retains an image while its peer
keeps requesting chunks. The client abandons a peer that makes no progress.

All times are integer milliseconds of one clock.
"""

import hashlib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from gossip.wire.messages import Chunk, Fetch
from store.limits import limit

TRANSFER_IDLE_MS = 15_000
"""The server drops an image after this long without a request, and the client abandons a peer after this long without progress."""
TRANSFER_EVICT_MS = 120_000
"""A transfer that takes longer than this can be evicted in favour of a waiting peer."""
BUSY_RETRY_MS = 1_000
TOO_LARGE_RETRY_MS = 60_000
CHUNK_RETRY_MS = 1_000
"""Timeout after which a chunk is requested again."""
CHUNK_WINDOW = 4
"""Maximum number of outstanding chunk requests."""
MAX_TRANSFER_RESTARTS = 8
"""How often the image may change during one transfer."""
TRANSFER_TIMEOUT_MS = 30_000
"""The base timeout of a transfer. One second is added for each chunk."""
SNAPSHOT_ID_BYTES = 16
_BURST_DIVISOR = 4
"""A burst is limited to one n-th of the bytes allowed per second."""


@dataclass(slots=True)
class _Image:
    """The serialized snapshot that one peer is fetching."""

    checksum: bytes
    data: bytes
    begun_ms: int
    used_ms: int
    sent: int = 0

    @property
    def id(self) -> bytes:
        return self.checksum[:SNAPSHOT_ID_BYTES]

    def is_evictable(self, now_ms: int) -> bool:
        """Return whether the image may be evicted, because it was sent completely or its time is up."""
        return self.sent >= len(self.data) or now_ms - self.begun_ms > TRANSFER_EVICT_MS


class SnapshotServer:
    """Serves snapshot chunks. Invariant: at most `snapshots_served` images are in memory, and at most one per peer."""

    def __init__(self, make: Callable[[], bytes], counters: Counter[str]) -> None:
        """`make` serializes the current state."""
        self._make = make
        self._counters = counters
        self._images: dict[str, _Image] = {}
        self._rate = limit("snapshot_bytes_per_second")
        self._budget = float(self._rate // _BURST_DIVISOR)
        self._budget_ms: int | None = None
        self._too_large_until_ms: int | None = None

    def answer(self, peer_key: str, fetch: Fetch, now_ms: int) -> Chunk:
        """Return the requested chunk, the first chunk of another image if the ID is unknown, or a reply with a retry delay.

        Building an image is charged to the rate limit like sending it, so no sequence of requests can cost more than the limit allows.
        """
        self._refill(now_ms)
        image = self._images.get(peer_key) or self._begin(peer_key, now_ms)
        if image is None:
            busy_ms = BUSY_RETRY_MS if self._too_large_until_ms is None else max(BUSY_RETRY_MS, self._too_large_until_ms - now_ms)
            return Chunk(fetch.id, fetch.offset, 0, b"", b"", busy_ms)
        image.used_ms = now_ms
        if self._budget < 0:
            return Chunk(fetch.id, fetch.offset, 0, b"", b"", min(60_000, 1 + int(-self._budget * 1_000 / self._rate)))
        offset = fetch.offset if fetch.id == image.id and fetch.offset < len(image.data) else 0
        data = image.data[offset : offset + limit("chunk_bytes")]
        image.sent += len(data)
        self._budget -= len(data)
        return Chunk(image.id, offset, len(image.data), image.checksum, data)

    def tick(self, now_ms: int) -> None:
        """Drop idle images."""
        for peer in [peer for peer, image in self._images.items() if now_ms - image.used_ms >= TRANSFER_IDLE_MS]:
            del self._images[peer]

    def _begin(self, peer_key: str, now_ms: int) -> _Image | None:
        self.tick(now_ms)
        if self._too_large_until_ms is not None and now_ms < self._too_large_until_ms:
            return None
        if len(self._images) >= limit("snapshots_served"):
            evictable = (peer for peer, image in self._images.items() if image.is_evictable(now_ms))
            oldest = min(evictable, key=lambda p: self._images[p].used_ms, default=None)
            if oldest is None:
                return None
            del self._images[oldest]
        data = self._make()
        self._budget -= len(data)
        if not 0 < len(data) <= limit("snapshot_bytes"):
            self._counters["snapshots_oversized"] += 1
            self._too_large_until_ms = now_ms + TOO_LARGE_RETRY_MS
            return None
        self._too_large_until_ms = None
        self._counters["snapshots_served"] += 1
        image = self._images[peer_key] = _Image(hashlib.sha256(data).digest(), data, now_ms, now_ms)
        return image

    def _refill(self, now_ms: int) -> None:
        if self._budget_ms is not None:
            earned = max(0, now_ms - self._budget_ms) * self._rate / 1_000
            self._budget = min(self._rate / _BURST_DIVISOR, self._budget + earned)
        self._budget_ms = now_ms


@dataclass(slots=True)
class _Transfer:
    """The state of a download from one peer.

    Invariant: every chunk before `next` is either in `chunks`, or in `due` with the time of its next retry.
    """

    peer: str
    deadline_ms: int
    progress_ms: int
    id: bytes = b""
    total: int = 0
    checksum: bytes = b""
    received_bytes: int = 0
    next: int = 0
    chunks: dict[int, bytes] = field(default_factory=dict)
    due: dict[int, int] = field(default_factory=dict)
    former_ids: set[bytes] = field(default_factory=set)

    def fill_window(self, now_ms: int) -> tuple[Fetch, ...]:
        """Request further chunks until the window is full."""
        offsets: list[int] = []
        while len(self.due) + len(offsets) < CHUNK_WINDOW and (self.next < self.total or not self.next):
            offsets.append(self.next)
            self.next += limit("chunk_bytes")
        return self.request(offsets, now_ms)

    def request(self, offsets: list[int], now_ms: int) -> tuple[Fetch, ...]:
        """Request these chunks and schedule their retries."""
        self.due.update(dict.fromkeys(offsets, now_ms + CHUNK_RETRY_MS))
        return tuple(Fetch(self.id, offset) for offset in offsets)

    def switch_image(self, chunk: Chunk, now_ms: int) -> None:
        """Restart the download with the image that this chunk belongs to."""
        if self.id:
            self.former_ids.add(self.id)
        else:
            self.deadline_ms += -(-chunk.total // limit("chunk_bytes")) * 1_000
        self.id, self.total, self.checksum, self.received_bytes, self.next = chunk.id, chunk.total, chunk.checksum, 0, limit("chunk_bytes")
        self.chunks.clear()
        self.due = {0: now_ms}


class SnapshotClient:
    """Fetches one snapshot at a time. If the peer is too slow or replies incorrectly, the transfer is abandoned and `peer` becomes None."""

    def __init__(self, counters: Counter[str]) -> None:
        self._counters = counters
        self._transfer: _Transfer | None = None

    @property
    def peer(self) -> str | None:
        """The key of the peer that the snapshot is being fetched from, or None."""
        return self._transfer.peer if self._transfer is not None else None

    @property
    def progress(self) -> tuple[int, int]:
        """The received and total size in bytes. Both are zero until the size is known."""
        return (self._transfer.received_bytes, self._transfer.total) if self._transfer is not None else (0, 0)

    def start(self, peer_key: str, now_ms: int) -> Fetch:
        """Start or resume fetching from this peer. A transfer from another peer is discarded."""
        transfer = self._transfer
        if transfer is None or transfer.peer != peer_key:
            transfer = self._transfer = _Transfer(peer_key, now_ms + TRANSFER_TIMEOUT_MS, now_ms)
            return transfer.fill_window(now_ms)[0]
        return transfer.request([min(transfer.due)], now_ms)[0]

    def on_chunk(self, peer_key: str, chunk: Chunk, now_ms: int) -> tuple[Fetch, ...] | bytes:
        """Process a chunk, and return the next requests or, once, the complete snapshot. Only its checksum has been verified."""
        transfer = self._transfer
        if transfer is None or transfer.peer != peer_key:
            return ()
        if chunk.wait_ms and not chunk.data:
            if chunk.id == transfer.id and chunk.offset in transfer.due:
                transfer.due[chunk.offset] = now_ms + chunk.wait_ms
            return ()
        if chunk.id in transfer.former_ids or (chunk.id != transfer.id and chunk.offset):
            return ()
        if not _is_valid_chunk(chunk) or len(transfer.former_ids) >= MAX_TRANSFER_RESTARTS:
            return self._abandon("transfers_given_up")
        if chunk.id != transfer.id:
            transfer.switch_image(chunk, now_ms)
        elif (chunk.total, chunk.checksum) != (transfer.total, transfer.checksum):
            return self._abandon("transfers_given_up")
        if transfer.due.pop(chunk.offset, None) is None:
            return ()
        transfer.chunks[chunk.offset] = chunk.data
        transfer.received_bytes += len(chunk.data)
        transfer.progress_ms = now_ms
        if transfer.received_bytes < transfer.total:
            return transfer.fill_window(now_ms)
        whole = b"".join(data for _, data in sorted(transfer.chunks.items()))
        if hashlib.sha256(whole).digest() != transfer.checksum:
            return self._abandon("transfers_damaged")
        self._transfer = None
        return whole

    def tick(self, now_ms: int) -> tuple[tuple[str, Fetch], ...]:
        """Retry overdue requests, and abandon a transfer that has stalled or timed out."""
        transfer = self._transfer
        if transfer is None:
            return ()
        if now_ms - transfer.progress_ms >= TRANSFER_IDLE_MS or now_ms >= transfer.deadline_ms:
            self._abandon("transfers_given_up")
            return ()
        late = [offset for offset, due_ms in transfer.due.items() if due_ms <= now_ms]
        return tuple((transfer.peer, fetch) for fetch in transfer.request(late, now_ms))

    def _abandon(self, counter: str) -> tuple[Fetch, ...]:
        self._counters[counter] += 1
        self._transfer = None
        return ()


def _is_valid_chunk(chunk: Chunk) -> bool:
    """Return whether the chunk's ID, checksum, offset and sizes are well-formed and within the limits."""
    step = limit("chunk_bytes")
    return (
        len(chunk.id) == SNAPSHOT_ID_BYTES
        and len(chunk.checksum) == 32
        and 0 < chunk.total <= limit("snapshot_bytes")
        and chunk.offset % step == 0
        and chunk.offset < chunk.total
        and len(chunk.data) == min(step, chunk.total - chunk.offset)
    )
