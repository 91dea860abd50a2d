"""A sysfs reader for native NVMe multipath: subsystems, their controllers, and each namespace's ANA state per controller.

multipathd does not list these devices, because its JSON never contains foreign maps. Reading them needs no additional software. The
attribute names are from drivers/nvme/host/{core,multipath,fabrics}.c.
"""

import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from apply.health.nvme.cells import Controller, Namespace, Subsystem
from apply.host.identity.path_identity import nvme_identity
from apply.host.kernel.files import read_or_empty
from apply.host.path_facts import nvme_address
from store.limits import limit

MAX_SUBSYSTEMS = limit("nvme_subsystems")
_SUBSYSTEM = re.compile(r"nvme-subsys[0-9]+")
_CONTROLLER = re.compile(r"nvme[0-9]+")
_HEAD = re.compile(r"nvme[0-9]+n[0-9]+")
_PATH = re.compile(r"nvme[0-9]+c([0-9]+)n([0-9]+)")


class NvmeScan(NamedTuple):
    """The subsystems of a host, and the least number of further ones that are unreadable or exceed the limit."""

    subsystems: tuple[Subsystem, ...] = ()
    omitted: int = 0


@dataclass(frozen=True)
class NvmeSysfs:
    """Reads the NVMe subsystems of the real host. `root` is the sysfs mount point."""

    root: Path = Path("/sys")

    def scan(self) -> NvmeScan:
        """Return the subsystems that hosts may share or that have several controllers, or none if native multipath is disabled."""
        if not os.access(f"{self.root}/class/nvme-subsystem", os.F_OK):  # fast path for most hosts, on every poll
            return NvmeScan()
        if read_or_empty(self.root / "module/nvme_core/parameters/multipath") == "N":
            return NvmeScan()
        try:
            directories = _children(self.root / "class" / "nvme-subsystem", _SUBSYSTEM)
        except OSError:
            return NvmeScan(omitted=1)
        subsystems, unreadable = [], 0
        for directory in directories:
            try:
                if subsystem := self._subsystem(directory):
                    subsystems.append(subsystem)
            except OSError:
                if os.path.lexists(directory):  # otherwise the kernel has just removed it
                    unreadable += 1
        subsystems.sort(key=lambda subsystem: subsystem.nqn)
        return NvmeScan(tuple(subsystems[:MAX_SUBSYSTEMS]), unreadable + len(subsystems[MAX_SUBSYSTEMS:]))

    def _subsystem(self, path: Path) -> Subsystem | None:
        """Read a subsystem, or return None if it has no paths to monitor. Raises OSError."""
        if read_or_empty(path / "subsystype") == "discovery":
            return None
        controllers = {entry.name: self._controller(entry) for entry in _children(path, _CONTROLLER)}
        if not controllers or (len(controllers) == 1 and {entry.transport for entry in controllers.values()} == {"pcie"}):
            return None  # a local disk
        nqn = read_or_empty(path / "subsysnqn")
        if not nqn:
            raise OSError(f"{path} has no readable NQN")
        heads = [self._namespace(path, head, controllers) for head in _children(path, _HEAD)]
        # A namespace that cannot have several paths has no head: its block device belongs to the controller.
        heads += [_read_namespace(device, {name: ""}) for name in controllers for device in _children(path / name, _HEAD)]
        return Subsystem(
            nqn,
            read_or_empty(path / "model"),
            read_or_empty(path / "serial"),
            read_or_empty(path / "firmware_rev"),
            read_or_empty(path / "iopolicy"),
            tuple(controllers.values()),
            tuple(sorted(heads, key=lambda head: head.nsid)),
        )

    def _controller(self, path: Path) -> Controller:
        transport = read_or_empty(path / "transport")
        identity = nvme_identity(nvme_address(transport, read_or_empty(path / "address")))
        return Controller(path.name, identity.text(), transport, read_or_empty(path / "state"))

    def _namespace(self, path: Path, head: Path, controllers: dict[str, Controller]) -> Namespace:
        """Read a namespace head and its paths. `nvme0c1n2` is head `nvme0n2` via controller `nvme1`. `ana_state` requires ANA."""
        instance = head.name.rpartition("n")[2]
        states: dict[str, str] = {}
        for controller in controllers:
            for device in _children(path / controller, _PATH):
                match = _PATH.fullmatch(device.name)
                if match is not None and match[2] == instance:
                    states[controller] = read_or_empty(device / "ana_state")
        return _read_namespace(head, states)


def _read_namespace(device: Path, states: dict[str, str]) -> Namespace:
    size, nsid = read_or_empty(device / "size"), read_or_empty(device / "nsid")
    number = int(nsid if nsid.isdigit() else device.name.rpartition("n")[2])
    return Namespace(number, read_or_empty(device / "wwid"), int(size) * 512 if size.isdigit() else None, states)


def _children(directory: Path, pattern: re.Pattern[str]) -> list[Path]:
    """Return the matching entries of a directory. Raises OSError if it exists and is unreadable."""
    try:
        return sorted(path for path in directory.iterdir() if pattern.fullmatch(path.name))
    except FileNotFoundError:
        return []
