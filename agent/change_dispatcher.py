"""Who is told of the engine's news, and when.

The picture is told at once. What follows from a changed LUN (its event, the next apply, alerts) is not needed to spread the edit, and
would take as much processor time as folding it: that waits a moment, and many edits cost it once. So does health that comes hard upon
other health. A request, and any other news, has what waits told first.
"""

import asyncio
import math
from collections.abc import Callable

from gossip.events import Publish
from store.document import WWID_PREFIX

GATHER_SECONDS = 0.02
HEALTH_REST_SECONDS = 0.3
"""Less than lies between two pushes of one node: followers miss none. This node's `own` health never waits."""

Listener = Callable[[Publish], None]


class News:
    """Tells `first` at once and `followers` in the same order, some of it a little later."""

    def __init__(self, first: Listener, followers: Listener, in_conflict: Callable[[str], bool], own: str) -> None:
        self._own = own
        self._first = first
        self._followers = followers
        self._in_conflict = in_conflict
        self._loop = asyncio.get_running_loop()
        self._keys: set[str] = set()
        self._health: set[str] = set()
        self._settled = False
        self._deeds: list[Callable[[], None]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._due = math.inf
        self._rests_until = 0.0

    def publish(self, change: Publish) -> None:
        """Take the engine's news."""
        self._first(change)
        now = self._loop.time()
        due = self._when(change, now)
        if due <= now:
            self.tell()
            self._hand_over(change)
            return
        self._keys |= change.keys
        self._health |= change.health
        self._settled |= change.settled
        if due < self._due:
            if self._timer is not None:
                self._timer.cancel()
            self._due, self._timer = due, self._loop.call_later(due - now, self.tell)

    def afterwards(self, deed: Callable[[], None]) -> None:
        """Do this when the edits that wait are told; now, if there are none."""
        if self._keys:
            self._deeds.append(deed)
        else:
            deed()

    def tell(self) -> None:
        """Tell what waits."""
        if self._timer is not None:
            self._timer.cancel()
            change = Publish(frozenset(self._keys), frozenset(self._health), settled=self._settled)
            self._keys, self._health, self._settled, self._timer, self._due = set(), set(), False, None, math.inf
            while self._deeds:
                self._deeds.pop(0)()
            self._hand_over(change)

    def _hand_over(self, change: Publish) -> None:
        if change.health:
            self._rests_until = self._loop.time() + HEALTH_REST_SECONDS
        self._followers(change)

    def _when(self, change: Publish, now: float) -> float:
        """A conflict does not wait, for it may be over by then; nor do other keys, of which followers judge who wrote them."""
        for key in change.keys:
            if not key.startswith(WWID_PREFIX) or self._in_conflict(key):
                return now
        if change.standing or self._own in change.health or bool(change.keys) is bool(change.health):
            return now
        return now + GATHER_SECONDS if change.keys or change.settled else self._rests_until
