"""Causal stability: tracking each member's vector clock to find the edits that all members have.

A member's clock is learned from its full digest. It is also learned from the tag in its signed heartbeat, if this node has had the
same clock itself.

An edit is *stable* once the clocks of all active members cover it (Baquero & Shoker, 2014). The stable clock only advances while
this node's clock dominates all of them. That guarantees that any edit which has not arrived here yet causally follows the stable
edits. A member that left or was retired still counts until all others know of its removal, because until then some node could
accept its edits.

Tags are needed because a node in a large cluster communicates directly with only a few members. A *clock tag* is eight bytes of the hash
of its owner's committed clock. Each node remembers its own last 16 clocks, so a matching tag reveals a member's clock however many hops
away the member is. The clocks differ while many nodes write concurrently, so the stable clock advances when the writes pause.
"""

import hashlib
from collections import OrderedDict, deque
from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from store.health.streams import TAG_BYTES
from store.limits import limit
from store.replica.clocks import Actor, Dot, Vector, covers, dominates


def clock_hash(clock: Vector) -> bytes:
    """Return the 32-byte hash that represents a vector clock in a short digest."""
    return hashlib.sha256(msgspec.msgpack.encode(sorted(clock.items()))).digest()


class Stability(NamedTuple):
    """The stable clock, and the names of the members that are not known to have all of this node's edits."""

    stable_clock: Vector
    blocked_by: tuple[str, ...]


class MemberClocks:
    """The latest known vector clock of each member.

    Invariant: a stored clock is never mutated, so equal clocks may share one object.
    """

    def __init__(self, clock: Vector) -> None:
        self.own: Vector = {}
        self._hash = b""
        self._unhashed: deque[Vector] = deque(maxlen=limit("past_clocks"))
        """This node's clocks since a hash was last needed. Hashing is lazy."""
        self._clock_by_tag: OrderedDict[bytes, Vector] = OrderedDict()
        self._clock_by_member: dict[Actor, Vector] = {}
        """Keyed by identity actor, so that a new member that reuses a name starts without a clock."""
        self.advance(clock)

    @property
    def hash(self) -> bytes:
        """The `clock_hash` of this node's clock."""
        self._hash_pending()
        return self._hash

    @property
    def tag(self) -> bytes:
        """The prefix of the hash that identifies this node's clock in heartbeats."""
        return self.hash[:TAG_BYTES]

    def advance(self, clock: Vector) -> None:
        """Record this node's new committed clock."""
        self.own = dict(clock)
        if not self._unhashed or self._unhashed[-1] != self.own:
            self._unhashed.append(self.own)

    def _hash_pending(self) -> None:
        while self._unhashed:
            clock = self._unhashed.popleft()
            self._hash = clock_hash(clock)
            self._clock_by_tag[self._hash[:TAG_BYTES]] = clock
            if len(self._clock_by_tag) > limit("past_clocks"):
                self._clock_by_tag.popitem(last=False)

    def record_clock(self, member: Actor, clock: Vector) -> Vector | None:
        """Record the clock that a member reported. If the member has lost edits, return its previous clock."""
        before = self._clock_by_member.get(member)
        self._clock_by_member[member] = clock
        return before if before is not None and not dominates(clock, before) else None

    def record_same_clock(self, member: Actor) -> None:
        """Record that the member has the same clock as this node."""
        self._clock_by_member[member] = self.own

    def record_tag(self, member: Actor, tag: bytes) -> None:
        """Record the clock that a heartbeat's tag identifies, if this node has had the same clock."""
        self._hash_pending()
        clock = self._clock_by_tag.get(tag)
        if clock is not None:
            self._clock_by_member[member] = clock

    def clock_of(self, member: Actor) -> Vector | None:
        """Return the member's latest known clock."""
        return self._clock_by_member.get(member)

    def retain(self, members: Iterable[Actor]) -> None:
        """Forget the clocks of all members except these."""
        wanted = set(members)
        for member in self._clock_by_member.keys() - wanted:
            del self._clock_by_member[member]

    def stability(self, active: Mapping[str, Actor], departed: Mapping[Actor, Dot], stable_clock: Vector) -> Stability:
        """Compute the stable clock, which is never less than the current one.

        `active` maps the other members' names to their actors. `departed` maps each removed member to the edit that removed it.
        """
        member_clocks = {name: self._clock_by_member.get(member) for name, member in active.items()}
        blocked = tuple(sorted(name for name, clock in member_clocks.items() if clock is None or not dominates(clock, self.own)))
        stable = self._minimum(member_clocks.values())
        for member, dot in departed.items():
            if stable is not None and not covers(stable, dot):
                stable = self._minimum((stable, self._clock_by_member.get(member)))
        return Stability(stable_clock if stable is None or not dominates(stable, stable_clock) else stable, blocked)

    def _minimum(self, clocks: Iterable[Vector | None]) -> Vector | None:
        """Return the pointwise minimum of these clocks and this node's, or None if any is unknown or not covered by this node's."""
        lowest: dict[Actor, int] = dict(self.own)
        for clock in {id(clock): clock for clock in clocks}.values():
            if clock is None or not dominates(self.own, clock):
                return None
            if clock is not self.own:
                lowest = {actor: min(counter, clock[actor]) for actor, counter in lowest.items() if actor in clock}
        return lowest
