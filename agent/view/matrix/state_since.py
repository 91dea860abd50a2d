"""Tracking of when each row entered its current state.

An incident keeps its start time while it cannot be observed, for example during a restart of an agent or of multipathd.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import NamedTuple

import msgspec
import structlog

from agent.view.matrix.cell_json import Since
from agent.view.matrix.row_versions import Key
from agent.view.write_behind import saving
from store.errors import PathmeshError
from store.health.matrix import CellState, RollUp, Row
from store.kv import Records

KIND = "since"
SAVE_SECONDS = 15.0
"""How often changes are saved. A time that is lost in a crash is shown as "since before"."""
UNCLAIMED_SECONDS = 600.0
"""How long after startup a stored incident is kept if its row has not appeared."""
_TROUBLED = frozenset({RollUp.DEGRADED, RollUp.PARTIAL, RollUp.FAILED})
_AILING = frozenset({CellState.DEGRADED, CellState.MISSING, CellState.FAILED})
_NOT_KNOWN = frozenset({CellState.UNKNOWN, CellState.PENDING})

log = structlog.get_logger("since")


class _Trouble(NamedTuple):
    """An unhealthy state of a row, its start time, and the nodes that cause it."""

    state: RollUp
    since: Since
    nodes: tuple[str, ...]


class RowTimes:
    """The state start times of all rows, by the local wall clock."""

    def __init__(self) -> None:
        self._since: dict[Key, Since] = {}
        self._troubles: dict[Key, _Trouble] = {}
        """The incidents whose end has not been observed."""
        self._saved: dict[Key, _Trouble | None] = {}

    def of(self, key: Key) -> Since:
        """Return the start time of a row's state, or the current time if the row has been removed."""
        return self._since.get(key) or Since(time.time(), before=True)

    def move(self, before: Row | None, row: Row, now: float) -> None:
        """Record that a row was added or changed."""
        key, state_changed = (row.kind, row.id), before is None or before.state is not row.state
        incident = self._troubles.pop(key, None)
        if not state_changed and incident is None and row.state not in _TROUBLED:
            return
        old_states, new_states = _known(before), _known(row)
        if incident is not None and _is_over(incident, row, old_states, new_states):
            incident = None
        continues = incident is not None and incident.state is row.state
        unhealthy = {node for node, state in new_states.items() if state in _AILING}
        if state_changed and incident is not None and continues and not unhealthy.isdisjoint(incident.nodes):
            self._since[key] = incident.since
        elif state_changed:
            self._since[key] = Since(now, before=before is None or not new_states.keys() <= old_states.keys())
        if unhealthy and row.state in _TROUBLED and (incident is None or continues):
            unobserved = set(incident.nodes).difference(new_states) if incident is not None else ()
            incident = _Trouble(row.state, self._since[key], tuple(sorted(unhealthy.union(unobserved))))
        if incident is not None:
            self._troubles[key] = incident

    def remove(self, key: Key) -> None:
        """Forget a removed row."""
        del self._since[key]
        self._troubles.pop(key, None)

    @asynccontextmanager
    async def kept(self, records: Records) -> AsyncIterator[None]:
        """Load the stored incidents and save changes in the background. Enter this before the first row is built."""
        for name, data in (await records.load(KIND)).items():
            kind, _, resource = name.partition("/")
            self._saved[kind, resource] = None
            with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # unreadable records are deleted by the next save
                self._saved[kind, resource] = self._troubles[kind, resource] = msgspec.json.decode(data, type=_Trouble)
        async with saving(self._save_forever(records), lambda: self._save(records), name="since"):
            yield

    async def _save_forever(self, records: Records) -> None:
        started = time.monotonic()
        while True:
            await asyncio.sleep(SAVE_SECONDS)
            if time.monotonic() - started > UNCLAIMED_SECONDS:
                self._troubles = {key: incident for key, incident in self._troubles.items() if key in self._since}
            await self._save(records)

    async def _save(self, records: Records) -> None:
        incidents: dict[Key, _Trouble | None] = {**self._troubles}
        if incidents == self._saved:
            return
        put = {"/".join(key): msgspec.json.encode(incident) for key, incident in incidents.items() if incident != self._saved.get(key)}
        try:
            await records.change(KIND, put, ["/".join(key) for key in self._saved.keys() - incidents.keys()])
        except PathmeshError as error:
            log.warning("times not written", why=error.message)
        else:
            self._saved = incidents


def _known(row: Row | None) -> dict[str, CellState]:
    """Return the cell states of the nodes that are reachable and have polled."""
    cells = row.nodes.items() if row is not None else ()
    return {node: effective.state for node, effective in cells if effective.cell is not None and effective.state not in _NOT_KNOWN}


def _is_over(incident: _Trouble, row: Row, old_states: dict[str, CellState], seen: dict[str, CellState]) -> bool:
    """Return whether the incident ended: its nodes recovered, or the state changed for a reason other than unknown nodes."""
    if all(node in seen and seen[node] not in _AILING for node in incident.nodes):
        return True
    changed = any(old_states.get(node, state) is not state for node, state in seen.items())
    return row.state is not incident.state and (changed or seen.keys() >= {*row.nodes, *incident.nodes})
