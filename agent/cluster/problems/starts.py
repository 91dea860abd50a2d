"""The times at which this node first saw the current findings. This module does no I/O, and times are seconds of a monotonic clock.

state of a finding    event                                                   next state
absent                it appears on a node that has been watched for a while  present, with an exact start
absent                it appears on any other node, or after a long pause     present, and it may have begun earlier
present               it is missing from an observation                       absent
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.outages import Link, Outage
from store.codes.finding import Finding
from store.health.matrix import Freshness

SETTLE_SECONDS = 30.0
"""How long after it has appeared a node may still report problems that it had all along. It is also the longest pause that is ignored."""
_WATCHED = (Freshness.FRESH, Freshness.SUSPECT)
_NONE = ("",)
"""Stands for the nodes or the resources of a finding that has none."""


class Start(NamedTuple):
    """A time. If `before` is set, the problem may have begun earlier."""

    at: float
    before: bool


class ProblemStarts:
    """The start of each finding on each node, and of each cause."""

    def __init__(self) -> None:
        self._of_findings: dict[tuple[str, str], dict[str, Start]] = {}
        """By code and node, then by resource."""
        self._of_causes: dict[str, Start] = {}
        self._of_links: dict[Link, Start] = {}
        """The links that are down. They keep the start of a part while a wider cause contains it."""
        self._watched_since: dict[str, float] = {}
        self._observed_at: float | None = None

    def observe(self, findings: Iterable[Finding], causes: Iterable[Outage], reporters: Mapping[str, Freshness], now: float) -> None:
        """Record all current findings and causes."""
        if self._observed_at is None or now - self._observed_at > SETTLE_SECONDS:
            self._watched_since = {}
        self._observed_at = now
        of_findings: dict[tuple[str, str], dict[str, Start]] = {}
        for item in findings:
            for node in () if item.cause else item.nodes or _NONE:  # a symptom has the start of its cause
                known, new = self._of_findings.get((item.code, node), {}), self._new_start((node,), now)
                of_findings.setdefault((item.code, node), {}).update({name: known.get(name, new) for name in item.ids or _NONE})
        self._of_findings = of_findings
        self._observe_causes(list(causes), now)
        watched = ["", *(node for node, freshness in reporters.items() if freshness in _WATCHED)]
        self._watched_since = {node: self._watched_since.get(node, now) for node in watched}

    def _observe_causes(self, causes: Sequence[Outage], now: float) -> None:
        """A new cause began when the last of its links went down."""
        of_causes, of_links = dict[str, Start](), dict[Link, Start]()
        for cause in causes:
            new = self._new_start(cause.nodes, now)
            links = {} if cause.sick else {link: self._of_links.get(link, new) for link in cause.links}
            of_causes[cause.id] = self._of_causes.get(cause.id) or max(links.values(), default=new)
            of_links |= links
        self._of_causes, self._of_links = of_causes, of_links

    def of(self, problem: Problem, now: float) -> Start:
        """Return the earliest start of a problem's cause or of its leading findings."""
        starts = [self._of_causes.get(problem.outage.id)] if problem.outage else []
        for lead in problem.group.leads:
            for node in lead.nodes or _NONE:
                known = self._of_findings.get((lead.code, node), {})
                starts += [known.get(name) for name in lead.ids or _NONE]
        return min((start for start in starts if start is not None), default=Start(now, before=True))

    def _new_start(self, nodes: Iterable[str], now: float) -> Start:
        return Start(now, before=any(now - self._watched_since.get(node, now) < SETTLE_SECONDS for node in nodes))
