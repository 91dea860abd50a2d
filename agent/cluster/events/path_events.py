"""Generation of events for the paths of a map, by comparing two versions of its cell (its health on one node).

This module does no I/O.

A cell lists the node's expected and missing paths. An unknown cell lists neither, so changes are reported once the cell is known again.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.health.classify import USABLE, PathClass
from apply.health.renumbering import new_spellings
from store.errors import abbreviate_list
from store.health.cells import CellView
from store.health.detail import read_detail
from store.health.matrix import CellState

MAX_PATHS_PER_EVENT = 8
"""The maximum number of paths that one event lists."""
_OUTCOMES = {"path-lost": "lost", "path-failed": "failed", "path-back": "restored"}


class PathEvent(NamedTuple):
    """A path event. Its text and fields are built on demand, because most events of a burst are only counted.

    `paths` is empty for `paths-expected`. `before` is the number of paths that were expected in the old cell.
    """

    kind: str
    paths: tuple[str, ...]
    cell: CellView
    before: int = 0

    @property
    def text(self) -> str:
        """The last part of the message."""
        if self.kind == "paths-expected":
            return "expected paths changed from {before} to {after} ({expected_source})".format_map(self.fields)
        devices = read_detail(self.cell.measures, MapMeasures).devs if self.kind == "path-failed" else {}
        names = [f"{name} ({devices[name]})" if devices.get(name) else name for name in self.paths]
        return _describe_paths(names, _OUTCOMES[self.kind])

    @property
    def fields(self) -> dict[str, Any]:
        """The additional fields."""
        if self.kind == "paths-expected":
            detail = self.cell.read(MapDetail)
            return {"before": self.before, "after": len(set(detail.baseline)), "expected_source": detail.paths["expected_source"]}
        return {"paths": list(self.paths[:MAX_PATHS_PER_EVENT]), "count": len(self.paths)}


def path_events(old_cell: CellView | None, new_cell: CellView | None) -> list[PathEvent]:
    """Return the path events between two cells of a map on one node. The first cell of a map produces no events."""
    if old_cell is None or new_cell is None or old_cell is new_cell or CellState.UNKNOWN in (old_cell.state, new_cell.state):
        return []
    changes = _path_changes(old_cell.read(MapDetail), new_cell.read(MapDetail))
    return [PathEvent(kind, paths, new_cell, before) for kind, paths, before in changes]


def _path_changes(old: MapDetail, new: MapDetail) -> tuple[tuple[str, tuple[str, ...], int], ...]:
    """Return `kind`, `paths` and `before` of each event."""
    spellings = new_spellings(old.baseline, new.baseline)

    def respelled(names: Iterable[str]) -> set[str]:
        return {spellings.get(name, name) for name in names}

    old_missing, new_missing = respelled(old.missing_paths), set(new.missing_paths)
    old_failed, new_failed = respelled(old.path_ids(PathClass.FAILED)), set(new.path_ids(PathClass.FAILED))
    old_baseline, new_baseline = respelled(old.baseline), set(new.baseline)
    failed = new_failed - old_failed
    returned = (new_baseline & (old_missing - new_missing)) - failed
    restored = returned | (old_failed - new_failed).intersection(new.path_ids(*USABLE))
    by_kind = {"path-lost": new_missing - old_missing, "path-failed": failed, "path-back": restored}
    changes = [(kind, tuple(sorted(paths)), 0) for kind, paths in by_kind.items() if paths]
    if old_baseline and old_baseline != new_baseline:
        changes.append(("paths-expected", (), len(old_baseline)))
    return tuple(changes)


def _describe_paths(names: Sequence[str], outcome: str) -> str:
    if len(names) == 1:
        return f"path {names[0]} {outcome}"
    return f"{len(names)} paths {outcome}: {abbreviate_list(names, MAX_PATHS_PER_EVENT)}"
