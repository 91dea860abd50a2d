"""The interface through which `apply` obtains the identifying facts of a path that are not in multipathd's JSON."""

import re
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple, Protocol

_SCSI_ADDRESS = re.compile(r"[0-9]+:[0-9]+:[0-9]+:[0-9]+")


class Bus(Enum):
    """The way by which the kernel reaches a disk."""

    FC = auto()
    ISCSI = auto()
    SAS = auto()
    """The disk may be local, or a LUN of an array."""
    NVME_FABRIC = auto()
    NVME_PCIE = auto()
    LOCAL = auto()
    """SATA or USB."""
    OTHER = auto()
    """This includes RAID and virtual controllers, SRP, and the namespaces of native NVMe multipath."""
    UNKNOWN = auto()


class Attachment(NamedTuple):
    """How a block device is attached. A name is empty if the bus has none."""

    bus: Bus
    scsi_host: str = ""
    """Such as `host3`."""
    endpoint: str = ""
    """The remote port, session or controller: `rport-3:0-1`, `session2` or `nvme0`."""
    location: str = ""
    """The position in the device tree."""

    @property
    def scsi_address(self) -> str:
        """The address `host:channel:target:lun` of a SCSI device."""
        name = self.location.rpartition("/")[2]
        return name if _SCSI_ADDRESS.fullmatch(name) else ""


@dataclass(frozen=True)
class IscsiPortal:
    """The target end of an iSCSI session."""

    address: str
    port: int
    tpgt: int


class IscsiSession(NamedTuple):
    """A session in any state. `disks` is true if the session has at least one disk."""

    target: str
    portal: str
    interface: str
    disks: bool
    logged_in: bool = True


@dataclass(frozen=True)
class NvmeAddress:
    """The two ends of an NVMe path, as its controller was connected."""

    transport: str
    traddr: str
    trsvcid: str
    host_traddr: str


class PathFacts(Protocol):
    """A source of the identifying facts of a path. None means that this host does not know the fact."""

    def attachment(self, dev: str) -> Attachment | None: ...

    def iscsi_portal(self, dev: str) -> IscsiPortal | None: ...

    def nvme_address(self, dev: str) -> NvmeAddress | None: ...

    def ancestry(self, dev: str) -> str | None: ...

    def target_port(self, dev: str) -> str: ...

    def is_on_only_scsi_host(self, dev: str) -> bool: ...

    def is_removed(self, dev: str, sysfs: str, wwid: str) -> bool: ...

    def cache_tokens(self) -> Mapping[str, object]:
        """Return a cache token for each existing device. It equals the previous token as long as the device's facts are unchanged."""
        ...


class NoFacts:
    """An empty source of path facts, used by simulated hosts and by tests without I/O."""

    def attachment(self, dev: str) -> Attachment | None:
        return None

    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        return None

    def nvme_address(self, dev: str) -> NvmeAddress | None:
        return None

    def ancestry(self, dev: str) -> str | None:
        return None

    def target_port(self, dev: str) -> str:
        return ""

    def is_on_only_scsi_host(self, dev: str) -> bool:
        return False

    def is_removed(self, dev: str, sysfs: str, wwid: str) -> bool:
        return False

    def cache_tokens(self) -> Mapping[str, object]:
        return {}

    def shared_listing(self) -> AbstractContextManager[None]:
        return nullcontext()

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]:
        return {}

    def path_size(self, dev: str) -> int | None:
        return None

    def attached_disks(self, is_confirmed: Callable[[str, str], bool] | None = None) -> Mapping[str, str]:
        return {}

    def attached_wwids(self) -> frozenset[str]:
        return frozenset()

    def sessions(self) -> tuple[IscsiSession, ...]:
        return ()

    def interrupted_disks(self) -> dict[str, bool]:
        return {}

    def access_state(self, dev: str) -> str:
        return ""

    def inodes(self) -> dict[str, int]:
        return {}

    def handled_at(self, dev: str) -> float | None:
        return None


def nvme_address(transport: str, address: str) -> NvmeAddress:
    """Parse the endpoints of a controller's connection from its `transport` and `address` attributes."""
    fields = dict(part.strip().partition("=")[::2] for part in address.split(",") if "=" in part)
    return NvmeAddress(transport, fields.get("traddr", address), fields.get("trsvcid", ""), fields.get("host_traddr", ""))
