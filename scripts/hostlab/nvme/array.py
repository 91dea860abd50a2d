"""The NVMe/TCP array of the booting hosts.

The kernel's target shows all namespaces of a subsystem to all hosts. To mask a namespace, each host therefore has its own guest with a
target. These guests have the same addresses, names and disk, so the hosts see one array.
"""

import re
import shlex
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor

from scripts.hostlab.errors import LabError
from scripts.hostlab.machine import Guest
from scripts.hostlab.network import STORAGE_NETS
from scripts.hostlab.nvme.target import CONFIG, NQN_PREFIX, NvmeTarget, Subsystem

ADDRESSES = tuple(net.address(200) for net in STORAGE_NETS.values())
KEY = "DHHC-1:00:dGhlLWtleS1vZi10aGUtbGFiLWlzLW5vLXNlY3JldC4SKaIq:"
"""The DH-HMAC-CHAP key of the subsystems that require one."""
MAX_SUBSYSTEMS, MAX_NSID, NAMESPACE_MIB = 32, 16, 256
MAX_NAMESPACE_MIB = 1024
DISK_MIB = MAX_SUBSYSTEMS * MAX_NSID * MAX_NAMESPACE_MIB
"""The size of the sparse disk, on which each namespace has a fixed place."""
_SET_SIZE = """
import fcntl, struct, sys
device, status = open(sys.argv[1], "rb+"), bytearray(232)
fcntl.ioctl(device, 0x4C05, status)  # LOOP_GET_STATUS64
struct.pack_into("Q", status, 32, int(sys.argv[2]))  # lo_sizelimit
fcntl.ioctl(device, 0x4C04, status)  # LOOP_SET_STATUS64
"""
"""A program that changes the size of a loop device. losetup cannot do that to a device that is in use."""
_NAME = re.compile(r"[a-z0-9][a-z0-9-]*")


def host_nqn(name: str, *, keyed: bool = False) -> str:
    """Return the NQN that a host is installed with, or its second one. The target stores keys by host NQN, so only that has a key."""
    return f"{NQN_PREFIX}{name}{'-keyed' if keyed else ''}"


class _SharedTarget(NvmeTarget):
    def _new_device(self, nsid: int) -> str:
        if not 1 <= nsid <= MAX_NSID:
            raise LabError(f"namespace {nsid}: the numbers are 1 to {MAX_NSID}")
        offset = (self._subsystem.number * MAX_NSID + nsid - 1) * MAX_NAMESPACE_MIB
        # Without direct I/O, this guest's cache would hide the writes of the other hosts.
        return f"device=$(losetup --find --show --direct-io=on --offset {offset}M --sizelimit {NAMESPACE_MIB}M /dev/vdc)"

    def _enlarge_device(self, mebibytes: int) -> str:
        if mebibytes > MAX_NAMESPACE_MIB:
            raise LabError(f"{mebibytes} MiB: a namespace can grow to {MAX_NAMESPACE_MIB} MiB")
        size = mebibytes << 20
        return f"[ $(blockdev --getsize64 $device) -le {size} ]; python3 -c {shlex.quote(_SET_SIZE)} $device {size}"


class NvmeArray:
    """The array. `guests` has the target's guest of each host, by the host's name."""

    def __init__(self, guests: Mapping[str, Guest]) -> None:
        self._guests = guests

    @property
    def hosts(self) -> list[str]:
        """The names of the hosts."""
        return list(self._guests)

    def start(self) -> None:
        """Give the guests the array's addresses."""
        lines = [f"ip address add {address}/24 dev vec{int(net)}" for address, net in zip(ADDRESSES, STORAGE_NETS.values(), strict=True)]
        self._on_guests(lambda guest: guest.run(" && ".join(lines)))

    def subsystems(self) -> dict[str, Subsystem]:
        """Return the subsystems by name."""
        serials = self._guests[self.hosts[0]].run(f"grep -H . {CONFIG}/subsystems/*/attr_serial", check=False).out
        return {name: Subsystem(name, int(number)) for name, number in re.findall(rf"{NQN_PREFIX}(.+)/attr_serial:lab(\d+)", serials)}

    def add_subsystem(self, name: str, namespaces: int = 1, *, keyed: bool = False) -> Subsystem:
        """Create a subsystem that admits only the hosts' `host_nqn`. Raises LabError."""
        existing = self.subsystems()
        if name in existing or not _NAME.fullmatch(name):
            raise LabError(f"subsystem {name!r}: the name is in use or invalid", "use lower-case letters, digits and hyphens")
        if len(existing) >= MAX_SUBSYSTEMS or namespaces > MAX_NSID:
            raise LabError(f"the array has room for {MAX_SUBSYSTEMS} subsystems of {MAX_NSID} namespaces")
        subsystem = Subsystem(name, len(existing))

        def create(target: NvmeTarget) -> None:
            target.create(*range(1, namespaces + 1))
            target.admit_only([host_nqn(host, keyed=keyed) for host in self.hosts], KEY if keyed else "")

        self.change(subsystem, create)
        return subsystem

    def change(self, subsystem: Subsystem, work: Callable[[NvmeTarget], None], hosts: Collection[str] = ()) -> None:
        """Change a subsystem as these hosts see it, by default all. Raises LabError if a host does not exist."""
        self._on_guests(lambda guest: work(_SharedTarget(guest, subsystem, ADDRESSES)), hosts)

    def _on_guests(self, work: Callable[[Guest], object], hosts: Collection[str] = ()) -> None:
        if unknown := sorted(set(hosts) - set(self.hosts)):
            raise LabError(f"there is no host {unknown[0]}", f"the hosts are {', '.join(self.hosts)}")
        with ThreadPoolExecutor(len(self._guests)) as pool:
            list(pool.map(work, [self._guests[host] for host in hosts or self.hosts]))
