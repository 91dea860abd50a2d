"""The choice of the causes that are charged with an outage, when the paths of a LUN lead through several failed parts."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.parts import Link, Part


class Charges:
    """The rules for a set of causes. The parts `in_maintenance` have only their certain links."""

    def __init__(self, causes: Sequence[Cause], in_maintenance: Sequence[Part]) -> None:
        self._causes_on: dict[Link, list[str]] = defaultdict(list)
        self._sizes = {cause.id: cause.paths for cause in causes}
        self._planned = {cause.id for cause in causes if cause.is_explained_by(in_maintenance)}
        for cause in causes:
            for link in cause.links.union(cause.failing_links, (path.link for path in cause.direct)):
                self._causes_on[link].append(cause.id)

    def charged(self, links: Iterable[Link]) -> set[str]:
        """Return the IDs of the causes that have the outage of a disk whose paths lead over these links, and are all down.

        These are the causes whose repair alone would give it a path. If there is none, it is the cause with the most paths. In both
        cases, a part in maintenance is charged only if no real failure is.
        """
        # A path without a cause is a real failure too. The LUN's own problem describes it.
        by_path = [self._causes_on.get(link, [""]) for link in links]
        sufficient = {causes[0] for causes in by_path if len(causes) == 1}
        candidates = sufficient or {cause for causes in by_path for cause in causes}
        candidates = candidates - self._planned or candidates
        return candidates if sufficient else {max(candidates, key=lambda cause: (self._sizes[cause], cause))}
