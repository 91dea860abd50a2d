"""The step that adds the users of each map and namespace (`used_by`) to the cells of a health poll."""

from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

import msgspec

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.host.storage.lvm_cache import MapSummary
from agent.host.storage.namespace_users import with_namespace_users
from agent.host.storage.published_users import PublishedUsers
from apply.cells.multipath_map import with_uses
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, changed_by_identity


class _CachedDetail(NamedTuple):
    """A map's detail before and after its users were added."""

    polled: object
    users: object
    annotated: dict[str, Any]


class CellAnnotator:
    """The annotator of the health polls. It works only on changed cells, and calls `on_path_lost()` if one of them has lost a path."""

    def __init__(self, users: PublishedUsers, on_path_lost: Callable[[], None]) -> None:
        self._users = users
        self._on_path_lost = on_path_lost
        self.polled: Sequence[Cell] = ()
        """The cells of the last health poll."""
        self.maps = MapSummary()
        self._annotated: dict[tuple[str, str], Cell] = {}
        self._inputs: object = None
        """The users that the cells were annotated with."""
        self._details: dict[str, _CachedDetail] = {}
        """By WWID. The annotated object is reused while both of its inputs are unchanged."""

    def annotate(self, cells: Sequence[Cell], *, is_current: bool) -> Collection[Cell]:
        """Return the cells with their users, and update `maps`. Unless the users are current, no map is reported as unused."""
        inputs = (self._users.uses, self._users.guests, self._users.namespace_users, is_current)
        may_reuse = self.maps.polled and self._inputs == inputs
        changed = changed_by_identity(self.polled, cells) if may_reuse else None
        if changed is None or not self.maps.is_unchanged_by(changed):
            self.maps = self.maps.updated([cell for cell in cells if cell.kind in KINDS_WITH_PATHS])
        if changed is None:
            self._annotated = self._annotate_each(cells, is_current)
        else:
            self._annotated = self._annotated | self._annotate_each(changed, is_current)
        self.polled = tuple(cells)
        self._inputs = inputs
        return self._annotated.values()

    def clear_details(self) -> None:
        """Drop the cached details, including those of maps that no longer exist."""
        self._details.clear()

    def _annotate_each(self, cells: Sequence[Cell], is_current: bool) -> dict[tuple[str, str], Cell]:
        if any(self._has_lost_path(cell) for cell in cells):
            self._on_path_lost()
        return {cell.key: self._with_uses(cell, is_current) for cell in cells}

    def _has_lost_path(self, cell: Cell) -> bool:
        """Return whether a map or a subsystem has fewer usable paths than in the previous health poll."""
        before = self._annotated.get(cell.key) if cell.kind in KINDS_WITH_PATHS else None
        if before is None:
            return False
        # A namespace can lose its paths while all controllers work.
        has_new_fault = cell.kind == NVME_SUBSYSTEM and cell.state != "healthy" and not set(cell.reasons) <= set(before.reasons)
        return has_new_fault or _usable_paths(cell) < _usable_paths(before)

    def _with_uses(self, cell: Cell, is_current: bool) -> Cell:
        if cell.kind == NVME_SUBSYSTEM:
            return with_namespace_users(cell, self._users.namespace_users, is_current=is_current)
        if cell.kind != MULTIPATH_MAP:
            return cell
        uses = self._users.uses.get(cell.id)
        if uses is None or not (uses or is_current):
            return cell
        guests = self._users.guests.get(cell.id) if is_current else None
        cached = self._details.get(cell.id)
        if cached is None or cached.polled is not cell.detail or cached.users != (uses, guests):
            cached = _CachedDetail(cell.detail, (uses, guests), with_uses(cell, uses, guests).detail)
            self._details[cell.id] = cached
        return msgspec.structs.replace(cell, detail=cached.annotated)


def _usable_paths(cell: Cell) -> int:
    usable: int = cell.detail.get("paths", {}).get("usable", 0)
    return usable
