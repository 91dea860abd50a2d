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
BLOCKED_SECONDS = 20
GROWTH_SECONDS = 60
AFTER_UDEV_SECONDS, MAX_ARRIVING_SECONDS = 30, 600
GUESTS = {100 * (n + 1) + number: (node, wwid) for n, node in enumerate(NODES) for number, wwid in enumerate(LUNS)}
"""The node and the LUN of each guest, by its ID. It runs whenever the LUN has a map."""
DOMAINS = {wwid: f"kvm{number}" for number, wwid in enumerate(LUNS)}
"""The name of a libvirt guest beside those. It exists only while it is paused on `PAUSING_NODE`, or runs on both `WRITERS`."""
PAUSING_NODE = "n2"
GUEST_PAUSED, GUEST_RUNNING_TWICE = GUEST_FAULTS = ("guest-paused", "guest-running-twice")
IO_FAILING, FILE_SYSTEM_ERRORS = AUDIT_FAULTS = ("io-failing", "file-system-errors")
"""The errors that the audit finds on a LUN whose paths may all be up."""
RISKS_DATA = ("lun-shrunk", "merged-luns", "mounted-twice", GUEST_RUNNING_TWICE)
NEVER_HIDDEN = ("all-paths-failed", "no-paths", "io-hangs", IO_FAILING, "mounted-twice", *GUEST_FAULTS)
"""The codes of these sequences that a node's maintenance does not hide."""
WRITERS = ("n1", "n2")
"""The nodes of a double mount."""
WAITING_RETIREMENT = "retire-users-remain"


def place_of(guest: dict) -> tuple[str, str]:
    """Return the node and the LUN of a guest in an answer."""
    if guest["id"] is not None:
        return GUESTS[guest["id"]]
    [wwid] = [wwid for wwid, name in DOMAINS.items() if name == guest["name"]]
    return guest["node"], wwid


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
    SCANNED = "scanned"
    HANDLED = "handled"
    LEFT_OUT = "left out"


