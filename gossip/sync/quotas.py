"""Per-member quotas on two shared resources: space in the log, and actors in the vector clock.

Quotas only affect when an edit is accepted, never its effect, so they cannot make nodes diverge. A member is throttled where it
submits its own edits. An edit relayed by another member has already passed that check there, and other edits may depend on it.
"""

import math
from collections import deque
from collections.abc import Iterable
from operator import methodcaller

from store.limits import KIB, limit
from store.replica.auth.key_rotation import VOTE_BYTES
from store.replica.auth.members import MEMBER_PREFIX, VOTES, Role, value_size
from store.replica.edits import RESOLVE, Edit, SignedEdit
from store.replica.feature_level import TRUST
from store.replica.replica import Replica

UNIT_BYTES = 8 * KIB
SPARE = 8
"""Quota units that relayed edits cannot use up, because a node that is catching up may receive years of edits at once."""
_is_of_members = methodcaller("startswith", (MEMBER_PREFIX, "cluster/"))


def share(role: Role, kind: str, *, members_only: bool) -> float:
    """Return the log usage, as a multiple of the limit, up to which such an edit may be created. Received edits are allowed twice that."""
    if role is Role.OBSERVER:
        return 0.5
    if role is Role.ADMIN and members_only:
        return math.inf
    return 2 if kind == RESOLVE else 1


def of_members(keys: Iterable[str]) -> bool:
    """Return whether all of these keys describe members or the cluster itself."""
    return all(map(_is_of_members, keys))


def share_of(replica: Replica, signed: SignedEdit) -> float:
    """Return the `log_quota` of a received edit. A removed author counts as an observer, and an unknown one as an editor."""
    edit, author = signed.edit, replica.author(signed)
    role = Role.OBSERVER if edit.owner in replica.endings else Role.EDITOR if author is None else author.role
    return share(role, edit.kind, members_only=of_members(edit.changes))


def fill(replica: Replica) -> float:
    """Return the log's size as a fraction of its limit."""
    return max(len(replica) / limit("unstable_edits"), replica.log_bytes / limit("unstable_bytes"))


def crowded(replica: Replica, allowed: float) -> bool:
    """Return whether the clock has no room for a new actor with this quota. The last slots are reserved for removing members."""
    return allowed < math.inf and len(replica.fold.clock) >= limit("actors") * min(allowed, 1)


class Allowances:
    """A leaky-bucket rate limiter per member. It is keyed by name, so that a key rotation does not reset it."""

    def __init__(self) -> None:
        self._until: dict[str, int] = {}
        """When each member's quota will be fully restored."""
        self._counted: deque[int] = deque(maxlen=limit("hold_back_edits"))
        """Hashes of recently charged edits. While the disk is full, an edit arrives repeatedly and must only be charged once."""
        self.slowed: set[str] = set()
        """The members whose last edit was throttled."""

    def lets(self, replica: Replica, sender: str, now_ms: int, signed: SignedEdit) -> bool:
        """Return whether a new edit received from the member `sender` is accepted now. If so, charge it to its author."""
        edit, admitted = signed.edit, replica.authors.get(signed.edit.owner)
        name, allowed = admitted[0].name if admitted else sender, share_of(replica, signed)
        if replica.registry.by_name.get(name) is None or (not admitted and replica.registry.by_name[name].role is Role.ADMIN):
            return True  # this node is joining, or an admin is relaying a new member's edit
        step, is_membership = 1000 * limit("allowance_seconds"), of_members(edit.changes)
        cost = 1 + len(signed.raw) // UNIT_BYTES if is_membership else int(edit.counter == 1)
        if allowed == math.inf or (cost and hash(signed.raw) in self._counted):
            return True
        until, latest = max(self._until.get(name, now_ms), now_ms) + cost * step, now_ms + limit("allowance") * step
        if name == sender:
            if (
                until > latest
                or (is_membership and _oversized(replica, edit))
                or (edit.counter == 1 and crowded(replica, allowed))
                or (allowed < 1 and fill(replica) >= allowed)
            ):
                self.slowed.add(name)
                return False
            self.slowed.discard(name)
        if cost and not any(VOTES in (value or ()) for value in edit.changes.values()):  # counting votes is costly on every receipt
            self._counted.append(hash(signed.raw))
        self._until[name] = min(until, max(latest - SPARE * step, self._until.get(name, 0))) if name != sender else until
        return True


def _oversized(replica: Replica, edit: Edit) -> bool:
    """Return whether a registration exceeds the limit of the current feature level, whatever level the edit was written at."""
    values = (value for value in edit.changes.values() if value is not None)
    max_bytes = limit("registration_bytes") + 2 * VOTE_BYTES * len(replica.registry.by_name)
    return replica.fold.level >= TRUST and any(value_size(value) > max_bytes for value in values)
