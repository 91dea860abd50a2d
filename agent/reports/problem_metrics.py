"""The list of problems as Prometheus samples.

Only `problem` describes a problem in its labels. Whatever can change while the problem stays the same, such as its guests or its
reason, is in a series of its own that has the same `id`. Otherwise each such change would end an alert and begin another.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.subject import problem_subject
from agent.cluster.diagnosis.impact.text import guest_label
from agent.cluster.problems.collector import stale_view_reason
from agent.responses.problems import ProblemImpactJson
from store.codes.entry import Severity
from store.limits import limit

PROBLEM_METRICS = {
    "problem": "1 for each problem of the cluster, as `pathmesh status` lists it on this node.",
    "problems_omitted": "Problems that have no series because there are too many, by severity.",
    "problem_resources": "LUNs, NVMe subsystems and storages that the problem affects.",
    "problem_nodes": "Nodes that the problem affects.",
    "problem_guests": "Running guests that the problem is known to affect.",
    "problem_guests_without_disk": "Running guests that have lost a disk through the problem.",
    "problem_guests_with_fewer_paths": "Running guests that have lost paths through the problem, but no disk.",
    "problem_guests_unknown_nodes": "Nodes on which the problem may affect further guests.",
    "problem_reason": "1 for the reason why the paths of the problem are down, if it is known.",
    "affected_guest": "1 for each running guest that a problem affects, beginning with the worst problem.",
}
"""The help text of each gauge, by its name without the `pathmesh_` prefix."""


class Sample(NamedTuple):
    """One value of a gauge."""

    name: str
    value: int
    labels: Mapping[str, str]


def problem_samples(whole: Evidence) -> Iterator[Sample]:
    """Yield the samples of the worst problems, and the number of the others."""
    problems, room_for_guests = _current_problems(whole), limit("metric_guests")
    for problem in problems[: limit("metric_problems")]:
        subject, impact = problem_subject(problem, whole.name_of), problem.impact()
        yield Sample("problem", 1, {"id": problem.id, "severity": problem.severity.value, "code": problem.code, "subject": subject})
        yield from _companions(problem, impact)
        guests = list(dict.fromkeys((guest_label(guest), guest["node"], guest["harm"]) for guest in impact["guests"]))[:room_for_guests]
        room_for_guests -= len(guests)
        for guest, node, harm in guests:
            yield Sample("affected_guest", 1, {"id": problem.id, "guest": guest, "guest_node": node, "harm": harm})
    omitted = Counter(problem.severity for problem in problems[limit("metric_problems") :])
    for severity in (Severity.ERROR, Severity.WARNING, Severity.INFO):
        yield Sample("problems_omitted", omitted[severity], {"severity": severity.value})


def _current_problems(whole: Evidence) -> list[Problem]:
    """Return the problems, the worst first, and each ID once, because Prometheus rejects a repeated series."""
    problems = problem_list(whole).problems
    if stale_view_reason(whole):
        # The rules merge the lists of all nodes, so a node that has left would keep the alerts of long-repaired faults firing.
        own_codes = {item.code for item in (*whole.own, *whole.recent)}
        problems = [problem for problem in problems if problem.group.general and problem.code in own_codes]
    by_id: dict[str, Problem] = {}
    for problem in problems:
        by_id.setdefault(problem.id, problem)
    return list(by_id.values())


def _companions(problem: Problem, impact: ProblemImpactJson) -> Iterator[Sample]:
    labels = {"id": problem.id}
    yield Sample("problem_resources", len(problem.ids), labels)
    yield Sample("problem_nodes", len(problem.nodes), labels)
    yield Sample("problem_guests", len(impact["guests"]) + impact["more_guests"], labels)
    yield Sample("problem_guests_without_disk", impact["guests_without_disk"], labels)
    yield Sample("problem_guests_with_fewer_paths", impact["guests_with_fewer_paths"], labels)
    yield Sample("problem_guests_unknown_nodes", len(impact["guests_unknown"]), labels)
    if problem.reason_step is not None and problem.reason_step.reason:
        yield Sample("problem_reason", 1, {**labels, "reason": problem.reason_step.reason})
