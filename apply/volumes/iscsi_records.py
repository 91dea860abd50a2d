"""Writing values into the records of open-iscsi that nobody else may see, as passwords.

`iscsiadm --op update --name NAME --value VALUE` would show them to every user of the host, in its list of processes. Neither 2.1.8 nor
2.1.11 takes a value in another way: there is no option that reads a file or standard input, and iscsid.conf holds for all targets. So the
record's file is written as iscsiadm itself writes it (usr/idbm.c): a line `NAME = VALUE` each, for root alone, under open-iscsi's lock.

That lock is a second link to a file. One that is left behind stops iscsiadm 2.1.11 until somebody removes it, so it is held no longer than
it takes to see that the record is still the same, and to rename. The new file waits outside the records, where each file counts as one.
"""

import contextlib
import os
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path

from store import atomic_file

PLACES = ("etc/iscsi", "var/lib/iscsi")
"""Where the records are, below the root: up to Debian 12, and from Debian 13 on. An upgrade may leave both."""
LOCKS = "run/lock/iscsi"
_WAITING = "pathmesh-record"
_END = b"# END RECORD"
_one = threading.Lock()
"""The new file has one name, so that a crash leaves one at most."""


def session_records(root: Path, target: str, portal: str, interface: str) -> list[Path]:
    """The records of a target at a portal through one interface: `ADDRESS,PORT`, or `ADDRESS,PORT,GROUP/INTERFACE` after a discovery."""
    name = _file_name(portal)
    found = []
    for place in PLACES:
        directory = root / place / "nodes" / target
        alone = directory / name
        if alone.is_file() and _line("iface.iscsi_ifacename", interface) in alone.read_bytes().splitlines():
            found.append(alone)
        with contextlib.suppress(FileNotFoundError):
            found += [group / interface for group in sorted(directory.iterdir()) if group.name.startswith(f"{name},")]
    return [path for path in found if path.is_file()]


def replaced_settings(root: Path, target: str, portal: str) -> dict[str, str]:
    """What a new record of this target and portal would drop: without a group open-iscsi has room for one, whatever interface it is for.

    Of the old one all is given but its interface.
    """
    found: dict[str, str] = {}
    for place in PLACES:
        record = root / place / "nodes" / target / _file_name(portal)
        if record.is_file():
            lines = (line.partition(" = ") for line in record.read_text("utf-8", "surrogateescape").split("\n"))
            found |= {name: value for name, _, value in lines if value and not name.startswith(("#", "iface."))}
    return found


def discovery_records(root: Path, portal: str) -> list[Path]:
    """The records of what a portal is asked for its targets with."""
    found = [root / place / "send_targets" / _file_name(portal) / "st_config" for place in PLACES]
    return [path for path in found if path.is_file()]


def put(root: Path, record: Path, values: Mapping[str, str]) -> bool:
    """Put these values into a record, an empty one by leaving it out; all others stay.

    False: somebody else writes at this moment, try again. OSError if it cannot be written; then it is as it was.
    """
    before = record.read_bytes()
    after = with_values(before, values)
    if after == before:
        return True
    waiting = next(root / place for place in PLACES if record.is_relative_to(root / place)) / _WAITING
    with _one:
        try:
            atomic_file.write(waiting, after)
            with _locked(root) as ours:
                if not ours or record.read_bytes() != before:
                    return False
                waiting.replace(record)
        finally:
            waiting.unlink(missing_ok=True)
    atomic_file.sync_directory(record.parent)
    return True


def with_values(record: bytes, values: Mapping[str, str]) -> bytes:
    """The text of a record with these values; what was set to one of them before goes."""
    names = {name.encode() for name in values}
    kept = [line for line in record.splitlines() if line.partition(b"=")[0].strip() not in names]
    end = kept.index(_END) if _END in kept else len(kept)
    kept[end:end] = [_line(name, value) for name, value in values.items() if value]
    return b"\n".join(kept) + b"\n"


def _line(name: str, value: str) -> bytes:
    return f"{name} = {value}".encode("utf-8", "surrogateescape")


def _file_name(portal: str) -> str:
    address, _, port = portal.rpartition(":")
    return f"{address.strip('[]')},{port}"


@contextlib.contextmanager
def _locked(root: Path) -> Iterator[bool]:
    """Hold open-iscsi's lock; False if somebody else does."""
    directory = root / LOCKS
    directory.mkdir(mode=0o770, parents=True, exist_ok=True)
    os.close(os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600))
    held = directory / "lock.write"
    try:
        held.hardlink_to(directory / "lock")
    except FileExistsError:
        yield False
        return
    try:
        yield True
    finally:
        held.unlink()
