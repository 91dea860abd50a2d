"""The stored form of incidents. Times are Unix times, except that steps and spans count from the start of their incident.

These structs are a stored format: add fields only with defaults.
"""

from collections.abc import Iterable, Mapping
from enum import IntEnum, StrEnum

from msgspec import Struct
from msgspec.structs import replace

from agent.features.incidents.spans import Span, copied
from store.limits import limit

ACCESS, SICK, SILENT = "access", "sick", "node"
"""The families of lost paths, of slow or erring paths, and of nodes that do not report. An incident has faults of only one family."""
UNREACHABLE = "unreachable"
TRANSIENT_SECONDS = 2.0
"""A change that is superseded this quickly only shows the order in which the nodes' reports arrived."""
ANY = "*"
"""The search term of an incomplete list, which may match any name."""
MAX_MOUNTS = 32
"""An incident keeps this many mount points. Unlike guests, they are stored again with each incident."""


class Level(IntEnum):
    """The extent of a fault. A fault can continue an episode of a lower level."""

    PROBLEM = 0
    UNUSABLE = 1
    PART = 2
    NODE = 3


class Headline(Struct, frozen=True):
    """The subject of a fault and its `condition`. An incident keeps the headline with the highest `rank`."""

    family: str
    level: Level
    code: str
    condition: str
    kind: str
    id: str = ""
    """The part or the node. Other subjects follow from the incident's resources."""
    name: str = ""
    weight: tuple[int, ...] = ()
    suspects: frozenset[str] = frozenset()
    """The IDs of the parts whose failure can look like this. No node has a working path through them."""
    alternative: str = ""
    """The part that may have failed instead, if only a node that does not report could tell."""

    @property
    def rank(self) -> tuple[int, ...]:
        return (self.level, *self.weight)

    @property
    def is_unreachable(self) -> bool:
        """Whether only a node's reports are missing, which does not harm its LUNs or guests."""
        return self.family == SILENT and self.code.startswith("reporter-")


class Step(Struct, frozen=True, array_like=True):
    """One line of an incident's course."""

    offset: float
    kind: str
    message: str


class GuestDisk(Struct, frozen=True, array_like=True, order=True, gc=False):
    """A running guest's use of one LUN. The `id` and the `name` may be empty."""

    id: str
    name: str
    type: str
    node: str
    lun: str

    @property
    def key(self) -> str:
        return self.id or self.name


class StoppedIo(Struct, frozen=True, array_like=True, gc=False):
    """The seconds for which I/O to one LUN was queued, and for which it failed."""

    queued: float = 0.0
    failed: float = 0.0


class Anchor(Struct, frozen=True, array_like=True):
    """The start of an incident as an earlier run of the agent recorded it, and the seconds from there to the end of that run."""

    start: float
    seconds: float


