"""The Fibre Channel ports of this host (`host3`) and the remote ports that they have seen (`rport-3:0-1`), from scsi_transport_fc.

A remote port that has left the fabric is `Blocked` until `dev_loss_tmo`, and then `Not Present`. It keeps its entry and its name.
"""

import re
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.files import list_names, read_attribute

_WWN = re.compile(r"0x[0-9a-f]{1,16}")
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

    @property
    def scsi_host(self) -> str:
        """The name of the host port, or of the one that sees this remote port."""
        return self.name.partition(":")[0].replace("rport-", "host")

    @property
    def wwpn(self) -> str:
        """The 16 digits of the port name."""
        return wwn_digits(self.port_name)

    @property
    def works(self) -> bool | None:
        """See `port_works`."""
        return port_works(self.state)


def host_ports(sysfs: Path) -> list[Port]:
    """Return the ports of this host, with or without a link."""
    return [Port(name, port_name(sysfs, name), port_state(sysfs, name)) for name in list_names(f"{sysfs}/class/fc_host")]


def remote_ports(sysfs: Path) -> list[Port]:
    """Return all remote ports, including those of switches and of other hosts."""
    ports = []
    for name in list_names(f"{sysfs}/class/fc_remote_ports"):
        # After `dev_loss_tmo` a port loses its role, but keeps its target number.
        is_target = "FCP Target" in _attribute(sysfs, name, "roles") or _attribute(sysfs, name, "scsi_target_id").isdecimal()
        ports.append(Port(name, port_name(sysfs, name), port_state(sysfs, name), is_target))
    return ports


def port_state(sysfs: Path, port: str) -> str:
    """Return the state of a host port or a remote port. This reads one file."""
    return _attribute(sysfs, port, "port_state")


def port_name(sysfs: Path, port: str) -> str:
    """Return the WWPN of a host port or a remote port as the kernel and multipathd spell it."""
    return _attribute(sysfs, port, "port_name")


def wwn_digits(text: str) -> str:
    """Return the 16 digits of a WWN in the kernel's notation, or an empty string for any other text."""
    return text[2:].lower().zfill(16) if _WWN.fullmatch(text.lower()) else ""


def _directory(sysfs: Path, port: str) -> str:
    return f"{sysfs}/class/{'fc_remote_ports' if port.startswith('rport-') else 'fc_host'}/{port}"


def _attribute(sysfs: Path, port: str, name: str) -> str:
    return read_attribute(f"{_directory(sysfs, port)}/{name}")
