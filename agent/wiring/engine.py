"""The construction of the protocol engine from the stored state."""

import random
import secrets
from collections.abc import Callable

import structlog

from agent.base.settings.schema import Settings
from agent.base.statedir.recovery import OpenedState
from gossip.engine import Engine
from gossip.recording.recorder import EngineOptions, Recording, initial_image, running_image
from gossip.runner import boottime_ms
from gossip.state import EngineIdentity
from gossip.wire.ed25519 import verify_signature
from store.health.storage_format import DELTA_ROW_SUFFIX, decode_stream
from store.health.streams import HealthStream
from store.limits import limit

MAX_QUERY_TIMEOUTS = 12
"""How many query timeouts may pass before a poll counts as late. A poll sends a handful of queries and tries each twice."""

log = structlog.get_logger("agent")


def build_engine(settings: Settings, state: OpenedState, writing_checkpoint: Callable[[], bool]) -> tuple[Engine, Recording]:
    """Create the engine and the recording of its events. No image of the engine is taken while `writing_checkpoint()`."""
    rng = random.Random(secrets.randbits(64))
    now_ms = boottime_ms()
    streams = decode_streams(state.streams)
    snapshot_within_ms = 2 * settings.multipath.poll_interval_ms + MAX_QUERY_TIMEOUTS * settings.multipath.query_timeout_ms
    options = EngineOptions(settings.gossip.pull_interval_ms, snapshot_within_ms)
    # A cycle: the recording takes images of the engine, and the engine signs through the recording.
    recording = Recording(limit("recording_bytes"), lambda at: None if writing_checkpoint() else running_image(engine, rng, at, options))
    own = state.identity
    sign = recording.wrap_signer(state.keys.sign)
    nonce = secrets.token_bytes(16)
    identity = EngineIdentity(own.name, own.actor, state.epoch, nonce, sign, verify_signature, own.bootstrap, state.restored)
    recording.start_segment(initial_image(identity, state.replica, streams, rng, now_ms, options))
    engine = Engine(identity, state.replica, streams, rng, now_ms, pull_ms=options.pull_ms, snapshot_within_ms=snapshot_within_ms)
    return engine, recording


def decode_streams(rows: dict[str, bytes]) -> dict[str, HealthStream]:
    """Decode the peer health that was stored at the last shutdown. Unreadable rows are dropped and later pulled again."""
    streams = {}
    for node in [name for name in rows if not name.endswith(DELTA_ROW_SUFFIX)]:
        try:
            streams[node] = decode_stream(rows[node], boottime_ms(), rows.get(node + DELTA_ROW_SUFFIX))
        except ValueError as error:
            log.warning("ignored an unreadable stored health report", node=node, why=str(error))
    return streams
