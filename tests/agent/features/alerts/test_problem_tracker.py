"""When a problem of a node in maintenance counts as ended, and which problems of a booting node wait."""

import pytest

from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from store.codes.entry import Severity
from store.codes.finding import finding
from store.codes.maps import ALL_PATHS_FAILED, NO_PATHS, PATH_FAILED, PATH_LOST, PATH_SLOW, SINGLE_PATH

HARM = AlertFinding(finding(ALL_PATHS_FAILED, ids=["a"], nodes=["n2"]))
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


LATE = PathSummary(1, 2, gone=("b",), lost=("b",))


def problem(code, paths=LATE, lun="a", **options):
    return AlertFinding(finding(code, ids=[lun], nodes=["n2"])._replace(**options), paths)


def test_too_few_paths_after_a_boot_wait_for_the_grace_even_beyond_the_two_minutes():
    tracker, problems = ProblemTracker(GRACE), [problem(PATH_LOST), problem(SINGLE_PATH)]
    steps = ((0, ["n2"]), (GRACE - 1, []), (GRACE, []))
    assert [len(tracker.update(problems, {"n2": 1}, now, healthy=False, booting=nodes).alertable) for now, nodes in steps] == [0, 0, 2]


@pytest.mark.parametrize(
    ("problems", "booting"),
    [
        ([problem(SINGLE_PATH)], ["n1"]),
        ([problem(PATH_SLOW)], ["n2"]),
        ([problem(SINGLE_PATH, severity=Severity.ERROR)], ["n2"]),
        ([problem(SINGLE_PATH), problem(PATH_FAILED, LATE._replace(lost=()), "b")], ["n2"]),
        ([problem(PATH_LOST), problem(NO_PATHS, LATE._replace(usable=0), "b")], ["n2"]),
    ],
    ids=["another node boots", "another fault", "error", "failed path", "no path"],
)
def test_a_boot_delays_nothing_else(problems, booting):
    snapshot = ProblemTracker(GRACE).update(problems, {"n2": 1}, 0, healthy=False, booting=booting)
    assert snapshot.alertable == {each.key for each in problems}
