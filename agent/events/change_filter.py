"""Whether a node's new health can lead to an event: if not, no row is worked out for it. In doubt it can."""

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
"""More changed cells are not looked into while news come in: the comparison of rows does that in turns."""

Entries = Mapping[tuple[str, str], Held]


class _PathClass(Detail, frozen=True):
    id: str = ""
    cls: str = msgspec.field(name="class", default="")


class Gist(JudgedDetail, frozen=True):
    """All of a map's detail that an event can follow from: what is judged, and which paths are expected, lacking and failed."""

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
    gist = _unpacked(cell) if isinstance(cell, PackedCell) else cell.read(Gist)
    return msgspec.structs.replace(gist, path_list=[path for path in gist.path_list if path.cls == PathClass.FAILED])


@lru_cache(maxsize=128)
def _unpacked(cell: PackedCell) -> Gist:
    """What is new in one comparison is old in the next."""
    return cell.read(Gist)


def same_gist(was: CellView | None, now: CellView | None) -> bool:
    """Whether two cells of one map, both known, differ in nothing that events tell."""
    if was is None or now is None or now.kind != MULTIPATH_MAP or now.state == CellState.UNKNOWN:
        return False
    if PATHS_NOT_LEARNED in now.reasons:
        return False  # while paths are being learned, their number is compared with the other nodes' numbers
    return was.state == now.state and was.reasons == now.reasons and _gist(was) == _gist(now)


def uneventful(before: Entries, after: Entries) -> bool:
    """The same of all cells of one node."""
    changed = changed_keys(before, after)
    if not 0 < len(changed) <= MOST_CELLS:
        return False
    return all(key in before and key in after and same_gist(before[key].cell, after[key].cell) for key in changed)
