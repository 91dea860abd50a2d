"""Grace periods for alerts, which ensure that a restart neither raises nor resolves an alert.

The tracker decides which problems have lasted long enough to report. It also identifies the nodes whose reports cannot yet show
that a problem has ended. This module does no I/O.
"""

import hashlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from agent.features.alerts.delivery_state import Fingerprints
from agent.responses.cells import GuestsJson
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.codes.guests import GUEST_RUNNING_TWICE
from store.codes.host import AGENT_CRASHING
from store.codes.maps import (
    CONTROLLER_LOST,
    FLAPPING,
    IO_HANGS,
    NO_OPTIMIZED,
    PATH_LEFT_OUT,
    PATH_LOST,
    REPORTER_OFFLINE,
    REPORTER_STALE,
    SESSION_WITHOUT_PATH,
    SINGLE_FAILURE_DOMAIN,
    SINGLE_POINT_OF_FAILURE,
)
from store.codes.storages import LVM_BLOCKED, PROXMOX_LUN_DEGRADED, SESSION_MISSING
from store.codes.table import DESCRIBES_MAP, FOLLOWS_RESTART, LACKS_DEVICE, STOPS_IO, TOO_FEW_PATHS
from store.grouping import group_by
from store.health.matrix import CellState
from store.limits import limit

_HANGS_OR_FAILS = STOPS_IO - LACKS_DEVICE
"""The codes with which I/O can change between waiting and failing. Without a device it always fails."""
_FROM_LATE_PATH = TOO_FEW_PATHS | {
    CONTROLLER_LOST,
    NO_OPTIMIZED,
    PATH_LEFT_OUT,
    PATH_LOST,
    PROXMOX_LUN_DEGRADED,
    SESSION_MISSING,
    SESSION_WITHOUT_PATH,
    SINGLE_FAILURE_DOMAIN,
    SINGLE_POINT_OF_FAILURE,
}
"""The warnings that a path causes if it comes up late after a boot."""
UNREACHABLE_KEY = "silent"
_OVERFLOW_KEY = " more"
_UNLISTED = "unlisted"
"""The mark of a problem that the last alert left out, because its node was unreachable or in maintenance. It matches no hash."""

ProblemLocation = tuple[str, tuple[str, ...]]
"""A node, and the LUNs or storages that a problem is about."""
ProblemId = tuple[str, tuple[str, ...]]
"""A problem's key, and the LUNs, storages or doubled guests that it is about."""


class PathSummary(NamedTuple):
    """The paths of one LUN on one node. `gone` identifies the failed and the lost paths, and `lost` only the latter.

    `state` is the state of the cell. `io_fails` means that no path serves I/O, and that I/O is not queued either.
    """

    usable: int
    expected: int
    gone: tuple[str, ...] = ()
    state: CellState = CellState.DEGRADED
    lost: tuple[str, ...] = ()
    io_fails: bool = False


class AlertFinding(NamedTuple):
    """A finding on a single node, or a cluster-wide finding. `from_agent` means that the agent reported it about itself.

    `recovering` means that the last poll found the LUN better, and the next poll has yet to confirm that.
    `namespaces` are the WWIDs of the affected namespaces, if the finding is about an NVMe subsystem.
    `causes` has the ID of the outage behind each down path, if outages explain the problem.
    `users` are the guests, if the problem interrupts the I/O of a LUN that may be in use. They are not part of its fingerprint.
    """

    finding: Finding
    paths: PathSummary | None = None
    from_agent: bool = False
    recovering: bool = False
    namespaces: frozenset[str] = frozenset()
    causes: Mapping[str, str] = {}
    users: GuestsJson | None = None

    @property
    def node(self) -> str:
        """The affected node, or an empty string for a cluster-wide problem."""
        return "".join(self.finding.nodes)

    @property
    def io_fails(self) -> bool:
        """Whether I/O that could also be queued returns errors because of this problem. A change of this justifies a new alert."""
        return self.paths is not None and self.paths.io_fails and self.finding.code in _HANGS_OR_FAILS

    @property
    def marked_finding(self) -> Finding:
        """The finding as it is fingerprinted. Stored fingerprints have `io-hangs` for `lvm-blocked`."""
        return self.finding._replace(code=IO_HANGS, severity=Severity.ERROR) if self.finding.code == LVM_BLOCKED else self.finding

    @property
    def key(self) -> str:
        """The problem's key in `Fingerprints`. All codes for an unreachable node share one key."""
        code = self.marked_finding.code
        return f"{self.node} {UNREACHABLE_KEY if code.startswith('reporter-') else code[:40]}"

    @property
    def id(self) -> ProblemId:
        """The identity of the problem, which stays the same while it gets better or worse."""
        return self.key, (*self.finding.ids, *self.doubled_guests)

    @property
    def doubled_guests(self) -> list[str]:
        """The names of the copies, if the problem is a guest that runs twice. One LUN can have several such problems."""
        return sorted({name for _, name in self.finding.guests}) if self.finding.code == GUEST_RUNNING_TWICE else []

    @property
    def location(self) -> ProblemLocation:
        """The node and the LUN, which all problems of that LUN on that node share."""
        return self.node, self.finding.ids


