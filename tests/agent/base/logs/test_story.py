"""The log of complete agents without an alert destination, at the default level. No client asks them anything during a fault."""

from contextlib import contextmanager

import pytest
from structlog.testing import capture_logs

from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow


@contextmanager
def logging_cluster(nodes, luns):
    """Yield a healthy cluster, its hosts, and a function that lets time pass and returns the new lines of all agents."""
    with virtual_nodes(nodes) as cluster:
        hosts = Hosts(cluster.directory, nodes, luns, setup="pure-fc")
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(40)
            with capture_logs() as captured:

                def lines_after(seconds):
                    hosts.write()
                    cluster.poll()
                    cluster.wait(seconds)
                    lines = [line for line in captured if line["log_level"] != "debug"]
                    captured.clear()
                    return lines

                yield cluster, hosts, lines_after


def names(lines):
    return [line.get("kind", line["event"]) for line in lines]


def test_faults_a_silent_peer_and_a_conflict_are_each_logged_once():
    with logging_cluster(nodes=2, luns=1) as (cluster, hosts, lines_after):
        assert lines_after(30) == []

        hosts.fail("n2-hba0")
        began = lines_after(5)
        [problem] = cluster.get("/v1/status")["problems"]
        assert [(line["event"], line["id"]) for line in began] == [("problem began", problem["id"])] * 2

        cluster.stop("n2", "agent")
        gone = lines_after(40)
        assert names(gone) == ["problem hidden", "node", "problem began"]
        assert (gone[1]["node"], gone[1]["log_level"]) == ("n2", "warning")

        cluster.run("lun", "set", "vm-01", "no-path-retry=5")
        cluster.isolate("n2")
        cluster.start("n2", "agent")
        cluster.run("lun", "set", "vm-01", "no-path-retry=7", on="n2")
        assert "problem began" not in names(lines_after(2)), "a starting agent waits for its peers"
        cluster.isolate(None)
        back = names(lines_after(20))
        assert [back.count(name) for name in ("node", "conflict-opened", "problem persists")] == [2, 2, 1]

        cluster.run("resolve", "vm-01", "--take", "1")
        assert names(lines_after(1)).count("conflict-resolved") == 2
        hosts.fail("n2-hba1")
        assert [line["log_level"] for line in lines_after(5)].count("error") == 2, "a change directly after another is logged soon"
        hosts.restore()
        restored = lines_after(90)
        assert names(restored).count("problem ended") >= 2, restored  # a partial recovery may be a problem of its own


def test_a_change_during_the_pause_is_logged_soon_and_returning_paths_are_no_new_error():
    with logging_cluster(nodes=1, luns=2) as (cluster, hosts, lines_after):
        problems = cluster._nodes["n1"].problems
        problems._watch_due = cluster._loop.time() + 5  # as after a costly diagnosis
        hosts.fail("n1-hba0")
        hosts.fail("n1-hba1")
        assert [line["log_level"] for line in lines_after(8)] == ["error"]
        lines_after(10)
        hosts.restore()
        problems._watch_due = 0.0
        assert lines_after(0.5) == []
        assert "just returned" in cluster.get("/v1/status")["problems"][0]["message"]
        assert names(lines_after(30)) == ["problem ended"]


@pytest.mark.nightly
def test_a_fabric_failure_under_a_thousand_luns_takes_a_few_lines():
    with logging_cluster(nodes=1, luns=1000) as (_, hosts, lines_after):
        hosts.fail(hosts.wiring.fabrics[0])
        lines = lines_after(40)
        assert "problem began" in names(lines)
        assert len(lines) <= 20
