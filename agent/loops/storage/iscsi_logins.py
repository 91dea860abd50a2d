"""Automatic login to the iSCSI targets of this node's storages, retried with backoff until a session exists."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import structlog

from apply.cells.storage import SessionsDetail, ToldComplaint
from apply.config.expected_portals import Target, target_of
from apply.config.login_portals import Allowed, how_to_allow
from apply.config.model import Storage
from apply.host.run_command import Programs
from apply.reconcile.backoff import Backoff
from apply.volumes.chap_file import ChapFile
from apply.volumes.iscsi import login
from store.codes.storages import CHAP_FILE_REFUSED, PORTAL_NOT_ALLOWED, SESSION_MISSING
from store.errors import UnavailableError
from store.health.cells import STORAGE, Cell

AT_ONCE = 4

log = structlog.get_logger("host")

Way = tuple[str, str, str]
"""The target, portal and interface that identify a session."""


@dataclass
class _Login:
    """The login state of one session. `due` is in monotonic seconds. `retry_now` skips the backoff."""

    backoff: Backoff
    due: float = 0.0
    asked: bool = False
    fault: UnavailableError | None = None
    task: "asyncio.Task[None] | None" = None


class IscsiLogins:
    """The pending and running logins. `done` is set after each attempt, so that the storage loop polls the result."""

    def __init__(self, done: asyncio.Event, monotonic: Callable[[], float], root: Path = Path("/")) -> None:
        self._done = done
        self._monotonic = monotonic
        self._root = root
        self._file: ChapFile | None = None
        self._logins: dict[Way, _Login] = {}
        self._allowed = Allowed()
        self._slots = asyncio.Semaphore(AT_ONCE)

    def ask(self) -> None:
        """Make the next poll retry all logins, regardless of their backoff."""
        for entry in self._logins.values():
            entry.asked = True

    def begin(self, storages: Sequence[Storage], sessions: Mapping[Way, int], programs: Programs, file: ChapFile, allowed: Allowed) -> None:
        """Start a login for each allowed session that is missing, if its storage enables logins. Later polls report the result.

        Changed credentials are tried immediately. Each login rereads the CHAP file, because it may have been queued behind other logins.
        """
        if self._file not in (None, file):
            self.ask()
        self._file, self._allowed = file, allowed
        wanted: set[Way] = set()
        for target in targets(storages, allowed):
            wanted |= {key for key in _ways(target) if not _is_there(key, sessions)}
        self._logins = {key: entry for key, entry in self._logins.items() if key in wanted or (entry.task and not entry.task.done())}
        for key in sorted(wanted):
            entry = self._logins.setdefault(key, _Login(Backoff()))
            if (entry.task is None or entry.task.done()) and (entry.asked or self._monotonic() >= entry.due):
                entry.asked = False
                entry.task = asyncio.create_task(self._login(key, entry, programs, file.path), name="iscsi-login")

    def cell(self, storage: Storage, target: Target, sessions: Mapping[Way, int], at: float) -> Cell:
        """Return the health cell of an `iscsi` storage on this node, based on which of its sessions exist."""
        keys = _ways(target)
        missing = [key for key in keys if not _is_there(key, sessions)]
        errors = {key: entry.fault for key, entry in self._logins.items() if key in missing and entry.fault is not None}
        if waiting := [key for key in missing if _logs_in(storage) and key[1] not in self._allowed]:
            portals = sorted({portal for _, portal, _ in waiting})
            message = f"no login at {', '.join(portals)}: not allowed by an admin"
            errors[waiting[0]] = UnavailableError(message, code=PORTAL_NOT_ALLOWED, hint=how_to_allow(portals))
        detail = SessionsDetail(
            type=storage.type,
            sessions=len(keys) - len(missing),
            expected=len(keys),
            missing=[_title(key) for key in missing],
            errors=[ToldComplaint(error.code, error.message, error.hint) for _, error in sorted(errors.items())],
            flags=[CHAP_FILE_REFUSED] if self._file is not None and self._file.faults and _logs_in(storage) else [],
        )
        state = "healthy" if not missing else "degraded" if len(missing) < len(keys) else "missing"
        reasons = (SESSION_MISSING, *sorted({error.code for error in errors.values()})) if missing else ()
        return Cell(STORAGE, storage.id, state, reasons, detail.told(), {}, at)

    async def stop(self) -> None:
        """Cancel the logins in progress."""
        tasks = [entry.task for entry in self._logins.values() if entry.task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _login(self, key: Way, entry: _Login, programs: Programs, credentials: Path) -> None:
        target, portal, interface = key
        try:
            async with self._slots:
                await login(programs, target, portal, interface, credentials, self._root)
        except UnavailableError as error:
            if entry.fault is None or entry.fault.code != error.code:
                log.warning("not logged in", target=target, portal=portal, interface=interface, code=error.code, why=error.message)
            entry.fault = error.detached()
        else:
            entry.fault = None
            log.info("logged in", target=target, portal=portal, interface=interface)
        # Back off after a success too, so that a session that never comes up, or drops again, causes no tight loop.
        entry.backoff = entry.backoff.failed("")
        entry.due = self._monotonic() + entry.backoff.seconds
        self._done.set()


def targets(storages: Sequence[Storage], allowed: Allowed) -> list[Target]:
    """Return the targets to which this node logs in automatically, each limited to its allowed portals."""
    named = [target for storage in storages if _logs_in(storage) and (target := target_of(storage)) is not None]
    return [target._replace(portals=tuple(portal for portal in target.portals if portal in allowed)) for target in named]


def _logs_in(storage: Storage) -> bool:
    return storage.options.get("login") == "yes"


def _ways(target: Target) -> list[Way]:
    return [(target.name, portal, interface) for portal, interface in target.ways]


def _is_there(key: Way, sessions: Mapping[Way, int]) -> bool:
    target, portal, interface = key
    return sessions.get((target.lower(), portal, interface.lower()), 0) > 0


def _title(key: Way) -> str:
    _, portal, interface = key
    return portal if interface == "default" else f"{portal} by {interface}"
