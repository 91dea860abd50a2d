"""The SAN disks that a node has without a multipath map: what prevents each map, and what a map would take the disk from."""

from collections.abc import Sequence
from enum import StrEnum

from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class Cause(StrEnum):
    """Why a LUN has no map."""

    NO_DAEMON = "no-multipathd"
    BLACKLIST = "blacklist"
    MISSING_PROPERTY = "missing-property"
    ALLOW_LIST = "allow-list"
    SIZES_DIFFER = "sizes-differ"
    IN_USE = "in-use"
    NATIVE_OFF = "native-multipath-off"


class Obstacle(Detail, frozen=True, omit_defaults=True):
    """One `Cause`. `value` is the daemon's state, the rule, the property, the value of `find_multipaths`, or the sizes."""

    cause: str = ""
    value: str = ""
    place: str = ""
    """The file and the line of a blacklist rule. It is empty if only the running multipathd has the rule."""
    exception: str = ""
    """The narrowest entry of `blacklist_exceptions` that lifts the obstacle.

    It is empty for a rule that matches by WWID, and for one that matches by property if no exception is safe.
    """
    admits: tuple[str, ...] = ()
    """The first of the other disks that are excluded now, and would not be with the exception."""
    more_admitted: int = 0


class UnmappedDisk(Detail, frozen=True, omit_defaults=True):
    """One LUN. `targets` are the lower-case iSCSI targets of its paths."""

    wwid: str = ""
    devs: tuple[str, ...] = ()
    size_bytes: int = 0
    targets: tuple[str, ...] = ()


class UnmappedGroup(Detail, frozen=True, omit_defaults=True):
    """The LUNs of one array model that have no map for the same reasons. All lists of texts are for people."""

    luns: tuple[UnmappedDisk, ...] = ()
    vendor: str = ""
    product: str = ""
    array_ports: tuple[str, ...] = ()
    obstacles: tuple[Obstacle, ...] = ()
    users: tuple[str, ...] = ()
    named_in: tuple[str, ...] = ()
    """The boot files and the guests' configurations that name a path, or something that udev finds on a path."""
    manager: str = ""
    """The other software that provides the disk, or may have attached it."""
    is_boot_disk: bool = False
    is_retired: bool = False
    unknown: str = ""
    """The reason why there may be further users or entries."""
    native_is_off: bool = False
    """Whether the LUNs are NVMe namespaces that have several devices because of `nvme_core.multipath=N`."""


class UnmappedFacts(Facts, frozen=True):
    """The LUNs without a map, including those that multipathd ignores. `omitted` counts those that do not fit into the cell."""

    SUBJECT = "unmapped"

    groups: Sequence[UnmappedGroup] = ()
    omitted: int = 0
    has_managed_files: bool = False
    """Whether Pathmesh has written its drop-in. Without an agent, only that shows that Pathmesh manages the host."""
