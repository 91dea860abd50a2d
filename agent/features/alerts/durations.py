"""The duration of the problems whose end an alert reports. This module does no I/O, and times are seconds of a monotonic clock.

A LUN's problems on one node count as one period, because their codes change during an outage.

    state of a period    event                                  next state
    none                 a problem appears                      open
    open                 no problem is left                     ended, or hidden if the node's report is inconclusive
    hidden               the node's report is conclusive        ended
    hidden or ended      a problem appears                      open, with the same beginning
    ended                an alert is sent, or none is needed    none
"""

from dataclasses import dataclass
from typing import NamedTuple

from agent.features.alerts.delivery_state import Fingerprints
from agent.features.alerts.problem_tracker import ProblemLocation, ProblemSnapshot


class Duration(NamedTuple):
    """The time from the first beginning to the last end. Unless it is `exact`, this node did not see one of them, and it is a minimum."""

    seconds: int
    exact: bool


@dataclass(slots=True)
class _Period:
    began: float
    exact: bool
    worth_an_alert: bool = False
    ended: float | None = None
    hidden: bool = False


class Durations:
    """The periods whose end has not been reported yet."""

    def __init__(self) -> None:
        self._periods: dict[ProblemLocation, _Period] = {}
        self._seen_keys: set[str] = set()
        """The keys of the last alert, and the current ones, whose problems this process has seen."""

    def update(self, snapshot: ProblemSnapshot, last_marks: Fingerprints, sent_at: float, now: float) -> None:
        """Advance the periods. The last alert had `last_marks` and was sent at `sent_at`."""
        present = set()
        for key, problems in snapshot.problems.items():
            missed_beginning = key in last_marks and key not in self._seen_keys
            for problem in problems:
                location = problem.location
                present.add(location)
                if location not in self._periods:
                    is_exact = not missed_beginning and not _is_unobserved(location, snapshot)
                    self._periods[location] = _Period(sent_at if missed_beginning else now, is_exact)
                period = self._periods[location]
                period.ended = None
                if key in snapshot.alertable or key in last_marks:
                    period.worth_an_alert = True
        self._seen_keys = (self._seen_keys & last_marks.keys()) | snapshot.problems.keys()
        for location in self._periods.keys() - present:
            period = self._periods[location]
            if not period.worth_an_alert:
                del self._periods[location]
                continue
            if period.ended is None:
                period.ended = now
                period.exact = period.exact and not _is_unobserved(location, snapshot)
            period.hidden = location[0] in snapshot.uncertain_nodes or location[0] in snapshot.maintenance

    def of_ended(self) -> Duration | None:
        """Return the duration of the ended periods, if there are any."""
        ended = [(period, period.ended) for period in self._periods.values() if period.ended is not None and not period.hidden]
        if not ended:
            return None
        seconds = max(end for _, end in ended) - min(period.began for period, _ in ended)
        return Duration(round(seconds), all(period.exact for period, _ in ended))

    def forget_ended(self) -> None:
        """Discard the ended periods."""
        self._periods = {location: period for location, period in self._periods.items() if period.ended is None or period.hidden}


def _is_unobserved(location: ProblemLocation, snapshot: ProblemSnapshot) -> bool:
    """Return whether problems can begin or end here unnoticed. That a node is unreachable is noticed, but its LUNs' problems are not."""
    node, ids = location
    return node in snapshot.maintenance or (bool(ids) and node in snapshot.uncertain_nodes)
