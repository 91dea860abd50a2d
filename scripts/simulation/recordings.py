"""The reader of an agent's recording, which `gossip.recording.recorder` has written."""

from collections.abc import Iterable

import msgspec

from gossip.engine import Engine
from gossip.events import EngineEffect, EngineEvent, RandomSource
from gossip.recording.encoding import RecordedHealth, record_to_event
from gossip.recording.recorder import RECORDING_MAGIC, RECORDING_VERSION, EngineImage, RecordedInput, RecordingFile
from gossip.state import EngineIdentity
from store.health.storage_format import decode_stream
from store.replica.checkpoint import decode_checkpoint
from store.replica.edits import Verify, decode_edit
from store.replica.replica import Replica


class RecordingError(ValueError):
    """The bytes are not a recording that this version can read."""


def load_recording(data: bytes) -> list[tuple[EngineImage, list[tuple[int, EngineEvent]]]]:
    """Return each segment's image and timestamped events, oldest first. Raises RecordingError if the data is not a valid recording."""
    try:
        file = msgspec.msgpack.decode(data, type=RecordingFile)
        if (file.magic, file.version) != (RECORDING_MAGIC, RECORDING_VERSION):
            raise RecordingError(f"the file is not a recording of version {RECORDING_VERSION}")
        return [(segment.image, _decode_events(segment.inputs)) for segment in file.segments]
    except RecordingError:
        raise
    except (msgspec.MsgspecError, ValueError, KeyError, TypeError, RecursionError) as error:
        raise RecordingError(f"not a recording: {error}") from None


def _decode_events(inputs: Iterable[RecordedInput]) -> list[tuple[int, EngineEvent]]:
    health: RecordedHealth = {}
    return [(recorded.at_ms, record_to_event(recorded.kind, recorded.body, health)) for recorded in inputs]


def start_from_image(image: EngineImage, random: RandomSource, verify: Verify) -> tuple[Engine, list[EngineEffect]]:
    """Start an engine from an image, and return it with its initial effects. `random` is reset to the recorded state.

    Raises RecordingError if the image is damaged.
    """
    random.setstate(image.random)
    try:
        base = decode_checkpoint(image.base) if image.base is not None else None
        replica = Replica(image.cluster_id, verify, [decode_edit(raw) for raw in image.log], base)
        streams = {name: decode_stream(row, image.now_ms) for name, row in image.streams.items()}
    except ValueError as error:
        raise RecordingError(f"the recorded initial state is damaged: {error}") from None
    identity = EngineIdentity(image.name, image.actor, image.epoch, image.boot_nonce, image.sign, verify, image.bootstrap, image.restored)
    options = image.options
    engine = Engine(
        identity, replica, streams, random, image.now_ms,
        pull_ms=options.pull_ms, snapshot_within_ms=options.snapshot_within_ms, compact_after_edits=options.collect_edits,
    )  # fmt: skip
    return engine, engine.start(image.now_ms if image.start_ms is None else image.start_ms)
