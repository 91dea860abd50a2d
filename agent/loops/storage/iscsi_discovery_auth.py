"""Installation of CHAP credentials for iSCSI discovery. They are for admins, because Pathmesh itself never runs a discovery."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

import structlog

from apply.config.expected_portals import IscsiTarget
from apply.host.run_command import ProgramRunner
from apply.volumes.chap_file import ChapCredentials, ChapFile
from apply.volumes.iscsi import prepare_discovery
from store.errors import UnavailableError

DISCOVERY_RETRY_SECONDS = 300.0

log = structlog.get_logger("host")


class DiscoveryCredentials:
    """Writer of discovery credentials into open-iscsi's records. It remembers what it wrote since the agent started."""

    def __init__(self, monotonic: Callable[[], float], root: Path) -> None:
        self._monotonic = monotonic
        self._root = root
        self._written: dict[str, ChapCredentials] = {}
        self._due = 0.0
        self._task: asyncio.Task[None] | None = None

    def start(self, targets: Sequence[IscsiTarget], programs: ProgramRunner, file: ChapFile) -> None:
        """Start writing the credentials for the portals of these targets in the background, unless they are already written."""
        portals = {portal for target in targets for portal in target.portals}
        wanted = {portal: chap for portal, chap in file.discoveries.items() if portal in portals and self._written.get(portal) != chap}
        if wanted and (self._task is None or self._task.done()) and self._monotonic() >= self._due:
            self._task = asyncio.create_task(self._write(wanted, programs), name="iscsi-discoveries")

    async def stop(self) -> None:
        """Cancel the write in progress."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _write(self, wanted: dict[str, ChapCredentials], programs: ProgramRunner) -> None:
        for portal, chap in sorted(wanted.items()):
            try:
                await prepare_discovery(programs, portal, chap, self._root)
            except UnavailableError as error:
                log.warning("credentials for discovery not put", portal=portal, code=error.code, why=error.message)
                self._due = self._monotonic() + DISCOVERY_RETRY_SECONDS
            else:
                self._written[portal] = chap
