"""The iSCSI sessions of this host, from sysfs.

A session's directory also contains its CHAP secrets, so attributes are only read by name.
"""

from collections import Counter
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.boot import UNLIMITED
from apply.cells.audit.failover import ISCSI, PathTimeouts, longest, total
from apply.host.kernel import net, scsi_hosts
from apply.host.kernel.files import device_location, list_names, read_attribute, read_number, read_timeout
from apply.host.path_facts import Attachment, IscsiPortal, IscsiSession
from apply.options.portals import DEFAULT_INTERFACE, format_portal

SOFTWARE_DRIVER = "iscsi_tcp"
FIRMWARE_DRIVER = "qla4xxx"
"""The driver of adapters that store their targets and log in without iscsid."""
_WORKS = {"LOGGED_IN": True, "FAILED": False, "FREE": False}
"""A session is `FAILED` from the loss of its connection until `recovery_tmo`, and then `FREE`."""
_UNSET = frozenset({"(null)", "<NULL>", "NULL", "<null>", "null"})
"""How the kernel prints a text attribute that has not been set."""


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


class LoginValues(NamedTuple):
    """The values that a session has from its record. They contain no secret, but the user names must not be published."""

    user: str
    target_user: str
    """The user names of CHAP and of mutual CHAP."""
    ping_seconds: int
    """How long the pings take to detect a silent target. It is `UNLIMITED` if they are off."""
    recovery_seconds: int
    digests: tuple[bool, bool]
    """Whether the headers and the data have a digest."""


def login_values(sysfs: Path, session_number: int) -> LoginValues:
    """Return the values of a session. Only root can read the user names."""
    session, connection = f"session{session_number}", f"{sysfs}/class/iscsi_connection/connection{session_number}:0"
    idle, answer, header, data = (read_number(f"{connection}/{name}") for name in ("recv_tmo", "ping_tmo", "header_digest", "data_digest"))
    recovery = read_number(f"{sysfs}/class/iscsi_session/{session}/recovery_tmo") or 0
    users = (_of_session(sysfs, session, "username"), _of_session(sysfs, session, "username_in"))
    return LoginValues(*users, UNLIMITED if idle == 0 else (idle or 0) + (answer or 0), max(recovery, UNLIMITED), (header != 0, data != 0))


def session_works(state: str) -> bool | None:
    """Return whether a session in this state carries I/O, or None if the state is unknown."""
    return _WORKS.get(state)


def session_state(sysfs: Path, session: str) -> str:
    """Return the state of a session, such as `session2`. This reads one file."""
    return _of_session(sysfs, session, "state")


def session_dated(sysfs: Path, session: str) -> float | None:
    """Return the Unix time of a session's directory, or None. sysfs dates a directory when it is first looked up."""
    try:
        return (sysfs / "class/iscsi_session" / session).stat().st_mtime
    except OSError:
        return None


def session_names(sysfs: Path) -> list[str]:
    """Return the names of all sessions."""
    return list_names(f"{sysfs}/class/iscsi_session", "session")


def target_name(sysfs: Path, session: str) -> str:
    """Return the name of a session's target."""
    return _of_session(sysfs, session, "targetname")


def portal_group(sysfs: Path, session: str) -> str:
    """Return the portal group tag of a session's target."""
    return _of_session(sysfs, session, "tpgt")


def interface_name(sysfs: Path, session: str) -> str:
    """Return the name of the interface record of open-iscsi that a session uses."""
    return _of_session(sysfs, session, "ifacename") or DEFAULT_INTERFACE


def host_address(sysfs: Path, host: str) -> str:
    """Return the local address of an iSCSI host. Software iSCSI has none while it is not connected."""
    return _text(f"{sysfs}/class/iscsi_host/{host}/ipaddress")


def host_addresses(sysfs: Path) -> set[str]:
    """Return the local addresses of all iSCSI hosts that have one."""
    return {host_address(sysfs, host) for host in list_names(f"{sysfs}/class/iscsi_host")} - {""}


def scsi_host_of(sysfs: Path, session: str) -> str:
    """Return the SCSI host of a session. An adapter with iSCSI offload has one for all its sessions."""
    return Path(device_location(sysfs, _device(sysfs, session))).parent.name


def target_id(sysfs: Path, session: str) -> int | None:
    """Return the target number of a session on its SCSI host."""
    number = _of_session(sysfs, session, "target_id")
    return int(number) if number.isdecimal() else None


def boot_portals(sysfs: Path) -> Iterator[tuple[str, str]]:
    """Yield each target of the boot firmware with its portal, which is empty if the firmware does not show it."""
    for file in sysfs.glob("firmware/i*/target*/target-name"):
        address, port = (read_attribute(file.with_name(name)) for name in ("ip-addr", "port"))
        yield read_attribute(file), portal_text(address, port) if address.strip("0.:") else ""


