"""Notices to a node whose key is refused: it was retired while unreachable, or its keys were replaced. Also detects split clusters.

A retired member's key is refused at the handshake, so it would never learn the reason. A node that refuses such a key therefore
*calls* the member: it connects to the member's registered address, sends a hello and the proof, and disconnects. The proof is the
signed removal edit, plus the admissions that establish its author. Nothing that the member sends is accepted during the call.

The retired member cannot commit the removal, because it is missing the edit's dependencies and receives no more edits. It
verifies the proof against its own state, reports itself as retired and closes its connections. After a restart, it must be notified
again.

A node that connects with replaced keys, because it was restored from an older backup, is informed in the same way. After a planned
key rotation, the proof is the one edit that the node itself signed with those keys. Such a node is only called at an address that
was registered for it or that an admin specified, never at one that the holder of the old keys chooses.

Two sides of a split cluster that have retired each other would never try to connect. An admin node therefore calls retired admins
periodically. During such a call, it accepts only a proof that the other side has retired this node. That proof raises an alarm and
changes nothing else.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from gossip.events import Connect, Disconnect
from gossip.peers.connections import DEPARTURE_GRACE_MS, RETIRED_GRACE_MS, Mesh
from gossip.peers.peer import Peer
from gossip.state import EngineState
from gossip.wire.codec import batch_by_size
from gossip.wire.messages import Delta, WireMessage
from store.codes.revocation import SPLIT
from store.limits import limit
from store.replica.auth.authorization import proven_removal
from store.replica.auth.key_rotation import claimed_successor, proves_possession
from store.replica.auth.members import Member, MemberState, RemovalRecord, Role, registered_members
from store.replica.clocks import Actor, Dot, Vector, covers
from store.replica.edits import EditError, SignedEdit, decode_edit
from store.replica.replica import Replica

MAX_PROOF_EDITS = 64
"""Maximum number of edits in a proof, which bounds the chain of admins that admitted each other."""
SPLIT_CHECK_MS = (15_000, 600_000)
"""Minimum and maximum interval between two checks for a split cluster. The interval grows by 10 % each time."""
SPLIT_EXPIRY_MS = 3 * SPLIT_CHECK_MS[1]
"""The other side of a split is forgotten after this long without contact."""


class SplitSide(NamedTuple):
    """The other side of a split cluster: its clock when it retired this node, and the time of the last contact."""

    clock: Vector
    met_ms: int


class _Call(NamedTuple):
    """A temporary connection to a retired member, with the proof to send."""

    peer: Peer
    proof: tuple[bytes, ...]
    since_ms: int
    admin: bool


class RetirementNotices:
    """Sends and verifies retirement notices. Invariant: a member that is being called is not among the mesh's peers."""

    def __init__(self, state: EngineState, mesh: Mesh) -> None:
        self._state = state
        self._mesh = mesh
        self._calls: dict[str, _Call] = {}
        self._first_refused_ms: dict[str, int] = {}
        """When each key was first refused."""
        self._called_ms: dict[str, int] = {}
        """When each key was last called. Contains only the keys of retired members."""
        self._attempts: Counter[Actor] = Counter()
        """How often each replaced actor was called. The calls alternate between its addresses."""
        self.replaced_key_seen_ms: dict[str, int] = {}
        """When a key that was replaced was last refused, by the name of its member."""
        self._replacement: Member | None = None
        """The registration that replaced this node's own, according to a proof."""
        self.sides: dict[str, SplitSide] = {}
        """The other sides of a split, by the name of the retired admin that sent the proof."""
        self._replied: set[str] = set()
        """The keys that have already sent their one reply in the current call."""
        self._check_interval_ms, self._check_due = SPLIT_CHECK_MS[0], 0
        self._retired_admins: list[Member] = []

    def is_retired_key(self, key: str) -> bool:
        """Return whether this is the key of a retired member, or a key that was replaced."""
        return self._retired_actor(key) is not None

    def on_key_refused(self, key: str, now_ms: int) -> None:
        """Call the retired member whose key was refused, unless it was called recently.

        The first call is delayed, because a member that knows of its retirement stops connecting on its own.
        """
        me = self._state.member
        actor = self._retired_actor(key)
        if actor is None or me is None or not me.active or key in self._mesh.peers or key in self._calls:
            return
        if (new := find_replacement(self._state.replica, actor)) is not None:
            self.replaced_key_seen_ms[new.name] = now_ms  # It is called without delay, because it acknowledges writes until it knows.
        elif now_ms - self._first_refused_ms.setdefault(key, now_ms) < 2 * RETIRED_GRACE_MS:
            return
        if now_ms - self._called_ms.get(key, -(10**9)) < limit("farewell_gap_ms"):
            return
        if self._call(actor, now_ms):
            self._state.counters["farewells"] += 1
            self._called_ms[key] = now_ms

    def _call(self, actor: Actor, now_ms: int) -> bool:
        state = self._state
        if len(self._calls) >= limit("farewells"):
            state.counters["farewells_dropped"] += 1
            return False
        proof = removal_proof(state.replica, actor)
        admission = state.replica.signed(state.replica.authors[actor][0].by)
        edits = (*reversed(proof), *filter(None, [admission]))
        member = next((m for signed in edits for m in registered_members(signed.edit.changes) if m.actor == actor), None)
        if member is None or not proof or any(signed.dot in state.damaged for signed in proof):
            return False
        retired = state.replica.removals[actor].state is MemberState.RETIRED
        peer = Peer(member.curve_key, member.name, self._address(member), member.name, actor)
        raws = tuple(signed.raw for signed in proof if retired or signed.dot == state.replica.removals[actor].by)
        self._calls[peer.key] = _Call(peer, raws, now_ms, retired and member.role is Role.ADMIN)
        state.effects.append(Connect(peer.key, peer.endpoint))
        return True

    def _address(self, removed: Member) -> str:
        """Return where to call. A node with replaced keys may be where it is registered now, or where it was when the keys changed."""
        replica = self._state.replica
        new, current = find_replacement(replica, removed.actor), replica.registry.by_name.get(removed.name)
        if new is None or current is None:
            return removed.endpoint
        if current.curve_key in self._mesh.address_overrides:
            return self._mesh.address_overrides[current.curve_key]
        self._attempts[removed.actor] += 1
        return current.endpoint if self._attempts[removed.actor] % 2 else new.endpoint

    @property
    def replacement(self) -> Member | None:
        """The registration with other keys that has replaced this node's own, if one is committed or proven."""
        if (me := self._state.member) is not None and me.active:
            return None  # A proof no longer applies once the edit in it has been revoked.
        return self._replacement or find_replacement(self._state.replica, self._state.identity.actor)

    def on_members_changed(self, now_ms: int) -> None:
        """Update the targets of split checks, which are the retired admins that still hold their names."""
        me, members = self._state.member, self._state.replica.registry.by_name.values()
        admin = me is not None and me.active and me.role is Role.ADMIN
        retired_admins = [m for m in members if m.role is Role.ADMIN and m.state is MemberState.RETIRED] if admin else []
        if retired_admins != self._retired_admins:
            self._retired_admins, self._check_interval_ms, self._check_due = retired_admins, SPLIT_CHECK_MS[0], now_ms + SPLIT_CHECK_MS[0]
            self.sides = {m.name: self.sides[m.name] for m in retired_admins if m.name in self.sides}
        self._calls = {key: call for key, call in self._calls.items() if key not in self._mesh.peers}

    def expects_reply(self, key: str) -> bool:
        """Return whether this key belongs to an admin that is being called and may reply."""
        return key in self._calls and self._calls[key].admin

    def on_reply(self, key: str, message: WireMessage, now_ms: int) -> None:
        """Process a reply from a called admin. Only one proof that it has retired this node in turn is considered."""
        if not isinstance(message, Delta) or not 0 < len(message.edits) <= MAX_PROOF_EDITS or key in self._replied:
            return
        self._replied.add(key)
        state, name, table = self._state, self._calls[key].peer.name, self._state.replica.authors_copy()
        proof = _decode_valid(message.edits)
        proven_removal(
            table, [signed for signed in proof if not state.replica.has(signed.dot)], state.identity.actor, state.identity.verify
        )
        proof_dots = {signed.dot for signed in proof}
        revocation = next(
            (revocation for revocation in table.revocations_of(state.identity.actor) if revocation.edit.dot in proof_dots), None
        )
        if revocation is not None:
            if name not in self.sides:
                state.alarm(SPLIT, f"{name} and this node have retired each other, so two clusters are running independently")
            self.sides[name] = SplitSide(revocation.edit.context, now_ms)

    def on_up(self, key: str, now_ms: int) -> None:
        """Send the hello and the proof once a call is connected."""
        call = self._calls.get(key)
        if call is not None:
            self._state.send((key,), self._mesh.hello(call.peer, now_ms))
            for portion in batch_by_size(call.proof, limit("delta_bytes")):
                self._state.send((key,), Delta(edits=portion))

    def tick(self, now_ms: int) -> None:
        """End expired calls, and check for a split cluster when that is due."""
        if self._retired_admins and now_ms >= self._check_due:
            self._check_interval_ms = min(self._check_interval_ms * 11 // 10, SPLIT_CHECK_MS[1])
            self._check_due = now_ms + self._check_interval_ms
            self.sides = {name: side for name, side in self.sides.items() if now_ms - side.met_ms < SPLIT_EXPIRY_MS}
            for member in self._state.random.sample(self._retired_admins, min(len(self._retired_admins), limit("farewells") // 2)):
                if member.curve_key not in self._calls and member.curve_key not in self._mesh.peers:
                    self._call(member.actor, now_ms)
        for key, call in list(self._calls.items()):
            if now_ms - call.since_ms >= DEPARTURE_GRACE_MS:
                del self._calls[key]
                self._replied.discard(key)
                if key not in self._mesh.peers:
                    self._state.effects.append(Disconnect(key))

    def accept_notice(self, raws: Iterable[bytes]) -> bool:
        """Return whether these edits are new proof that this node was retired or that its keys were replaced. If so, it is read-only."""
        state, encoded = self._state, tuple(raws)
        me = state.member
        if (
            me is None
            or me.state is MemberState.RETIRED
            or len(encoded) > MAX_PROOF_EDITS
            or not any(b"retired" in raw or b"evicted" in raw or b"succeeds" in raw for raw in encoded)
        ):
            return False
        new = [signed for signed in _decode_valid(encoded) if not state.replica.has(signed.dot)]
        own = (signed for signed in new if signed.edit.owner == me.actor and claimed_successor(me.name, signed.edit) is not None)
        change = next((signed for signed in own if state.replica.signer(signed) is not None), None)
        if change is not None:
            removal: RemovalRecord | None = RemovalRecord(MemberState.RETIRED, change.dot)
        elif any(b"retired" in raw or b"evicted" in raw for raw in encoded):
            removal = proven_removal(state.replica.authors_copy(), new, state.identity.actor, state.identity.verify)
        else:
            return False
        if removal is None or removal.state is not MemberState.RETIRED:
            return False
        removal_edit = next((signed for signed in new if signed.dot == removal.by), None)
        self._replacement = _registered_instead(removal_edit, me.name, me.actor)
        state.replica.note_proven_removal(state.identity.actor, removal)
        return True

    def accept_key_rotation(self, peer: Peer, raws: tuple[bytes, ...]) -> bool:
        """Return whether this is the single edit with which the peer rotated its own keys. If so, use the new keys to connect to it."""
        state = self._state
        member = state.replica.registry.by_key.get(peer.key)
        if member is None or not member.active or len(raws) != 1 or b"succeeds" not in raws[0]:
            return False
        for signed in _decode_valid(raws):
            new = claimed_successor(member.name, signed.edit) if signed.edit.owner == member.actor else None
            if new is not None and state.replica.signer(signed) is not None and proves_possession(new, signed.edit, state.identity.verify):
                self._mesh.successors[member.actor] = new
                return True
        return False

    def _retired_actor(self, key: str) -> Actor | None:
        replica = self._state.replica
        for actor, removal in replica.removals.items():
            has_key = any(author.curve_key == key for author in replica.authors.get(actor, ()))
            if has_key and (removal.state is MemberState.RETIRED or find_replacement(replica, actor) is not None):
                return actor
        return None


def find_replacement(replica: Replica, actor: Actor) -> Member | None:
    """Return the registration with new keys that replaced this actor, or None if there is none."""
    removal = replica.removals.get(actor)
    return removal and _registered_instead(replica.signed(removal.by), replica.authors[actor][0].name, actor)


def _registered_instead(removal: SignedEdit | None, name: str, actor: Actor) -> Member | None:
    members = registered_members(removal.edit.changes) if removal is not None else ()
    return next((member for member in members if member.name == name and member.active and member.actor != actor), None)


def removal_proof(replica: Replica, actor: Actor) -> tuple[SignedEdit, ...]:
    """Return the edits that prove an actor's removal, in causal order, or an empty tuple if it was not removed.

    These are the removal, the edit that set its feature level, and the chain of admissions of their authors.
    """
    removal = replica.removals.get(actor)
    removal_edit = replica.signed(removal.by) if removal is not None else None
    if removal_edit is None:
        return ()
    levels = sorted((level, by.dot) for level, by in replica.authors_copy().levels if covers(removal_edit.edit.context, by.dot))
    proof: dict[Dot, SignedEdit] = {}
    for signed in (removal_edit, *(replica.signed(dot) for _, dot in levels[-1:])):
        while signed is not None and signed.dot not in proof and len(proof) < MAX_PROOF_EDITS:
            proof[signed.dot] = signed
            author = replica.author(signed)
            signed = replica.signed(author.by) if author is not None else None
    return tuple(sorted(proof.values(), key=lambda signed: sum(signed.edit.context.values())))


def _decode_valid(raws: Iterable[bytes]) -> list[SignedEdit]:
    edits = []
    for raw in raws:
        try:
            edits.append(decode_edit(raw))
        except EditError:
            continue
    return edits
