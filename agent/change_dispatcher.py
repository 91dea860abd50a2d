"""Dispatch of the engine's change notifications, with debouncing for listeners that are not urgent.

The cluster view is notified immediately. The follow-up work for a changed LUN (its event, the next apply, alerts) is not needed to
replicate the edit, and costs as much CPU time as applying the edit. That work is therefore delayed briefly and batched. Health
updates that arrive in quick succession are batched too. An API request or any other kind of change flushes the pending batch first.
"""

import asyncio
import math
from collections.abc import Callable

from gossip.events import Publish
from store.document import WWID_PREFIX

GATHER_SECONDS = 0.02
HEALTH_REST_SECONDS = 0.3
"""Minimum gap between batches of peer health. It is shorter than one node's push interval, so that listeners miss no update.

The local node's health is never delayed.
"""

Listener = Callable[[Publish], None]


class News:
    """Dispatcher that notifies `immediate` synchronously, and `deferred` in the same order but possibly later and in batches."""

    def __init__(self, immediate: Listener, deferred: Listener, in_conflict: Callable[[str], bool], own: str) -> None:
        self._own = own
        self._first = immediate
        self._followers = deferred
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
        """Dispatch a change from the engine."""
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

    def afterwards(self, callback: Callable[[], None]) -> None:
        """Run the callback when the pending edits are flushed, or immediately if none are pending."""
        if self._keys:
            self._deeds.append(callback)
        else:
            callback()

    def tell(self) -> None:
        """Deliver the pending batch, if there is one."""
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
        """Return the loop time at which the change must be delivered.

        Conflicts are never delayed, because they could be resolved by then. Neither are keys other than LUNs, because listeners
        check who wrote them.
        """
        for key in change.keys:
            if not key.startswith(WWID_PREFIX) or self._in_conflict(key):
                return now
        if change.standing or self._own in change.health or bool(change.keys) is bool(change.health):
            return now
        return now + GATHER_SECONDS if change.keys or change.settled else self._rests_until
