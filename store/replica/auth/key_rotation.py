"""How a member goes on with other keys: one edit ends its actor and lets the next one in, under the same name. Pure.

So an actor has one key and one role for ever, and nothing else has to know of rotation. A member signs its own succession with its old
key. It can take nothing of others that way: the new actor follows from name and keys, and it proves that it holds the new CURVE key, which
for that purpose is made from an Ed25519 key (RFC 7748, section 4.1). With the votes of a majority it goes on as an admin.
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
"""A vote is the voter's actor and its signature."""


def successor_actor(name: str, signing_key: bytes, curve_key: str) -> Actor:
    """The actor of the member of this name once it has these keys."""
    return hashlib.sha256(msgspec.msgpack.encode(("pathmesh-successor", name, signing_key, curve_key))).digest()[:ACTOR_BYTES]


def curve_key_of(edwards: bytes) -> str:
    """The public CURVE key (Z85, ZeroMQ RFC 32) that has the same secret as this public Ed25519 key."""
    y = int.from_bytes(edwards, "little") % 2**255
    raw = ((1 + y) * pow(1 - y, _PRIME - 2, _PRIME) % _PRIME).to_bytes(32, "little")
    words = (int.from_bytes(raw[at : at + 4], "big") for at in range(0, 32, 4))
    return "".join(_Z85[word // 85**place % 85] for word in words for place in (4, 3, 2, 1, 0))


def possession(former: Actor, actor: Actor) -> bytes:
    """What is signed to prove that one holds a CURVE key."""
    return b"pathmesh-possession" + former + actor


def ballot(candidate: Actor, members: Iterable[Actor]) -> bytes:
    """What is signed to make a member an admin: it is worth nothing once the members are others."""
    return b"pathmesh-vote" + candidate + b"".join(sorted(members))


def succession_value(member: Member, former: Actor, proof: bytes, votes: Iterable[bytes] = ()) -> dict[str, str]:
    """The registration with which `former` goes on as `member`. `proof` is the public Ed25519 key and its signature of `possession`."""
    cast = b"".join(votes).hex()
    return member_value(member) | {SUCCEEDS: former.hex(), CURVE_PROOF: proof.hex()} | ({VOTES: cast} if cast else {})


def replacement_value(member: Member, former: Actor) -> dict[str, str]:
    """The registration with which an admin evicts the keys of `former` and lets the same node in as `member`."""
    return member_value(member) | {SUCCEEDS: former.hex(), EVICTED: "yes"}


def predecessor(value: Options) -> Actor:
    """The actor that a registration ends; empty if none."""
    return _bytes(value, SUCCEEDS)


def successor(name: str, edit: Edit) -> Member | None:
    """As whom the edit's owner, a member of this name, says that it goes on; None if the edit is something else."""
    value = edit.changes.get(MEMBER_PREFIX + name)
    if value is None or len(edit.changes) != 1 or predecessor(value) != edit.owner or EVICTED in value:
        return None
    member = read_member(name, value)
    return member if member and member.active and member.actor == successor_actor(name, member.signing_key, member.curve_key) else None


def possesses(member: Member, edit: Edit, verify: Verify) -> bool:
    """Whether the successor that the edit names holds its CURVE key."""
    proof = _bytes(edit.changes[MEMBER_PREFIX + member.name] or {}, CURVE_PROOF)
    return curve_key_of(proof[:32]) == member.curve_key and verify(proof[:32], possession(edit.owner, member.actor), proof[32:])


def votes_in(value: Options) -> list[bytes]:
    """The votes that a registration brings."""
    cast = _bytes(value, VOTES)
    return [cast[at : at + VOTE_BYTES] for at in range(0, len(cast), VOTE_BYTES)]


def voters(candidate: Actor, votes: Iterable[bytes], members: Mapping[Actor, Member], verify: Verify) -> set[str]:
    """The names of the members that are for the candidate, itself among them."""
    asked, cast = ballot(candidate, members), {vote[:ACTOR_BYTES]: vote[ACTOR_BYTES:] for vote in votes}
    return {m.name for actor, m in members.items() if actor == candidate or (actor in cast and verify(m.signing_key, asked, cast[actor]))}


def majority(members: Mapping[Actor, Member]) -> int:
    """How many must be for a new admin. Of fewer than three nobody becomes one: it is more than there are."""
    count = len({member.name for member in members.values()})
    return count // 2 + 1 if count >= 3 else 3


def _bytes(value: Options, option: str) -> bytes:
    try:
        return bytes.fromhex(value.get(option, ""))
    except ValueError:
        return b""
