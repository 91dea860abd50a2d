"""The sentences in the course of an incident."""

import pytest

from agent.cluster.san.parts import Link
from agent.features.incidents.faults import SeenFault
from agent.features.incidents.model import ACCESS, SICK, Headline, Level, TrackerState
from agent.features.incidents.tracker import Tracker
from tests.agent.cluster.san.scenarios import scenario
from tests.agent.features.incidents.causes_only import CausesOnly


@pytest.mark.parametrize(("node_count", "nodes"), [(4, "all 4 nodes"), (5, "n1, n2, n3 and 1 more")])
def test_a_problem_of_the_whole_cluster_says_so(node_count, nodes):
    seen, tracker = CausesOnly(scenario(luns=1).san()), Tracker(TrackerState(), str, [])
    headline = Headline(ACCESS, Level.UNUSABLE, "no-paths", "no path is left", "lun", "db", "db")
    seen.node_count, seen.faults = node_count, [SeenFault(headline, {f"n{number}": {"db"} for number in (1, 2, 3, 4)})]
    for now in (0.0, 60.0):
        tracker.update(seen, now, after_gap=False)
    assert [incident.steps[0].message for incident in tracker.incidents()] == [f"db on {nodes}: no path is left."]


@pytest.mark.parametrize(("later_suspects", "failures"), [({"port"}, [2]), (set(), [1, 1])])
def test_a_failure_is_no_relapse_of_a_part_that_is_then_seen_working(later_suspects, failures):
    def down(part, suspects):
        headline = Headline(ACCESS, Level.PART, "common-cause", "down", "part", part, part, suspects=frozenset(suspects))
        return [SeenFault(headline, {"n1": {"db"}}, "Down.", frozenset({Link("n1", "host", "port")}))]

    seen, tracker = CausesOnly(scenario(luns=1).san()), Tracker(TrackerState(), str, [])
    for number, faults in enumerate((down("port", ()), [], down("host", {"port"}), down("host", later_suspects))):
        seen.faults = faults
        tracker.update(seen, 10.0 * number, after_gap=False)
    assert [incident.failures for incident in tracker.incidents()] == failures


def test_a_slow_path_is_named_although_no_cause_describes_it():
    san = scenario(luns=1).san()
    link = min(san.links)
    seen, tracker = CausesOnly(san), Tracker(TrackerState(), str, [])
    headline = Headline(SICK, Level.PROBLEM, "path-slow", "a path is slow", "lun")
    seen.node_count, seen.faults = 3, [SeenFault(headline, {link.node: {"db"}}, links=frozenset({link}))]
    tracker.update(seen, 0.0, after_gap=False)
    (message,) = [incident.steps[0].message for incident in tracker.incidents()]
    ends = f"host port {san.port_name(link.host_port)} of {link.node} to array port {san.port_name(link.array_port)}"
    assert message == f"db on {link.node}: a path is slow. Affected links: {ends}."
