"""A view of one guest, node, LUN or problem agrees with the status about what to repair, and about what is still down."""

import pytest

from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def answers():
    """The answers after fabric B has failed, and then the LUN of guest 102."""
    with running_night("pure-fc") as night:
        night.fail("B")
        [fabric] = night.json("status")["problems"]
        selected = [night.json(*command.split())["problems"] for command in ("guest show 102", "status --node n2")]
        night.fail("vm-02")
        guest = night.json("guest", "show", "102")
        return {
            "fabric": fabric,
            "selected": [*selected, guest["problems"]],
            "incidents": [guest["recent"]["incidents"], night.incidents("--lun=vm-02")],
            "details": [night.cluster.run("status", problem["id"]).stdout for problem in guest["problems"]],
        }


def test_a_failed_part_has_the_same_step_in_every_selection(answers):
    fabric = answers["fabric"]
    for problems in answers["selected"]:
        assert [problem["hint"] for problem in problems if problem["id"] == fabric["id"]] == [fabric["hint"]]


def test_the_incident_of_a_part_does_not_end_when_the_selected_lun_dies(answers):
    for incidents in answers["incidents"]:
        assert [incident["end"] for incident in incidents] == [None, None]


def test_the_reason_of_another_fault_names_its_problem(answers):
    of_lun, of_fabric = answers["details"]
    assert f"has no link (this belongs to problem {answers['fabric']['id']})" in of_lun
    assert "has no link" in of_fabric and "belongs to" not in of_fabric
