"""An incident does not keep calling a part down that a node uses."""

import pytest

from agent.cluster.san.paths import PathState
from agent.features.incidents.model import TrackerState
from agent.features.incidents.tracker import Tracker
from store.health.matrix import Freshness
from tests.agent.cluster.san.scenarios import scenario
from tests.agent.features.incidents.causes_only import CausesOnly


def ongoing_after(tracker, site, seconds):
    seen = CausesOnly(site.san())
    for _ in range(seconds // 5):
        tracker.update(seen, tracker.state.seen_at + 5, after_gap=False)
    return sorted(incident.headline.name for incident in tracker.incidents() if incident.is_open)


@pytest.mark.parametrize("seconds_before_silence", [0, 10, 100])
def test_a_node_that_returns_clears_the_fabric_and_the_cables_keep_their_incidents(seconds_before_silence):
    tracker = Tracker(TrackerState(), str, [])
    site = scenario(luns=2).set(PathState.FAILED, node=("n1", "n3"), host="h1")
    ongoing_after(tracker, site, seconds_before_silence)
    assert "fabric A" in ongoing_after(tracker, site.silence("n2"), 5)
    site.node("n2", freshness=Freshness.FRESH)
    assert ongoing_after(tracker, site, 20) == ["host port h1 of n1", "host port h1 of n3"]


def test_an_outdated_report_clears_nothing():
    tracker = Tracker(TrackerState(), str, [])
    site = scenario(luns=2).set(PathState.FAILED, node=("n1", "n3"), host="h1")
    for _ in range(2):
        ongoing_after(tracker, site.silence("n2"), 100)
        assert ongoing_after(tracker, site.node("n2", freshness=Freshness.FRESH), 10) == ["fabric A"]
    ongoing_after(tracker, site.set(PathState.FAILED, host="h1"), 30)
    assert [incident.failures for incident in tracker.incidents()] == [1]
