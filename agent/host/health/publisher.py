"""The last step of a health report, which adds the agent's activity. A new activity does not wait for a poll, which may hang."""

import asyncio
from collections.abc import Iterable

from apply.cells.activity import Activity, activity_cell
from gossip.runner import Runner
from gossip.sync.health_push import HEALTH_PUSH_INTERVAL_MS
from store.health.cells import Cell

_DELIVERY_SECONDS = 2 * HEALTH_PUSH_INTERVAL_MS / 1000
"""The time for a report to pass the rate limit and to leave the sockets, which discard their queues when they are closed."""
_CELLS = {activity: activity_cell(activity) for activity in Activity}


class HealthPublisher:
    """The publisher of this node's health."""

    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        self._cells: tuple[Cell, ...] = ()
        self._activity = Activity.RUNNING

    def publish(self, cells: Iterable[Cell]) -> None:
        """Publish the complete health of the host."""
        self._cells = tuple(cells)
        self._runner.observe((*self._cells, _CELLS[self._activity]))

    def follow_snapshot(self) -> None:
        """Report whether a snapshot is arriving. The engine abandons a transfer that has stalled."""
        received_bytes, _ = self._runner.engine.snapshot_progress
        self._change(Activity.RECEIVING_SNAPSHOT if received_bytes else Activity.RUNNING)

    async def announce_stop(self) -> None:
        """Tell the peers that the coming silence is intended. The runner must still be running."""
        self._change(Activity.STOPPING)
        await asyncio.sleep(_DELIVERY_SECONDS)

    def _change(self, activity: Activity) -> None:
        if self._activity in (activity, Activity.STOPPING):
            return
        self._activity = activity
        if self._cells:  # before the first poll, a report would mean that the host has no maps
            self.publish(self._cells)
