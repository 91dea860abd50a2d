"""The reading of the evidence about down paths. It sends nothing to the network or to a device, and needs no privilege.

The paths of a session or a remote port share one reading of it. A device is read only if its transport does not explain the failure.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cached_property
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

from apply.cells.connections import ConnectionSettings
from apply.cells.ports import HostPort, PortFacts
from apply.health.reasons.connections import HostConnections
from apply.health.reasons.history import Attempt, ConnectionHistory, DeviceHistory
from apply.health.reasons.suspects import Examined, Suspect
from apply.health.reasons.table import DeviceEvidence, NetworkEvidence, TransportEvidence, find_reason
from apply.host.daemon_process import DaemonProcess
from apply.host.identity.path_identity import UNKNOWN_ENDPOINT, parse_path_identity
from apply.host.identity.transports import Medium, is_in_session, is_nvme, medium_of
from apply.host.kernel import disks, fc, net, nvme
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.iscsi import FIRMWARE_DRIVER, SOFTWARE_DRIVER, Connection, SessionDetail
from apply.host.kernel.nvme_records import RECONNECTING_STATES
from apply.host.network.state import NetworkState
from apply.host.path_facts import Bus
from apply.host.port_sysfs import PortSysfs
from apply.multipathd.topology import sanitize


class ExaminedHost(NamedTuple):
    """The sources of the evidence. `root` contains /sys and /proc, and `ends` returns the IDs of the two ports of a path."""

    root: Path
    ports: PortSysfs
    network: Callable[[], NetworkState]
    ends: Callable[[str], tuple[str, str]]


class Permissions(NamedTuple):
    """What the agent knows about the offline devices that may be revived, and about the connections that are lost."""

    retiring: Collection[str] = ()
    used_directly: Collection[str] | None = None
    """The devices that are in use beside their map, or None if that is unknown."""
    rechecks_wwid: Mapping[tuple[str, str], bool] = {}
    """By vendor and product."""
    known: Sequence[ConnectionSettings] = ()
    """The sessions and controllers that the host has had."""


class Examiner:
    """The histories of this host's down paths. `examine` blocks, and must not be called concurrently."""

    def __init__(self, host: ExaminedHost) -> None:
        self._host = host
        self._sysfs = host.root / "sys"
        self._iscsid = DaemonProcess("iscsid", host.root)
        self._connections: dict[object, ConnectionHistory] = {}
        self._devices: dict[object, DeviceHistory] = {}
        self.is_sampling = False
        """Whether the last reading has met evidence that needs frequent readings."""

    def examine(self, suspects: Sequence[Suspect], ports: PortFacts, permissions: Permissions, now: float) -> list[Examined | None]:
        """Read the evidence once, and return the result for each path. The history of any other path is forgotten."""
        connections = HostConnections(self._sysfs, self._host.ends, permissions.known)
        transports = _TransportReading(self._host, ports, self._iscsid, connections, self._connections, now)
        self._devices = {suspect.key: self._devices.get(suspect.key) or DeviceHistory() for suspect in suspects}
        self.is_sampling = False
        results = [self._examine(suspect, transports.of(suspect), permissions, now) for suspect in suspects]
        self._connections = transports.histories
        return results

    def forget(self) -> None:
        """Forget all histories, because no path is down."""
        self._connections, self._devices = {}, {}

    def _examine(self, suspect: Suspect, transport: TransportEvidence, permissions: Permissions, now: float) -> Examined | None:
        verdict = find_reason(transport)
        if verdict is not None or transport.is_up is False:
            self.is_sampling |= transport.uses_tcp
            self._devices[suspect.key].interrupt(now)
            return Examined(verdict) if verdict is not None and not suspect.is_up else None
        if not suspect.dev.startswith("sd") or (suspect.is_up and self._devices[suspect.key].has_failed_below(now)):
            return None
        verdict = find_reason(transport, self._read_device(suspect, permissions, now))
        if verdict is None:
            return None
        if not verdict.reason and not verdict.candidates:  # without a device, the cell stays the same while LUN after LUN recovers
            return Examined(verdict)
        address = attachment_of(self._sysfs, suspect.dev).scsi_address
        return Examined(verdict, address) if address else None

    def _read_device(self, suspect: Suspect, permissions: Permissions, now: float) -> DeviceEvidence:
        sysfs, lun = self._sysfs, suspect.map
        state = sanitize(disks.state(sysfs, suspect.dev))
        if state == "offline":
            self._devices[suspect.key].interrupt(now)
            is_protected = lun.is_doubted or lun.id in permissions.retiring
            others_are_offline = all(disks.state(sysfs, dev) == "offline" for dev in lun.failed_devices)
            return DeviceEvidence(
                state,
                may_be_revived=not is_protected and self._only_its_map_uses(suspect, permissions),
                rechecks_wwid=permissions.rechecks_wwid.get(lun.array, False),
                map_may_reload=lun.has_path and others_are_offline,
            )
        self.is_sampling |= state == "running"
        access_state = sanitize(disks.access_state(sysfs, suspect.dev))
        if not access_state and disks.port_group(self._sysfs, suspect.dev) is not None:
            access_state = "unknown"
        errors, timeouts = disks.failed_commands(sysfs, suspect.dev)
        history = self._devices[suspect.key]
        is_refused = history.is_refused(errors, timeouts, now, is_up=suspect.is_up)
        return DeviceEvidence(
            state,
            access_state=access_state,
            request_kb=disks.request_kb(sysfs, suspect.dev),
            hardware_kb=disks.hardware_request_kb(sysfs, suspect.dev),
            map_request_kb=disks.request_kb(sysfs, lun.sysfs),
            is_refused=is_refused,
            is_up=suspect.is_up,
            has_failed_below=history.has_failed_below(now),
        )

    def _only_its_map_uses(self, suspect: Suspect, permissions: Permissions) -> bool:
        if permissions.used_directly is None or suspect.dev in permissions.used_directly:
            return False
        try:
            return disks.holders(self._sysfs, suspect.dev) == (disks.MAP_PREFIX + suspect.map.id,)
        except OSError:
            return False


