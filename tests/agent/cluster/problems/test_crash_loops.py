"""Complete agents in virtual time, one of which crashes again and again."""

import json
import os
from unittest.mock import patch

import pytest

from agent.host.loops import Host
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

RESTART_SECONDS = 5


class Site:
    """Two nodes with one alert destination. n1 is the usual sender."""

    def __init__(self, cluster, inbox):
        self.cluster = cluster
        self._inbox = inbox

    def restart(self, node, *, orderly=False, runs_for=3):
        if orderly:
            self.cluster._nodes[node].crashes.record_stop()
        self.cluster.stop(node, "agent")
        self.cluster.wait(RESTART_SECONDS)
        directory = self.cluster.directory / node / "run"
        directory.mkdir(exist_ok=True)
        with patch.dict(os.environ, RUNTIME_DIRECTORY=str(directory)):
            self.cluster.start(node, "agent")
        self.cluster.wait(runs_for)

    def alerts(self):
        return [json.loads(line) for line in self._inbox.read_text().splitlines()]

    def problems(self, viewer):
        return {item["code"]: item for item in self.cluster.get("/v1/status", on=viewer)["problems"] if item["severity"] != "info"}


@pytest.fixture
def site(tmp_path):
    inbox = tmp_path / "alerts"
    inbox.touch()
    program = tmp_path / "alert"
    program.write_text(f"#!/bin/sh\ncat >> '{inbox}'\n")
    program.chmod(0o755)
    with virtual_nodes(2, {"alerts": {"program": program}}) as cluster:
        for node in cluster.nodes:
            node.luns.touch()
        with cluster.running():
            site = Site(cluster, inbox)
            for node in ("n1", "n2"):
                site.restart(node, orderly=True, runs_for=20)
            yield site


@pytest.mark.parametrize(("node", "peer", "runs_for"), [("n2", "n1", 3), ("n1", "n2", 0.5)])
def test_a_crash_loop_sends_one_warning_and_one_all_clear(site, node, peer, runs_for):
    for _ in range(2):
        site.restart(node, runs_for=runs_for)
    assert not site.problems(peer)
    for _ in range(2):
        site.restart(node, runs_for=runs_for)
    [warning] = site.alerts()
    [problem] = warning["problems"]
    assert (warning["severity"], problem["code"], problem["nodes"]) == ("warning", "agent-crashing", [node])
    assert f"`journalctl -u pathmesh -n 200` (on {node})" in problem["hint"]
    for _ in range(4):
        site.restart(node, runs_for=runs_for)
    site.cluster.wait(580)
    for viewer in (node, peer):
        [shown] = site.problems(viewer).values()
        assert shown["id"] == problem["id"] and "8 times" in shown["message"]
    assert site.alerts() == [warning]
    site.cluster.wait(90)
    assert [alert["kind"] for alert in site.alerts()] == ["problem", "resolved"] and not site.problems(peer)


def test_orderly_restarts_and_crashes_in_maintenance_raise_nothing(site):
    for _ in range(6):
        site.restart("n2", orderly=True)
    assert not site.problems("n1")
    site.cluster.run("node", "maintenance", "n2", "on")
    for _ in range(4):
        site.restart("n2")
    site.cluster.wait(40)
    assert not site.problems("n1") and not site.alerts()


def test_the_warning_of_a_node_that_stays_offline_ends_without_an_all_clear(site):
    for _ in range(3):
        site.restart("n2")
    site.cluster.stop("n2", "agent")
    site.cluster.wait(60)
    assert site.problems("n1").keys() == {"agent-crashing", "reporter-offline"}
    site.cluster.wait(600)
    assert site.problems("n1").keys() == {"reporter-offline"}
    assert "resolved" not in [alert["kind"] for alert in site.alerts()]


def test_an_agent_that_always_crashes_before_its_first_report_is_alerted_too(site):
    with patch.object(Host, "_poll_after_first_readings"):
        for _ in range(12):
            site.restart("n2", runs_for=1)
    assert [problem["nodes"] for alert in site.alerts() for problem in alert["problems"]] == [["n2"]]
