"""The derivation of the cells (health reports) of all maps of a node from one poll of multipathd.

A map is `unknown` if the daemon was unreachable or the map was lost from a damaged reply. Its last known detail is then reported
under `last`. An expected map that is absent from a complete reply is `missing`.

An existing map keeps its cell until its `MapInputs` or its remembered state change, or one of its timers is due. The paths of the other
maps share their results (`apply.health.maps.path_health`). This module reads no clock, and all state is passed in and returned.
"""

from collections.abc import Mapping, Set
from math import inf
from operator import attrgetter

from msgspec import Struct
from msgspec.structs import replace

from apply.health.baseline import (
    Baseline,
    expire_acceptance,
    reset_candidates,
)
from apply.health.classify import PathMemory, is_daemon_idle
from apply.health.holddown import HoldDownState, next_holddown, with_holddown
from apply.health.maps.attachments import Watch, track_attachments
from apply.health.maps.expectation import path_expectation
from apply.health.maps.inputs import HostRules, MapInputs, PollInputs, may_carry
from apply.health.maps.lun_fields import DerivedDisk, derive_disk, lun_cell, track_growth
from apply.health.maps.missing_map import MAP_PENDING_SECONDS, missing_map_cell, unknown_map_cell, vanished_map_cell
from apply.health.maps.path_health import PathHealthCache, advance_holddown
from apply.health.maps.path_inputs import PathInputsBuilder
from apply.health.maps.same_disk import DiskFaults, ObservedDisk
from apply.health.observation import NOT_OBSERVED, MapObservations, PathKey, observe_maps
from apply.health.renumbering import follow_renumbering
from apply.health.routine_work import Growth, NewMaps
from store.codes.entry import Code
from store.codes.host import DAEMON_DOWN, DAEMON_GARBAGE, NOT_INSTALLED
from store.codes.maps import MAP_NOT_RESIZED, PATH_LEFT_OUT, PATH_SIZES_DIFFER
from store.document import keys_not_in
from store.health.cells import Cell
from store.limits import limit

MAX_MAPS = limit("luns_per_node")
_ABSENT_DAEMON = frozenset({DAEMON_DOWN, NOT_INSTALLED})
_RESIZE_STEPS = frozenset({PATH_SIZES_DIFFER, MAP_NOT_RESIZED, PATH_LEFT_OUT})
_NOTHING_LEARNED = Baseline()


class MapMemory(Struct, frozen=True, gc=False):
    """The remembered state of one existing map. Each part is None until a poll has created it."""

    baseline: Baseline | None
    disk: ObservedDisk | None
    holddown: HoldDownState | None
    growth: Growth | None


class CachedCell(Struct, frozen=True, gc=False):
    """The result of deriving one existing map from `inputs`: its new `memory`, its cell, and its reasons before hold-down.

    Two timers end its validity. `expiry` is when the state changes even with the same inputs (monotonic seconds). `learned_at` is
    when the next path will be learned (unix seconds). Each is infinite if it does not apply.
    """

    inputs: MapInputs
    memory: MapMemory
    disk: DerivedDisk
    raw_reasons: tuple[Code, ...]
    cell: Cell
    expiry: float
    learned_at: float

    def is_due(self, now: float, wall: float) -> bool:
        """Return whether a timer has expired, or the wall clock was set back."""
        return now >= self.expiry or wall >= self.learned_at or wall < self.cell.observed_at


class PollState(Struct, frozen=True):
    """The state that one poll passes to the next. It is empty at startup.

    `busy_since` is when the daemon stopped being idle (monotonic seconds), or None if it is idle. `observed`, `cell_cache` and `rules`
    are caches: discarding them changes no result. `last_known` has the cell of the last poll in which each map's state was known.
    """

    paths: Mapping[PathKey, PathMemory] = {}
    suspended: Mapping[str, float] = {}
    holds: Mapping[str, HoldDownState] = {}
    disks: Mapping[str, ObservedDisk] = {}
    busy_since: float | None = None
    observed: MapObservations = NOT_OBSERVED
    cell_cache: Mapping[str, CachedCell] = {}
    rules: HostRules | None = None
    watches: Mapping[str, Watch] = {}
    last_known: Mapping[str, Cell] = {}
    growths: Mapping[str, Growth] = {}
    new_maps: NewMaps = NewMaps()


class DerivedCells(Struct, frozen=True):
    """The cells of one poll, sorted by WWID, with the state and baselines for the next poll. `truncated` counts the omitted maps.

    The cell of an unchanged map is the same object as in the previous poll, including its timestamp. `awaits_usage` asks for a new
    scan of the maps' users.
    """

    cells: list[Cell]
    memory: PollState
    baselines: Mapping[str, Baseline]
    truncated: int = 0
    awaits_usage: bool = False


