"""Restarting the agents changes no cause while the SAN stays as it is."""

import pytest

from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("setup", ["pure-fc", pytest.param("nvme-tcp", marks=pytest.mark.nightly)])
def test_a_rolling_restart_keeps_the_causes_of_faults_that_share_links(setup):
    def causes():
        return {problem["id"]: problem["cause"] for problem in night.json("status")["problems"]}

    with running_night(setup, luns=2) as night:
        night.fail(night.hosts.array_ports[0].name, seconds=50)
        night.fail("B", seconds=40)
        before = causes()
        assert len(before) == 2
        for node in ("n1", "n2"):
            with night.stopped(node):
                night.cluster.wait(2)
        night.cluster.wait(20)
        assert causes() == before