@dataclass(frozen=True)
class ProblemSnapshot:
    """The problems at one moment, grouped by key.

    `alertable` contains the keys that justify an alert. `nearly_alertable` contains the keys to include if an alert is sent anyway,
    because the nodes across a partition do not all become unreachable in the same second.

    For the `uncertain_nodes`, the absence of a problem does not prove that it has ended. The problems of the nodes in `maintenance`
    are not counted, which does not mean that they have ended either. `all_clear` means that nothing is wrong, unknown or pending.
    """

    problems: Mapping[str, Sequence[AlertFinding]]
    hashes: Fingerprints
    alertable: frozenset[str]
    nearly_alertable: frozenset[str]
    uncertain_nodes: frozenset[str]
    all_clear: bool
    maintenance: frozenset[str] = frozenset()
    observed: frozenset[str] = frozenset()
    """The keys of the problems that a maintenance has not hidden, and whose end their node's report would show now."""

    @property
    def settling(self) -> bool:
        """Whether a node appeared, restarted or became unreachable within the grace period."""
        return "" in self.uncertain_nodes

    def marks(self, sent: Fingerprints, new: Collection[str]) -> Fingerprints:
        """Return the current fingerprints for a recipient that last received `sent` and now also receives the keys in `new`."""
        current = {key: mark for key, mark in self.hashes.items() if key in new or key in sent}
        return _bounded(current | {key: mark for key, mark in sent.items() if self.is_frozen(key)})

    def marks_after(self, sent: Fingerprints, listed: Collection[str]) -> Fingerprints:
        """Return the marks to record for an alert that lists these keys and follows the alert `sent`."""
        return _bounded({key: _UNLISTED for key in sent if self.is_frozen(key)} | {key: self.hashes[key] for key in listed})

    def is_frozen(self, key: str) -> bool:
        """Return whether a reported problem must be assumed unchanged, because its node's current report is inconclusive."""
        node, _, code = key.partition(" ")
        if key not in self.hashes:
            return key != _OVERFLOW_KEY and (node in self.uncertain_nodes or self.in_maintenance(key))
        return node in self.uncertain_nodes and code not in DESCRIBES_MAP

    def in_maintenance(self, key: str) -> bool:
        """Return whether the maintenance of its node hides the problem with this key."""
        return key.partition(" ")[0] in self.maintenance and key not in self.observed


def _bounded(marks: Fingerprints) -> Fingerprints:
    """Limit the number of fingerprints by combining the excess into a single hash."""
    ordered, max_marks = sorted(marks.items()), limit("alert_marks")
    return dict(ordered[:max_marks]) | ({_OVERFLOW_KEY: _hash(ordered[max_marks:])} if ordered[max_marks:] else {})


