"""The paths of a node, with its LUNs grouped by pattern.

Almost all LUNs of a node have the same paths in the same states. Questions are therefore answered on a few patterns per node,
however many LUNs there are.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple

from msgspec import Struct

from agent.cluster.san.gaps import ReportGap
from apply.cells.ports import PortFacts
from store.health.matrix import Freshness


class PathState(StrEnum):
    """The state of one path. `CHECKING` is neither up nor down: the path's check or reconnection has not finished.

    A path is `BLOCKED` for the first seconds after its port has left. It still counts as up, so that a LIP blames no part, but it
    carries no I/O. The same holds for `NO_ACCESS`, a path whose ALUA state allows no I/O, and that multipathd has not failed.
    """

    WORKING = "working"
    STANDBY = "standby"
    MARGINAL = "marginal"
    FLAPPING = "flapping"
    SICK = "sick"
    BLOCKED = "blocked"
    NO_ACCESS = "no-access"
    CHECKING = "checking"
    FAILED = "failed"
    LOST = "lost"


DOWN_STATES = frozenset({PathState.FAILED, PathState.LOST})
UP_STATES = frozenset(PathState) - DOWN_STATES - {PathState.CHECKING}


class SanPath(NamedTuple):
    """One path of a LUN. An unknown port is empty (`agent.cluster.san.ports`). `priority` is the ALUA or ANA priority, or 0 if unknown."""

    host_port: str
    array_port: str
    state: PathState
    priority: int = 0
    down_again: bool = False
    """Whether the path is flapping and down. While it is up, its state is `FLAPPING`."""
    left_out: bool = False
    """Whether the path is lost only because its device is not in the map, or has the wrong size. That is no fault of its link."""
    is_passive: bool = False
    """Whether the path is on standby, and only the array can make it serve I/O. Its link works, but it does not replace a failed path."""


class InUse(StrEnum):
    """Whether anything on the node uses a LUN."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


class LunAccess(StrEnum):
    """How a node accesses a LUN."""

    MAP = "map"
    NVME = "nvme"
    DIRECT = "direct"
    """Through one path device, without a map. Nothing checks that path, so it is listed as working but proves nothing about its link."""


class Pattern(NamedTuple):
    """The expected and present paths of a LUN on a node, sorted. Unless `known`, the states are only the last ones that the node saw."""

    paths: tuple[SanPath, ...]
    in_use: InUse = InUse.UNKNOWN
    min_paths: int = 2
    known: bool = True
    attachment: LunAccess = LunAccess.MAP
    truncated: bool = False
    """Whether the LUN has further paths, which exceed the limit of a report."""
    detaching: bool = False
    """Whether the map is presumed to be in the middle of a normal detach, so that its lost paths are no fault."""
    queues: bool = True
    """False if the map is known to fail I/O as soon as it has no path."""
    lacks_dropped: bool = False
    """Whether a path is not listed, because it is arriving, left out or leads to another disk, and is not expected by name."""
    arriving: bool = False
    """Whether the devices of the lost paths have returned, and are about to join the map."""
    has_one_by_design: bool = False
    """Whether an admin has set or accepted one path as the expected number."""
    lacks_expected: bool = False
    """Whether only one path is listed, although the node expects more, or has more to a disk that it uses without a map."""
    was_known: bool = False
    """Whether the paths are the last that the node knew before it lost its multipathd, and were complete then."""
    is_unmapped: bool = False
    """Whether the LUN is known to be missing behind a connection that works, so that no failed part explains its loss."""
    is_withdrawn: bool = False
    """Whether the node also reports that this connection should present the LUN. One such path is then enough evidence."""
    is_stand_in: bool = False
    """Whether these are the connections of a subsystem that has lost all its namespaces. They show which links work, but are no LUN."""
    is_new: bool = False
    """Whether other software may still be attaching paths. Only the search for weaknesses waits for them."""

    @property
    def paths_up(self) -> int:
        """The number of paths that are up."""
        return sum(path.state in UP_STATES for path in self.paths)


class Group(NamedTuple):
    """The WWIDs of a node's LUNs that have one pattern. A disk that is used directly through several paths is in several groups."""

    pattern: Pattern
    luns: frozenset[str]


class LinkTimes(NamedTuple):
    """How many seconds before a node's latest change of a link each link last changed, by host port and array port.

    The links that are not listed are at least `others` seconds older than that change.
    """

    changed: Mapping[tuple[str, str], float] = {}
    others: float = 0
    latest: float = 0
    """The time of the latest change by the node's wall clock."""


class SanNode(Struct, frozen=True):
    """One node and its last report."""

    name: str
    groups: tuple[Group, ...] = ()
    freshness: Freshness = Freshness.FRESH
    maintenance: bool = False
    left: bool = False
    """Whether the node has left the cluster."""
    gaps: tuple[ReportGap, ...] = ()
    """Why the node may have LUNs that are in no group. Each is a clause that follows the node's name."""
    ports: PortFacts = PortFacts()
    subsystems: Mapping[str, str] = {}
    """The NQN of each native NVMe namespace by WWID. Findings and matrix rows refer to the subsystem."""
    detaching: tuple[Group, ...] = ()
    """The maps that are presumed to be detaching. They are not in `groups`, and count only before a part is stopped."""
    link_times: LinkTimes = LinkTimes()

    @property
    def fresh(self) -> bool:
        """Whether the report is current."""
        return self.freshness is Freshness.FRESH

    def observes(self, pattern: Pattern) -> bool:
        """Return whether the states in one of this node's patterns are current observations."""
        return self.fresh and pattern.known and pattern.attachment is not LunAccess.DIRECT
