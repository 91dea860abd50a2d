"""A filter for health updates that cannot produce an event, so that their rows need not be rebuilt. It errs on the side of rebuilding."""

from collections.abc import Mapping, Sequence
from functools import lru_cache

import msgspec

from agent.diagnosis.maps import JudgedDetail
from apply.health.classify import USABLE, PathClass
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP, CellView, PackedCell
from store.health.detail import Detail
from store.health.matrix import CellState
from store.health.streams import Held, changed_keys

MOST_CELLS = 16
"""The most changed cells that are inspected during a notification. Larger updates are left to the batched row comparison."""

Entries = Mapping[tuple[str, str], Held]


class _PathClass(Detail, frozen=True):
    id: str = ""
    cls: str = msgspec.field(name="class", default="")


class Gist(JudgedDetail, frozen=True):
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


def _gist(cell: CellView) -> Gist:
    fields = _unpacked(cell) if isinstance(cell, PackedCell) else cell.read(Gist)
    return msgspec.structs.replace(fields, path_list=[path for path in fields.path_list if path.cls == PathClass.FAILED])


@lru_cache(maxsize=128)
def _unpacked(cell: PackedCell) -> Gist:
    """Decode a packed cell. The result is cached, because the new cell of one comparison is the old cell of the next."""
    return cell.read(Gist)


def same_gist(old: CellView | None, now: CellView | None) -> bool:
    """Return whether two known cells of one map agree in everything that events report."""
    if old is None or now is None or now.kind != MULTIPATH_MAP or now.state == CellState.UNKNOWN:
        return False
    if PATHS_NOT_LEARNED in now.reasons:
        return False  # while paths are being learned, their number is compared with the other nodes' numbers
    return old.state == now.state and old.reasons == now.reasons and _gist(old) == _gist(now)


def uneventful(before: Entries, after: Entries) -> bool:
    """Return whether an update of one node's cells certainly produces no event."""
    changed = changed_keys(before, after)
    if not 0 < len(changed) <= MOST_CELLS:
        return False
    return all(key in before and key in after and same_gist(before[key].cell, after[key].cell) for key in changed)
