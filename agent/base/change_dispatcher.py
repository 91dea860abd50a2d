"""Dispatch of the engine's change notifications, with debouncing for listeners that are not urgent.

The cluster view is notified immediately. The follow-up work for a changed LUN (its event, the next apply, alerts) is not needed to
replicate the edit, and costs as much CPU time as applying the edit. That work is therefore delayed briefly and batched. Health
updates that arrive in quick succession are batched too. An API request or any other kind of change flushes the pending batch first.
"""

import asyncio
from collections.abc import Callable

from agent.base.debounce import Debouncer
from gossip.events import Publish
from store.document import WWID_PREFIX

EDIT_BATCH_SECONDS = 0.02
HEALTH_BATCH_SECONDS = 0.3
"""Minimum gap between batches of peer health. It is shorter than one node's push interval, so that listeners miss no update.

The local node's health is never delayed.
"""

ChangeListener = Callable[[Publish], None]


class ChangeDispatcher:
    """Dispatcher that calls the `immediate` listeners synchronously, and the `deferred` ones possibly later and in batches.

    All listeners see the changes in the same order. `agent.wiring.subscriptions` registers them.
    """

    def __init__(self, in_conflict: Callable[[str], bool], local_name: str) -> None:
        self.immediate: list[ChangeListener] = []
        self.deferred: list[ChangeListener] = []
        self._in_conflict = in_conflict
        self._local_name = local_name
        self._loop = asyncio.get_running_loop()
        self._debouncer = Debouncer(EDIT_BATCH_SECONDS, self._deliver_batch)
        self._keys: set[str] = set()
        self._health: set[str] = set()
        self._settled = False
        self._health_due = 0.0

    def publish(self, change: Publish) -> None:
        """Dispatch a change from the engine."""
        for listener in self.immediate:
            listener(change)
        if (delay := self._delay(change)) <= 0:
            self.flush()
            self._deliver(change)
            return
        self._keys |= change.keys
        self._health |= change.health
        self._settled |= change.settled
        self._debouncer.trigger(delay)

    def flush(self) -> None:
        """Deliver the pending batch, if there is one."""
        self._debouncer.flush()

    def _deliver_batch(self) -> None:
        change = Publish(frozenset(self._keys), frozenset(self._health), settled=self._settled)
        self._keys, self._health, self._settled = set(), set(), False
        self._deliver(change)

    def _deliver(self, change: Publish) -> None:
        if change.health:
            self._health_due = self._loop.time() + HEALTH_BATCH_SECONDS
        for listener in self.deferred:
            listener(change)

    def _delay(self, change: Publish) -> float:
        """Return the seconds within which the change must be delivered.

        Conflicts are never delayed, because they could be resolved by then. Neither are keys other than LUNs, because listeners
        check who wrote them.
        """
        if any(not key.startswith(WWID_PREFIX) or self._in_conflict(key) for key in change.keys):
            return 0.0
        if change.freshness or self._local_name in change.health or bool(change.keys) is bool(change.health):
            return 0.0
        return EDIT_BATCH_SECONDS if change.keys or change.settled else self._health_due - self._loop.time()
