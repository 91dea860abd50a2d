"""The iSCSI sessions of this host, from sysfs."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from apply.options.portals import DEFAULT_INTERFACE, format_portal


class IscsiSession(NamedTuple):
    """A session that is logged in. `disks` is true if the session has at least one disk."""

    target: str
    portal: str
    interface: str
    disks: bool


def count_iscsi_sessions(root: Path = Path("/")) -> Counter[tuple[str, str, str]]:
    """Count the logged-in sessions by (target, portal, interface), with names in lower case.

    The portal is the address that was requested (`persistent_address`), even if the target redirected the login.
    """
    return Counter((session.target, session.portal, session.interface) for session in logged_in_sessions(root / "sys"))


def initiator_names(root: Path = Path("/")) -> tuple[str, ...]:
    """Return the lower-case initiator names of this host's iSCSI sessions, in any state."""
    names = (_read(session / "initiatorname").lower() for session in _listing(root / "sys" / "class" / "iscsi_session", "session"))
    return tuple(sorted({name for name in names if name}))


def logged_in_sessions(sysfs: Path = Path("/sys")) -> Iterator[IscsiSession]:
    """Yield an entry for each connection of each logged-in session, read from the sysfs mounted at `sysfs`."""
    for session in _listing(sysfs / "class" / "iscsi_session", "session"):
        if _read(session / "state") != "LOGGED_IN":
            continue
        target, interface = _read(session / "targetname").lower(), _read(session / "ifacename").lower() or DEFAULT_INTERFACE
        disks = any((session / "device").glob("target*/*:*:*:*/block/*"))
        for connection in _listing(sysfs / "class" / "iscsi_connection", f"connection{session.name.removeprefix('session')}:"):
            address, port = _read(connection / "persistent_address"), _read(connection / "persistent_port")
            try:
                yield IscsiSession(target, format_portal(address, int(port)), interface, disks)
            except ValueError:
                continue


def _listing(directory: Path, prefix: str) -> list[Path]:
    try:
        return sorted(path for path in directory.iterdir() if path.name.startswith(prefix))
    except OSError:
        return []


def _read(path: Path) -> str:
    try:
        text = path.read_text("utf-8", "replace").strip()
    except OSError:
        return ""
    return "" if re.fullmatch(r"<?(?:null|NULL)>?|\(null\)", text) else text
