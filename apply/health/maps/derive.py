"""From what multipathd says to the cells that every node sees: pure, with all memory passed in and out.

A map's cell is unknown whenever the daemon could not be asked or its answer lost the map; what was last known stands beside it under
`last`. A map that is expected here and absent from a whole answer is missing. Nothing here reads a clock.
"""

from collections.abc import Mapping, Sequence
from math import inf
from operator import attrgetter
from typing import NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from apply.health.baseline import Baseline, agree, expire, forget, observe, prefer, rest
from apply.health.classify import PathMemory, is_at_rest
from apply.health.holddown import Shown, as_shown, hold, show, with_history
from apply.health.maps.disk_risks import update_record
from apply.health.maps.existing_map import present_cell
from apply.health.maps.inputs import HostView
from apply.health.maps.missing_map import absent_cell, unknown_cell
from apply.health.maps.same_disk import Disk, look
from apply.health.observation import NOT_OBSERVED, MapView, Observed, PathKey, observe_maps
from apply.health.path_history import recovery_time
from store.codes.host import DAEMON_DOWN, DAEMON_GARBAGE, NOT_INSTALLED
from store.document import beyond, differing
from store.health.cells import Cell
from store.limits import limit

MAX_MAPS = limit("luns_per_node")
_ABSENT_DAEMON = frozenset({DAEMON_DOWN, NOT_INSTALLED})
_NO_SIZES: Mapping[str, int] = {}
_NOTHING_LEARNED = Baseline()
_Value = TypeVar("_Value")


class Told(NamedTuple):
    """The cell of a map, with all that it was made from: while that is the same, so is the cell."""

    found: MapView
    baseline: Baseline
    disk: Disk | None
    others: tuple[object, ...]
    cell: Cell


class Rest(NamedTuple):
    """How the poll at `wall` left the maps that are there: their `cells`, and the `grounds` of these, each by WWID.

    A map of which that poll changed nothing is at rest, all others are `restless`. Nor does a later poll with the same grounds change it,
    until something is due. `timed` has those for which something will be: since when (unix seconds) a path waits to be learned, and when
    (monotonic) the next entry of its path history expires; each is infinite if there is none.
    """

    grounds: Sequence[Mapping[str, object]] = ()
    wall: float = inf
    cells: Mapping[str, Cell] = {}
    restless: frozenset[str] = frozenset()
    timed: Mapping[str, tuple[float, float]] = {}

    def due(self, view: HostView, grounds: Sequence[Mapping[str, object]], wwids: list[str]) -> list[str]:
        """Those of these maps that are to be worked out at this poll."""
        if view.wall < self.wall:
            return wwids
        window = view.model.settings.learn_window_seconds
        due = {wwid for wwid, (waiting, expiry) in self.timed.items() if view.wall - waiting >= window or view.now >= expiry}
        due.update(self.restless, *map(differing, self.grounds, grounds))
        if list(self.cells) != wwids:
            due.update(set(wwids).difference(self.cells))
        return [*filter(due.__contains__, wwids)] if due else []


class Memory(Struct, frozen=True):
    """What one poll leaves for the next; empty at start.

    `busy_since` (monotonic seconds) says since when the daemon has not been at rest; None if it is.
    """

    paths: Mapping[PathKey, PathMemory] = {}
    suspended: Mapping[str, float] = {}
    shown: Mapping[str, Shown] = {}
    disks: Mapping[str, Disk] = {}
    observed: Observed = NOT_OBSERVED
    told: Mapping[str, Told] = {}
    busy_since: float | None = None
    rules: object = None
    """What holds for all maps, as it was for `told` and `rest`."""
    rest: Rest = Rest()


class Derived(Struct, frozen=True):
    """The cells of one poll, sorted by WWID, with the memory and the baselines to go on with; `truncated` maps were left out.

    The cell of a map at rest is the very object of the poll before, with the time that it had then.
    """

    cells: list[Cell]
    memory: Memory
    baselines: Mapping[str, Baseline]
    truncated: int = 0


