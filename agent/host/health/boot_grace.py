"""The grace period after boot, in which paths, sessions and volume groups that have not come up yet are not problems.

During this period, a disk that multipathd has not added yet is `pending`, so a blacklisted disk is reported only afterwards.
"""

from collections.abc import Collection, Iterable, Set

import msgspec

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from apply.cells.apply_outcome import WITHOUT_MAP, ApplyDetail, ApplyState, ReportedError
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.host.kernel.nvme_records import ANA_LOST
from store.codes.maps import (
    ALL_PATHS_FAILED,
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    HOST_STARTING,
    IO_HANGS,
    MAP_VANISHED,
    NAMESPACE_LOST,
    NO_OPTIMIZED,
    NO_PATHS,
    PATH_LEFT_OUT,
    PATH_LOST,
)
from store.codes.storages import PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST, SESSION_MISSING
from store.codes.table import TOO_FEW_PATHS
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState

_FEWER_PATHS = TOO_FEW_PATHS | {
    ALL_PATHS_FAILED,
    CONTROLLER_LOST,
    NAMESPACE_LOST,
    NO_OPTIMIZED,
    NO_PATHS,
    PATH_LEFT_OUT,  # multipathd may still be starting.
    PATH_LOST,
}
"""The reasons of a map or subsystem that does not have all its paths yet."""
_STORAGE_NOT_UP = frozenset({SESSION_MISSING, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST})
"""The reasons of a storage whose sessions or LUNs have not all come up yet."""
_UNHEALTHY = frozenset({CellState.DEGRADED, CellState.FAILED})
_PRESENT_STATES = _UNHEALTHY | {CellState.HEALTHY, CellState.UNEXPECTED}


class BootGrace:
    """Filter that distinguishes late resources from lost ones. A resource that was present since the agent started is not late."""

    def __init__(self) -> None:
        self._seen_paths: dict[tuple[str, str], frozenset[str]] = {}
        """The resources that have been present, each with the paths that it has had."""

    def mask(self, cells: Iterable[Cell], *, booting: bool) -> list[Cell]:
        """Return the cells of a poll. While the host is `booting`, resources that have not come up yet are marked pending."""
        if not booting:
            self._seen_paths.clear()
            return list(cells)
        masked = [self._mask_cell(cell) for cell in cells]
        lost = {cell.id for cell in masked if cell.kind == MULTIPATH_MAP and cell.state == CellState.MISSING}
        return [_without_late_maps(cell, lost) if cell.kind == MULTIPATH_APPLY else cell for cell in masked]

    def _mask_cell(self, cell: Cell) -> Cell:
        if self._is_late(cell):
            return msgspec.structs.replace(cell, state=CellState.PENDING.value, reasons=(HOST_STARTING,))
        return cell

    def _is_late(self, cell: Cell) -> bool:
        """Return whether the cell's only problem is that something has not come up yet."""
        before = self._seen_paths.get(cell.key)
        if cell.state == CellState.MISSING or MAP_VANISHED in cell.reasons or not _STORAGE_NOT_UP.isdisjoint(cell.reasons):
            return before is None
        if cell.state not in _PRESENT_STATES:
            return False
        if cell.kind not in KINDS_WITH_PATHS:
            self._seen_paths[cell.key] = frozenset()
            return False
        detail = cell.read(MapDetail)
        present = frozenset(path.id for path in detail.path_list)
        reasons = set(cell.reasons)
        if cell.kind == NVME_SUBSYSTEM:
            subsystem = cell.read(SubsystemDetail)
            namespaces = subsystem.namespaces or ()
            present |= {f"{namespace.wwid} {path}" for namespace in namespaces for path in ("", *namespace.paths)}
            refusals = {ana for ana in ANA_LOST if not subsystem.is_standby(ana)}
            if all(refusals.isdisjoint(namespace.paths.values()) for namespace in namespaces):
                reasons.discard(ANA_INACCESSIBLE)  # The kernel has not scanned all controllers for namespaces yet.
        ever_present = present | (before or frozenset())
        if present or before is not None:
            self._seen_paths[cell.key] = ever_present
        return only_lacks_paths(cell, detail, reasons) and ever_present == present


def only_lacks_paths(cell: Cell, detail: MapDetail, reasons: Set[str]) -> bool:
    """Return whether a map or subsystem with these reasons has too few paths, and no other problem."""
    if (detail.health or cell.state) not in _UNHEALTHY or IO_HANGS in detail.flags or detail.paths["failed"]:
        return False
    return _FEWER_PATHS.issuperset(reasons)


def _without_late_maps(cell: Cell, lost: Collection[str]) -> Cell:
    """Return the apply's cell without the errors of maps that have not come up yet. The `lost` maps were there before.

    An apply cannot distinguish a blacklisted disk from one that waits for udev.
    """
    if WITHOUT_MAP.isdisjoint(cell.reasons):
        return cell
    detail = cell.read(ApplyDetail)
    errors = [error for error in detail.errors if error.code not in WITHOUT_MAP or error.wwid in lost]
    if errors:
        remaining = {error.code for error in errors}
        reasons = tuple(code for code in cell.reasons if code in remaining or code not in WITHOUT_MAP)
        return msgspec.structs.replace(cell, reasons=reasons, detail=msgspec.structs.replace(detail, errors=errors).to_plain())
    note = ReportedError(HOST_STARTING, "the host has just booted, and some LUNs have no map yet", since=detail.errors[0].since)
    detail = msgspec.structs.replace(detail, state=ApplyState.PENDING.value, errors=[], notes=[note, *detail.notes])
    return msgspec.structs.replace(cell, state=CellState.PENDING.value, reasons=(), detail=detail.to_plain())
