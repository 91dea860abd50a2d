"""The lines that the list of problems leaves in the agent's log. Times are seconds of a monotonic clock.

logged state       the problem is                            line                     next state
none               listed                                    problem began            listed
listed             listed with another severity              problem changed          listed
listed             missing, and a node's state is unknown    problem hidden           hidden
hidden             listed                                    problem persists         listed
listed or hidden   missing, and other problems continue it   problem replaced         none
listed or hidden   missing, and its nodes report             problem ended            none
listed or hidden   missing, and the history has dropped it   problem unlisted         none

While paths return, the remainder of a problem may be listed under another ID for one poll. That is no new problem, and gets no line.

A token bucket limits the lines. While it is empty, the logged state falls behind, and the next update reports the difference.
"""

import logging
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

import structlog

from agent.cluster.problems.history import Fate
from store.codes.entry import Severity
from store.limits import limit

SECONDS_PER_LINE = 10.0
"""The time in which the bucket gains one line."""
MAX_LINES_AT_ONCE = 8
"""Less than the bucket holds, so that the next change after a large one is still logged immediately."""
_MAX_SUMMARY_IDS = 50
_LEVELS = {Severity.ERROR: logging.ERROR, Severity.WARNING: logging.WARNING, Severity.INFO: logging.INFO}

log = structlog.get_logger("problems")


class LoggedProblem(NamedTuple):
    """The facts about a problem that the log shows. `recovering` means that its paths have just returned."""

    id: str
    severity: Severity
    code: str
    message: str
    recovering: bool = False


class _Line(NamedTuple):
    level: int
    event: str
    fields: Mapping[str, object]


class ProblemLog:
    """The problems as the log last described them. `fate_of` returns what became of a problem that is no longer listed."""

    def __init__(self, fate_of: Callable[[str], Fate | None]) -> None:
        self._fate_of = fate_of
        self._logged: dict[str, LoggedProblem] = {}
        self._hidden: set[str] = set()
        self._full_at = 0.0
        """When the bucket will be full again."""

    def update(self, listed: Sequence[LoggedProblem], now: float) -> None:
        """Log how these problems differ from the logged ones, the worst first, unless the bucket is empty."""
        allowed = int(limit("problem_log_lines") - max(0.0, self._full_at - now) / SECONDS_PER_LINE)
        if allowed < 1:
            return
        remainders = self._remainders(listed)
        listed = [problem for problem in listed if problem.id not in remainders]
        lines = sorted([*self._update_listed(listed), *self._update_missing(listed, remainders)], key=lambda line: -line.level)
        count = min(len(lines), allowed, MAX_LINES_AT_ONCE)
        for line in lines[:count]:
            log.log(line.level, line.event, **line.fields)
        if rest := lines[count:]:
            log.log(rest[0].level, "more problems changed", count=len(rest), ids=[line.fields["id"] for line in rest[:_MAX_SUMMARY_IDS]])
            count += 1
        for line in rest:
            log.debug(line.event, **line.fields)
        self._full_at = max(self._full_at, now) + count * SECONDS_PER_LINE

    def _remainders(self, listed: Sequence[LoggedProblem]) -> set[str]:
        """Return the IDs of the new, recovering problems that continue a logged problem of at least their severity."""
        levels = {problem.id: _LEVELS[problem.severity] for problem in listed if problem.recovering and problem.id not in self._logged}
        remainders: set[str] = set()
        for earlier in self._logged.values() if levels else ():
            if (fate := self._fate_of(earlier.id)) is not None:
                remainders.update(name for name in fate.successors if name in levels and levels[name] <= _LEVELS[earlier.severity])
        return remainders

    def _update_listed(self, listed: Sequence[LoggedProblem]) -> Iterator[_Line]:
        for problem in listed:
            before = self._logged.get(problem.id)
            if before is None:
                yield _present("problem began", problem)
            elif before.severity is not problem.severity:
                yield _present("problem changed", problem, before=before.severity.value)
            elif problem.id in self._hidden:
                yield _present("problem persists", problem)
            self._logged[problem.id] = problem
            self._hidden.discard(problem.id)

    def _update_missing(self, listed: Sequence[LoggedProblem], remainders: Collection[str]) -> Iterator[_Line]:
        for name in sorted(self._logged.keys() - {problem.id for problem in listed}):
            problem = self._logged[name]
            fate = self._fate_of(name)
            if fate is None:
                yield _absent("problem unlisted", problem)
            elif fate.successors:
                successors = [successor for successor in fate.successors if successor not in remainders]
                if not successors:
                    continue
                yield _absent("problem replaced", problem, by=successors[:_MAX_SUMMARY_IDS])
            elif fate.unknown_on:
                if name not in self._hidden:
                    yield _absent("problem hidden", problem, unknown_on=list(fate.unknown_on))
                self._hidden.add(name)
                continue
            else:
                yield _absent("problem ended", problem)
            del self._logged[name]
            self._hidden.discard(name)


def _present(event: str, problem: LoggedProblem, **details: object) -> _Line:
    fields = {"id": problem.id, "code": str(problem.code), "severity": problem.severity.value, "message": problem.message}
    return _Line(_LEVELS[problem.severity], event, {**fields, **details})


def _absent(event: str, problem: LoggedProblem, **details: object) -> _Line:
    return _Line(logging.INFO, event, {"id": problem.id, "code": str(problem.code), "was": problem.message, **details})
