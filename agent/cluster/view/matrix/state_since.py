"""Tracking of when each row of the health matrix (one resource on all nodes) entered its current state.

An incident keeps its start time while it cannot be observed, for example during a restart of an agent or of multipathd.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import lru_cache
from typing import NamedTuple

import msgspec

from agent.base.write_behind import write_behind
from agent.cluster.diagnosis.rows.layouts import Layout, layout_of
from agent.cluster.view.matrix.change_tracking import RowKey
from agent.cluster.view.time_format import format_timestamp
from agent.responses.cells import SinceJson
from store.health.matrix import CellState, RollUp, Row
from store.kv import Records

SINCE_RECORD_KIND = "since"
SAVE_SECONDS = 15.0
"""How often changes are saved. A time that is lost in a crash is shown as "since before"."""
UNCLAIMED_SECONDS = 600.0
"""How long after startup a stored incident is kept if its row has not appeared."""
_UNHEALTHY_ROLL_UPS = frozenset({RollUp.DEGRADED, RollUp.PARTIAL, RollUp.FAILED})
_UNHEALTHY_STATES = frozenset({CellState.DEGRADED, CellState.MISSING, CellState.FAILED})
_UNKNOWN_STATES = frozenset({CellState.UNKNOWN, CellState.PENDING})


class StateSince(NamedTuple):
    """The Unix time at which a row entered its state. If `before` is set, the row was already in that state when first observed."""

    at: float
    before: bool = False

    def json(self) -> SinceJson:
        """Return the row's JSON fields for this time."""
        return {"since": format_timestamp(self.at), "since_before": self.before}


class _Incident(NamedTuple):
    """An unhealthy state of a row, its start time, and the nodes that cause it."""

    state: RollUp
    since: StateSince
    nodes: tuple[str, ...]


class RowStateTimes:
    """The state start times of all rows, by the local wall clock."""

    def __init__(self) -> None:
        self._since: dict[RowKey, StateSince] = {}
        self._incidents: dict[RowKey, _Incident] = {}
        """The incidents whose end has not been observed."""
        self._saved: dict[RowKey, _Incident | None] = {}
        self._loaded: set[StateSince] = set()
        """The times that an earlier process has stored. A step of the clock does not move them."""

    def get(self, key: RowKey) -> StateSince:
        """Return the start time of a row's state, or the current time if the row has been removed."""
        return self._since.get(key) or StateSince(time.time(), before=True)

    def update(self, before: Row | None, row: Row, now: float) -> None:
        """Record that a row was added or changed."""
        key, state_changed = (row.kind, row.id), before is None or before.state is not row.state
        incident = self._incidents.pop(key, None)
        if not state_changed and incident is None and row.state not in _UNHEALTHY_ROLL_UPS:
            return
        new_states, unhealthy = _observe(layout_of(row))
        if incident is not None and _has_ended(incident, before, row, new_states):
            incident = None
        continues = incident is not None and incident.state is row.state
        if state_changed and incident is not None and continues and not set(unhealthy).isdisjoint(incident.nodes):
            self._since[key] = incident.since
        elif state_changed:
            self._since[key] = StateSince(now, before=before is None or not new_states.keys() <= _observed_states(before).keys())
        if unhealthy and row.state in _UNHEALTHY_ROLL_UPS and (incident is None or continues):
            unobserved = [node for node in incident.nodes if node not in new_states] if incident is not None else []
            incident = _Incident(row.state, self._since[key], tuple(sorted([*unhealthy, *unobserved])) if unobserved else unhealthy)
        if incident is not None:
            self._incidents[key] = incident

    def shift(self, seconds: float) -> None:
        """Follow a step of the wall clock."""

        def moved(since: StateSince) -> StateSince:
            return since if since in self._loaded else since._replace(at=since.at + seconds)

        self._since = {key: moved(since) for key, since in self._since.items()}
        self._incidents = {key: incident._replace(since=moved(incident.since)) for key, incident in self._incidents.items()}

    def remove(self, key: RowKey) -> None:
        """Forget a removed row."""
        del self._since[key]
        self._incidents.pop(key, None)

    @asynccontextmanager
    async def persisted(self, records: Records) -> AsyncIterator[None]:
        """Load the stored incidents and save changes in the background. Enter this before the first row is built."""
        for name, data in (await records.load(SINCE_RECORD_KIND)).items():
            kind, _, resource = name.partition("/")
            self._saved[kind, resource] = None
            with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # unreadable records are deleted by the next save
                self._saved[kind, resource] = self._incidents[kind, resource] = msgspec.json.decode(data, type=_Incident)
        self._loaded = {incident.since for incident in self._incidents.values()}
        async with write_behind(self._save_forever(records), lambda: self._save(records), name="since"):
            yield

    async def _save_forever(self, records: Records) -> None:
        started = time.monotonic()
        while True:
            await asyncio.sleep(SAVE_SECONDS)
            if time.monotonic() - started > UNCLAIMED_SECONDS:
                self._incidents = {key: incident for key, incident in self._incidents.items() if key in self._since}
            await self._save(records)

    async def _save(self, records: Records) -> None:
        incidents: dict[RowKey, _Incident | None] = {**self._incidents}
        if incidents == self._saved:
            return
        put = {"/".join(key): msgspec.json.encode(incident) for key, incident in incidents.items() if incident != self._saved.get(key)}
        await records.change(SINCE_RECORD_KIND, put, ["/".join(key) for key in self._saved.keys() - incidents.keys()])
        self._saved = incidents


@lru_cache(maxsize=16)
def _observe(layout: Layout) -> tuple[dict[str, CellState], tuple[str, ...]]:
    """Return the cell states of the nodes that are reachable and have polled, and the sorted names of the unhealthy ones."""
    states = {node: item.state for node, item in layout.cells.items() if item.cell is not None and item.state not in _UNKNOWN_STATES}
    return states, tuple(sorted(node for node, state in states.items() if state in _UNHEALTHY_STATES))


def _observed_states(row: Row | None) -> dict[str, CellState]:
    return _observe(layout_of(row))[0] if row is not None else {}


def _has_ended(incident: _Incident, before: Row | None, row: Row, new_states: dict[str, CellState]) -> bool:
    """Return whether the incident ended: its nodes recovered, or the state changed for a reason other than unknown nodes."""
    if all(node in new_states and new_states[node] not in _UNHEALTHY_STATES for node in incident.nodes):
        return True
    if row.state is incident.state:
        return False
    old_states = _observed_states(before)
    changed = any(old_states.get(node, state) is not state for node, state in new_states.items())
    return changed or new_states.keys() >= {*row.nodes, *incident.nodes}
