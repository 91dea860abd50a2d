"""The derivation of all map cells of a node from one poll.

A map is `unknown` if the daemon was unreachable or the map was lost from a damaged reply. Its last known detail is then reported
under `last`. An expected map that is absent from a complete reply is `missing`.

The derivation is incremental: a cell is rebuilt only if its inputs have changed or one of its timers is due. This module reads no
clock, and all state is passed in and returned.
"""

from collections.abc import Mapping, Sequence
from math import inf
from operator import attrgetter
from typing import NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from apply.health.baseline import (
    Baseline,
    expire_acceptance,
    forget_absent_paths,
    learn_paths,
    record_agreement,
    record_priority,
    reset_candidates,
)
from apply.health.classify import PathMemory, is_daemon_idle
from apply.health.holddown import HoldDownState, next_holddown, update_holddown, with_history, with_holddown
from apply.health.maps.disk_risks import update_record
from apply.health.maps.existing_map import existing_map_cell
from apply.health.maps.inputs import PollInputs
from apply.health.maps.missing_map import missing_map_cell, unknown_map_cell
from apply.health.maps.same_disk import ObservedDisk, observe_disk
from apply.health.observation import NOT_OBSERVED, MapObservations, MapView, PathKey, observe_maps
from apply.health.path_history import recovery_time
from store.codes.host import DAEMON_DOWN, DAEMON_GARBAGE, NOT_INSTALLED
from store.document import changed_keys, keys_not_in
from store.health.cells import Cell
from store.limits import limit

MAX_MAPS = limit("luns_per_node")
_ABSENT_DAEMON = frozenset({DAEMON_DOWN, NOT_INSTALLED})
_NO_SIZES: Mapping[str, int] = {}
_NOTHING_LEARNED = Baseline()
_Value = TypeVar("_Value")


class CachedCell(NamedTuple):
    """A map's cell together with all of its inputs. The cell is valid as long as the inputs are unchanged."""

    mpath: MapView
    baseline: Baseline
    disk: ObservedDisk | None
    others: tuple[object, ...]
    cell: Cell


class UnchangedMaps(NamedTuple):
    """The `cells` of the existing maps after the poll at `wall`, and their `inputs`, each keyed by WWID.

    A map is `dirty` if that poll changed its state. Any other map stays unchanged in later polls with the same inputs, until a
    timer is due. `timers` has two times per map: since when a path has been waiting to be learned (unix seconds), and when the next
    entry of its path history expires (monotonic). Each is infinite if it does not apply.
    """

    inputs: Sequence[Mapping[str, object]] = ()
    wall: float = inf
    cells: Mapping[str, Cell] = {}
    dirty: frozenset[str] = frozenset()
    timers: Mapping[str, tuple[float, float]] = {}

    def due(self, view: PollInputs, inputs: Sequence[Mapping[str, object]], wwids: list[str]) -> list[str]:
        """Return those of `wwids` whose cells must be derived again in this poll."""
        if view.wall < self.wall:
            return wwids
        window = view.model.settings.learn_window_seconds
        due = {wwid for wwid, (waiting, expiry) in self.timers.items() if view.wall - waiting >= window or view.now >= expiry}
        due.update(self.dirty, *map(changed_keys, self.inputs, inputs))
        if list(self.cells) != wwids:
            due.update(set(wwids).difference(self.cells))
        return [*filter(due.__contains__, wwids)] if due else []


class PollState(Struct, frozen=True):
    """The state that one poll passes to the next. It is empty at startup.

    `busy_since` is when the daemon stopped being idle (monotonic seconds), or None if it is idle.
    """

    paths: Mapping[PathKey, PathMemory] = {}
    suspended: Mapping[str, float] = {}
    holds: Mapping[str, HoldDownState] = {}
    disks: Mapping[str, ObservedDisk] = {}
    observed: MapObservations = NOT_OBSERVED
    cell_cache: Mapping[str, CachedCell] = {}
    busy_since: float | None = None
    common_inputs: object = None
    """The inputs common to all maps for which `cell_cache` and `unchanged` are valid."""
    unchanged: UnchangedMaps = UnchangedMaps()


class DerivedCells(Struct, frozen=True):
    """The cells of one poll, sorted by WWID, with the state and baselines for the next poll. `truncated` counts the omitted maps.

    The cell of an unchanged map is the same object as in the previous poll, including its timestamp.
    """

    cells: list[Cell]
    memory: PollState
    baselines: Mapping[str, Baseline]
    truncated: int = 0


