"""What this node remembers of its problems: when each finding appeared, what became of each ID, and what it has logged."""

import time
from collections.abc import Iterator, Mapping

from agent.cluster.diagnosis.cluster import ClusterDiagnosis, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.problems.history import ProblemHistory, Sighting
from agent.cluster.problems.log_lines import LoggedProblem, ProblemLog
from agent.cluster.problems.starts import ProblemStarts
from agent.cluster.view.cluster_view import ClusterView
from store.codes.entry import Severity
from store.codes.table import HIDES_STATE
from store.health.matrix import Freshness
from store.limits import limit

HISTORY_SECONDS = 2.0
"""The shortest pause between two updates of the history, each of which groups all findings. An alert takes longer to become due."""
_STARTUP_SECONDS = 9.0
"""How long a starting agent waits for the reports of all nodes before it logs problems. Otherwise it would log every peer as offline."""


class ProblemRecorder:
    """The starts, the history and the log of the problems. Every `now` is in monotonic seconds."""

    def __init__(self, view: ClusterView, now: float) -> None:
        self.starts = ProblemStarts()
        self.history = ProblemHistory()
        self.history_due = 0.0
        """The time before which `record` does not update the history."""
        self._view = view
        self._in_history: list[object] = []
        """A summary of the findings that the history has seen last."""
        self._log = ProblemLog(self.history.fate)
        self._for_log: list[LoggedProblem] = []
        self._log_due = now + _STARTUP_SECONDS

    def record(self, whole: Evidence, listed: ProblemList, diagnosis: ClusterDiagnosis, now: float) -> None:
        """Record the starts of the findings. Update the history and the log if that is due."""
        self.starts.observe(diagnosis.findings, whole.outages.all_causes, whole.reporters, now)
        summary = self._summarize(whole, diagnosis)
        was_recovering = any(problem.recovering for problem in self._for_log)  # a relapse need not change the summary
        if (summary != self._in_history or was_recovering) and now >= self.history_due:
            self.record_history(listed, whole.reporters)
            self._in_history = summary
            self.history_due = now + HISTORY_SECONDS
            self._for_log = list(_problems_to_log(listed, diagnosis))
        all_nodes_report = all(freshness is Freshness.FRESH for freshness in whole.reporters.values())
        if all_nodes_report and summary == self._in_history:
            self._log_due = now
        if now >= self._log_due and self._in_history:  # otherwise the history is newer than `_for_log`
            self._log.update(self._for_log, now)

    def record_history(self, listed: ProblemList, reporters: Mapping[str, Freshness]) -> None:
        """Record the whole list, so that `history` knows what has become of the earlier problems."""
        unknown = {*self._view.maintenance(), *(name for name, freshness in reporters.items() if freshness is not Freshness.FRESH)}
        unknown.update(node for problem in listed.problems if problem.code in HIDES_STATE for node in problem.nodes)
        worst = listed.problems[: limit("past_problems")]
        self.history.observe({problem.id: Sighting.of(problem) for problem in worst}, unknown, time.time())
        self._in_history = []

    def _summarize(self, whole: Evidence, diagnosis: ClusterDiagnosis) -> list[object]:
        """Return a value that is cheaper than the grouped problems, and changes when they do."""
        findings = [(item.code, item.severity, item.ids, item.nodes) for item in diagnosis.findings]
        causes = [(cause.id, cause.planned) for cause in whole.outages.all_causes]
        return [*findings, whole.reporters, *self._view.maintenance(), *causes]


def _problems_to_log(listed: ProblemList, diagnosis: ClusterDiagnosis) -> Iterator[LoggedProblem]:
    """Yield all problems except those that only explain an unknown state, such as a late heartbeat."""
    diagnosed = {item.code for item in diagnosis.findings}
    for rank, problem in enumerate(listed.problems):
        if problem.severity is not Severity.INFO or problem.outage is not None or problem.code in diagnosed:
            message = problem.message if rank < limit("past_problems") else ""  # the history has built only these
            yield LoggedProblem(problem.id, problem.severity, problem.code, message, recovering=bool(message) and problem.is_recovering)
