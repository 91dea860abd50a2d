"""The NVMe controllers of this host. The attribute names are from drivers/nvme/host/{core,sysfs,multipath,fabrics}.c.

A controller's directory also contains its authentication secrets, so attributes are only read by name.
"""

import re
from pathlib import Path

from apply.host.kernel.files import read_attribute
from apply.host.path_facts import NvmeAddress, nvme_address

PCIE = "pcie"
CONTROLLER_NAME = re.compile(r"nvme[0-9]+")
_FAILED_STATES = frozenset({"new", "connecting", "resetting", "deleting", "deleting (no IO)", "dead"})


def controller_works(state: str) -> bool | None:
    """Return whether a controller in this state carries I/O, or None if the state is unknown."""
    if state == "live":
        return True
    return False if state in _FAILED_STATES else None


def controller_state(sysfs: Path, controller: str) -> str:
    """Return the state of a controller, such as `nvme0`. This reads one file."""
    return read_attribute(f"{sysfs}/class/nvme/{controller}/state")


def namespace_transport(sysfs: Path, dev: str) -> str:
    """Return the transport of a namespace's controller. It is empty with native multipath, where a subsystem owns the namespace."""
    return read_attribute(f"{sysfs}/block/{dev}/device/transport")


def namespace_address(sysfs: Path, dev: str) -> NvmeAddress | None:
    """Return the address of a namespace's controller, or None if it has no `namespace_transport`."""
    transport = namespace_transport(sysfs, dev)
    return nvme_address(transport, read_attribute(f"{sysfs}/block/{dev}/device/address")) if transport else None
