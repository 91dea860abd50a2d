"""A filter for health updates that cannot produce an event, so that their rows (one resource on all nodes) need not be rebuilt.

It errs on the side of rebuilding.
"""

from collections.abc import Mapping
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

StreamEntries = Mapping[tuple[str, str], StoredEntry]


def _event_fields(cell: CellView) -> object:
    detail = _decode_cached(cell) if isinstance(cell, PackedCell) else cell.read(MapDetail)
    return _compared_fields(detail), detail.path_ids(PathClass.FAILED)


@lru_cache(maxsize=128)
def _decode_cached(cell: PackedCell) -> MapDetail:
    """Decode a packed cell. The result is cached, because the new cell of one comparison is the old cell of the next."""
    return cell.read(MapDetail)


def same_event_fields(old: CellView | None, new: CellView | None) -> bool:
    """Return whether two known cells of one map agree in everything that events report."""
    if old is None or new is None or new.kind != MULTIPATH_MAP or new.state == CellState.UNKNOWN:
        return False
    if PATHS_NOT_LEARNED in new.reasons:
        return False  # while paths are being learned, their number is compared with the other nodes' numbers
    return old.state == new.state and old.reasons == new.reasons and _event_fields(old) == _event_fields(new)


def is_uneventful(before: StreamEntries, after: StreamEntries) -> bool:
    """Return whether an update of one node's cells certainly produces no event."""
    changed = changed_entry_keys(before, after)
    if not 0 < len(changed) <= MAX_FILTERED_CELLS:
        return False
    return all(key in before and key in after and same_event_fields(before[key].cell, after[key].cell) for key in changed)
