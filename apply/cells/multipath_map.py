"""The contents of a multipath map's cell (its health on one node): the detail, and volatile measures such as counters.

Paths are named by their identities (`apply.host.identity.path_identity`).
"""

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from typing import Annotated, Any, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from apply.cells.guests import Guests
from store.codes.entry import Code
from store.codes.storages import COPIED_LUN, VG_ON_TWO_LUNS
from store.health.cells import Cell, LastKnown
from store.health.detail import ALL_OR_NOTHING, Detail, read_detail

BLOCKED = "blocked"
"""The `dev_state` of a path whose remote port, session or controller cannot carry I/O, and that has not failed yet.

Its class may still be a usable one (see `apply.health.classify`), so a rule that needs a working path must check both.
"""


class PathCounts(TypedDict):
    """The number of paths in each class. `visible` is the total, and `expected` is None if no number is expected."""

    usable: int
    active: int
    standby: int
    marginal: int
    failed: int
    visible: int
    expected: int | None
    expected_source: str


def no_paths() -> PathCounts:
    """Return the counts of a map whose paths are unknown."""
    return PathCounts(usable=0, active=0, standby=0, marginal=0, failed=0, visible=0, expected=None, expected_source="none")


class ListedPath(Detail, frozen=True):
    """One path: its class (see `apply.health.classify`), its path group number, and its raw states from multipathd.

    The fields that describe the disk are set only if the paths of the map disagree on them.
    """

    id: str = ""
    cls: str = msgspec.field(name="class", default="")
    """The path class. It is sent as `class`."""
    group: int = 0
    chk: str = ""
    """The path checker's state."""
    dm: str = ""
    """The path's state in device-mapper."""
    dev_state: str = ""
    serial: str | UnsetType = UNSET
    product: str | UnsetType = UNSET
    size_bytes: int | UnsetType = UNSET
    lun_number: int | UnsetType = UNSET
    access_state: str | UnsetType = UNSET
    """The ALUA state of a path with a usable class, if it is known to allow no I/O (see `apply.host.kernel.access_states`)."""


class ReportedAcceptance(Detail, frozen=True):
    """The active acceptance: its edit, author, reason and expiry (unix seconds, 0 = never)."""

    id: str = ""
    by: str = ""
    reason: str = ""
    expires: float = 0.0
    person: str | UnsetType = UNSET


class LastMap(LastKnown, frozen=True):
    """The last known state of a map whose state is now unknown."""

    flags: Sequence[Code] = []
    """The codes of problems that need attention in addition to the reasons for the state."""
    baseline: Sequence[str] = []


class LeftOutObstacle(StrEnum):
    """The reason why a device that is not in its map cannot simply be added."""

    NONE = "none"
    SIZE = "size"  # the device is larger than the map
    RETIREMENT = "retirement"  # the LUN is being retired
    IN_USE = "in-use"  # the device is used directly


