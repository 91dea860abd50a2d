"""The differences between an alert and the one before it, as far as the sender knows them. This module does no I/O.

After a restart, the sender knows only those problems of the last alert that still match their hashes (see `pending.py`).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from agent.features.alerts.problem_tracker import AlertFinding, ProblemId


class Changes(NamedTuple):
    """The changes that an alert reports. `worse` has current problems, and the other lists have problems as they were `reported`."""

    reported: Mapping[ProblemId, AlertFinding] = {}
    unknown_keys: Collection[str] = ()
    """The keys of the last alert whose problems are missing from `reported`."""
    worse: Sequence[AlertFinding] = ()
    better: Sequence[AlertFinding] = ()
    """The problems that are milder or absent. Another problem may have replaced them."""
    ended: Sequence[AlertFinding] = ()
    """Those of `better` whose node is known to have neither them nor another problem of the same LUN."""

    def are_new(self, problems: Sequence[AlertFinding]) -> bool:
        """Return whether the last alert is known to have reported nothing about the places of these problems."""
        unknown_nodes = {key.partition(" ")[0] for key in self.unknown_keys}
        locations = {problem.location for problem in self.reported.values()}
        return not any(problem.node in unknown_nodes or problem.location in locations for problem in problems)

    def began_to_fail(self, problems: Sequence[AlertFinding]) -> list[AlertFinding]:
        """Return those problems with failing I/O that the last alert reported with queued I/O."""
        queued = {problem.id for problem in self.reported.values() if not problem.io_fails}
        return [problem for problem in problems if problem.io_fails and problem.id in queued]
