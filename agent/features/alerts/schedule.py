"""Sender election and rate limiting for the alerts to one destination.

Every node that has the destination in its settings runs a `Schedule`. The nodes gossip their delivery reports, and each derives the
same sender from them, so the election needs no messages of its own. A failed delivery passes the role to the next node.

A sender cannot alert about a report that it does not receive. A node that knows this bypasses the sender, but only for its own new
errors. Mere silence of the sender is no reason: it may be rate-limited.

This module does no I/O. `now` is in seconds of a monotonic clock.
"""

from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from itertools import islice
from math import inf
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from agent.features.alerts.changes import Changes
from agent.features.alerts.delivery_state import DeliveryReport, Fingerprints, SentAlert, SubjectMark
from agent.features.alerts.down_ports import down_ports
from agent.features.alerts.durations import Duration, Durations
from agent.features.alerts.interruptions import Interruption, Interruptions
from agent.features.alerts.pending import ChangeKind, PendingChanges
from agent.features.alerts.problem_tracker import UNREACHABLE_KEY, AlertFinding, ProblemSnapshot
from agent.features.alerts.spreading import SPREAD_SECONDS
from agent.features.alerts.subject import subject_mark
from store.limits import limit

DELIVERY_RETRY_SECONDS = 30.0
"""The time between delivery attempts when the last attempt of every node has failed."""
MAX_RETRY_SECONDS = 600.0
"""While a destination keeps refusing the message, the time between attempts doubles up to this value."""
PARTITION_HEAL_SECONDS = 5.0
"""How long alerts are suspended after the first report from across a healed partition, because those nodes return one by one."""
CONFIRM_SECONDS = 2.0
"""How long a new problem waits for the other nodes' reports, so that a fault on all nodes is not blamed on the first to report it."""
ERROR_GAP_SECONDS = 10.0
"""The minimum time between two alerts with errors, so that a spreading outage does not send one alert per LUN."""
BYPASS_SECONDS = 5.0
"""How long a node with a new error waits for a sender that lacks its report, because a sender that has just returned catches up."""
BYPASS_STEP_SECONDS = 2.0
MAX_BYPASS_STEPS = 10
"""The node waits one step longer for each node that has its report and precedes it by name, so that one alert covers them all."""
MIN_RECOVERY_SECONDS = 5.0
"""A partial recovery is reported after it has made no progress for the grace time, and at least for this long."""
FLAPPING_SECONDS = 600.0
"""How long a flapping LUN must stay better before that is reported. Otherwise each flap would send two alerts."""
CLOCK_TOLERANCE_SECONDS = 5.0
"""How far in the future the time of an alert may be, because the offsets of other nodes' clocks are estimates."""


class AlertKind(StrEnum):
    """Why a message is sent."""

    PROBLEM = "problem"
    CHANGE = "change"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    TEST = "test"


class DueAlert(NamedTuple):
    """An alert that must be sent now. `transient` contains the problems that began and ended since the last alert.

    `improved` means that nothing is worse than in the last message. `duration` is that of the problems that have ended since.
    """

    kind: AlertKind
    marks: Fingerprints
    problems: Sequence[AlertFinding] = ()
    transient: Sequence[AlertFinding] = ()
    improved: bool = False
    duration: Duration | None = None
    changes: Changes = Changes()
    last_subject: SubjectMark | None = None
    interruptions: Sequence[Interruption] = ()


def elect_sender(reports: Mapping[str, DeliveryReport]) -> str:
    """Return the first node by name whose last attempt succeeded or, if there is none, the node that failed longest ago."""
    return min(reports, key=lambda name: (reports[name].failed, name))


