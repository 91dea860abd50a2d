"""The verdict on a trial over time."""

import pytest

from agent.features.trials.verdict import Observation, ProblemKey, assess
from store.codes.finding import finding


def seen(*problems, old=(), **more):
    """Return an observation with the canary n1. A problem is written as `NODE CODE LUN`."""
    keys = {text: ProblemKey(*text.split()) for text in (*problems, *old)}
    findings = {key: finding(key.code, nodes=[key.node]) for key in keys.values()}
    return Observation(canaries=["n1"], problems=findings, old=[keys[text] for text in old], detection_seconds=20, **more)


def verdicts(observations, step=10):
    last, result = None, []
    for number, observation in enumerate(observations):
        last = assess(last, observation, 20, number * step)
        result.append(last.verdict)
    return result


@pytest.mark.parametrize(
    ("observation", "verdict", "seconds"),
    [
        (seen(), "passed", 20),
        (seen(old=["n1 path-failed a"]), "passed", 20),
        (seen("n2 path-failed a"), "passed", 20),
        (seen("n1 path-failed a"), "harmed", 20),
        (seen("n1 path-failed a", old=["n1 path-failed b", "n2 path-failed b"]), "harmed", 20),
        (seen("n1 all-paths-failed a"), "harmed", 10),
        (seen("n1 daemon-down a"), "harmed", 20),
        (seen("n1 path-failed a", obstacles=["n3 is unreachable"]), "harmed", 20),
        (seen(failures=[finding("reconfigure-failed", nodes=["n1"])]), "harmed", 0),
        (seen("n1 path-failed a", old=["n2 path-failed a"]), "undecided", 60),
        (seen("n1 path-failed a", "n2 path-failed b"), "undecided", 60),
        (seen("n1 single-path a", "n2 path-failed a"), "undecided", 60),
        (seen("n1 path-failed a", doubt="no held node reports"), "undecided", 60),
        (seen(obstacles=["n1 is unreachable"]), "undecided", 60),
    ],
)
def test_a_lasting_observation(observation, verdict, seconds):
    series = verdicts([observation] * 8)
    assert set(series[: seconds // 10]) <= {"applying", "soaking"} and set(series[seconds // 10 :]) == {verdict}


@pytest.mark.parametrize("interruption", [seen("n1 path-failed a"), seen(obstacles=["n1 is unreachable"])])
def test_an_interruption_restarts_the_soak(interruption):
    assert verdicts([seen(), seen(), interruption, seen(), seen(), seen()]).index("passed") == 5
    assert verdicts([seen(), interruption] * 6)[-1] == "undecided"


def test_time_without_observations_does_not_count():
    assert verdicts([seen()] * 3, step=100) == ["soaking"] * 3


def test_a_held_node_may_notice_a_shared_fault_later():
    assert "harmed" not in verdicts([seen("n1 path-failed a")] * 2 + [seen("n1 path-failed a", "n2 path-failed a")] * 8)
