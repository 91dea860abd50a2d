"""The sender's view of the cluster, which gives the problems of an alert their names and their groups."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outages
from agent.cluster.diagnosis.rank import RANK_OK, paths_rank
from agent.features.alerts.problem_tracker import AlertFinding
from agent.responses.cells import ImpactJson, SinceJson
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.codes.table import worst_first


class Origin(NamedTuple):
    """The sender of an alert, the nodes that it cannot reach, and the nodes in maintenance.

    `name_of` returns a LUN's full display name, and `short_name_of` its alias or, if it has none, its WWID.
    """

    cluster: str
    node: str
    cut_off_from: Sequence[str] = ()
    maintenance: Sequence[str] = ()
    name_of: Callable[[str], str] = str
    short_name_of: Callable[[str], str] = str
    aliases: Mapping[str, str] | None = None
    """The names for commands in hints, by WWID."""
    impact_of: Callable[[str, str], ImpactJson] = lambda _wwid, node: {"node": node, "storages": [], "guests": None}
    """The storages and guests that use a LUN on a node."""
    node_count: int = 0
    outages: Outages = NO_OUTAGES
    affected_by: Callable[[str], list[ImpactJson]] = lambda _cause: []
    """The storages and guests on the LUNs of the outage with this ID, for each node."""
    label_paths: Callable[[str], str] = str
    problems: ProblemList | None = None
    """The current problems. Without them, the alert's findings are grouped on their own."""
    since_of: Callable[[Problem], SinceJson | None] = lambda _problem: None

    def problem_list(self) -> ProblemList:
        """Return the list from which an alert selects its problems."""
        return self.problems or ProblemList(Evidence(NO_ROWS, {}, name_of=self.short_name_of, aliases=self.aliases or {}))

    def grouped(self, problems: Iterable[AlertFinding]) -> list[Finding]:
        """Return the findings of these problems, grouped for display."""
        findings = (
            problem.finding._replace(cause=next(iter(problem.causes.values()), "")) for problem in sorted(problems, key=alert_urgency)
        )
        advised = (item for finding in findings for item in self.outages.with_hints(finding))
        return group_findings(with_path_labels(advised, self.label_paths), self.short_name_of, self.aliases, self.node_count)


def alert_urgency(problem: AlertFinding) -> tuple[object, ...]:
    """Return a sort key that puts the most urgent problem first."""
    finding, paths = problem.finding, problem.paths
    paths_left = (RANK_OK, RANK_OK) if paths is None else (paths_rank(paths.state, paths.usable), paths.usable)
    return (paths_left, finding.severity is not Severity.ERROR, worst_first(finding.code), not problem.io_fails, finding.ids, finding.nodes)
