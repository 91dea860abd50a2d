"""Login to iSCSI targets with `iscsiadm`, using the host's CHAP file if it has credentials. This module never logs out."""

import asyncio
import errno
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

from apply.host.iscsi.records import discovery_records, replaced_settings, session_records, update_iscsi_record
from apply.host.kernel.iscsi import count_iscsi_sessions
from apply.host.run_command import ProgramOutput, ProgramRunner
from apply.host.sandbox import ISCSI_DIRECTORIES, RESTART_HINT, blocked_directories, describe_blocked
from apply.volumes import chap_file
from apply.volumes.chap_file import ChapCredentials, ChapFile
from store.codes.entry import Code
from store.codes.host import PERMISSION
from store.codes.storages import ISCSID_DOWN, LOGIN_FAILED, LOGIN_REFUSED, PORTAL_UNREACHABLE
from store.errors import UnavailableError
from store.threads import run_in_thread

LOGIN_SECONDS = 150.0
"""Longer than open-iscsi's own login timeout, which is 8 attempts of 15 s by default. A login is never killed half-way."""
RECORD_SECONDS = 60.0
ISCSI_LOCK_SECONDS = 30.0
"""How long to wait for the lock on open-iscsi's records. open-iscsi itself waits as long."""
_SESSION_EXISTS = 15
_LOGIN_FAILED = 19
_NO_RECORDS = 21
_NOT_AUTHORIZED = 24

ISCSIADM_ERRORS: Mapping[int, tuple[Code, str]] = {
    4: (PORTAL_UNREACHABLE, "the portal is unreachable"),
    5: (LOGIN_REFUSED, "the target rejected the login, or is not available at this portal"),
    8: (PORTAL_UNREACHABLE, "the portal does not respond"),
    13: (PERMISSION, "the agent's user is not permitted to run iscsiadm"),
    18: (ISCSID_DOWN, "iscsid does not respond"),
    _LOGIN_FAILED: (LOGIN_REFUSED, "the target rejected the login, or is not available at this portal"),
    20: (ISCSID_DOWN, "iscsid is not running"),
}
"""The code and message for each exit status of iscsiadm(8). Authorization failures get a more detailed message elsewhere."""


async def login(programs: ProgramRunner, target: str, portal: str, interface: str, credentials: Path, root: Path = Path("/")) -> None:
    """Log in to a target at one portal through one interface. An existing session counts as success.

    A missing node record is created for this portal and interface only. A discovery would create records for all of the target's
    portals. With `node.startup = automatic` in iscsid.conf, the host would then log in to all of them at its next boot.

    If the file `credentials` has an entry for this target and portal, it is written to the record. Otherwise the record is left
    unchanged. It may contain credentials that were set manually or by a lost file, and without them the LUNs would be missing after
    the next boot. The record of an existing session is never changed.

    Raises UnavailableError if the login fails.
    """
    node = ("iscsiadm", "--mode", "node", "--targetname", target, "--portal", portal, "--interface", interface)
    label = f"{target} at {portal}"

    def records() -> list[Path]:
        return session_records(root, target, portal, interface)

    async with _translate_os_errors(label, root):
        record = await programs.run(*node, seconds=RECORD_SECONDS)
        if record.status == _NO_RECORDS:
            replaced = await run_in_thread(replaced_settings, root, target, portal)
            output = await programs.run_modifying(*node, "--op", "new", seconds=RECORD_SECONDS)
            if output.status:
                raise await _iscsiadm_error(output, label, root)
            if replaced:
                await _update_records(root, records, replaced, label)
        file = await run_in_thread(chap_file.read_chap_file, credentials)
        chap = file.login(target, portal)
        if chap is not None and not (await run_in_thread(count_iscsi_sessions, root))[target.lower(), portal, interface.lower()]:
            await _update_records(root, records, _chap_settings("node.session.auth", chap), label)
        output = await programs.run_modifying(*node, "--login", seconds=LOGIN_SECONDS)
        if output.status not in (0, _SESSION_EXISTS):
            reason = _auth_failure_reason(output.status, file, chap, record_has_chap="node.session.auth.authmethod = CHAP" in record.stdout)
            raise UnavailableError(f"{label}: {reason}", code=LOGIN_REFUSED) if reason else await _iscsiadm_error(output, label, root)


