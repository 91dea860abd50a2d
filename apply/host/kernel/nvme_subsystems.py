"""A sysfs reader for native NVMe multipath: subsystems, their controllers, and each namespace's ANA state per controller.

multipathd does not list these devices, because its JSON never contains foreign maps. Reading them needs no additional software.
"""

import os
import re
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from apply.host.identity.path_identity import nvme_identity
from apply.host.kernel import nvme
from apply.host.kernel.disks import SECTOR_BYTES
from apply.host.kernel.files import read_attribute, read_number
from apply.host.kernel.nvme_connections import connected_subsystems
from apply.host.kernel.nvme_records import Controller, Namespace, NvmeScan, Subsystem
from apply.host.path_facts import nvme_address
from store.limits import limit

MAX_SUBSYSTEMS = limit("nvme_subsystems")
_SUBSYSTEM = re.compile(r"nvme-subsys[0-9]+")
_HEAD = re.compile(r"nvme[0-9]+n[0-9]+")
_PATH = re.compile(r"nvme[0-9]+c[0-9]+n[0-9]+")


class _Path(NamedTuple):
    """The attributes of one path. Each is empty if the path lacks it, as without ANA."""

    ana_state: str = ""
    size: str = ""


@dataclass(frozen=True)
class NvmeSysfs:
    """Reads the NVMe subsystems of the real host. `root` is the sysfs mount point."""

    root: Path = Path("/sys")

    def scan(self) -> NvmeScan:
        """Return the subsystems that hosts may share or that have several controllers, or none if native multipath is disabled."""
        if not os.access(f"{self.root}/class/nvme-subsystem", os.F_OK):  # fast path for most hosts, on every poll
            return NvmeScan()
        if nvme.is_multipath_off(self.root):
            return NvmeScan(not_native=connected_subsystems(self.root))
        return self.read_subsystems()

    def read_subsystems(self) -> NvmeScan:
        """Like `scan`, but also without native multipath. A namespace is then listed once for each controller."""
        try:
            directories = _matching(self.root / "class" / "nvme-subsystem", _SUBSYSTEM)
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
        if read_attribute(path / "subsystype") == "discovery":
            return None
        controllers = {entry.name: self._controller(entry) for entry in _matching(path, nvme.CONTROLLER_NAME)}
        if len(controllers) == 1 and {entry.transport for entry in controllers.values()} == {nvme.PCIE}:
            return None  # a local disk
        if not controllers and not _matching(path, _HEAD):  # with `delayed_removal_secs`, a namespace outlasts its controllers
            return None
        nqn = read_attribute(path / "subsysnqn")
        if not nqn:
            raise OSError(f"{path} has no readable NQN")
        # The heads are listed before their paths and read after them, so that one that comes or goes meanwhile is left out.
        devices = _matching(path, _HEAD)
        paths = _read_paths(path, controllers)
        heads = [_read_namespace(head, paths[_instance(head)]) for head in devices]
        # A namespace that cannot have several paths has no head: its block device belongs to the controller.
        heads += [_read_namespace(device, {name: _Path()}) for name in controllers for device in _matching(path / name, _HEAD)]
        return Subsystem(
            nqn,
            read_attribute(path / "model"),
            read_attribute(path / "serial"),
            read_attribute(path / "firmware_rev"),
            read_attribute(path / "iopolicy"),
            tuple(controllers.values()),
            tuple(sorted(filter(None, heads), key=lambda head: head.nsid)),
        )

    def _controller(self, path: Path) -> Controller:
        transport = read_attribute(path / "transport")
        identity = nvme_identity(nvme_address(transport, read_attribute(path / "address")))
        return Controller(path.name, identity.text(), transport, read_attribute(path / "state"), read_number(path / "ctrl_loss_tmo"))


def _read_paths(subsystem: Path, controllers: Iterable[str]) -> dict[str, dict[str, _Path]]:
    """Return the path through each controller, by the number at the end of a head's name.

    `nvme0c1n2` is the path to the head `nvme0n2` through the controller `nvme1`. Raises OSError.
    """
    paths: dict[str, dict[str, _Path]] = defaultdict(dict)
    for controller in controllers:
        for device in _matching(subsystem / controller, _PATH):
            paths[_instance(device)][controller] = _Path(read_attribute(f"{device}/ana_state"), read_attribute(f"{device}/size"))
    return paths


def _instance(device: Path) -> str:
    return device.name.rpartition("n")[2]


def _read_namespace(device: Path, paths: dict[str, _Path]) -> Namespace | None:
    """Return a namespace, or None if the kernel is just removing it. The number in its device's name is not its NSID."""
    size, nsid = read_attribute(device / "size"), read_attribute(device / "nsid")
    if not nsid.isdecimal():
        return None
    others = {name: path.size for name, path in paths.items() if size and path.size not in ("", size)}
    return Namespace(
        int(nsid),
        read_attribute(device / "wwid"),
        int(size) * SECTOR_BYTES if size.isdigit() else None,
        {name: path.ana_state for name, path in paths.items()},
        device.name,
        frozenset(others),
        {"0": False, "1": True}.get(read_attribute(device / "ro")),
        {name: int(sectors) * SECTOR_BYTES for name, sectors in others.items() if sectors.isdecimal()},
    )


def _matching(directory: Path, pattern: re.Pattern[str]) -> list[Path]:
    """Return the matching entries of a directory. Raises OSError if it exists and is unreadable."""
    try:
        return sorted(path for path in directory.iterdir() if pattern.fullmatch(path.name))
    except FileNotFoundError:
        return []
