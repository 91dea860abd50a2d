"""The watch over the parts in maintenance. `agent.cluster.san.checks.maintenance_progress` has its states.

The states are stored, so that they survive a restart of the agent. Each node also reports the returns that it has seen, for the agents
that were not running at that time.
"""

import time
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Protocol

import msgspec
import structlog

from agent.base.debounce import Debouncer
from agent.base.write_behind import write_behind
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.last_paths import with_certain_links
from agent.cluster.san.checks.maintenance_progress import Phase, Restart, Window, advance, with_return_time
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Part
from agent.cluster.view.clock_steps import ClockSteps
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.expiry.maintenance import SAN_MAINTENANCE_PREFIX, Maintenance
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.san.outages import SanOutages
from apply.cells.link_ages import LINK_AGES_CELL, LinkAges
from gossip.events import Publish
from store.kv import Records

RESTART_RECORD_KIND = "restarts"
RESTART_RECORD = "parts"
WATCH_DELAY_SECONDS = 0.3
"""How long changes are gathered before the states are advanced."""
MAX_REPORTED_RETURNS = 32
"""How many returns a node reports, so that they fit into its cell."""

log = structlog.get_logger("san")


class WatchInputs(ReportedCells, Protocol):
    """The inputs of `MaintenanceWatch`. `ClusterView` provides them."""

    san_outages: SanOutages

    @property
    def config(self) -> ConfigView: ...

    def san(self) -> San: ...

    async def prepare_san(self) -> San: ...

    def san_maintenance(self) -> Mapping[str, Maintenance]: ...


class MaintenanceWatch:
    """The progress of each maintenance. Without one, the watch does no work."""

    def __init__(self, view: WatchInputs) -> None:
        self._view = view
        self._restarts: Mapping[Window, Restart] = {}
        self._saved: Mapping[Window, Restart] = {}
        self._debouncer = Debouncer(WATCH_DELAY_SECONDS)
        self._clock = ClockSteps()
        self._loaded: Mapping[Window, Restart] = {}

    def on_change(self, change: Publish) -> None:
        """Schedule an update, because an outage must be noticed even if no client asks for the status."""
        if self._restarts or any(key.startswith(SAN_MAINTENANCE_PREFIX) for key in change.keys):
            self._debouncer.trigger()

    def pending_parts(self) -> list[Part]:
        """Return the parts in maintenance that are not known to have gone down and returned."""
        pending = []
        for window, part in self._update().items():
            if part is None:
                continue
            # The partner may serve the ports of such a controller, so only the end of its maintenance says that it is back.
            if self._restarts[window].phase is not Phase.RETURNED or self._view.san().ports_move(part):
                pending.append(part)
        return pending

    def returned_parts(self, names: Collection[str], seconds: float) -> dict[str, Part]:
        """Return those of the named parts that still exist, and that went down and returned at least `seconds` ago."""
        returned = {}
        for window, part in self._update().items() if names else ():
            returned_at = self._restarts[window].returned_at
            if part is None or window.name not in names or returned_at is msgspec.UNSET:
                continue
            if time.time() - returned_at >= seconds:
                returned[window.name] = part
        return returned

    def returns(self) -> dict[str, int]:
        """Return the value of `LinkAges.returned` for this node's report."""
        returned = [window for window, restart in self._restarts.items() if restart.phase is Phase.RETURNED]
        return dict(returned[:MAX_REPORTED_RETURNS])

    def _update(self) -> dict[Window, Part | None]:
        """Advance the states, and return the part of each maintenance."""
        view = self._view
        if step := round(self._clock.take(time.time())):
            self._restarts = {window: self._shifted(window, restart, step) for window, restart in self._restarts.items()}
        if not (names := sorted(view.san_maintenance())):
            self._restarts = {}
            return {}
        san, known = view.san(), view.san_outages.parts_in_maintenance()
        exposures = Exposures(san)
        parts = {}
        for name in names:
            window = Window(name, int(view.config.san_maintenance[name].since))
            parts[window] = with_certain_links(exposures, known[name]) if name in known else None
        restarts, now = advance(self._restarts, san, parts, self._reported_returns()), int(time.time())
        self._restarts = {window: with_return_time(restart, now) for window, restart in restarts.items()}
        return parts

    def _shifted(self, window: Window, restart: Restart, step: int) -> Restart:
        """Return the state after a step of the clock. A time that an earlier process has stored does not move."""
        if restart.returned_at is msgspec.UNSET or restart.returned_at == self._loaded.get(window, Restart()).returned_at:
            return restart
        return msgspec.structs.replace(restart, returned_at=restart.returned_at + step)

    def _reported_returns(self) -> set[Window]:
        windows: set[Window] = set()
        for name in self._view.node_names():
            if (cell := self._view.cell(name, *LINK_AGES_CELL)) is not None:
                windows.update(Window(*item) for item in (cell.read(LinkAges).returned or {}).items())
        return windows

    @asynccontextmanager
    async def persisted(self, records: Records) -> AsyncIterator[None]:
        """Load the stored states, and advance and save them in the background."""
        stored = (await records.load(RESTART_RECORD_KIND)).get(RESTART_RECORD, b"")
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # an unreadable record is treated as absent
            self._restarts = self._saved = self._loaded = dict(msgspec.json.decode(stored, type=list[tuple[Window, Restart]]))
        self._debouncer.trigger()
        async with write_behind(self._watch_forever(records), lambda: self._save(records), name="san-watch"):
            yield

    async def _watch_forever(self, records: Records) -> None:
        while True:
            await self._debouncer.wait()
            try:
                if self._view.san_maintenance():
                    await self._view.prepare_san()
                self._update()
            except Exception:  # the input comes from peers, and one failure must not end the watch
                log.exception("failed to check the parts in maintenance")
            await self._save(records)

    async def _save(self, records: Records) -> None:
        restarts = self._restarts
        if restarts == self._saved:
            return
        await records.change(RESTART_RECORD_KIND, {RESTART_RECORD: encode_restarts(restarts)})
        self._saved = restarts


def encode_restarts(restarts: Mapping[Window, Restart]) -> bytes:
    """Return the stored form of the states."""
    return msgspec.json.encode(list(restarts.items()))
