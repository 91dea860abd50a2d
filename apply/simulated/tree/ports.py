"""The parts of /sys that describe the simulated host's ports and the ALUA port groups and iSCSI portals of its paths.

The tree is the directory `<socket>.ports`. It is created when the LUN file first has a `[[host_port]]`, a `port_group`, a `portal` or a
local adapter. It is separate from `host_tree`, whose existence means that the users of maps are known. The file `addresses` stands in for
getifaddrs(3), and the directory `portals` for the kernel's iSCSI sessions.
"""

import logging
import re
from collections.abc import Sequence
from pathlib import Path

from apply.simulated.lun_file import UNDEFINED, HostPortSpec, LunSpec, PathSpec
from apply.simulated.tree.writer import Entries, TreeWriter

_PORT_GROUP_DESIGNATOR = bytes([0x01, 0x15, 0, 4, 0, 0])
"""The start of a binary designator of type 5 that is associated with the target port (SPC-4, 7.8.6.8)."""
_PCI_ADDRESS = re.compile(r"[0-9a-f]{4}(:[0-9a-f]{2}){2}\.[0-7]")

log = logging.getLogger(__name__)


class PortTree:
    """The tree on disk."""

    def __init__(self, root: Path) -> None:
        self._writer = TreeWriter(root)
        self._enabled = self._writer.exists()
        self._inputs: object = None

    def update(self, ports: Sequence[HostPortSpec], luns: Sequence[LunSpec]) -> None:
        """Make the tree show these ports and the port groups of these LUNs' paths. A failure is logged."""
        if (ports, luns) == self._inputs:
            return
        self._inputs = (ports, luns)
        groups = {path.dev: path.port_group for lun in luns for path in lun.paths if path.port_group is not None}
        portals = {f"portals/{path.dev}": path.portal for lun in luns for path in lun.paths if path.portal}
        adapters: Entries = {}
        for lun in luns:
            for path in lun.paths:
                adapters |= _adapter_entries(path)
        self._enabled = self._enabled or bool(ports or groups or portals or adapters)
        if not self._enabled:
            return
        entries: Entries = {f"sys/block/{dev}/device/vpd_pg83": _vpd_page(group) for dev, group in groups.items()}
        entries |= portals
        entries |= adapters
        for number, port in enumerate(ports):
            entries |= _fc_entries(port, number, ports) if port.wwpn else _network_entries(port, ports)
        entries["addresses"] = "".join(f"{port.address} {port.interface}\n" for port in ports if port.address)
        try:
            self._writer.write(entries)
        except OSError as error:
            log.error("cannot write the ports to %s: %s", self._writer.root, error.strerror)


def _vpd_page(group: int) -> str:
    designator = _PORT_GROUP_DESIGNATOR + group.to_bytes(2, "big")
    return (bytes([0, 0x83, 0, len(designator)]) + designator).decode("ascii", "surrogateescape")


def _adapter_entries(path: PathSpec) -> Entries:
    """Return the entries for a path through a SAS, SATA or RAID adapter."""
    if path.host_wwpn != UNDEFINED or not _PCI_ADDRESS.fullmatch(path.host_adapter):
        return {}
    number = int(re.sub(r"\W", "", path.host_adapter), 16)  # a LUN file may give several adapters one SCSI host
    card, host = f"devices/{path.host_adapter}", f"host{number}"
    if path.protocol == "scsi:sas":
        return {
            f"sys/{card}/{host}/uevent": "",
            f"sys/class/sas_host/{host}": Path("../..", card, host),
            f"sys/bus/pci/{card}": Path("../../..", card),
        }
    if path.port_group is not None:
        return {}  # a LUN of an array
    if path.protocol == "scsi:ata":
        parent, driver = f"{card}/ata1/{host}", "ahci"
    elif path.protocol == "scsi:unspec" and path.target_wwnn == path.target_wwpn == UNDEFINED:
        parent, driver = f"{card}/{host}", "megaraid_sas"
    else:
        return {}
    device = f"{parent}/{':'.join(map(str, (number, *path.hcil[1:])))}"
    return {
        f"sys/class/scsi_host/{host}/proc_name": f"{driver}\n",
        f"sys/{device}/uevent": "",
        f"sys/block/{path.dev}/device": Path("../..", device),
    }


def _fc_entries(port: HostPortSpec, number: int, ports: Sequence[HostPortSpec]) -> Entries:
    parent = port.pci or "platform"
    for index, other in enumerate(ports):
        if port.physical and other.wwpn == port.physical:
            parent = f"{other.pci or 'platform'}/host{index}/vport-{index}:0-{number}"
    host = f"devices/{parent}/host{number}/fc_host/host{number}"
    state, fabric = ("Online", port.fabric_name) if port.link == "up" else ("Linkdown", "0x0")
    files = {"port_name": port.wwpn, "port_state": state, "fabric_name": fabric}
    files["port_type"] = "NPIV VPORT" if port.physical else "NPort (fabric via point-to-point)"
    return {**{f"sys/{host}/{name}": f"{text}\n" for name, text in files.items()}, f"sys/class/fc_host/host{number}": Path("../..", host)}


def _network_entries(port: HostPortSpec, ports: Sequence[HostPortSpec]) -> Entries:
    interface, device = f"sys/class/net/{port.interface}", f"devices/{port.pci or port.interface}"
    entries: Entries = {
        f"sys/{device}/net/{port.interface}/uevent": "",
        f"{interface}/device": Path("../../..", device),
        f"{interface}/operstate": f"{port.link}\n",
    }
    if port.physical:
        entries[f"sys/{device}/driver"] = Path("../../bus/pci/drivers/iavf")
    for other in ports:
        if other.address and other.interface == port.physical:
            entries[f"sys/{device}/physfn"] = Path("..", other.pci or other.interface)
    return entries