class MapDetail(Detail, frozen=True):
    """An existing or missing map. The paths of a native NVMe subsystem have the same form and are also read with this type.

    `serials`, `vendors`, `products`, `path_sizes` (bytes, rounded as multipathd prints them) and `lun_numbers` contain every value
    that a path reports about its disk. Each has a single value if all paths lead to the same disk.
    """

    alias: str | None = None
    vendor: str = ""
    product: str = ""
    size_bytes: int | None = None
    allowed: bool = False
    """Whether the LUN is configured and enabled, and therefore belongs on the allow-list."""
    redundancy: str = "none"
    """The remaining path redundancy, as a value of `apply.health.classify.Redundancy`."""
    paths: PathCounts = msgspec.field(default_factory=no_paths)
    missing_paths: Sequence[str] = []
    paths_arriving: bool | UnsetType = UNSET
    """True if all listed paths are usable, and devices are arriving, enough to replace any `missing_paths`."""
    flapping_paths: Sequence[str] | UnsetType = UNSET
    formerly_marginal_paths: Sequence[str] | UnsetType = UNSET
    """Paths whose marginal flag multipathd has cleared, and whose recovery time has not passed yet."""
    slow_paths: Sequence[str] | UnsetType = UNSET
    erring_paths: Sequence[str] | UnsetType = UNSET
    """Usable paths that are much slower than the others of their group, or that alone have errors. The figures are not sent."""
    queueing: str = "none"
    """The queueing mode: whether I/O is queued while no path is usable."""
    flags: Sequence[Code] = []
    """The codes of problems that need attention in addition to the reasons for the state."""
    path_list: Sequence[ListedPath] = []
    serials: Sequence[str] | UnsetType = UNSET
    vendors: Sequence[str] | UnsetType = UNSET
    products: Sequence[str] | UnsetType = UNSET
    path_sizes: Sequence[int] | UnsetType = UNSET
    lun_numbers: Sequence[int] | UnsetType = UNSET
    confirmed_serials: Sequence[str] | UnsetType = UNSET
    confirmed_products: Sequence[str] | UnsetType = UNSET
    """The serial numbers and product names that an admin has confirmed to be one disk."""
    accepted_size: int | UnsetType = UNSET
    """A smaller size in bytes that an admin has accepted and that this map does not have yet."""
    resizing: bool | UnsetType = UNSET
    """True while the other nodes are following this node's resize, so that their smaller size is no problem yet."""
    grown_from: int | UnsetType = UNSET
    """The former size in bytes, for a minute after the LUN has begun to grow here. Another node with that size is not behind yet."""
    is_new: bool | UnsetType = UNSET
    """True in the first minute of an unconfigured map, in which further paths may arrive."""
    baseline: Sequence[str] = []
    """The paths that were learned or accepted."""
    priority: int | UnsetType = UNSET
    """The highest priority that multipathd is known to have given to a path of this map that serves I/O."""
    read_only: bool | UnsetType = UNSET
    """Whether the map is write-protected; UNSET if multipathd does not report it."""
    active_group: int | UnsetType = UNSET
    """The path group that carries the I/O; UNSET if there is none."""
    better_group: int | UnsetType = UNSET
    """The path group that I/O should switch to, if it is using a non-optimized group."""
    left_out: Sequence[str] | UnsetType = UNSET
    """The device names of this LUN's paths that exist on the host and that multipathd has not added to the map."""
    left_out_paths: Sequence[str] | UnsetType = UNSET
    """The `missing_paths` that are known to be running devices in `left_out`, so that their loss is no fault of the SAN."""
    left_out_obstacle: str | UnsetType = UNSET
    """A value of `LeftOutObstacle` if a path is left out."""
    wrong_devices: Sequence[str] | UnsetType = UNSET
    """The device names of the map's paths that lead to another disk."""
    acked: ReportedAcceptance | None = None
    """The admin's acceptance of changed paths that is in force on this node, if any."""
    monitor_only: bool | UnsetType = UNSET
    """For a missing map, True if the node is in monitor mode and therefore does not create it."""
    health: str | UnsetType = UNSET
    """For a map in the state `unexpected`, the state that it would otherwise have."""
    last: LastMap | UnsetType = UNSET
    """The last known state, if the current state is unknown."""
    used_by: Annotated[Sequence[str], ALL_OR_NOTHING] | UnsetType = UNSET
    """The users of the map on its node. UNSET means unknown, whereas an empty list means unused."""
    guests: Guests | UnsetType = UNSET
    """The running guests on the map. UNSET means unknown."""

    @property
    def blocked_paths(self) -> list[str]:
        """The identities of the paths that are `BLOCKED`."""
        return [path.id for path in self.path_list if path.dev_state == BLOCKED]

    @property
    def has_new_block(self) -> bool:
        """Whether a path is blocked, but still counts as usable. The state and the counts then say too much, and I/O may wait."""
        return any(path.dev_state == BLOCKED and path.cls != "suspect" for path in self.path_list)

    def path_ids(self, *classes: str) -> list[str]:
        """Return the identities of the listed paths that are in one of `classes`."""
        return [path.id for path in self.path_list if path.cls in classes and path.id]


class UnknownMap(Detail, frozen=True):
    """The detail of a map whose state is unknown. `last` is the last detail that was reported while it was known."""

    alias: str | None = None
    allowed: bool = False
    """Whether the LUN is configured and enabled, and therefore belongs on the allow-list."""
    answered: float | UnsetType = UNSET
    """When multipathd last listed its maps (unix seconds)."""
    last: Mapping[str, Any] | UnsetType = UNSET
    flags: Sequence[Code] | UnsetType = UNSET
    serials: Sequence[str] | UnsetType = UNSET
    confirmed_serials: Sequence[str] | UnsetType = UNSET
    """Without `last`, these three carry the risks and serial numbers that the node remembers from before its restart."""


class MapMeasures(Detail, frozen=True):
    """Volatile values that do not affect health: counters, countdowns, and numbers that the kernel reassigns at each boot."""

    sysfs: str = ""
    """The map's kernel device name, such as `dm-3`."""
    devs: Mapping[str, str] = {}
    """The device name of each path."""
    priorities: Mapping[str, int] = {}
    queueing_raw: str = ""
    path_faults: int = 0
    switch_grp: int = 0
    """The number of path group switches."""
    map_loads: int = 0
    total_q_time: int = 0
    """The total time in seconds for which I/O was queued."""
    q_timeouts: int = 0
    """How often queueing ended because its time ran out."""


def listed_paths(detail: Mapping[str, Any]) -> Iterator[tuple[ListedPath, Mapping[str, Any]]]:
    """Yield each path both parsed and raw. The raw form has every field that its node reported, and is shown unchanged."""
    listed = detail.get("path_list")
    for path in listed if isinstance(listed, list | tuple) else ():
        if isinstance(path, Mapping):
            yield read_detail(path, ListedPath), path


def with_uses(cell: Cell, uses: Sequence[str], guests: Guests | None = None) -> Cell:
    """Return a map's cell with the map's users added. Also flag a map whose volume group is also on another LUN."""
    detail = {**cell.detail, "used_by": list(uses)}
    if guests is not None:
        detail["guests"] = guests.to_plain()
    for prefix, code in (("copy:", COPIED_LUN), ("twin:", VG_ON_TWO_LUNS)):
        if any(use.startswith(prefix) for use in uses):
            detail["flags"] = [*detail.get("flags", ()), code]
    return msgspec.structs.replace(cell, detail=detail)
