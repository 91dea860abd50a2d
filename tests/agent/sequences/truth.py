"""The true state of the hosts, and what the manual promises an admin about it.

This model imports nothing from Pathmesh. Its numbers are those in the documentation, so a change of the product does not change them.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum, IntEnum

NODES = ("n1", "n2", "n3")
LUNS = ("3600140500000000a0000000000000001", "3600140500000000b0000000000000002")
PATHS = (0, 1, 2, 3)
FIRST_SIZE_GIB = 64
SERIALS = ("S1", "S2", "S3")
FLAP_FAILURES, FLAP_SECONDS = 3, 600
GUESTS = {100 * (n + 1) + number: (node, wwid) for n, node in enumerate(NODES) for number, wwid in enumerate(LUNS)}
"""The node and the LUN of each guest, by its ID. It runs whenever the LUN has a map."""
IO_FAILING, FILE_SYSTEM_ERRORS = AUDIT_FAULTS = ("io-failing", "file-system-errors")
"""The errors that the audit finds on a LUN whose paths may all be up."""
RISKS_DATA = ("lun-shrunk", "merged-luns")
WAITING_RETIREMENT = "retire-users-remain"


class Level(IntEnum):
    """How bad something is. The values are the exit statuses of `pathmesh check`."""

    OK = 0
    WARNING = 1
    CRITICAL = 2


class PathState(Enum):
    """The state of one path. multipathd leaves a path out if it returns with a size that differs from its map's."""

    UP = "up"
    FAILED = "failed"
    GONE = "gone"
    LEFT_OUT = "left out"


@dataclass
class HostLun:
    """One LUN on one host. Sizes are in GiB: `size` is what the paths report, and `map_size` is None while there is no map."""

    paths: list[PathState] = field(default_factory=lambda: [PathState.UP] * len(PATHS))
    size: int = FIRST_SIZE_GIB
    map_size: int | None = FIRST_SIZE_GIB
    expected: set[int] = field(default_factory=lambda: set(PATHS))
    known_size: int = FIRST_SIZE_GIB
    """The largest size that the agent has seen the map use, unless an admin has accepted a smaller one since."""
    accepted_size: int | None = None
    """A size that an admin has accepted, and that the map has not had since."""
    serial: str = SERIALS[0]
    seen_serial: str = SERIALS[0]
    """The serial number that the agent saw last."""
    failures: dict[int, list[float]] = field(default_factory=dict)
    """When the running agent saw each path fail."""
    seen_at_risk: bool = False
    """Whether the agent has seen the LUN shrunk, and has not seen the end of that."""
    faults: set[str] = field(default_factory=set)
    accepted_faults: set[str] = field(default_factory=set)
    """Subsets of `AUDIT_FAULTS`. An acceptance outlasts its fault."""

    def having(self, *states: PathState) -> set[int]:
        return {path for path in PATHS if self.paths[path] in states}

    @property
    def usable(self) -> int:
        return len(self.having(PathState.UP))

    @property
    def in_map(self) -> set[int]:
        return self.having(PathState.UP, PathState.FAILED)

    @property
    def shrunk(self) -> bool:
        return bool(self.in_map) and self.size < max(self.known_size, self.map_size or 0)

    def flapping(self, now: float) -> bool:
        recent = ([at for at in times if now - at < FLAP_SECONDS] for times in self.failures.values())
        return any(len(times) >= FLAP_FAILURES for times in recent)

    def set_path(self, path: int, state: PathState, now: float) -> None:
        """Let a path fail, vanish or return. A path that is not in the map cannot fail."""
        before = self.paths[path]
        if (state is PathState.FAILED and path not in self.in_map) or (state is PathState.UP and before is PathState.LEFT_OUT):
            return
        if state is PathState.UP and before is PathState.GONE:
            self.map_size = self.map_size or self.size
            state = PathState.UP if self.size == self.map_size else PathState.LEFT_OUT
        if before is PathState.UP and state is not PathState.UP:
            self.failures.setdefault(path, []).append(now)
        self.paths[path] = state

    def resize_map(self) -> None:
        """Run `multipathd resize map`, and then `multipathd add path` for each path that was left out."""
        if self.in_map:
            self.map_size = self.size
        if self.map_size == self.size:
            self._add_left_out_paths()

    def reboot(self) -> None:
        self.faults.clear()
        self._add_left_out_paths()
        self.map_size = self.size if self.in_map else None

    def _add_left_out_paths(self) -> None:
        self.paths = [PathState.UP if state is PathState.LEFT_OUT else state for state in self.paths]

    def observe(self) -> None:
        """Note what the agent sees in a poll."""
        if not self.in_map:
            return
        if self.size == self.map_size and (self.size > self.known_size or self.size == self.accepted_size):
            self.known_size, self.accepted_size = self.size, None
        self.seen_at_risk, self.seen_serial = self.shrunk, self.serial


