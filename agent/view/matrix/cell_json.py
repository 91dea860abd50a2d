"""Cells, rows and times as the JSON that users and scripts rely on.

A cell's detail was written by another node, of another version or in bad faith: what has not the form that readers rely on is left out.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import lru_cache
from math import isfinite
from typing import Any, NamedTuple

from msgspec import UNSET

from apply.cells.multipath_apply import APPLIED_CLOCK
from apply.cells.multipath_map import MapDetail, MapMeasures, ToldAcceptance, listed_paths, no_paths
from apply.health.classify import PathClass
from store.codes.maps import IO_HANGS, SUSPENDED
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, CellView, LastKnown, last_known
from store.health.detail import read
from store.health.matrix import CellState, Row, ShownCell
from store.replica.audit_user import plain_name

_LAST_SECOND = 253_402_300_799
"""The end of the year 9999, the last that this text form can say."""


@lru_cache(maxsize=4096)
def iso(seconds: float) -> str:
    """Wall time as RFC 3339 text in UTC, to the second; what another node's clock says beyond all time is cut to what can be said."""
    told = min(max(seconds, 0), _LAST_SECOND) if isfinite(seconds) else 0
    return datetime.fromtimestamp(told, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Since(NamedTuple):
    """Since when a row reads as it does (unix seconds). `before`: it was found so then, and its beginning was not seen."""

    at: float
    before: bool = False

    def json(self) -> dict[str, Any]:
        """The members of a row that tell it."""
        return {"since": iso(self.at), "since_before": self.before}


def known_last(shown: ShownCell) -> LastKnown | None:
    """How an unknown cell read last, whether its node is silent or only that node's multipathd."""
    cell = shown.cell
    if cell is None or shown.state is not CellState.UNKNOWN:
        return None
    last = last_known(cell) if cell.state == CellState.UNKNOWN else LastKnown(cell.state, cell.reasons)
    return last if last is not None and last.state else None


def failed_paths(detail: MapDetail) -> list[str]:
    """The identities of a map's failed paths."""
    return [path.id for path in detail.path_list if path.cls == PathClass.FAILED and path.id] if detail.paths["failed"] else []


def acceptance_json(found: ToldAcceptance | None) -> dict[str, Any] | None:
    """The acceptance that is in force on a cell's node: the edit that says so, who wrote it, why, until when (None = for ever)."""
    if found is None or not found.id:
        return None
    told = {"id": found.id, "by": found.by, "reason": found.reason, "expires": iso(found.expires) if found.expires > 0 else None}
    return told | {"person": plain_name(found.person)} if found.person else told


def paths_json(detail: MapDetail) -> dict[str, Any]:
    """Return the members that describe the paths of a multipath map or of an NVMe subsystem."""
    return {
        "redundancy": detail.redundancy,
        "paths": detail.paths,
        "missing_paths": detail.missing_paths,
        "failed_paths": failed_paths(detail),
        "queueing": detail.queueing,
        "flags": detail.flags,
    }


def cell_json(shown: ShownCell, seq: int) -> dict[str, Any]:
    """One cell. `age_seconds` is the reporter's and is added by whoever shows it."""
    cell = shown.cell
    document: dict[str, Any] = {"state": shown.state.value, "reasons": list(shown.reasons)}
    if cell is None:
        return document | {
            "redundancy": "none",
            "paths": no_paths(),
            "missing_paths": [],
            "failed_paths": [],
            "queueing": "none",
            "flags": [],
            "observed_at": None,
            "seq": seq,
            "acked": None,
        }
    if cell.kind == MULTIPATH_MAP:
        detail = cell.read(MapDetail)
        document |= {**paths_json(detail), "acked": acceptance_json(detail.acked)}
        if detail.flapping_paths:
            document["flapping_paths"] = detail.flapping_paths
    else:
        document = {**{name: value for name, value in cell.detail.items() if name != APPLIED_CLOCK}, **document}
        if cell.kind == NVME_SUBSYSTEM:
            document["acked"] = acceptance_json(cell.read(MapDetail).acked)
    document |= {"observed_at": iso(cell.observed_at), "seq": seq}
    told_already = cell.state == CellState.UNKNOWN and "last" in document
    if not told_already and (last := known_last(shown)) is not None:
        document["last"] = {"state": last.state, "reasons": list(last.reasons)}
    return document


def map_json(cell: Cell | None) -> dict[str, Any]:
    """What a node told of one map beside its state: its device, and its path groups with their paths."""
    measures = read(cell.measures if cell is not None else {}, MapMeasures)
    groups: dict[int, list[dict[str, Any]]] = {}
    for path, told in listed_paths(cell.detail) if cell is not None else ():
        groups.setdefault(path.group, []).append({"dev": measures.devs.get(path.id), **told})
    return {
        "device": measures.sysfs or None,
        "path_groups": [{"group": number, "paths": paths} for number, paths in sorted(groups.items())],
    }


def row_json(row: Row, seq: Callable[[str, str, str], int]) -> dict[str, Any]:
    """One row of the matrix."""
    return {
        "kind": row.kind,
        "id": row.id,
        "state": row.state.value,
        "nodes": {node: cell_json(shown, seq(node, row.kind, row.id)) for node, shown in row.nodes.items()},
    }


def lasting(seconds: float) -> str:
    """A time in its largest unit of which there are two at least."""
    for size, unit in ((86400, "days"), (3600, "hours"), (60, "minutes")):
        if seconds >= 2 * size:
            return f"{seconds // size:.0f} {unit}"
    return f"{seconds:.0f} s"


_HANGING = frozenset({IO_HANGS, SUSPENDED})


def faults(cell: Cell | CellView) -> frozenset[str] | None:
    """The reasons and flags of a map, or those that it had when it was known last; None if it never was."""
    detail = cell.read(MapDetail)
    if cell.state != CellState.UNKNOWN:
        return frozenset((*cell.reasons, *detail.flags))
    last = detail.last
    return frozenset((*last.reasons, *last.flags)) if last is not UNSET and last.state else None


def hanging(found: frozenset[str]) -> bool:
    """Whether a map with these faults lets I/O hang: without paths it queues, or it is suspended."""
    return not _HANGING.isdisjoint(found)
