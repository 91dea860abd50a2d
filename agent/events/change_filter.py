"""A filter for health updates that cannot produce an event, so that their rows need not be rebuilt. It errs on the side of rebuilding."""

from collections.abc import Mapping, Sequence
from functools import lru_cache

import msgspec

from agent.diagnosis.maps import DiagnosedDetail
from apply.health.classify import USABLE, PathClass
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP, CellView, PackedCell
from store.health.detail import Detail
from store.health.matrix import CellState
from store.health.streams import StoredEntry, changed_entry_keys

MAX_FILTERED_CELLS = 16
"""The most changed cells that are inspected during a notification. Larger updates are left to the batched row comparison."""

StreamEntries = Mapping[tuple[str, str], StoredEntry]


class _PathClass(Detail, frozen=True):
    id: str = ""
    cls: str = msgspec.field(name="class", default="")


class EventFields(DiagnosedDetail, frozen=True):
    """The fields of a map's detail that can cause an event: the inputs of diagnosis, and the expected, missing and failed paths."""

    missing_paths: Sequence[str] = []
    baseline: Sequence[str] = []
    path_list: Sequence[_PathClass] = []

    def failed_paths(self) -> list[str]:
        """Return the identities of the paths that are present and have failed."""
        return [path.id for path in self.path_list if path.cls == PathClass.FAILED and path.id]

    def usable_paths(self) -> list[str]:
        """Return the identities of the paths that can serve I/O."""
        return [path.id for path in self.path_list if path.cls in USABLE]


def _event_fields(cell: CellView) -> EventFields:
    fields = _decode_cached(cell) if isinstance(cell, PackedCell) else cell.read(EventFields)
    return msgspec.structs.replace(fields, path_list=[path for path in fields.path_list if path.cls == PathClass.FAILED])


@lru_cache(maxsize=128)
def _decode_cached(cell: PackedCell) -> EventFields:
    """Decode a packed cell. The result is cached, because the new cell of one comparison is the old cell of the next."""
    return cell.read(EventFields)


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
