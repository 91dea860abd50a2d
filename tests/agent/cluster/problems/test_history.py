"""What became of a problem that is no longer listed."""

import pytest

from agent.cluster.problems.history import ProblemHistory, Sighting
from store.limits import limit

PORT_A, PORT_B = ("n1", "h0", "a"), ("n1", "h0", "b")


def cause(*links):
    return Sighting("down", "common-cause", ["n1"], {"n1": ["x", "y"]}, frozenset(links), is_about_paths=True, has_cause=True)


def of_luns(code, *luns, node="n1", is_about_paths=True):
    return Sighting(code, code, [node], {node: luns}, is_about_paths=is_about_paths)


def history_of(*observations):
    history = ProblemHistory()
    for now, listed in enumerate(observations):
        history.observe(listed, (), now)
    return history


@pytest.mark.parametrize(
    ("before", "after", "successors"),
    [
        ({"old": cause(PORT_A)}, {"new": cause(PORT_A, PORT_B)}, ["new"]),
        ({"old": cause(PORT_A, PORT_B)}, {"a": cause(PORT_A), "b": cause(PORT_B)}, ["a", "b"]),
        ({"old": cause(PORT_A)}, {"other": cause(PORT_B)}, []),
        ({"old": of_luns("path-failed", "x")}, {"new": cause(PORT_A)}, ["new"]),
        ({"old": of_luns("path-failed", "x"), "other": cause(PORT_A)}, {"other": cause(PORT_A)}, []),
        ({"old": cause(), "other": cause(PORT_A)}, {"other": cause(PORT_A)}, []),
        ({"old": of_luns("path-failed", "x"), "kept": of_luns("path-failed", "y")}, {"kept": of_luns("path-failed", "x", "y")}, ["kept"]),
        ({"old": of_luns("path-failed", "x")}, {"other": of_luns("path-failed", "y")}, []),
        ({"old": of_luns("path-failed", "x")}, {"other": of_luns("path-failed", "x", node="n2")}, []),
        ({"old": of_luns("path-failed", "x")}, {"other": of_luns("lun-shrunk", "x", is_about_paths=False)}, []),
        ({"old": of_luns("daemon-down")}, {"new": of_luns("daemon-down")}, ["new"]),
    ],
)
def test_only_the_same_fault_continues_a_problem(before, after, successors):
    assert history_of(before, after).fate("old").successors == successors


def test_the_fate_follows_every_change_to_the_end():
    changes = [{"a": cause(PORT_A)}, {"b": cause(PORT_A, PORT_B)}, {"c": cause(PORT_B)}]
    assert history_of(*changes).fate("a").successors == ["c"]
    ended = history_of(*changes, {}, {}).fate("a")
    assert (ended.successors, ended.unknown_on, ended.at) == ([], [], 3)
    assert history_of(*changes, {"a": cause(PORT_A)}).fate("a") is None


def test_a_problem_does_not_end_while_its_node_is_unknown():
    history = history_of({"old": of_luns("path-failed", "x")})
    history.observe({}, {"n1"}, 1)
    assert history.fate("old").unknown_on == ["n1"]
    history.observe({"new": cause(PORT_A)}, (), 2)
    assert history.fate("old")[3:] == (["new"], [])


def test_only_the_latest_fates_are_kept():
    count = limit("past_problems") + 2
    history = history_of(*({str(number): of_luns("path-failed", str(number))} for number in range(count)))
    assert history.fate("0") is None and history.fate("1") is not None