class _TransportReading:
    """One reading of the sessions, remote ports and controllers. `histories` has those that are down."""

    def __init__(
        self,
        host: ExaminedHost,
        ports: PortFacts,
        iscsid: DaemonProcess,
        connections: HostConnections,
        before: Mapping[object, ConnectionHistory],
        now: float,
    ) -> None:
        self._host = host
        self._sysfs = host.root / "sys"
        self._host_ports = {port.id: port for port in ports.host_ports}
        self._sources = {port.id: port.via for port in ports.array_ports}
        self._iscsid = iscsid
        self._connections = connections
        self._before = before
        self._now = now
        self._read: dict[object, TransportEvidence] = {}
        self.histories: dict[object, ConnectionHistory] = {}

    def of(self, suspect: Suspect) -> TransportEvidence:
        """Return the evidence about a path's transport."""
        # An identity names one session, unless it is incomplete or its map has it twice. Each NVMe subsystem has its own controllers.
        is_shared = all(self._host.ends(suspect.path)) and not suspect.map.has_equal_paths and not is_nvme(suspect.path)
        key = (suspect.path, bool(suspect.dev)) if is_shared else suspect.key
        if key not in self._read:
            self._read[key] = self._read_transport(suspect, key)
        return self._read[key]

    def _read_transport(self, suspect: Suspect, key: object) -> TransportEvidence:
        host_port, array_port = self._host.ends(suspect.path)
        port = self._host_ports.get(host_port or self._sources.get(array_port, ""), HostPort(host_port))
        is_nvme_over_tcp, session = parse_path_identity(suspect.path).transport == "tcp", None
        if medium_of(host_port) is Medium.FC:
            evidence = self._fibre_channel(host_port, "" if is_nvme(suspect.path) else array_port)
        else:
            evidence = self._interface(port.interface)
        if is_in_session(suspect.path) and (session := self._session(suspect.dev)) is not None:
            state = "LOGGED_IN" if session.logged_in else "FAILED"
            evidence = evidence._replace(is_up=session.logged_in, state=state, uses_tcp=True, is_iscsi=True)
        elif is_nvme_over_tcp:
            state = self._controller_state(suspect.dev)
            if (works := nvme.controller_works(state)) or state in RECONNECTING_STATES:
                evidence = evidence._replace(is_up=works, state=state, uses_tcp=True)
        if not suspect.dev and self._connections.is_absent(suspect):
            return self._without_connection(evidence, suspect.path, port, array_port)
        if evidence.is_up is not False:
            return evidence
        history = self.histories[key] = self._before.get(key) or ConnectionHistory(self._now)
        evidence = evidence._replace(lasting=history.is_lasting(self._now))
        if session is not None and session.driver != FIRMWARE_DRIVER:
            evidence = evidence._replace(iscsid_runs=history.iscsid_runs(self._iscsid_runs, self._now))
        if not evidence.uses_tcp or (session is not None and session.driver != SOFTWARE_DRIVER):
            return evidence
        may_connect = evidence.has_link is not False and (session is None or self._iscsid_runs is not False)
        network, attempt = self._network(port, array_port, session.device if session is not None else "")
        answers, connects = history.record(attempt if may_connect else None, self._now)
        return evidence._replace(network=network and network._replace(next_hop_answers=answers, connects=connects))

    def _without_connection(self, evidence: TransportEvidence, path: str, port: HostPort, array_port: str) -> TransportEvidence:
        needs_its_address = medium_of(path) is Medium.IP and parse_path_identity(path).initiator != UNKNOWN_ENDPOINT
        network = self._network(port, array_port, "")[0] if needs_its_address else None
        return evidence._replace(is_absent=True, is_iscsi=is_in_session(path), network=network)

    def _interface(self, name: str) -> TransportEvidence:
        if not name:
            return TransportEvidence()
        sysfs = self._sysfs
        name = net.down_uplink(sysfs, name) or name
        return TransportEvidence(has_link=net.has_link(sysfs, name), interface=name, is_disabled=net.is_disabled(sysfs, name))

    def _fibre_channel(self, host_port: str, array_port: str) -> TransportEvidence:
        host = self._fc_hosts.get(host_port.partition(":")[2])
        if host is None:
            return TransportEvidence()
        state = sanitize(self._remote_states.get((host.name, array_port.partition(":")[2]), ""))
        return TransportEvidence(fc.port_works(state), state, has_link=host.works)

    def _network(self, port: HostPort, array_port: str, device: str) -> tuple[NetworkEvidence | None, Attempt | None]:
        """Return the facts that need no history. They are unknown unless the port's address was once seen on an interface."""
        address, _, service = array_port.partition(":")[2].rpartition(":")
        try:
            peer, source = ip_address(address.strip("[]")), ip_address(port.id.partition(":")[2])
            if not port.interface or peer.is_link_local:
                return None, None
            if str(source) not in self._addresses:
                return NetworkEvidence(has_address=False, has_other_address=self._has_other_address(port.interface, peer)), None
            connection = Connection(str(peer), int(service), str(source), 0, device or net.vrf_of(self._sysfs, port.interface))
            route = self._network_state.route(connection)
        except (OSError, ValueError):
            return None, None
        if route is None:
            return NetworkEvidence(has_route=False), None
        if route.interface not in (port.interface, *port.nics):
            return NetworkEvidence(detour=sanitize(route.interface)), None
        answers = self._network_state.answers(route.gateway or connection.peer, route.interface)
        return NetworkEvidence(router=route.gateway), Attempt(answers, self._network_state.is_connecting(connection))

    def _has_other_address(self, interface: str, peer: IPv4Address | IPv6Address) -> bool:
        """Return whether the host may have been renumbered: its interface has an address, or the portal is a neighbour elsewhere."""
        addresses = ((ip_address(address), name.partition(":")[0]) for address, name in self._host.ports.addresses())
        interfaces = {name for address, name in addresses if address.version == peer.version and not address.is_link_local}
        if interface in interfaces:
            return True
        try:
            route = self._network_state.route(Connection(str(peer), 0, "0.0.0.0" if peer.version == 4 else "::", 0, ""))
        except OSError:
            return False
        return route is not None and not route.gateway and route.interface in interfaces

    def _session(self, dev: str) -> SessionDetail | None:
        attachment = attachment_of(self._sysfs, dev)
        return self._sessions.get(attachment.endpoint) if attachment.bus is Bus.ISCSI else None

    def _controller_state(self, dev: str) -> str:
        """Return the state of a controller, or of the controller of a namespace in a map."""
        return nvme.controller_state(self._sysfs, dev) or disks.state(self._sysfs, dev)

    @cached_property
    def _sessions(self) -> dict[str, SessionDetail]:
        return {f"session{session.number}": session for session in self._connections.sessions}

    @cached_property
    def _iscsid_runs(self) -> bool | None:
        return self._iscsid.is_running() or (False if self._iscsid.sees_all_processes() else None)

    @cached_property
    def _fc_hosts(self) -> dict[str, fc.Port]:
        return {host.wwpn: host for host in fc.host_ports(self._sysfs) if host.wwpn}

    @cached_property
    def _remote_states(self) -> dict[tuple[str, str], str]:
        """The state of each remote port, by SCSI host and WWPN. If a port that has returned has two entries, the working one counts."""
        ports = sorted(fc.remote_ports(self._sysfs), key=lambda port: port.works is True)
        return {(port.scsi_host, port.wwpn): port.state for port in ports if port.wwpn}

    @cached_property
    def _addresses(self) -> set[str]:
        return {address for address, _ in self._host.ports.addresses()}

    @cached_property
    def _network_state(self) -> NetworkState:
        return self._host.network()