@dataclass
class Truth:
    """All hosts. A node in `stopped` has no running agent."""

    luns: dict[tuple[str, str], HostLun] = field(default_factory=lambda: {(node, wwid): HostLun() for node in NODES for wwid in LUNS})
    stopped: set[str] = field(default_factory=set)
    maintenance: set[str] = field(default_factory=set)
    paths_accepted: set[str] = field(default_factory=set)
    """The LUNs with accepted paths. Nodes then differ in their expectations, which may be worth a warning."""
    confirmed_serials: dict[str, set[str]] = field(default_factory=dict)
    retiring: set[str] = field(default_factory=set)
    """The LUNs for which `lun retire --dead` waits. They are no longer configured, so no node is expected to have them."""

    def serials(self, wwid: str, nodes: Iterable[str] = NODES) -> set[str]:
        return {self.luns[node, wwid].seen_serial for node in nodes}

    def two_disks(self, wwid: str, nodes: Iterable[str] = NODES) -> bool:
        """Return whether these nodes have seen different disks behind the WWID, and no admin has confirmed that they are one."""
        serials = self.serials(wwid, nodes)
        return len(serials) > 1 and not serials <= self.confirmed_serials.get(wwid, set())

    def counted(self) -> list[tuple[str, str]]:
        """Return the node and WWID of each LUN whose state is known and counts."""
        return [(node, wwid) for node, wwid in self.luns if node in self.counted_nodes() and wwid not in self.retiring]

    def counted_nodes(self) -> set[str]:
        return set(NODES) - self.stopped - self.maintenance

    def must_list(self) -> set[tuple[str, str, str]]:
        """Return the node, WWID and code of exactly those findings that come from the audit's facts and from tasks."""
        found = set()
        for (node, wwid), lun in self.luns.items():
            if node in self.counted_nodes():
                codes = (lun.faults - lun.accepted_faults) | ({WAITING_RETIREMENT} if wwid in self.retiring else set())
                found |= {(node, wwid, code) for code in codes}
        return found

    def at_least(self, node: str, wwid: str, now: float) -> Level:
        """Return the best level that an interface may show for a LUN on a node."""
        lun = self.luns[node, wwid]
        return Level.CRITICAL if lun.faults - lun.accepted_faults and node not in self.stopped else self.map_at_least(node, wwid, now)

    def map_at_least(self, node: str, wwid: str, now: float) -> Level:
        """Return the best state of a cell in the matrix, which describes only the map and its paths."""
        lun = self.luns[node, wwid]
        if wwid in self.retiring:
            return Level.WARNING
        if lun.seen_at_risk or self.two_disks(wwid, {node, *set(NODES) - self.maintenance}):
            return Level.CRITICAL
        if node in self.stopped:
            return Level.WARNING
        if not lun.usable:
            return Level.CRITICAL
        lost_paths = lun.having(PathState.FAILED) or lun.expected - lun.in_map
        return Level.WARNING if lost_paths or lun.flapping(now) or lun.size != lun.map_size else Level.OK

    def at_most(self, node: str, wwid: str, now: float) -> Level:
        """Return the worst level that is not a false alarm for a LUN on a node whose agent runs."""
        lun, everywhere = self.luns[node, wwid], [self.luns[name, wwid] for name in NODES]
        if not lun.usable or self.two_disks(wwid) or any(each.seen_at_risk for each in everywhere):
            return Level.CRITICAL
        if lun.faults - lun.accepted_faults:
            return Level.CRITICAL
        if lun.accepted_size and lun.accepted_size < lun.known_size:  # the node has not rescanned a LUN that is known to have shrunk
            return Level.CRITICAL
        may_flap = any(len(times) >= FLAP_FAILURES and now - times[-1] < FLAP_SECONDS + 60 for times in lun.failures.values())
        sizes = {size for each in everywhere for size in (each.size, each.map_size)}
        return Level.WARNING if lun.usable < len(PATHS) or may_flap or len(sizes) > 1 or wwid in self.paths_accepted else Level.OK

    def cluster_at_least(self, now: float) -> Level:
        """Return the best level that an interface may show for the cluster."""
        return max((self.at_least(node, wwid, now) for node, wwid in self.luns if node not in self.maintenance), default=Level.OK)