class Schedule:
    """The alert schedule of one destination on the node `name`.

    `gather` is the minimum time between alerts and `remind` the time until a reminder, in seconds. `grace` is as in `ProblemTracker`.
    """

    def __init__(self, name: str, gather: float, remind: float, grace: float = 30.0) -> None:
        self.report = DeliveryReport()
        self._name = name
        self._gather = gather
        self._remind = remind
        self._sent_at = -inf
        self._healed_at = -inf
        self._unheard_since = inf
        """Since when this node has had a new error that does not reach the sender."""
        self._latest_failure = 0
        """The highest failure number seen so far. It was first seen at `_failed_at`."""
        self._failed_at = -inf
        self._retry_seconds = DELIVERY_RETRY_SECONDS
        self._earlier_failures = 0
        """The highest failure number that does not belong to the currently pending alert."""
        self._pending = PendingChanges()
        self._durations = Durations()
        self._interruptions = Interruptions()
        self._delays = {
            ChangeKind.NEW_ERROR: CONFIRM_SECONDS,
            ChangeKind.WORSE: CONFIRM_SECONDS,
            ChangeKind.BETTER: max(grace, MIN_RECOVERY_SECONDS),
            ChangeKind.BETTER_BUT_FLAPPING: FLAPPING_SECONDS,
        }

    @property
    def failing(self) -> bool:
        """Whether this node's last attempt failed, and the destination is not known to have accepted a message since."""
        return self.report.failed > (self.report.cleared or 0)

    @property
    def waiting(self) -> bool:
        """Whether a change has not been reported yet."""
        return self._pending.change is not None

    def merge_sent(self, sent: SentAlert, age: float, now: float) -> None:
        """Merge an alert that another node, or an earlier incarnation of this node, sent `age` seconds ago."""
        last = self.report.sent
        if (sent.number, sent.by) > (last.number, last.by) and len(sent.marks) <= limit("alert_marks") + 1:
            # After a partition, keep this side's marks for the nodes that the sender could not reach.
            if f"{self._name} {UNREACHABLE_KEY}" in sent.marks:
                local_marks = {key: mark for key, mark in last.marks.items() if f"{key.partition(' ')[0]} {UNREACHABLE_KEY}" in sent.marks}
                marks = dict(islice({**sent.marks, **local_marks}.items(), limit("alert_marks") + 1))
                sent = replace(sent, marks=marks, ports=UNSET)
                self._healed_at = now
            self.report = replace(self.report, sent=sent)
            if age < -CLOCK_TOLERANCE_SECONDS:  # a clock was set back, so the age is unknown and must not hold back the next alert
                age = max(self._gather, SPREAD_SECONDS)
            self._sent_at = max(self._sent_at, now - max(age, 0))
            self._pending.mark_sent()
            self._durations.forget_ended()
            if not sent.marks:
                self._interruptions.forget_ended()

    def due(
        self,
        snapshot: ProblemSnapshot,
        peer_reports: Mapping[str, DeliveryReport],
        reachable: Collection[str],
        now: float,
        *,
        uninformed: Collection[str] = (),
    ) -> DueAlert | None:
        """Return the alert that this node must send now, if any. `peer_reports` are those of the other nodes with this destination.

        `uninformed` are the nodes that are known to lack this node's health report.
        """
        reports = {**peer_reports, self._name: self.report}
        candidates = {name: report for name, report in reports.items() if name in reachable} or {self._name: self.report}
        chosen, healing = elect_sender(candidates), now - self._healed_at < PARTITION_HEAL_SECONDS
        self._pending.update(snapshot, self.report.sent, now, remember=not healing)
        self._durations.update(snapshot, self.report.sent.marks, self._sent_at, now)
        self._interruptions.update(snapshot, self.report.sent.marks, self._sent_at, now)
        if not self.waiting:
            self._durations.forget_ended()
        if not self.waiting and not self.report.sent.marks:  # the last alert came from a node that saw the end earlier
            self._interruptions.forget_ended()
        self._merge_failures(reports.values(), now)
        is_unheard = chosen in uninformed and self._pending.has_new_error_on(self._name)
        self._unheard_since = min(self._unheard_since, now) if is_unheard else inf
        is_sender = chosen == self._name or now - self._unheard_since >= self._bypass_delay(candidates, uninformed)
        if not is_sender or healing or (self.failing and now - self._failed_at < self._retry_seconds):
            return None
        if self._pending.only_spread and now - self._sent_at < SPREAD_SECONDS:
            self._extend_last_alert(snapshot)
            return None
        return self._build_alert(snapshot, now)

    def _bypass_delay(self, candidates: Collection[str], uninformed: Collection[str]) -> float:
        preceding = sum(name < self._name and name not in uninformed for name in candidates)
        return BYPASS_SECONDS + BYPASS_STEP_SECONDS * min(preceding, MAX_BYPASS_STEPS)

    def _extend_last_alert(self, snapshot: ProblemSnapshot) -> None:
        """Count the current problems as reported by the last alert. The peers learn of this as of any other alert."""
        last = self.report.sent
        listed = [key for key in snapshot.problems if key in snapshot.alertable or key in last.marks]
        problems = [problem for key in listed for problem in snapshot.problems[key]]
        sent = SentAlert(
            last.number + 1, self._name, last.at, snapshot.marks(last.marks, listed), down_ports(problems) or UNSET, last.subject
        )
        self.report = replace(self.report, sent=sent)
        self._pending.mark_sent(problems)

    def _merge_failures(self, reports: Collection[DeliveryReport], now: float) -> None:
        cleared = max(report.cleared or 0 for report in reports)
        self.report = replace(self.report, cleared=cleared or UNSET)  # passed on, so that a restarted node numbers its failures above it
        if (failed := max(cleared, *(report.failed for report in reports))) > self._latest_failure:
            self._latest_failure, self._failed_at = failed, now
        if not self.waiting:
            self._earlier_failures = self._latest_failure
            # Become eligible as sender again, so that a local failure is detected again. With an alert pending, two nodes would send it.
            if self.report.failed and not self.failing:
                self.report = replace(self.report, failed=0)

    def _build_alert(self, snapshot: ProblemSnapshot, now: float) -> DueAlert | None:
        last_marks, pending = self.report.sent.marks, self._pending
        if not self._is_due(snapshot, now):
            return None
        listed = [key for key in snapshot.problems if key in snapshot.nearly_alertable or key in last_marks]
        marks = snapshot.marks_after(last_marks, listed)
        if not pending.current:
            if not self.waiting or not snapshot.all_clear or not all(map(snapshot.in_maintenance, marks)):
                return None  # no problem is known to exist or to have ended
            kind = AlertKind.CHANGE if marks else AlertKind.RESOLVED
            return self._with_history(DueAlert(kind, marks), snapshot)
        occasion = AlertKind.PROBLEM if not last_marks else AlertKind.CHANGE if self.waiting else AlertKind.REMINDER
        problems = [problem for key in listed for problem in snapshot.problems[key]]
        improved = pending.is_improvement and snapshot.alertable.issuperset(snapshot.problems)
        return self._with_history(DueAlert(occasion, marks, problems, improved=improved), snapshot)

    def _with_history(self, due: DueAlert, snapshot: ProblemSnapshot) -> DueAlert:
        last = self.report.sent
        return due._replace(
            transient=self._pending.transient,
            duration=self._durations.of_ended(),
            changes=self._pending.changes(snapshot, last.marks),
            last_subject=last.subject or None,
            interruptions=self._interruptions.ended_after(self._sent_at if due.problems else -inf),
        )

    def _is_due(self, snapshot: ProblemSnapshot, now: float) -> bool:
        """Return whether the pending change has lasted long enough, and enough time has passed since the last message."""
        pending, waited = self._pending, now - self._sent_at
        change = pending.change
        if change is None:
            return waited >= self._remind
        overdue = waited >= self._remind + self._delays[change] and now - pending.oldest >= FLAPPING_SECONDS
        if not overdue and (pending.unconfirmed or (snapshot.settling and change is ChangeKind.BETTER)):
            return False  # further improvements may follow
        if not pending.current:
            return waited >= self._gather
        if not overdue and now - pending.since < self._delays[change]:
            return False
        if change is ChangeKind.NEW_ERROR:
            return not pending.error_reported or waited >= min(self._gather, ERROR_GAP_SECONDS)
        return waited >= self._gather or all(map(snapshot.in_maintenance, self.report.sent.marks))

    def record_success(self, due: DueAlert, now: float, wall: float, subject: str = "") -> None:
        """Record a successful delivery. A test alert does not change which problems count as reported."""
        sent, is_test = self.report.sent, due.kind is AlertKind.TEST
        if not is_test:
            sent = SentAlert(sent.number + 1, self._name, int(wall), due.marks, down_ports(due.problems) or UNSET, subject_mark(subject))
            self._sent_at = now
            self._pending.mark_sent(due.problems, due.transient)
            self._durations.forget_ended()
            if not due.problems:
                self._interruptions.forget_ended()
        # Delivering the very message that another node could not deliver points to a fault of that node, which must stay visible.
        cleared = max(self.report.cleared or 0, self._latest_failure if is_test or self.report.failed else self._earlier_failures)
        self.report = DeliveryReport(sent, cleared=cleared or UNSET)

    def record_failure(self, now: float, *, refused: bool = False) -> None:
        """Record a failed delivery, which passes the sender role to the next node. `refused` means that a retry is unlikely to help."""
        self._retry_seconds = min(2 * self._retry_seconds, MAX_RETRY_SECONDS) if refused and self.failing else DELIVERY_RETRY_SECONDS
        self._latest_failure, self._failed_at = self._latest_failure + 1, now
        self.report = replace(self.report, failed=self._latest_failure)
