"""The evidence in the last reports of nodes that do not report. Silence is no news, so it must not change the cause of an earlier fault.

A *suspect* is a part with a bad link and no good one on the nodes that report. A link of a silent node keeps its last state as follows:

    its last state   it counts if each suspect that contains it
    bad              got its last bad link before the last report
    good             also got its first bad link at least `NOTICE_SECONDS` before the last report

This evidence only chooses between parts. The paths of a silent node are in no cause's figures, and never count as redundancy.
"""

from collections.abc import Collection, Iterable, Mapping, Set
from typing import NamedTuple

from msgspec.structs import replace

from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part
from store.health.matrix import Freshness

NOTICE_SECONDS = 60.0
"""A node whose paths still worked this long after those of another node had failed does not share that fault."""


class FaultAges(NamedTuple):
    """Lower bounds of the seconds for which links have been bad, and the age of each silent node's last report, at one moment."""

    links: Mapping[Link, float] = {}
    reports: Mapping[str, float] = {}


NO_AGES = FaultAges()


class LinkEvidence(NamedTuple):
    """The links that show a fault, and those that clear their parts."""

    bad: Set[Link] = frozenset()
    good: Set[Link] = frozenset()


def as_last_reported(san: San, silent: Collection[str]) -> San:
    """Return a snapshot of only these nodes, in which their last reports count as current. One that is no member is left out."""
    nodes = (replace(san.nodes[name], freshness=Freshness.FRESH) for name in silent if name in san.nodes)
    return San(nodes, san.labels)


def still_valid(parts: Iterable[Part], last: LinkEvidence, current: LinkEvidence, ages: FaultAges) -> LinkEvidence:
    """Return the part of the silent nodes' `last` evidence that counts beside the `current` evidence of the other nodes."""
    bad = set(last.bad)
    good = set(last.good)
    if not bad and not good:
        return last
    for part in parts:
        fault_ages = [ages.links.get(link, 0.0) for link in part.links.intersection(current.bad)]
        if not fault_ages or not part.links.isdisjoint(current.good):
            continue
        newest = min(fault_ages)
        oldest = max(fault_ages)
        for link in part.links & (bad | good):
            report_age = ages.reports[link.node]
            is_later_fault = newest < report_age
            had_time_to_notice = oldest - report_age >= NOTICE_SECONDS
            if is_later_fault:
                bad.discard(link)
            if is_later_fault or not had_time_to_notice:
                good.discard(link)
    return LinkEvidence(bad, good)
