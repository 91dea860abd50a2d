"""Who sends what to one destination, and when. Pure: `now` is in seconds of a monotonic clock.

Every node with the destination in its settings keeps one of these, and all come to the same sender from the same reports.
"""

from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from itertools import islice
from math import inf
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from agent.alerts.changes import Change
from agent.alerts.delivery_state import Marks, Report, Sent
from agent.alerts.pending import Pending
from agent.alerts.problem_tracker import SILENT, Situation, Trouble
from store.limits import limit

RETRY_SECONDS = 30.0
"""Between two tries, where every node's last one failed."""
MEETING_SECONDS = 5.0
"""Nothing is sent for so long after the first word from a partition's other side: its nodes come back one by one."""
CONFIRM_SECONDS = 2.0
"""How long a new problem waits for the other nodes' reports, so that a fault on all nodes is not blamed on the first to report it."""
ERROR_GAP_SECONDS = 10.0
"""The minimum time between two alerts with errors, so that a spreading outage does not send one alert per LUN."""
MIN_RECOVERY_SECONDS = 5.0
"""A partial recovery is reported after it has made no progress for the grace time, and at least for this long."""
FLAPPING_SECONDS = 600.0
"""How long a flapping LUN must stay better before that is reported. Otherwise each flap would send two alerts."""


class Occasion(StrEnum):
    """Why a message is sent."""

    PROBLEM = "problem"
    CHANGE = "change"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    TEST = "test"


class Due(NamedTuple):
    """A message that is to be sent now; `passed` is what came and went since the last.

    `improved` means that nothing is worse than in the last message.
    """

    occasion: Occasion
    marks: Marks
    troubles: Sequence[Trouble] = ()
    passed: Sequence[Trouble] = ()
    improved: bool = False


def sender(reports: Mapping[str, Report]) -> str:
    """The first by name whose last try worked; if there is none, the one that failed longest ago."""
    return min(reports, key=lambda name: (reports[name].failed, name))


