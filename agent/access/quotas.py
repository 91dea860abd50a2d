"""Places that local users share, so that none of them keeps another out."""

import os
from collections import Counter
from enum import Enum
from typing import NamedTuple

from agent.access.clients import Client
from store.errors import UsageError


class Rank(Enum):
    """Who competes with whom: each rank has places of its own."""

    OWNER = "root and the agent's user"
    WRITER = "the admin group"
    READER = "readers"


class Holder(NamedTuple):
    """Whom a place is counted for."""

    rank: Rank
    uid: int


def holder_of(client: Client, admin_gid: int | None) -> Holder:
    """The client as a holder of places; `admin_gid` is None where no admin group is known."""
    if client.uid in (0, os.geteuid()):
        return Holder(Rank.OWNER, client.uid)
    return Holder(Rank.WRITER if admin_gid in client.groups else Rank.READER, client.uid)


class Shares:
    """So many `places` for each rank. Owners may take all of theirs; any other user half of what the others of that rank leave.

    `what` names the places in a refusal, which has this `code` and `hint`.
    """

    def __init__(self, places: int, what: str, *, code: str, hint: str) -> None:
        self._places = places
        self._what, self._code, self._hint = what, code, hint
        self._held: Counter[Holder] = Counter()

    @property
    def taken(self) -> int:
        """How many places are held, of all ranks."""
        return self._held.total()

    def take(self, holder: Holder) -> None:
        """Take a place. UsageError, which says who holds how many, if there is none for this user."""
        own = self._held[holder]
        free = self._places - sum(count for each, count in self._held.items() if each.rank is holder.rank)
        if free <= (0 if holder.rank is Rank.OWNER else own):
            cause = f"uid {holder.uid} holds {own} {self._what}, which is its share"
            if not free:
                most, count = next(found for found in self._held.most_common() if found[0].rank is holder.rank)
                cause = f"all {self._places} {self._what} for {holder.rank.value} are taken, {count} by uid {most.uid}"
            raise UsageError(cause, code=self._code, hint=self._hint)
        self._held[holder] += 1

    def give_back(self, holder: Holder) -> None:
        """Free a place that was taken."""
        self._held[holder] -= 1
        if not self._held[holder]:
            del self._held[holder]
