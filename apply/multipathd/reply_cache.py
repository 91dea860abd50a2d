"""A cache of multipathd's parsed replies. Most replies equal the previous one, and in the others most maps are unchanged."""

from collections.abc import Callable
from typing import Generic, TypeVar

from apply.multipathd.incremental_maps import IncrementalMapParser
from apply.multipathd.topology import LunPaths, parse_paths, parse_sizes

ParsedReply = TypeVar("ParsedReply")


class CachingParser(Generic[ParsedReply]):
    """Parses a reply unless it equals the last one. `reuse(new, old)` returns `new` with its unchanged parts taken from `old`."""

    def __init__(
        self, read: Callable[[str], ParsedReply], reuse: Callable[[ParsedReply, ParsedReply], ParsedReply] = lambda new, _old: new
    ) -> None:
        self._read = read
        self._reuse = reuse
        self._last: tuple[str, ParsedReply] | None = None

    def read(self, text: str) -> ParsedReply:
        """Parse a reply. This may be called from any thread."""
        last = self._last
        if last is None or last[0] != text:
            parsed = self._read(text)
            last = self._last = (text, parsed if last is None else self._reuse(parsed, last[1]))
        return last[1]


class ReplyCache:
    """The caching parsers for one daemon. Unchanged results keep their identity, so values derived from them can be cached too."""

    def __init__(self) -> None:
        self.maps = IncrementalMapParser()
        self.paths = CachingParser(parse_paths, _reuse_unchanged_paths)
        self.sizes = CachingParser(parse_sizes)


def _reuse_unchanged_paths(new: dict[str, LunPaths], old: dict[str, LunPaths]) -> dict[str, LunPaths]:
    return {wwid: old[wwid] if old.get(wwid) == lun_paths else lun_paths for wwid, lun_paths in new.items()}
