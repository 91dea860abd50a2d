"""What a node tells of a multipath map. Its paths are named by the texts of their identities (`apply.host.path_identity`)."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Any, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from store.codes.entry import Code
from store.codes.storages import COPIED_LUN
from store.health.cells import Cell, LastKnown
from store.health.detail import WHOLE, Detail, read


class PathCounts(TypedDict):
    """How many paths there are, by class; `visible` are all of them, `expected` is None where there is no expectation."""

    usable: int
    active: int
    standby: int
    marginal: int
    failed: int
    visible: int
    expected: int | None
    expected_source: str


def no_paths() -> PathCounts:
    """The counts where nothing is known."""
    return PathCounts(usable=0, active=0, standby=0, marginal=0, failed=0, visible=0, expected=None, expected_source="none")


class ListedPath(Detail, frozen=True):
    """One path: its class (see `apply.health.classify`), the number of its path group, and the daemon's own words for its states.

    What it says of the disk at its end is told where the paths of its map do not say the same.
    """

    id: str = ""
    cls: str = msgspec.field(name="class", default="")
    group: int = 0
    chk: str = ""
    dm: str = ""
    dev_state: str = ""
    serial: str | UnsetType = UNSET
    product: str | UnsetType = UNSET
    size_bytes: int | UnsetType = UNSET
    lun_number: int | UnsetType = UNSET


class ToldAcceptance(Detail, frozen=True):
    """The acceptance in force: the edit that says so, who wrote it and why, until when (unix seconds, 0 = for ever)."""

    id: str = ""
    by: str = ""
    reason: str = ""
    expires: float = 0.0
    person: str | UnsetType = UNSET


class LastMap(LastKnown, frozen=True):
    """What was known last of a map that reads unknown."""

    flags: Sequence[Code] = []
    baseline: Sequence[str] = []


class MapDetail(Detail, frozen=True):
    """A map, there or missing. What a native NVMe subsystem tells of its paths has the same form, and is read as this too.

    `serials`, `vendors`, `products`, `path_sizes` (bytes, rounded as multipathd prints them) and `lun_numbers` are what its paths say of
    the disk at their ends: every value that one of them tells, so one of each if they lead to one disk.
    """

    alias: str | None = None
    vendor: str = ""
    product: str = ""
    size_bytes: int | None = None
    allowed: bool = False
    redundancy: str = "none"
    paths: PathCounts = msgspec.field(default_factory=no_paths)
    missing_paths: Sequence[str] = []
    flapping_paths: Sequence[str] | UnsetType = UNSET
    formerly_marginal_paths: Sequence[str] | UnsetType = UNSET
    """Paths whose marginal flag multipathd has cleared, and whose recovery time has not passed yet."""
    queueing: str = "none"
    flags: Sequence[Code] = []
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
    baseline: Sequence[str] = []
    """The paths that were learned or accepted."""
    priority: int | UnsetType = UNSET
    """The highest priority that multipathd is known to have given a path of it that serves I/O."""
    read_only: bool | UnsetType = UNSET
    """Whether the map is write-protected; UNSET if multipathd or an older version does not report it."""
    better_group: int | UnsetType = UNSET
    """The path group that I/O should switch to, if it is using a non-optimized group."""
    left_out: Sequence[str] | UnsetType = UNSET
    """The device names of this LUN's paths that exist on the host and that multipathd has not added to the map."""
    acked: ToldAcceptance | None = None
    health: str | UnsetType = UNSET
    """The state that a map would have that is `unexpected`."""
    last: LastMap | UnsetType = UNSET
    used_by: Annotated[Sequence[str], WHOLE] | UnsetType = UNSET
    """What uses the map on its node; UNSET if that is not known, which is not the same as nothing."""


class UnknownMap(Detail, frozen=True):
    """What is told of a map while nothing is known of it; `last` is what was told when something was."""

    alias: str | None = None
    allowed: bool = False
    answered: float | UnsetType = UNSET
    """When multipathd last told of its maps (unix seconds)."""
    last: Mapping[str, Any] | UnsetType = UNSET
    flags: Sequence[Code] | UnsetType = UNSET
    serials: Sequence[str] | UnsetType = UNSET
    confirmed_serials: Sequence[str] | UnsetType = UNSET
    """Without `last`, these three carry the risks and serial numbers that the node remembers from before its restart."""


class MapMeasures(Detail, frozen=True):
    """What changes without meaning anything: counters, countdowns, numbers that the kernel gives anew at each boot."""

    sysfs: str = ""
    devs: Mapping[str, str] = {}
    """The device name of each path."""
    priorities: Mapping[str, int] = {}
    queueing_raw: str = ""
    path_faults: int = 0
    switch_grp: int = 0
    map_loads: int = 0
    total_q_time: int = 0
    q_timeouts: int = 0


def listed_paths(detail: Mapping[str, Any]) -> Iterator[tuple[ListedPath, Mapping[str, Any]]]:
    """Each path as it is read, and with all that its node told of it, which is shown as it is."""
    listed = detail.get("path_list")
    for path in listed if isinstance(listed, list | tuple) else ():
        if isinstance(path, Mapping):
            yield read(path, ListedPath), path


def with_uses(cell: Cell, uses: Sequence[str]) -> Cell:
    """A map's cell that tells what uses the map; that it carries a copy of another LUN's volume group is a flag too."""
    detail = {**cell.detail, "used_by": list(uses)}
    if any(use.startswith("copy:") for use in uses):
        detail["flags"] = [*detail.get("flags", ()), COPIED_LUN]
    return msgspec.structs.replace(cell, detail=detail)