ARRIVING = (PathState.SCANNED, PathState.HANDLED)
NEXT_STEP_BACK = {PathState.GONE: PathState.SCANNED, PathState.SCANNED: PathState.HANDLED}
"""The states through which a removed path returns. Any other path is up after one step."""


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
    may_grow_until: float = 0.0
    """Until when the map may be smaller than its paths without a problem."""
    serial: str = SERIALS[0]
    seen_serial: str = SERIALS[0]
    """The serial number that the agent saw last."""
    failures: dict[int, list[float]] = field(default_factory=dict)
    """When the running agent saw each path fail."""
    blocked: dict[int, float] = field(default_factory=dict)
    """The paths whose remote port is blocked, each with the time of the first poll that could see that."""
    possible_failures: dict[int, list[float]] = field(default_factory=dict)
    """When a block of each path may have counted as a failure."""
    awaited: dict[int, float] = field(default_factory=dict)
    """Until when a path may be arriving without a problem. That requires an agent that has not seen its outage."""
    seen_at_risk: bool = False
    """Whether the agent has seen the LUN shrunk, and has not seen the end of that."""
    faults: set[str] = field(default_factory=set)
    accepted_faults: set[str] = field(default_factory=set)
    """Subsets of `AUDIT_FAULTS`. An acceptance outlasts its fault."""

    def having(self, *states: PathState) -> set[int]:
        return {path for path in PATHS if self.paths[path] in states}

    @property
    def working(self) -> set[int]:
        return self.having(PathState.UP) - self.blocked.keys()

    @property
    def usable(self) -> int:
        return len(self.working)

    def counting(self, now: float) -> set[int]:
        """Return the paths that an interface may count: those that work, and those that have been blocked only briefly."""
        return {path for path in self.having(PathState.UP) if now - self.blocked.get(path, now) < BLOCKED_SECONDS}

    def lacks_paths(self, now: float) -> bool:
        awaited = {path for path, until in self.awaited.items() if now <= until}
        return bool((self.in_map | self.expected) - self.counting(now) - awaited)

    def may_flap(self, now: float) -> bool:
        suspects = ([*self.failures.get(path, ()), *self.possible_failures.get(path, ())] for path in PATHS)
        return any(len(times) >= FLAP_FAILURES and now - max(times) < FLAP_SECONDS + 60 for times in suspects)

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
        if state is PathState.UP and before in (PathState.GONE, *ARRIVING):
            self.map_size = self.map_size or self.size
            state = PathState.UP if self.size == self.map_size else PathState.LEFT_OUT
        if before is PathState.UP and state is not PathState.UP:
            (self.possible_failures if path in self.blocked else self.failures).setdefault(path, []).append(now)
        if path in self.awaited and state in (PathState.HANDLED, PathState.LEFT_OUT):
            self.awaited[path] = min(self.awaited[path], now + AFTER_UDEV_SECONDS)
        elif state not in ARRIVING:
            self.awaited.pop(path, None)
        self.paths[path] = state

    def block(self, path: int, now: float) -> None:
        self.blocked.setdefault(path, now)

    def unblock(self, path: int, now: float) -> None:
        if now - self.blocked.pop(path, now) >= BLOCKED_SECONDS:
            self.possible_failures.setdefault(path, []).append(now)

    def restart_agent(self, now: float) -> None:
        """Forget what the previous agent has seen. The new one polls first at `now`."""
        self.failures.clear()
        self.possible_failures.clear()
        self.blocked = dict.fromkeys(self.blocked, now - BLOCKED_SECONDS)  # a restart must not hide a block again
        self.awaited = dict.fromkeys(self.having(PathState.SCANNED), now + MAX_ARRIVING_SECONDS)

    def resize_map(self) -> None:
        """Run `multipathd resize map`, and then `multipathd add path` for each path that was left out."""
        if self.in_map:
            self.map_size = self.size
        if self.map_size == self.size:
            self._add_left_out_paths()

    def reboot(self) -> None:
        self.faults.clear()
        self.blocked.clear()
        self.paths = [PathState.UP if state in ARRIVING else state for state in self.paths]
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
    last_harmed: dict[str, set[tuple[str, str]]] = field(default_factory=dict)
    last_failing: dict[str, set[str]] = field(default_factory=dict)
    """By node, the places of its harmed guests, and its LUNs with failing I/O, when its agent last stopped."""
    maintenance: set[str] = field(default_factory=set)
    paths_accepted: set[str] = field(default_factory=set)
    """The LUNs with accepted paths. Nodes then differ in their expectations, which may be worth a warning."""
    confirmed_serials: dict[str, set[str]] = field(default_factory=dict)
    retiring: set[str] = field(default_factory=set)
    """The LUNs for which `lun retire --dead` waits. They are no longer configured, so no node is expected to have them."""
    mounted_twice: set[str] = field(default_factory=set)
    paused: set[str] = field(default_factory=set)
    running_twice: set[str] = field(default_factory=set)
    """The LUNs whose libvirt guest an I/O error has paused, and those whose libvirt guest has two copies."""

    def stop(self, node: str, now: float) -> None:
        """Record the stop of an agent, and the harm that its last report keeps."""
        self.last_harmed[node] = {GUESTS[guest] for guest in self.harmed_guests(now) if GUESTS[guest][0] == node}
        self.last_failing[node] = {wwid for wwid in LUNS if self._has_failing_io(node, wwid)}
        self.stopped.add(node)

    def _has_failing_io(self, node: str, wwid: str) -> bool:
        lun = self.luns[node, wwid]
        return wwid in self.last_failing[node] if node in self.stopped else IO_FAILING in lun.faults - lun.accepted_faults

    def guest_fault(self, node: str, wwid: str) -> str:
        """Return the code of a node's libvirt guest, or an empty string if it has none. A copy is never reported as only paused."""
        if wwid in self.running_twice and node in WRITERS:
            return GUEST_RUNNING_TWICE
        return GUEST_PAUSED if wwid in self.paused and node == PAUSING_NODE else ""

    def harmed_domains(self) -> list[tuple[str, str]]:
        """Return the node and the LUN of each libvirt guest on a reporting node."""
        return [(node, wwid) for node, wwid in self.luns if self.guest_fault(node, wwid) and node not in self.stopped]

    def harmed_guests(self, now: float) -> list[int]:
        """Return the running guests on reporting nodes that have no disk, or whose disk has two writers."""
        harmed = []
        for guest, (node, wwid) in GUESTS.items():
            lun = self.luns[node, wwid]
            if node in self.stopped or not lun.map_size or wwid in self.retiring:
                continue
            has_no_disk = not lun.counting(now) or IO_FAILING in lun.faults - lun.accepted_faults
            if has_no_disk or (wwid in self.mounted_twice and node in WRITERS):
                harmed.append(guest)
        return harmed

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
            elif node in self.maintenance and self._has_failing_io(node, wwid):
                found.add((node, wwid, IO_FAILING))
        return found

    def at_least(self, node: str, wwid: str, now: float) -> Level:
        """Return the best level that an interface may show for a LUN on a node."""
        lun = self.luns[node, wwid]
        if (node, wwid) in self.harmed_domains():
            return Level.CRITICAL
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
        if not lun.counting(now):
            return Level.CRITICAL
        sizes_differ = lun.size != lun.map_size and now >= lun.may_grow_until
        return Level.WARNING if lun.lacks_paths(now) or lun.flapping(now) or sizes_differ else Level.OK

    def at_most(self, node: str, wwid: str, now: float) -> Level:
        """Return the worst level that is not a false alarm for a LUN on a node whose agent runs."""
        lun, everywhere = self.luns[node, wwid], [self.luns[name, wwid] for name in NODES]
        if not lun.usable or self.two_disks(wwid) or any(each.seen_at_risk for each in everywhere):
            return Level.CRITICAL
        if lun.faults - lun.accepted_faults or (wwid in self.mounted_twice and node in WRITERS):
            return Level.CRITICAL
        if self.guest_fault(node, wwid):
            return Level.CRITICAL
        if lun.accepted_size and lun.accepted_size < lun.known_size:  # the node has not rescanned a LUN that is known to have shrunk
            return Level.CRITICAL
        sizes = {size for each in everywhere for size in (each.size, each.map_size)}
        return Level.WARNING if lun.usable < len(PATHS) or lun.may_flap(now) or len(sizes) > 1 or wwid in self.paths_accepted else Level.OK

    def cluster_at_least(self, now: float) -> Level:
        """Return the best level that an interface may show for the cluster."""
        return max((self.at_least(node, wwid, now) for node, wwid in self.luns if node not in self.maintenance), default=Level.OK)
