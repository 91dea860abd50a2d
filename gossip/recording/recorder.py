"""A bounded recording of the engine's inputs, for deterministic replay.

The engine is a pure function of its initial state and its events. A recording therefore consists of segments, each with an *image*
of the initial state and the timestamped events that followed. When a segment reaches half of the size limit, a new one starts with
a new image. The previous segment is retained until a third starts, so about half of the limit is always available as history.

A replay from the image taken at process start is exact, byte for byte. An image of a running engine replays as a restart at that
moment: the engine starts in the next epoch with the same data, and its connections are restored immediately. Pending replies,
partial health deltas and held-back edits are lost. An image includes as much of the other nodes' health as fits.

Events are reduced to immutable records (`gossip.recording.encoding`), which are encoded only when the recording is dumped. A
recording contains no secrets. It does contain this node's signatures, because a replay cannot recreate them without the key.
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

import msgspec

from gossip.engine import Engine
from gossip.events import EngineEvent, RandomSource
from gossip.recording.encoding import RecordedHealth, event_to_record
from gossip.state import EngineIdentity
from gossip.wire import codec
from gossip.wire.messages import SESSION_BYTES
from gossip.wire.transport import MessageReceived, PeerUp
from store.health.storage_format import encode_stream
from store.health.streams import HealthStream
from store.limits import limit
from store.replica.auth.members import Member
from store.replica.checkpoint import encode_checkpoint
from store.replica.replica import Replica

RECORDING_VERSION = 1
RECORDING_MAGIC = "pathmesh-recording"
_INPUT_BYTES = 200
"""Upper bound on the memory overhead of one input, in bytes."""
_HEALTH_DIVISOR = 8
"""Health may use one n-th of the size limit, both in an image and in a single input."""
_MIN_IMAGE_INTERVAL_MS = 10_000
"""Minimum interval between two images. During a flood of events, the segment ends early instead."""
_TAG_BYTES = 12


class EngineOptions(msgspec.Struct, frozen=True):
    """The keyword arguments of `Engine`. Recordings store these field names."""

    pull_ms: int = 1_000
    snapshot_within_ms: int | None = None
    collect_edits: int = limit("collect_edits")


class EngineImage(msgspec.Struct, frozen=True):
    """Everything needed to start an engine, except its signing key."""

    cluster_id: str
    name: str
    actor: bytes
    epoch: int
    boot_nonce: bytes
    restored: bool
    bootstrap: tuple[Member, ...]
    options: EngineOptions
    now_ms: int
    random: tuple[int, tuple[int, ...], float | None]
    log: tuple[bytes, ...]
    base: bytes | None = None
    streams: dict[str, bytes] = {}
    signatures: dict[bytes, bytes] = {}
    """The signatures that the node made in this segment, keyed by a prefix of the hash of the signed data."""
    start_ms: int | None = None
    """When the engine was started, if that was later than its creation."""

    def sign(self, body: bytes) -> bytes:
        """Return the recorded 64-byte signature of the body, or an invalid one if the node never signed it."""
        return self.signatures.get(_tag(body)) or hashlib.sha512(body).digest()


def initial_image(
    identity: EngineIdentity,
    replica: Replica,
    streams: Mapping[str, HealthStream],
    random: RandomSource,
    now_ms: int,
    options: EngineOptions,
) -> EngineImage:
    """Return the image of an engine that is about to be created from these arguments."""
    remaining = limit("recording_bytes") // _HEALTH_DIVISOR
    rows: dict[str, bytes] = {}
    for name, stream in streams.items():
        remaining -= stream.size
        if remaining < 0:
            break
        rows[name] = encode_stream(stream)
    checkpoint = None if replica.checkpoint is None else encode_checkpoint(replica.checkpoint)
    return EngineImage(
        replica.cluster_id, identity.name, identity.actor, identity.epoch, identity.boot_nonce, identity.restored, identity.bootstrap,
        options, now_ms, random.getstate(), tuple(replica.raw_edits()), checkpoint, rows,
    )  # fmt: skip


def running_image(engine: Engine, random: RandomSource, now_ms: int, options: EngineOptions) -> tuple[EngineImage, tuple[EngineEvent, ...]]:
    """Return the image of a running engine as if it restarted now, and the events that restore its connections."""
    me = engine.identity
    others = {name: stream for name, stream in engine.health.streams.items() if name != me.name}
    image = initial_image(me, engine.replica, others, random, now_ms, options)
    opening: list[EngineEvent] = []
    for key, peer in engine.peers.items():
        if peer.up:
            opening.append(PeerUp(key))
        if peer.hello is not None:
            opening.append(MessageReceived(key, *codec.encode_message(peer.hello, peer.hello.boot_nonce[:SESSION_BYTES])))
    return msgspec.structs.replace(image, epoch=me.epoch + 1), tuple(opening)


def _tag(body: bytes) -> bytes:
    return hashlib.sha256(body).digest()[:_TAG_BYTES]


class RecordedInput(msgspec.Struct, frozen=True, array_like=True):
    """One recorded event: its time, the name of its type and its msgpack encoding."""

    at_ms: int
    kind: str
    body: msgspec.Raw


class _StoredSegment(msgspec.Struct, frozen=True, array_like=True):
    image: EngineImage
    inputs: list[RecordedInput]


class RecordingFile(msgspec.Struct, frozen=True, array_like=True):
    """A dumped recording. The agent never reads one: that is done by `scripts/simulation/recordings.py`."""

    magic: str
    version: int
    segments: list[_StoredSegment]


@dataclass(slots=True)
class _Segment:
    image: EngineImage
    inputs: list[tuple[int, object]] = field(default_factory=list)
    """The time and the record of each event."""
    signatures: dict[bytes, bytes] = field(default_factory=dict)
    start_ms: int | None = None
    bytes: int = 0
    ended: bool = False
    """Whether an event was dropped, after which this segment stores nothing more."""
    health: RecordedHealth = field(default_factory=dict)
    """The last snapshot in this segment."""


class Recording:
    """A ring of at most two segments, which together stay within the size limit, not counting their images."""

    def __init__(self, limit_bytes: int, capture: Callable[[int], tuple[EngineImage, tuple[EngineEvent, ...]] | None]) -> None:
        """`capture(now_ms)` returns an image of the running engine and its opening events, or None if that is not possible now."""
        self._segment_bytes = limit_bytes // 2
        self._max_health_bytes = limit_bytes // _HEALTH_DIVISOR
        self._capture = capture
        self._segments: list[_Segment] = []

    def start_segment(self, image: EngineImage, opening: Iterable[EngineEvent] = ()) -> None:
        """Start a new segment."""
        self._segments = [*self._segments[-1:], _Segment(image)]
        for event in opening:
            self._append(self._segments[-1], event, image.now_ms)

    def record_start(self, now_ms: int) -> None:
        """Record when the engine of the first image was started."""
        if self._segments:
            self._segments[-1].start_ms = now_ms

    def record(self, event: EngineEvent, now_ms: int) -> None:
        """Record an event that the engine is about to process."""
        if not self._segments:
            return
        segment = self._segments[-1]
        if segment.bytes >= self._segment_bytes:
            captured = self._capture(now_ms) if now_ms - segment.image.now_ms >= _MIN_IMAGE_INTERVAL_MS else None
            if captured is None:
                segment.ended = True
                return
            self.start_segment(*captured)
            segment = self._segments[-1]
        self._append(segment, event, now_ms)

    def wrap_signer(self, sign: Callable[[bytes], bytes]) -> Callable[[bytes], bytes]:
        """Wrap a signing function so that its signatures are recorded."""

        def sign_and_record(body: bytes) -> bytes:
            signature = sign(body)
            if self._segments:
                segment = self._segments[-1]
                if not segment.ended:
                    segment.signatures[_tag(body)] = signature
                    segment.bytes += _INPUT_BYTES
            return signature

        return sign_and_record

    def dump(self) -> bytes:
        """Serialize the recording as a `RecordingFile`."""
        segments = [
            _StoredSegment(
                msgspec.structs.replace(segment.image, signatures=segment.signatures, start_ms=segment.start_ms),
                [RecordedInput(at, type(record).__name__, msgspec.Raw(msgspec.msgpack.encode(record))) for at, record in segment.inputs],
            )
            for segment in self._segments
        ]
        return msgspec.msgpack.encode(RecordingFile(RECORDING_MAGIC, RECORDING_VERSION, segments))

    def _append(self, segment: _Segment, event: EngineEvent, now_ms: int) -> None:
        record, size = event_to_record(event, segment.health, self._max_health_bytes)
        segment.inputs.append((now_ms, record))
        segment.bytes += size + _INPUT_BYTES
