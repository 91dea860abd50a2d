"""The settings with which the NVMe controllers of a fabric were connected (drivers/nvme/host/{sysfs,fabrics}.c)."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.boot import UNLIMITED
from apply.host.identity.path_identity import nvme_identity
from apply.host.identity.transports import Medium, medium_of
from apply.host.kernel import disks
from apply.host.kernel.files import list_names, read_attribute, read_bytes_or_empty, read_timeout
from apply.host.kernel.iscsi import Connection
from apply.host.kernel.nvme import CONTROLLER_NAME, controller_works
from apply.host.path_facts import NvmeAddress, nvme_address
from apply.options.portals import canonical_portal

FABRIC_TRANSPORTS = frozenset({"tcp", "rdma", "fc"})
TIMEOUT_OPTIONS = {"ctrl-loss-tmo": ("ctrl_loss_tmo", 600), "reconnect-delay": ("reconnect_delay", 10), "keep-alive-tmo": ("kato", 5)}
"""The options of `nvme connect`, each with its attribute and its default. nvme-cli 2.8 has none for `fast_io_fail_tmo`."""
DISCOVERY_NQN = "nqn.2014-08.org.nvmexpress.discovery"
_DISK_NAME = re.compile(r"nvme[0-9]+n[0-9]+")
"""A namespace's own device. The hidden device of a path, such as nvme0c1n1, has no number and no users."""
_KEY_PREFIX = b"DHHC"
"""The beginning of every key in the notation of the NVMe specification. Without a key, the attribute reads `none`."""


class FabricController(NamedTuple):
    """A controller in any state. `path` is its identity without a count."""

    path: str
    nqn: str
    works: bool
    interface: str
    host_nqn: str
    host_id: str
    has_key: bool
    has_tls: bool
    timeouts: Mapping[str, int]
    name: str
    number: str
    """The `major:minor` of its character device."""
    address: NvmeAddress
    source: str
    """The host's address. Unless it was given, only TCP shows it, since Linux 6.1 and while the controller is connected."""
    fail_seconds: int | None = None
    """Its `fast_io_fail_tmo`, which can be `UNLIMITED`, or None if that is unreadable."""

    @property
    def portal(self) -> str:
        """The canonical portal of a TCP controller, or an empty string."""
        return canonical_portal(f"[{self.address.traddr}]:{self.address.trsvcid}") if self.address.transport == "tcp" else ""

    @property
    def loss_seconds(self) -> int:
        """How long it tries to reconnect, which can be `UNLIMITED`."""
        return self.timeouts.get("ctrl-loss-tmo", TIMEOUT_OPTIONS["ctrl-loss-tmo"][1])

    @property
    def reconnects_forever(self) -> bool:
        return self.loss_seconds == UNLIMITED

    def has_timeouts(self, fail_seconds: int) -> bool:
        """Return whether it reconnects forever, and has this `fast_io_fail_tmo`."""
        return self.reconnects_forever and self.fail_seconds == fail_seconds

    @property
    def needs_network(self) -> bool:
        """Whether it is connected over IP, as with TCP and RDMA."""
        return medium_of(self.path) is Medium.IP

    @property
    def connection(self) -> Connection | None:
        """The connection over an IP network, if both of its addresses are known."""
        try:
            peer, source = ip_address(self.address.traddr), ip_address(self.source)
            return Connection(str(peer), int(self.address.trsvcid), str(source), 0, self.interface)
        except ValueError:
            return None


def fabric_controllers(sysfs: Path) -> Iterator[FabricController]:
    """Yield the controllers of all subsystems except those for discovery, with or without native multipath."""
    return _controllers(sysfs, for_discovery=False)


def discovery_controllers(sysfs: Path) -> Iterator[FabricController]:
    """Yield the discovery controllers that were left connected."""
    return _controllers(sysfs, for_discovery=True)


def connected_subsystems(sysfs: Path) -> frozenset[str]:
    """Return the NQNs of the subsystems that have a controller in any state. It is cheap enough for every poll."""
    return frozenset(nqn for directory, nqn in _subsystems(sysfs) if any(map(CONTROLLER_NAME.fullmatch, list_names(directory))))


def subsystem_wait(controllers: Iterable[FabricController]) -> int | None:
    """Return how long I/O waits after these controllers of a subsystem have failed together, or `UNLIMITED`. None means unknown.

    I/O waits as long as any controller may still return.
    """
    waits = []
    for controller in controllers:
        if controller.fail_seconds is None:
            return None
        waits.append(min({controller.fail_seconds, controller.loss_seconds} - {UNLIMITED}, default=UNLIMITED))
    return UNLIMITED if UNLIMITED in waits else max(waits, default=None)


