"""Direct updates of open-iscsi's record files, for secret values such as passwords.

`iscsiadm --op update --name NAME --value VALUE` would expose the value to every user in the process list. Versions 2.1.8 and 2.1.11
offer no alternative: no option reads a file or standard input, and iscsid.conf applies to all targets. The record is therefore
written the way iscsiadm writes it (usr/idbm.c): one `NAME = VALUE` per line, readable only by root, under open-iscsi's lock.

That lock is a hard link to a file. A stale lock blocks iscsiadm 2.1.11 until an admin removes it. The lock is therefore held only
to verify that the record is unchanged and to rename the new file. The new file is staged outside the record directories, where
every file counts as a record.
"""

import contextlib
import os
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path

from store import atomic_file

ISCSI_RECORD_DIRS = ("etc/iscsi", "var/lib/iscsi")
"""The record directories below the root: the first up to Debian 12, the second from Debian 13. An upgrade may leave both."""
ISCSI_LOCK_DIR = "run/lock/iscsi"
_STAGING_NAME = "pathmesh-record"
_END = b"# END RECORD"
_staging_lock = threading.Lock()
"""Serializes updates. The staging file has a fixed name, so that a crash leaves at most one behind."""


def session_records(root: Path, target: str, portal: str, interface: str) -> list[Path]:
    """Return the node records of a target, portal and interface: `ADDRESS,PORT`, or `ADDRESS,PORT,GROUP/INTERFACE` after a discovery."""
    name = _file_name(portal)
    records = []
    for base in ISCSI_RECORD_DIRS:
        directory = root / base / "nodes" / target
        ungrouped = directory / name
        if ungrouped.is_file() and _line("iface.iscsi_ifacename", interface) in ungrouped.read_bytes().splitlines():
            records.append(ungrouped)
        with contextlib.suppress(FileNotFoundError):
            records += [group / interface for group in sorted(directory.iterdir()) if group.name.startswith(f"{name},")]
    return [path for path in records if path.is_file()]


def replaced_settings(root: Path, target: str, portal: str) -> dict[str, str]:
    """Return the settings that a new record for this target and portal would overwrite, except those of the interface.

    Without a portal group, open-iscsi has room for only one record, regardless of the interface.
    """
    settings: dict[str, str] = {}
    for base in ISCSI_RECORD_DIRS:
        record = root / base / "nodes" / target / _file_name(portal)
        if record.is_file():
            lines = (line.partition(" = ") for line in record.read_text("utf-8", "surrogateescape").split("\n"))
            settings |= {name: value for name, _, value in lines if value and not name.startswith(("#", "iface."))}
    return settings


def discovery_records(root: Path, portal: str) -> list[Path]:
    """Return the discovery records of a portal."""
    records = [root / base / "send_targets" / _file_name(portal) / "st_config" for base in ISCSI_RECORD_DIRS]
    return [path for path in records if path.is_file()]


def update_iscsi_record(root: Path, record: Path, values: Mapping[str, str]) -> bool:
    """Set these values in a record and keep all others. An empty value removes its setting.

    Return False if another process is writing, in which case the caller retries. Raises OSError if the record cannot be written,
    which leaves it unchanged.
    """
    before = record.read_bytes()
    after = with_values(before, values)
    if after == before:
        return True
    staged = next(root / base for base in ISCSI_RECORD_DIRS if record.is_relative_to(root / base)) / _STAGING_NAME
    with _staging_lock:
        try:
            atomic_file.write(staged, after)
            with _try_lock(root) as acquired:
                if not acquired or record.read_bytes() != before:
                    return False
                staged.replace(record)
        finally:
            staged.unlink(missing_ok=True)
    atomic_file.sync_directory(record.parent)
    return True


def with_values(record: bytes, values: Mapping[str, str]) -> bytes:
    """Return the content of a record with these values replacing any previous ones."""
    names = {name.encode() for name in values}
    lines = [line for line in record.splitlines() if line.partition(b"=")[0].strip() not in names]
    end = lines.index(_END) if _END in lines else len(lines)
    lines[end:end] = [_line(name, value) for name, value in values.items() if value]
    return b"\n".join(lines) + b"\n"


def _line(name: str, value: str) -> bytes:
    return f"{name} = {value}".encode("utf-8", "surrogateescape")


def _file_name(portal: str) -> str:
    address, _, port = portal.rpartition(":")
    return f"{address.strip('[]')},{port}"


@contextlib.contextmanager
def _try_lock(root: Path) -> Iterator[bool]:
    """Try to take open-iscsi's lock, and yield whether that succeeded."""
    directory = root / ISCSI_LOCK_DIR
    directory.mkdir(mode=0o770, parents=True, exist_ok=True)
    os.close(os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600))
    lock_link = directory / "lock.write"
    try:
        lock_link.hardlink_to(directory / "lock")
    except FileExistsError:
        yield False
        return
    try:
        yield True
    finally:
        lock_link.unlink()
