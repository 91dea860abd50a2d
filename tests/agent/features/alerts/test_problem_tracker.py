"""When a problem of a node in maintenance counts as ended."""

from agent.features.alerts.problem_tracker import AlertProblem, ProblemTracker
from store.codes.finding import finding
from store.codes.maps import ALL_PATHS_FAILED

HARM = AlertProblem(finding(ALL_PATHS_FAILED, ids=["a"], nodes=["n2"]))
GRACE = 30


def test_only_a_steady_report_ends_an_error_that_the_maintenance_has_not_hidden():
    tracker = ProblemTracker(GRACE)

    def update(now, problems=(), **epochs):
        return tracker.update(problems, {"n1": 1}, now, healthy=not problems, maintenance=["n2"], maintenance_epochs=epochs)

    assert HARM.key in update(0, [HARM], n2=1).alertable
    assert update(100).is_frozen(HARM.key), "the node is silent"
    assert update(200, n2=2).is_frozen(HARM.key), "a new agent may not know its guests yet"
    steady = update(200 + GRACE, n2=2)
    assert not steady.is_frozen(HARM.key)
    assert steady.is_frozen("n2 path-failed"), "the maintenance hides other problems, which may persist"
