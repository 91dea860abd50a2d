"""The verdict on a trial, from a series of observations. This module does no I/O.

The first matching row applies:

    observation                                       at first    if it lasts
    a canary's apply has failed                       harmed      harmed
    only canaries have a new problem                  applying    harmed
    a canary has a new problem of unclear origin      applying    undecided
    the change is not known to be in effect           applying    undecided
    none of these                                     soaking     passed

A period starts again when the row changes, and after a gap between two observations. If the row keeps changing, `applying` becomes
`undecided`.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from typing import NamedTuple

from store.codes.entry import Code, Severity
from store.codes.finding import Finding
from store.codes.host import DAEMON_CODES
from store.errors import abbreviate_list

MAX_GAP_SECONDS = 30.0
"""The longest time between two observations that counts as watched. One observation can take 10 seconds."""
PATIENCE_SECONDS = 60.0
"""How long an obstacle may last before the trial is undecided."""
MAX_RESTARTS = 10
"""How often a period may start again before the trial is undecided. An intermittent fault would otherwise prevent any verdict."""
ERROR_SECONDS = 5.0
"""How long an error must last. It does not wait for the path checks of the held nodes, because the canary's I/O may be failing."""


class TrialState(StrEnum):
    """The state of a trial. Clients continue it if it has passed, and abort it if it has harmed a canary."""

    APPLYING = "applying"
    SOAKING = "soaking"
    PASSED = "passed"
    HARMED = "harmed"
    UNDECIDED = "undecided"


class ProblemKey(NamedTuple):
    """The identity of a problem on one node. `subject` is the LUN or storage, or empty for the node itself."""

    node: str
    code: Code
    subject: str


@dataclass(frozen=True, kw_only=True)
class Observation:
    """The current reports of the canaries and of the other reachable nodes."""

    canaries: Collection[str]
    problems: Mapping[ProblemKey, Finding] = field(default_factory=dict)
    old: Collection[ProblemKey] = ()
    """The problems that existed before the trial."""
    failures: Sequence[Finding] = ()
    """The errors of the canaries whose apply has failed."""
    obstacles: Sequence[str] = ()
    """The reasons why the change is not known to be in effect on all canaries."""
    doubt: str = ""
    """The reason why a problem cannot be attributed to the trial, if there is one."""
    detection_seconds: float = 0.0
    """The time that the other nodes need to notice a failed path."""

    def new_problems(self) -> dict[ProblemKey, Finding]:
        """Return the problems that the canaries did not have before."""
        return {key: problem for key, problem in self.problems.items() if key.node in self.canaries and key not in self.old}


class _Condition(Enum):
    SUSPECT = auto()
    BLOCKED = auto()
    WELL = auto()


class Assessment(NamedTuple):
    """A verdict with its evidence. The `condition` was observed from `since` until `at`, in monotonic seconds."""

    verdict: TrialState
    message: str
    problems: Sequence[Finding]
    condition: _Condition
    since: float
    at: float
    restarts: int

    @property
    def soaked_seconds(self) -> float:
        """The time for which the canaries have been well without interruption."""
        return self.at - self.since if self.condition is _Condition.WELL else 0.0


def assess(previous: Assessment | None, seen: Observation, soak_seconds: float, now: float) -> Assessment:
    """Return the assessment that follows `previous`."""
    condition, message, problems = _classify(seen)
    if previous is None or now - previous.at > MAX_GAP_SECONDS:
        since, restarts = now, 0
    elif previous.condition is condition:
        since, restarts = previous.since, previous.restarts
    else:
        since, restarts = now, previous.restarts + 1
    if condition is _Condition.WELL:
        verdict = TrialState.PASSED if now - since >= soak_seconds else TrialState.SOAKING
    elif condition is _Condition.SUSPECT:
        verdict = TrialState.HARMED if now - since >= _proof_seconds(seen, problems) else TrialState.APPLYING
    else:
        verdict = TrialState.UNDECIDED if now - since >= PATIENCE_SECONDS else TrialState.APPLYING
    if verdict is TrialState.APPLYING and restarts >= MAX_RESTARTS:
        verdict, message = TrialState.UNDECIDED, f"the soak was interrupted repeatedly, and now {message}"
    return Assessment(verdict, message, problems, condition, since, now, restarts)


def _classify(seen: Observation) -> tuple[_Condition, str, Sequence[Finding]]:
    new = seen.new_problems()
    problems = [*seen.failures, *new.values()]
    if problems and seen.doubt:
        return _Condition.BLOCKED, f"there is a problem on {_nodes_of(problems)}, but {seen.doubt}", problems
    if seen.failures:
        return _Condition.SUSPECT, f"the apply has failed on {_nodes_of(seen.failures)}", problems
    if own := _not_shared(new, seen):
        codes = abbreviate_list(sorted({problem.code for problem in own}), 3)
        return _Condition.SUSPECT, f"there is a new problem on {_nodes_of(own)} that the held nodes do not have ({codes})", own
    if problems:
        return _Condition.BLOCKED, f"there is a new problem on {_nodes_of(problems)}, but nodes without the change have it too", problems
    if seen.obstacles:
        return _Condition.BLOCKED, "; ".join(seen.obstacles), ()
    return _Condition.WELL, f"the change is in effect on {abbreviate_list(sorted(seen.canaries), 5)}, with no new problem", ()


def _not_shared(new: Mapping[ProblemKey, Finding], seen: Observation) -> list[Finding]:
    """Return the problems that have no counterpart on another node."""
    elsewhere = [key for key in seen.problems if key.node not in seen.canaries]
    same = {(key.code, key.subject) for key in elsewhere}
    # One fault in the SAN can have different codes on two nodes, and can affect different LUNs on them.
    new_elsewhere = [key for key in elsewhere if key not in seen.old]
    codes = {key.code for key in new_elsewhere}
    subjects = {key.subject for key in new_elsewhere if key.subject}
    own = []
    for key, problem in new.items():
        is_shared = (key.code, key.subject) in same or key.code in codes or key.subject in subjects
        if not is_shared:
            own.append(problem)
    return own


def _proof_seconds(seen: Observation, problems: Sequence[Finding]) -> float:
    if seen.failures:
        return 0.0
    # multipathd is also unavailable for a moment when it restarts.
    is_urgent = any(problem.severity is Severity.ERROR and problem.code not in DAEMON_CODES.entries for problem in problems)
    return ERROR_SECONDS if is_urgent else seen.detection_seconds


def _nodes_of(problems: Sequence[Finding]) -> str:
    return abbreviate_list(sorted({node for problem in problems for node in problem.nodes}), 5)
