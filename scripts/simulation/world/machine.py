"""One simulated machine: what survives its process, and the process itself."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from gossip.engine import Engine
from gossip.events import Alarm, Commit, Event, Rebase, Rejected
from scripts.simulation.world.disk import Copy, Disk, Guard
from scripts.simulation.world.network import Frame, Link
from store.replica.auth.members import Member
from store.replica.clocks import Dot
from store.replica.feature_level import TRUST

PROTOCOL_LEVEL = TRUST
"""The last feature level that changed the protocol. The simulator runs nothing that later levels change."""


@dataclass(slots=True)
class Arrived:
    """An event for an engine; it waits in the process's sockets while that is stopped. `frame` came on the `generation` of `link`."""

    event: Event
    frame: Frame | None = None
    link: Link | None = None
    generation: int = 0


@dataclass(slots=True, eq=False)
class Machine:
    """A host with its disk. `index` and `label` name it; a clone has its member's name and keys, and a label of its own."""

    index: int
    label: str
    member: Member
    disk: Disk = field(default_factory=Disk)
    guard: Guard = field(default_factory=Guard)
    guard_block: int = 1
    host: dict[str, Mapping[str, str]] = field(default_factory=dict)
    bootstrap: tuple[Member, ...] = ()
    copy: Copy | None = None
    clone: bool = False
    retired: bool = False
    """The cluster was told that it is no member any more."""
    gone: bool = False
    """It never comes back: retired, left, or an ended clone."""

    booted_ms: int = 0
    wall_ms: int = 0
    """What its wall clock is off by."""
    full_until: int = -1
    slow_until: int = -1
    version_shift: int = 0
    """It speaks protocol versions that are so much greater."""
    speaks: int = PROTOCOL_LEVEL
    """The greatest feature level that its program knows."""
    condition: dict[str, str] = field(default_factory=dict)
    """The state of each map on the host."""

    # What its users and its operator were told, in all its lives.
    accepted: dict[int, Dot] = field(default_factory=dict)
    """The edit that was made for each request."""
    rejected: dict[int, Rejected] = field(default_factory=dict)
    alarms: list[Alarm] = field(default_factory=list)
    counters: Counter[str] = field(default_factory=Counter)
    """The engines' counters of former lives."""

    # The process.
    life: int = 0
    engine: Engine | None = None
    paused: bool = False
    suspended: bool = False
    """While paused: its kernel stands still as well."""
    since_ms: int = 0
    """When it was last started or resumed."""
    links: dict[str, Link] = field(default_factory=dict)
    inbox: list[Arrived] = field(default_factory=list)
    writing: Commit | Rebase | None = None
    due_ms: int = 0
    events: int = 0
    crash_at: int = -1
    crash_after: int = 0
    apply_due: int = -1

    @property
    def name(self) -> str:
        return self.member.name

    @property
    def key(self) -> str:
        return self.member.curve_key

    @property
    def running(self) -> Engine:
        assert self.engine is not None, f"{self.label} is down"
        return self.engine

    @property
    def up(self) -> bool:
        """Whether its process runs and is not stopped."""
        return self.engine is not None and not self.paused

    def now(self, now_ms: int) -> int:
        """Its clock that runs on during suspend: the time since it was booted."""
        return now_ms - self.booted_ms
