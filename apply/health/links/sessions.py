"""The iSCSI sessions of a host, each with its route and its TCP figures."""

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import net
from apply.host.kernel.iscsi import SOFTWARE_DRIVER, Connection, session_details
from apply.host.network.routes import Routes
from apply.host.network.tcp_info import TcpInfo


class RoutedSession(NamedTuple):
    """One session. Only software iSCSI uses the kernel's routes and TCP, so the sessions of other drivers lack these facts."""

    number: int
    portal: str
    connection: Connection | None
    is_software: bool = True
    interface: str = ""
    mtu: int = 0
    tcp: TcpInfo | None = None


def routed_sessions(sysfs: Path, routes: Routes, tcp_info: Callable[[Connection], TcpInfo | None]) -> list[RoutedSession]:
    """Return all sessions. Call this in a worker thread."""
    sessions = []
    for detail in session_details(sysfs, with_disks=False):
        connection = detail.connection if detail.logged_in else None
        session = RoutedSession(detail.number, detail.portal, connection, detail.driver == SOFTWARE_DRIVER)
        if connection is not None and session.is_software:
            interface = routes(connection)
            session = session._replace(interface=interface, mtu=net.mtu(sysfs, interface), tcp=tcp_info(connection))
        sessions.append(session)
    return sessions
