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

EDIT_BATCH_SECONDS = 0.02
HEALTH_BATCH_SECONDS = 0.3
"""Minimum gap between batches of peer health. It is shorter than one node's push interval, so that listeners miss no update.

The local node's health is never delayed.
"""

ChangeListener = Callable[[Publish], None]


class ChangeDispatcher:
    """Dispatcher that notifies `immediate` synchronously, and `deferred` in the same order but possibly later and in batches."""

    def __init__(self, immediate: ChangeListener, deferred: ChangeListener, in_conflict: Callable[[str], bool], local_name: str) -> None:
        self._local_name = local_name
        self._immediate = immediate
        self._deferred = deferred
        self._in_conflict = in_conflict
        self._loop = asyncio.get_running_loop()
        self._pending_keys: set[str] = set()
        self._pending_health: set[str] = set()
        self._settled = False
        self._callbacks: list[Callable[[], None]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._due = math.inf
        self._health_due = 0.0

    def publish(self, change: Publish) -> None:
        """Dispatch a change from the engine."""
        self._immediate(change)
        now = self._loop.time()
        due = self._due_time(change, now)
        if due <= now:
            self.flush()
            self._deliver(change)
            return
        self._pending_keys |= change.keys
        self._pending_health |= change.health
        self._settled |= change.settled
        if due < self._due:
            if self._timer is not None:
                self._timer.cancel()
            self._due, self._timer = due, self._loop.call_later(due - now, self.flush)

    def after_flush(self, callback: Callable[[], None]) -> None:
        """Run the callback when the pending edits are flushed, or immediately if none are pending."""
        if self._pending_keys:
            self._callbacks.append(callback)
        else:
            callback()

    def flush(self) -> None:
        """Deliver the pending batch, if there is one."""
        if self._timer is not None:
            self._timer.cancel()
            change = Publish(frozenset(self._pending_keys), frozenset(self._pending_health), settled=self._settled)
            self._pending_keys, self._pending_health, self._settled, self._timer, self._due = set(), set(), False, None, math.inf
            while self._callbacks:
                self._callbacks.pop(0)()
            self._deliver(change)

    def _deliver(self, change: Publish) -> None:
        if change.health:
            self._health_due = self._loop.time() + HEALTH_BATCH_SECONDS
        self._deferred(change)

    def _due_time(self, change: Publish, now: float) -> float:
        """Return the loop time at which the change must be delivered.

        Conflicts are never delayed, because they could be resolved by then. Neither are keys other than LUNs, because listeners
        check who wrote them.
        """
        for key in change.keys:
            if not key.startswith(WWID_PREFIX) or self._in_conflict(key):
                return now
        if change.standing or self._local_name in change.health or bool(change.keys) is bool(change.health):
            return now
        return now + EDIT_BATCH_SECONDS if change.keys or change.settled else self._health_due
