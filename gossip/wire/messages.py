"""The messages that peers exchange, as typed structs with their limits.

For forward compatibility, unknown fields are ignored, and messages of unknown classes are counted and dropped.

To add a message class, declare it here and add it to the `handlers` of an engine component. Then run `python -m scripts.reference`
to update docs/internals/protocol.md, and `python -m scripts.golden frames` to create its golden frames.
"""

from typing import Annotated, ClassVar, Generic

import msgspec
from msgspec import Meta

from store.health.cells import Value
from store.health.streams import TAG_BYTES, HealthDelta
from store.limits import limit
from store.replica.clocks import ACTOR_BYTES

_Name = Annotated[str, Meta(max_length=255)]
_Actor = Annotated[bytes, Meta(min_length=ACTOR_BYTES, max_length=ACTOR_BYTES)]
_Count = Annotated[int, Meta(ge=0, le=2**53)]
_Clock = Annotated[dict[_Actor, _Count], Meta(max_length=8 * 2048)]
_Hash = Annotated[bytes, Meta(min_length=32, max_length=32)]
_Key = Annotated[str, Meta(max_length=300)]
_Tag = Annotated[bytes, Meta(min_length=4, max_length=4)]
SESSION_BYTES = 8
"""Length of the session ID, the prefix of the boot nonce that identifies an incarnation in every message."""
REPAIR_FAN = 16
"""The number of parts that a key range is split into. A range with at most this many keys is listed instead."""


class WireMessage(msgspec.Struct, frozen=True):
    """The base class of all messages.

    The first sentence of a subclass's docstring, its fields and its `ANSWER` form its row in the table in docs/internals/protocol.md.
    """

    CLASS: ClassVar[int]
    """The class byte in the header. A number is never reused."""
    BULK: ClassVar[bool] = False
    """Whether the size limit is `bulk_message_bytes` instead of `message_bytes`."""
    ANSWER: ClassVar[str] = ""
    """A description of the reply, and of when it is sent."""


class Hello(WireMessage, frozen=True):
    """The first message on every connection, with the sender's identity, protocol versions and features.

    `ask` requests the receiver's hello. `hears` is the receiver's session that the sender accepts, or empty if there is none.
    `series` is that of the sender's release. The series 0.1 does not send it.
    """

    CLASS = 1
    ANSWER = "HELLO, if `ask`"

    cluster: Annotated[str, Meta(max_length=64)]
    name: _Name
    actor: _Actor
    version_min: _Count
    version_max: _Count
    boot_nonce: Annotated[bytes, Meta(min_length=16, max_length=16)]
    features: Annotated[tuple[Annotated[str, Meta(max_length=64)], ...], Meta(max_length=64)] = ()
    ask: bool = False
    hears: Annotated[bytes, Meta(max_length=SESSION_BYTES)] = b""
    series: Annotated[str, Meta(max_length=16)] | msgspec.UnsetType = msgspec.UNSET


class StreamVersion(msgspec.Struct, frozen=True, array_like=True):
    """The version of a health stream that the sender has. It only determines what to send, so it needs no signature.

    `actor_tag` is a prefix of the stream's actor, because another actor under the same name has a different stream. `map_tag` is a
    prefix of the content hash, which lets a node detect that peers have different content at its own position.
    """

    actor_tag: _Tag
    epoch: _Count
    seq: _Count
    beat: _Count
    map_tag: _Tag


class Beat(msgspec.Struct, frozen=True, array_like=True):
    """A heartbeat: a stream's position, the heartbeat's age in milliseconds, and the node's signature.

    The signature also covers the actor and the content hash, which are not sent. Only a node with the same content can verify it.
    """

    actor_tag: _Tag
    epoch: _Count
    seq: _Count
    beat: _Count
    clock_tag: Annotated[bytes, Meta(max_length=TAG_BYTES)]
    age_ms: _Count
    signature: Annotated[bytes, Meta(max_length=64)]


