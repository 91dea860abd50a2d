"""Per-user quotas for shared slots, such as connections, so that no local user can lock out another."""

import os
from collections import Counter
from enum import Enum
from typing import NamedTuple

from agent.access.clients import Client
from store.errors import UsageError


class Rank(Enum):
    """A class of users that compete with each other. Each tier has its own pool of slots."""

    OWNER = "root and the agent's user"
    WRITER = "the admin group"
    READER = "readers"


class Holder(NamedTuple):
    """The user that a slot is charged to."""

    rank: Rank
    uid: int


def holder_of(client: Client, admin_gid: int | None) -> Holder:
    """Return the user and tier that a client's slots are charged to. `admin_gid` is None if the admin group is unknown."""
    if client.uid in (0, os.geteuid()):
        return Holder(Rank.OWNER, client.uid)
    return Holder(Rank.WRITER if admin_gid in client.groups else Rank.READER, client.uid)


class Shares:
    """A pool of `capacity` slots for each tier.

    Owners may use their entire pool. Any other user may use half of the slots that the other users of the tier leave free. A
    rejection calls the slots `noun` and carries the given `code` and `hint`.
    """

    def __init__(self, capacity: int, what: str, *, code: str, hint: str) -> None:
        self._places = capacity
        self._what, self._code, self._hint = what, code, hint
        self._held: Counter[Holder] = Counter()

    @property
    def taken(self) -> int:
        """The number of slots in use across all tiers."""
        return self._held.total()

    def take(self, holder: Holder) -> None:
        """Acquire a slot. If none is available to this user, raise a UsageError that reports who is using how many."""
        used = self._held[holder]
        free = self._places - sum(count for other, count in self._held.items() if other.rank is holder.rank)
        if free <= (0 if holder.rank is Rank.OWNER else used):
            cause = f"uid {holder.uid} holds {used} {self._what}, which is its share"
            if not free:
                top_user, count = next(usage for usage in self._held.most_common() if usage[0].rank is holder.rank)
                cause = f"all {self._places} {self._what} for {holder.rank.value} are taken, {count} by uid {top_user.uid}"
            raise UsageError(cause, code=self._code, hint=self._hint)
        self._held[holder] += 1

    def give_back(self, holder: Holder) -> None:
        """Release a slot."""
        self._held[holder] -= 1
        if not self._held[holder]:
            del self._held[holder]
