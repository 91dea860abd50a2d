"""The reader of the reasons why this host's paths are down. While all paths work, it reads nothing."""

import contextlib
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from math import inf
from pathlib import Path

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.patterns import may_have_down_paths
from agent.cluster.san.ports import path_ends
from agent.host.hba_ports import port_sysfs
from agent.host.health.reconnection import HostRecords, Reconnection
from agent.host.readers.runner import Job
from agent.host.readers.source import AuditHost, root_of
from apply.cells.connections import ConnectionSettings
from apply.cells.path_reasons import PATH_REASONS_CELL, PathReasons, Reason
from apply.config import recheck_wwid
from apply.health.reasons.connections import HostConnections, load_known
from apply.health.reasons.examiner import ExaminedHost, Examiner, Permissions
from apply.health.reasons.suspects import Examined, Suspect, path_reasons, suspects_of
from apply.host.network.state import KernelNetwork, SimulatedNetwork
from apply.reconcile.maps.disabled_queueing import array_setting
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.volumes.boot.iscsi_settings import read_iscsi_settings
from apply.volumes.usage import can_run_guests
from store.errors import PathmeshError
from store.health.cells import Cell
from store.threads import run_in_own_thread

READ_SECONDS, SAMPLE_SECONDS = 10.0, 2.0
"""The pause between readings while a path is down, and while connection attempts or error counters are being watched."""
FIRST_READ_SECONDS = 0.2
"""The delay after a path has failed. It is short, so that the first alert usually has the reason although it does not wait."""
IDLE_SECONDS = 3600.0
STALE_SECONDS = 45.0
"""How long a reading is published. A reading that hangs therefore leaves no outdated reason."""
SETTINGS_SECONDS = 10.0
"""How long multipathd's settings are cached. They are read only while a device is offline."""
PAUSE_FACTOR = 10

_Results = dict[tuple[str, str, str], Examined]
"""The verdicts by `Suspect.key`."""


