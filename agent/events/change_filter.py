"""A filter for health updates that cannot produce an event, so that their rows (one resource on all nodes) need not be rebuilt.

It errs on the side of rebuilding.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from operator import attrgetter

from apply.cells.multipath_map import MapDetail
from apply.health.classify import PathClass
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP, CellView, PackedCell
from store.health.matrix import CellState
from store.health.streams import StoredEntry, changed_entry_keys

MAX_FILTERED_CELLS = 16
"""The most changed cells that are inspected during a notification. Larger updates are left to the batched row comparison."""

IGNORED_FIELDS = frozenset(
    {"alias", "redundancy", "paths", "queueing", "path_sizes", "lun_numbers", "priority", "better_group", "left_out", "acked", "path_list"}
)
"""The fields of `MapDetail` whose change alone causes no event. Any other field counts. Of `path_list`, the failed paths still count."""
_compared_fields = attrgetter(*(name for name in MapDetail.__struct_fields__ if name not in IGNORED_FIELDS))
_fields_while_flapping = attrgetter(*(name for name in MapDetail.__struct_fields__ if name not in {*IGNORED_FIELDS, "flapping_paths"}))

StreamEntries = Mapping[tuple[str, str], StoredEntry]


def _read_detail(cell: CellView) -> MapDetail:
    return _decode_cached(cell) if isinstance(cell, PackedCell) else cell.read(MapDetail)


def _event_fields(cell: CellView) -> object:
    detail = _read_detail(cell)
    return _compared_fields(detail), detail.path_ids(PathClass.FAILED)


@lru_cache(maxsize=128)
def _decode_cached(cell: PackedCell) -> MapDetail:
    """Decode a packed cell. The result is cached, because the new cell of one comparison is the old cell of the next."""
    return cell.read(MapDetail)


def same_event_fields(old: CellView | None, new: CellView | None) -> bool:
    """Return whether two known cells of one map agree in everything that events report."""
    return _agree_in(_event_fields, old, new)


def differ_only_in_failed_paths(old: CellView | None, new: CellView | None) -> bool:
    """Return whether two known cells of one map agree in everything that events report, except which paths are failed or flapping."""
    return _agree_in(lambda cell: _fields_while_flapping(_read_detail(cell)), old, new)


def has_new_failed_path(old: CellView, new: CellView) -> bool:
    """Return whether a path is failed in the new cell of a map that was not failed in the old one."""
    return not set(_read_detail(new).path_ids(PathClass.FAILED)).issubset(_read_detail(old).path_ids(PathClass.FAILED))


def _agree_in(fields: Callable[[CellView], object], old: CellView | None, new: CellView | None) -> bool:
    if old is None or new is None or new.kind != MULTIPATH_MAP or new.state == CellState.UNKNOWN:
        return False
    if PATHS_NOT_LEARNED in new.reasons:
        return False  # while paths are being learned, their number is compared with the other nodes' numbers
    return old.state == new.state and old.reasons == new.reasons and fields(old) == fields(new)


def is_uneventful(before: StreamEntries, after: StreamEntries, absorb: Callable[[CellView, CellView], bool] | None = None) -> bool:
    """Return whether an update of one node's cells certainly produces no event.

    `absorb(old, new)` is offered each cell that could produce one, and returns whether it has handled the change.
    """
    changed = changed_entry_keys(before, after)
    if not 0 < len(changed) <= MAX_FILTERED_CELLS:
        return False
    pairs = [(before[key].cell, after[key].cell) for key in changed if key in before and key in after]
    return len(pairs) == len(changed) and all(same_event_fields(*pair) or (absorb is not None and absorb(*pair)) for pair in pairs)
