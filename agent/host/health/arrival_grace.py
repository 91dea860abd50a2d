"""The grace for a map that lacks only paths whose devices are arriving (see `apply.health.arrivals`).

    the map was last published as    it lacks only arriving paths, and has a working one    it is recovering
    healthy, unknown or absent       pending                                                unchanged
    pending                          pending                                                pending
    degraded, failed or missing      unchanged                                              unchanged

A reported problem thus lasts until its paths are in the map, and an arrival starts no new one. An agent that starts long after the
boot does not know its last report, so it assumes that a map without some of its known paths was already reported.
"""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from agent.host.health.boot_grace import only_lacks_paths
from apply.cells.multipath_map import MapDetail
from apply.health.arrivals import MAX_ARRIVING_SECONDS
from apply.health.classify import SERVING
from store.codes.entry import Code
from store.codes.maps import HOST_STARTING, PATH_LEFT_OUT, PATHS_SETTLING, RECOVERING
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState

_IMPAIRED = frozenset({CellState.DEGRADED, CellState.FAILED, CellState.MISSING})


class ArrivalGrace:
    """Filter for the cells of a poll. It runs before the storages' cells are derived, so that those follow their LUNs."""

    def __init__(self) -> None:
        self._published: Sequence[Cell] = ()
        self._waiting: Mapping[tuple[str, str], tuple[Code, ...]] = {}
        """The reasons of the cells that this grace or that of the boot has last published as pending."""

    def mask(self, cells: list[Cell], arriving: Mapping[str, int], uptime: float = 0.0) -> list[Cell]:
        """Return the cells with the waiting maps marked pending. `arriving` has the number of arriving devices by WWID."""
        if not arriving and not self._waiting:
            return cells
        reported = {cell.id for cell in self._published if cell.id in arriving and cell.kind == MULTIPATH_MAP and _is_impaired(cell)}
        if not self._published and uptime > MAX_ARRIVING_SECONDS:
            reported = {cell.id for cell in cells if cell.kind == MULTIPATH_MAP and cell.detail.get("missing_paths")}
        masked = []
        for cell in cells:
            may_wait = cell.kind == MULTIPATH_MAP and cell.id in arriving and cell.id not in reported
            if cell.key in self._waiting and RECOVERING in cell.reasons:  # it has the last poll's problems, which were never published
                masked.append(_pending(cell, self._waiting[cell.key]))
            elif may_wait and _awaits(cell, arriving[cell.id]):
                masked.append(_pending(cell, (PATHS_SETTLING,)))
            else:
                masked.append(cell)
        return masked

    def record(self, published: Sequence[Cell]) -> None:
        """Record the cells of a poll as they are published."""
        self._published = published
        pending = (cell for cell in published if cell.state == CellState.PENDING)
        self._waiting = {cell.key: cell.reasons for cell in pending if cell.reasons in ((PATHS_SETTLING,), (HOST_STARTING,))}


def _is_impaired(cell: Cell) -> bool:
    return cell.detail.get("health", cell.state) in _IMPAIRED


def _awaits(cell: Cell, arriving: int) -> bool:
    """Return whether a map works, and the arriving devices are enough to give it all the paths that it lacks."""
    detail = cell.read(MapDetail)
    if not only_lacks_paths(cell, detail, set(cell.reasons)) or PATH_LEFT_OUT in cell.reasons:
        return False
    if not set(detail.path_ids(*SERVING)).difference(detail.blocked_paths):
        return False
    return arriving >= max(len(detail.missing_paths), (detail.paths["expected"] or 0) - detail.paths["usable"])


def _pending(cell: Cell, reasons: tuple[Code, ...]) -> Cell:
    detail = cell.detail
    if cell.kind == MULTIPATH_MAP and detail.get("missing_paths"):
        detail = {**detail, "left_out_paths": detail["missing_paths"]}  # so that no part of the SAN is blamed for them
    return replace(cell, state=CellState.PENDING.value, reasons=reasons, detail=detail)
