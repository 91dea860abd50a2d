"""The simulator's single point of access to product internals: constructing engines, encoding frames and overriding limits."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import Random

import msgspec

import gossip.repair.compactor
from agent.base.statedir import recovery
from agent.base.statedir.node_identity import NodeIdentity
from gossip.engine import Engine
from gossip.state import EngineIdentity
from gossip.wire import codec
from gossip.wire.keys import NodeKeys
from gossip.wire.messages import WireMessage
from gossip.wire.transport import Frames
from scripts.simulation.world.fake_keys import fake_sign, fake_verify
from store.errors import UsageError
from store.health.streams import HealthStream
from store.limits import LIMITS
from store.replica.auth.members import Member
from store.replica.checkpoint import Checkpoint, decode_checkpoint, encode_checkpoint
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit, decode_edit
from store.replica.replica import Replica


def make_replica(cluster: str, rows: Sequence[bytes], checkpoint: bytes | None) -> Replica:
    """Build a replica from the contents of a disk."""
    decoded: Checkpoint | None = None if checkpoint is None else decode_checkpoint(checkpoint)
    return Replica(cluster, fake_verify, [decode_edit(raw) for raw in rows], decoded)


def keys_are_valid(member: Member, replica: Replica, bootstrap: tuple[Member, ...]) -> bool:
    """Return whether the agent's startup check accepts the keys of `member`."""
    identity = NodeIdentity(member.name, member.actor, replica.cluster_id, "", bootstrap)
    keys = NodeKeys(member.curve_key, "", "", "", member.signing_key, member.signing_key)
    try:
        recovery.check_keys(keys, identity, (*recovery._admission_records(replica, identity), *bootstrap), Path("keys"))
    except UsageError:
        return False
    return True


def make_engine(
    member: Member, replica: Replica, streams: Mapping[str, HealthStream], epoch: int, nonce: bytes, bootstrap: tuple[Member, ...],
    restored: bool, random: Random, now_ms: int, collect_edits: int,
) -> Engine:  # fmt: skip
    """Build an engine as the agent does, but with fake signatures."""
    key = member.signing_key
    identity = EngineIdentity(member.name, member.actor, epoch, nonce, lambda body: fake_sign(key, body), fake_verify, bootstrap, restored)
    return Engine(identity, replica, streams, random, now_ms, compact_after_edits=collect_edits)


def encode_frames(engine: Engine, message: WireMessage) -> Frames:
    """Encode a message in this engine's session."""
    return codec.encode_message(message, engine.identity.session)


def owner(signed: SignedEdit) -> bytes:
    """Return the member identity that owns the edit."""
    return signed.edit.owner


def checkpoint_clock(checkpoint: bytes) -> Mapping[bytes, int]:
    """Return the vector clock of an encoded checkpoint."""
    return decode_checkpoint(checkpoint).clock


def checkpoint_keys(checkpoint: bytes) -> Collection[str]:
    """Return the keys that have siblings in an encoded checkpoint."""
    return decode_checkpoint(checkpoint).siblings.keys()


def without_a_deletion(checkpoint: bytes | None, rows: Sequence[bytes]) -> tuple[bytes, Dot] | None:
    """Remove one deletion that conflicts with a value from a checkpoint. Return the result and the deletion's dot, or None."""
    if checkpoint is None:
        return None
    decoded = decode_checkpoint(checkpoint)
    edits = {signed.dot: signed.edit for signed in map(decode_edit, rows)}
    for key, dots in sorted(decoded.siblings.items()):
        deletions = [dot for dot in dots if edits[dot].changes[key] is None and decoded.floor.get(dot.actor, 0) >= dot.counter]
        if deletions and len(dots) > len(deletions):
            siblings = {**decoded.siblings, key: tuple(dot for dot in dots if dot != deletions[0])}
            return encode_checkpoint(msgspec.structs.replace(decoded, siblings=siblings)), deletions[0]
    return None


def holdback_size(engine: Engine) -> tuple[int, int]:
    """Return the number and the total size of the edits in the holdback queue."""
    queue = engine._replication.holdback
    return len(queue._queue), queue._queue_bytes


def suspects_itself(engine: Engine) -> bool:
    """Return whether the engine reaches no peer and therefore suspects itself."""
    return engine.failure_detector._isolated


def corrupt_state_hash(engine: Engine, bit: int) -> None:
    """Flip a bit of the engine's state hash, so that it no longer matches the state."""
    engine.replica.registers._hash ^= 1 << bit


@contextmanager
def override_limits(limits: Mapping[str, int], *, compaction_check_ms: int | None = None) -> Iterator[None]:
    """Temporarily override product limits, so that a small run reaches them. `compaction_check_ms` overrides the compaction interval."""
    before, interval = dict(LIMITS), gossip.repair.compactor.COMPACTION_CHECK_MS
    for name, value in limits.items():
        old = LIMITS[name]
        LIMITS[name] = type(old)(value, old.unit, old.reason, old.effect, old.counter)
    gossip.repair.compactor.COMPACTION_CHECK_MS = interval if compaction_check_ms is None else compaction_check_ms
    try:
        yield
    finally:
        LIMITS.update(before)
        gossip.repair.compactor.COMPACTION_CHECK_MS = interval