def derive(view: HostView, memory: Memory, baselines: Mapping[str, Baseline]) -> Derived:
    """The cells of this node's maps."""
    if view.topology is None:
        return _nothing_known(view, memory, baselines)
    known = dict(zip(baselines, map(attrgetter("identities"), baselines.values()), strict=True))
    busy_since = _busy_since(view, memory.busy_since)
    seen = observe_maps(view.topology, view.seen, view.facts, memory.paths, memory.suspended, view.now, known, memory.observed)
    present = sorted(seen.maps)[:MAX_MAPS]
    learned = dict(baselines)
    if any(map(attrgetter("accepted"), baselines.values())):
        learned = {wwid: expire(known, view.wall) for wwid, known in baselines.items()}
    if not view.learning:
        learned = {wwid: rest(known) for wwid, known in learned.items()}
    cells, after = _present(view, seen.maps, present, learned, memory)
    shown = dict(after.shown)
    absent = view.expected_here(beyond(view.expected, seen.maps)) | view.topology.unreadable.difference(seen.maps)
    for wwid in sorted(absent):
        cell = absent_cell(view, view.topology, wwid, learned.get(wwid, Baseline()), memory.shown.get(wwid), busy_since)
        shown[wwid] = _held(view, memory.shown.get(wwid), cell)
        cells.append(as_shown(cell, shown[wwid], view.wall))
    if not view.topology.complete:
        for wwid in sorted(memory.shown.keys() - shown.keys()):
            shown[wwid] = show(memory.shown[wwid], "unknown", (DAEMON_GARBAGE,))
            cells.append(unknown_cell(view, wwid, DAEMON_GARBAGE, shown[wwid], learned.get(wwid, _NOTHING_LEARNED)))
    if len(cells) > len(present):
        cells.sort(key=attrgetter("id"))
    after = replace(after, paths=seen.paths, suspended=seen.suspended, shown=shown, observed=seen, busy_since=busy_since)
    return Derived(cells, after, learned, len(seen.maps) - len(present))


def _present(
    view: HostView, maps: Mapping[str, MapView], wwids: list[str], learned: dict[str, Baseline], memory: Memory
) -> tuple[list[Cell], Memory]:
    """The cells of these maps, and the memory of them alone. What is learned goes into `learned`."""
    rules = (view.model.settings, view.model.storages, view.sessions, view.learning)
    if memory.rules != rules:
        memory = replace(memory, told={}, rest=Rest())
    old, wall = memory.rest, view.wall
    shown, disks, told = _only(memory.shown, wwids), _only(memory.disks, wwids), _only(memory.told, wwids)
    grounds: list[Mapping[str, object]] = [maps, learned, shown, disks, *view.by_lun()]
    cells, timed, restless = _only(old.cells, wwids), _only(old.timed, wwids) if old.timed else {}, set()
    for wwid in old.due(view, grounds, wwids):
        baseline = before = learned.get(wwid, _NOTHING_LEARNED)
        if view.learning and (lun := view.model.luns.get(wwid)) is not None and lun.enabled:
            baseline = learned[wwid] = _learn(view, maps[wwid], before)
        if wwid in view.seen:
            disks[wwid] = look(view.seen[wwid], view.path_sizes.get(wwid, _NO_SIZES), view.sizes.get(wwid), disks.get(wwid))
            if wwid in view.model.enabled:  # also in maintenance and right after a boot, when paths are not learned
                record = update_record(baseline.disk, disks[wwid], view.sizes.get(wwid), view.disk_acceptance(wwid))
                if record is not baseline.disk:
                    baseline = learned[wwid] = replace(baseline, disk=record)
        else:
            disks.pop(wwid, None)
        told[wwid] = _told(view, maps[wwid], baseline, disks.get(wwid), told.get(wwid))
        shown[wwid] = _held(view, shown.get(wwid), told[wwid].cell, maps[wwid].marginal)
        cells[wwid] = as_shown(told[wwid].cell, shown[wwid], wall)
        same = baseline is before and shown[wwid] is memory.shown.get(wwid) and disks.get(wwid) is memory.disks.get(wwid)
        if not same or baseline.absent:  # whose hours are counted
            restless.add(wwid)
        expiry = shown[wwid].history.next_expiry
        if baseline.candidates or expiry < inf:
            timed[wwid] = (min(baseline.candidates.values(), default=inf), expiry)
        else:
            timed.pop(wwid, None)
    cells = _only(cells, wwids)
    return [*cells.values()], Memory(
        shown=shown, disks=disks, told=told, rules=rules, rest=Rest(grounds, wall, cells, frozenset(restless), timed)
    )


