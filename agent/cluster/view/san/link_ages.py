"""The ages of the links that the nodes report, advanced by the time since each report arrived."""

from collections.abc import Iterable, Mapping

from apply.cells.link_ages import LINK_AGES_CELL
from store.health.streams import HealthStream, StoredEntry


class LinkAgeArrivals:
    """The local monotonic time at which each node's current report of link ages was first seen."""

    def __init__(self) -> None:
        self._arrivals: dict[str, tuple[StoredEntry, float]] = {}

    def update(self, streams: Mapping[str, HealthStream], names: Iterable[str], now: float) -> None:
        """Record the reports of these nodes."""
        for name in names:
            entry = streams[name].entries.get(LINK_AGES_CELL) if name in streams else None
            if entry is None:
                self._arrivals.pop(name, None)
            elif name not in self._arrivals or self._arrivals[name][0] is not entry:
                self._arrivals[name] = (entry, now)

    def elapsed(self, name: str, entry: StoredEntry, now: float) -> float:
        """Return the seconds that have certainly passed since the node wrote this report."""
        known, arrived = self._arrivals.get(name, (None, now))
        return now - arrived if known is entry else 0.0
