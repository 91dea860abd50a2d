"""The sentences in the course of an incident."""

import pytest

from agent.features.incidents.faults import Fault
from agent.features.incidents.model import ACCESS, Headline, Level, TrackerState
from agent.features.incidents.tracker import Tracker
from tests.agent.cluster.san.scenarios import scenario
from tests.agent.features.incidents.causes_only import CausesOnly


@pytest.mark.parametrize(("node_count", "nodes"), [(4, "all 4 nodes"), (5, "n1, n2, n3 and 1 more")])
def test_a_problem_of_the_whole_cluster_says_so(node_count, nodes):
    seen, tracker = CausesOnly(scenario(luns=1).san()), Tracker(TrackerState(), str, [])
    headline = Headline(ACCESS, Level.UNUSABLE, "no-paths", "no path is left", "lun", "db", "db")
    seen.node_count, seen.faults = node_count, [Fault(headline, {f"n{number}": {"db"} for number in (1, 2, 3, 4)})]
    for now in (0.0, 60.0):
        tracker.update(seen, now, after_gap=False)
    assert [incident.steps[0].message for incident in tracker.incidents()] == [f"db on {nodes}: no path is left."]
