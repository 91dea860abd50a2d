"""`pathmesh check --checkmk --by-cause` on agents in virtual time."""

import re

import pytest

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.reports.check_services import check_services
from store.health.matrix import Freshness
from tests.agent.cluster.problems.two_agents import allow_repeated_failures
from tests.agent.features.incidents.night import running_night

PORT = "Pathmesh array port ct0-a"


@pytest.fixture
def no_flapping(monkeypatch):
    allow_repeated_failures(monkeypatch)


def services(night, *options):
    """Return the status and the text of each service, by its name."""
    lines = night.cluster.run("check", "--checkmk", "--by-cause", *options, check=False).stdout.splitlines()
    found = {name: (int(status), text) for status, name, text in (re.fullmatch(r'(\d) "([^"]+)" - (.+)', line).groups() for line in lines)}
    assert len(found) == len(lines)
    return found


def alarms(found):
    return {name: status for name, (status, _) in found.items() if status}


@pytest.mark.slow
@pytest.mark.usefixtures("no_flapping")
def test_each_problem_changes_one_service_that_exists_before_and_after_it():
    with running_night() as night:
        night.cluster.run("san", "label", "524a937c5a1e0000", "--name", "ct0-a")
        healthy = services(night)
        assert {PORT, "Pathmesh LUN vm-02", "Pathmesh node n2", "Pathmesh cluster"} <= healthy.keys() and not alarms(healthy)

        night.fail("CT0.FC0", "vm-02", seconds=30)
        dead, port = night.cluster.get("/v1/status")["problems"]
        found = services(night)
        assert found.keys() == healthy.keys() and alarms(found) == {PORT: 1, "Pathmesh LUN vm-02": 2}
        assert dead["id"] in found["Pathmesh LUN vm-02"][1] and "VM 102" in found["Pathmesh LUN vm-02"][1]
        assert port["id"] in found[PORT][1] and f"affected by array port ct0-a [{port['id']}]" in found["Pathmesh LUN vm-01"][1]
        of_node = services(night, "--node", "n1")
        assert alarms(of_node)[PORT] == 1 and not [name for name in of_node if name.endswith("n2")]
        assert alarms(services(night, "--node", "n9")) == {"Pathmesh cluster": 3}
        night.restore()
        assert services(night) == healthy

        night.fail("CT0.FC0", vanish=True)
        assert services(night).keys() == healthy.keys() and alarms(services(night)) == {PORT: 1}
        night.restore()

        night.fail("CT0", "CT1", seconds=30)
        found = services(night)
        assert list(alarms(found).values()) == [2] and found["Pathmesh LUN vm-01"][1].endswith("(no I/O)")
        night.restore()

        of_node = services(night, "--node", "n2")
        night.cluster.stop("n2", "agent")
        night.cluster.wait(60)
        found = services(night)
        assert found.keys() == healthy.keys() and alarms(found) == {"Pathmesh node n2": 1}
        assert all("affected by node n2" in text for name, (_, text) in found.items() if name.endswith(" of n2"))
        night.cluster.run("node", "maintenance", "n2", "on")
        found = services(night)
        assert found.keys() == healthy.keys() and found["Pathmesh node n2"] == (0, "skipped because of maintenance")
        assert services(night, "--node", "n2") == dict.fromkeys(of_node, (0, "skipped because of maintenance"))


@pytest.mark.parametrize(
    ("freshness", "overall", "statuses"),
    [
        (Freshness.SUSPECT, "UNKNOWN", ["OK", "UNKNOWN"]),
        (Freshness.OFFLINE, "UNKNOWN", ["WARNING", "OK"]),
        (Freshness.OFFLINE, "CRITICAL", ["WARNING", "CRITICAL"]),
    ],
)
def test_the_services_never_look_better_than_the_whole(freshness, overall, statuses):
    found = check_services(Evidence(NO_ROWS, {"n1": freshness}), ["n1"], [], {"status": overall, "summary": "why", "values": {}})
    assert [service["status"] for service in found] == statuses
