"""Who sends what to one destination, and when. Pure: `now` is in seconds of a monotonic clock.

Every node with the destination in its settings keeps one of these, and all come to the same sender from the same reports.
"""

from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from itertools import islice
from math import inf
from typing import NamedTuple

from agent.alerts.report import Marks, Report, Sent
from agent.alerts.troubles import SILENT, Situation, Trouble
from store.limits import limit

RETRY_SECONDS = 30.0
"""Between two tries, where every node's last one failed."""
MEETING_SECONDS = 5.0
"""Nothing is sent for so long after the first word from a partition's other side: its nodes come back one by one."""


class Occasion(StrEnum):
    """Why a message is sent."""

    PROBLEM = "problem"
    CHANGE = "change"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    TEST = "test"


class Due(NamedTuple):
    """A message that is to be sent now; `passed` is what came and went since the last."""

    occasion: Occasion
    marks: Marks
    troubles: Sequence[Trouble] = ()
    passed: Sequence[Trouble] = ()


def sender(reports: Mapping[str, Report]) -> str:
    """The first by name whose last try worked; if there is none, the one that failed longest ago."""
    return min(reports, key=lambda name: (reports[name].failed, name))


class Schedule:
    """One destination as the node `name` sees it. `gather` and `remind` are seconds after a message."""

    def __init__(self, name: str, gather: float, remind: float) -> None:
        self.report = Report()
        self._name = name
        self._gather = gather
        self._remind = remind
        self._sent_at = -inf
        self._met_at = -inf
        self._failed = 0
        """The highest number of a failed try that was seen, at `_failed_at`."""
        self._failed_at = -inf
        self._untold: dict[str, Sequence[Trouble]] = {}

    def learn(self, sent: Sent, age: float, now: float) -> None:
        """Take note of a message that another node, or an earlier life of this one, sent `age` seconds ago."""
        known = self.report.sent
        if (sent.number, sent.by) > (known.number, known.by) and len(sent.marks) <= limit("alert_marks") + 1:
            if f"{self._name} {SILENT}" in sent.marks:  # of the nodes that its sender did not hear, what this side has sent holds
                ours = {key: mark for key, mark in known.marks.items() if f"{key.partition(' ')[0]} {SILENT}" in sent.marks}
                marks = dict(islice({**sent.marks, **ours}.items(), limit("alert_marks") + 1))
                sent, self._met_at = Sent(sent.number, sent.by, sent.at, marks), now
            self.report = Report(sent, self.report.failed)
            self._sent_at = max(self._sent_at, now - max(age, 0))
            self._untold = {}

    def due(self, situation: Situation, others: Mapping[str, Report], heard: Collection[str], now: float) -> Due | None:
        """What this node has to send now. `others` are the reports of the other nodes that have this destination."""
        everybody = {**others, self._name: self.report}
        able = {name: report for name, report in everybody.items() if name in heard} or {self._name: self.report}
        if (failed := max(report.failed for report in everybody.values())) > self._failed:
            self._failed, self._failed_at = failed, now
        chosen = sender(able)
        if chosen != self._name and not able[chosen].failed:
            self._untold = {}
            return None
        told = self.report.sent.marks
        marks = situation.marks(told, situation.ripe)
        for key in situation.ripe.intersection(marks).difference(told):
            if len(self._untold) < limit("alert_marks") and now - self._met_at >= MEETING_SECONDS:
                self._untold[key] = situation.troubles[key]
        if chosen != self._name or now - self._met_at < MEETING_SECONDS or (self.report.failed and now - self._failed_at < RETRY_SECONDS):
            return None
        return self._message(situation, marks, now - self._sent_at)

    def _message(self, situation: Situation, marks: Marks, waited: float) -> Due | None:
        told = self.report.sent.marks
        passed = [each for key, alike in self._untold.items() if key not in situation.troubles for each in alike]
        changed = marks != told or bool(passed)
        if told and waited < (self._gather if changed else self._remind):
            return None
        if situation.settling and marks.items() < told.items() and not passed and waited < self._remind:
            return None  # good news alone, and more of it may follow
        if not marks:
            return Due(Occasion.RESOLVED, {}, (), passed) if changed and situation.well else None
        if situation.troubles.keys().isdisjoint(marks):
            return None  # nothing is known to be wrong, nor to be over
        troubles = [each for key, alike in situation.troubles.items() if key in situation.nearly or key in told for each in alike]
        occasion = Occasion.PROBLEM if not told else Occasion.CHANGE if changed else Occasion.REMINDER
        return Due(occasion, situation.marks(told, situation.nearly), troubles, passed)

    def worked(self, due: Due, now: float, wall: float) -> None:
        """The destination took the message. A test changes nothing of what it was told."""
        sent = self.report.sent
        if due.occasion is not Occasion.TEST:
            sent, self._sent_at, self._untold = Sent(sent.number + 1, self._name, int(wall), due.marks), now, {}
        self.report = Report(sent)

    def failed(self, now: float) -> None:
        """A try failed: it is the next node's turn."""
        self._failed, self._failed_at = self._failed + 1, now
        self.report = Report(self.report.sent, self._failed)
