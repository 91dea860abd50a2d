"""The ages of the bad links and of the silent nodes' last reports, which show whether a fault is older than a silence.

Both grow at the same rate, so they are measured once for each snapshot of the SAN.
"""

import time
from collections.abc import Callable, Mapping

from agent.cluster.san.faults.losses import observed_groups
from agent.cluster.san.faults.sick import groups_by_link
from agent.cluster.san.faults.silent_nodes import FaultAges
from agent.cluster.san.graph import San
from agent.cluster.san.nvme_sources import ages_by_ends, nvme_sources
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import PathState, SanNode
from agent.cluster.view.san.link_ages import AgeInputs
from apply.cells.link_ages import LINK_AGES_CELL, MAX_CHANGED_LINKS, LinkAges
from gossip.runner import boottime_ms


class FaultAgeTracker:
    """The source of the `ages` of `find_causes`. `clock_offsets` is as in `ClusterView`, and `age_of` is `ReportTimes.age_seconds`."""

    def __init__(self, view: AgeInputs, clock_offsets: Callable[[], Mapping[str, float]], age_of: Callable[[str], float | None]) -> None:
        self._age_of = age_of
        self._view = view
        self._clock_offsets = clock_offsets
        self._sick_since: dict[Link, float] = {}
        """When this node first saw each slow or erring link. Their own nodes do not report that time."""
        self._san: San | None = None
        self._silent: set[str] = set()
        self._ages: Mapping[PathState, FaultAges] = {}

    def ages(self, san: San) -> Mapping[PathState, FaultAges]:
        """Return the ages for a snapshot, and the same object until they must be measured again. Call this for every snapshot."""
        reports = {}
        for node in san.nodes.values():
            if not node.fresh and not node.left and (age := self._age_of(node.name)) is not None:
                reports[node.name] = age
        if san is not self._san or reports.keys() != self._silent:
            self._san = san
            self._silent = set(reports)
            self._ages = self._measure(san, reports)
        return self._ages

    def forget(self) -> None:
        """Note that there is no cause. A link that is sick later has a new fault."""
        self._sick_since = {}

    def _measure(self, san: San, reports: Mapping[str, float]) -> Mapping[PathState, FaultAges]:
        now = boottime_ms() / 1000
        of_silent = {link: since for link, since in self._sick_since.items() if link.node in reports}
        sick = groups_by_link(san, observed_groups(san), PathState.SICK)
        self._sick_since = of_silent | {link: self._sick_since.get(link, now) for link in sick}
        if not reports:
            return {}
        unchanged: dict[Link, float] = {}
        for node in san.nodes.values():
            if node.fresh:
                unchanged |= self._unchanged_seconds(node, now)
        of_changes = FaultAges(unchanged, reports)
        of_sick = FaultAges({link: now - since for link, since in self._sick_since.items()}, reports)
        return {PathState.FAILED: of_changes, PathState.FLAPPING: of_changes, PathState.SICK: of_sick}

    def _unchanged_seconds(self, node: SanNode, now: float) -> dict[Link, float]:
        """Return the time since the last change of each link of a node. Unlike `node_ages`, this reaches back beyond a restart."""
        entry = self._view.entries(node.name).get(LINK_AGES_CELL)
        if entry is None or entry.cell.state != "healthy" or entry.cell.reasons:
            return {}
        report = entry.cell.read(LinkAges)
        listed = [*report.changed, *(report.earlier or ())]
        if len(listed) > MAX_CHANGED_LINKS:
            return {}
        arrivals = self._view.link_age_arrivals
        elapsed = arrivals.elapsed(node.name, entry, now)
        if not arrivals.has_seen_change(node.name):  # the report is older than this agent, so only the wall clocks know its age
            written_at = entry.cell.observed_at - self._clock_offsets().get(node.name, 0.0)
            elapsed = max(elapsed, time.time() - written_at)
        changed = ages_by_ends(listed, nvme_sources(node.ports))
        others = report.earlier_others or report.others
        seconds = {}
        for group in node.groups:
            for path in group.pattern.paths:
                age = changed.get((path.host_port, path.array_port))
                seconds[Link(node.name, path.host_port, path.array_port)] = elapsed + (others if age is None else age.seconds)
        return seconds
