"""Changes that have not been reported to a destination yet, and how long each kind of change has lasted.

Nodes share and store only hashes of the last alert, which show that something changed but not whether it got worse. So each node also keeps
the reported problems in memory: its own alert as it was sent, and another node's alert as the problems that match its hashes. A problem
that cannot be matched, for example because it changed during a restart, counts as worse.

    state of a problem    event                                      next state    pending change
    absent or reported    it begins or gets worse                    unreported    NEW_ERROR or WORSE
    unreported            it ends or gets milder before an alert     transient     WORSE
    unreported            the state of its node becomes unknown      unreported    none
    unreported            an alert lists it                          reported      none
    transient             an alert lists it as cleared               absent        none
    reported              it ends or gets milder                     improved      BETTER or BETTER_BUT_FLAPPING
    improved              an alert is sent                           absent or reported
    reported              its node is unreachable or in maintenance  reported      none

A problem can also end because a worse state replaces it. The direction of a change therefore follows from the LUN's state on its node:

    from / to         paths down                     I/O hangs    I/O fails
    paths down        WORSE, or BETTER if fewer (*)  NEW_ERROR    NEW_ERROR
    I/O hangs         BETTER                         none (*)     NEW_ERROR
    I/O fails         BETTER                         NEW_ERROR    none (*)

(*) If a problem ends although no path has returned, the change has the delay of BETTER, but the alert does not call it an improvement.
"""

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from enum import Enum, auto
from math import inf

from agent.features.alerts.changes import Changes
from agent.features.alerts.delivery_state import Fingerprints, SentAlert
from agent.features.alerts.down_ports import has_unreported_port
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemId, ProblemLocation, ProblemSnapshot
from agent.features.alerts.spreading import SPREAD_SECONDS, is_same_outage
from store.codes.entry import Severity
from store.codes.maps import (
    CONTROLLER_LOST,
    FLAPPING,
    NO_OPTIMIZED,
    PATH_FAILED,
    PATH_LOST,
    PATH_SUSPECT,
    STANDBY_ONLY,
)
from store.codes.table import FOLLOWS_PATH_LOSS, TOO_FEW_PATHS
from store.limits import limit

_PARTIAL_LOSS = (TOO_FEW_PATHS & FOLLOWS_PATH_LOSS) | {CONTROLLER_LOST, NO_OPTIMIZED, PATH_FAILED, PATH_LOST, PATH_SUSPECT, STANDBY_ONLY}
"""The codes that a LUN passes through while its paths return one by one."""


class ChangeKind(Enum):
    """How the current problems differ from the last alert, most urgent first."""

    NEW_ERROR = auto()
    WORSE = auto()
    BETTER = auto()
    BETTER_BUT_FLAPPING = auto()


_RECOVERIES = (ChangeKind.BETTER, ChangeKind.BETTER_BUT_FLAPPING)


def worsened(current: Mapping[ProblemId, AlertFinding], reported: Mapping[ProblemId, AlertFinding]) -> list[AlertFinding]:
    """Return the current problems that are new, or worse than they were reported."""
    usable = {problem.location: problem.paths.usable for problem in reported.values() if problem.paths is not None}
    places_with_errors = {problem.location for problem in reported.values() if is_error(problem)}
    places_with_failing_io = {problem.location for problem in reported.values() if problem.io_fails}
    return [
        problem
        for problem_id, problem in current.items()
        if (is_error(problem) and problem.location not in places_with_errors)
        or (problem.io_fails and problem.location not in places_with_failing_io)
        or _is_worse(problem, reported.get(problem_id), usable.get(problem.location))
    ]


def _is_worse(problem: AlertFinding, before: AlertFinding | None, usable_before: int | None) -> bool:
    paths = problem.paths
    if before is None:
        regained_paths = paths is not None and usable_before is not None and paths.usable > usable_before
        return not (regained_paths and problem.finding.code in _PARTIAL_LOSS)
    if (is_error(problem) and not is_error(before)) or not problem.namespaces <= before.namespaces:
        return True
    if paths is None or before.paths is None or problem.finding.code == FLAPPING:
        return False
    lost_another = paths.usable == before.paths.usable and not set(paths.gone) <= set(before.paths.gone)
    return paths.usable < before.paths.usable or lost_another


def has_new_error(worse: Iterable[AlertFinding], reported: Mapping[ProblemId, AlertFinding]) -> bool:
    """Return whether one of the worsened problems is an error that was not reported as an error."""
    return any(is_error(problem) and not _is_same_error(problem, reported.get(problem.id)) for problem in worse)


def _is_same_error(problem: AlertFinding, before: AlertFinding | None) -> bool:
    if before is None or (problem.io_fails and not before.io_fails):
        return False
    return is_error(before) and problem.namespaces <= before.namespaces


def improved(current: Mapping[ProblemId, AlertFinding], reported: Mapping[ProblemId, AlertFinding]) -> list[AlertFinding]:
    """Return the reported problems that have ended, or that are milder now."""
    return [problem for problem_id, problem in reported.items() if problem_id not in current or is_milder(current[problem_id], problem)]


