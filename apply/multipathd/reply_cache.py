"""A cache of multipathd's parsed replies. Most replies equal the previous one, and in the others most maps are unchanged."""

from collections.abc import Callable
from typing import Generic, TypeVar

from apply.multipathd.incremental_maps import MapList
from apply.multipathd.topology import Seen, parse_paths, parse_sizes

Read = TypeVar("Read")


class Reader(Generic[Read]):
    """Parses a reply unless it equals the last one. `reuse(new, old)` returns `new` with its unchanged parts taken from `old`."""

    def __init__(self, read: Callable[[str], Read], reuse: Callable[[Read, Read], Read] = lambda new, _old: new) -> None:
        self._read = read
        self._sharing = reuse
        self._last: tuple[str, Read] | None = None

    def read(self, text: str) -> Read:
        """Parse a reply. This may be called from any thread."""
        last = self._last
        if last is None or last[0] != text:
            parsed = self._read(text)
            last = self._last = (text, parsed if last is None else self._sharing(parsed, last[1]))
        return last[1]


class Readings:
    """The caching parsers for one daemon. Unchanged results keep their identity, so values derived from them can be cached too."""

    def __init__(self) -> None:
        self.maps = MapList()
        self.paths = Reader(parse_paths, _sharing_paths)
        self.sizes = Reader(parse_sizes)


def _sharing_paths(new: dict[str, Seen], old: dict[str, Seen]) -> dict[str, Seen]:
    return {wwid: old[wwid] if old.get(wwid) == lun_paths else lun_paths for wwid, lun_paths in new.items()}
