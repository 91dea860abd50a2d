"""Automatic login to the iSCSI targets of this node's storages, retried with backoff until a session exists.

The CHAP credentials for discovery at the same portals are installed here too.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

import structlog

from agent.host.storage.logins import Logins, SessionKey, session_keys
from apply.cells.storage import SessionsDetail
from apply.config.expected_portals import IscsiTarget, target_of
from apply.config.login_portals import PortalPolicy, logs_in_automatically
from apply.config.model import Storage
from apply.host.run_command import ProgramRunner
from apply.volumes.chap_file import ChapCredentials, ChapFile
from apply.volumes.iscsi import login, prepare_discovery
from store.codes.storages import CHAP_FILE_REFUSED
from store.errors import UnavailableError
from store.health.cells import Cell

DISCOVERY_RETRY_SECONDS = 300.0

log = structlog.get_logger("host")


class IscsiLogins(Logins):
    """The iSCSI logins of the host below `root`."""

    CONCURRENT_ATTEMPTS = 4
    MONITOR_HINT = "Log in manually with iscsiadm. A node in monitor mode never logs in automatically"

    def __init__(self, done: asyncio.Event, monotonic: Callable[[], float], root: Path = Path("/"), *, read_only: bool = False) -> None:
        super().__init__(done, monotonic, read_only=read_only)
        self._root = root
        self._file: ChapFile | None = None

    def start(
        self,
        storages: Sequence[Storage],
        sessions: Mapping[SessionKey, int],
        programs: ProgramRunner,
        file: ChapFile,
        allowed: PortalPolicy,
    ) -> None:
        """Start a login for each allowed session that is missing, if its storage enables logins. Later polls report the result.

        Changed credentials are tried immediately. Each login rereads the CHAP file, because it may have been queued behind other logins.
        """
        if self._read_only:
            return
        if self._file not in (None, file):
            self.retry_now()
        self._file = file
        self._allowed = allowed
        missing = [key for target in login_targets(storages, allowed) for key in _missing_sessions(target, sessions)]
        self._start({key: partial(login, programs, *key, file.path, self._root) for key in missing})

    def cell(self, storage: Storage, target: IscsiTarget, sessions: Mapping[SessionKey, int], at: float) -> Cell:
        """Return the health cell of an `iscsi` storage on this node, based on which of its sessions exist."""
        flags = [CHAP_FILE_REFUSED] if self._file is not None and self._file.errors and logs_in_automatically(storage) else []
        return self._cell(storage, target, _missing_sessions(target, sessions), SessionsDetail(flags=flags), at)


def login_targets(storages: Sequence[Storage], allowed: PortalPolicy) -> list[IscsiTarget]:
    """Return the targets to which this node logs in automatically, each limited to its allowed portals."""
    named = [target for storage in storages if logs_in_automatically(storage) and (target := target_of(storage)) is not None]
    return [target._replace(portals=tuple(portal for portal in target.portals if portal in allowed)) for target in named]


def _missing_sessions(target: IscsiTarget, sessions: Mapping[SessionKey, int]) -> list[SessionKey]:
    return [key for key in session_keys(target) if not sessions.get((key[0].lower(), key[1], key[2].lower()))]


class DiscoveryCredentials:
    """Writer of discovery credentials into open-iscsi's records. It remembers what it wrote since the agent started.

    The credentials are for admins, because Pathmesh itself never runs a discovery.
    """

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
                log.warning("failed to set discovery credentials", portal=portal, code=error.code, why=error.message)
                self._due = self._monotonic() + DISCOVERY_RETRY_SECONDS
            else:
                self._written[portal] = chap
