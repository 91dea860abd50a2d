"""Two faults on complete agents with alerts, in a cluster of mixed versions and across an upgrade."""

import pytest

from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.problems.truth_rules import violations

pytestmark = pytest.mark.slow

RELEASED_MARKS = {
    "maintenance": {f"{node} {code}": "dbe739d39a78" for node in ("n1", "n2", "n3") for code in ("path-failed", "single-path")},
    "outage": {
        "n1 path-failed": "27f86f97cd30",
        "n2 all-paths-failed": "b7ad470dde7e",
        "n2 path-failed": "960596210ec8",
        "n3 path-failed": "27f86f97cd30",
    },
}
"""The fingerprints with which commit fff7e108 alerts these faults. The nodes share them, and keep them across an upgrade."""
RELEASED_IDS = {"controller:CT0": "96635d45", "host:n2": "09e7b57e", "fc:524a937c5a1e0000": "164f63b1"}
"""The IDs that this commit shows for the causes that stay the same."""


def marks(site):
    return site.cluster._nodes["n1"].alerts._channels[0].schedule.report.sent.marks


def restart(site, *nodes):
    for node in nodes:
        site.cluster.stop(node, "agent")
        site.cluster.start(node, "agent")
        site.cluster.wait(5)


def causes(site, node="n1"):
    return [(problem["id"], problem["cause"], problem["severity"]) for problem in site.cluster.get("/v1/status", on=node)["problems"]]


def test_an_upgrade_during_a_maintenance_and_a_failure_repeats_no_alert():
    with running_site() as site:
        site.cluster.plain_node = "n3"
        restart(site, "n3")
        site.cluster.run("san", "maintenance", "CT0", "on", "--even-if-unsafe")
        site.planned.add("CT0")
        site.fail("CT0")
        site.fail("CT1.FC1")
        assert marks(site) == RELEASED_MARKS["maintenance"]
        before, alerts = causes(site), len(site.inbox)
        assert [cause for _, cause, _ in before] == [f"fc:{site.hosts.wiring.port('CT1.FC1').address}", "controller:CT0"]
        assert before[1][0] == RELEASED_IDS["controller:CT0"]
        assert causes(site, "n3") == before and site.inbox[-1]["problems"][0]["id"] == before[0][0]

        site.cluster.plain_node = ""
        restart(site, "n3", "n2", "n1")
        site.settle()
        assert (causes(site), len(site.inbox)) == (before, alerts)
        assert violations(site) == []


def test_an_array_port_is_not_charged_with_the_outage_of_a_host():
    with running_site() as site:
        site.fail("CT0.FC0")
        [before] = causes(site)
        site.fail("n2-hba0", "n2-hba1")
        assert marks(site) == RELEASED_MARKS["outage"]
        assert violations(site) == [] and causes(site)[1] == before
        assert all(name == RELEASED_IDS[cause] for name, cause, _ in causes(site))
        assert [problem["severity"] for problem in site.inbox[-1]["problems"]] == ["error", "warning"]
        incidents = {incident["subject"]["id"]: incident for incident in site.json("incidents")["incidents"]}
        port, host = incidents[before[1]], incidents["host:n2"]
        assert (port["severity"], port["stopped_seconds"], host["severity"]) == ("warning", 0, "error")


def test_of_two_faults_that_leave_as_few_paths_the_wider_one_comes_first():
    with running_site(nodes=2) as site:
        site.hosts.fail("n2-hba1", "CT0")
        site.settle(15)
        controller, port = site.problems()
        assert (controller["cause"], controller["reason"], port["reason"]) == ("controller:CT0", "left-fabric", "no-link")
        assert controller["id"] > port["id"], "the IDs alone would give the other order"
