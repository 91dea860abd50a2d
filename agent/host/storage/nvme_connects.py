"""The automatic connects of this node's `nvmeof` storages, and the upkeep of their controllers.

A controller in any state counts as connected, whoever has made it, and none is ever disconnected. Only a live one counts as healthy.

The upkeep gives the controllers of approved pairs their timeouts, and their entries in the boot's file. It works from sysfs, so it also
completes a connect after a crash, and takes over a controller that an admin has made with the default options.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec import UNSET

from agent.host.storage.logins import FIRST_LOGIN_SECONDS, Attempt, Deferred, Logins, PortalHung, SessionKey, session_keys
from agent.host.storage.nvme_guard import FirstConnectGuard
from apply.cells.storage import ReportedLoginError, SessionsDetail
from apply.config.login_portals import PortalPolicy, allow_portals_hint
from apply.config.model import Storage
from apply.config.nvme_targets import NvmeTarget, connected_targets, describe_wait
from apply.host.kernel.nvme_connections import FabricController, can_connect, subsystem_wait
from apply.host.nvme_boot_file import NVME_BOOT_FILE, BootEntry, add_boot_entry, read_boot_entries
from apply.host.nvme_config import default_host
from apply.host.run_command import ProgramRunner
from apply.volumes.nvme_tcp import connect, controllers_of, holds_root, set_timeouts
from store.codes.host import PROGRAM_MISSING, PROGRAM_STUCK
from store.codes.storages import BOOT_ENTRY_NOT_SAVED, CONNECT_DEFERRED, NVME_TIMEOUTS_DIFFER, PORTAL_NOT_ALLOWED
from store.errors import UnavailableError, abbreviate_list
from store.health.cells import Cell
from store.threads import run_in_own_thread

HUNG_SECONDS = 30.0
"""A connect to a silent portal fails after 3 seconds, and one to a target that hangs after 60."""
_MAX_LISTED = 4


class NvmeConnects(Logins):
    """The connects of the host below `root`."""

    CONCURRENT_ATTEMPTS = 1  # The kernel runs no more, and a connect that waited there would look like a portal that hangs.
    MONITOR_HINT = "Connect it manually with nvme-cli, or repair the path to the portal. A node in monitor mode never connects"

    def __init__(
        self, done: asyncio.Event, monotonic: Callable[[], float], root: Path, guard: FirstConnectGuard, *, read_only: bool
    ) -> None:
        super().__init__(done, monotonic, read_only=read_only)
        self._root = root
        self._guard = guard
        self._targets: dict[str, NvmeTarget] = {}
        """The subsystems that this node connects, each limited to its approved portals."""
        self._connected: set[tuple[str, str]] = set()
        """The pairs that this agent has connected or taken over. The boot's file has those of earlier agents."""
        self._notes: dict[str, list[ReportedLoginError]] = {}
        self._upkeep: asyncio.Task[None] | None = None

    def start(
        self, storages: Sequence[Storage], controllers: Sequence[FabricController], programs: ProgramRunner, allowed: PortalPolicy
    ) -> None:
        """Start the upkeep, and a connect for each approved pair that has no controller. Later polls report the results."""
        if self._read_only:
            return
        self._allowed = allowed
        self._targets = {}
        for target in connected_targets(storages):
            if portals := tuple(portal for portal in target.portals if target.approval(portal) in allowed):
                self._targets[target.name] = target._replace(portals=portals)
        present = {(controller.nqn, controller.portal) for controller in controllers}
        wanted: dict[SessionKey, Attempt] = {}
        for key in (key for target in self._targets.values() for key in session_keys(target)):
            if key[:2] not in present:
                wanted[key] = partial(self._connect, programs, key)
        self._start(wanted)
        if (self._targets or self._notes) and (self._upkeep is None or self._upkeep.done()):
            self._upkeep = asyncio.create_task(self._keep_up(), name="nvme-upkeep")

    def allow(self, allowed: PortalPolicy) -> None:
        """Record the approvals for the cells, without starting anything."""
        self._allowed = allowed

    def cell(self, storage: Storage, target: NvmeTarget, controllers: Sequence[FabricController], at: float) -> Cell:
        """Return the health cell of an `nvmeof` storage on this node."""
        own = [controller for controller in controllers if controller.nqn == target.name]
        live = {controller.portal for controller in own if controller.works}
        missing = [key for key in session_keys(target) if key[1] not in live]
        present = {controller.portal for controller in own}.intersection(target.portals)
        reconnecting = [key for key in missing if key[1] in present]
        wait = subsystem_wait(own)
        notes = list(self._notes.get(target.name, ())) if target.connects else []
        undecided = [name for name in map(target.approval, sorted(present)) if name not in self._allowed.decided]
        if undecided and target.connects and not self._read_only:
            message = f"{', '.join(undecided)} gets no timeouts and no boot entry, because no admin has allowed it"
            notes.append(ReportedLoginError(PORTAL_NOT_ALLOWED, message).advised(allow_portals_hint(undecided)))
        detail = SessionsDetail(
            wait_seconds=UNSET if wait is None else wait, notes=notes or UNSET, connects=target.connects, nqn=target.name
        )
        return self._cell(storage, target, missing, detail, at, reconnecting)

    async def stop(self) -> None:
        """Cancel the upkeep and the attempts. A running `nvme connect` continues, and the next agent finds its controller."""
        await super().stop()
        if self._upkeep is not None:
            self._upkeep.cancel()
            await asyncio.gather(self._upkeep, return_exceptions=True)

    def _is_first_attempt(self, key: SessionKey) -> bool:
        """Also count one that has succeeded. That is judged by sysfs, so the poll has only read the controllers too early."""
        entry = self._logins.get(key)
        return entry is not None and entry.error is None and self._monotonic() - entry.began < FIRST_LOGIN_SECONDS

    async def _connect(self, programs: ProgramRunner, key: SessionKey) -> None:
        nqn, portal, _ = key
        if not await run_in_own_thread(can_connect, self._root / "sys"):
            message = "the kernel module nvme-tcp is not loaded, and the agent may not load modules"
            raise Deferred(message, code=CONNECT_DEFERRED, hint="Run `modprobe nvme-tcp`")
        if portal not in await self._known_portals(nqn):
            await self._guard.check(programs, nqn)
        # The kernel accepts a second controller if only one of them names a source address, and the attempt may have queued for long.
        controllers = await run_in_own_thread(controllers_of, self._root, nqn)
        if key not in self._wanted or any(controller.portal == portal for controller in controllers):
            return
        began = self._monotonic()
        try:
            await connect(programs, self._root, nqn, portal)
        except UnavailableError as error:
            if error.code in (PROGRAM_MISSING, PROGRAM_STUCK):
                raise Deferred(error.message, code=error.code, hint=error.advice) from None
            if self._monotonic() - began >= HUNG_SECONDS:
                raise PortalHung(error.message, code=error.code, hint=error.advice) from None
            raise
        self._connected.add((nqn, portal))

    async def _known_portals(self, nqn: str) -> set[str]:
        """Return the portals at which this host has connected a subsystem before."""
        try:
            entries = await run_in_own_thread(read_boot_entries, self._root)
        except OSError:  # the upkeep reports it
            entries = []
        self._connected.update((entry.nqn, entry.portal) for entry in entries)
        return {portal for name, portal in self._connected if name == nqn}

    async def _keep_up(self) -> None:
        notes = {}
        for target in list(self._targets.values()):
            if of_target := await self._keep_up_subsystem(target):
                notes[target.name] = of_target
        if notes != self._notes:
            self._notes = notes
            self._done.set()

    async def _keep_up_subsystem(self, target: NvmeTarget) -> list[ReportedLoginError]:
        """Set the timeouts and the boot's entries of a subsystem, and return what is still wrong."""
        known = await self._known_portals(target.name)
        controllers = await run_in_own_thread(controllers_of, self._root, target.name)
        portals = known.intersection(target.portals)
        notes = []
        if foreign := [controller for controller in controllers if controller.portal in set(target.portals) - known]:
            try:
                await self._guard.check_manageable(target.name)
            except Deferred as obstacle:
                notes.append(ReportedLoginError.of(obstacle))
            else:
                portals.update(controller.portal for controller in foreign)
                adopted = await run_in_own_thread(_reproducible, self._root, foreign)
                self._connected.update((target.name, portal) for portal in adopted)
                known |= adopted
        if notes and not portals:
            return notes
        return [*notes, *await run_in_own_thread(_apply_settings, self._root, target, portals, portals & known)]