def derive_map_cells(view: PollInputs, memory: PollState, baselines: Mapping[str, Baseline]) -> DerivedCells:
    """Derive the cells of this node's maps."""
    rules = view.rules()
    if rules == memory.rules:
        rules = memory.rules  # the same object compares in constant time, and it is compared once per map
    if view.topology is None:
        return _all_unknown(view, rules, memory, baselines)
    expected = {wwid: baseline.identities for wwid, baseline in baselines.items()}
    busy_since = None if is_daemon_idle(view.daemon_status) else view.now if memory.busy_since is None else memory.busy_since
    observed = observe_maps(
        view.topology, view.lun_paths, view.facts, memory.paths, memory.suspended, view.now, expected, memory.observed, view.interrupted
    )
    learned = {wwid: expire_acceptance(entry, view.wall) if entry.accepted else entry for wwid, entry in baselines.items()}
    learned |= follow_renumbering(learned, observed.maps, view.facts)
    if not view.learning:
        learned = {wwid: reset_candidates(entry) for wwid, entry in learned.items()}
    reported = observed.maps if len(observed.maps) <= MAX_MAPS else dict(sorted(observed.maps.items())[:MAX_MAPS])
    busy = busy_since is not None and view.now - busy_since < MAP_PENDING_SECONDS
    tracked = track_attachments(view, reported, learned, memory.watches, daemon_busy=busy)
    new_maps = _new_maps(view, memory.new_maps, reported.keys(), baselines)
    cache, builder, path_health = {}, PathInputsBuilder(rules), PathHealthCache(view.now, view.wall)
    for wwid in sorted(reported):
        is_new = wwid in new_maps.ends_at and wwid not in view.model.luns
        inputs = view.map_inputs(wwid, rules, reported[wwid], detaching=wwid in tracked.detaching, is_new=is_new)
        before = MapMemory(learned.get(wwid), memory.disks.get(wwid), memory.holds.get(wwid), memory.growths.get(wwid))
        cached = memory.cell_cache.get(wwid)
        if cached is not None and inputs == cached.inputs and before == cached.memory and not cached.is_due(view.now, view.wall):
            cache[wwid] = replace(cached, inputs=inputs)  # the newest objects compare fastest in the next poll
            continue
        cache[wwid] = _derive_map(inputs, before, cached, builder, path_health, view.now)
        if wwid in view.rescanning and cached is not None and _is_between_sizes(cached, cache[wwid]):
            cache[wwid] = cached
        if baseline := cache[wwid].memory.baseline:
            learned[wwid] = baseline
    cells = {wwid: entry.cell for wwid, entry in cache.items()}
    holds = {wwid: holddown for wwid, entry in cache.items() if (holddown := entry.memory.holddown)}
    disks = {wwid: disk for wwid, entry in cache.items() if (disk := entry.memory.disk)}
    absent = view.expected_here(keys_not_in(view.expected, observed.maps)) | tracked.vanished
    unknown = set(view.topology.unreadable.difference(observed.maps))
    if not view.topology.complete:
        unknown |= absent | keys_not_in(memory.holds, holds)
    for wwid in absent - unknown:
        inputs, baseline, holddown = view.map_inputs(wwid, rules), learned.get(wwid, _NOTHING_LEARNED), memory.holds.get(wwid)
        paths = builder.build(inputs, DiskFaults(), baseline, holddown)
        if wwid in tracked.vanished:
            cell = vanished_map_cell(inputs, path_expectation(paths, baseline), baseline, view.wall)
        else:
            cell = missing_map_cell(view, inputs, path_expectation(paths, baseline), baseline, holddown, busy_since)
        holds[wwid] = advance_holddown(paths, holddown, cell, view.now)
        cells[wwid] = with_holddown(cell, holds[wwid], view.wall)
    last_known = cells | {wwid: memory.last_known[wwid] for wwid in unknown if wwid in memory.last_known}
    for wwid in unknown:
        holds[wwid] = next_holddown(memory.holds.get(wwid), "unknown", (DAEMON_GARBAGE,))
        baseline = learned.get(wwid, _NOTHING_LEARNED)
        cells[wwid] = unknown_map_cell(view, view.map_inputs(wwid, rules), DAEMON_GARBAGE, last_known.get(wwid), baseline)
    growths = {wwid: growth for wwid, entry in cache.items() if (growth := entry.memory.growth)}
    after = PollState(
        observed.paths, observed.suspended, holds, disks, busy_since, observed, cache, rules, tracked.watches, last_known, growths, new_maps
    )
    return DerivedCells(sorted(cells.values(), key=attrgetter("id")), after, learned, len(observed.maps) - len(cache), tracked.awaits_usage)


