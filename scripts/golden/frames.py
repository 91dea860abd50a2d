"""Golden files for wire messages: the encoded frames, each with its content as JSON."""

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec import inspect

from gossip.causal_stability import clock_hash
from gossip.repair.key_ranges import KeyIndex
from gossip.wire import codec
from gossip.wire.messages import (
    MESSAGE_TYPES,
    Alive,
    Beat,
    Chunk,
    Declined,
    Delta,
    Digest,
    Early,
    Fetch,
    Hello,
    KeyDot,
    KeyRange,
    Ping,
    Pong,
    Probe,
    Ranges,
    StreamVersion,
    WireMessage,
    class_name,
)
from scripts.golden.sample_members import CLUSTER, SampleWriter, json_file, sample_actor, sample_member
from scripts.golden.signed import sample_edits, sample_streams
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, Role, member_value

SESSION = b"session!"
PEER_SESSION = b"hears-it"


def sample_messages() -> dict[str, WireMessage]:
    """Return samples of all message classes. A class without an explicit sample gets one with all fields filled in."""
    samples = realistic_messages()
    covered = {type(message) for message in samples.values()}
    return samples | {
        kind.__name__.lower(): filled_value(inspect.type_info(kind)) for kind in MESSAGE_TYPES.values() if kind not in covered
    }


def filled_value(type_: inspect.Type) -> Any:
    """Return a value of the given type with all of its parts filled in."""
    match type_:
        case inspect.StructType(cls, fields):
            return cls(**{field.name: filled_value(field.type) for field in fields})
        case inspect.TupleType(items):
            return tuple(map(filled_value, items))
        case inspect.VarTupleType(item):
            return (filled_value(item),)
        case inspect.DictType(key, value):
            return {filled_value(key): filled_value(value)}
        case inspect.BytesType(least):
            return bytes(range(least or 4))
        case inspect.IntType(ge=least):
            return (least or 0) + 1
        case inspect.StrType() | inspect.AnyType():
            return "text"
        case inspect.BoolType():
            return True
        case inspect.FloatType():
            return 1.5
    raise TypeError(f"no field of a message has been a {type_} so far: say what it is filled with")


def realistic_messages() -> dict[str, WireMessage]:
    """Return realistic messages by name, one for each distinct use of a message class."""
    writer = SampleWriter()
    signed_edits = sample_edits()
    for signed in signed_edits.values():
        writer.replica.commit(signed)
    fold, raws = writer.replica.registers, tuple(signed.raw for signed in signed_edits.values())
    clock, clock_id = dict(fold.clock), clock_hash(fold.clock)
    n1, n2 = sample_actor("n1"), sample_actor("n2")
    stream = sample_streams()["one-is-gone"].stream
    head = stream.head
    delta, later = stream.delta(None, 250), stream.delta((3, 1), 250)
    half = msgspec.structs.replace(delta, cells=delta.cells[:1], part=0, parts=2)
    places = {"n2": StreamVersion(n2[:4], head.epoch, head.seq, head.beat, stream.map_hash[:4])}
    beat = Beat(n2[:4], head.epoch, head.seq, head.beat, head.clock_tag, 1_250, stream.signature)
    index = KeyIndex(writer.replica)
    other = KeyRange("", "", 17, bytes(32))
    wide = SampleWriter()
    wide.write("n1", {CLUSTER_KEY: {"id": CLUSTER}, MEMBER_PREFIX + "n1": member_value(sample_member("n1", Role.ADMIN))})
    wide.write("n1", {f"wwid/36{n:02}": {"alias": f"lun-{n}"} for n in range(20)})
    removed = signed_edits["deletion"].edit
    return {
        "hello": Hello(CLUSTER, "n1", n1, 1, 1, bytes(range(16)), ("a-feature", "another"), False, PEER_SESSION),
        "hello-first": Hello(CLUSTER, "n1", n1, 1, 1, bytes(range(16)), ask=True),
        "digest-short": Digest(clock_id, fold.state_hash, health=places, hears=PEER_SESSION),
        "digest-full": Digest(
            clock_id, fold.state_hash, True, clock, {n1: 2, n2: 1}, places, ("n1", "n9"), ((n2, 5), (n2, 6)), True, ("n1",), {"n3": (1, 2)},
            PEER_SESSION, True, {n1: 5},
        ),
        "delta-edits": Delta(edits=raws, ahead={**clock, n1: clock[n1] + 1}),
        "delta-push": Delta(edits=raws[-1:], push=True),
        "delta-health": Delta(health=(delta, later)),
        "delta-health-part": Delta(health=(half,)),
        "delta-beats": Delta(beats={"n2": beat}),
        "early": Early(raws[-1], (PEER_SESSION,)),
        "declined": Declined(raws[-1][-64:]),
        "ping": Ping(2**53),
        "pong": Pong(0),
        "probe": Probe("n3"),
        "alive": Alive("n3", 1_500),
        "fetch-new": Fetch(b"", 0),
        "fetch-more": Fetch(bytes(range(16)), 2**18),
        "chunk-data": Chunk(bytes(range(16)), 2**18, 2**18 + 5, bytes(range(32)), b"chunk"),
        "chunk-wait": Chunk(b"", 0, 0, b"", b"", 250),
        "ranges-ask": Ranges(7, clock_id, ask=(index.summarize("", ""), index.summarize("m", "wwid/3600b"))),
        "ranges-keys": Ranges(7, clock_id, True, parts=(index.reply_for(0, other), index.reply_for(1, index.summarize("x", "")))),
        "ranges-split": Ranges(8, clock_hash(wide.replica.registers.clock), True, parts=(KeyIndex(wide.replica).reply_for(0, other),)),
        "ranges-absent": Ranges(9, clock_id, absent=(KeyDot("wwid/3600b", removed.actor, removed.counter),)),
        "ranges-want": Ranges(10, clock_id, want=((removed.actor, removed.counter),)),
        "ranges-edits": Ranges(10, clock_id, True, edits=(signed_edits["deletion"].raw,)),
    }  # fmt: skip


def frame_files() -> Iterator[tuple[str, bytes]]:
    """Yield each message as its two concatenated frames (the first is 19 bytes long), and its content as JSON."""
    for name, message in sample_messages().items():
        yield f"{name}.frames", b"".join(codec.encode_message(message, SESSION))
        yield f"{name}.json", json_file({"class": class_name(type(message)), "session": SESSION, "message": message})
