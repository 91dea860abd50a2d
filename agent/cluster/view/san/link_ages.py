"""The ages of the links that the nodes report, advanced by the time since each report arrived."""

from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from math import inf
from typing import Protocol

from agent.cluster.san.checks.question import NodeAges
from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.unconfirmed import reporting_node
from agent.cluster.san.nvme_sources import ages_by_ends, nvme_sources
from agent.cluster.san.parts import Link
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.link_ages import LINK_AGES_CELL, MAX_CHANGED_LINKS, LinkAges
from apply.cells.node_facts import NodeFacts
from gossip.runner import boottime_ms
from store.health.streams import HealthStream, StoredEntry

CHECK_MARGIN_SECONDS = 10
"""The time that is added to multipathd's longest polling interval, for the check itself and for the node's report."""
NVME_DETECTION_SECONDS = 30
"""The detection time of a host without multipathd. The kernel sends a keep-alive every five seconds by default."""
USUAL_DETECTION_SECONDS = 20 + CHECK_MARGIN_SECONDS
"""The detection time with multipathd's default intervals."""


class LinkAgeArrivals:
    """The local monotonic time at which each node's current report of link ages was first seen."""

    def __init__(self) -> None:
        self._arrivals: dict[str, tuple[StoredEntry, float]] = {}
        self._changed: set[str] = set()

    def update(self, streams: Mapping[str, HealthStream], names: Iterable[str], now: float) -> None:
        """Record the reports of these nodes."""
        for name in names:
            entry = streams[name].entries.get(LINK_AGES_CELL) if name in streams else None
            if entry is None:
                self._arrivals.pop(name, None)
                self._changed.discard(name)
            elif name not in self._arrivals:
                self._arrivals[name] = (entry, now)
            elif self._arrivals[name][0] is not entry:
                self._arrivals[name] = (entry, now)
                self._changed.add(name)

    def has_seen_change(self, name: str) -> bool:
        """Return whether the node's report has replaced another one here. The first may have been written long before it arrived."""
        return name in self._changed

    def elapsed(self, name: str, entry: StoredEntry, now: float) -> float:
        """Return the seconds that have certainly passed since the node wrote this report."""
        known, arrived = self._arrivals.get(name, (None, now))
        return now - arrived if known is entry else 0.0


class AgeInputs(ReportedCells, Protocol):
    """The inputs of the ages. `ClusterView` provides them."""

    link_age_arrivals: LinkAgeArrivals

    def fresh_nodes(self) -> list[str]: ...


def node_ages(view: AgeInputs, name: str) -> NodeAges | None:
    """Return the ages of a node's links, or None if the node does not report them."""
    entry = view.entries(name).get(LINK_AGES_CELL)
    if entry is None or entry.cell.state != "healthy" or entry.cell.reasons:  # a truncated cell has a reason, and lacks its list
        return None
    report, elapsed = entry.cell.read(LinkAges), view.link_age_arrivals.elapsed(name, entry, boottime_ms() / 1000)
    if len(report.changed) > MAX_CHANGED_LINKS:
        return None
    sources = nvme_sources(view.port_facts(name)) if any(not link.host_port for link in report.changed) else {}
    latest = {Link(name, *ends): age for ends, age in ages_by_ends(report.changed, sources).items()}
    changed = {link: age.seconds + elapsed for link, age in latest.items()}
    new = {link for link, age in latest.items() if age.new}
    suspected = {link for link, age in latest.items() if age.suspected}
    return NodeAges(report.others + elapsed, changed, _detection_seconds(view.node_facts(name)), new, suspected)


def recent_failures(view: AgeInputs, causes: Sequence[Cause]) -> frozenset[Link]:
    """Return the links that only one node's cause has, and that failed so recently that another node may not have noticed.

    A link that was already down when its agent started is not recent.
    """
    ages: dict[Link, float] = {}
    ages_of = cache(partial(node_ages, view))  # a node can have many causes
    for cause in causes:
        if (node := reporting_node(cause)) and (reported := ages_of(node)) is not None:
            ages |= {link: reported.changed.get(link, inf) for link in cause.links | cause.failing_links}
    if not ages:
        return frozenset()
    detections = (_detection_seconds(view.node_facts(name)) for name in view.fresh_nodes())
    slowest = max((USUAL_DETECTION_SECONDS if seconds == inf else seconds for seconds in detections), default=0)
    return frozenset(link for link, age in ages.items() if age < slowest)


def _detection_seconds(facts: NodeFacts) -> float:
    """Return the time that a node may need to notice that an idle path is dead. It is infinite if the node does not report it."""
    return NVME_DETECTION_SECONDS if facts.daemon == "not-installed" else (facts.check_interval or inf) + CHECK_MARGIN_SECONDS
