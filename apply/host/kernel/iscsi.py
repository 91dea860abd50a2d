"""The iSCSI sessions of this host, from sysfs.

A session's directory also contains its CHAP secrets, so attributes are only read by name.
"""

import re
from collections import Counter
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

from apply.host.path_facts import IscsiSession
from apply.options.portals import DEFAULT_INTERFACE, format_portal

SOFTWARE_DRIVER = "iscsi_tcp"
FIRMWARE_DRIVER = "qla4xxx"
"""The driver of adapters that store their targets and log in without iscsid."""


class Connection(NamedTuple):
    """The established connection of a session, with canonical addresses."""

    peer: str
    """The address that the socket is connected to. It differs from the portal after a login redirect."""
    peer_port: int
    source: str
    local_port: int
    """0 if the driver does not report it."""
    device: str
    """The network interface that the socket is bound to. Empty if the route alone decides."""


class SessionDetail(NamedTuple):
    """A session in any state. Names are spelled as iscsiadm expects them."""

    number: int
    target: str
    portal: str
    """The `address:port` that was requested. The address may be a host name."""
    interface: str
    """The name of open-iscsi's interface record."""
    initiator: str
    logged_in: bool
    driver: str
    """Only the `SOFTWARE_DRIVER` has a TCP socket in the kernel."""
    connection: Connection | None
    disks: tuple[str, ...]
    """The block devices, such as `sdb`."""
    portal_group: str = ""
    device: str = ""
    """Like `Connection.device`, but also known without a connection."""


def session_details(sysfs: Path = Path("/sys"), *, with_disks: bool = True) -> list[SessionDetail]:
    """Return all sessions. Listing the disks costs one system call or more for each path, so do not do that in every poll."""
    details = []
    for session, connection in _connections(sysfs):
        host = (session / "device").resolve().parent.name
        device = _bound_device(sysfs, sysfs / "class" / "iscsi_host" / host)
        details.append(
            SessionDetail(
                number=int(session.name.removeprefix("session")),
                target=_read(session / "targetname"),
                portal=portal_text(_read(connection / "persistent_address"), _read(connection / "persistent_port")),
                interface=_read(session / "ifacename") or DEFAULT_INTERFACE,
                initiator=_read(session / "initiatorname"),
                logged_in=_read(session / "state") == "LOGGED_IN",
                driver=_read(sysfs / "class" / "scsi_host" / host / "proc_name"),
                connection=_established(connection, sysfs / "class" / "iscsi_host" / host, device),
                disks=tuple(sorted(disk.name for disk in _disks(session))) if with_disks else (),
                portal_group=_read(session / "tpgt"),
                device=device,
            )
        )
    return details


def portal_text(address: str, port: str) -> str:
    """Return `address:port`, in canonical form unless the address is a host name."""
    try:
        return format_portal(address, int(port))
    except ValueError:
        return f"{address}:{port}"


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
    for session, connection in _connections(sysfs):
        if _read(session / "state") != "LOGGED_IN":
            continue
        target, interface = _read(session / "targetname").lower(), _read(session / "ifacename").lower() or DEFAULT_INTERFACE
        address, port = _read(connection / "persistent_address"), _read(connection / "persistent_port")
        try:
            yield IscsiSession(target, format_portal(address, int(port)), interface, any(_disks(session)))
        except ValueError:
            continue


def _connections(sysfs: Path) -> Iterator[tuple[Path, Path]]:
    """Yield the directories of each session and its connection."""
    for connection in _listing(sysfs / "class" / "iscsi_connection", "connection"):
        number = connection.name.removeprefix("connection").partition(":")[0]
        yield sysfs / "class" / "iscsi_session" / f"session{number}", connection


def _disks(session: Path) -> Iterator[Path]:
    return (session / "device").glob("target*/*:*:*:*/block/*")


def _established(connection: Path, host: Path, device: str) -> Connection | None:
    try:
        peer, source = ip_address(_read(connection / "address")), ip_address(_read(host / "ipaddress"))
        peer_port, local_port = int(_read(connection / "port")), int(_read(connection / "local_port") or 0)
    except ValueError:
        return None  # these attributes are unreadable without a socket
    return Connection(str(peer), peer_port, str(source), local_port, device)


def _bound_device(sysfs: Path, host: Path) -> str:
    """Return the interface that open-iscsi binds to: the first with the configured MAC address, or else the named one (usr/io.c)."""
    mac = _read(host / "hwaddress").lower()
    if ":" in mac:
        matches = [device for device in _listing(sysfs / "class" / "net", "") if _read(device / "address") == mac]
        if matches:
            return min(matches, key=lambda device: int(_read(device / "ifindex") or 0)).name
    name = _read(host / "netdev")
    return "" if name == "default" else name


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