def _only(values: Mapping[str, _Value], wwids: list[str]) -> dict[str, _Value]:
    """A copy with these maps alone, in their order."""
    return dict(values) if list(values) == wwids else {wwid: values[wwid] for wwid in wwids if wwid in values}


def _nothing_known(view: HostView, memory: Memory, baselines: Mapping[str, Baseline]) -> Derived:
    """Every map that was known or is expected reads unknown; path memory is kept, for the daemon may be back in a moment."""
    code = view.failure or DAEMON_DOWN
    known = view.expected_here(view.expected) | (memory.shown.keys() or _learned_here(view, baselines))
    shown = {wwid: show(memory.shown.get(wwid), "unknown", (code,)) for wwid in sorted(known)}
    since = None if code in _ABSENT_DAEMON else memory.busy_since  # one that is started anew has its time anew
    cells = [unknown_cell(view, wwid, code, found, baselines.get(wwid, _NOTHING_LEARNED)) for wwid, found in shown.items()]
    return Derived(cells, replace(memory, shown=shown, busy_since=since), baselines)


def _learn(view: HostView, found: MapView, before: Baseline) -> Baseline:
    """The baseline of an allow-listed LUN after this poll."""
    settings = view.model.settings
    learned = observe(before, found.usable, view.wall, settings.learn_window_seconds)
    if settings.forget_after_days or learned.absent:
        learned = forget(learned, {path.id for path in found.paths}, view.wall, settings.forget_after_days)
    return agree(prefer(learned, found.best_priority), view.peer_sizes.get(found.map.uuid, ()))


def _learned_here(view: HostView, baselines: Mapping[str, Baseline]) -> set[str]:
    """What this node carried before it was started, of the LUNs that are expected nowhere: nobody else may tell of them."""
    learned = {wwid for wwid, known in baselines.items() if known.identities}
    elsewhere = {wwid for wwid, expected in view.expected.items() if expected.nodes}
    return {wwid for wwid, lun in view.model.luns.items() if wwid in learned - elsewhere and view.may_carry(lun)}


def _told(view: HostView, found: MapView, baseline: Baseline, disk: Disk | None, before: Told | None) -> Told:
    """The cell of a map that is there, made anew only if something that it tells of is not what it was."""
    wwid = found.map.uuid
    others = (
        view.model.luns.get(wwid),
        view.sizes.get(wwid),
        view.outside_map.get(wwid),
        view.peer_sizes.get(wwid),
        view.peer_priorities.get(wwid),
        view.disk_acceptances.get(wwid),
        view.does_otherwise(wwid),
    )
    if before is not None and before.found is found and before.baseline is baseline and before.disk is disk and before.others == others:
        return before
    return Told(found, baseline, disk, others, present_cell(view, found, baseline, disk))


def _busy_since(view: HostView, before: float | None) -> float | None:
    """Since when the daemon has been doing something else than its daily round: it starts, or reads its files. None if it is not."""
    if is_at_rest(view.doing):
        return None
    return view.now if before is None else before


def _held(view: HostView, before: Shown | None, cell: Cell, marginal: frozenset[str] = frozenset()) -> Shown:
    lun = view.model.luns.get(cell.id)
    shown = hold(before, cell, view.now, marginal, recovery_time(lun.options if lun else {}, view.model.defaults), view.flap_failures)
    if cell.state == "unknown" or (shown is before and shown.seen is cell.detail):
        return shown
    last = with_history(replace(cell, state=shown.state, reasons=shown.reasons), shown.history)
    return replace(shown, last={"state": last.state, "reasons": list(last.reasons), **last.detail}, seen=cell.detail)