class Digest(WireMessage, frozen=True, omit_defaults=True):
    """A summary of the sender's state, so that the receiver can send the missing data.

    - `clock_hash` identifies the vector clock. `clock` and `floor` (the stable clock) are only present if `full` is set.
    - `health` lists the sender's stream versions. It requests updates for the names within `span` (inclusive, all if both are empty).
    - `held` lists the dots in the sender's holdback queue, which need not be sent.
    - `answer` marks a reply to a digest. It is served, but triggers no further digest.
    - `whole` lists the streams that the sender wants in full, and `refused` the stream positions that it does not want.
    - `hears` is the receiver's session that the sender accepts.
    - `behind` means that the sender has damaged edits or edits of an unknown kind, so its state may differ.
    - `yours` is a clock that the receiver reported earlier and that is ahead of its current clock.
    """

    CLASS = 2
    BULK = True
    ANSWER = "DELTAs; a DIGEST with `answer`, if the receiver is missing data too; a full DIGEST, if a short one has a different hash"

    clock_hash: _Hash
    state_hash: _Hash
    full: bool = False
    clock: _Clock = {}
    floor: _Clock = {}
    health: Annotated[dict[_Name, StreamVersion], Meta(max_length=2048)] = {}
    span: tuple[_Name, _Name] = ("", "")
    held: Annotated[tuple[tuple[_Actor, _Count], ...], Meta(max_length=1024)] = ()
    answer: bool = False
    whole: Annotated[tuple[_Name, ...], Meta(max_length=2048)] = ()
    refused: Annotated[dict[_Name, tuple[_Count, _Count]], Meta(max_length=2048)] = {}
    hears: Annotated[bytes, Meta(max_length=SESSION_BYTES)] = b""
    behind: bool = False
    yours: _Clock = {}


class Delta(WireMessage, Generic[Value], frozen=True, omit_defaults=True):
    """Encoded edits in causal order, health content, and newer heartbeats for content that the receiver already has.

    If the sender has further edits, `ahead` is its clock, and the receiver requests them after committing these. `push` marks
    unsolicited data, which a receiver in a large cluster forwards on first receipt. Replies to digests are not forwarded.
    """

    CLASS = 3
    BULK = True
    ANSWER = "a DIGEST once its edits are committed, if `ahead`"

    edits: Annotated[tuple[bytes, ...], Meta(max_length=8192)] = ()
    health: Annotated[tuple[HealthDelta[Value], ...], Meta(max_length=2048)] = ()
    beats: Annotated[dict[_Name, Beat], Meta(max_length=2048)] = {}
    ahead: _Clock = {}
    push: bool = False


class Ping(WireMessage, frozen=True, array_like=True):
    """Requests a pong with the same nonce, or any message if the nonce is 0."""

    CLASS = 4
    ANSWER = "PONG, unless the nonce is 0 and the receiver pinged the sender in the last 50 ms"

    nonce: _Count


class Pong(WireMessage, frozen=True, array_like=True):
    """The reply to a ping."""

    CLASS = 5

    nonce: _Count


class Probe(WireMessage, frozen=True, array_like=True):
    """Asks the receiver to check whether the member `target` is alive."""

    CLASS = 6
    ANSWER = "ALIVE, if the member answers"

    target: _Name


class Alive(WireMessage, frozen=True, array_like=True):
    """The reply to a probe: the sender last received a message directly from `target` `age_ms` ago."""

    CLASS = 7

    target: _Name
    age_ms: _Count


class Fetch(WireMessage, frozen=True, array_like=True):
    """Requests a chunk of the snapshot `id`, or the start of a new snapshot if `id` is empty."""

    CLASS = 8
    ANSWER = "CHUNK"

    id: Annotated[bytes, Meta(max_length=16)]
    offset: _Count


class Chunk(WireMessage, frozen=True, array_like=True):
    """The data at `offset` in the snapshot `id`, which has `total` bytes and the SHA-256 `checksum`.

    A chunk with `wait_ms` and no data means that the receiver must request this offset again after that many milliseconds.
    """

    CLASS = 9
    BULK = True

    id: Annotated[bytes, Meta(max_length=16)]
    offset: _Count
    total: _Count
    checksum: Annotated[bytes, Meta(max_length=32)]
    data: Annotated[bytes, Meta(max_length=limit("chunk_bytes"))]
    wait_ms: Annotated[int, Meta(ge=0, le=60_000)] = 0


