"""The pause between two periodic health polls. Kernel events still trigger a poll immediately."""

import time
from collections.abc import Iterable

from agent.base.settings.schema import MultipathSettings
from apply.health.classify import PathClass
from apply.health.holddown import GOOD_POLLS
from gossip.engine import TICK_MS
from gossip.runner import aligned_delay
from gossip.sync.health_push import HEALTH_PUSH_INTERVAL_MS
from store.health.cells import MULTIPATH_MAP, Cell

SLOW_POLL_PAUSE_FACTOR = 4
"""The shortest pause before a periodic poll, as a multiple of the previous poll's duration. An overloaded agent thus polls less often."""
MAX_PAUSE_QUERY_TIMEOUTS = 2
"""The limit of that pause, in query timeouts. It must stay well below the time after which peers consider a poll late."""
FOLLOW_UP_POLL_SECONDS = 1.0
"""The pause between polls while multipathd checks a path for the first time. No kernel event announces that the check has succeeded."""


class PollPacing:
    """The facts of the recent polls that lengthen or shorten the pause."""

    def __init__(self) -> None:
        self.last_duration = 0.0
        """The seconds that the last poll took."""
        self._follow_ups = 0
        """How many more polls follow quickly. After a path's first check, the hold-down needs `GOOD_POLLS` of them."""

    def plan_follow_ups(self, observed: Iterable[Cell]) -> None:
        """Count one poll with the cells that it observed. A failed poll has none."""
        if any(map(_awaits_first_check, observed)):
            self._follow_ups = GOOD_POLLS
        elif self._follow_ups:
            self._follow_ups -= 1

    def pause(self, settings: MultipathSettings, daemon_state: str, seconds_until_block_is_problem: float, loss_seconds: float) -> float:
        """Return the seconds until the next periodic poll. `loss_seconds` is the shortest `ctrl_loss_tmo` of an NVMe controller."""
        regular = _poll_delay(settings.poll_interval_ms, time.time())
        if daemon_state in ("timeout", "busy"):  # the poll was long, but it only waited
            return regular
        # No kernel event announces that a controller is reconnecting. Unless a poll sees that, its removal looks like a disconnect.
        wanted = min(regular, seconds_until_block_is_problem, loss_seconds / 2)
        if self._follow_ups:
            wanted = min(wanted, FOLLOW_UP_POLL_SECONDS)
        shortest = min(SLOW_POLL_PAUSE_FACTOR * self.last_duration, MAX_PAUSE_QUERY_TIMEOUTS * settings.query_timeout_ms / 1000)
        return max(wanted, shortest)


def _poll_delay(interval_ms: int, wall: float) -> float:
    """Return the seconds until the next regular poll. Align it with a tick, unless the push rate limit could then delay its result."""
    return aligned_delay(interval_ms, wall) if interval_ms >= HEALTH_PUSH_INTERVAL_MS + TICK_MS else interval_ms / 1000


def _awaits_first_check(cell: Cell) -> bool:
    """Return whether a map that is not healthy has a path without a check result. This lasts at most `TRANSIENT_SECONDS`."""
    if cell.kind != MULTIPATH_MAP or cell.state not in ("pending", "degraded", "failed"):
        return False
    return any(path["class"] == PathClass.TRANSIENT for path in cell.detail.get("path_list", ()))