async def prepare_discovery(programs: ProgramRunner, portal: str, chap: ChapCredentials, root: Path = Path("/")) -> None:
    """Write a portal's discovery credentials into the record that `iscsiadm --mode discoverydb` uses. No discovery is run.

    A new record has `use_discoveryd` disabled. Otherwise iscsid would run discoveries and log in to every target that it finds.
    """
    values, label = _chap_settings("discovery.sendtargets.auth", chap), f"discovery at {portal}"
    async with _translate_os_errors(label, root):
        if not await run_in_thread(discovery_records, root, portal):
            new = ("iscsiadm", "--mode", "discoverydb", "--type", "sendtargets", "--portal", portal, "--op", "new")
            output = await programs.run_modifying(*new, seconds=RECORD_SECONDS)
            if output.status:
                raise await _iscsiadm_error(output, label, root)
            values |= {"discovery.sendtargets.use_discoveryd": "No"}
        await _update_records(root, lambda: discovery_records(root, portal), values, label)


@asynccontextmanager
async def _translate_os_errors(label: str, root: Path) -> AsyncIterator[None]:
    """Convert an OSError on open-iscsi's files into a login failure. Otherwise it would go unreported and be retried constantly."""
    try:
        yield
    except OSError as error:
        message = f"{label}: open-iscsi's records cannot be read or written: {error.strerror or 'unknown error'}"
        if error.errno == errno.EROFS and (blocked := await run_in_thread(blocked_directories, ISCSI_DIRECTORIES, root)):
            raise _restart_error(message, blocked) from None
        raise UnavailableError(message, code=LOGIN_FAILED, hint="Check that the agent can write to /etc/iscsi and /var/lib/iscsi") from None


async def _update_records(root: Path, find: Callable[[], list[Path]], values: Mapping[str, str], label: str) -> None:
    """Write the values into all records that `find` returns. At least one record must exist."""

    def put_all() -> bool:
        records = find()
        if not records:
            raise FileNotFoundError(2, "the open-iscsi record was not found")
        return all(update_iscsi_record(root, record, values) for record in records)

    deadline = time.monotonic() + ISCSI_LOCK_SECONDS
    while not await run_in_thread(put_all):
        if time.monotonic() > deadline:
            hint = "If no iscsiadm process is running, remove /run/lock/iscsi/lock.write"
            raise UnavailableError(f"{label}: timed out waiting for the lock on open-iscsi's records", code=LOGIN_FAILED, hint=hint)
        await asyncio.sleep(0.05)


def _chap_settings(prefix: str, chap: ChapCredentials) -> dict[str, str]:
    return {
        f"{prefix}.authmethod": "CHAP",
        f"{prefix}.username": chap.username,
        f"{prefix}.password": chap.password,
        f"{prefix}.username_in": chap.username_in,
        f"{prefix}.password_in": chap.password_in,
    }


def _auth_failure_reason(status: int, file: ChapFile, chap: ChapCredentials | None, *, record_has_chap: bool) -> str:
    """Return the reason for a failed login if credentials may be the cause, and otherwise an empty string.

    A target responds identically to wrong credentials, missing credentials and an unknown initiator. If a target fails mutual CHAP,
    iscsid rejects it with the same status as for a target that does not exist.
    """
    if status == _LOGIN_FAILED and chap is not None and chap.username_in:
        return f"the target is not available at this portal, or did not authenticate with the username_in and password_in from {file.path}"
    if status != _NOT_AUTHORIZED:
        return ""
    if chap is not None:
        return f"the target rejected the credentials from {file.path}, or this host's initiator name"
    detail = (
        f"{file.path} is ignored: {file.errors[0]}" if file.errors else f"{file.path} has no credentials for this target at this portal"
    )
    if record_has_chap:
        return f"the target rejected the credentials in open-iscsi's record, or this host's initiator name ({detail})"
    return f"the target requires credentials, or does not know this host's initiator name ({detail})"


async def _iscsiadm_error(output: ProgramOutput, label: str, root: Path) -> UnavailableError:
    code, message = ISCSIADM_ERRORS.get(output.status, (LOGIN_FAILED, output.error_summary))
    if code == LOGIN_FAILED and (blocked := await run_in_thread(blocked_directories, ISCSI_DIRECTORIES, root)):
        return _restart_error(f"{label}: {message}", blocked)
    return UnavailableError(f"{label}: {message}", code=code)


def _restart_error(message: str, blocked: list[str]) -> UnavailableError:
    return UnavailableError(f"{message} ({describe_blocked(blocked)})", code=LOGIN_FAILED, hint=RESTART_HINT)