class KeyRange(msgspec.Struct, frozen=True, array_like=True):
    """The count and hash of the sender's live keys from `low` up to but excluding `high`. An empty `high` means no upper bound."""

    low: _Key
    high: _Key
    count: _Count
    hash: _Hash


class ListedSibling(msgspec.Struct, frozen=True, array_like=True):
    """A live sibling of a key: its dot, and the SHA-256 of its value."""

    actor: _Actor
    counter: _Count
    value: _Hash


class ListedKey(msgspec.Struct, frozen=True, array_like=True):
    """A live key, its hash and its siblings, sorted by dot. `more` is set if the list is truncated."""

    key: _Key
    hash: _Hash
    siblings: Annotated[tuple[ListedSibling, ...], Meta(max_length=limit("repair_siblings"))]
    more: bool = False


class RangePart(msgspec.Struct, frozen=True, array_like=True):
    """The reply for the requested range at `index`. Unless the range is equal, it contains either subranges or all keys in the range."""

    index: _Count
    equal: bool
    split: Annotated[tuple[KeyRange, ...], Meta(max_length=REPAIR_FAN)] = ()
    keys: Annotated[tuple[ListedKey, ...], Meta(max_length=REPAIR_FAN)] = ()


class KeyDot(msgspec.Struct, frozen=True, array_like=True):
    """One sibling of a key, by its dot."""

    key: _Key
    actor: _Actor
    counter: _Count


class Ranges(WireMessage, frozen=True, omit_defaults=True):
    """A request or an `answer` in a divergence repair, which finds where two states with the same edits differ.

    `number` identifies the request, and `clock` is the hash of the sender's clock. A request contains one of:

    - `ask`: key ranges, answered by `parts`.
    - `absent`: siblings that only the requester has, answered by those that the responder may have compacted.
    - `want`: dots, answered by their `edits`.

    Items that do not fit in the reply are requested again.
    """

    CLASS = 10
    BULK = True
    ANSWER = "RANGES, if it is a request"

    number: _Count
    clock: _Hash
    answer: bool = False
    ask: Annotated[tuple[KeyRange, ...], Meta(max_length=limit("repair_ranges"))] = ()
    parts: Annotated[tuple[RangePart, ...], Meta(max_length=limit("repair_ranges"))] = ()
    absent: Annotated[tuple[KeyDot, ...], Meta(max_length=limit("repair_ranges"))] = ()
    want: Annotated[tuple[tuple[_Actor, _Count], ...], Meta(max_length=limit("repair_ranges"))] = ()
    edits: Annotated[tuple[bytes, ...], Meta(max_length=limit("repair_ranges"))] = ()


class Moved(WireMessage, frozen=True, array_like=True):
    """Announces that the sender has a new `endpoint`, or, as an `answer`, confirms that the receiver is reachable there.

    The member that moved signs the cluster ID, its boot nonce and the endpoint.
    """

    CLASS = 11
    ANSWER = "MOVED with `answer`, once the new address is used"

    endpoint: _Key
    signature: Annotated[bytes, Meta(max_length=64)]
    answer: bool = False


class Early(WireMessage, frozen=True, array_like=True):
    """An `edit` that the sender is still committing, addressed to the receivers with these `sessions`."""

    CLASS = 12
    ANSWER = "DECLINED, if the edit cannot be committed immediately"

    edit: bytes
    sessions: Annotated[tuple[Annotated[bytes, Meta(max_length=SESSION_BYTES)], ...], Meta(max_length=256)]


class Declined(WireMessage, frozen=True, array_like=True):
    """Reports that the receiver's early edit with this `signature` was not accepted."""

    CLASS = 13
    ANSWER = "a DELTA, once the edit is committed"

    signature: Annotated[bytes, Meta(max_length=64)]


MESSAGE_TYPES: dict[int, type[WireMessage]] = {kind.CLASS: kind for kind in WireMessage.__subclasses__()}
"""All message classes, by class number."""


def class_name(kind: type[WireMessage]) -> str:
    """Return the name of a message class as it appears in logs and documentation."""
    return kind.__name__.upper()


assert len(MESSAGE_TYPES) == len(WireMessage.__subclasses__()), "two classes with one number"