class Schedule:
    """One destination as the node `name` sees it. `gather` and `remind` are seconds after a message; `grace` is as in `Watch`."""

    def __init__(self, name: str, gather: float, remind: float, grace: float = 30.0) -> None:
        self.report = Report()
        self._name = name
        self._gather = gather
        self._remind = remind
        self._sent_at = -inf
        self._met_at = -inf
        self._failed = 0
        """The highest number of a failed try that was seen, at `_failed_at`."""
        self._failed_at = -inf
        self._earlier_failures = 0
        """The highest number of a failed try that did not concern the message that is pending now."""
        self._pending = Pending()
        self._delays = {
            Change.NEW_ERROR: CONFIRM_SECONDS,
            Change.WORSE: CONFIRM_SECONDS,
            Change.BETTER: max(grace, MIN_RECOVERY_SECONDS),
            Change.BETTER_BUT_FLAPPING: FLAPPING_SECONDS,
        }

    @property
    def failing(self) -> bool:
        """Whether this node's last try failed, and the destination is not known to have worked since."""
        return self.report.failed > (self.report.cleared or 0)

    @property
    def waiting(self) -> bool:
        """Whether a change has not been reported yet."""
        return self._pending.change is not None

    def learn(self, sent: Sent, age: float, now: float) -> None:
        """Take note of a message that another node, or an earlier life of this one, sent `age` seconds ago."""
        known = self.report.sent
        if (sent.number, sent.by) > (known.number, known.by) and len(sent.marks) <= limit("alert_marks") + 1:
            if f"{self._name} {SILENT}" in sent.marks:  # of the nodes that its sender did not hear, what this side has sent holds
                ours = {key: mark for key, mark in known.marks.items() if f"{key.partition(' ')[0]} {SILENT}" in sent.marks}
                marks = dict(islice({**sent.marks, **ours}.items(), limit("alert_marks") + 1))
                sent, self._met_at = Sent(sent.number, sent.by, sent.at, marks), now
            self.report = replace(self.report, sent=sent)
            self._sent_at = max(self._sent_at, now - max(age, 0))
            self._pending.sent()

    def due(self, situation: Situation, others: Mapping[str, Report], heard: Collection[str], now: float) -> Due | None:
        """What this node has to send now. `others` are the reports of the other nodes that have this destination."""
        everybody = {**others, self._name: self.report}
        able = {name: report for name, report in everybody.items() if name in heard} or {self._name: self.report}
        chosen, meeting = sender(able), now - self._met_at < MEETING_SECONDS
        self._pending.update(situation, self.report.sent.marks, now, remember=not meeting)
        self._note_failures(everybody.values(), now)
        if chosen != self._name or meeting or (self.failing and now - self._failed_at < RETRY_SECONDS):
            return None
        return self._message(situation, now)

    def _note_failures(self, reports: Collection[Report], now: float) -> None:
        cleared = max(report.cleared or 0 for report in reports)
        self.report = replace(self.report, cleared=cleared or UNSET)  # passed on, so that a restarted node numbers its failures above it
        if (failed := max(cleared, *(report.failed for report in reports))) > self._failed:
            self._failed, self._failed_at = failed, now
        if not self.waiting:
            self._earlier_failures = self._failed
            # The node takes its turn again, so that a fault of its own shows again. With a message pending, two nodes would send it.
            if self.report.failed and not self.failing:
                self.report = replace(self.report, failed=0)

    def _message(self, situation: Situation, now: float) -> Due | None:
        last_marks, pending = self.report.sent.marks, self._pending
        if not self._is_time(situation, now):
            return None
        listed = [key for key in situation.troubles if key in situation.nearly or key in last_marks]
        marks = situation.marks_after(last_marks, listed)
        if not pending.current:
            if not self.waiting or not situation.well or not all(map(situation.in_maintenance, marks)):
                return None  # nothing is known to be wrong, nor to be over
            return Due(Occasion.CHANGE if marks else Occasion.RESOLVED, marks, (), pending.passed)
        occasion = Occasion.PROBLEM if not last_marks else Occasion.CHANGE if self.waiting else Occasion.REMINDER
        troubles = [each for key in listed for each in situation.troubles[key]]
        improved = pending.change in (Change.BETTER, Change.BETTER_BUT_FLAPPING) and situation.ripe.issuperset(listed)
        return Due(occasion, marks, troubles, pending.passed, improved)

    def _is_time(self, situation: Situation, now: float) -> bool:
        """Return whether the pending change has lasted long enough, and enough time has passed since the last message."""
        pending, waited = self._pending, now - self._sent_at
        change = pending.change
        if change is None:
            return waited >= self._remind
        overdue = waited >= self._remind + self._delays[change] and now - pending.oldest >= FLAPPING_SECONDS
        if not overdue and (pending.unconfirmed or (situation.settling and change is Change.BETTER)):
            return False  # more good news may follow
        if not pending.current:
            return waited >= self._gather
        if not overdue and now - pending.since < self._delays[change]:
            return False
        if change is Change.NEW_ERROR:
            return not pending.error_reported or waited >= min(self._gather, ERROR_GAP_SECONDS)
        return waited >= self._gather or all(map(situation.in_maintenance, self.report.sent.marks))

    def worked(self, due: Due, now: float, wall: float) -> None:
        """The destination took the message. A test changes nothing of what it was told."""
        sent, is_test = self.report.sent, due.occasion is Occasion.TEST
        if not is_test:
            sent, self._sent_at = Sent(sent.number + 1, self._name, int(wall), due.marks), now
            self._pending.sent(due.troubles, due.passed)
        # Delivering the very message that another node could not deliver points to a fault of that node, which must stay visible.
        cleared = max(self.report.cleared or 0, self._failed if is_test or self.report.failed else self._earlier_failures)
        self.report = Report(sent, cleared=cleared or UNSET)

    def failed(self, now: float) -> None:
        """A try failed: it is the next node's turn."""
        self._failed, self._failed_at = self._failed + 1, now
        self.report = replace(self.report, failed=self._failed)
