"""A night of faults with real agents. Each fault lasts until n1 reports it, and for at least a few polls."""

import json
import signal
import tempfile
import time
from datetime import datetime
from pathlib import Path

import pytest

from agent.demo.sample import add_luns, label_ports
from agent.demo.san import SimulatedSan
from scripts.cluster.nodes import Cluster, running, wait_for

pytestmark = pytest.mark.slow


@pytest.fixture
def site():
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        cluster, san = Cluster(Path(directory), 3), SimulatedSan(Path(directory), 3, 3, guests=True)
        san.write()
        with running(cluster):
            add_luns(cluster, san)
            label_ports(cluster, san)
            yield cluster, san


def test_each_fault_is_one_incident(site):
    cluster, san = site
    n1, _, n3 = cluster.nodes
    times = {}
    """For each subject: when it failed, was seen to fail, was restored, and was seen to recover."""

    def ongoing():
        return [incident for incident in n1.get("/v1/incidents")["incidents"] if incident["end"] is None]

    def fault(subject, fail, restore):
        failed = time.time()
        fail()
        wait_for(f"{subject} fails", lambda: [item["subject"]["name"] for item in ongoing()] == [subject], 60, 0.2)
        seen, before = time.time(), ongoing()[0]["seconds"]
        wait_for("the fault lasts", lambda: ongoing()[0]["seconds"] >= before + 3, 60, 0.2)
        restored = time.time()
        restore()
        wait_for(f"{subject} recovers", lambda: not ongoing(), 60, 0.2)
        times[subject] = (*times.get(subject, (failed, seen))[:2], restored, time.time())

    def san_fault(kind, name):
        fault(f"{kind} {name}", lambda: (san.fail(name), san.write()), lambda: (san.restore(), san.write()))

    wait_for("the guests are reported", lambda: len(n1.get("/v1/guests")["guests"]) == 3, 60, 0.5)
    n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--reason", "firmware")
    san_fault("controller", "CT0")
    n1.run("san", "maintenance", "CT0", "off")
    for _ in range(3):
        san_fault("array port", "CT1.FC1")
    san_fault("LUN", "vm-02")
    fault("node n3", lambda: (n3.stop("agent", signal.SIGKILL), n3.stop("host")), lambda: (n3.start_host(), n3.start_agent()))
    stopped = time.time()
    n1.stop()
    n1.start_agent()
    wait_for("n1 records again", lambda: n1.get("/v1/incidents")["unobserved"][-1]["end"], 60, 0.2)

    evening = datetime.fromtimestamp(times["controller CT0"][2]).astimezone().isoformat()
    night = json.loads(n1.run("incidents", "--since", evening, "--json").stdout)
    assert [(item["what"], item["planned"], [guest["id"] for guest in item["guests"]["running"]]) for item in night["incidents"]] == [
        ("controller CT0 down", True, [101, 102, 103]),
        ("array port CT1.FC1 down 3 times", False, [101, 102, 103]),
        ("LUN vm-02: all paths have failed", False, [102]),
        ("node n3 unreachable", False, [103]),
    ]
    for incident, (failed, seen, restored, recovered) in zip(night["incidents"], times.values(), strict=True):
        assert restored - seen - 0.5 <= incident["seconds"] <= recovered - failed + 0.5, incident
    *of_nodes, period = night["unobserved"]
    assert ["n3"] in [earlier["nodes"] for earlier in of_nodes]
    assert period["reason"] == "stopped" and datetime.fromisoformat(period["start"]).timestamp() > stopped - 2
