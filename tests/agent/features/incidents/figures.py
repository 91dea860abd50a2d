"""The figures of incidents, and the tolerances for their durations."""

import pytest

from tests.agent.cluster.san.setups.cluster import POLL_SECONDS

PORT = "array port 524a937c5a1e0000"
DEAD_LUN = "LUN vm-02: all paths have failed"


def about(seconds):
    return pytest.approx(seconds, abs=4)


def figures(incidents, *fields):
    return [tuple(incident[field] for field in fields) for incident in incidents]


def within_a_poll(seconds):
    return pytest.approx(seconds, abs=POLL_SECONDS + 2)