def _new_maps(view: PollInputs, before: NewMaps, present: Set[str], baselines: Mapping[str, Baseline]) -> NewMaps:
    """Return the maps that have just appeared.

    After a boot and in a maintenance, no map is new, so that the node does not count as ready before its problems are known.
    """

    def is_attached(wwid: str) -> bool:
        has_expected_paths = bool(baselines.get(wwid, _NOTHING_LEARNED).identities)
        return view.learning and not has_expected_paths

    topology = view.topology
    is_complete = topology is not None and topology.complete and not topology.unreadable and is_daemon_idle(view.daemon_status)
    return before.after_poll(present, is_attached, view.now, is_complete=is_complete)


def _derive_map(
    inputs: MapInputs, before: MapMemory, cached: CachedCell | None, builder: PathInputsBuilder, path_health: PathHealthCache, now: float
) -> CachedCell:
    """Derive the cell and the new state of one existing map. `cached` is the previous result, which only saves work."""
    known = before.baseline or _NOTHING_LEARNED
    disk = derive_disk(inputs, inputs.disk_record(known), before.disk, cached.disk if cached else None)
    sound_disk = None if known.disk.risks else before.disk  # the return of a shrunk LUN to its size is no growth
    growth = track_growth(inputs.wwid, disk, sound_disk, before.growth, now)
    faults = disk.faults if growth is None else disk.faults._replace(faults=())
    paths = path_health.derive(builder.build(inputs, faults, known, before.holddown), known, before.holddown)
    baseline, record = known, disk.record if inputs.enabled_lun else known.disk
    if paths.baseline is not None or record != known.disk:
        baseline = replace(paths.baseline or known, disk=record, attachment=known.attachment)
    cell = lun_cell(inputs, paths, disk, growth)
    if cached is not None and cell.detail == cached.cell.detail and cell.measures == cached.cell.measures:
        cell = replace(cell, detail=cached.cell.detail, measures=cached.cell.measures)  # later steps skip these by identity
    after = MapMemory(before.baseline if baseline is known else baseline, disk.observed, paths.holddown, growth)
    window = inputs.rules.settings.learn_window_seconds
    windows = baseline.windows_of(baseline.candidates, window)
    learned_at = min((since + windows[name] for name, since in baseline.candidates.items()), default=inf)
    expiry = paths.expiry if growth is None else min(paths.expiry, growth.ends_at)
    return CachedCell(inputs, after, disk, paths.raw_reasons, cell, expiry, learned_at)


def _is_between_sizes(before: CachedCell, after: CachedCell) -> bool:
    """Return whether a map's only new problems are those that every resize has between its steps."""
    new = set(after.raw_reasons).difference(before.raw_reasons)
    return bool(new) and new <= _RESIZE_STEPS


def _all_unknown(view: PollInputs, rules: HostRules, memory: PollState, baselines: Mapping[str, Baseline]) -> DerivedCells:
    """Report every known or expected map as unknown. The path memory is retained, because the daemon may return shortly."""
    code = view.failure or DAEMON_DOWN
    wwids = view.expected_here(view.expected) | (memory.holds.keys() or _previously_carried(view, baselines))
    holds = {wwid: next_holddown(memory.holds.get(wwid), "unknown", (code,)) for wwid in sorted(wwids)}
    since = None if code in _ABSENT_DAEMON else memory.busy_since  # a restarted daemon gets a new grace period
    cells = [
        unknown_map_cell(view, view.map_inputs(wwid, rules), code, memory.last_known.get(wwid), baselines.get(wwid, _NOTHING_LEARNED))
        for wwid in holds
    ]
    # Paths may fail unnoticed from now on, so what was seen of the tracked maps no longer shows that a detach is clean.
    watches = {} if code in _ABSENT_DAEMON else memory.watches
    return DerivedCells(cells, replace(memory, holds=holds, busy_since=since, watches=watches), baselines)


def _previously_carried(view: PollInputs, baselines: Mapping[str, Baseline]) -> set[str]:
    """Return the LUNs that this node had before it started and that are expected on no node, so no other node may report them."""
    learned = {wwid for wwid, baseline in baselines.items() if baseline.identities}
    elsewhere = {wwid for wwid, expected in view.expected.items() if expected.nodes}
    tracked = {wwid for wwid, entry in baselines.items() if (last := entry.attachment) and (last.vanished or last.boot == view.boot)}
    return tracked | {wwid for wwid, lun in view.model.luns.items() if wwid in learned - elsewhere and may_carry(lun, view.node)}