def is_milder(problem: AlertFinding, before: AlertFinding) -> bool:
    """Return whether the same problem has more usable paths than before, affects fewer namespaces, or is less severe."""
    if problem.namespaces < before.namespaces or (before.io_fails and not problem.io_fails):
        return True
    if problem.paths is not None and before.paths is not None and problem.finding.code != FLAPPING:
        return problem.paths.usable > before.paths.usable
    return is_error(before) and not is_error(problem)


def _is_replaced(ended: AlertFinding, paths: PathSummary | None) -> bool:
    """Return whether a problem has ended while the same paths are down, as when a failed path is lost or a flapping path stays down."""
    if paths is None or ended.paths is None or not paths.gone:
        return False
    return paths.usable <= ended.paths.usable and len(paths.gone) >= len(ended.paths.gone)


def is_error(problem: AlertFinding) -> bool:
    """Return whether the diagnosis rates the problem as an error."""
    return problem.finding.severity is Severity.ERROR


class PendingChanges:
    """The difference between the cluster and the last alert, as of the last `update`. Times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        self.change: ChangeKind | None = None
        """The most urgent kind of change; None if the last alert is up to date."""
        self.since = 0.0
        """When that change began, or when a recovery last made progress."""
        self.oldest = 0.0
        """When the last alert became outdated."""
        self.current: Mapping[ProblemId, AlertFinding] = {}
        """The problems that are worth an alert now."""
        self.transient: Sequence[AlertFinding] = ()
        """The problems that came and went without being reported."""
        self.unconfirmed = False
        """Whether an alert would now present an outage that the next poll will probably show to be over."""
        self.is_improvement = False
        """Whether something is known to be better than in the last alert, and nothing may be worse."""
        self.only_spread = False
        """Whether the only change is that an outage, which was new when it was reported, has reached more paths."""
        self._worse: Sequence[AlertFinding] = ()
        self._better: Sequence[AlertFinding] = ()
        self._began: dict[ProblemId, float] = {}
        """When each current problem began."""
        self._reported: dict[ProblemId, AlertFinding] = {}
        self._unreported: dict[ProblemId, AlertFinding] = {}
        """The worst that each problem has been since the last alert, if that was worse than reported."""
        self._ended: set[ProblemId] = set()
        """The unreported problems that were seen to end. A problem that has only vanished with its node's report has not ended."""
        self._reported_flaps: dict[ProblemId, AlertFinding] = {}
        """The problems of flapping LUNs that were reported as transient. Another flap of the same depth does not trigger an alert."""
        self._timers: dict[Hashable, float] = {}

    @property
    def error_reported(self) -> bool:
        """Whether the last alert is known to have listed an error."""
        return any(map(is_error, self._reported.values()))

    def has_new_error_on(self, node: str) -> bool:
        """Return whether this node has an error that no alert has reported."""
        return has_new_error((problem for problem in self._worse if problem.node == node), self._reported)

    def changes(self, snapshot: ProblemSnapshot, last_marks: Fingerprints) -> Changes:
        """Return the changes for an alert that is due. The arguments are those of the last `update`."""
        present = [problem for problems in snapshot.problems.values() for problem in problems]
        ids = {problem.id for problem in present}
        locations = {problem.location for problem in present if problem.finding.ids}
        absent = (problem for problem in self._better if problem.id not in ids and problem.location not in locations)
        ended = [problem for problem in absent if problem.node not in snapshot.uncertain_nodes]
        unknown_keys = last_marks.keys() - {key for key, _ in self._reported}
        return Changes(dict(self._reported), unknown_keys, self._worse, self._better, ended)

    def mark_sent(self, problems: Iterable[AlertFinding] = (), passed: Iterable[AlertFinding] = ()) -> None:
        """Reset the state after an alert. If another node sent the alert, its problems are unknown and the arguments are empty."""
        self._reported = {problem.id: problem for problem in problems}
        self._reported_flaps |= {problem.id: problem for problem in passed}
        self._unreported, self._timers, self.change = {}, {}, None

    def update(self, snapshot: ProblemSnapshot, last: SentAlert, now: float, *, remember: bool) -> None:
        """Compare the snapshot with the last alert. With `remember`, record new problems so that they are reported even if they end."""
        last_marks = last.marks
        marks = snapshot.marks(last_marks, snapshot.alertable)
        keys = [key for key in snapshot.problems if key in snapshot.alertable or key in last_marks]
        self.current = {problem.id: problem for key in keys for problem in snapshot.problems[key]}
        reported_keys = {key for key, _ in self._reported}
        for key in keys:
            is_unchanged = last_marks.get(key) == snapshot.hashes[key] or (key not in last_marks and marks == last_marks)
            if key not in reported_keys and is_unchanged and not has_unreported_port(snapshot.problems[key], last.ports or {}):
                self._reported |= {problem.id: problem for problem in snapshot.problems[key]}
                reported_keys.add(key)
        frozen = {key for key in (*last_marks, *reported_keys) if snapshot.is_frozen(key)}
        undecided = frozen - reported_keys if snapshot.settling else set()  # after a restart they may yet return to what was reported
        current = {problem_id: problem for problem_id, problem in self.current.items() if problem_id[0] not in undecided}
        worse = worsened(current, self._reported)
        self._worse = worse
        better = improved(current, {problem_id: problem for problem_id, problem in self._reported.items() if problem_id[0] not in frozen})
        self._better = better
        flapping = {problem.location for problem in self.current.values() if problem.finding.code == FLAPPING}
        self._track_transient(worse if remember else (), snapshot, flapping)

        self._began = {problem_id: self._began.get(problem_id, now) for problem_id in self.current}
        self.only_spread = bool(worse) and not (better or self.transient) and is_same_outage(worse, self._reported_lately(now), current)

        lasting = [problem for problem in better if problem.location not in flapping or is_error(problem)]
        ended_unseen = last_marks.keys() - marks.keys() - reported_keys
        changes = {
            ChangeKind.NEW_ERROR: has_new_error(worse, self._reported),
            ChangeKind.WORSE: bool(worse or self.transient),
            ChangeKind.BETTER: bool(lasting or ended_unseen or (marks != last_marks and not better)),
            ChangeKind.BETTER_BUT_FLAPPING: bool(better),
        }
        paths = {problem.location: problem.paths for problem in current.values()} if lasting else {}
        progress = frozenset((problem.id, paths.get(problem.location)) for problem in lasting)
        self._update_timers([change for change, applies in changes.items() if applies], progress, now)
        self.is_improvement = self.change in _RECOVERIES and not self._may_be_worse(better, ended_unseen)
        recovering = [
            problem for problem in self.current.values() if problem.recovering and (problem.location not in flapping or is_error(problem))
        ]
        self.unconfirmed = all(problem.recovering for problem in worse) and bool(worse or recovering)

    def _may_be_worse(self, better: Iterable[AlertFinding], ended_unseen: Iterable[str]) -> bool:
        """Return whether a problem may have ended because a worse state replaced it. Of `ended_unseen`, only the keys are known."""
        paths = {problem.location: problem.paths for problem in self.current.values() if problem.paths is not None}
        if any(_is_replaced(problem, paths.get(problem.location)) for problem in better if problem.id not in self.current):
            return True
        with_down_paths = {node for (node, _), summary in paths.items() if summary.gone}
        return any(key.partition(" ")[0] in with_down_paths for key in ended_unseen)

    def _reported_lately(self, now: float) -> list[AlertFinding]:
        return [problem for problem_id, problem in self._reported.items() if now - self._began.get(problem_id, -inf) < SPREAD_SECONDS]

    def _update_timers(self, changes: Sequence[ChangeKind], progress: Hashable, now: float) -> None:
        """Keep one timer for each kind of change. The timer of a recovery restarts whenever its `progress` changes."""
        timers = [(change, progress if change is ChangeKind.BETTER else None) for change in changes]
        self._timers = {timer: self._timers.get(timer, now) for timer in timers}
        if self.change is None:
            self.oldest = now
        self.change, self.since = (changes[0], self._timers[timers[0]]) if changes else (None, now)

    def _track_transient(self, worse: Iterable[AlertFinding], snapshot: ProblemSnapshot, flapping: Collection[ProblemLocation]) -> None:
        self._reported_flaps = {problem_id: problem for problem_id, problem in self._reported_flaps.items() if problem.location in flapping}
        for problem in worse:
            problem_id = problem.id
            before = self._unreported.get(problem_id) or self._reported_flaps.get(problem_id)
            if is_milder(before, problem) if before is not None else len(self._unreported) < limit("alert_marks"):
                self._unreported[problem_id] = problem
        self._unreported = {
            problem_id: problem for problem_id, problem in self._unreported.items() if problem.node not in snapshot.maintenance
        }
        present = {problem.id: problem for key in {key for key, _ in self._unreported} for problem in snapshot.problems.get(key, ())}
        transient = []
        ended = set()
        for problem_id, problem in self._unreported.items():
            if problem_id in present:
                if is_milder(present[problem_id], problem):
                    transient.append(_as_dip(problem))
            elif problem_id in self._ended or not problem.node or problem.node not in snapshot.uncertain_nodes:
                transient.append(problem)
                ended.add(problem_id)
        self.transient = transient
        self._ended = ended


def _as_dip(problem: AlertFinding) -> AlertFinding:
    """Describe a problem that persists, but was worse for a while."""
    if problem.paths is None:
        return problem
    counts = {"usable": problem.paths.usable, "expected": problem.paths.expected}
    return problem._replace(
        finding=problem.finding._replace(parameters=()).reworded("only {usable} of {expected} paths were usable", **counts)
    )
