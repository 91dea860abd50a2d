"""Automatic login to the iSCSI targets of this node's storages, retried with backoff until a session exists.

The CHAP credentials for discovery at the same portals are installed here too.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import structlog

from apply.cells.storage import ReportedLoginError, SessionsDetail
from apply.config.expected_portals import IscsiTarget, target_of
from apply.config.login_portals import PortalPolicy, allow_portals_hint
from apply.config.model import Storage
from apply.host.run_command import ProgramRunner
from apply.reconcile.backoff import Backoff
from apply.volumes.chap_file import ChapCredentials, ChapFile
from apply.volumes.iscsi import login, prepare_discovery
from store.codes.storages import CHAP_FILE_REFUSED, PORTAL_NOT_ALLOWED, SESSION_MISSING
from store.errors import UnavailableError
from store.health.cells import STORAGE, Cell

DISCOVERY_RETRY_SECONDS = 300.0
MAX_CONCURRENT_LOGINS = 4
FIRST_LOGIN_SECONDS = 15.0
"""How long a first attempt may run before its session counts as missing."""

log = structlog.get_logger("host")

SessionKey = tuple[str, str, str]
"""The target, portal and interface that identify a session."""


@dataclass
class _Login:
    """The login state of one session. `due` is in monotonic seconds. `retry_now` skips the backoff."""

    backoff: Backoff
    began: float
    due: float = 0.0
    retry_now: bool = False
    error: UnavailableError | None = None
    task: "asyncio.Task[None] | None" = None


class IscsiLogins:
    """The pending and running logins. `done` is set after each attempt, so that the storage loop polls the result.

    With `read_only`, no login is started, and missing sessions are only reported.
    """

    def __init__(self, done: asyncio.Event, monotonic: Callable[[], float], root: Path = Path("/"), *, read_only: bool = False) -> None:
        self._read_only = read_only
        self._done = done
        self._monotonic = monotonic
        self._root = root
        self._file: ChapFile | None = None
        self._logins: dict[SessionKey, _Login] = {}
        self._allowed = PortalPolicy()
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_LOGINS)

    def retry_now(self) -> None:
        """Make the next poll retry all logins, regardless of their backoff."""
        for entry in self._logins.values():
            entry.retry_now = True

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
        self._file, self._allowed = file, allowed
        wanted: set[SessionKey] = set()
        for target in login_targets(storages, allowed):
            wanted |= {key for key in _session_keys(target) if not _has_session(key, sessions)}
        self._logins = {key: entry for key, entry in self._logins.items() if key in wanted or (entry.task and not entry.task.done())}
        for key in sorted(wanted):
            entry = self._logins.setdefault(key, _Login(Backoff(), self._monotonic()))
            if (entry.task is None or entry.task.done()) and (entry.retry_now or self._monotonic() >= entry.due):
                entry.retry_now = False
                entry.task = asyncio.create_task(self._login(key, entry, programs, file.path), name="iscsi-login")

    def cell(self, storage: Storage, target: IscsiTarget, sessions: Mapping[SessionKey, int], at: float) -> Cell:
        """Return the health cell of an `iscsi` storage on this node, based on which of its sessions exist."""
        keys = _session_keys(target)
        missing = [key for key in keys if not _has_session(key, sessions)]
        errors = {key: entry.error for key, entry in self._logins.items() if key in missing and entry.error is not None}
        if self._read_only and missing:
            message = f"no iSCSI session with portal {', '.join(map(_describe_session, missing))}"
            hint = "Log in manually with iscsiadm. A node in monitor mode never logs in automatically"
            errors[missing[0]] = UnavailableError(message, code=SESSION_MISSING, hint=hint)
        elif waiting := [key for key in missing if _login_enabled(storage) and key[1] not in self._allowed]:
            portals = sorted({portal for _, portal, _ in waiting})
            message = f"login to {', '.join(portals)} has not been allowed by an admin"
            errors[waiting[0]] = UnavailableError(message, code=PORTAL_NOT_ALLOWED, hint=allow_portals_hint(portals))
        detail = SessionsDetail(
            type=storage.type,
            sessions=len(keys) - len(missing),
            expected=len(keys),
            missing=[_describe_session(key) for key in missing],
            errors=[ReportedLoginError(error.code, error.message, error.hint) for _, error in sorted(errors.items())],
            flags=[CHAP_FILE_REFUSED] if self._file is not None and self._file.errors and _login_enabled(storage) else [],
        )
        state = "healthy" if not missing else "degraded" if len(missing) < len(keys) else "missing"
        reasons = (SESSION_MISSING, *sorted({error.code for error in errors.values()} - {SESSION_MISSING})) if missing else ()
        if missing and all(map(self._is_first_attempt, missing)):
            state, reasons = "pending", ()
        return Cell(STORAGE, storage.id, state, reasons, detail.to_plain(), {}, at)

    def _is_first_attempt(self, key: SessionKey) -> bool:
        entry = self._logins.get(key)
        return entry is not None and not entry.due and self._monotonic() - entry.began < FIRST_LOGIN_SECONDS

    async def stop(self) -> None:
        """Cancel the logins in progress."""
        tasks = [entry.task for entry in self._logins.values() if entry.task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _login(self, key: SessionKey, entry: _Login, programs: ProgramRunner, credentials: Path) -> None:
        target, portal, interface = key
        try:
            async with self._slots:
                await login(programs, target, portal, interface, credentials, self._root)
        except UnavailableError as error:
            if entry.error is None or entry.error.code != error.code:
                log.warning("iSCSI login failed", target=target, portal=portal, interface=interface, code=error.code, why=error.message)
            entry.error = error.detached()
        else:
            entry.error = None
            log.info("logged in", target=target, portal=portal, interface=interface)
        # Back off after a success too, so that a session that never comes up, or drops again, causes no tight loop.
        entry.backoff = entry.backoff.failed("")
        entry.due = self._monotonic() + entry.backoff.seconds
        self._done.set()


def login_targets(storages: Sequence[Storage], allowed: PortalPolicy) -> list[IscsiTarget]:
    """Return the targets to which this node logs in automatically, each limited to its allowed portals."""
    named = [target for storage in storages if _login_enabled(storage) and (target := target_of(storage)) is not None]
    return [target._replace(portals=tuple(portal for portal in target.portals if portal in allowed)) for target in named]


def _login_enabled(storage: Storage) -> bool:
    return storage.options.get("login") == "yes"


def _session_keys(target: IscsiTarget) -> list[SessionKey]:
    return [(target.name, portal, interface) for portal, interface in target.portal_interfaces]


def _has_session(key: SessionKey, sessions: Mapping[SessionKey, int]) -> bool:
    target, portal, interface = key
    return sessions.get((target.lower(), portal, interface.lower()), 0) > 0


def _describe_session(key: SessionKey) -> str:
    _, portal, interface = key
    return portal if interface == "default" else f"{portal} by {interface}"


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