def is_in_boot_table(sysfs: Path, controller: FabricController) -> bool:
    """Return whether the firmware's table (NBFT) has a controller's subsystem and address. It stores each address as one of IPv6."""
    try:
        peer = ip_address(controller.address.traddr)
    except ValueError:
        return False
    packed = (peer if peer.version == 6 else IPv6Address(f"::ffff:{peer}")).packed
    directory = f"{sysfs}/firmware/acpi/tables"
    tables = (read_bytes_or_empty(f"{directory}/{name}") for name in list_names(directory, "NBFT"))
    return any(packed in table and controller.nqn.encode() + b"\0" in table for table in tables)


def namespace_devices(sysfs: Path, nqn: str) -> list[str]:
    """Return the block devices of a subsystem with native multipath."""
    names = (name for subsystem, own in _subsystems(sysfs) if own == nqn for name in list_names(subsystem, "nvme"))
    return [name for name in names if not CONTROLLER_NAME.fullmatch(name)]


def namespace_wwids(sysfs: Path, nqn: str) -> set[str]:
    """Return the WWIDs of the `namespace_devices`."""
    return {read_attribute(f"{sysfs}/block/{name}/wwid") for name in namespace_devices(sysfs, nqn)}


def private_devices(sysfs: Path, controller: str) -> list[str]:
    """Return the block devices that belong to one controller alone."""
    return list(filter(_DISK_NAME.fullmatch, list_names(f"{sysfs}/class/nvme/{controller}", "nvme")))


def open_attribute(sysfs: Path, controller: str, attribute: str) -> int:
    """Open a controller's attribute for writing, and return the file descriptor. Raises OSError."""
    return os.open(f"{sysfs}/class/nvme/{controller}/{attribute}", os.O_WRONLY | os.O_TRUNC | os.O_CLOEXEC)


def can_connect(sysfs: Path) -> bool:
    """Return whether the module for fabrics is loaded."""
    return (sysfs / "class/misc/nvme-fabrics").exists()


def subsystem_of_map(sysfs: Path, dev: str) -> str:
    """Return the NQN of the namespaces below a multipath map, such as `dm-0`, or an empty string."""
    names = (read_attribute(f"{sysfs}/block/{path}/device/subsysnqn") for path in disks.below(sysfs, dev))
    return next(filter(None, names), "")


def _controllers(sysfs: Path, *, for_discovery: bool) -> Iterator[FabricController]:
    for subsystem, nqn in _subsystems(sysfs, for_discovery=for_discovery):
        for name in filter(CONTROLLER_NAME.fullmatch, list_names(subsystem)):
            directory = f"{subsystem}/{name}"
            transport, text = read_attribute(f"{directory}/transport"), read_attribute(f"{directory}/address")
            if transport not in FABRIC_TRANSPORTS:
                continue
            address = nvme_address(transport, text)
            yield FabricController(
                path=nvme_identity(address).text(),
                nqn=nqn,
                works=controller_works(read_attribute(f"{directory}/state")) is True,
                interface=text.partition("host_iface=")[2].partition(",")[0],
                host_nqn=read_attribute(f"{directory}/hostnqn"),
                host_id=read_attribute(f"{directory}/hostid"),
                has_key=_has_key(directory),
                has_tls=bool(read_attribute(f"{directory}/tls_key")),  # the serial number of the key in the kernel's keyring
                timeouts=dict(_changed_timeouts(directory)),
                name=name,
                number=read_attribute(f"{directory}/dev"),
                address=address,
                source=address.host_traddr or text.partition("src_addr=")[2].partition(",")[0],
                fail_seconds=_fail_seconds(directory),
            )


def _fail_seconds(directory: str) -> int | None:
    try:
        return read_timeout(f"{directory}/fast_io_fail_tmo")
    except ValueError:
        return None


def _subsystems(sysfs: Path, *, for_discovery: bool = False) -> Iterator[tuple[str, str]]:
    """Yield the directory and the NQN of each subsystem that can have namespaces, or of each other one."""
    for name in list_names(f"{sysfs}/class/nvme-subsystem"):
        directory = f"{sysfs}/class/nvme-subsystem/{name}"
        nqn = read_attribute(f"{directory}/subsysnqn")
        if for_discovery == (nqn == DISCOVERY_NQN or read_attribute(f"{directory}/subsystype") == "discovery"):
            yield directory, nqn


def _changed_timeouts(directory: str) -> Iterator[tuple[str, int]]:
    for option, (attribute, default) in TIMEOUT_OPTIONS.items():
        text = read_attribute(f"{directory}/{attribute}")
        if text == "off" and attribute == "ctrl_loss_tmo":
            yield option, -1
        elif text.isdecimal() and int(text) != default:
            yield option, int(text)


def _has_key(directory: str) -> bool:
    """Return whether the controller authenticates. Only the constant prefix is read, so that the key never enters this process."""
    try:
        file = os.open(f"{directory}/dhchap_secret", os.O_RDONLY | os.O_CLOEXEC)
        try:
            return os.read(file, len(_KEY_PREFIX)) == _KEY_PREFIX
        finally:
            os.close(file)
    except OSError:
        return False
