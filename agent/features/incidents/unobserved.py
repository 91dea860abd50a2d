"""The unobserved periods that concern a question, in their JSON form. This module does no I/O."""

import math
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass

from agent.cluster.view.time_format import format_timestamp
from agent.features.incidents.gaps import DETECTION_SECONDS
from agent.features.incidents.model import ANY, Filters, GapReason, Incident, Unobserved
from agent.responses.incidents import UnobservedJson
from store.errors import abbreviate_list

_MAX_NAMED = 3
_MESSAGES: dict[str, str] = {
    GapReason.NOT_RECORDED: "{own} has no records of this time",
    GapReason.STOPPED: "the agent on {own} was stopped or could not record",
    GapReason.CUT_OFF: "{own} could not reach half or more of the nodes",
    GapReason.CLOCK_JUMP: "the clock of {own} skipped this time",
    GapReason.STORE_FAILED: "incidents.db on {own} was damaged or could not be written",
    GapReason.NODE_UNREACHABLE: "{nodes} did not report to {own}",
    GapReason.NO_MULTIPATHD: "the agent on {nodes} could not query multipathd",
}


@dataclass
class _Period:
    start: float
    end: float
    reason: str
    nodes: set[str]

    def absorbs(self, gap: Unobserved) -> bool:
        """Return whether a gap is this period, or a part of it. Gaps must be offered in order, but those of single nodes last."""
        if self.reason == GapReason.CUT_OFF and gap.reason == GapReason.NODE_UNREACHABLE:
            is_within = self.start - DETECTION_SECONDS <= gap.start and gap.end <= self.end + DETECTION_SECONDS
            return is_within and gap.start <= self.end and self.start <= gap.end
        return self.reason == gap.reason and self.nodes == {gap.node} - {""} and gap.start <= self.end


def gaps_of_older_version(incident: Incident) -> list[Unobserved]:
    """Return the time of an unreachable node, if the recording version has stored it only as this incident."""
    if incident.spans is not None or not incident.headline.is_unreachable:
        return []
    guests = {name.lower() for disk in incident.guests for name in (disk.id, disk.name)} | (set() if incident.guests_complete else {ANY})
    return [Unobserved(incident.start, incident.end, GapReason.NODE_UNREACHABLE, incident.headline.id, tuple(guests))]


def unobserved_json(gaps: Iterable[Unobserved], filters: Filters, own_name: str, now: float) -> list[UnobservedJson]:
    """Return the periods in order. Periods with the same reason are joined if they touch, and none ends after `now`."""
    periods: list[_Period] = []
    latest: dict[tuple[str, str], _Period] = {}
    cut_off: deque[_Period] = deque()
    for gap in sorted((gap for gap in gaps if _concerns(gap, filters)), key=lambda gap: (bool(gap.node), gap)):
        while gap.node and cut_off and cut_off[0].end < gap.start:
            cut_off.popleft()
        candidates = (cut_off[0] if gap.node and cut_off else None, latest.get((gap.reason, gap.node)))
        period = next((period for period in candidates if period is not None and period.absorbs(gap)), None)
        if period is None:
            period = latest[gap.reason, gap.node] = _Period(gap.start, gap.end, gap.reason, set())
            periods.append(period)
            if gap.reason == GapReason.CUT_OFF:
                cut_off.append(period)
        period.start, period.end = min(period.start, gap.start), max(period.end, gap.end)
        period.nodes |= {gap.node} - {""}
    # A period can lie in the future only if the clock is wrong, or was wrong when the period was stored.
    past = [period for period in periods if period.start <= now or period.end == math.inf]
    return [_json(period, own_name, now) for period in sorted(past, key=lambda period: (period.start, period.end))]


def _concerns(gap: Unobserved, filters: Filters) -> bool:
    """Return whether a gap may hide harm to the selection. Any node may have had a LUN or a part."""
    if not gap.node:
        return True
    if "node" in filters and gap.node.lower() not in filters["node"]:
        return False
    return "guest" not in filters or not filters["guest"].union([ANY]).isdisjoint(gap.guests)


def _json(period: _Period, own_name: str, now: float) -> UnobservedJson:
    nodes = sorted(period.nodes)
    names = abbreviate_list(nodes, _MAX_NAMED)
    message = _MESSAGES.get(period.reason, "{own} did not record").format(own=own_name, nodes=names)
    others = sorted(period.nodes - {own_name})
    if period.reason != GapReason.NO_MULTIPATHD and others:
        message += f". For that time, run `pathmesh incidents` on {abbreviate_list(others, _MAX_NAMED)}"
    return {
        "start": format_timestamp(min(period.start, now)) if period.start else None,
        "end": format_timestamp(min(period.end, now)) if period.end < math.inf else None,
        "reason": period.reason,
        "message": message,
        "nodes": nodes,
    }