def _reproducible(root: Path, controllers: Iterable[FabricController]) -> set[str]:
    """Return the portals of the live controllers that a plain `nvme connect` would make in the same way. This call blocks."""
    host_nqn = default_host(root).nqn
    portals = set()
    for controller in controllers:
        has_options = controller.has_key or controller.has_tls or controller.interface or controller.address.host_traddr
        if controller.works and controller.host_nqn == host_nqn and not has_options:
            portals.add(controller.portal)
    return portals


def _apply_settings(root: Path, target: NvmeTarget, portals: set[str], for_boot: set[str]) -> list[ReportedLoginError]:
    """Set the timeouts at `portals`, give those `for_boot` an entry, and return what is still wrong. This call blocks."""
    seconds = target.fail_seconds
    differing = [controller for controller in controllers_of(root, target.name) if not controller.has_timeouts(seconds)]
    entries = {BootEntry(target.name, portal, seconds) for portal in for_boot}
    with suppress(OSError):  # the attempt to add them reports the error
        entries.difference_update(read_boot_entries(root))
    if not differing and not entries:
        return []
    is_root = holds_root(root, target.name)
    if is_root:  # The firmware or the initramfs connects it, and I/O that fails would end the host.
        return []
    for controller in differing:
        if is_root is False and controller.portal in portals:
            with suppress(OSError):  # the note below reports the result
                set_timeouts(root, controller, seconds)
    return [*_add_entries(root, entries), *_timeout_notes(target, controllers_of(root, target.name))]


def _add_entries(root: Path, entries: Iterable[BootEntry]) -> Iterator[ReportedLoginError]:
    try:
        for entry in sorted(entries):
            add_boot_entry(root, entry)
    except OSError as error:
        message = f"{NVME_BOOT_FILE} cannot be updated ({error.strerror}), so the next boot may not connect the subsystem"
        yield ReportedLoginError(BOOT_ENTRY_NOT_SAVED, message)


def _timeout_notes(target: NvmeTarget, controllers: Sequence[FabricController]) -> Iterator[ReportedLoginError]:
    seconds = target.fail_seconds
    if places := sorted({controller.portal or controller.path for controller in controllers if not controller.has_timeouts(seconds)}):
        wait = subsystem_wait(controllers)
        message = f"the controller at {abbreviate_list(places, _MAX_LISTED)} lacks ctrl_loss_tmo=-1 or fast_io_fail_tmo={seconds}"
        effect = "" if wait is None else f", and {describe_wait(wait)}"
        yield ReportedLoginError(NVME_TIMEOUTS_DIFFER, message + effect)
