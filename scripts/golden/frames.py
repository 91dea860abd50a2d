"""Golden files for wire messages: the encoded frames, each with its content as JSON."""

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec import inspect

from gossip.causal_stability import clock_hash
from gossip.repair.key_ranges import KeyIndex
from gossip.wire import codec
from gossip.wire.messages import (
    TYPES,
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
    Message,
    Ping,
    Place,
    Pong,
    Probe,
    Ranges,
    class_name,
)
from scripts.golden.sample_members import CLUSTER, Writer, actor, member, told
from scripts.golden.signed import edits, streams
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, Role, member_value

SESSION = b"session!"
HEARD = b"hears-it"


def messages() -> dict[str, Message]:
    """Return samples of all message classes. A class without an explicit sample gets one with all fields filled in."""
    samples = forms()
    covered = {type(message) for message in samples.values()}
    return samples | {kind.__name__.lower(): filled(inspect.type_info(kind)) for kind in TYPES.values() if kind not in covered}


def filled(type_: inspect.Type) -> Any:
    """Return a value of the given type with all of its parts filled in."""
    match type_:
        case inspect.StructType(cls, fields):
            return cls(**{field.name: filled(field.type) for field in fields})
        case inspect.TupleType(items):
            return tuple(map(filled, items))
        case inspect.VarTupleType(item):
            return (filled(item),)
        case inspect.DictType(key, value):
            return {filled(key): filled(value)}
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


def forms() -> dict[str, Message]:
    """Return realistic messages by name, one for each distinct use of a message class."""
    writer = Writer()
    signed_edits = edits()
    for signed in signed_edits.values():
        writer.replica.commit(signed)
    fold, raws = writer.replica.fold, tuple(signed.raw for signed in signed_edits.values())
    clock, clock_id = dict(fold.clock), clock_hash(fold.clock)
    n1, n2 = actor("n1"), actor("n2")
    stream = streams()["one-is-gone"].stream
    head = stream.head
    delta, later = stream.delta(None, 250), stream.delta((3, 1), 250)
    half = msgspec.structs.replace(delta, cells=delta.cells[:1], part=0, parts=2)
    places = {"n2": Place(n2[:4], head.epoch, head.seq, head.beat, stream.map_hash[:4])}
    beat = Beat(n2[:4], head.epoch, head.seq, head.beat, head.clock_tag, 1_250, stream.signature)
    index = KeyIndex(writer.replica)
    other = KeyRange("", "", 17, bytes(32))
    wide = Writer()
    wide.write("n1", {CLUSTER_KEY: {"id": CLUSTER}, MEMBER_PREFIX + "n1": member_value(member("n1", Role.ADMIN))})
    wide.write("n1", {f"wwid/36{n:02}": {"alias": f"lun-{n}"} for n in range(20)})
    removed = signed_edits["deletion"].edit
    return {
        "hello": Hello(CLUSTER, "n1", n1, 1, 1, bytes(range(16)), ("a-feature", "another"), False, HEARD),
        "hello-first": Hello(CLUSTER, "n1", n1, 1, 1, bytes(range(16)), ask=True),
        "digest-short": Digest(clock_id, fold.state_hash, health=places, hears=HEARD),
        "digest-full": Digest(
            clock_id, fold.state_hash, True, clock, {n1: 2, n2: 1}, places, ("n1", "n9"), ((n2, 5), (n2, 6)), True, ("n1",), {"n3": (1, 2)},
            HEARD, True, {n1: 5},
        ),
        "delta-edits": Delta(edits=raws, ahead={**clock, n1: clock[n1] + 1}),
        "delta-push": Delta(edits=raws[-1:], push=True),
        "delta-health": Delta(health=(delta, later)),
        "delta-health-part": Delta(health=(half,)),
        "delta-beats": Delta(beats={"n2": beat}),
        "early": Early(raws[-1], (HEARD,)),
        "declined": Declined(raws[-1][-64:]),
        "ping": Ping(2**53),
        "pong": Pong(0),
        "probe": Probe("n3"),
        "alive": Alive("n3", 1_500),
        "fetch-new": Fetch(b"", 0),
        "fetch-more": Fetch(bytes(range(16)), 2**18),
        "chunk-data": Chunk(bytes(range(16)), 2**18, 2**18 + 5, bytes(range(32)), b"chunk"),
        "chunk-wait": Chunk(b"", 0, 0, b"", b"", 250),
        "ranges-ask": Ranges(7, clock_id, ask=(index.between("", ""), index.between("m", "wwid/3600b"))),
        "ranges-keys": Ranges(7, clock_id, True, parts=(index.part(0, other), index.part(1, index.between("x", "")))),
        "ranges-split": Ranges(8, clock_hash(wide.replica.fold.clock), True, parts=(KeyIndex(wide.replica).part(0, other),)),
        "ranges-absent": Ranges(9, clock_id, absent=(KeyDot("wwid/3600b", removed.actor, removed.counter),)),
        "ranges-want": Ranges(10, clock_id, want=((removed.actor, removed.counter),)),
        "ranges-edits": Ranges(10, clock_id, True, edits=(signed_edits["deletion"].raw,)),
    }  # fmt: skip


def frame_files() -> Iterator[tuple[str, bytes]]:
    """Yield each message as its two concatenated frames (the first is 19 bytes long), and its content as JSON."""
    for name, message in messages().items():
        yield f"{name}.frames", b"".join(codec.encode(message, SESSION))
        yield f"{name}.json", told({"class": class_name(type(message)), "session": SESSION, "message": message})
