"""Signed edits and whole histories of edits, without real keys."""

import hashlib
import itertools
from collections.abc import Mapping

from store.document import Options
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, member_value, retirement_value
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, join_clocks
from store.replica.edits import CHANGE, Edit, SignedEdit, encode_body, seal, session_actor, sorted_changes
from store.replica.feature_level import LEVEL_KEY, level_value
from store.replica.replica import Admission, Replica
from store.replica.snapshot import make_snapshot, read_snapshot


class Scribe:
    """A factory for members and signed edits.

    Signatures are hashes over the public key, so they are fast and still specific to their signer.
    """

    cluster = "c1"

    @staticmethod
    def actor(name: str) -> bytes:
        return hashlib.sha256(b"actor " + name.encode()).digest()[:16]

    @classmethod
    def session(cls, name: str, life: str) -> bytes:
        """Return the actor of one incarnation of `name`."""
        return session_actor(cls.actor(name), cls.actor(f"nonce {life}"))

    @staticmethod
    def signing_key(name: str) -> bytes:
        return hashlib.sha256(b"key " + name.encode()).digest()

    @staticmethod
    def sign_with(key: bytes, data: bytes) -> bytes:
        return hashlib.sha512(key + data).digest()

    @classmethod
    def sign(cls, name: str, data: bytes) -> bytes:
        return cls.sign_with(cls.signing_key(name), data)

    @classmethod
    def verify(cls, key: bytes, data: bytes, signature: bytes) -> bool:
        return signature == cls.sign_with(key, data)

    @classmethod
    def member(cls, name: str, role: Role = Role.ADMIN, state: MemberState = MemberState.JOINED, *, actor: str = "") -> Member:
        """Return the registration of `name`, with the keys of `actor` if that is given."""
        who = actor or name
        curve = hashlib.sha256(b"curve " + who.encode()).hexdigest()[:40]
        return Member(name, cls.actor(who), curve, cls.signing_key(who), f"tcp://{name}:7946", role, state)

    @classmethod
    def edit(
        cls,
        author: str,
        changes: Mapping[str, Options | None],
        context: Mapping[bytes, int] | None = None,
        *,
        lamport: int = 0,
        kind: str = CHANGE,
        covers: Mapping[str, list[Dot]] | None = None,
        signer: str = "",
        name: str = "",
        wall: float = 1.0,
        reason: str = "",
        life: str = "",
    ) -> SignedEdit:
        """Return a signed edit with exactly this context, from which its counter is derived.

        The actor is `author`, or the session actor of an incarnation if `life` names one.
        """
        seen = dict(context or {})
        actor = cls.session(author, life) if life else cls.actor(author)
        edit = Edit(
            actor=actor,
            counter=seen.get(actor, 0) + 1,
            context=seen,
            lamport=lamport or sum(seen.values()) + 1,
            author=name or author,
            wall=wall,
            changes=sorted_changes(changes),
            kind=kind,
            covers={key: [(d[0], d[1]) for d in dots] for key, dots in (covers or {}).items()},
            reason=reason,
            identity=cls.actor(author) if life else b"",
            nonce=cls.actor(f"nonce {life}") if life else b"",
        )
        body = encode_body(edit)
        return seal(edit, body, cls.sign(signer or author, body))

    @classmethod
    def founding(cls, name: str, role: Role = Role.ADMIN) -> SignedEdit:
        return cls.edit(name, {CLUSTER_KEY: {"id": cls.cluster}, MEMBER_PREFIX + name: member_value(cls.member(name, role))})

    @classmethod
    def registration(cls, sponsor: str, member: Member, context: Mapping[bytes, int]) -> SignedEdit:
        return cls.edit(sponsor, {MEMBER_PREFIX + member.name: member_value(member)}, context)

    @classmethod
    def replica(cls, *log: SignedEdit, base: Checkpoint | None = None) -> Replica:
        return Replica(cls.cluster, cls.verify, log, base)


class Story:
    """A builder for edit histories in which each edit lists the edits it has seen.

    `f` founds the cluster and admits the other members in order.
    """

    def __init__(self, level=3, **roles):
        self.log = [Scribe.founding("f")]
        self.start = self.log[0]
        for name, role in roles.items():
            self.start = self.admit("f", name, role=Role(role))
        self.start = self.write("f", {LEVEL_KEY: level_value(level)})

    def clock(self, *seen):
        clock = {}
        for signed in (self.start, *seen):
            clock = join_clocks(join_clocks(clock, signed.edit.context), {signed.dot.actor: signed.dot.counter})
        return clock

    def write(self, author, changes, *seen, **more):
        self.log.append(Scribe.edit(author, changes, self.clock(*seen), life=str(len(self.log)), **more))
        return self.log[-1]

    def admit(self, sponsor, name, *seen, role=Role.ADMIN):
        return self.write(sponsor, {MEMBER_PREFIX + name: member_value(Scribe.member(name, role))}, *seen)

    def end(self, author, name, *seen, evict=True):
        return self.write(author, {MEMBER_PREFIX + name: retirement_value(Scribe.member(name), evicted=evict)}, *seen)

    def replica(self):
        """Return a replica with all edits, after asserting that every delivery order and a snapshot give the same state."""
        first, count = Scribe.replica(*self.log), self.log.index(self.start) + 1
        for order in itertools.permutations(self.log[count:]):
            replica = Scribe.replica(*self.log[:count])
            for signed in order:
                verdict = replica.admit(signed)
                if verdict is Admission.WAIT:
                    break
                assert verdict is Admission.READY
                replica.commit(signed)
            else:
                assert self.shown(replica) == self.shown(first) == self.shown(self.by_snapshot(replica))
        return first

    @staticmethod
    def by_snapshot(replica):
        snapshot = read_snapshot(make_snapshot(replica), Scribe.cluster, Scribe.verify, {})
        return Scribe.replica(*snapshot.log, base=snapshot.checkpoint)

    @staticmethod
    def shown(replica):
        fold = replica.registers
        return fold.state_hash, fold.conflicts, fold.level, replica.registry.by_name, replica.unconfirmed, replica.unknown_kinds
