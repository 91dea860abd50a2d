"""The part of a storage poll that decides which iSCSI logins and NVMe connects this host needs, and starts them."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.shared_state import HostState
from agent.host.storage.iscsi_logins import DiscoveryCredentials, IscsiLogins, login_targets
from agent.host.storage.logins import SessionKey
from agent.host.storage.nvme_connects import NvmeConnects
from agent.host.storage.nvme_guard import FirstConnectGuard
from apply.config.expected_portals import IscsiTarget, is_enabled_on
from apply.config.login_portals import PortalPolicy
from apply.config.model import Storage
from apply.config.nvme_targets import NvmeTarget, nvme_target_of
from apply.host.kernel.nvme_connections import FabricController, fabric_controllers
from apply.host.run_command import ProgramRunner
from apply.volumes import chap_file
from store.health.cells import Cell
from store.threads import run_in_own_thread, run_in_thread

LOGIN_START_SECONDS = 3.0
"""How long a poll waits for the credentials and the approved portals."""


class LoginStarter:
    """The starter of logins. `allowed`, `desired_config` and `storage_cfg` are as in `StorageLoop`."""

    def __init__(
        self,
        state: HostState,
        view: ClusterView,
        allowed: Callable[[], Awaitable[PortalPolicy]],
        desired_config: Callable[[], Awaitable[ConfigView | None]],
        root: Path,
        storage_cfg: Path | None,
        monotonic: Callable[[], float],
    ) -> None:
        self._state = state
        self._view = view
        self._allowed = allowed
        self._desired_config = desired_config
        self._logins = IscsiLogins(state.storages, monotonic, root, read_only=state.settings.monitor_only)
        guard = FirstConnectGuard(view, root, storage_cfg)
        self._connects = NvmeConnects(state.storages, monotonic, root, guard, read_only=state.settings.monitor_only)
        self._root = root
        self._controllers: Sequence[FabricController] = ()
        self._discoveries = DiscoveryCredentials(monotonic, root)
        self._session_counts: Mapping[SessionKey, int] = {}
        """The sessions at the last poll. An attempt that has hung must not use those of the poll that began it."""
        self._attempt: asyncio.Task[None] | None = None

    async def read_controllers(self, storages: Sequence[Storage]) -> None:
        """Read the NVMe controllers for the next update and the next cells, if one of the storages needs them."""
        is_needed = any(map(nvme_target_of, storages))
        self._controllers = await run_in_own_thread(lambda: list(fabric_controllers(self._root / "sys"))) if is_needed else ()

    async def read_approvals(self) -> None:
        """Read the approvals for the next cells, on a host that has no programs and therefore gets no update."""
        self._connects.allow(await self._allowed())

    async def update(self, programs: ProgramRunner, session_counts: Mapping[SessionKey, int]) -> None:
        """Start the missing logins. That needs the disk, so the poll waits only briefly, and leaves a hanging attempt to finish alone."""
        self._session_counts = session_counts
        if self._attempt is not None and not self._attempt.done():
            return
        # Before the first attempt has ended, the cells would report every portal as not allowed.
        seconds = None if self._attempt is None else LOGIN_START_SECONDS
        self._attempt = asyncio.create_task(self._start_logins(programs), name="login-start")
        await asyncio.wait([self._attempt], timeout=seconds)
        if self._attempt.done():
            self._attempt.result()

    def retry_now(self) -> None:
        """Let the next update retry the failed logins, regardless of recent results."""
        self._logins.retry_now()
        self._connects.retry_now()

    def cell(self, storage: Storage, target: IscsiTarget | NvmeTarget, wall: float) -> Cell:
        """Return the cell of a storage, with the sessions or the controllers that were read last."""
        if isinstance(target, NvmeTarget):
            return self._connects.cell(storage, target, self._controllers, wall)
        return self._logins.cell(storage, target, self._session_counts, wall)

    async def cancel_attempt(self) -> None:
        """Cancel an unfinished attempt, so that it starts no more logins. Call this before `stop`."""
        if self._attempt is not None:
            self._attempt.cancel()
            await asyncio.wait([self._attempt])

    async def stop(self) -> None:
        """Stop the logins and the updates of discovery credentials that are in progress."""
        await self._logins.stop()
        await self._discoveries.stop()
        await self._connects.stop()

    async def _start_logins(self, programs: ProgramRunner) -> None:
        credentials = await run_in_thread(chap_file.read_chap_file, self._state.settings.chap_file)
        allowed = await self._allowed()
        # The configuration is read last, because it may have changed while the disk hung.
        desired = await self._desired_config()
        config = desired or self._view.host_config
        is_hold_unknown = desired is None and self._view.config.is_held(self._state.name)
        # A node that is not an active member never logs in automatically.
        logs_in = self._state.name in config.members and not is_hold_unknown
        login_storages = [storage for storage in config.model.storages.values() if logs_in and is_enabled_on(storage, self._state.name)]
        self._logins.start(login_storages, self._session_counts, programs, credentials, allowed)
        self._connects.start(login_storages, self._controllers, programs, allowed)
        if not self._state.settings.monitor_only:
            self._discoveries.start(login_targets(login_storages, allowed), programs, credentials)
