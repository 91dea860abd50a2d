"""The rules that decide whether a node may work on a task, and how it learns the task's age. This module does no I/O.

The task loop and the simulator both use these rules. The caller evaluates them before every pass and after every change of the
configuration. It must store a `NEVER` durably as the end of this node's part, because the cause can disappear again: a conflict can
be resolved, and a cancellation can be revoked.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from enum import Enum
from typing import NamedTuple

from apply.tasks.entry import TaskEntry
from store.codes import tasks as codes
from store.codes.entry import MaybeCode
from store.codes.finding import Finding
from store.errors import abbreviate_list
from store.replica.feature_level import NVMEOF_LEVEL, TASKS_LEVEL

DAY_SECONDS = 86_400
AGE_STEP_SECONDS = 3600
"""The resolution of reported ages. A report changes only once per step."""
MAX_AGE_SECONDS = 7 * DAY_SECONDS - 6 * AGE_STEP_SECONDS
"""The known age at which a task expires. It is less than a week, because each node that relays an age can lose up to one step."""
RECONNECT_SECONDS = 5.0
"""How long a node still counts as cut off after a peer has returned. A heartbeat can arrive before the news of missing edits."""
_MAX_REPORTED_SECONDS = 365 * DAY_SECONDS


class Clearance(Enum):
    """Whether a node may work on a task."""

    RUN = "run"
    NOT_YET = "not yet"
    NEVER = "never"


class Eligibility(NamedTuple):
    """A verdict, with the reason unless it is `RUN`."""

    verdict: Clearance
    code: MaybeCode = ""
    message: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeStanding:
    """The facts about this node that the decision on one task depends on."""

    node: str
    level: int
    """The cluster's feature level."""
    caught_up: bool
    """The result of `RemovalGate.is_caught_up`. It does not depend on an apply, which may be waiting for the task."""
    age_seconds: float | None
    """The result of `known_age`."""
    hold: Finding | None = None
    """The result of `RemovalGate.hold_reason`."""
    inherited: bool = False
    """Whether the node had or received the task before it had caught up after a restore."""
    finished_according_to: Collection[str] = ()
    """The peers whose reports list this node as finished."""
    cut_off_from: Collection[str] = ()
    """All other members if this node is cut off (see `PeerContact`), and otherwise empty."""
    lun_added_again: bool = False
    """Whether this node remembers that the LUN was added again, which the entry may no longer show."""


class PeerContact:
    """The tracker of whether a node is cut off: from the loss of its last peer until a peer has been back for `RECONNECT_SECONDS`."""

    def __init__(self) -> None:
        self.has_had_contact = False
        """Whether a peer's health has arrived since the start."""
        self._connected_from: float | None = None

    def update(self, has_fresh_peer: bool, now: float) -> None:
        """Record the present state. Call this whenever the freshness of a peer changes."""
        if not has_fresh_peer:
            self._connected_from = None
        elif self._connected_from is None:
            # The first contact needs no delay, because a node that has just started is not caught up until it has compared its edits.
            self._connected_from = now + RECONNECT_SECONDS if self.has_had_contact else now
            self.has_had_contact = True

    def is_cut_off(self, now: float) -> bool:
        """Return whether the node may have missed a cancellation."""
        return self._connected_from is None or now < self._connected_from


def eligibility(entry: TaskEntry | None, standing: NodeStanding) -> Eligibility:
    """Decide whether a node whose journal has no final result may work on a task. `entry` is None if the task no longer exists."""
    if entry is not None and standing.lun_added_again:
        entry = replace(entry, lun_added_again=True)
    if (final := withdrawal(entry, standing.level) or _exclusion(entry, standing)) is not None:
        return final
    if standing.hold is not None:
        return Eligibility(Clearance.NOT_YET, standing.hold.code, standing.hold.message)
    if not standing.caught_up:
        return Eligibility(Clearance.NOT_YET, codes.TASK_CATCHING_UP, "this node has not caught up with the other nodes yet")
    assert entry is not None and entry.task is not None
    if entry.task.operation.retires and set(standing.cut_off_from).difference(entry.task.ignored_nodes):
        message = "this node has lost contact with all other nodes, so it cannot know whether the task was cancelled"
        return Eligibility(Clearance.NOT_YET, codes.TASK_CUT_OFF, message)
    if standing.age_seconds is None:
        return Eligibility(Clearance.NOT_YET, codes.TASK_AGE_UNKNOWN, "the task's age is unknown, because no reachable node reports it")
    return Eligibility(Clearance.RUN)


def withdrawal(entry: TaskEntry | None, level: int) -> Eligibility | None:
    """Return why the configuration forbids the task on every node, or None if it does not."""
    if entry is None:
        return _never(codes.TASK_REMOVED, "the task was revoked or deleted")
    if entry.task is None:
        return _never(codes.TASK_INVALID, entry.error)
    if level < TASKS_LEVEL:
        return _never(codes.TASK_INVALID, f"the cluster is at feature level {level}, and tasks require level {TASKS_LEVEL}")
    if entry.task.namespaces and level < NVMEOF_LEVEL:
        return _never(codes.TASK_INVALID, f"the cluster is at feature level {level}, and tasks for namespaces require level {NVMEOF_LEVEL}")
    if entry.in_conflict:
        return _never(codes.TASK_CONFLICT, "the task has conflicting changes")
    if entry.task.cancelled:
        return _never(codes.TASK_CANCELLED, "the task was cancelled")
    if entry.lun_added_again:
        return _never(codes.TASK_LUN_ADDED, "the LUN was added again, or a later change has replaced this retirement")
    return None


def _exclusion(entry: TaskEntry | None, standing: NodeStanding) -> Eligibility | None:
    """Return why this node must never work on a task that other nodes may run."""
    assert entry is not None and entry.task is not None
    if standing.node not in entry.task.nodes:
        return _never(codes.TASK_OTHER_NODES, "this node does not take part in the task")
    if standing.finished_according_to:
        peers = abbreviate_list(sorted(standing.finished_according_to), 3)
        return _never(codes.TASK_RESTORED, f"this node has already finished the task according to {peers}, but has no record of it")
    if standing.inherited:
        return _never(codes.TASK_RESTORED, "this node was restored from a backup, and may have run the task before")
    if is_expired(standing.age_seconds):
        return _never(codes.TASK_EXPIRED, "the task has expired, because it is a week old")
    return None


def _never(code: MaybeCode, message: str) -> Eligibility:
    return Eligibility(Clearance.NEVER, code, message)


def is_expired(age_seconds: float | None) -> bool:
    """Return whether a task with this known age is too old to run."""
    return age_seconds is not None and age_seconds >= MAX_AGE_SECONDS


def known_age(own_seconds: float | None, reported: Iterable[int | None]) -> float | None:
    """Return a task's age, or None if it is unknown. Call this whenever reports change, and continue counting from the result.

    `own_seconds` is the age by this node's persistent clock, and `reported` has the `reported_age` of each fresh peer. A report counts
    as the start of its step. If it counted as the end, nodes would raise each other's ages until the task expired.
    """
    ages = [min(max(age - AGE_STEP_SECONDS, 0), _MAX_REPORTED_SECONDS) for age in reported if age is not None and age > 0]
    return max(ages if own_seconds is None else [own_seconds, *ages], default=None)


def reported_age(age_seconds: float | None) -> int | None:
    """Return the value of `TaskProgress.age_seconds` for a known age: the end of its step."""
    return None if age_seconds is None else (int(age_seconds // AGE_STEP_SECONDS) + 1) * AGE_STEP_SECONDS
