"""The times of the other nodes' last reports, stored so that a restarted agent weighs them as it did before.

The health streams are stored without their ages. Only a heartbeat restores those, and a node that is offline sends none.
"""

import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Protocol

import msgspec

from agent.base.debounce import Debouncer
from agent.base.write_behind import write_behind
from agent.cluster.view.san.index import SanIndex
from gossip.events import Publish
from store.kv import Records

RECORD_KIND = "report-times"
RECORD = "nodes"
SAVE_DELAY_SECONDS = 1.0
FAULT_SAVE_SECONDS = 30.0
"""How often the times are saved while paths are down, in case this agent is killed. Without a fault, no cause depends on them."""


class ReportTimeInputs(Protocol):
    """The inputs of `ReportTimes`. `ClusterView` provides them."""

    san_index: SanIndex

    def node_names(self) -> list[str]: ...

    def age_seconds(self, node: str) -> float | None: ...


class ReportTimes:
    """The ages of the nodes' last reports, across restarts."""

    def __init__(self, view: ReportTimeInputs) -> None:
        self._view = view
        self._times: Mapping[str, int] = {}
        self._debouncer = Debouncer(SAVE_DELAY_SECONDS)
        self._has_changed = False

    def on_change(self, change: Publish) -> None:
        """Schedule a write if a node has fallen silent or returned."""
        if change.freshness:
            self._has_changed = True
            self._debouncer.trigger()

    def age_seconds(self, node: str) -> float | None:
        """Return the age of a node's last report, or None if it is unknown. A stored time gives an upper bound."""
        age = self._view.age_seconds(node)
        if age is None and node in self._times:
            return max(0.0, time.time() - self._times[node])
        return age

    @asynccontextmanager
    async def persisted(self, records: Records) -> AsyncIterator[None]:
        """Load the stored times, and save them in the background and at the end."""
        stored = (await records.load(RECORD_KIND)).get(RECORD, b"")
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # an unreadable record is treated as absent
            self._times = msgspec.json.decode(stored, type=dict[str, int])
        async with write_behind(self._save_forever(records), lambda: self._save(records), name="report-times"):
            yield

    async def _save_forever(self, records: Records) -> None:
        while True:
            await self._debouncer.wait(FAULT_SAVE_SECONDS)
            if self._has_changed or self._view.san_index.has_down_paths():
                await self._save(records)

    async def _save(self, records: Records) -> None:
        self._has_changed = False
        ages = {node: self.age_seconds(node) for node in self._view.node_names()}
        self._times = {node: round(time.time() - age) for node, age in ages.items() if age is not None}
        await records.change(RECORD_KIND, {RECORD: msgspec.json.encode(self._times)})
