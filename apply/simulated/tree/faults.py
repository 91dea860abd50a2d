"""The parts of /sys and /proc, and the state of the network, that show why paths of the simulated host are down.

The tree is the directory `<socket>.faults`. It has only the paths that have a `fault`, are offline, or lead to an unmapped LUN, and it
is created with the first of them. The directory `network` stands in for the kernel's routes, neighbours and sockets.
"""

import logging
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from apply.simulated.lun_file import UNDEFINED, HostPortSpec, LunSpec, PathCondition, PathSpec
from apply.simulated.maps import SimulatedMap
from apply.simulated.tree.writer import Entries, TreeWriter

_OF_THE_DEVICE = ("offline", "unavailable", "lun-refused", "small-requests")
_UPDATE_SECONDS = 1.0
_REQUEST_KB, _SMALL_REQUEST_KB = 1280, 64

log = logging.getLogger(__name__)


class FaultTree:
    """The tree on disk."""

    def __init__(self, root: Path) -> None:
        self._writer = TreeWriter(root)
        self._enabled = self._writer.exists()
        self._luns: Sequence[LunSpec] | None = None
        self._is_counting = False
        self._updated_at = 0.0

    def update(self, ports: Sequence[HostPortSpec], luns: Sequence[LunSpec], maps: Mapping[str, SimulatedMap], now: float) -> None:
        """Make the tree show the faults of these LUNs' paths. A failure is logged."""
        if luns is self._luns and not (self._is_counting and now - self._updated_at >= _UPDATE_SECONDS):
            return
        faulty = [(lun, path, fault) for lun in luns for path in lun.paths if (fault := _fault_of(lun, path))]
        self._luns, self._updated_at = luns, now
        self._is_counting = any(fault in _OF_THE_DEVICE for _, _, fault in faulty)  # also, a device's map may appear later
        self._enabled = self._enabled or bool(faulty)
        if not self._enabled:
            return
        entries: Entries = {"proc/self/ns/pid": Path("pid:[4026531836]"), "proc/1/stat": _stat(1, "systemd")}
        if all(fault != "no-iscsid" for _, _, fault in faulty):
            entries["proc/2/stat"] = _stat(2, "iscsid")
        transports: dict[tuple[str, str, str], str] = {}
        for lun, path, fault in faulty:
            entries |= _transport_entries(path, fault, ports, transports)
            # An iSCSI session is found through one of its devices, but a remote port by its name.
            if fault in _OF_THE_DEVICE or path.portal:
                entries |= _device_entries(path, fault, transports[_ends(path)], maps.get(lun.wwid), now)
        try:
            self._writer.write(entries)
        except OSError as error:
            log.error("cannot write the faults of paths to %s: %s", self._writer.root, error.strerror)


def _fault_of(lun: LunSpec, path: PathSpec) -> str:
    if path.state is PathCondition.OFFLINE:
        return "offline"
    if path.state.usable:
        return path.fault if path.fault == "small-requests" else ""
    return path.fault or ("lun-refused" if lun.array.unmapped else "")


def _ends(path: PathSpec) -> tuple[str, str, str]:
    return (path.host_adapter, path.portal, path.target_wwnn) if path.portal else (path.host_wwpn, path.target_wwpn, "")


def _transport_entries(path: PathSpec, fault: str, ports: Sequence[HostPortSpec], known: dict[tuple[str, str, str], str]) -> Entries:
    """Return the entries of a path's session or remote port, unless it is `known`. Add its place in the device tree to `known`."""
    if _ends(path) in known:
        return {}
    number, is_up = len(known), fault in _OF_THE_DEVICE
    if path.portal:
        known[_ends(path)] = place = f"devices/platform/host{number}/session{number}"
        session = f"sys/class/iscsi_session/session{number}"
        return {
            f"sys/{place}/uevent": "",
            f"{session}/device": Path("../../..", place),
            f"{session}/state": "LOGGED_IN\n" if is_up else "FREE\n",
            f"sys/class/iscsi_connection/connection{number}:0/persistent_address": path.portal.partition(":")[0],
            f"sys/class/scsi_host/host{number}/proc_name": "iscsi_tcp\n",
            **dict(_network_entries(path, fault, ports)),
        }
    known[_ends(path)] = f"devices/platform/host{number}"
    host = next((index for index, port in enumerate(ports) if path.host_wwpn != UNDEFINED and port.wwpn == path.host_wwpn), None)
    if host is None:
        return {}
    port = f"sys/class/fc_remote_ports/rport-{host}:0-{number}"
    return {f"{port}/port_name": f"{path.target_wwpn}\n", f"{port}/port_state": "Online\n" if is_up else "Blocked\n"}


def _network_entries(path: PathSpec, fault: str, ports: Sequence[HostPortSpec]) -> Iterator[tuple[str, str]]:
    source, portal = path.host_adapter, path.portal.partition(":")[0]
    for interface in (port.interface for port in ports if port.address == source):
        yield f"network/routes/{source}/{portal}", "" if fault == "no-route" else interface
        yield f"network/neighbours/{interface}/{portal}", "FAILED" if fault == "unreachable" else "REACHABLE"
        if fault == "dropped":
            yield f"network/syn-sent/{source}/{portal}", ""


def _device_entries(path: PathSpec, fault: str, parent: str, mpath: SimulatedMap | None, now: float) -> Entries:
    device, block = f"{parent}/{':'.join(map(str, path.hcil))}", f"sys/block/{path.dev}"
    if fault not in _OF_THE_DEVICE:
        return {f"{block}/device": Path("../..", device)}
    files = {
        f"sys/{device}/state": "offline" if fault == "offline" else "running",
        f"sys/{device}/access_state": "unavailable" if fault == "unavailable" else "active/optimized",
        f"sys/{device}/ioerr_cnt": f"{int(now) if fault in ('unavailable', 'lun-refused') else 0:#x}",
        f"{block}/queue/max_sectors_kb": _SMALL_REQUEST_KB if fault == "small-requests" else _REQUEST_KB,
        f"{block}/queue/max_hw_sectors_kb": _REQUEST_KB,
    }
    if mpath is not None:
        name = f"dm-{mpath.minor}"
        files |= {f"sys/block/{name}/dm/uuid": f"mpath-{mpath.wwid}", f"sys/block/{name}/queue/max_sectors_kb": _REQUEST_KB}
        files[f"{block}/holders/{name}"] = ""
    return {**{name: f"{value}\n" for name, value in files.items()}, f"{block}/device": Path("../..", device)}


def _stat(pid: int, name: str) -> str:
    return f"{pid} ({name}) S{' 0' * 19}\n"
