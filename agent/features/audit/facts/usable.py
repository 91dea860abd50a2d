"""The reader for the checks that LUNs with working paths are usable."""

import asyncio
import time
from collections.abc import Collection, Mapping
from pathlib import Path

import msgspec
from msgspec import UNSET, UnsetType

from agent.cluster.view.expiry.timers import boot_id
from agent.features.audit.facts.io_causes import IoCauses
from agent.host.readers.source import AuditHost, Source
from apply.cells.audit.usable import MAX_IDLE_LUNS, UsableFacts
from apply.cells.node_maps import NO_MAPS, NodeMaps
from apply.health.classify import SERVING
from apply.host.io_counters import DiskTable
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usable.failing_io import CONFIRM_SECONDS, FailingIoMonitor, MapDevices
from apply.volumes.usable.file_systems import FileSystemMonitor
from apply.volumes.usable.idle_luns import idle_luns
from apply.volumes.usable.memory import USABLE_RECORD, USABLE_RECORD_KIND, Memory, decode_memory
from store.errors import UsageError
from store.grouping import group_by
from store.health.cells import NVME_SUBSYSTEM
from store.threads import run_in_own_thread

SCAN_SECONDS = 10.0
LOCAL_SECONDS = 5.0
"""How long `pathmesh audit --local` watches the counters."""
MAX_UNCHECKED_LUNS, MAX_FAILING_LUNS, MAX_FILE_SYSTEM_BYTES = 32, 400, 16384
"""The bounds that keep the facts within one cell, because a cell that is too large would report no problem at all."""

NOT_WRITTEN = f"no write was seen within {LOCAL_SECONDS:.0f} seconds"
NATIVE_NVME = "this check does not cover native NVMe multipath"
TOO_MANY = "there are more failures than the node can report"


