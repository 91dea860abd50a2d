"""Maintenances, filters and new names do not change what the record says about an outage."""

import pytest

from agent.features.incidents.tracker import JOIN_SECONDS
from tests.agent.features.incidents.figures import about
from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow
LATE = "3600140500000000b0000000000000009"


@pytest.fixture
def night():
    with running_night("pure-fc") as running:
        running.has_kernel_events = True
        yield running


def test_a_dead_lun_and_pulled_cables_stay_apart_on_a_node_in_maintenance(night):
    night.cluster.run("node", "maintenance", "n2", "on")
    for parts in (["vm-02"], ["n2-hba0", "n2-hba1"], ["n2-hba0", "n2-hba1"]):
        night.fail(*parts)
        night.restore(seconds=40)
    assert [(item["lun_count"], item["nodes"], item["failures"]) for item in night.incidents()] == [(1, ["n1", "n2"], 1), (2, ["n2"], 2)]


def test_a_renamed_controller_keeps_its_incidents(night):
    night.fail("CT0")
    night.restore()
    [before] = night.incidents()
    first, second = (port.address for port in night.hosts.array_ports[:2])
    [warning] = night.json("san", "label", first, "--controller", "left")["warnings"]
    assert second in warning and first not in warning
    assert night.json("san", "label", first, "--name", "left0")["warnings"] == []
    assert (night.incidents("--part", "left"), night.incidents("--part", "CT1")) == ([before], [])
    night.cluster.wait(JOIN_SECONDS)
    night.fail("CT0")
    night.restore()
    [total] = night.json("incidents", "--summary")["subjects"]
    assert (total["id"], total["failures"]) == ("controller:left", 2)


def test_a_controller_that_is_renamed_between_two_failures_has_one_incident(night):
    night.fail("CT0")
    night.cluster.run("san", "label", *(port.address for port in night.hosts.array_ports[:2]), "--controller", "upper")
    night.restore()
    for controller in ("CT0", "CT1"):
        night.fail(controller)
        night.restore()
    renamed, other = night.incidents()
    assert (renamed["subject"]["id"], renamed["failures"], other["failures"]) == ("controller:upper", 2, 1)


def test_outages_of_different_luns_on_different_nodes_stay_apart(night):
    first = night.hosts.paths("n1", "vm-01", "offline")
    night.set_down(*first, seconds=18)
    night.set_down(*first, *night.hosts.paths("n2", "vm-02", "offline"))
    assert [(item["subject"]["name"], item["nodes"]) for item in night.incidents()] == [("LUN vm-01", ["n1"]), ("LUN vm-02", ["n2"])]


def test_a_filter_does_not_lengthen_an_outage(night):
    night.set_down(night.hosts.paths("n2", "vm-02", "offline")[0], seconds=20)
    night.set_down(*night.hosts.paths("n2", "vm-02", "offline"), seconds=40)
    night.set_down(seconds=40)
    for options in ([], ["--lun=vm-02"], ["--node=n2"], ["--guest=102"]):
        assert [item["down_seconds"] for item in night.incidents(*options)] == [about(40)]


def test_the_events_of_a_lun_begin_with_it_and_outlast_it(night):
    def kinds(lun):
        return [event["kind"] for event in night.json("events", "--lun", lun)["events"]]

    with night.stopped("n2"):
        night.cluster.wait(10)
    for command in (["add", LATE, "--alias", "late"], ["rm", "late"]):
        night.cluster.run("lun", *command)
        night.cluster.wait(5)
    assert "cells" in kinds("vm-01") and "cells" not in kinds("late")
    assert kinds("late") == kinds(LATE) and kinds("late").count("edit") == 2
