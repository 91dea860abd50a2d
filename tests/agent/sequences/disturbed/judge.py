"""The comparison of a disturbed run with an undisturbed one.

If one agent restarts, is killed or pauses, the problems of the other nodes and of the SAN keep their causes and IDs, and no incident or
alert appears that the undisturbed run lacks. The only exception is the absence of that node, whose own LUNs are unknown meanwhile.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from tests.agent.sequences.disturbed.plans import Plan
from tests.agent.sequences.disturbed.runs import Problem, Record, play

SLACK_SECONDS = 12
"""A change that only time brings, such as the end of a recovery, is noticed at the next poll. A restart shifts the polls."""


def violations(plan: Plan) -> list[str]:
    """Run a plan twice, and return what breaks the rule."""
    return compare(plan, play(plan, disturbed=False), play(plan, disturbed=True))


def compare(plan: Plan, usual: Record, disturbed: Record) -> list[str]:
    """Return what breaks the rule, each violation once."""
    found = [*_of_problems(plan, usual, disturbed), *_of_incidents(plan, usual, disturbed), *_of_alerts(plan, usual, disturbed)]
    return list(dict.fromkeys(found))


def _is_absence(problem: Problem, plan: Plan) -> bool:
    return problem.cause.startswith("reporter-") and problem.nodes == (plan.node,)


def _names(problems: Iterable[Problem]) -> set[tuple[str, str]]:
    return {(problem.id, problem.cause) for problem in problems}


def _of_problems(plan: Plan, usual: Record, disturbed: Record) -> Iterator[str]:
    for second, lists in enumerate(disturbed.lists):
        around = usual.lists[max(0, second - SLACK_SECONDS) : second + SLACK_SECONDS]
        for observer, problems in lists.items():
            expected = [each[observer] for each in around if observer in each]
            of_others = (problem for problem in frozenset.intersection(*expected) if problem.nodes != (plan.node,))
            for name in sorted(_names(of_others) - _names(problems)):
                yield f"lost problem: {observer} no longer lists {name}"
            listed = (problem for problem in problems if not _is_absence(problem, plan))
            for name in sorted(_names(listed) - _names(frozenset.union(*expected))):
                yield f"new problem: {observer} lists {name}"


def _of_incidents(plan: Plan, usual: Record, disturbed: Record) -> Iterator[str]:
    for observer, incidents in disturbed.incidents.items():
        for incident in Counter(incidents) - Counter(usual.incidents[observer]):
            if not (incident.code.startswith("reporter-") and incident.subject == f"node {plan.node}"):
                yield f"new incident: {observer} records {incident}, beside {usual.incidents[observer]}"


def _of_alerts(plan: Plan, usual: Record, disturbed: Record) -> Iterator[str]:
    """The alerts that announce the absence and the return are the exception, but they too must name no new problem.

    A return can take two: one lists the node's own problems again, and the other follows once the node has stayed for the grace time.
    """
    known = _names(problem for alert in usual.alerts for problem in alert.problems)
    known |= _names(problem for lists in usual.lists for problems in lists.values() for problem in problems)
    unmatched = Counter(frozenset(_names(alert.problems)) for alert in usual.alerts)
    was_absent = False
    for alert in disturbed.alerts:
        others = frozenset(_names(problem for problem in alert.problems if not _is_absence(problem, plan)))
        is_absent = len(others) < len(alert.problems)
        if is_absent != was_absent:
            is_allowed = others <= known
            has_own_problems = any(plan.node in problem.nodes for problem in alert.problems)
            if was_absent and has_own_problems:
                unmatched[others] += 1
        else:
            is_allowed = unmatched[others] > 0
            unmatched[others] -= 1
        if not is_allowed:
            yield f"new alert: {alert.subject}"
        was_absent = is_absent