class Incident(Struct):
    """One or more failures of one subject."""

    id: str
    headline: Headline
    start: float
    seconds: float = 0.0
    up_seconds: float = 0.0
    """The time between the failures."""
    failures: int = 1
    is_open: bool = True
    is_error: bool = False
    planned: bool = False
    partly_observed: bool = False
    fewest_paths: int | None = None
    nodes: set[str] = set()
    parts: set[str] = set()
    """The IDs and names of the failed parts, and of the parts that contain them."""
    storages: set[str] = set()
    luns: dict[str, str] = {}
    """The names by WWID or NQN."""
    luns_complete: bool = True
    guests: set[GuestDisk] = set()
    guests_complete: bool = True
    stopped: dict[str, StoppedIo] = {}
    stopped_on: dict[str, set[str]] = {}
    """The LUNs in `stopped`, by node."""
    before: list[Step] = []
    steps: list[Step] = []
    omitted_steps: int = 0
    worst: tuple[tuple[int, ...], Step] | None = None
    """The harm at the worst moment, and its description."""
    spans: list[Span] | None = None
    """None if a version without spans has recorded a part of the incident."""
    spans_complete: bool = True
    anchor: Anchor | None = None
    """While the clock is behind the anchor, `start` is earlier than the anchor's, so that the incident's own time keeps running."""
    reason: str = ""
    """The sentence that says why the paths were down, if all failures had this one reason. The steps contain every reason."""
    reason_code: str = ""
    """The code of that reason. It counts only together with the sentence."""
    mounts: list[tuple[str, str]] = []
    """The node and the mount point of the file systems on its LUNs, sorted."""
    lacks_diagnosis: bool = False
    """Whether a node in maintenance had the failure. The diagnosis omits such a node, so a failed part appears as its LUNs."""

    @property
    def end(self) -> float:
        return self.start + self.seconds

    @property
    def resources(self) -> set[str]:
        """The IDs of the LUNs and storages."""
        return self.storages.union(self.luns)

    def add_step(self, at: float, kind: str, message: str) -> None:
        """Append a step. A long course loses its middle."""
        if self.steps and self.steps[-1].kind == "changed" and 0 <= at - self.start - self.steps[-1].offset < TRANSIENT_SECONDS:
            del self.steps[-1]
        self.steps.append(Step(at - self.start, kind, message))
        if len(self.steps) > limit("incident_steps"):
            del self.steps[len(self.steps) // 2]
            self.omitted_steps += 1

    def add_stopped(self, lun: str, queued: float, failed: float) -> None:
        """Add to the time for which a LUN's I/O has stopped."""
        before = self.stopped.get(lun, StoppedIo())
        self.stopped[lun] = StoppedIo(before.queued + queued, before.failed + failed)

    def add_mounts(self, mounts: Iterable[tuple[str, str]]) -> None:
        """Add mount points, each with its node, as far as they fit."""
        self.mounts = sorted({*self.mounts, *mounts})[:MAX_MOUNTS]

    def anchored(self) -> "Incident":
        """Return the incident with the start that is shown and archived."""
        return replace(self, start=self.anchor.start, anchor=None) if self.anchor else self

    def bounded(self) -> "Incident":
        """Return the incident for the archive. A list that has to be shortened is marked as incomplete."""
        most = limit("incident_names")
        luns = dict(sorted(self.luns.items())[:most])  # the archive stores them in this order
        spans = self.spans and copied(self.spans, list(self.luns), list(luns))
        result = replace(self, luns=luns, luns_complete=self.luns_complete and len(self.luns) <= most, spans=spans)
        if len(self.guests) > most:
            result = replace(result, guests=set(sorted(self.guests)[:most]), guests_complete=False)
        return result

    def terms(self, field: str) -> set[str]:
        """Return the lower-case values for which the filter `lun`, `guest`, `node` or `part` matches."""
        names: Iterable[str]
        if field in ("lun", "guest") and self.headline.is_unreachable:
            names = ()
        elif field == "lun":
            names = [*self.luns, *self.luns.values(), "" if self.luns_complete else ANY]
        elif field == "guest":
            names = [*(disk.id for disk in self.guests), *(disk.name for disk in self.guests), "" if self.guests_complete else ANY]
        else:
            names = self.nodes if field == "node" else self.parts
        return {name.lower() for name in names if name}


Filters = Mapping[str, frozenset[str]]
"""For each field of `Incident.terms`, the terms of which an incident must have one."""


def combined(first: Incident, second: Incident) -> Incident:
    """Return one incident for two, of which `first` began first. If it has ended, the second is a further failure."""
    delay = second.start - first.start
    result = replace(
        first,
        headline=max(first.headline, second.headline, key=lambda headline: headline.rank),
        seconds=max(first.seconds, delay + second.seconds),
        is_open=second.is_open,
        is_error=first.is_error or second.is_error,
        partly_observed=first.partly_observed or second.partly_observed,
        fewest_paths=fewest([first.fewest_paths, second.fewest_paths]),
        nodes=first.nodes | second.nodes,
        parts=first.parts | second.parts,
        storages=first.storages | second.storages,
        luns=first.luns | second.luns | first.luns,  # in the order and with the names of the first
        luns_complete=first.luns_complete and second.luns_complete,
        guests=first.guests | second.guests,
        guests_complete=first.guests_complete and second.guests_complete,
        reason=second.reason or first.reason,
        reason_code=second.reason_code if second.reason else first.reason_code,
        stopped=dict(first.stopped),
        stopped_on={},
        steps=list(first.steps),
        omitted_steps=first.omitted_steps + second.omitted_steps,
        spans=None,
        spans_complete=first.spans_complete and second.spans_complete,
        lacks_diagnosis=first.lacks_diagnosis or second.lacks_diagnosis,
    )
    result.add_mounts(second.mounts)
    if first.spans is not None and second.spans is not None:
        result.spans = first.spans + copied(second.spans, list(second.luns), list(result.luns), delay)
    if not first.is_open:
        result.failures += second.failures
        result.reason = first.reason if first.reason == second.reason else ""
        result.up_seconds += second.start - first.end
    continued = "changed" if first.is_open else "relapsed"
    for step in second.steps:
        result.add_step(second.start + step.offset, continued if step.kind == "began" else step.kind, step.message)
    for lun, stopped in second.stopped.items():
        counted = first.stopped.get(lun, StoppedIo()) if first.is_open else StoppedIo()  # simultaneous failures have both counted it
        result.add_stopped(lun, max(0.0, stopped.queued - counted.queued), max(0.0, stopped.failed - counted.failed))
    for node, luns in (*first.stopped_on.items(), *second.stopped_on.items()):
        result.stopped_on.setdefault(node, set()).update(luns)
    if second.worst and (not first.worst or second.worst[0] > first.worst[0]):
        harm, step = second.worst
        result.worst = (harm, replace(step, offset=delay + step.offset))
    return result


def fewest(counts: Iterable[int | None]) -> int | None:
    """Return the lowest known number of paths."""
    return min((count for count in counts if count is not None), default=None)


class GapReason(StrEnum):
    """The reasons why a period is unobserved."""

    NOT_RECORDED = "not-recorded"
    STOPPED = "stopped"
    CUT_OFF = "cut-off"
    CLOCK_JUMP = "clock-jump"
    STORE_FAILED = "store-failed"
    NODE_UNREACHABLE = "node-unreachable"
    NO_MULTIPATHD = "no-multipathd"


class Unobserved(Struct, frozen=True, order=True):
    """An unobserved period. It has no beginning if `start` is 0, and still lasts if `end` is infinite."""

    start: float
    end: float
    reason: str
    node: str = ""
    """The only node that was unobserved, if the others were not."""
    guests: tuple[str, ...] = ()
    """The search terms of that node's guests."""


class Episode(Struct, eq=False):
    """One failure that has not ended."""

    incident: Incident
    grew_at: float
    minor: bool = True
    links: set[tuple[str, str, str]] = set()
    narrowed_at: float | None = None
    """Since when only a remainder of the failure is left."""
    reasons: set[str] = set()
    """The codes of all reasons that its paths have had."""


class TrackerState(Struct):
    """The state that survives a restart. `seen_at` is the time of the last observation, or 0."""

    seen_at: float = 0.0
    cut_off_at: float | None = None
    episodes: list[Episode] = []
    recent: list[Incident] = []
    """The incidents that have ended, but are not archived yet because a further failure may continue them."""
    silences: dict[str, Unobserved] = {}
    """The nodes that do not report the state of their LUNs. The `end` of these periods has no meaning."""
    boot_id: str = ""
    uptime: float = 0.0
    """The host's boot and its uptime at the last observation. They measure a restart of the agent even if the wall clock was set."""
