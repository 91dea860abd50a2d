"""The attempts that give a storage its iSCSI sessions or NVMe controllers, and the cell that reports them.

Both count as sessions here. An attempt runs in the background, so that a poll never waits for a target:

    missing and due -> queued      until a slot is free; it ends there if the session is no longer wanted
    queued          -> running
    running         -> backing off after a failure, and also after a success, in case the session drops again
    running         -> deferred    if nothing was tried; the obstacle is checked again soon
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import ClassVar

import structlog
from msgspec.structs import replace

from apply.cells.storage import ReportedLoginError, SessionsDetail
from apply.config.expected_portals import IscsiTarget
from apply.config.login_portals import PortalPolicy, allow_portals_hint, logs_in_automatically
from apply.config.model import Storage
from apply.config.nvme_targets import NvmeTarget
from apply.options.portals import DEFAULT_INTERFACE
from apply.reconcile.backoff import INITIAL_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS, Backoff
from store.codes.storages import PORTAL_NOT_ALLOWED, SESSION_MISSING
from store.errors import UnavailableError
from store.health.cells import STORAGE, Cell

FIRST_LOGIN_SECONDS = 15.0
"""How long a first attempt may take before its session counts as missing."""

log = structlog.get_logger("host")

SessionKey = tuple[str, str, str]
"""The target, portal and interface that identify a session."""
Attempt = Callable[[], Awaitable[None]]
"""A function that creates a session. Raises UnavailableError."""


class Deferred(UnavailableError):
    """An obstacle on this host, because of which the portal was not tried."""


class PortalHung(UnavailableError):
    """A failure after which the portal is left alone for the longest time, because it has kept the other attempts waiting."""


@dataclass
class _Login:
    """The login state of one session. `due` is in monotonic seconds. `retry_now` skips the backoff."""

    backoff: Backoff
    began: float
    due: float = 0.0
    retry_now: bool = False
    error: UnavailableError | None = None
    task: "asyncio.Task[None] | None" = None

    @property
    def is_in_progress(self) -> bool:
        return self.task is not None and not self.task.done()


class Logins:
    """The pending and running logins of one protocol. `done` is set after each attempt, so that the storage loop polls the result.

    With `read_only`, no login is started, and missing sessions are only reported.
    """

    CONCURRENT_ATTEMPTS: ClassVar[int]
    MONITOR_HINT: ClassVar[str]

    def __init__(self, done: asyncio.Event, monotonic: Callable[[], float], *, read_only: bool) -> None:
        self._read_only = read_only
        self._done = done
        self._monotonic = monotonic
        self._logins: dict[SessionKey, _Login] = {}
        self._wanted: Mapping[SessionKey, Attempt] = {}
        self._allowed = PortalPolicy()
        self._slots = asyncio.Semaphore(self.CONCURRENT_ATTEMPTS)

    def retry_now(self) -> None:
        """Make the next poll retry all logins, regardless of their backoff."""
        for entry in self._logins.values():
            entry.retry_now = True

    async def stop(self) -> None:
        """Cancel the logins in progress."""
        tasks = [entry.task for entry in self._logins.values() if entry.task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _start(self, wanted: Mapping[SessionKey, Attempt]) -> None:
        """Start those of the `wanted` attempts that are due. The ones that have failed least often get the slots first."""
        self._wanted = wanted
        self._logins = {key: entry for key, entry in self._logins.items() if key in wanted or entry.is_in_progress}
        for key in wanted:
            self._logins.setdefault(key, _Login(Backoff(), self._monotonic()))
        for key in sorted(wanted, key=lambda key: (self._logins[key].backoff.failures, key)):
            entry = self._logins[key]
            if not entry.is_in_progress and (entry.retry_now or self._monotonic() >= entry.due):
                entry.retry_now = False
                entry.task = asyncio.create_task(self._login(key, entry), name="login")

    async def _login(self, key: SessionKey, entry: _Login) -> None:
        target, portal, interface = key
        try:
            async with self._slots:
                if key not in self._wanted:
                    return
                await self._wanted[key]()
        except UnavailableError as error:
            if entry.error is None or entry.error.code != error.code:
                log.warning("login failed", target=target, portal=portal, interface=interface, code=error.code, why=error.message)
            entry.error = error.detached()
        else:
            entry.error = None
            log.info("logged in", target=target, portal=portal, interface=interface)
        if isinstance(entry.error, Deferred):
            pause = INITIAL_BACKOFF_SECONDS
        else:
            entry.backoff = entry.backoff.failed("")
            pause = MAX_BACKOFF_SECONDS if isinstance(entry.error, PortalHung) else entry.backoff.seconds
        entry.due = self._monotonic() + pause
        self._done.set()

    def _cell(
        self,
        storage: Storage,
        target: IscsiTarget | NvmeTarget,
        missing: Sequence[SessionKey],
        detail: SessionsDetail,
        at: float,
        reconnecting: Sequence[SessionKey] = (),
    ) -> Cell:
        """Return the health cell of a storage on this node. `detail` has the fields that only its protocol knows.

        The kernel restores the sessions that are `reconnecting`, so they await no approval.
        """
        expected = len(target.portal_interfaces)
        detail = replace(
            detail, type=storage.type, sessions=expected - len(missing), expected=expected, missing=list(map(_describe_session, missing))
        )
        errors = {key: entry.error for key, entry in self._logins.items() if key in missing and entry.error is not None}
        needs_login = [key for key in missing if key not in reconnecting]
        waiting = [key for key in needs_login if logs_in_automatically(storage) and target.approval(key[1]) not in self._allowed]
        if self._read_only and missing:
            errors[missing[0]] = UnavailableError(detail.missing_text, code=SESSION_MISSING, hint=self.MONITOR_HINT)
        elif waiting:
            approvals = sorted({target.approval(portal) for _, portal, _ in waiting})
            message = f"login to {', '.join(approvals)} has not been allowed by an admin"
            errors[waiting[0]] = UnavailableError(message, code=PORTAL_NOT_ALLOWED, hint=allow_portals_hint(approvals))
        reported = [ReportedLoginError.of(error) for _, error in sorted(errors.items())]
        detail = replace(detail, errors=list(dict.fromkeys(reported)))
        state = "healthy" if not missing else "degraded" if len(missing) < expected else "missing"
        reasons = (SESSION_MISSING, *sorted({error.code for error in errors.values()} - {SESSION_MISSING})) if missing else ()
        if missing and all(map(self._is_first_attempt, missing)):
            state = "pending"
            reasons = ()
        return Cell(STORAGE, storage.id, state, reasons, detail.to_plain(), {}, at)

    def _is_first_attempt(self, key: SessionKey) -> bool:
        """Return whether a first attempt is in progress, and still within its time."""
        entry = self._logins.get(key)
        return entry is not None and not entry.due and self._monotonic() - entry.began < FIRST_LOGIN_SECONDS


def session_keys(target: IscsiTarget | NvmeTarget) -> list[SessionKey]:
    """Return the sessions that a node should have with a target."""
    return [(target.name, portal, interface) for portal, interface in target.portal_interfaces]


def _describe_session(key: SessionKey) -> str:
    _, portal, interface = key
    return portal if interface == DEFAULT_INTERFACE else f"{portal} by {interface}"
