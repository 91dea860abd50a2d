"""The Fibre Channel ports of this host (`host3`) and the remote ports that they have seen (`rport-3:0-1`), from scsi_transport_fc.

A remote port that has left the fabric is `Blocked` until `dev_loss_tmo`, and then `Not Present`. It keeps its entry and its name.
"""

import re
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.boot import UNLIMITED
from apply.cells.audit.failover import FC, PathTimeouts
from apply.host.kernel import pci, scsi_hosts
from apply.host.kernel.files import device_location, list_names, read_attribute, read_number, read_timeout

_WWN = re.compile(r"0x[0-9a-f]{1,16}")
_VPORT_PARENT = re.compile(r"/(host[0-9]+)/vport-")
_PARAVIRTUAL_DRIVERS = ("ibmvfc", "storvsc_host")
_NO_FABRIC = ("0" * 16, "f" * 16)
"""The fabric names that drivers report for a port that is not connected to a switch."""
_WORKING_STATES = frozenset({"Online", "Marginal"})
"""A `Marginal` port has been reported for link errors, but carries I/O."""
_FAILED_STATES = frozenset({"Blocked", "Not Present", "Deleted", "Linkdown", "Offline", "Error", "Bypassed", "Diagnostics", "Loopback"})
"""lpfc reports `Error` for a failed adapter, and `Bypassed` for a link without a completed login."""


def port_works(state: str) -> bool | None:
    """Return whether a host port or a remote port in this state carries I/O, or None if the state is unknown."""
    if state in _WORKING_STATES:
        return True
    return False if state in _FAILED_STATES else None


class Port(NamedTuple):
    """A host port or a remote port. `port_name` is the kernel's text, which is empty if it is unreadable."""

    name: str
    port_name: str
    state: str
    is_target: bool = False
    """Whether this is a remote port that has, or once had, a SCSI target."""
    is_nvme_target: bool = False

    @property
    def scsi_host(self) -> str:
        """The name of the host port, or of the one that sees this remote port."""
        return self.name.partition(":")[0].replace("rport-", "host")

    @property
    def wwpn(self) -> str:
        """The 16 digits of the port name."""
        return wwn_digits(self.port_name)

    @property
    def is_removed(self) -> bool:
        """Whether this is a remote port that has stayed away for longer than `dev_loss_tmo`."""
        return self.state == "Not Present"

    @property
    def works(self) -> bool | None:
        """See `port_works`."""
        return port_works(self.state)


class Notifications(NamedTuple):
    """The numbers of the fabric's notifications about a port (FPIN), each None if the kernel does not count them."""

    link_integrity: int | None
    delivery: int | None
    congestion: int | None


def host_ports(sysfs: Path) -> list[Port]:
    """Return the ports of this host, with or without a link."""
    return [Port(name, port_name(sysfs, name), port_state(sysfs, name)) for name in list_names(f"{sysfs}/class/fc_host")]


def remote_ports(sysfs: Path) -> list[Port]:
    """Return all remote ports, including those of switches and of other hosts."""
    ports = []
    for name in list_names(f"{sysfs}/class/fc_remote_ports"):
        roles = _attribute(sysfs, name, "roles")
        # After `dev_loss_tmo` a port loses its role, but keeps its target number.
        is_target = "FCP Target" in roles or _attribute(sysfs, name, "scsi_target_id").isdecimal()
        ports.append(Port(name, port_name(sysfs, name), port_state(sysfs, name), is_target, "NVMe Target" in roles))
    return ports


def port_state(sysfs: Path, port: str) -> str:
    """Return the state of a host port or a remote port. This reads one file."""
    return _attribute(sysfs, port, "port_state")


def port_name(sysfs: Path, port: str) -> str:
    """Return the WWPN of a host port or a remote port as the kernel and multipathd spell it."""
    return _attribute(sysfs, port, "port_name")


def card_of(sysfs: Path, host: str) -> str:
    """Return the PCI address of a host port's card, or an empty string."""
    return pci.card_of(sysfs, f"class/fc_host/{host}")


def physical_port(sysfs: Path, host: str) -> str | None:
    """Return the WWPN of the physical port below a virtual port. It is empty if the host cannot see it, and None for a physical port."""
    if parent := _VPORT_PARENT.search(device_location(sysfs, _directory(sysfs, host))):
        return wwn_digits(port_name(sysfs, parent[1]))
    is_virtual = scsi_hosts.driver_of(sysfs, host) in _PARAVIRTUAL_DRIVERS or _attribute(sysfs, host, "port_type") == "NPIV VPORT"
    return "" if is_virtual else None


def fabric_name(sysfs: Path, host: str) -> str:
    """Return the name of a host port's fabric, or an empty string. Without a switch, old drivers report the adapter's own name."""
    name, *own = (wwn_digits(_attribute(sysfs, host, attribute)) for attribute in ("fabric_name", "node_name", "port_name"))
    return "" if name in (*_NO_FABRIC, *own) else name


def notifications(sysfs: Path, port: str) -> Notifications:
    """Return the notifications about a host port or a remote port. Every other statistic sends a command to the adapter's firmware."""
    prefix = f"{_directory(sysfs, port)}/statistics/fpin_"
    integrity, delivery, congestion, ended = (read_number(prefix + name) for name in ("li", "dn", "cn", "cn_clear"))
    # The total includes the notifications that congestion has ended.
    return Notifications(integrity, delivery, None if congestion is None or ended is None else congestion - ended)


def timeouts(sysfs: Path, port: str, command: int) -> PathTimeouts:
    """Return the timeouts of the paths through a remote port, whose commands time out after `command` seconds. Raises ValueError."""
    directory = _directory(sysfs, port)
    setting = "dev_loss_tmo" if read_timeout(f"{directory}/fast_io_fail_tmo") == UNLIMITED else "fast_io_fail_tmo"
    hold = int(read_attribute(f"{directory}/{setting}"))
    return PathTimeouts(FC, hold, command, hold, setting)


def wwn_digits(text: str) -> str:
    """Return the 16 digits of a WWN in the kernel's notation, or an empty string for any other text."""
    return text[2:].lower().zfill(16) if _WWN.fullmatch(text.lower()) else ""


def _directory(sysfs: Path, port: str) -> str:
    return f"{sysfs}/class/{'fc_remote_ports' if port.startswith('rport-') else 'fc_host'}/{port}"


def _attribute(sysfs: Path, port: str, name: str) -> str:
    return read_attribute(f"{_directory(sysfs, port)}/{name}")
