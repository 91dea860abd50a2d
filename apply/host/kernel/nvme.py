"""The NVMe controllers of this host. The attribute names are from drivers/nvme/host/{core,sysfs,multipath,fabrics}.c.

A controller's directory also contains its authentication secrets, so attributes are only read by name.
"""

import math
import re
from collections.abc import Iterator
from pathlib import Path

from apply.cells.audit.boot import UNLIMITED
from apply.cells.audit.failover import NVME, NVME_FC, OTHER_TRANSPORT, PathTimeouts
from apply.host.kernel.files import link_name, list_names, read_attribute, read_timeout
from apply.host.kernel.nvme_records import controller_works as controller_works
from apply.host.path_facts import NvmeAddress, nvme_address

PCIE = "pcie"
CONTROLLER_NAME = re.compile(r"nvme[0-9]+")
_KEEP_ALIVE_FACTOR = 1.5
"""The host sends a keep-alive after half of `kato`, and waits for `kato`."""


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


def is_multipath_off(sysfs: Path) -> bool:
    """Return whether native multipath is turned off, so that each controller has its own device for a namespace."""
    return read_attribute(f"{sysfs}/module/nvme_core/parameters/multipath") == "N"


def is_native(sysfs: Path, dev: str) -> bool:
    """Return whether the kernel lists paths of a namespace. Only recent kernels do that for native multipath."""
    return (sysfs / "block" / dev / "multipath").exists()


class NativeSubsystems:
    """The controllers below the namespaces of native multipath. Create an instance per scan.

    A subsystem's directory has an entry for each namespace, so listing it for each of them would grow with the square.
    """

    def __init__(self, sysfs: Path) -> None:
        self.sysfs = sysfs
        self._transports: dict[str, dict[str, str]] = {}

    def controllers(self, dev: str) -> dict[str, str]:
        """Return the transport of each controller of a namespace's subsystem. Any other device has none."""
        if not dev.startswith("nvme"):
            return {}
        directory = f"{self.sysfs}/block/{dev}/device"
        subsystem = link_name(Path(directory)) or dev
        if subsystem not in self._transports:
            names = filter(CONTROLLER_NAME.fullmatch, list_names(directory))
            transports = {name: read_attribute(f"{directory}/{name}/transport") for name in names}
            if not transports:  # the namespace may just have been removed, which says nothing about the others
                return {}
            self._transports[subsystem] = transports
        return self._transports[subsystem]

    def is_over_fabric(self, dev: str) -> bool:
        """Return whether a device is a namespace of native multipath, in a subsystem with a controller that is not local."""
        return any(transport != PCIE for transport in self.controllers(dev).values())


def chosen_sources(sysfs: Path) -> Iterator[tuple[NvmeAddress, str]]:
    """Yield each TCP connection that was made without a host address, with the address that the kernel chose, if it is known."""
    for controller in list_names(f"{sysfs}/class/nvme"):
        text = read_attribute(f"{sysfs}/class/nvme/{controller}/address")
        address = nvme_address(read_attribute(f"{sysfs}/class/nvme/{controller}/transport"), text)
        if address.transport == "tcp" and not address.host_traddr:
            yield address, text.partition("src_addr=")[2].partition(",")[0]


def timeouts(sysfs: Path, name: str) -> PathTimeouts:
    """Return the timeouts of a controller, given its name or that of its namespace. Raises ValueError."""
    directory = f"{sysfs}/class/nvme/{name}" if CONTROLLER_NAME.fullmatch(name) else f"{sysfs}/block/{name}/device"
    transport = read_attribute(f"{directory}/transport")
    command = int(read_attribute(f"{sysfs}/module/nvme_core/parameters/io_timeout"))
    if transport == PCIE:
        return PathTimeouts(OTHER_TRANSPORT, silent_stall=command)
    keep_alive = math.ceil(int(read_attribute(f"{directory}/kato")) * _KEEP_ALIVE_FACTOR)
    limits = {read_timeout(f"{directory}/{attribute}") for attribute in ("fast_io_fail_tmo", "ctrl_loss_tmo")}
    stall, setting = (keep_alive, "kato") if 0 < keep_alive < command else (command, "io_timeout")
    hold = min(limits - {UNLIMITED}, default=UNLIMITED)
    return PathTimeouts(NVME_FC if transport == "fc" else NVME, stall, hold=hold, setting=setting)