def derive_map_cells(view: PollInputs, memory: PollState, baselines: Mapping[str, Baseline]) -> DerivedCells:
    """Derive the cells of this node's maps."""
    if view.topology is None:
        return _all_unknown(view, memory, baselines)
    expected = dict(zip(baselines, map(attrgetter("identities"), baselines.values()), strict=True))
    busy_since = _busy_since(view, memory.busy_since)
    observed = observe_maps(view.topology, view.lun_paths, view.facts, memory.paths, memory.suspended, view.now, expected, memory.observed)
    present = sorted(observed.maps)[:MAX_MAPS]
    learned = dict(baselines)
    if any(map(attrgetter("accepted"), baselines.values())):
        learned = {wwid: expire_acceptance(entry, view.wall) for wwid, entry in baselines.items()}
    if not view.learning:
        learned = {wwid: reset_candidates(entry) for wwid, entry in learned.items()}
    cells, after = _derive_existing(view, observed.maps, present, learned, memory)
    holds = dict(after.holds)
    absent = view.expected_here(keys_not_in(view.expected, observed.maps)) | view.topology.unreadable.difference(observed.maps)
    for wwid in sorted(absent):
        cell = missing_map_cell(view, view.topology, wwid, learned.get(wwid, Baseline()), memory.holds.get(wwid), busy_since)
        holds[wwid] = _update_holddown(view, memory.holds.get(wwid), cell)
        cells.append(with_holddown(cell, holds[wwid], view.wall))
    if not view.topology.complete:
        for wwid in sorted(memory.holds.keys() - holds.keys()):
            holds[wwid] = next_holddown(memory.holds[wwid], "unknown", (DAEMON_GARBAGE,))
            cells.append(unknown_map_cell(view, wwid, DAEMON_GARBAGE, holds[wwid], learned.get(wwid, _NOTHING_LEARNED)))
    if len(cells) > len(present):
        cells.sort(key=attrgetter("id"))
    after = replace(after, paths=observed.paths, suspended=observed.suspended, holds=holds, observed=observed, busy_since=busy_since)
    return DerivedCells(cells, after, learned, len(observed.maps) - len(present))


def _derive_existing(
    view: PollInputs, maps: Mapping[str, MapView], wwids: list[str], learned: dict[str, Baseline], memory: PollState
) -> tuple[list[Cell], PollState]:
    """Return the cells of these existing maps, and a state that covers only them. Updates the baselines in `learned` in place."""
    rules = (view.model.settings, view.model.storages, view.sessions, view.learning)
    if memory.common_inputs != rules:
        memory = replace(memory, cell_cache={}, unchanged=UnchangedMaps())
    old, wall = memory.unchanged, view.wall
    holds, disks, cache = _select(memory.holds, wwids), _select(memory.disks, wwids), _select(memory.cell_cache, wwids)
    inputs: list[Mapping[str, object]] = [maps, learned, holds, disks, *view.per_lun_inputs()]
    cells, timers, dirty = _select(old.cells, wwids), _select(old.timers, wwids) if old.timers else {}, set()
    for wwid in old.due(view, inputs, wwids):
        baseline = before = learned.get(wwid, _NOTHING_LEARNED)
        if view.learning and (lun := view.model.luns.get(wwid)) is not None and lun.enabled:
            baseline = learned[wwid] = _learn(view, maps[wwid], before)
        if wwid in view.lun_paths:
            disks[wwid] = observe_disk(view.lun_paths[wwid], view.path_sizes.get(wwid, _NO_SIZES), view.sizes.get(wwid), disks.get(wwid))
            if wwid in view.model.enabled_wwids:  # also in maintenance and right after a boot, when paths are not learned
                record = update_record(baseline.disk, disks[wwid], view.sizes.get(wwid), view.disk_acceptance(wwid))
                if record is not baseline.disk:
                    baseline = learned[wwid] = replace(baseline, disk=record)
        else:
            disks.pop(wwid, None)
        cache[wwid] = _cached_cell(view, maps[wwid], baseline, disks.get(wwid), cache.get(wwid))
        holds[wwid] = _update_holddown(view, holds.get(wwid), cache[wwid].cell, maps[wwid].marginal)
        cells[wwid] = with_holddown(cache[wwid].cell, holds[wwid], wall)
        same = baseline is before and holds[wwid] is memory.holds.get(wwid) and disks.get(wwid) is memory.disks.get(wwid)
        if not same or baseline.absent:  # the hours of absent paths must still be counted
            dirty.add(wwid)
        expiry = holds[wwid].history.next_expiry
        if baseline.candidates or expiry < inf:
            timers[wwid] = (min(baseline.candidates.values(), default=inf), expiry)
        else:
            timers.pop(wwid, None)
    cells = _select(cells, wwids)
    return [*cells.values()], PollState(
        holds=holds,
        disks=disks,
        cell_cache=cache,
        common_inputs=rules,
        unchanged=UnchangedMaps(inputs, wall, cells, frozenset(dirty), timers),
    )


