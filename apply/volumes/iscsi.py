"""Logging in to an iSCSI target with `iscsiadm`, with credentials where the host's file has some. Nothing here ever logs out."""

import asyncio
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from apply.host.iscsi_sessions import sessions
from apply.host.run_command import Output, Programs
from apply.volumes import chap_file
from apply.volumes.chap_file import Chap, ChapFile
from apply.volumes.iscsi_records import discovery_records, put, replaced_settings, session_records
from store.codes.entry import Code
from store.codes.host import PERMISSION
from store.codes.storages import ISCSID_DOWN, LOGIN_FAILED, LOGIN_REFUSED, PORTAL_UNREACHABLE
from store.errors import UnavailableError

LOGIN_SECONDS = 150.0
"""A login that nobody answers ends after open-iscsi's own patience: 8 tries of 15 s with its defaults. It is never killed half-way."""
RECORD_SECONDS = 60.0
LOCK_SECONDS = 30.0
"""How long open-iscsi itself waits for the lock of its records."""
_SESSION_EXISTS = 15
_LOGIN_FAILED = 19
_NO_RECORDS = 21
_NOT_AUTHORIZED = 24

MEANINGS: Mapping[int, tuple[Code, str]] = {
    4: (PORTAL_UNREACHABLE, "the portal cannot be reached"),
    5: (LOGIN_REFUSED, "the target refuses the login, or is not at this portal"),
    8: (PORTAL_UNREACHABLE, "the portal does not answer"),
    13: (PERMISSION, "iscsiadm may not be used by the agent's user"),
    18: (ISCSID_DOWN, "iscsid does not answer"),
    _LOGIN_FAILED: (LOGIN_REFUSED, "the target refuses the login, or is not at this portal"),
    20: (ISCSID_DOWN, "iscsid does not run"),
}
"""What iscsiadm's exit status means (iscsiadm(8)); of a host that is not let in more is told."""


async def login(programs: Programs, target: str, at: str, interface: str, credentials: Path, root: Path = Path("/")) -> None:
    """Log in to a target at one portal through one interface; one that is logged in already is fine.

    If there is no record of this way one is made, and of this way alone: asking the target for its portals would make one of each that
    it offers, and where iscsid.conf says `node.startup = automatic` the host would log in to all of them at its next boot.

    What the file `credentials` says of this target at this portal is put into the record. If it says nothing the record stays as it is:
    it may have credentials that were put there by hand, or by a file that was lost, and without them the LUNs would be gone after the
    next boot. The record of a session that is there is not touched. UnavailableError says why there is none.
    """
    node = ("iscsiadm", "--mode", "node", "--targetname", target, "--portal", at, "--interface", interface)
    title = f"{target} at {at}"

    def records() -> list[Path]:
        return session_records(root, target, at, interface)

    with _files_of(title):
        record = await programs.run(*node, seconds=RECORD_SECONDS)
        if record.status == _NO_RECORDS:
            replaced = await asyncio.to_thread(replaced_settings, root, target, at)
            output = await programs.change(*node, "--op", "new", seconds=RECORD_SECONDS)
            if output.status:
                raise _fault(output, target, at)
            if replaced:
                await _put(root, records, replaced, title)
        file = await asyncio.to_thread(chap_file.read, credentials)
        chap = file.login(target, at)
        if chap is not None and not (await asyncio.to_thread(sessions, root))[target.lower(), at, interface.lower()]:
            await _put(root, records, _values("node.session.auth", chap), title)
        output = await programs.change(*node, "--login", seconds=LOGIN_SECONDS)
        if output.status not in (0, _SESSION_EXISTS):
            why = _refusal(output.status, file, chap, by_hand="node.session.auth.authmethod = CHAP" in record.stdout)
            raise UnavailableError(f"{title}: {why}", code=LOGIN_REFUSED) if why else _fault(output, target, at)


async def prepare_discovery(programs: Programs, at: str, chap: Chap, root: Path = Path("/")) -> None:
    """Put the credentials for asking a portal for its targets where `iscsiadm --mode discoverydb` takes them from. Nobody is asked.

    A record that is made for that is kept from iscsid, which would ask by itself, and log in to all that it finds.
    """
    values, title = _values("discovery.sendtargets.auth", chap), f"discovery at {at}"
    with _files_of(title):
        if not await asyncio.to_thread(discovery_records, root, at):
            new = ("iscsiadm", "--mode", "discoverydb", "--type", "sendtargets", "--portal", at, "--op", "new")
            output = await programs.change(*new, seconds=RECORD_SECONDS)
            if output.status:
                raise _fault(output, "discovery", at)
            values |= {"discovery.sendtargets.use_discoveryd": "No"}
        await _put(root, lambda: discovery_records(root, at), values, title)


@contextmanager
def _files_of(title: str) -> Iterator[None]:
    """Tell what open-iscsi's files refuse as any other reason for no login: else nobody hears of it, and it is tried all the time."""
    try:
        yield
    except OSError as error:
        message = f"{title}: open-iscsi's records cannot be read or written: {error.strerror or 'an unknown fault'}"
        raise UnavailableError(message, code=LOGIN_FAILED, hint="may the agent write below /etc/iscsi and /var/lib/iscsi?") from None


async def _put(root: Path, find: Callable[[], list[Path]], values: Mapping[str, str], title: str) -> None:
    """Put the values into all records that `find` finds; there has to be one."""

    def put_all() -> bool:
        found = find()
        if not found:
            raise FileNotFoundError(2, "open-iscsi's record of it was not found")
        return all(put(root, record, values) for record in found)

    due = time.monotonic() + LOCK_SECONDS
    while not await asyncio.to_thread(put_all):
        if time.monotonic() > due:
            hint = "if no iscsiadm runs, remove /run/lock/iscsi/lock.write"
            raise UnavailableError(f"{title}: open-iscsi's records are locked all the time", code=LOGIN_FAILED, hint=hint)
        await asyncio.sleep(0.05)


def _values(part: str, chap: Chap) -> dict[str, str]:
    return {
        f"{part}.authmethod": "CHAP",
        f"{part}.username": chap.username,
        f"{part}.password": chap.password,
        f"{part}.username_in": chap.username_in,
        f"{part}.password_in": chap.password_in,
    }


def _refusal(status: int, file: ChapFile, chap: Chap | None, *, by_hand: bool) -> str:
    """What a login failed for if credentials may be to blame, else nothing.

    A target says the same for wrong credentials, for none, and for a host that it does not know. One that cannot show its own is refused by
    iscsid, which says the same then as for a target that is not there.
    """
    if status == _LOGIN_FAILED and chap is not None and chap.username_in:
        return f"the target is not at this portal, or does not show the username_in and password_in that {file.path} has for it"
    if status != _NOT_AUTHORIZED:
        return ""
    if chap is not None:
        return f"the target refuses the credentials that {file.path} has for it, or this host's name"
    why = f"{file.path} is not used: {file.faults[0]}" if file.faults else f"{file.path} has none for this target at this portal"
    if by_hand:
        return f"the target refuses the credentials in open-iscsi's record, or this host's name; {why}"
    return f"the target wants credentials, or does not know this host's name; {why}"


def _fault(output: Output, target: str, at: str) -> UnavailableError:
    code, what = MEANINGS.get(output.status, (LOGIN_FAILED, output.complaint))
    return UnavailableError(f"{target} at {at}: {what}", code=code)
