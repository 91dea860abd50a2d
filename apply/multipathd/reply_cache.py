"""The daemon's lists as they were read last: most answers are those of before, and of the others most maps are."""

from collections.abc import Callable
from typing import Generic, TypeVar

from apply.multipathd.incremental_maps import MapList
from apply.multipathd.topology import Seen, parse_paths, parse_sizes

Read = TypeVar("Read")


class Reader(Generic[Read]):
    """Reads an answer, unless it is the same as the last one. `sharing(new, old)` gives the new one with the equal parts of the old one."""

    def __init__(self, read: Callable[[str], Read], sharing: Callable[[Read, Read], Read] = lambda new, _old: new) -> None:
        self._read = read
        self._sharing = sharing
        self._last: tuple[str, Read] | None = None

    def read(self, text: str) -> Read:
        """What the answer says; any thread may ask."""
        last = self._last
        if last is None or last[0] != text:
            found = self._read(text)
            last = self._last = (text, found if last is None else self._sharing(found, last[1]))
        return last[1]


class Readings:
    """Those of one daemon. What did not change stays the same object, so what was worked out from it can stay too."""

    def __init__(self) -> None:
        self.maps = MapList()
        self.paths = Reader(parse_paths, _sharing_paths)
        self.sizes = Reader(parse_sizes)


def _sharing_paths(new: dict[str, Seen], old: dict[str, Seen]) -> dict[str, Seen]:
    return {wwid: old[wwid] if old.get(wwid) == seen else seen for wwid, seen in new.items()}
