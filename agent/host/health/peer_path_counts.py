"""The peers' expected path count and highest path priority for each LUN, from their maps."""

from collections import defaultdict
from collections.abc import Mapping

from apply.cells.node_maps import NodeMaps
from apply.config.expected_nodes import ExpectedNodes


class PeerPathCounts:
    """The counts and priorities, aggregated again only if a peer's maps or the expectations have changed."""

    def __init__(self) -> None:
        self.priorities: Mapping[str, int] = {}
        """The highest priority that any peer knew at the last update, by WWID. It is 0 if none knew one."""
        self._counts: Mapping[str, tuple[int, ...]] = {}
        self._inputs: object = None

    def update(self, peers: Mapping[str, NodeMaps], expected: Mapping[str, ExpectedNodes]) -> Mapping[str, tuple[int, ...]]:
        """Return, by WWID, the expected path count of each peer that should have the LUN and has a baseline for it.

        `peers` contains the other nodes whose reports currently count.
        """
        learned = {name: maps.learned for name, maps in sorted(peers.items())}
        if (learned, expected) != self._inputs:
            counts = defaultdict(list)
            priorities: dict[str, int] = {}
            for name, luns in learned.items():
                for wwid, (paths, priority) in luns.items():
                    if wwid in expected and name in expected[wwid].nodes:
                        counts[wwid].append(paths)
                        priorities[wwid] = max(priorities.get(wwid, 0), priority)
            self._counts, self.priorities = {wwid: tuple(values) for wwid, values in counts.items()}, priorities
        self._inputs = (learned, expected)
        return self._counts
