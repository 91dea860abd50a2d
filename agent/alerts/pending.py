"""The changes that one destination has not been alerted to yet, and for how long each kind of change has lasted. Pure.

Nodes share and store only hashes of the last alert, which show that something changed but not whether it got worse. So each node also keeps
the reported problems in memory: its own alert as it was sent, and another node's alert as the problems that match its hashes. A problem
that cannot be matched, for example because it changed during a restart, counts as worse.
"""

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence

from agent.alerts.changes import Change, has_new_error, improved, is_error, is_milder, worsened
from agent.alerts.delivery_state import Marks
from agent.alerts.problem_tracker import Place, Situation, Trouble, TroubleId
from store.codes.maps import FLAPPING
from store.limits import limit


class Pending:
    """The difference between the cluster and the last alert, as of the last `update`. Times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        self.change: Change | None = None
        """The most urgent kind of change; None if the last alert is up to date."""
        self.since = 0.0
        """When that change began, or when a recovery last made progress."""
        self.oldest = 0.0
        """When the last alert became outdated."""
        self.current: Mapping[TroubleId, Trouble] = {}
        """The problems that are worth an alert now."""
        self.passed: Sequence[Trouble] = ()
        """The problems that came and went without being reported."""
        self.unconfirmed = False
        """Whether an alert would now present an outage that the next poll will probably show to be over."""
        self._reported: dict[TroubleId, Trouble] = {}
        self._unreported: dict[TroubleId, Trouble] = {}
        """The worst that each problem has been since the last alert, if that was worse than reported."""
        self._reported_flaps: dict[TroubleId, Trouble] = {}
        """The problems of flapping LUNs that were reported as passed. The next flap of the same depth is no reason for an alert."""
        self._timers: dict[Hashable, float] = {}

    @property
    def error_reported(self) -> bool:
        """Whether the last alert is known to have listed an error."""
        return any(map(is_error, self._reported.values()))

    def sent(self, troubles: Iterable[Trouble] = (), passed: Iterable[Trouble] = ()) -> None:
        """Start over after an alert. Of another node's alert the problems are not known."""
        self._reported = {each.id: each for each in troubles}
        self._reported_flaps |= {each.id: each for each in passed}
        self._unreported, self._timers, self.change = {}, {}, None

    def update(self, situation: Situation, last_marks: Marks, now: float, *, remember: bool) -> None:
        """Compare the situation with the last alert. With `remember`, keep new problems in case they pass."""
        marks = situation.marks(last_marks, situation.ripe)
        keys = [key for key in situation.troubles if key in situation.ripe or key in last_marks]
        self.current = {each.id: each for key in keys for each in situation.troubles[key]}
        known = {key for key, _ in self._reported}
        for key in keys:
            if key not in known and (last_marks.get(key) == situation.hashes[key] or (key not in last_marks and marks == last_marks)):
                self._reported |= {each.id: each for each in situation.troubles[key]}
                known.add(key)
        frozen = {key for key in (*last_marks, *known) if situation.is_frozen(key)}
        undecided = frozen - known if situation.settling else set()  # after a restart they may yet return to what was reported
        current = {name: each for name, each in self.current.items() if name[0] not in undecided}
        worse = worsened(current, self._reported)
        better = improved(current, {name: each for name, each in self._reported.items() if name[0] not in frozen})
        flapping = {each.place for each in self.current.values() if each.finding.code == FLAPPING}
        self._track_passed(worse if remember else (), situation, flapping)

        lasting = [each for each in better if each.place not in flapping or is_error(each)]
        ended_unseen = last_marks.keys() - marks.keys() - known
        changes = {
            Change.NEW_ERROR: has_new_error(worse, self._reported),
            Change.WORSE: bool(worse or self.passed),
            Change.BETTER: bool(lasting or ended_unseen or (marks != last_marks and not better)),
            Change.BETTER_BUT_FLAPPING: bool(better),
        }
        paths = {each.place: each.paths for each in current.values()} if lasting else {}
        progress = frozenset((each.id, paths.get(each.place)) for each in lasting)
        self._time([change for change, holds in changes.items() if holds], progress, now)
        recovering = [each for each in self.current.values() if each.recovering and (each.place not in flapping or is_error(each))]
        self.unconfirmed = all(each.recovering for each in worse) and bool(worse or recovering)

    def _time(self, changes: Sequence[Change], progress: Hashable, now: float) -> None:
        """Keep one timer for each kind of change. The timer of a recovery restarts whenever its `progress` changes."""
        timers = [(change, progress if change is Change.BETTER else None) for change in changes]
        self._timers = {timer: self._timers.get(timer, now) for timer in timers}
        if self.change is None:
            self.oldest = now
        self.change, self.since = (changes[0], self._timers[timers[0]]) if changes else (None, now)

    def _track_passed(self, worse: Iterable[Trouble], situation: Situation, flapping: Collection[Place]) -> None:
        self._reported_flaps = {name: each for name, each in self._reported_flaps.items() if each.place in flapping}
        for each in worse:
            before = self._unreported.get(each.id) or self._reported_flaps.get(each.id)
            if is_milder(before, each) if before is not None else len(self._unreported) < limit("alert_marks"):
                self._unreported[each.id] = each
        self._unreported = {name: each for name, each in self._unreported.items() if each.node not in situation.maintenance}
        present = {each.id: each for key in {key for key, _ in self._unreported} for each in situation.troubles.get(key, ())}
        self.passed = [
            each if name not in present else _as_dip(each)
            for name, each in self._unreported.items()
            if name not in present or is_milder(present[name], each)
        ]


def _as_dip(trouble: Trouble) -> Trouble:
    """Describe a problem that persists, but was worse for a while."""
    if trouble.paths is None:
        return trouble
    message = f"only {trouble.paths.usable} of {trouble.paths.expected} paths were usable"
    return trouble._replace(finding=trouble.finding._replace(message=message))