def _select(values: Mapping[str, _Value], wwids: list[str]) -> dict[str, _Value]:
    """Return a copy that contains only `wwids`, in that order."""
    return dict(values) if list(values) == wwids else {wwid: values[wwid] for wwid in wwids if wwid in values}


def _all_unknown(view: PollInputs, memory: PollState, baselines: Mapping[str, Baseline]) -> DerivedCells:
    """Report every known or expected map as unknown. The path memory is retained, because the daemon may return shortly."""
    code = view.failure or DAEMON_DOWN
    wwids = view.expected_here(view.expected) | (memory.holds.keys() or _previously_carried(view, baselines))
    holds = {wwid: next_holddown(memory.holds.get(wwid), "unknown", (code,)) for wwid in sorted(wwids)}
    since = None if code in _ABSENT_DAEMON else memory.busy_since  # a restarted daemon gets a new grace period
    cells = [unknown_map_cell(view, wwid, code, state, baselines.get(wwid, _NOTHING_LEARNED)) for wwid, state in holds.items()]
    return DerivedCells(cells, replace(memory, holds=holds, busy_since=since), baselines)


def _learn(view: PollInputs, mpath: MapView, before: Baseline) -> Baseline:
    """Return the baseline of an allow-listed LUN after this poll."""
    settings = view.model.settings
    learned = learn_paths(before, mpath.usable, view.wall, settings.learn_window_seconds)
    if settings.forget_after_days or learned.absent:
        learned = forget_absent_paths(learned, {path.id for path in mpath.paths}, view.wall, settings.forget_after_days)
    return record_agreement(record_priority(learned, mpath.best_priority), view.peer_sizes.get(mpath.map.uuid, ()))


def _previously_carried(view: PollInputs, baselines: Mapping[str, Baseline]) -> set[str]:
    """Return the LUNs that this node had before it started and that are expected on no node, so no other node may report them."""
    learned = {wwid for wwid, baseline in baselines.items() if baseline.identities}
    elsewhere = {wwid for wwid, expected in view.expected.items() if expected.nodes}
    return {wwid for wwid, lun in view.model.luns.items() if wwid in learned - elsewhere and view.may_carry(lun)}


def _cached_cell(view: PollInputs, mpath: MapView, baseline: Baseline, disk: ObservedDisk | None, before: CachedCell | None) -> CachedCell:
    """Return the cell of an existing map, reusing the cached one if its inputs are unchanged."""
    wwid = mpath.map.uuid
    others = (
        view.model.luns.get(wwid),
        view.sizes.get(wwid),
        view.outside_map.get(wwid),
        view.peer_sizes.get(wwid),
        view.peer_priorities.get(wwid),
        view.disk_acceptances.get(wwid),
        view.has_drifted(wwid),
    )
    if before is not None and before.mpath is mpath and before.baseline is baseline and before.disk is disk and before.others == others:
        return before
    return CachedCell(mpath, baseline, disk, others, existing_map_cell(view, mpath, baseline, disk))


def _busy_since(view: PollInputs, before: float | None) -> float | None:
    """Return since when the daemon has been starting or reconfiguring, or None if it is idle."""
    if is_daemon_idle(view.daemon_status):
        return None
    return view.now if before is None else before


def _update_holddown(view: PollInputs, before: HoldDownState | None, cell: Cell, marginal: frozenset[str] = frozenset()) -> HoldDownState:
    """Advance the hold-down state of a map, and record its cell as the last known one."""
    lun = view.model.luns.get(cell.id)
    holddown = update_holddown(
        before, cell, view.now, marginal, recovery_time(lun.options if lun else {}, view.model.defaults), view.flap_failures
    )
    if cell.state == "unknown" or (holddown is before and holddown.last_detail is cell.detail):
        return holddown
    last = with_history(replace(cell, state=holddown.state, reasons=holddown.reasons), holddown.history)
    return replace(holddown, last={"state": last.state, "reasons": list(last.reasons), **last.detail}, last_detail=cell.detail)