class _Monitors:
    """Both monitors of the host below `root`."""

    def __init__(self, root: Path, memory: Memory, *, is_local: bool) -> None:
        self._root, self._boot_id, self._is_local = root, memory.boot_id, is_local
        self._io = FailingIoMonitor(memory.failing_io, time.monotonic(), 0.0 if is_local else CONFIRM_SECONDS)
        self._file_systems = FileSystemMonitor(memory.mounts)
        self._maps = NO_MAPS
        self._devices: dict[str, MapDevices] = {}

    def scan(self, maps: NodeMaps, complete: bool, has_nvme: bool, full: bool) -> tuple[UsableFacts, Memory]:
        """Scan the host, and return the facts and the state to store. This call blocks."""
        if maps is not self._maps:
            self._maps, self._devices = maps, _map_devices(maps)
        inventory, now = Inventory(self._root), time.monotonic()
        self._file_systems.scan(inventory, now, time.time(), full=full)
        self._io.scan(inventory, self._devices, now, complete=complete, full=full)
        return self._facts(now, has_nvme), Memory(self._boot_id, self._io.confirmed(), self._file_systems.mounts)

    def working_paths(self, facts: UsableFacts) -> dict[str, list[str]]:
        """Return the working paths of the failing LUNs in the facts of the last scan."""
        return {wwid: self._io.working_paths(wwid) for luns in facts.failing_io.values() for wwid in luns}

    def _facts(self, now: float, has_nvme: bool) -> UsableFacts:
        failing, gaps = self._io.results(now)
        if self._is_local:
            gaps = dict.fromkeys(self._devices.keys() - self._io.written - failing.keys(), NOT_WRITTEN) | gaps
        unchecked_io, unchecked_file_systems = _bounded(_by_value(gaps)), _bounded(self._file_systems.unchecked)
        if has_nvme:
            unchecked_io[NATIVE_NVME] = unchecked_file_systems[NATIVE_NVME] = []
        if len(failing) > MAX_FAILING_LUNS:
            failing = dict(sorted(failing.items())[:MAX_FAILING_LUNS])
            unchecked_io[TOO_MANY] = []
        failed = self._file_systems.failed
        while len(failed) > 1 and len(msgspec.json.encode(failed)) > MAX_FILE_SYSTEM_BYTES:
            failed = failed[: len(failed) * 3 // 4]
            unchecked_file_systems[TOO_MANY] = []
        return UsableFacts(_by_value(failing), failed, unchecked_io, unchecked_file_systems)


class UsableReader:
    """The failing I/O and the failed file systems of this machine. A simulated host has neither."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._monitors: _Monitors | None = None
        self._causes = IoCauses(host.access.scsi_devices, host.access.report_other_disk)
        self._stored: Memory | None = None
        self._trial = ""
        self._trial_start: tuple[float, DiskTable] | None = None
        self._idle_luns: list[str] | UnsetType = UNSET

    async def read(self, requested: bool) -> UsableFacts:
        """Return the current facts."""
        if (trial := self._host.trial()) != self._trial:
            self._trial, self._trial_start, self._idle_luns = trial, None, UNSET
        if trial and requested:  # a reading is requested when the soak begins, and when it ends
            await self._find_idle_luns()
        return msgspec.structs.replace(await self._read_failures(requested), idle_luns=self._idle_luns)

    async def _find_idle_luns(self) -> None:
        counters = self._host.access.io_counters()
        if counters is None or (stats := await run_in_own_thread(counters.disk_stats)) is None:
            return
        started, first = self._trial_start = self._trial_start or (time.monotonic(), stats)
        maps = _map_devices(self._host.cells.maps(self._host.node))
        self._idle_luns = idle_luns(maps, first, stats, time.monotonic() - started)[:MAX_IDLE_LUNS]

    async def _read_failures(self, requested: bool) -> UsableFacts:
        host = self._host
        if not host.access.is_real:
            return UsableFacts()
        if not host.access.has_tools or host.access.polled_root is None:
            raise UsageError("the setting `multipath.storage_tools` is off")
        if self._monitors is None:
            self._stored = decode_memory((await host.records.load(USABLE_RECORD_KIND)).get(USABLE_RECORD, b""), boot_id())
            self._monitors = _Monitors(host.access.polled_root, self._stored, is_local=host.is_local)
        maps, node = host.cells.maps(host.node), host.cells.node_facts(host.node)
        complete = maps.complete and node.daemon == "running" and not node.omits_maps
        has_nvme = bool(host.cells.cells_of(host.node, NVME_SUBSYSTEM))
        if host.is_local and maps.cells:
            await run_in_own_thread(self._monitors.scan, maps, complete, has_nvme, requested)
            await asyncio.sleep(LOCAL_SECONDS)
        facts, memory = await run_in_own_thread(self._monitors.scan, maps, complete, has_nvme, requested)
        if memory != self._stored:
            await self._store(memory)
        causes = await self._causes.of(self._monitors.working_paths(facts))
        return msgspec.structs.replace(facts, io_causes=_by_value(causes) or UNSET)

    async def _store(self, memory: Memory) -> None:
        """Store the state."""
        await self._host.records.change(USABLE_RECORD_KIND, {USABLE_RECORD: msgspec.json.encode(memory)})
        self._stored = memory


def _map_devices(maps: NodeMaps) -> dict[str, MapDevices]:
    devices = {}
    for situation, wwids in maps.groups.items():
        serving = situation.detail.path_ids(*SERVING)
        for wwid in wwids:
            cell = maps.cells[wwid]
            names = cell.devices.by_path()
            if cell.devices.sysfs or cell.state == "unknown":
                devices[wwid] = MapDevices(cell.devices.sysfs, tuple(sorted(names[path] for path in serving if path in names)))
    return devices


def _by_value(values: Mapping[str, str]) -> dict[str, list[str]]:
    return group_by(sorted(values), lambda wwid: values[wwid])


def _bounded(unchecked: Mapping[str, Collection[str]]) -> dict[str, list[str]]:
    return {reason: sorted(wwids) if len(wwids) <= MAX_UNCHECKED_LUNS else [] for reason, wwids in unchecked.items()}


SOURCES = (Source(UsableFacts, UsableReader, interval=SCAN_SECONDS, follows_maps=True),)
