"""Per-user quotas for shared slots, such as connections, so that no local user can lock out another."""

from collections import Counter
from enum import Enum
from typing import NamedTuple

from agent.base.access.clients import Client
from store.errors import UsageError


class UserTier(Enum):
    """A class of users that compete with each other. Each tier has its own pool of slots."""

    OWNER = "root and the agent's user"
    WRITER = "the admin group"
    READER = "readers"


class SlotHolder(NamedTuple):
    """The user that a slot is charged to."""

    tier: UserTier
    uid: int


def slot_holder_of(client: Client, admin_gid: int | None) -> SlotHolder:
    """Return the user and tier that a client's slots are charged to. `admin_gid` is None if the admin group is unknown."""
    if client.is_owner:
        return SlotHolder(UserTier.OWNER, client.uid)
    return SlotHolder(UserTier.WRITER if admin_gid in client.groups else UserTier.READER, client.uid)


class SlotQuota:
    """A pool of `capacity` slots for each tier.

    Owners may use their entire pool. Any other user may use half of the slots that the other users of the tier leave free. A
    rejection calls the slots `noun` and carries the given `code` and `hint`.
    """

    def __init__(self, capacity: int, noun: str, *, code: str, hint: str) -> None:
        self._capacity = capacity
        self._noun, self._code, self._hint = noun, code, hint
        self._usage: Counter[SlotHolder] = Counter()

    @property
    def in_use(self) -> int:
        """The number of slots in use across all tiers."""
        return self._usage.total()

    def acquire(self, holder: SlotHolder) -> None:
        """Acquire a slot. If none is available to this user, raise a UsageError that reports who is using how many."""
        used = self._usage[holder]
        free = self._capacity - sum(count for other, count in self._usage.items() if other.tier is holder.tier)
        if free <= (0 if holder.tier is UserTier.OWNER else used):
            cause = f"uid {holder.uid} has reached its limit of {used} {self._noun}"
            if not free:
                top_user, count = next(usage for usage in self._usage.most_common() if usage[0].tier is holder.tier)
                cause = f"all {self._capacity} {self._noun} for {holder.tier.value} are in use, {count} of them by uid {top_user.uid}"
            raise UsageError(cause, code=self._code, hint=self._hint)
        self._usage[holder] += 1

    def release(self, holder: SlotHolder) -> None:
        """Release a slot."""
        self._usage[holder] -= 1
        if not self._usage[holder]:
            del self._usage[holder]
