"""A recorder of the events that an in-memory node produces."""

from collections.abc import Sequence
from typing import Any

import msgspec

from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import EventProducer
from agent.features.tasks.events import TaskEvents

A = "3624a9370e92ace0b12e941bf000cb4d5"


class Journal:
    """An event store that discards all events."""

    async def append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        return

    async def load_events(self, after: int, limit: int) -> list[tuple[int, float, bytes]]:
        return []

    async def newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        return []


class EventRecorder:
    """The event producer and log of an in-memory node. `new_events` returns the events since its last call."""

    def __init__(self, node: Any) -> None:
        self.node = node
        self.events = EventLog(Journal())
        self.producer = EventProducer(node.engine, node.view, self.events, node.members.status_of, [TaskEvents(node.view)])
        self._fed = len(node.published)
        self._read = 0
        self.producer.on_start()
        self.new_events()

    def new_events(self, *, scan: bool = True) -> list[dict[str, Any]]:
        fresh, self._fed = self.node.published[self._fed :], len(self.node.published)
        for change in fresh:
            self.producer.on_change(change)
        if scan:
            self.producer._log_matrix_changes()
        found = [msgspec.json.decode(event.json()) for event in self.events._recent if event.cursor > self._read]
        self._read = self.events.newest
        return found

    def of(self, *kinds: str) -> list[dict[str, Any]]:
        return [event for event in self.new_events() if event["kind"] in kinds]
