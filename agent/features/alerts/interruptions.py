"""The interruptions of I/O on used LUNs, which outlast their problems. This module does no I/O, and times are monotonic seconds.

An interruption is harmful if I/O has failed, or has waited for longer than `LONG_WAIT_SECONDS`. Its guests are collected while it
lasts, because a guest that crashes leaves the reports.

    state       event                                              next state
    none        a problem stops the I/O of a used LUN              lasting
    lasting     the node shows that I/O works again                ended if it was harmful, otherwise none
    ended       I/O stops again                                    lasting, with the same guests
    ended       an alert is sent                                   reported
    reported    the last alert is sent, or `REPEAT_SECONDS` pass   none

The next alert reports an ended interruption, and the last alert repeats it, so that it is no all-clear. Every node with the destination
tracks this for itself. One that has missed an outage knows only its keys in the marks of the last alert. It assumes harm to unknown LUNs.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from agent.cluster.diagnosis.impact.interrupted_io import LONG_WAIT_SECONDS, combined_guests, forbids_resuming
from agent.features.alerts.delivery_state import Fingerprints
from agent.features.alerts.problem_tracker import AlertFinding, ProblemLocation, ProblemSnapshot
from agent.responses.cells import GuestsJson
from store.codes.audit.usable import IO_FAILING
from store.codes.maps import DIRECT_PATH_DOWN, NAMESPACE_REPLACED
from store.codes.table import HANGS_IO, LACKS_DEVICE, STOPS_IO

_ALWAYS_FAILS = (STOPS_IO & LACKS_DEVICE) | {DIRECT_PATH_DOWN, IO_FAILING, NAMESPACE_REPLACED}
INTERRUPTS_IO = STOPS_IO | HANGS_IO | _ALWAYS_FAILS
"""The codes with which the I/O of a LUN's users waits or fails."""
REPEAT_SECONDS = 86_400.0
"""How long the last alert repeats a reported interruption. An unrelated problem can delay that alert for weeks."""


class Interruption(NamedTuple):
    """A harmful interruption that has ended. `luns` is empty if they are unknown."""

    node: str
    luns: tuple[str, ...]
    guests: GuestsJson
    risks_data: bool
    """Whether another problem has put the data at risk, so that resuming a guest could damage it."""


@dataclass(slots=True)
class _Period:
    waits_since: float | None
    """None while I/O works."""
    guests: GuestsJson
    keys: set[str] = field(default_factory=set)
    namespaces: frozenset[str] = frozenset()
    is_harmful: bool = False
    risks_data: bool = False
    ended: float | None = None
    mark: str = ""
    """The fingerprint with which a missed outage was reported."""


class Interruptions:
    """The interruptions that the alerts to one destination have yet to report, or to repeat."""

    def __init__(self) -> None:
        self._periods: dict[ProblemLocation, _Period] = {}
        self._missed: dict[str, _Period] = {}
        """By key, the outages in the last alert that this process has not seen in the same form."""
        self._seen_keys: set[str] = set()

    def update(self, snapshot: ProblemSnapshot, last_marks: Fingerprints, sent_at: float, now: float) -> None:
        """Advance the interruptions. The last alert had `last_marks` and was sent at `sent_at`."""
        self._track_missed(snapshot, last_marks, sent_at)
        present = set()
        for key in filter(_interrupts_io, snapshot.problems):
            for problem in snapshot.problems[key]:
                if problem.users is not None and not problem.recovering:
                    present.add(problem.location)
                    is_late = key in self._missed
                    self._observe(problem, sent_at if is_late else now, is_late=is_late)
            if key in self._missed and self._missed[key].mark == snapshot.hashes[key]:
                del self._missed[key]  # the same LUNs are still affected, so none is unknown
        for location, period in self._periods.items():
            _advance(period, snapshot, now, is_present=location in present)
        for key, period in self._missed.items():
            _advance(period, snapshot, now, is_present=key in snapshot.problems)
        self._mark_risks(snapshot)
        self._periods = {location: period for location, period in self._periods.items() if _is_needed(period, sent_at, now)}
        self._missed = {key: period for key, period in self._missed.items() if _is_needed(period, sent_at, now)}

    def ended_after(self, time: float) -> list[Interruption]:
        """Return the harmful interruptions that have ended after this time."""
        missed = (((key.partition(" ")[0], ()), period) for key, period in self._missed.items())
        ended = []
        for (node, luns), period in (*self._periods.items(), *missed):
            if period.ended is not None and period.ended > time:
                ended.append(Interruption(node, luns, period.guests, period.risks_data))
        return ended

    def forget_ended(self) -> None:
        """Discard the ended interruptions."""
        self._periods = {location: period for location, period in self._periods.items() if period.ended is None}
        self._missed = {key: period for key, period in self._missed.items() if period.ended is None}

    def _track_missed(self, snapshot: ProblemSnapshot, last_marks: Fingerprints, sent_at: float) -> None:
        for key in filter(_interrupts_io, last_marks.keys() - self._seen_keys):
            self._missed[key] = _Period(sent_at, combined_guests([None]), {key}, is_harmful=True, mark=last_marks[key])
        self._seen_keys = last_marks.keys() | snapshot.problems.keys()

    def _observe(self, problem: AlertFinding, since: float, *, is_late: bool) -> None:
        period = self._periods.get(problem.location)
        if period is None:
            period = self._periods[problem.location] = _Period(since, combined_guests([]))
        if period.waits_since is None:
            period.waits_since = since
        if is_late:  # a guest may have crashed before this process saw the outage
            period.guests = combined_guests([period.guests, None])
        if problem.users != period.guests:
            period.guests = combined_guests([period.guests, problem.users])
        period.ended = None
        period.keys.add(problem.key)
        period.namespaces |= problem.namespaces
        period.is_harmful |= problem.io_fails or problem.finding.code in _ALWAYS_FAILS

    def _mark_risks(self, snapshot: ProblemSnapshot) -> None:
        if not self._periods and not self._missed:  # saves a pass over the problems of a fabric failure
            return
        risks = (problem for problems in snapshot.problems.values() for problem in problems if forbids_resuming(problem.finding))
        at_risk = {lun for problem in risks for lun in (*problem.finding.ids, *problem.namespaces)}
        if not at_risk:
            return
        for (_, luns), period in self._periods.items():
            period.risks_data |= not at_risk.isdisjoint((*luns, *period.namespaces))
        for period in self._missed.values():
            period.risks_data = True


def _interrupts_io(key: str) -> bool:
    return key.partition(" ")[2] in INTERRUPTS_IO


def _advance(period: _Period, snapshot: ProblemSnapshot, now: float, *, is_present: bool) -> None:
    """Count the time, and end the period once that is certain. While its node's report is inconclusive, I/O may still wait."""
    if period.waits_since is None:
        return
    period.is_harmful |= now - period.waits_since > LONG_WAIT_SECONDS
    is_unobserved = any(key not in snapshot.problems and snapshot.is_frozen(key) for key in period.keys)
    if not is_present and not is_unobserved:
        period.waits_since = None
        period.ended = now


def _is_needed(period: _Period, sent_at: float, now: float) -> bool:
    if period.ended is None:
        return True
    is_reported = sent_at >= period.ended
    return period.is_harmful and not (is_reported and now - period.ended > REPEAT_SECONDS)
