"""Fibre Channel fabrics with one array port each, in which a host port, its link and the array port fail alike. Time is virtual."""

import re
from unittest.mock import patch

import pytest

from agent.cluster.diagnosis.reasons.lookup import NO_REASONS
from agent.features.alerts import loop as alerts
from agent.features.alerts.destinations import Destination
from apply.health.path_history import FLAP_FAILURES
from tests.agent.cluster.problems.faulty_hosts import only_problem, running
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS

pytestmark = pytest.mark.slow

OF_IP = re.compile(r"MTU|iSCSI|network|route|VLAN|packet|portal|firewall")


def outage(night):
    """Return the problem that has a cause. The zoning, which leaves each array port to one node, has warnings of its own."""
    [problem] = [problem for problem in night.cluster.get("/v1/status")["problems"] if problem["cause"]]
    return problem


def test_the_headline_follows_the_evidence_and_the_id_stays():
    sent = []

    async def send(message):
        sent.append(message)

    with (
        patch.object(alerts, "configured_destinations", lambda *_: [Destination("test", "test", send)]),
        running({"alerts": {"program": "/bin/true", "gather_seconds": 1}}, unzoned=["n2+CT1", "n1+CT0"]) as night,
    ):
        host_port, array_port = night.hosts.host_ports("n2")[0].address, night.hosts.array_ports[0].address
        both_ends = f"host port {host_port} of n2 to array port {array_port}"
        with patch("agent.cluster.problems.collector.current_reasons", return_value=NO_REASONS):
            night.fail("n2+CT0.FC0", seconds=10 * POLL_SECONDS)
            unexplained = outage(night)
        assert f"paths from {both_ends} are down" in unexplained["message"]
        explained = outage(night)
        assert (explained["id"], explained["reason"]) == (unexplained["id"], "left-fabric")
        assert f"from n2 to array port {array_port} are down" in explained["message"] and "host port" not in explained["message"]
        [incident] = [item for item in night.incidents() if item["code"] == "common-cause"]
        assert incident["what"] == f"{both_ends} down"
        night.restore(seconds=10 * POLL_SECONDS)

        night.fail("n2-hba1")
        unplugged = outage(night)
        assert unplugged["message"].startswith("All 3 paths through host port") and unplugged["reason"] == "no-link"
        night.restore(seconds=10 * POLL_SECONDS)

        sent.clear()
        night.fail("n2+CT0.FC0", seconds=10 * POLL_SECONDS)
        assert array_port in sent[0]["subject"] and "host port" not in sent[0]["subject"] + sent[0]["causes"][0]["message"]


@pytest.mark.parametrize("iscsi", [False, True])
def test_only_the_hints_for_flapping_iscsi_paths_name_things_of_ip(iscsi):
    with running(unzoned=["CT1"], iscsi=iscsi) as night:
        for _ in range(FLAP_FAILURES):
            night.fail(f"n2+{night.hosts.array_ports[0].name}", seconds=POLL_SECONDS)
            night.restore(seconds=POLL_SECONDS)
        problem = only_problem(night)
        hints = [problem["hint"], *(symptom["hint"] for symptom in problem["symptoms"] if symptom["code"] == "flapping")]
        assert len(hints) > 1 and {bool(OF_IP.search(hint)) for hint in hints} == {iscsi}
