"""The tracker of unobserved periods. It does no I/O and reads no clock.

| state of a period | when | next state |
|--|--|--|
| none | a node does not report, or this node is cut off | ongoing |
| none | this agent resumes, or its clock skips | recent |
| ongoing | the reports are back | recent |
| ongoing, recent | this agent resumes | settled |
| recent | it ended long enough ago | settled |

A step of the clock moves the ongoing and the recent periods, but never a settled one.
"""

import math
from dataclasses import dataclass

from msgspec.structs import replace

from agent.cluster.view.clock_steps import STEP_SECONDS
from agent.features.incidents.model import ANY, SILENT, GapReason, TrackerState, Unobserved
from agent.features.incidents.observation import Observation

DETECTION_SECONDS = 60.0
"""The longest time for which a node can be gone before it is suspected."""
JOINING_SECONDS = 30.0
"""How long a new node may need for its first report."""


@dataclass
class _Seam:
    """The time between the records that a step of the clock leaves alone and those that it moves. `least` is its known minimum length."""

    reason: GapReason
    start: float
    end: float
    least: float = 0.0

    def gaps(self) -> list[Unobserved]:
        if self.reason is GapReason.CLOCK_JUMP:
            return [Unobserved(self.start, self.end, self.reason)] if self.end - self.start > STEP_SECONDS else []
        is_too_short = self.end - self.start < self.least - STEP_SECONDS or self.end <= self.start
        return [Unobserved(self.end - max(self.least, 1.0) if self.start and is_too_short else self.start, self.end, self.reason)]


class GapTracker:
    """The unobserved periods. The caller removes items from `settled` once it has stored them."""

    def __init__(self, state: TrackerState) -> None:
        self.settled: list[Unobserved] = []
        self._state = state
        self._recent: list[Unobserved] = []
        self._seam: _Seam | None = None
        self._newcomers: set[str] = set()

    def recent(self) -> list[Unobserved]:
        """Return the periods that have ended, but may still move."""
        return [*(self._seam.gaps() if self._seam else ()), *self._recent]

    def ongoing(self) -> list[Unobserved]:
        """Return the periods that still last."""
        gaps = [replace(gap, end=math.inf) for gap in self._state.silences.values() if not self._is_joining(gap, self._state.seen_at)]
        if self._state.cut_off_at is not None:
            gaps.append(Unobserved(self._state.cut_off_at, math.inf, GapReason.CUT_OFF))
        return gaps

    def resume(self, now: float, downtime: float) -> None:
        """Record that nothing was observed for at least `downtime` seconds."""
        state = self._state
        self.settled += [*self.recent(), *(replace(gap, end=state.seen_at) for gap in self.ongoing())]
        self._recent, state.silences, state.cut_off_at = [], {}, None
        self._seam = _Seam(GapReason.STOPPED if state.seen_at else GapReason.NOT_RECORDED, state.seen_at, now, downtime)

    def shift(self, seconds: float) -> None:
        """Follow a step of the clock. Call this before `seen_at` is moved."""
        state = self._state
        self._seam = self._seam or _Seam(GapReason.CLOCK_JUMP, state.seen_at, state.seen_at)
        self._seam.end += seconds
        self._recent = [_shifted(gap, seconds) for gap in self._recent]
        state.silences = {node: _shifted(gap, seconds) for node, gap in state.silences.items()}
        state.cut_off_at = state.cut_off_at and state.cut_off_at + seconds

    def track_cut_off(self, now: float, since: float | None) -> None:
        """Record that this node is cut off, or that it is not if `since` is None."""
        state = self._state
        if since is not None:
            state.cut_off_at = state.cut_off_at or since
        elif state.cut_off_at is not None:
            self._recent.append(Unobserved(state.cut_off_at, now, GapReason.CUT_OFF))
            state.cut_off_at = None

    def track_nodes(self, seen: Observation, now: float, *, after_gap: bool) -> None:
        """Record which nodes do not report the state of their LUNs."""
        silences, reasons = self._state.silences, {}
        for headline in (fault.headline for fault in seen.faults if fault.headline.family == SILENT):
            reasons[headline.id] = GapReason.NODE_UNREACHABLE if headline.is_unreachable else GapReason.NO_MULTIPATHD
        for node, gap in list(silences.items()):
            if reasons.get(node) == gap.reason:
                continue
            del silences[node]
            if not self._is_joining(gap, now):
                # A guest may have moved to the node in the meantime. A restarted agent's first report lacks the guests.
                guests = seen.guest_terms(node) - {ANY}
                self._recent.append(replace(gap, end=now, guests=tuple(sorted(guests.union(gap.guests)))))
            self._newcomers.discard(node)
        for node in reasons.keys() - silences.keys():
            unnoticed = 0.0 if after_gap else min(seen.report_age(node), DETECTION_SECONDS)
            guests = seen.guest_terms(node) if seen.has_reported(node) else {ANY}
            silences[node] = Unobserved(now - unnoticed, now, reasons[node], node, tuple(sorted(guests)))
            if not seen.has_reported(node):
                self._newcomers.add(node)

    def settle(self, until: float) -> None:
        """Stop moving the periods that ended before this time."""
        if self._seam is not None and self._seam.end <= until:
            self.settled += self._seam.gaps()
            self._seam = None
        while self._recent and self._recent[0].end <= until:
            self.settled.append(self._recent.pop(0))

    def _is_joining(self, gap: Unobserved, now: float) -> bool:
        return gap.node in self._newcomers and now - gap.start < JOINING_SECONDS


def _shifted(gap: Unobserved, seconds: float) -> Unobserved:
    return replace(gap, start=gap.start + seconds, end=gap.end + seconds)
