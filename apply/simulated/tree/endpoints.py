"""The entries of the simulated host's Fibre Channel remote ports and iSCSI sessions.

    phase of the paths    remote port    session
    blocked               Blocked        FAILED
    failed                Blocked        FREE
    removed               Not Present    none
    any other             Online         LOGGED_IN

The directory `run/network` stands in for the kernel's routes, neighbours and sockets of the sessions that are down.
"""

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from apply.simulated.attachment import Bus, bus_of
from apply.simulated.lun_file import TRANSPORT_FAULTS, HostPortSpec, PathSpec, Phase, if_defined
from apply.simulated.tree.places import HostPlaces, endpoint_place, host_place
from apply.simulated.tree.writer import Entries, class_device

_PORT_STATES = {Phase.BLOCKED: "Blocked", Phase.FAILED: "Blocked", Phase.REMOVED: "Not Present"}
_SESSION_STATES = {Phase.BLOCKED: "FAILED", Phase.FAILED: "FREE"}
_NO_NAME = "0x" + "f" * 16


def endpoint_entries(ports: Sequence[HostPortSpec], paths: Iterable[PathSpec], places: HostPlaces) -> Entries:
    """Return the entries for all paths of the file, whether or not they have a device."""
    by_endpoint: dict[tuple[int, ...], list[PathSpec]] = {}
    for path in paths:
        if (bus := bus_of(path)) in (Bus.FC, Bus.ISCSI):
            by_endpoint.setdefault(path.hcil[: 3 if bus is Bus.FC else 1], []).append(path)
    without_link = {port.wwpn or port.address for port in ports if port.link == "down"}
    entries: Entries = {}
    session_faults = []
    for members in by_endpoint.values():
        first = members[0]
        phase = _phase(members, has_link=without_link.isdisjoint((first.host_wwpn, first.host_adapter)))
        if bus_of(first) is Bus.FC:
            entries |= _remote_port(first, phase, places)
        elif phase is not Phase.REMOVED:
            entries |= _session(first, phase, places)
            fault = next((path.fault for path in members if path.fault in TRANSPORT_FAULTS), "") if phase.is_down else ""
            session_faults.append(fault)
            if phase.is_down and first.portal:
                entries.update(_network_entries(first, fault, ports))
    if session_faults:
        entries |= {"proc/self/ns/pid": Path("pid:[4026531836]"), "proc/1/stat": _stat(1, "systemd")}
        if "no-iscsid" not in session_faults:
            entries["proc/2/stat"] = _stat(2, "iscsid")
    return entries


def _phase(paths: Sequence[PathSpec], *, has_link: bool) -> Phase:
    """Return the phase of the remote port or session with these paths."""
    phases = {path.phase for path in paths}
    if phases == {Phase.REMOVED}:
        return Phase.REMOVED
    for phase in (Phase.FAILED, Phase.BLOCKED):
        if phase in phases:
            return phase
    # Without a phase, a failed path may have any cause. The endpoint is down only if the file says so, and no working path contradicts it.
    if any(path.state.usable for path in paths):
        return Phase.MAPPED
    return Phase.FAILED if not has_link or any(path.fault in TRANSPORT_FAULTS for path in paths) else Phase.MAPPED


def _remote_port(path: PathSpec, phase: Phase, places: HostPlaces) -> Entries:
    place, is_present = endpoint_place(path, places), phase is not Phase.REMOVED
    values = {
        "port_name": if_defined(path.target_wwpn),
        "node_name": if_defined(path.target_wwnn) if is_present else _NO_NAME,
        "port_state": _PORT_STATES.get(phase, "Online"),
        "roles": "FCP Target" if is_present else "unknown",
        "scsi_target_id": path.hcil[2],
        "fast_io_fail_tmo": 5,
        "dev_loss_tmo": 60,
    }
    return class_device(place, "fc_remote_ports", place.rpartition("/")[2], values)


def _session(path: PathSpec, phase: Phase, places: HostPlaces) -> Entries:
    host, place = host_place(path, places), endpoint_place(path, places)
    host_name, name = host.rpartition("/")[2], place.rpartition("/")[2]
    # The kernel reads the addresses of a connection from its socket, which a session that is down does not have.
    source = None if phase.is_down else if_defined(path.host_adapter)
    entries = class_device(host, "scsi_host", host_name, {"proc_name": "iscsi_tcp"})
    entries |= class_device(host, "iscsi_host", host_name, {"ipaddress": source})
    values = {"targetname": path.target_wwnn, "tpgt": 1, "state": _SESSION_STATES.get(phase, "LOGGED_IN")}
    entries |= class_device(place, "iscsi_session", name, values)
    if path.portal:
        address, _, port = path.portal.partition(":")
        connection = f"{name.replace('session', 'connection')}:0"
        values = {"persistent_address": address, "persistent_port": port, "state": "failed" if phase.is_down else "up"}
        if not phase.is_down:
            values |= {"address": address, "port": port}
        entries |= class_device(f"{place}/{connection}", "iscsi_connection", connection, values)
    return entries


def _network_entries(path: PathSpec, fault: str, ports: Sequence[HostPortSpec]) -> Iterator[tuple[str, str]]:
    source, portal = path.host_adapter, path.portal.partition(":")[0]
    for interface in (port.interface for port in ports if port.address == source and fault):
        yield f"run/network/routes/{source}/{portal}", "" if fault == "no-route" else interface
        yield f"run/network/neighbours/{interface}/{portal}", "FAILED" if fault == "unreachable" else "REACHABLE"
        if fault == "dropped":
            yield f"run/network/syn-sent/{source}/{portal}", ""


def _stat(pid: int, name: str) -> str:
    return f"{pid} ({name}) S{' 0' * 19}\n"
