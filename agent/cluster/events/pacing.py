"""The pause between two comparisons of rows.

A change that is undone within a pause may not be reported. The pause is therefore long only where short ones would cost much CPU time:

| cause | pause | ends early |
|--|--|--|
| a slow comparison | `DURATION_FACTOR` times its duration | never |
| a burst, in which changes keep arriving | `BURST_SHARE` of the burst's age | when a LUN loses its last path, or gets one back |
"""

import asyncio
import math

from agent.base.debounce import wait_for_event
from agent.cluster.view.reported_cells import ReportedCells
from store.health.cells import NVME_SUBSYSTEM
from store.health.matrix import CellState

MIN_PAUSE_SECONDS = 0.25
MAX_PAUSE_SECONDS = 2.0
"""The maximum pause, so that the next events are not held back for long. A burst ends after this much time without a change."""
DURATION_FACTOR = 20
BURST_SHARE = 0.2
"""The first consequences of a single failure arrive while this share is still near the minimum pause."""


def pause_for_cost(duration: float) -> float:
    """Return the pause after a comparison that took `duration` seconds."""
    return min(max(DURATION_FACTOR * duration, MIN_PAUSE_SECONDS), MAX_PAUSE_SECONDS)


class BurstPause:
    """The pause during a burst of changes. Times are in monotonic seconds."""

    def __init__(self, cells: ReportedCells) -> None:
        self._cells = cells
        self._burst_began = 0.0
        self._last_change = -math.inf
        self._failed: dict[str, set[str]] = {}
        """The failed maps and subsystems of each node that has any."""
        self._failed_changed = asyncio.Event()

    @property
    def seconds(self) -> float:
        """The length of the next pause."""
        return min(BURST_SHARE * (self._last_change - self._burst_began), MAX_PAUSE_SECONDS)

    def record_change(self, now: float) -> None:
        """Record a change that requires a comparison."""
        if now - self._last_change >= MAX_PAUSE_SECONDS:
            self._burst_began = now
        self._last_change = now

    def record_report(self, node: str) -> None:
        """End the pause if the node's new report has other failed LUNs than its last one."""
        failed = {nqn for nqn, cell in self._cells.cells_of(node, NVME_SUBSYSTEM).items() if cell.state == CellState.FAILED}
        for situation, wwids in self._cells.maps(node).groups.items():
            if situation.fields.state == CellState.FAILED:
                failed.update(wwids)
        if failed != self._failed.pop(node, set()):
            self._failed_changed.set()
        if failed:
            self._failed[node] = failed

    async def wait(self) -> None:
        """Pause. Call this directly after a comparison, which has seen all reports so far."""
        self._failed_changed.clear()
        if self.seconds > MIN_PAUSE_SECONDS:
            await wait_for_event(self._failed_changed, self.seconds)
