"""The timeouts and settings that decide how a node's LUNs fail over. Times are in seconds."""

from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.boot import UNLIMITED
from apply.cells.audit.facts import Facts
from store.health.detail import Detail

ISCSI, FC, NVME, NVME_FC, OTHER_TRANSPORT = "iscsi", "fc", "nvme", "nvme-fc", "other"
MAX_STALL_SECONDS = 30
"""The default timeout of a SCSI disk, and thus of a Linux guest's disk."""
UNIFORM, ASYMMETRIC = "uniform", "asymmetric"
"""The paths are in several ALUA port groups, whose access states are known to be equal, or may differ."""


class PathTimeouts(Detail, frozen=True, omit_defaults=True, order=True):
    """The times that follow from the timeouts of one path. `stall` and `hold` can be `UNLIMITED`."""

    transport: str = ""
    """Empty if the timeouts cannot be read."""
    stall: int = 0
    """How long the transport's own timers delay a failover."""
    silent_stall: int = 0
    """The shortest stall if the path falls silent. It is 0 if pings detect that, so that `stall` applies."""
    hold: int = 0
    """How long the transport holds I/O after it has lost its connection."""
    setting: str = ""
    """The attribute in sysfs that contributes most to `stall`."""
    pings_off: bool = False


class Setting(Detail, frozen=True):
    """The value of a multipath.conf keyword that is in effect, and its origin for people."""

    keyword: str = ""
    value: str = ""
    origin: str = ""


class ArraySettings(Detail, frozen=True):
    """The settings with which multipathd treats some LUNs of one array model."""

    vendor: str = ""
    product: str = ""
    has_entry: bool = True
    """Whether a built-in or local `device` section matches the model."""
    settings: Sequence[Setting] = ()


class FailoverGroup(Detail, frozen=True, omit_defaults=True):
    """Maps, or native NVMe subsystems, with equal facts."""

    timeouts: Sequence[PathTimeouts] = ()
    """The distinct timeouts of the paths."""
    has_failover: bool = False
    """Whether there are several paths."""
    is_native: bool = False
    """Whether `luns` has the NQNs of native NVMe subsystems, which have none of the following facts."""
    map_request_kb: int = 0
    path_request_kb: int = 0
    """The `max_sectors_kb` of the map, and the lowest one of its paths. 0 means unknown."""
    alua: str = ""
    """`UNIFORM`, `ASYMMETRIC`, or empty if the device reports no ALUA or the paths have one port group."""
    array: ArraySettings | None = None
    luns: Sequence[str] = ()


class FailoverFacts(Facts, frozen=True):
    """The facts of all maps and native NVMe subsystems of one node."""

    SUBJECT = "failover"

    groups: Sequence[FailoverGroup] = ()
    maps_unknown: str = ""
    """The reason why `groups` has no maps."""
    targets_without_pings: Sequence[str] = ()
    """Some of the iSCSI targets whose sessions send no pings, and belong to a map with several paths."""
    unmapped: Sequence[str] = ()
    """The WWIDs of the SCSI disks that have several paths and no map, including those that multipathd ignores."""
    simulated: bool = False
    """Whether the host is simulated, so that it has neither timeouts nor request sizes."""
    on_removed_disks: str | UnsetType = UNSET
    """The abbreviated list of the used volumes below which the kernel has removed a disk."""


def longest(*times: int) -> int:
    """Return the longest of these times, which may be `UNLIMITED`."""
    return UNLIMITED if UNLIMITED in times else max(times)


def total(*times: int) -> int:
    """Return the sum of these times, which may be `UNLIMITED`."""
    return UNLIMITED if UNLIMITED in times else sum(times)
