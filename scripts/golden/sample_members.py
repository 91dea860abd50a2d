"""Building blocks for golden files: sample members with real keys, and a writer for their edits.

All values derive from names, never from a clock or randomness, so a given version always produces the same content. The JSON that
accompanies each file shows bytes as hex and lists all fields of each struct.
"""

import hashlib
from collections.abc import Iterable, Mapping

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from gossip.wire.keys import verify
from store.document import Options
from store.replica.auth.members import Member, MemberState, Role
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, Edit, SignedEdit, decode_edit, frozen_changes, session_actor
from store.replica.replica import Replica

CLUSTER = "golden"


def actor(name: str) -> bytes:
    """Return the member's 16-byte actor ID."""
    return hashlib.sha256(f"golden actor {name}".encode()).digest()[:16]


def key(name: str) -> Ed25519PrivateKey:
    """Return the member's signing key."""
    return Ed25519PrivateKey.from_private_bytes(hashlib.sha256(f"golden key {name}".encode()).digest())


def member(name: str, role: Role, state: MemberState = MemberState.JOINED) -> Member:
    """Return the member's registration."""
    curve_key = hashlib.sha256(f"golden curve {name}".encode()).hexdigest()[:40]
    return Member(name, actor(name), curve_key, key(name).public_key().public_bytes_raw(), f"tcp://{name}.example:7946", role, state)


class Writer:
    """A replica and the ordered list of all edits written to it."""

    def __init__(self) -> None:
        self.replica = Replica(CLUSTER, verify)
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
        context = dict(self.replica.fold.clock if after is None else after)
        identity, nonce = (actor(author), actor(f"life {incarnation}")) if incarnation else (b"", b"")
        author_actor = session_actor(identity, nonce) if incarnation else actor(author)
        edit = Edit(
            actor=author_actor,
            counter=context.get(author_actor, 0) + 1,
            context=context,
            lamport=self.replica.fold.lamport + 1 if after is None else sum(context.values()) + 1,
            author=author,
            wall=1_700_000_000.0 + len(self.edits),
            changes=frozen_changes(changes),
            reason=reason,
            kind=kind,
            covers={name: [(d.actor, d.counter) for d in dots] for name, dots in (covers or {}).items()},
            identity=identity,
            nonce=nonce,
        )
        fields: dict[str, object] = msgspec.msgpack.decode(msgspec.msgpack.encode(edit))
        body = msgspec.msgpack.encode({**fields, **(extra_fields or {})})
        signed = decode_edit(msgspec.msgpack.encode((body, key(author).sign(body))))
        self.replica.commit(signed)
        self.edits.append(signed)
        return signed.dot


def readable(value: object) -> object:
    """Convert a value to plain JSON data, with bytes as hex and structs as objects with all their fields."""
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, msgspec.Struct):
        return {field: readable(getattr(value, field)) for field in value.__struct_fields__}
    if isinstance(value, Mapping):
        return {str(readable(name)): readable(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [readable(item) for item in value]
    return value


def told(content: object) -> bytes:
    """Return the content as a formatted JSON file."""
    return msgspec.json.format(msgspec.json.encode(readable(content)), indent=1) + b"\n"
