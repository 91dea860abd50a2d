"""Fake member identities and signatures, derived deterministically from node names.

A signature is a hash of the public key and the data. It is fast to compute, and still does not verify under another member's key.
"""

import hashlib
from collections.abc import Mapping, Sequence

import msgspec

from store.document import Options
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.key_rotation import curve_key_of, possession_message, rotation_value, successor_actor
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, member_value
from store.replica.edits import Edit, SignedEdit, encode_body, seal, session_actor, sorted_changes

SIMULATED_CLUSTER_ID = "simulated"
_ADMISSIONS_PER_EDIT = 64
"""The number of members that one edit of the founding log admits in a large cluster."""


def fake_actor(seed: str) -> bytes:
    """Return the 16-byte actor derived from `seed`."""
    return hashlib.sha256(b"actor " + seed.encode()).digest()[:16]


def fake_sign(key: bytes, data: bytes) -> bytes:
    """Return the 64-byte fake signature of the data."""
    return hashlib.sha512(key + data).digest()


def fake_verify(key: bytes, data: bytes, signature: bytes) -> bool:
    """Return whether the fake signature matches the key and the data."""
    return signature == hashlib.sha512(key + data).digest()


def fake_member(name: str, role: Role = Role.ADMIN, *, incarnation: int = 0) -> Member:
    """Return the member record of a node. Each `incarnation` of a name has its own keys and actor."""
    seed = f"{name}/{incarnation}"
    curve = hashlib.sha256(b"curve " + seed.encode()).hexdigest()[:40]
    signing = hashlib.sha256(b"signing " + seed.encode()).digest()
    return Member(name, fake_actor(seed), curve, signing, f"tcp://{name}:7946", role, MemberState.JOINED)


def fake_rotation(old: Member, seed: bytes) -> tuple[Member, dict[str, Options]]:
    """Return the member with rotated keys, and the changes that announce the rotation."""
    edwards, signing = (hashlib.sha256(use + seed).digest() for use in (b"curve ", b"signing "))
    curve = curve_key_of(edwards)
    new = msgspec.structs.replace(old, actor=successor_actor(old.name, signing, curve), curve_key=curve, signing_key=signing)
    proof = edwards + fake_sign(edwards, possession_message(old.actor, new.actor))
    return new, {MEMBER_PREFIX + old.name: rotation_value(new, old.actor, proof)}


def founding_log(members: Sequence[Member]) -> list[SignedEdit]:
    """Return the edits with which the first member founds the cluster and admits the others, in batches if there are many."""
    founder = members[0]
    log = [forge_edit(founder, {CLUSTER_KEY: {"id": SIMULATED_CLUSTER_ID}, MEMBER_PREFIX + founder.name: member_value(founder)}, {})]
    step = 1 if len(members) <= 32 else _ADMISSIONS_PER_EDIT
    for start in range(1, len(members), step):
        changes = {MEMBER_PREFIX + m.name: member_value(m) for m in members[start : start + step]}
        log.append(forge_edit(founder, changes, {founder.actor: len(log)}))
    return log


def forge_edit(author: Member, changes: Mapping[str, Options | None], context: Mapping[bytes, int], nonce: bytes = b"") -> SignedEdit:
    """Sign an edit without an engine. With a nonce, the edit is written under a session actor."""
    clock = dict(sorted(context.items()))
    writer = session_actor(author.actor, nonce) if nonce else author.actor
    edit = Edit(
        actor=writer,
        counter=clock.get(writer, 0) + 1,
        context=clock,
        lamport=sum(clock.values()) + 1,
        author=author.name,
        wall=1.0,
        changes=sorted_changes(changes),
        identity=author.actor if nonce else b"",
        nonce=nonce,
    )
    body = encode_body(edit)
    return seal(edit, body, fake_sign(author.signing_key, body))
