"""No member uses up what all need: room in the log, and places in the clock.

Nothing here says what an edit is worth, only when it is taken, so no two nodes decide otherwise. A member is slowed where it hands in its
own edits. What another member passes on has been through that there, and others may have built on it.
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
"""What is left of an allowance whatever others pass on: a node that catches up gets the edits of years at once."""
_is_of_members = methodcaller("startswith", (MEMBER_PREFIX, "cluster/"))


def share(role: Role, kind: str, *, members_only: bool) -> float:
    """Up to how many times its limit the log may be full for such an edit to be made. From others twice that is taken."""
    if role is Role.OBSERVER:
        return 0.5
    if role is Role.ADMIN and members_only:
        return math.inf
    return 2 if kind == RESOLVE else 1


def of_members(keys: Iterable[str]) -> bool:
    """Whether all these keys are of members, or of the cluster itself."""
    return all(map(_is_of_members, keys))


def share_of(replica: Replica, signed: SignedEdit) -> float:
    """The `share` of an edit that came. Who is ended has an observer's, who is not known yet an editor's."""
    edit, author = signed.edit, replica.author(signed)
    role = Role.OBSERVER if edit.owner in replica.endings else Role.EDITOR if author is None else author.role
    return share(role, edit.kind, members_only=of_members(edit.changes))


def fill(replica: Replica) -> float:
    """How full the log is; 1 at its limit."""
    return max(len(replica) / limit("unstable_edits"), replica.log_bytes / limit("unstable_bytes"))


def crowded(replica: Replica, allowed: float) -> bool:
    """Whether the clock has no place for another actor of an edit with this share. The last are kept for ending members."""
    return allowed < math.inf and len(replica.fold.clock) >= limit("actors") * min(allowed, 1)


class Allowances:
    """How much each member has used lately. By name, which stays when its keys change."""

    def __init__(self) -> None:
        self._until: dict[str, int] = {}
        """When each has its whole allowance again."""
        self._counted: deque[int] = deque(maxlen=limit("hold_back_edits"))
        """The last edits that cost something: one comes again and again while the disk is full."""
        self.slowed: set[str] = set()
        """Whose last edit had to wait."""

    def lets(self, replica: Replica, sender: str, now_ms: int, signed: SignedEdit) -> bool:
        """Whether an edit that is new here, and came from the member `sender`, is taken now. Then it is counted."""
        edit, admitted = signed.edit, replica.authors.get(signed.edit.owner)
        name, allowed = admitted[0].name if admitted else sender, share_of(replica, signed)
        if replica.registry.by_name.get(name) is None or (not admitted and replica.registry.by_name[name].role is Role.ADMIN):
            return True  # this node is joining, or an admin brings a new member's
        step, registers = 1000 * limit("allowance_seconds"), of_members(edit.changes)
        cost = 1 + len(signed.raw) // UNIT_BYTES if registers else int(edit.counter == 1)
        if allowed == math.inf or (cost and hash(signed.raw) in self._counted):
            return True
        until, most = max(self._until.get(name, now_ms), now_ms) + cost * step, now_ms + limit("allowance") * step
        if name == sender:
            if (
                until > most
                or (registers and _oversized(replica, edit))
                or (edit.counter == 1 and crowded(replica, allowed))
                or (allowed < 1 and fill(replica) >= allowed)
            ):
                self.slowed.add(name)
                return False
            self.slowed.discard(name)
        if cost and not any(VOTES in (value or ()) for value in edit.changes.values()):  # counting those takes time each time
            self._counted.append(hash(signed.raw))
        self._until[name] = min(until, max(most - SPARE * step, self._until.get(name, 0))) if name != sender else until
        return True


def _oversized(replica: Replica, edit: Edit) -> bool:
    """Whether a registration is beyond the present level's limit, whichever level the edit says that it has seen."""
    values = (value for value in edit.changes.values() if value is not None)
    most = limit("registration_bytes") + 2 * VOTE_BYTES * len(replica.registry.by_name)
    return replica.fold.level >= TRUST and any(value_size(value) > most for value in values)
