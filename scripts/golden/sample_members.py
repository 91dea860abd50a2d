"""What golden files are made of: members with real keys, and what they write.

Everything follows from names, nothing from a clock or chance, so the same version makes the same content. In the JSON beside each file
bytes are hex, and structures name all their fields.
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
    """The actor (16 bytes) of the member."""
    return hashlib.sha256(f"golden actor {name}".encode()).digest()[:16]


def key(name: str) -> Ed25519PrivateKey:
    """The member's signing key."""
    return Ed25519PrivateKey.from_private_bytes(hashlib.sha256(f"golden key {name}".encode()).digest())


def member(name: str, role: Role, state: MemberState = MemberState.JOINED) -> Member:
    """The member's registration."""
    curve_key = hashlib.sha256(f"golden curve {name}".encode()).hexdigest()[:40]
    return Member(name, actor(name), curve_key, key(name).public_key().public_bytes_raw(), f"tcp://{name}.example:7946", role, state)


class Writer:
    """A replica, and all edits that were written to it in order."""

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
        life: str = "",
        after: Mapping[bytes, int] | None = None,
        more: Mapping[str, object] | None = None,
    ) -> Dot:
        """One edit; `after`: what it has seen, if that is not all; `more`: fields that this version does not know."""
        context = dict(self.replica.fold.clock if after is None else after)
        identity, nonce = (actor(author), actor(f"life {life}")) if life else (b"", b"")
        who = session_actor(identity, nonce) if life else actor(author)
        edit = Edit(
            actor=who,
            counter=context.get(who, 0) + 1,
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
        body = msgspec.msgpack.encode({**fields, **(more or {})})
        signed = decode_edit(msgspec.msgpack.encode((body, key(author).sign(body))))
        self.replica.commit(signed)
        self.edits.append(signed)
        return signed.dot


def readable(value: object) -> object:
    """Plain JSON data: bytes as hex, structures as objects with all their fields."""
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
    """The text of a JSON file."""
    return msgspec.json.format(msgspec.json.encode(readable(content)), indent=1) + b"\n"
