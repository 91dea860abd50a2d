"""Since when each row reads as it does. A trouble keeps its time while nobody can look: over a restart of an agent or of multipathd."""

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
"""How often changes are written down. What a crash loses reads "since before"."""
UNCLAIMED_SECONDS = 600.0
"""How long after the start a stored trouble waits for its row."""
_TROUBLED = frozenset({RollUp.DEGRADED, RollUp.PARTIAL, RollUp.FAILED})
_AILING = frozenset({CellState.DEGRADED, CellState.MISSING, CellState.FAILED})
_NOT_KNOWN = frozenset({CellState.UNKNOWN, CellState.PENDING})

log = structlog.get_logger("since")


class _Trouble(NamedTuple):
    """How a row read, since when, and because of which nodes."""

    state: RollUp
    since: Since
    nodes: tuple[str, ...]


class RowTimes:
    """The times of all rows, by this node's wall clock."""

    def __init__(self) -> None:
        self._since: dict[Key, Since] = {}
        self._troubles: dict[Key, _Trouble] = {}
        """Those that were not seen to end."""
        self._saved: dict[Key, _Trouble | None] = {}

    def of(self, key: Key) -> Since:
        """The time of a row; now, if it is gone meanwhile."""
        return self._since.get(key) or Since(time.time(), before=True)

    def move(self, before: Row | None, row: Row, now: float) -> None:
        """A row came or changed."""
        key, turned = (row.kind, row.id), before is None or before.state is not row.state
        trouble = self._troubles.pop(key, None)
        if not turned and trouble is None and row.state not in _TROUBLED:
            return
        was, seen = _known(before), _known(row)
        if trouble is not None and _is_over(trouble, row, was, seen):
            trouble = None
        goes_on = trouble is not None and trouble.state is row.state
        ailing = {node for node, state in seen.items() if state in _AILING}
        if turned and trouble is not None and goes_on and not ailing.isdisjoint(trouble.nodes):
            self._since[key] = trouble.since
        elif turned:
            self._since[key] = Since(now, before=before is None or not seen.keys() <= was.keys())
        if ailing and row.state in _TROUBLED and (trouble is None or goes_on):
            unseen = set(trouble.nodes).difference(seen) if trouble is not None else ()
            trouble = _Trouble(row.state, self._since[key], tuple(sorted(ailing.union(unseen))))
        if trouble is not None:
            self._troubles[key] = trouble

    def remove(self, key: Key) -> None:
        """The row is no more."""
        del self._since[key]
        self._troubles.pop(key, None)

    @asynccontextmanager
    async def kept(self, records: Records) -> AsyncIterator[None]:
        """Go on from what was written down, and write down what comes. To be entered before any row."""
        for name, data in (await records.load(KIND)).items():
            kind, _, resource = name.partition("/")
            self._saved[kind, resource] = None
            with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # what cannot be read is removed
                self._saved[kind, resource] = self._troubles[kind, resource] = msgspec.json.decode(data, type=_Trouble)
        async with saving(self._save_forever(records), lambda: self._save(records), name="since"):
            yield

    async def _save_forever(self, records: Records) -> None:
        begun = time.monotonic()
        while True:
            await asyncio.sleep(SAVE_SECONDS)
            if time.monotonic() - begun > UNCLAIMED_SECONDS:
                self._troubles = {key: trouble for key, trouble in self._troubles.items() if key in self._since}
            await self._save(records)

    async def _save(self, records: Records) -> None:
        troubles: dict[Key, _Trouble | None] = {**self._troubles}
        if troubles == self._saved:
            return
        put = {"/".join(key): msgspec.json.encode(each) for key, each in troubles.items() if each != self._saved.get(key)}
        try:
            await records.change(KIND, put, ["/".join(key) for key in self._saved.keys() - troubles.keys()])
        except PathmeshError as fault:
            log.warning("times not written", why=fault.message)
        else:
            self._saved = troubles


def _known(row: Row | None) -> dict[str, CellState]:
    """The states on the nodes that have looked, and are heard."""
    cells = row.nodes.items() if row is not None else ()
    return {node: shown.state for node, shown in cells if shown.cell is not None and shown.state not in _NOT_KNOWN}


def _is_over(trouble: _Trouble, row: Row, was: dict[str, CellState], seen: dict[str, CellState]) -> bool:
    """Whether its nodes are well, or the row reads otherwise for another reason than that nodes are out of sight."""
    if all(node in seen and seen[node] not in _AILING for node in trouble.nodes):
        return True
    changed = any(was.get(node, state) is not state for node, state in seen.items())
    return row.state is not trouble.state and (changed or seen.keys() >= {*row.nodes, *trouble.nodes})
