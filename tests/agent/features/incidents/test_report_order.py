"""The order in which the nodes report a failure and its recovery does not change the incidents."""

from itertools import permutations, product

import pytest

from agent.cluster.san.paths import PathState
from agent.features.incidents.model import TrackerState
from agent.features.incidents.tracker import Tracker
from tests.agent.cluster.san.scenarios import scenario
from tests.agent.features.incidents.causes_only import CausesOnly

pytestmark = pytest.mark.slow
ORDERS = list(permutations(("n1", "n2", "n3")))
PORT, OTHER_PORT, CONTROLLER, FABRIC = {"target": "a0"}, {"target": "b1"}, {"target": ("a0", "b0")}, {"host": "h1"}
HOST_PORT = {"node": "n2", "host": "h2"}
PARTNER_PORT = {"target": "a1"}
SWITCH = dict(FABRIC)
"""A fabric whose host ports lose their links. Beside a failed `CONTROLLER`, nothing else tells it from `PARTNER_PORT`."""


def outcomes(stages, **labels):
    """Return the distinct lists of incidents for all orders. Each stage fails some parts, and then all recover together."""
    results, observations = set(), {}
    for failing, recovering in product(ORDERS, ORDERS):
        site, tracker = scenario(luns=2, **labels), Tracker(TrackerState(), str, [])
        site.describe("a0", "b0", port_groups=(1,)).describe("a1", "b1", port_groups=(2,))
        reports = [(node, stage, PathState.FAILED) for stage in stages for node in failing]
        reports += [(node, [{}], PathState.WORKING) for node in recovering]
        for number, (node, parts, state) in enumerate(reports, 1):
            if state is PathState.WORKING:
                site.host_ports[node].clear()
            for part in parts:
                if part is SWITCH:
                    site.report(node, part["host"], link="down")
                if part.get("node", node) == node:
                    site.set(state, **part | {"node": node})
            states = tuple(path.state for path in site.paths)
            if states not in observations:
                observations[states] = CausesOnly(site.san())
            tracker.update(observations[states], 3.0 * number, after_gap=False)
        assert not tracker.state.episodes
        results.add(tuple(sorted((incident.headline.name, incident.failures) for incident in tracker.incidents())))
    return results


@pytest.mark.parametrize(
    ("first", "second", "names"),
    [
        (PORT, HOST_PORT, ["array port a0", "host port h2 of n2"]),
        (OTHER_PORT, HOST_PORT, ["array port b1", "host port h2 of n2"]),
        (PORT, OTHER_PORT, ["array port a0", "array port b1"]),
        (CONTROLLER, HOST_PORT, ["controller C0", "host port h2 of n2"]),
        (FABRIC, HOST_PORT, ["fabric A", "host port h2 of n2"]),
        (CONTROLLER, PARTNER_PORT, ["array port a1", "controller C0"]),
        (CONTROLLER, SWITCH, ["controller C0", "fabric A"]),
    ],
)
@pytest.mark.parametrize("timing", ["in order", "reversed", "together"])
def test_two_failures_are_two_incidents(first, second, names, timing):
    stages = {"in order": [[first], [second]], "reversed": [[second], [first]], "together": [[first, second]]}[timing]
    assert outcomes(stages) == {tuple((name, 1) for name in names)}


@pytest.mark.parametrize(
    ("stages", "names"),
    [
        ([[CONTROLLER]], ["array ports a0, b0"]),
        ([[PORT], [CONTROLLER]], ["array ports a0, b0"]),
        ([[CONTROLLER, HOST_PORT]], ["array ports a0, b0", "host port h2 of n2"]),
        ([[PORT, OTHER_PORT]], ["array port a0", "array port b1"]),
    ],
)
def test_the_ports_of_a_proposed_controller_share_an_incident(stages, names):
    assert outcomes(stages, controllers=False) == {tuple((name, 1) for name in names)}


def test_a_part_that_is_still_named_does_not_become_the_wider_failure():
    """A host port is named for its first down link while its other link is blocked. That first link also belongs to an array port."""
    site, tracker = scenario(luns=2), Tracker(TrackerState(), str, [])
    site.set(PathState.FAILED, **PARTNER_PORT)
    site.set(PathState.FAILED, node="n1", host="h1")
    first, both = CausesOnly(site.san()), CausesOnly(site.san())
    host_port, array_port = sorted(both.faults, key=lambda fault: len(fault.links))
    first.faults = [host_port._replace(links=host_port.links & array_port.links)]
    tracker.update(first, 1.0, after_gap=False)
    tracker.update(both, 2.0, after_gap=False)
    assert sorted(incident.headline.name for incident in tracker.incidents()) == ["array port a1", "host port h1 of n1"]
