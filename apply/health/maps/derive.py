"""From what multipathd says to the cells that every node sees: pure, with all memory passed in and out.

A map's cell is unknown whenever the daemon could not be asked or its answer lost the map; what was last known stands beside it under
`last`. A map that is expected here and absent from a whole answer is missing. Nothing here reads a clock.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from apply.health.classify import PathMemory, is_at_rest
from apply.health.expected import Baseline, agree, expire, forget, observe, prefer, rest
from apply.health.holddown import Shown, as_shown, show
from apply.health.maps.absent import absent_cell, unknown_cell
from apply.health.maps.disk import Disk, look
from apply.health.maps.present import present_cell
from apply.health.maps.view import HostView
from apply.health.observation import MapView, PathKey, Sighting, observe_maps
from store.codes.host import DAEMON_DOWN, DAEMON_GARBAGE, NOT_INSTALLED
from store.health.cells import Cell
from store.limits import limit

MAX_MAPS = limit("luns_per_node")
_ABSENT_DAEMON = frozenset({DAEMON_DOWN, NOT_INSTALLED})
_NO_SIZES: Mapping[str, int] = {}
_NOTHING_LEARNED = Baseline()


class Told(NamedTuple):
    """The cell of a map, with all that it was made from: while that is the same, so is the cell."""

    found: MapView
    baseline: Baseline
    disk: Disk | None
    others: tuple[object, ...]
    cell: Cell


@dataclass(frozen=True)
class Memory:
    """What one poll leaves for the next; empty at start.

    `busy_since` (monotonic seconds) says since when the daemon has not been at rest; None if it is.
    """

    paths: Mapping[PathKey, PathMemory] = field(default_factory=dict)
    suspended: Mapping[str, float] = field(default_factory=dict)
    shown: Mapping[str, Shown] = field(default_factory=dict)
    disks: Mapping[str, Disk] = field(default_factory=dict)
    sightings: Mapping[str, Sighting] = field(default_factory=dict)
    told: Mapping[str, Told] = field(default_factory=dict)
    busy_since: float | None = None
    rules: object = None
    """What of the configuration holds for all maps, as it was for `told`."""


@dataclass(frozen=True)
class Derived:
    """The cells of one poll, sorted by WWID, with the memory and the baselines to go on with; `truncated` maps were left out."""

    cells: list[Cell]
    memory: Memory
    baselines: Mapping[str, Baseline]
    truncated: int = 0


def derive(view: HostView, memory: Memory, baselines: Mapping[str, Baseline]) -> Derived:
    """The cells of this node's maps."""
    if view.topology is None:
        return _nothing_known(view, memory, baselines)
    known = {wwid: baseline.identities for wwid, baseline in baselines.items()}
    busy_since = _busy_since(view, memory.busy_since)
    seen = observe_maps(view.topology, view.seen, view.facts, memory.paths, memory.suspended, view.now, known, memory.sightings)
    present = sorted(seen.maps)[:MAX_MAPS]
    learned = _learn(view, {wwid: seen.maps[wwid] for wwid in present}, baselines)
    disks = {
        wwid: look(view.seen[wwid], view.path_sizes.get(wwid, _NO_SIZES), view.sizes.get(wwid), memory.disks.get(wwid))
        for wwid in present
        if wwid in view.seen
    }
    cells: list[Cell] = []
    shown: dict[str, Shown] = {}
    told: dict[str, Told] = {}
    rules = (view.model.settings, view.model.storages)
    told_before = memory.told if memory.rules == rules else {}
    for wwid in present:
        told[wwid] = _told(view, seen.maps[wwid], learned.get(wwid, _NOTHING_LEARNED), disks.get(wwid), told_before.get(wwid))
        cell = told[wwid].cell
        shown[wwid] = _held(memory.shown.get(wwid), cell, view.now)
        cells.append(as_shown(cell, shown[wwid], view.wall))
    for wwid in sorted((view.expected_here() | view.topology.unreadable) - seen.maps.keys()):
        cell = absent_cell(view, view.topology, wwid, learned.get(wwid, Baseline()), memory.shown.get(wwid), busy_since)
        shown[wwid] = _held(memory.shown.get(wwid), cell, view.now)
        cells.append(as_shown(cell, shown[wwid], view.wall))
    if not view.topology.complete:
        for wwid in sorted(memory.shown.keys() - shown.keys()):
            shown[wwid] = show(memory.shown[wwid], "unknown", (DAEMON_GARBAGE,), view.now)
            cells.append(unknown_cell(view, wwid, DAEMON_GARBAGE, shown[wwid]))
    cells.sort(key=lambda cell: cell.id)
    return Derived(
        cells,
        Memory(seen.paths, seen.suspended, shown, disks, seen.sightings, told, busy_since, rules),
        learned,
        len(seen.maps) - len(present),
    )


def _nothing_known(view: HostView, memory: Memory, baselines: Mapping[str, Baseline]) -> Derived:
    """Every map that was known or is expected reads unknown; path memory is kept, for the daemon may be back in a moment."""
    code = view.failure or DAEMON_DOWN
    known = view.expected_here() | (memory.shown.keys() or _learned_here(view, baselines))
    shown = {wwid: show(memory.shown.get(wwid), "unknown", (code,), view.now) for wwid in sorted(known)}
    since = None if code in _ABSENT_DAEMON else memory.busy_since  # one that is started anew has its time anew
    cells = [unknown_cell(view, wwid, code, found) for wwid, found in shown.items()]
    return Derived(cells, replace(memory, shown=shown, busy_since=since), baselines)


def _learn(view: HostView, maps: Mapping[str, MapView], baselines: Mapping[str, Baseline]) -> dict[str, Baseline]:
    """The baselines after this poll; only allow-listed LUNs are learned."""
    result = {wwid: expire(known, view.wall) for wwid, known in baselines.items()}
    if not view.learning:
        return {wwid: rest(known) for wwid, known in result.items()}
    settings = view.model.settings
    for wwid, found in maps.items():
        lun = view.model.luns.get(wwid)
        if lun is not None and lun.enabled:
            learned = observe(result.get(wwid, _NOTHING_LEARNED), found.usable, view.wall, settings.learn_window_seconds)
            if settings.forget_after_days or learned.absent:
                learned = forget(learned, {path.id for path in found.paths}, view.wall, settings.forget_after_days)
            result[wwid] = agree(prefer(learned, found.best_priority), view.peer_sizes.get(wwid, ()))
    return result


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
        view.peer_sizes.get(wwid),
        view.peer_priorities.get(wwid),
        view.sessions,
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


def _held(before: Shown | None, cell: Cell, now: float) -> Shown:
    shown = show(before, cell.state, cell.reasons, now)
    if cell.state == "unknown" or (shown is before and shown.seen is cell.detail):
        return shown
    return replace(shown, last={"state": shown.state, "reasons": list(shown.reasons), **cell.detail}, seen=cell.detail)
