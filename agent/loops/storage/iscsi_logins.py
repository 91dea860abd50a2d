"""Logging in to the iSCSI targets of this node's storages, again and again until there is a session."""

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
"""Target, portal, interface."""


@dataclass
class _Login:
    """How far the login of one way is. `due` in monotonic seconds; `asked`: somebody wants it now."""

    backoff: Backoff
    due: float = 0.0
    asked: bool = False
    fault: UnavailableError | None = None
    task: "asyncio.Task[None] | None" = None


class IscsiLogins:
    """The logins that are wanted or under way. `done` is set after each, so that somebody looks how it went."""

    def __init__(self, done: asyncio.Event, monotonic: Callable[[], float], root: Path = Path("/")) -> None:
        self._done = done
        self._monotonic = monotonic
        self._root = root
        self._file: ChapFile | None = None
        self._logins: dict[Way, _Login] = {}
        self._allowed = Allowed()
        self._slots = asyncio.Semaphore(AT_ONCE)

    def ask(self) -> None:
        """Somebody wants the sessions now: the next look does not wait for what is due."""
        for entry in self._logins.values():
            entry.asked = True

    def begin(self, storages: Sequence[Storage], found: Mapping[Way, int], programs: Programs, file: ChapFile, allowed: Allowed) -> None:
        """Begin a login for each allowed way that has no session, where its storage asks for that; the next looks tell how it went.

        Credentials that changed are tried at once. Each login reads the file again, for it may have to wait for others.
        """
        if self._file not in (None, file):
            self.ask()
        self._file, self._allowed = file, allowed
        wanted: set[Way] = set()
        for target in targets(storages, allowed):
            wanted |= {way for way in _ways(target) if not _is_there(way, found)}
        self._logins = {way: entry for way, entry in self._logins.items() if way in wanted or (entry.task and not entry.task.done())}
        for way in sorted(wanted):
            entry = self._logins.setdefault(way, _Login(Backoff()))
            if (entry.task is None or entry.task.done()) and (entry.asked or self._monotonic() >= entry.due):
                entry.asked = False
                entry.task = asyncio.create_task(self._login(way, entry, programs, file.path), name="iscsi-login")

    def cell(self, storage: Storage, target: Target, found: Mapping[Way, int], at: float) -> Cell:
        """How an `iscsi` storage fares on this node: which sessions are there."""
        ways = _ways(target)
        missing = [way for way in ways if not _is_there(way, found)]
        faults = {way: entry.fault for way, entry in self._logins.items() if way in missing and entry.fault is not None}
        if waiting := [way for way in missing if _logs_in(storage) and way[1] not in self._allowed]:
            portals = sorted({portal for _, portal, _ in waiting})
            message = f"no login at {', '.join(portals)}: not allowed by an admin"
            faults[waiting[0]] = UnavailableError(message, code=PORTAL_NOT_ALLOWED, hint=how_to_allow(portals))
        detail = SessionsDetail(
            type=storage.type,
            sessions=len(ways) - len(missing),
            expected=len(ways),
            missing=[_title(way) for way in missing],
            errors=[ToldComplaint(fault.code, fault.message, fault.hint) for _, fault in sorted(faults.items())],
            flags=[CHAP_FILE_REFUSED] if self._file is not None and self._file.faults and _logs_in(storage) else [],
        )
        state = "healthy" if not missing else "degraded" if len(missing) < len(ways) else "missing"
        reasons = (SESSION_MISSING, *sorted({fault.code for fault in faults.values()})) if missing else ()
        return Cell(STORAGE, storage.id, state, reasons, detail.told(), {}, at)

    async def stop(self) -> None:
        """Give up what is under way."""
        tasks = [entry.task for entry in self._logins.values() if entry.task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _login(self, way: Way, entry: _Login, programs: Programs, credentials: Path) -> None:
        target, portal, interface = way
        try:
            async with self._slots:
                await login(programs, target, portal, interface, credentials, self._root)
        except UnavailableError as fault:
            if entry.fault is None or entry.fault.code != fault.code:
                log.warning("not logged in", target=target, portal=portal, interface=interface, code=fault.code, why=fault.message)
            entry.fault = fault.detached()
        else:
            entry.fault = None
            log.info("logged in", target=target, portal=portal, interface=interface)
        # Also after a success: a session that does not come up, or not to stay, is not asked for in a tight loop.
        entry.backoff = entry.backoff.failed("")
        entry.due = self._monotonic() + entry.backoff.seconds
        self._done.set()


def targets(storages: Sequence[Storage], allowed: Allowed) -> list[Target]:
    """The targets to which this node logs in by itself, each with its allowed portals."""
    named = [target for storage in storages if _logs_in(storage) and (target := target_of(storage)) is not None]
    return [target._replace(portals=tuple(portal for portal in target.portals if portal in allowed)) for target in named]


def _logs_in(storage: Storage) -> bool:
    return storage.options.get("login") == "yes"


def _ways(target: Target) -> list[Way]:
    return [(target.name, portal, interface) for portal, interface in target.ways]


def _is_there(way: Way, found: Mapping[Way, int]) -> bool:
    target, portal, interface = way
    return found.get((target.lower(), portal, interface.lower()), 0) > 0


def _title(way: Way) -> str:
    _, portal, interface = way
    return portal if interface == "default" else f"{portal} by {interface}"
