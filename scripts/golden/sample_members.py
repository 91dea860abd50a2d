"""Building blocks for golden files: sample members with real keys, and a writer for their edits.

All values derive from names, never from a clock or randomness, so a given version always produces the same content. The JSON that
accompanies each file shows bytes as hex and lists all fields of each struct.
"""

import hashlib
from collections.abc import Iterable, Mapping

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from gossip.wire.ed25519 import verify_signature
from store.document import Options
from store.replica.auth.members import Member, MemberState, Role
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, Edit, SignedEdit, decode_edit, session_actor, sorted_changes
from store.replica.replica import Replica

CLUSTER = "golden"


def sample_actor(name: str) -> bytes:
    """Return the member's 16-byte actor ID."""
    return hashlib.sha256(f"golden actor {name}".encode()).digest()[:16]


def sample_key(name: str) -> Ed25519PrivateKey:
    """Return the member's signing key."""
    return Ed25519PrivateKey.from_private_bytes(hashlib.sha256(f"golden key {name}".encode()).digest())


def sample_member(name: str, role: Role, state: MemberState = MemberState.JOINED) -> Member:
    """Return the member's registration."""
    curve_key = hashlib.sha256(f"golden curve {name}".encode()).hexdigest()[:40]
    return Member(
        name, sample_actor(name), curve_key, sample_key(name).public_key().public_bytes_raw(), f"tcp://{name}.example:7946", role, state
    )


class SampleWriter:
    """A replica and the ordered list of all edits written to it."""

    def __init__(self) -> None:
        self.replica = Replica(CLUSTER, verify_signature)
        self.edits: list[SignedEdit] = []

    def write(
        self,
        author: str,
        changes: Mapping[str, Options | None],
        *,
        kind: str = CHANGE,
        covers: Mapping[str, Iterable[Dot]] | None = None,
        reason: str = "",
        incarnation: str = "",
        after: Mapping[bytes, int] | None = None,
        extra_fields: Mapping[str, object] | None = None,
    ) -> Dot:
        """Commit one edit and return its dot.

        `after` is the edit's causal context, which defaults to the replica's clock. `extra_fields` are fields unknown to this version.
        """
        context = dict(self.replica.registers.clock if after is None else after)
        identity, nonce = (sample_actor(author), sample_actor(f"life {incarnation}")) if incarnation else (b"", b"")
        author_actor = session_actor(identity, nonce) if incarnation else sample_actor(author)
        edit = Edit(
            actor=author_actor,
            counter=context.get(author_actor, 0) + 1,
            context=context,
            lamport=self.replica.registers.lamport + 1 if after is None else sum(context.values()) + 1,
            author=author,
            wall=1_700_000_000.0 + len(self.edits),
            changes=sorted_changes(changes),
            reason=reason,
            kind=kind,
            covers={name: [(d.actor, d.counter) for d in dots] for name, dots in (covers or {}).items()},
            identity=identity,
            nonce=nonce,
        )
        fields: dict[str, object] = msgspec.msgpack.decode(msgspec.msgpack.encode(edit))
        body = msgspec.msgpack.encode({**fields, **(extra_fields or {})})
        signed = decode_edit(msgspec.msgpack.encode((body, sample_key(author).sign(body))))
        self.replica.commit(signed)
        self.edits.append(signed)
        return signed.dot


def to_json_data(value: object) -> object:
    """Convert a value to plain JSON data, with bytes as hex and structs as objects with all fields that are set."""
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, msgspec.Struct):
        return {field: to_json_data(item) for field, item in msgspec.structs.asdict(value).items() if item is not msgspec.UNSET}
    if isinstance(value, Mapping):
        return {str(to_json_data(name)): to_json_data(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [to_json_data(item) for item in value]
    return value


def json_file(content: object) -> bytes:
    """Return the content as a formatted JSON file."""
    return msgspec.json.format(msgspec.json.encode(to_json_data(content)), indent=1) + b"\n"
