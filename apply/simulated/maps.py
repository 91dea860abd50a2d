"""Maps, paths and path groups as the simulated daemon and kernel represent them."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from math import ceil

from apply.simulated.conf.devices import QUEUE_IF_NO_PATH
from apply.simulated.conf.model import MapOptions
from apply.simulated.lun_file import SECTOR_BYTES, LunSpec, PathCondition, PathSpec

MAX_DM_NAME_BYTES = 127
"""The longest name that device-mapper accepts, in bytes."""

SELECTORS = frozenset({"round-robin", "queue-length", "service-time", "historical-service-time", "io-affinity"})
CHECKERS = frozenset({"tur", "directio", "readsector0", "rdac", "emc_clariion", "hp_sw", "cciss_tur", "none"})
PRIORITIZERS = frozenset(
    {
        "const", "sysfs", "alua", "ana", "emc", "rdac", "ontap", "hp_sw", "hds", "random", "weightedpath", "path_latency", "datacore",
        "iet", "none",
    }
)  # fmt: skip
_FEATURE_RANGES = {"pg_init_retries": (1, 50), "pg_init_delay_msecs": (0, 60000)}


class SimulatedPath:
    """One path device. `failures` is the kernel's count since the map's table was loaded."""

    __slots__ = ("checker", "failures", "lun", "map", "marginal", "prio_known", "spec", "state")

    def __init__(self, lun: LunSpec, spec: PathSpec, state: PathCondition) -> None:
        self.lun = lun
        self.spec = spec
        self.state = state
        self.map: SimulatedMap | None = None
        self.failures = 0
        self.checker: str | None = None
        self.prio_known = True
        self.marginal = spec.marginal

    @property
    def sectors(self) -> int:
        return (self.lun.size_bytes if self.spec.size_bytes is None else self.spec.size_bytes) // SECTOR_BYTES

    @property
    def usable(self) -> bool:
        """Whether the daemon counts the path as active. A path without a checker never counts."""
        return self.state.usable and self.checker is not None

    @property
    def fails_checks(self) -> bool:
        """Whether the array rejects the command of the path's checker."""
        return self.checker in self.lun.rejected_checkers

    @property
    def prio(self) -> int:
        return self.spec.prio if self.prio_known else -1


@dataclass(slots=True)
class SimulatedGroup:
    """A path group of a loaded table."""

    paths: list[SimulatedPath]

    @property
    def prio(self) -> int:
        """The mean priority of the usable paths, 0 without any."""
        usable = [p.prio for p in self.paths if p.usable]
        return int(sum(usable) / len(usable)) if usable else 0

    @property
    def enabled(self) -> int:
        return sum(p.usable for p in self.paths)

    @property
    def alive(self) -> bool:
        return any(p.state.alive for p in self.paths)

    @property
    def marginal(self) -> bool:
        return all(p.marginal for p in self.paths)


@dataclass(slots=True)
class Recovery:
    """The state of a map that has no usable path and queues for a limited time. `counted` seconds are already in its statistics."""

    since: float
    ticks: int
    counted: int = 0
    expired: bool = False


@dataclass(slots=True)
class MapStatistics:
    """The statistics that every `reconfigure` resets."""

    path_faults: int = 0
    switch_group: int = 0
    map_loads: int = 0
    queueing_seconds: int = 0
    queueing_timeouts: int = 0
    failures: int = 0


