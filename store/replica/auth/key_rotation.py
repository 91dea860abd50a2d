"""Key rotation: a single edit removes a member's actor (its author ID) and admits a successor under the same name.

This module does no I/O.

An actor therefore has one key and one role permanently, and other code does not need to know about rotation.

A member signs its own rotation with its old key. It cannot take over another member's identity that way. The new actor is derived
from the name and the keys, and the member must prove that it holds the new CURVE key. To allow that proof, the CURVE key is derived
from an Ed25519 key (RFC 7748, section 4.1).

With the votes of a majority of members, a rotation can also promote the member to admin.

A thief of the old keys can backdate a second rotation. If another node relays it, that rotation and its causal past are not revoked.
A node with both rotations reports a conflict, and a node with only the thief's accepts the thief. A rotation after a leak ends both.
A host that has the old keys and answers at the registered address receives the rotation, which has the new public keys but no secret.
"""

import hashlib
from collections.abc import Iterable, Mapping

import msgspec

from store.document import Options
from store.replica.auth.members import CURVE_PROOF, EVICTED, MEMBER_PREFIX, SUCCEEDS, VOTES, Member, member_value, read_member
from store.replica.clocks import ACTOR_BYTES, Actor
from store.replica.edits import Edit, Verify

_PRIME = 2**255 - 19
_Z85 = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#"
VOTE_BYTES = ACTOR_BYTES + 64
"""The size of a vote, which consists of the voter's actor and its signature."""


def successor_actor(name: str, signing_key: bytes, curve_key: str) -> Actor:
    """Derive the actor that the named member has after rotating to these keys."""
    return hashlib.sha256(msgspec.msgpack.encode(("pathmesh-successor", name, signing_key, curve_key))).digest()[:ACTOR_BYTES]


def curve_key_of(edwards: bytes) -> str:
    """Return the public CURVE key (Z85, ZeroMQ RFC 32) that has the same secret as this public Ed25519 key."""
    y = int.from_bytes(edwards, "little") % 2**255
    raw = ((1 + y) * pow(1 - y, _PRIME - 2, _PRIME) % _PRIME).to_bytes(32, "little")
    words = (int.from_bytes(raw[at : at + 4], "big") for at in range(0, 32, 4))
    return "".join(_Z85[word // 85**place % 85] for word in words for place in (4, 3, 2, 1, 0))


def possession_message(former: Actor, actor: Actor) -> bytes:
    """Return the message that is signed to prove possession of a CURVE key."""
    return b"pathmesh-possession" + former + actor


def ballot(candidate: Actor, members: Iterable[Actor]) -> bytes:
    """Return the message that is signed to vote for a new admin. Any change of membership invalidates the vote."""
    return b"pathmesh-vote" + candidate + b"".join(sorted(members))


def rotation_value(member: Member, former: Actor, proof: bytes, votes: Iterable[bytes] = ()) -> dict[str, str]:
    """Return the registration that rotates `former` to `member`.

    `proof` is the public Ed25519 key followed by its signature of `possession_message`.
    """
    packed = b"".join(votes).hex()
    return member_value(member) | {SUCCEEDS: former.hex(), CURVE_PROOF: proof.hex()} | ({VOTES: packed} if packed else {})


def replacement_value(member: Member, former: Actor) -> dict[str, str]:
    """Return the registration with which an admin evicts the keys of `former` and admits the same node as `member`."""
    return member_value(member) | {SUCCEEDS: former.hex(), EVICTED: "yes"}


def predecessor(value: Options) -> Actor:
    """Return the actor that a registration replaces, or empty bytes if there is none."""
    return _hex_option(value, SUCCEEDS)


def claimed_successor(name: str, edit: Edit) -> Member | None:
    """Return the successor that the edit claims for its owner, the member `name`. Return None if the edit is not a key rotation."""
    value = edit.changes.get(MEMBER_PREFIX + name)
    if value is None or len(edit.changes) != 1 or predecessor(value) != edit.owner or EVICTED in value:
        return None
    member = read_member(name, value)
    return member if member and member.active and member.actor == successor_actor(name, member.signing_key, member.curve_key) else None


def proves_possession(member: Member, edit: Edit, verify: Verify) -> bool:
    """Return whether the edit proves that the successor holds its CURVE key."""
    proof = _hex_option(edit.changes[MEMBER_PREFIX + member.name] or {}, CURVE_PROOF)
    return curve_key_of(proof[:32]) == member.curve_key and verify(proof[:32], possession_message(edit.owner, member.actor), proof[32:])


def votes_in(value: Options) -> list[bytes]:
    """Return the votes that a registration contains."""
    packed = _hex_option(value, VOTES)
    return [packed[offset : offset + VOTE_BYTES] for offset in range(0, len(packed), VOTE_BYTES)]


def voters(candidate: Actor, votes: Iterable[bytes], members: Mapping[Actor, Member], verify: Verify) -> set[str]:
    """Return the names of the members with a valid vote for the candidate, including the candidate itself."""
    message, signatures = ballot(candidate, members), {vote[:ACTOR_BYTES]: vote[ACTOR_BYTES:] for vote in votes}
    return {
        m.name
        for actor, m in members.items()
        if actor == candidate or (actor in signatures and verify(m.signing_key, message, signatures[actor]))
    }


def majority(members: Mapping[Actor, Member]) -> int:
    """Return the number of votes that a new admin needs. With fewer than three members, that number cannot be reached."""
    count = len({member.name for member in members.values()})
    return count // 2 + 1 if count >= 3 else 3


def _hex_option(value: Options, option: str) -> bytes:
    try:
        return bytes.fromhex(value.get(option, ""))
    except ValueError:
        return b""
