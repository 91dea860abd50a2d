"""The differences between an iSCSI session and its record that matter at the next login.

Nothing is compared that multipathd or the target sets, such as `replacement_timeout`. No secret is read.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from apply.cells.audit.boot import UNLIMITED, RecordFault
from apply.cells.audit.failover import MAX_STALL_SECONDS, total
from apply.host.kernel import net
from apply.host.kernel.iscsi import SOFTWARE_DRIVER, LoginValues, SessionDetail, login_values
from apply.volumes.boot import record_values as names

_ALGORITHM = re.compile(r"\b(?:MD5|SHA1|SHA256|SHA3-256)\b")


def record_faults(sysfs: Path, session: SessionDetail, record: names.Values, count: int) -> Iterator[RecordFault]:
    """Yield the faults of a record that has `count` sessions, given its values and those of its interface record. This call blocks."""
    running, values = login_values(sysfs, session.number), {**names.USUAL_VALUES, **record}
    if not has_credentials(values, running):
        yield RecordFault.CHAP
    if values[names.SCAN] == "manual":
        yield RecordFault.SCAN
    if _has_slower_pings(values, running):
        yield RecordFault.PINGS
    if _number(values[names.SESSION_COUNT]) < count:
        yield RecordFault.SESSION_COUNT
    if not _number(values[names.LOGIN_TIMEOUT]):
        yield RecordFault.LOGIN_TIMEOUT
    if any(values[name] == "CRC32C" and not is_on for name, is_on in zip(names.DIGESTS, running.digests, strict=True)):
        yield RecordFault.DIGEST
    if session.initiator and values.get(names.INITIATOR, session.initiator).lower() != session.initiator.lower():
        yield RecordFault.INITIATOR
    if session.driver == SOFTWARE_DRIVER and (values[names.TRANSPORT] != "tcp" or not _binds_alike(sysfs, values, session)):
        yield RecordFault.INTERFACE


def has_credentials(values: Mapping[str, str], running: LoginValues) -> bool:
    """Return whether the settings have CHAP under the user names of the session, if the session has any.

    open-iscsi uses CHAP whenever a record has a password, whatever its `authmethod` is.
    """
    if not running.user:
        return True
    if not _ALGORITHM.search(values.get(names.ALGORITHMS, "MD5")):
        return False
    for suffix, user in (("", running.user), ("_in", running.target_user)):
        if values.get(names.USER + suffix, "") != user or (user and names.PASSWORD + suffix not in values):
            return False
    return True


def _has_slower_pings(values: Mapping[str, str], running: LoginValues) -> bool:
    """Return whether the record's pings break the rule for stalls. If the session's are as slow, `slow-failover` reports them."""
    interval, timeout = (_number(values[name]) for name in names.PINGS)
    if running.ping_seconds == UNLIMITED:
        return False
    if not interval:
        return True
    stall = total(interval, timeout, running.recovery_seconds)
    return interval + timeout > running.ping_seconds and (stall == UNLIMITED or stall > MAX_STALL_SECONDS)


def _binds_alike(sysfs: Path, values: Mapping[str, str], session: SessionDetail) -> bool:
    """Return whether the next login is bound to the same network interface. `Login.NO_DEVICE` covers a name that does not exist."""
    mac, name = values.get(names.HARDWARE_ADDRESS, "default").lower(), values.get(names.DEVICE, "default")
    if mac != "default":
        return bool(session.device) and net.with_address(sysfs, mac) == session.device
    return session.device == ("" if name == "default" else name)


def _number(text: str) -> int:
    """Return a value as strtoul(3) reads it."""
    match = re.match(r"[0-9]{1,9}", text)
    return int(match[0]) if match else 0
