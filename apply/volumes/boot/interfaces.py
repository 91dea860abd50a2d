"""The physical network interfaces through which the iSCSI sessions of each LUN leave the host."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import NamedTuple

from apply.cells.audit.boot import Uplink
from apply.host.kernel import net
from apply.host.kernel.iscsi import SOFTWARE_DRIVER, SessionDetail
from apply.host.port_sysfs import PortSysfs
from apply.multipathd.topology import sanitize


class _Exit(NamedTuple):
    """The physical interfaces of one session, or the reason why they are unknown."""

    working: frozenset[str] = frozenset()
    down: frozenset[str] = frozenset()
    unknown: str = ""


class SessionInterfaces:
    """The routes of a host's sessions at one moment. `platform` attaches its volumes, if any does. The constructor blocks."""

    def __init__(self, sessions: Sequence[SessionDetail], ports: PortSysfs, platform: str) -> None:
        self._platform = platform
        self._by_disk: dict[str, _Exit] = {}
        self._targets: dict[str, str] = {}
        self._nics_by_target: dict[str, set[str]] = defaultdict(set)
        for session in sessions:
            route = _exit_of(session, ports)
            self._by_disk |= dict.fromkeys(session.disks, route)
            self._targets |= dict.fromkeys(session.disks, session.target)
            if session.logged_in:
                self._nics_by_target[session.target] |= route.working

    def are_iscsi(self, disks: Collection[str]) -> bool:
        """Return whether there are paths, and all of them belong to iSCSI sessions."""
        return bool(disks) and all(disk in self._by_disk for disk in disks)

    def single_uplink(self, disks: Collection[str]) -> Uplink | None:
        """Return the interface on which all these paths depend or may depend. Return None if there are several, or without iSCSI."""
        if not self.are_iscsi(disks):
            return None
        if self._platform and len(disks) == 1:
            return Uplink(unknown=f"the LUN has one path, and {self._platform} may be attaching or detaching it")
        exits = {self._by_disk[disk] for disk in disks}
        working = {nic for route in exits for nic in route.working}
        if len(working) > 1:
            return None
        if unknown := max(route.unknown for route in exits):
            return Uplink(unknown=sanitize(unknown))
        down = {sanitize(nic) for route in exits for nic in route.down}
        unused = {sanitize(nic) for disk in disks for nic in self._nics_by_target[self._targets[disk]] - working}
        return Uplink(sanitize(working.pop()), tuple(sorted(down)), unused=tuple(sorted(unused)))


def _exit_of(session: SessionDetail, ports: PortSysfs) -> _Exit:
    if session.driver != SOFTWARE_DRIVER:
        return _Exit(unknown=f"the sessions of the driver {session.driver} do not use the kernel's TCP")
    name = ports.routes(session.connection) if session.connection is not None else ""
    if not name:
        return _Exit(unknown="a session is not connected, or has no route")
    nics = frozenset(net.read_interface(ports.root, name).nics)
    if not nics:
        return _Exit(unknown=f"the kernel shows no physical interface below {name}")
    # Without any link, the path has failed. The status reports that, and it is no weakness of the setup.
    working = {nic for nic in nics if net.has_link(ports.root, nic) is not False} or nics
    return _Exit(frozenset(net.read_interface(ports.root, nic).carrier or nic for nic in working), nics - working)