def timeouts(sysfs: Path, attachment: Attachment, command: int) -> PathTimeouts:
    """Return the timeouts of a session's paths, whose commands time out after `command` seconds (libiscsi.c). Raises ValueError."""
    session = f"{sysfs}/class/iscsi_session/{attachment.endpoint}"
    connection = f"{sysfs}/class/iscsi_connection/{attachment.endpoint.replace('session', 'connection')}:0"
    recovery = read_timeout(f"{session}/recovery_tmo")
    if scsi_hosts.driver_of(sysfs, attachment.scsi_host) == FIRMWARE_DRIVER:
        # The firmware sends its own pings, at an interval that the host cannot see.
        return PathTimeouts(ISCSI, recovery, recovery, recovery, "recovery_tmo")
    idle, answer = int(read_attribute(f"{connection}/recv_tmo")), int(read_attribute(f"{connection}/ping_tmo"))
    if not idle:
        silent = total(command, int(read_attribute(f"{session}/abort_tmo")), recovery)
        return PathTimeouts(ISCSI, recovery, silent, recovery, "recovery_tmo", pings_off=True)
    setting = "recovery_tmo" if longest(recovery, idle + answer) == recovery else "ping_tmo"
    return PathTimeouts(ISCSI, total(idle, answer, recovery), hold=recovery, setting=setting)


def session_portal(sysfs: Path, session: str) -> IscsiPortal | None:
    """Return the portal that was requested, even if the target redirected the login. Return None if the session has no connection."""
    for _, connection in _connections(sysfs, f"{session.removeprefix('session')}:"):
        address, port = _requested_portal(connection)
        if address and port.isdecimal():
            group = portal_group(sysfs, session)
            return IscsiPortal(address, int(port), int(group) if group.isdecimal() else 0)
    return None


def session_details(sysfs: Path = Path("/sys"), *, with_disks: bool = True) -> list[SessionDetail]:
    """Return all sessions. Listing the disks costs one system call or more for each path, so do not do that in every poll."""
    details = []
    for session, connection in _connections(sysfs):
        host = scsi_host_of(sysfs, session)
        device = _bound_device(sysfs, host)
        details.append(
            SessionDetail(
                number=int(session.removeprefix("session")),
                target=target_name(sysfs, session),
                portal=portal_text(*_requested_portal(connection)),
                interface=interface_name(sysfs, session),
                initiator=_of_session(sysfs, session, "initiatorname"),
                logged_in=session_works(session_state(sysfs, session)) is True,
                driver=scsi_hosts.driver_of(sysfs, host),
                connection=_established(connection, host_address(sysfs, host), device),
                disks=tuple(sorted(disk.name for disk in _disks(sysfs, session))) if with_disks else (),
                portal_group=portal_group(sysfs, session),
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
    sysfs = root / "sys"
    return tuple(sorted({_of_session(sysfs, session, "initiatorname").lower() for session in session_names(sysfs)} - {""}))


def logged_in_sessions(sysfs: Path = Path("/sys")) -> Iterator[IscsiSession]:
    """Yield an entry for each connection of each logged-in session, read from the sysfs mounted at `sysfs`."""
    return (session for session in all_sessions(sysfs) if session.logged_in)


def all_sessions(sysfs: Path) -> Iterator[IscsiSession]:
    """Yield an entry for each connection of each session. One without a valid portal is being created or removed, and is left out."""
    for session, connection in _connections(sysfs):
        address, port = _requested_portal(connection)
        try:
            portal = format_portal(address, int(port))
        except ValueError:
            continue
        yield IscsiSession(
            target=target_name(sysfs, session).lower(),
            portal=portal,
            interface=interface_name(sysfs, session).lower(),
            disks=any(_disks(sysfs, session)),
            logged_in=session_works(session_state(sysfs, session)) is True,
        )


def _connections(sysfs: Path, prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the session's name and the directory of each connection whose number starts with `prefix`."""
    directory = f"{sysfs}/class/iscsi_connection"
    for name in list_names(directory, f"connection{prefix}"):
        yield name.partition(":")[0].replace("connection", "session"), f"{directory}/{name}"


def _requested_portal(connection: str) -> tuple[str, str]:
    return _text(f"{connection}/persistent_address"), _text(f"{connection}/persistent_port")


def _device(sysfs: Path, session: str) -> Path:
    return sysfs / f"class/iscsi_session/{session}/device"


def _disks(sysfs: Path, session: str) -> Iterator[Path]:
    return _device(sysfs, session).glob("target*/*:*:*:*/block/*")


def _established(connection: str, source: str, device: str) -> Connection | None:
    try:
        peer, peer_port = ip_address(_text(f"{connection}/address")), int(_text(f"{connection}/port"))
        return Connection(str(peer), peer_port, str(ip_address(source)), read_number(f"{connection}/local_port") or 0, device)
    except ValueError:
        return None  # these attributes are unreadable without a socket


def _bound_device(sysfs: Path, host: str) -> str:
    """Return the interface that open-iscsi binds to: the first with the configured MAC address, or else the named one (usr/io.c)."""
    mac = _text(f"{sysfs}/class/iscsi_host/{host}/hwaddress").lower()
    if ":" in mac and (name := net.with_address(sysfs, mac)):
        return name
    name = _text(f"{sysfs}/class/iscsi_host/{host}/netdev")
    return "" if name == "default" else name


def _of_session(sysfs: Path, session: str, attribute: str) -> str:
    return _text(f"{sysfs}/class/iscsi_session/{session}/{attribute}")


def _text(path: str) -> str:
    text = read_attribute(path)
    return "" if text in _UNSET else text
