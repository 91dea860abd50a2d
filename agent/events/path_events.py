"""What became of a map's expected paths between two of its cells: events for people. Pure.

What a node knew and what it lacks are in its cell. A cell that reads unknown tells neither, so what moved meanwhile is told when it is
known again.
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
"""Paths that one event names."""


class PathEvent(NamedTuple):
    """One event: its kind, the end of its message, and its members."""

    kind: str
    what: str
    more: dict[str, Any]


def path_events(was: CellView | None, now: CellView | None) -> Iterator[PathEvent]:
    """What to tell of a map on one node; nothing for what the first cell says, for then nothing has moved."""
    if was is None or now is None or was is now or CellState.UNKNOWN in (was.state, now.state):
        return
    old, new = was.read(Gist), now.read(Gist)
    lost, back = _moved(old.missing_paths, new.missing_paths)
    known, learned = set(old.baseline), set(new.baseline)
    if lost:
        yield PathEvent("path-lost", f"lost {_named(lost)}", {"paths": lost[:SHOWN], "count": len(lost)})
    failed, no_longer_failed = _moved(old.failed_paths(), new.failed_paths())
    if failed:
        devices = read(now.measures, MapMeasures).devs
        names = [f"{name} ({devices[name]})" if devices.get(name) else name for name in failed]
        yield PathEvent("path-failed", f"{_named(names)} failed", {"paths": failed[:SHOWN], "count": len(failed)})
    returned = learned.intersection(back).difference(failed)
    there = sorted(returned.union(set(no_longer_failed).intersection(new.usable_paths())))
    if there:
        yield PathEvent("path-back", f"has {_named(there)} again", {"paths": there[:SHOWN], "count": len(there)})
    if known and known != learned:
        source = now.read(MapDetail).paths["expected_source"]
        more = {"before": len(known), "after": len(learned), "expected_source": source}
        yield PathEvent("paths-expected", f"{len(learned)} paths are expected now, {len(known)} before ({source})", more)


def _moved(before: Sequence[str], after: Sequence[str]) -> tuple[list[str], list[str]]:
    """What came into the list and what left it, sorted."""
    return sorted(set(after) - set(before)), sorted(set(before) - set(after))


def _named(names: Sequence[str]) -> str:
    return ("the path " if len(names) == 1 else f"{len(names)} paths: ") + listed(names, SHOWN)
