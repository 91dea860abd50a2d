"""Generation of events for the paths of a map, by comparing two versions of its cell. This module does no I/O.

A cell lists the node's expected and missing paths. An unknown cell lists neither, so changes are reported once the cell is known again.
"""

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from agent.events.change_filter import Gist
from apply.cells.multipath_map import MapDetail, MapMeasures
from store.errors import listed
from store.health.cells import CellView
from store.health.detail import read
from store.health.matrix import CellState

SHOWN = 8
"""The maximum number of paths that one event lists."""


class PathEvent(NamedTuple):
    """A path event: its kind, the last part of its message, and its additional fields."""

    kind: str
    what: str
    more: dict[str, Any]


def path_events(old_cell: CellView | None, now: CellView | None) -> Iterator[PathEvent]:
    """Yield the path events between two cells of a map on one node. The first cell of a map produces no events."""
    if old_cell is None or now is None or old_cell is now or CellState.UNKNOWN in (old_cell.state, now.state):
        return
    old, new = old_cell.read(Gist), now.read(Gist)
    lost, back = _moved(old.missing_paths, new.missing_paths)
    old_baseline, new_baseline = set(old.baseline), set(new.baseline)
    if lost:
        yield PathEvent("path-lost", f"lost {_named(lost)}", {"paths": lost[:SHOWN], "count": len(lost)})
    failed, no_longer_failed = _moved(old.failed_paths(), new.failed_paths())
    if failed:
        devices = read(now.measures, MapMeasures).devs
        names = [f"{name} ({devices[name]})" if devices.get(name) else name for name in failed]
        yield PathEvent("path-failed", f"{_named(names)} failed", {"paths": failed[:SHOWN], "count": len(failed)})
    returned = new_baseline.intersection(back).difference(failed)
    restored = sorted(returned.union(set(no_longer_failed).intersection(new.usable_paths())))
    if restored:
        yield PathEvent("path-back", f"has {_named(restored)} again", {"paths": restored[:SHOWN], "count": len(restored)})
    if old_baseline and old_baseline != new_baseline:
        source = now.read(MapDetail).paths["expected_source"]
        fields = {"before": len(old_baseline), "after": len(new_baseline), "expected_source": source}
        yield PathEvent("paths-expected", f"{len(new_baseline)} paths are expected now, {len(old_baseline)} before ({source})", fields)


def _moved(before: Sequence[str], after: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the sorted lists of added and removed items."""
    return sorted(set(after) - set(before)), sorted(set(before) - set(after))


def _named(names: Sequence[str]) -> str:
    return ("the path " if len(names) == 1 else f"{len(names)} paths: ") + listed(names, SHOWN)
