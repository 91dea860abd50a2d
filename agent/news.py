"""Who is told of the engine's news, and when.

The picture is told at once. What follows from a changed LUN (its event, the next apply, alerts) is not needed to spread the edit, and
would take as much processor time as folding it: that waits a moment, and many edits cost it once. No client can tell: a request, and
any other news, has it told first.
"""

import asyncio
from collections.abc import Callable

from gossip.events import Publish
from store.document import WWID_PREFIX

GATHER_SECONDS = 0.02

Listener = Callable[[Publish], None]


class News:
    """Tells `first` at once and `followers` in the same order, of LUNs a little later."""

    def __init__(self, first: Listener, followers: Listener, in_conflict: Callable[[str], bool]) -> None:
        self._first = first
        self._followers = followers
        self._in_conflict = in_conflict
        self._keys: set[str] = set()
        self._settled = False
        self._timer: asyncio.TimerHandle | None = None

    def publish(self, change: Publish) -> None:
        """Take the engine's news."""
        self._first(change)
        if not self._may_wait(change):
            self.tell()
            self._followers(change)
            return
        self._keys |= change.keys
        self._settled |= change.settled
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(GATHER_SECONDS, self.tell)

    def tell(self) -> None:
        """Tell what waits."""
        if self._timer is not None:
            self._timer.cancel()
            change = Publish(frozenset(self._keys), settled=self._settled)
            self._keys, self._settled, self._timer = set(), False, None
            self._followers(change)

    def _may_wait(self, change: Publish) -> bool:
        """Not a conflict, which may be over by then; nor other keys, of which followers judge who wrote them."""
        for key in change.keys:
            if not key.startswith(WWID_PREFIX) or self._in_conflict(key):
                return False
        return bool(change.keys) and not change.health and not change.standing