class ProblemTracker:
    """A record of when each problem began and when each node last changed state. Times are seconds of a monotonic clock."""

    def __init__(self, grace: float) -> None:
        self._grace = grace
        self._since: dict[str, float] = {}
        self._silence_seen: dict[str, float] = {}
        """When each node's silence was last listed as a problem, by key."""
        self._late_paths: set[str] = set()
        """The keys of the warnings about missing paths that began while their node was booting. They wait for the grace period."""
        self._epoch_since: dict[tuple[str, int | None], float] = {}
        self._unhidden: set[str] = set()
        """The keys that were seen during the current maintenance of their node."""
        self._maintenance_epoch_since: dict[tuple[str, int], float] = {}

    def update(
        self,
        problems: Iterable[AlertFinding],
        epochs: Mapping[str, int | None],
        now: float,
        *,
        healthy: bool,
        maintenance: Collection[str] = (),
        undecided: Collection[str] = (),
        maintenance_epochs: Mapping[str, int] = {},
        booting: Collection[str] = (),
    ) -> ProblemSnapshot:
        """Record the current problems and return a snapshot.

        `epochs` maps each counted node to its boot epoch, or to None while the state of its LUNs is unknown. `healthy` is the state
        of the cluster. The `undecided` nodes may have a problem that is not confirmed yet. `maintenance_epochs` are those of the
        nodes in maintenance whose state is known. The hosts of the `booting` nodes are in their first two minutes.
        """
        by_key = group_by(problems, lambda problem: problem.key)
        self._track_silence(by_key, epochs, now)
        self._track_late_paths(by_key, booting)
        self._since = {key: self._since.get(key, now) for key in (*by_key, *self._silence_seen)}
        self._epoch_since = {epoch: self._epoch_since.get(epoch, now) for epoch in epochs.items()}
        settling = {node for (node, _), since in self._epoch_since.items() if now - since < self._grace}
        if settling:
            settling.add("")  # cluster-wide findings about the configuration depend on the nodes' reports

        immediate = {key for key, group in by_key.items() if _skips_grace(group[0], settling)} - self._late_paths

        def lasted(seconds: float) -> frozenset[str]:
            return frozenset(key for key in by_key if now - self._since[key] >= seconds or key in immediate)

        hashes = {key: _hash(sorted({_fingerprint_fields(problem) for problem in group})) for key, group in by_key.items()}
        uncertain = frozenset(settling).union(undecided, (node for node, epoch in epochs.items() if epoch is None))
        self._unhidden = {key for key in self._unhidden.union(by_key) if key.partition(" ")[0] in maintenance}
        self._maintenance_epoch_since = {epoch: self._maintenance_epoch_since.get(epoch, now) for epoch in maintenance_epochs.items()}
        steady = {node for (node, _), since in self._maintenance_epoch_since.items() if now - since >= self._grace}
        observed = frozenset(key for key in self._unhidden if key.partition(" ")[0] in steady)
        return ProblemSnapshot(
            by_key,
            hashes,
            lasted(self._grace),
            lasted(self._grace / 2),
            uncertain,
            healthy and not by_key,
            frozenset(maintenance),
            observed,
        )

    def _track_late_paths(self, by_key: Mapping[str, Sequence[AlertFinding]], booting: Collection[str]) -> None:
        """Update `_late_paths`. Call this before the new keys are recorded."""
        new_keys = {key for key, group in by_key.items() if key not in self._since and group[0].node in booting}
        keys = new_keys | self._late_paths.intersection(by_key)
        # A failure is alerted immediately, and that alert should have all problems of its node.
        failing_nodes = {problem.node for group in by_key.values() for problem in group if _has_failure(problem)} if keys else set()
        self._late_paths = {key for key in keys if by_key[key][0].node not in failing_nodes and all(map(_may_be_late_path, by_key[key]))}

    def _track_silence(self, keys: Collection[str], epochs: Mapping[str, int | None], now: float) -> None:
        """Remember a node's silence across short gaps without a report.

        A node whose connection keeps breaking is `suspect` every few seconds. That is no problem, but must not restart the grace period.
        """
        before = self._silence_seen
        self._silence_seen = {}
        for node, epoch in epochs.items():
            key = f"{node} {UNREACHABLE_KEY}"
            if key in keys:
                self._silence_seen[key] = now
            elif epoch is None and key in before and now - before[key] < self._grace:
                self._silence_seen[key] = before[key]


def _may_be_late_path(problem: AlertFinding) -> bool:
    return problem.finding.code in _FROM_LATE_PATH and problem.finding.severity is Severity.WARNING


def _has_failure(problem: AlertFinding) -> bool:
    """Return whether the problem's LUN has a failed path, or no usable one."""
    paths = problem.paths
    return paths is not None and (not paths.usable or len(paths.gone) > len(paths.lost))


def _skips_grace(problem: AlertFinding, settling: Collection[str]) -> bool:
    """Return whether a problem needs no grace period, because a restart cannot have caused it."""
    code = problem.finding.code
    if code in (REPORTER_OFFLINE, REPORTER_STALE) and problem.finding.severity is Severity.ERROR:
        return True  # the node may have fallen silent before its outage was reported
    if code == AGENT_CRASHING:
        return True  # each crash begins another grace period
    return code in DESCRIBES_MAP or not (code in FOLLOWS_RESTART or problem.from_agent or problem.node in settling)


def _fingerprint_fields(problem: AlertFinding) -> tuple[str, ...]:
    """Return the fields whose change justifies a new alert. The message is excluded: it contains times and differs between versions.

    The hashes are stored and shared, so an upgrade repeats an alert if it changes these fields, or the traits that they depend on.
    """
    finding, paths = problem.marked_finding, problem.paths
    usable = str(paths.usable) if paths is not None and finding.code in DESCRIBES_MAP and finding.code != FLAPPING else ""
    fields = (finding.severity.value, usable, *finding.ids, *sorted(problem.namespaces))
    return (*fields, "io-fails") if problem.io_fails else fields


def _hash(items: Iterable[tuple[str, ...]]) -> str:
    return hashlib.sha256("\n".join(map(" ".join, items)).encode()).hexdigest()[:12]