@dataclass(eq=False, slots=True)
class SimulatedMap:
    """One device-mapper device with a multipath table. `queueing` is the kernel's flag, and `active` is an index into `groups`."""

    wwid: str
    name: str
    minor: int
    options: MapOptions
    sectors: int
    hwhandler: str = "0"
    groups: list[SimulatedGroup] = field(default_factory=list)
    active: int = 0
    queueing: bool = False
    queueing_disabled: bool = False
    action: str = ""
    counters: MapStatistics = field(default_factory=MapStatistics)
    recovery: Recovery | None = None
    failback_due: float | None = None
    table: tuple[object, ...] = ()
    isolates_failed_paths: bool = False
    is_bio_based: bool = False
    """Whether the map was created with `queue_mode bio`. A map keeps its mode, whatever the configuration asks for later."""
    registered: bool = False
    """Whether the daemon has the map's reservation key marked as registered. The keys themselves are not simulated."""
    rejected: bool = False
    """Whether the last `reconfigure` rejected the map or found no path of it, and could not remove it. Its own section is then ignored."""

    @property
    def paths(self) -> list[SimulatedPath]:
        return [p for g in self.groups for p in g.paths]

    @property
    def usable(self) -> int:
        return sum(g.enabled for g in self.groups)

    @property
    def retry(self) -> str:
        """The effective `no_path_retry`, which is `fail` if queueing was disabled by command."""
        return "fail" if self.queueing_disabled else self.options.no_path_retry

    @property
    def features(self) -> str:
        """The features as the kernel reports them: with a leading count, in its own order, and without the modes `rq` and `mq`."""
        words = list(self.options.features)
        ordered = [QUEUE_IF_NO_PATH] if self.queueing else []
        for name in ("pg_init_retries", "pg_init_delay_msecs"):
            if name in words:
                index = words.index(name)
                ordered += words[index : index + 2]
        if self.is_bio_based:
            ordered += ["queue_mode", "bio"]
        return " ".join([str(len(ordered)), *ordered])

    def best_group(self) -> int:
        """Return the index of the group to use: the highest priority, then the most usable paths, then the first."""
        ranks = [(g.prio, g.enabled, -n) for n, g in enumerate(self.groups) if g.enabled]
        return -max(ranks)[2] if ranks else 0

    def table_signature(self) -> tuple[object, ...]:
        """Return the values that define the kernel's table. A change requires a reload. Queueing is set by message and is excluded."""
        groups = tuple(tuple(p.spec.dev_t for p in g.paths) for g in self.groups)
        return (self.options.selector, self.options.features, self.hwhandler, self.sectors, groups)


def group_paths(policy: str, paths: Sequence[SimulatedPath], *, isolate_failed: bool = False) -> list[SimulatedGroup]:
    """Group paths in table order: by descending priority, then by descending number of usable paths.

    With `isolate_failed`, a failed path has an unknown priority, so `group_by_prio` puts it into a separate group. If the LUN file
    names no port group, paths with equal priorities count as one.
    """
    if policy == "multibus":
        return [SimulatedGroup(list(paths))] if paths else []
    keys: dict[str, Callable[[SimulatedPath], object]] = {
        "group_by_prio": lambda p: p.prio if p.state.alive or not isolate_failed else None,
        "group_by_tpg": lambda p: (p.spec.port_group, p.spec.prio if p.spec.port_group is None else None),
        "group_by_serial": lambda p: p.lun.serial,
        "group_by_node_name": lambda p: p.spec.target_wwnn,
    }
    key = keys.get(policy)
    groups: dict[object, SimulatedGroup] = {}
    for n, path in enumerate(paths):
        groups.setdefault(key(path) if key else n, SimulatedGroup([])).paths.append(path)
    return sorted(groups.values(), key=lambda g: (-g.prio, -g.enabled))


def table_accepted(options: MapOptions) -> bool:
    """Return whether the kernel accepts a table with these options, which requires a known selector and valid features."""
    selector = options.selector.split()
    if not selector or selector[0] not in SELECTORS:
        return False
    words = list(options.features)
    while words:
        word = words.pop(0)
        if word == "queue_mode":
            if not words or words.pop(0) not in ("bio", "rq", "mq"):
                return False
        elif word in _FEATURE_RANGES:
            low, high = _FEATURE_RANGES[word]
            number = words.pop(0) if words else ""
            if not (number.isascii() and number.isdigit()) or not low <= int(number) <= high:
                return False
        else:
            return False
    return True


def name_accepted(name: str) -> bool:
    """Return whether device-mapper accepts the name. Names that it would mangle are accepted too."""
    return 0 < len(name.encode("utf-8", "surrogateescape")) <= MAX_DM_NAME_BYTES


def common_sectors(paths: Sequence[SimulatedPath]) -> int | None:
    """Return the size on which the paths agree, or None if they differ. Paths of size 0 are ignored, unless all have that size.

    Of several LUNs that share a WWID only the first is considered, so that tests can merge different disks into one map.
    """
    sizes = {path.sectors for path in paths if path.lun is paths[0].lun} - {0}
    return None if len(sizes) > 1 else max(sizes, default=0)


def seconds_until(due: float, now: float) -> int:
    """Return the seconds until `due`, rounded up and never negative."""
    return max(0, ceil(due - now))