class ReasonReader:
    """The latest verdicts. `retiring()` returns the WWIDs that are being retired, and `publish(cells)` reports a change."""

    def __init__(self, host: AuditHost, retiring: Callable[[], Awaitable[Collection[str]]], publish: Callable[[list[Cell]], None]) -> None:
        self._host = host
        self._retiring = retiring
        self._publish = publish
        self._programs = host.access.programs.sibling()
        self._storage_cfg = ""
        """The last text that could be read, so that a plugin keeps its paths while pmxcfs hangs."""
        self._examiner = Examiner(examined_host(host))
        self._suspects_by_cell: dict[int, tuple[Cell, list[Suspect]]] = {}
        self._suspects: list[Suspect] = []
        self._results: _Results = {}
        self._read_at = -inf
        self._rechecks: tuple[float, dict[tuple[str, str], bool]] = (-inf, {})
        self._published: tuple[object, PathReasons, list[Cell]] = (None, PathReasons(), [])
        self.job = Job(
            "path-reasons",
            self._read,
            IDLE_SECONDS,
            on_request=True,
            for_trials=False,
            on_failure=lambda _: self._store({}),
            after_first_poll=True,
            delay=FIRST_READ_SECONDS,
            pause_factor=PAUSE_FACTOR,
            busy_interval=self._interval,
        )

    def follow(self, polled: Sequence[Cell]) -> bool:
        """Take the down paths from the cells of a poll. Return True if there are new ones, so that the job must be woken."""
        before, known = self._suspects_by_cell, self._suspects
        unwell = (cell for cell in polled if cell.kind in KINDS_WITH_PATHS and may_have_down_paths(cell))
        self._suspects_by_cell = {id(cell): before.get(id(cell)) or (cell, list(suspects_of(cell))) for cell in unwell}
        self._suspects = [suspect for _, suspects in self._suspects_by_cell.values() for suspect in suspects]
        self._results = self._still_valid(self._results)
        return self._suspects != known and not set(known).issuperset(self._suspects)

    def cells(self) -> list[Cell]:
        """Return the cell for the paths of the last poll, or none if no reason is known."""
        results = self._results if time.monotonic() - self._read_at <= STALE_SECONDS else {}
        inputs, reasons, cells = self._published
        if inputs != (self._suspects, results):
            current = path_reasons(((suspect, results.get(suspect.key)) for suspect in self._suspects), path_ends)
            if current != reasons:
                cells = [Cell(*PATH_REASONS_CELL, "healthy", (), current.to_plain(), {}, time.time())] if current.paths else []
            self._published = ((self._suspects, results), current, cells)
        return cells

    def _interval(self) -> float:
        if not self._suspects:
            return inf
        return SAMPLE_SECONDS if self._examiner.is_sampling else READ_SECONDS

    async def _read(self, requested: bool) -> None:
        suspects = self._suspects
        if not suspects:
            self._examiner.forget()
            return
        known = await load_known(self._host.records) if any(not suspect.dev for suspect in suspects) else ()
        offline = _offline(suspects, self._results)
        results = await self._examine(suspects, (await self._permissions(offline) if offline else Permissions())._replace(known=known))
        if not offline and (offline := _offline(suspects, results)):  # the first step must already have its remedy
            results = await self._examine(suspects, (await self._permissions(offline))._replace(known=known))
        if absent := _with_reason(suspects, results, Reason.NOT_CONNECTED):
            with contextlib.suppress(PathmeshError):  # without the retirements, no command is advised
                results = await self._with_commands(absent, results, known)
        self._read_at = time.monotonic()
        self._store(self._still_valid(results))

    async def _examine(self, suspects: Sequence[Suspect], permissions: Permissions) -> _Results:
        ports = self._host.cells.port_facts(self._host.node)
        results = await run_in_own_thread(self._examiner.examine, suspects, ports, permissions, time.monotonic())
        return {suspect.key: result for suspect, result in zip(suspects, results, strict=True) if result is not None}

    async def _with_commands(self, absent: Sequence[Suspect], results: _Results, known: Sequence[ConnectionSettings]) -> _Results:
        """Return the results with the remedies of the paths that are not connected. Raises PathmeshError."""
        root = root_of(self._host)
        reconnection = Reconnection(root, HostConnections(root / "sys", path_ends, known), await self._records(absent))
        completed = await run_in_own_thread(
            lambda: {suspect.key: reconnection.complete(suspect, results[suspect.key]) for suspect in absent}
        )
        return {key: result for key, result in {**results, **completed}.items() if result is not None}

    async def _records(self, suspects: Sequence[Suspect]) -> HostRecords:
        host, root = self._host, root_of(self._host)
        try:
            iscsi = await read_iscsi_settings(root, self._programs)
        except PathmeshError:
            iscsi = None
        if host.settings.storage_cfg is not None and await run_in_own_thread(can_run_guests, root):
            facts = await Hypervisors(root, self._programs, storage_cfg=host.settings.storage_cfg, follow_links=False).read()
            self._storage_cfg = self._storage_cfg if facts.unknown else facts.storage_cfg
        maps = host.cells.maps(host.node).cells
        luns = {suspect.map.id for suspect in suspects}.intersection(maps)
        configured = {wwid for wwid in luns if maps[wwid].situation.detail.allowed}
        return HostRecords(iscsi, self._storage_cfg, configured, await self._retiring())

    async def _permissions(self, offline: Sequence[Suspect]) -> Permissions:
        arrays, (read_at, rechecks) = {suspect.map.array for suspect in offline}, self._rechecks
        try:
            if time.monotonic() - read_at >= SETTINGS_SECONDS or not arrays <= rechecks.keys():
                config = (await self._host.snapshot()).config
                rechecks = {array: array_setting(config, array, recheck_wwid.KEYWORD) == "yes" for array in arrays}
                self._rechecks = (time.monotonic(), rechecks)
            retiring = await self._retiring()
        except PathmeshError:
            return Permissions()
        direct = self._host.cells.direct_disks(self._host.node)
        return Permissions(retiring, {disk.dev for disk in direct.disks} if direct.complete else None, rechecks)

    def _still_valid(self, results: _Results) -> _Results:
        """Drop the results that the last poll has outdated. Only requests that are too large explain a path that is up again."""
        valid = {}
        for suspect in self._suspects if results else ():
            if (result := results.get(suspect.key)) is None:
                continue
            has_recovered = suspect.is_up and Reason.REQUESTS_TOO_LARGE not in (result.verdict.reason, *result.verdict.candidates)
            if not has_recovered and not (suspect.map.is_doubted and result.verdict.remedy):
                valid[suspect.key] = result
        return valid

    def _store(self, results: _Results) -> None:
        before, self._results = self._published[2], results
        if (cells := self.cells()) is not before:
            self._publish(cells)


def _offline(suspects: Sequence[Suspect], results: _Results) -> list[Suspect]:
    return _with_reason(suspects, results, Reason.DEVICE_OFFLINE)


def _with_reason(suspects: Sequence[Suspect], results: _Results, reason: Reason) -> list[Suspect]:
    return [item for item in suspects if item.key in results and results[item.key].verdict.reason == reason]


def examined_host(host: AuditHost) -> ExaminedHost:
    """Return the sources of the evidence on a real or a simulated host."""
    if host.access.is_real:
        return ExaminedHost(Path("/"), port_sysfs(None), KernelNetwork, path_ends)
    root = root_of(host)
    return ExaminedHost(root, port_sysfs(root), lambda: SimulatedNetwork(root / "run/network"), path_ends)
