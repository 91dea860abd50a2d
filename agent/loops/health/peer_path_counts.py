"""What the other nodes have learned of the paths of each LUN, as their cells tell: how many they expect, and their best priority."""

from collections.abc import Collection, Mapping, Sequence

from apply.config.expected_nodes import ExpectedNodes
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.detail import Detail
from store.health.streams import ABSENT, HealthStream, Held, changed_keys

_Entries = Mapping[tuple[str, str], Held]


Learned = tuple[int, int]
"""The number of paths that a node expects of a LUN, and the highest priority that it knows of one; 0 if it knows none."""


class _Told(Detail, frozen=True):
    """The part of a `MapDetail` that is needed: the rest is not decoded."""

    baseline: Sequence[str] = []
    priority: int = 0


_NOTHING = (0, 0)


class PeerSizes:
    """What was read once is not read again: of a stream whose content moved, only the cells that did."""

    def __init__(self) -> None:
        self.priorities: Mapping[str, int] = {}
        """By WWID, the highest priority that one of the peers knew at the last look."""
        self._sizes: Mapping[str, tuple[int, ...]] = {}
        self._grounds: object = None
        """What sizes and priorities were gathered from."""
        self._known: dict[str, tuple[_Entries, dict[str, Learned]]] = {}
        """By node: the entries that were read, and what it knows by WWID. A stream never changes its entries, it gets new ones."""

    def look(
        self, streams: Mapping[str, HealthStream], peers: Collection[str], expected: Mapping[str, ExpectedNodes]
    ) -> Mapping[str, tuple[int, ...]]:
        """By WWID, one number for each of `peers` that expects any paths of a LUN that is expected on it.

        `peers` are the other nodes whose word counts now.
        """
        self._known = {name: self._read(name, stream.entries) for name, stream in streams.items() if name in peers}
        grounds = ([(name, luns) for name, (_, luns) in self._known.items()], expected)
        if grounds != self._grounds:
            self._sizes = self._gathered(expected)
        self._grounds = grounds
        return self._sizes

    def _gathered(self, expected: Mapping[str, ExpectedNodes]) -> Mapping[str, tuple[int, ...]]:
        found: dict[str, list[int]] = {}
        priorities: dict[str, int] = {}
        for name, (_, luns) in self._known.items():
            for wwid, (paths, priority) in luns.items():
                if paths and wwid in expected and name in expected[wwid].nodes:
                    found.setdefault(wwid, []).append(paths)
                    priorities[wwid] = max(priorities.get(wwid, 0), priority)
        self.priorities = priorities
        return {wwid: tuple(sizes) for wwid, sizes in found.items()}

    def _read(self, name: str, entries: _Entries) -> tuple[_Entries, dict[str, Learned]]:
        before, known = self._known.get(name, ({}, {}))
        if entries is before:
            return entries, known
        luns = known
        for key in changed_keys(before, entries):
            kind, wwid = key
            held = entries.get(key)
            if kind == MULTIPATH_MAP:
                learned = _learned(held.cell) if held is not None and held.cell.state != ABSENT else _NOTHING
                if known.get(wwid, _NOTHING) != learned:
                    luns = dict(known) if luns is known else luns
                    luns[wwid] = learned
                    if learned == _NOTHING:
                        del luns[wwid]
        return entries, luns


def _learned(cell: CellView) -> Learned:
    detail = cell.read(_Told)
    return len(detail.baseline), detail.priority
