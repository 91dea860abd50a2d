"""Recognition of an outage that spreads just after it was reported.

multipathd checks paths one by one, so the first alert about a dead port may list only a few of its LUNs. The others are the same outage.
"""

from collections.abc import Collection, Mapping

from agent.features.alerts.problem_tracker import AlertFinding, ProblemId

SPREAD_SECONDS = 60.0
"""How long an outage may take to reach all paths. It covers the path checker's longest default interval, its timeout and a poll."""


def is_same_outage(worse: Collection[AlertFinding], recent: Collection[AlertFinding], current: Mapping[ProblemId, AlertFinding]) -> bool:
    """Return whether the `worse` problems only complete the outages behind the `recent` ones, which are given as they were reported.

    A LUN that is down to its last path is news, unless the alert has reported that for the same outage.
    """
    fewest_paths: dict[str, int] = {}
    for reported in recent:
        if reported.paths is not None and reported.id in current:
            for cause in filter(None, map(current[reported.id].causes.get, reported.paths.gone)):
                fewest_paths[cause] = min(reported.paths.usable, fewest_paths.get(cause, reported.paths.usable))

    def is_reported(problem: AlertFinding) -> bool:
        causes = set(problem.causes.values())
        if not causes or not causes <= fewest_paths.keys():
            return False
        return problem.paths is None or problem.paths.usable > 1 or any(fewest_paths[cause] <= 1 for cause in causes)

    return bool(worse) and all(map(is_reported, worse))
