"""Complete agents report a node that stores no changes, and a node that falls silent during an outage."""

import contextlib
import signal
from unittest.mock import patch

import pytest

from agent.cluster.diagnosis.grouped.listing import problems_in
from agent.cluster.diagnosis.scope import scope_to_resources
from agent.features.alerts import loop
from scripts.cluster.nodes import Cluster, wait_for
from scripts.cluster.sample import LUN_A, write_luns
from scripts.cluster.san_sample import configure
from store.health.cells import MULTIPATH_MAP
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.incidents.night import NightHosts
from tests.support.hanging_disk import hanging_disks
from tests.support.stand_ins import submit_edit

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def running(mode):
    """Yield two healthy nodes, their hosts and the list of their alerts. n1 sends the alerts, and its guest uses vm-01."""
    alerts = []

    async def send(message):
        alerts.append(message)

    with virtual_nodes(2, {"multipath": {"mode": mode}, "alerts": {"program": "/bin/true", "gather_seconds": 10}}) as cluster:
        hosts = NightHosts(cluster.directory, 2, 2, guests=True)
        hosts.write()
        for node in cluster.nodes:
            (node.etc / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in hosts.wwids.values()))
        [destination] = loop.configured_destinations(cluster._settings["n1"].alerts, "san", 1)
        with patch.object(loop, "configured_destinations", return_value=[destination._replace(send=send)]), cluster.running():
            if mode == "manage":
                configure(cluster.run, hosts)
            cluster.wait(40)
            yield cluster, hosts, alerts


def problems(document):
    return [(item["severity"], item["code"], *item["nodes"]) for item in document["problems"] if item["severity"] != "info"]


@pytest.mark.parametrize(
    ("mode", "stalled", "other", "states"), [("manage", "n2", "n1", ["in-sync", "pending"]), ("monitor", "n1", "n2", ["monitor"] * 2)]
)
def test_every_interface_of_both_nodes_blames_the_node_that_stores_nothing(mode, stalled, other, states):
    with running(mode) as (cluster, _, alerts):
        with hanging_disks(cluster, stalled):
            cluster._loop.run_until_complete(submit_edit(cluster._nodes[other].runner, {"ack/x": {"n": "1"}}))
            cluster.wait(55)
            assert problems(cluster.get("/v1/status")) == [("error", "disk-hangs", stalled)]
            cluster.wait(40)
            for node in cluster.nodes:
                status = node.get("/v1/status")
                assert problems(status) == problems(alerts[-1]) == [("error", "disk-hangs", stalled), ("warning", "node-behind", stalled)]
                assert [entry["apply"]["state"] for entry in status["nodes"]] == states
                assert "node-behind" in node.run("check", check=False).stdout
        cluster.wait(15)
        assert [problems(node.get("/v1/status")) for node in cluster.nodes] == [[], []]


@pytest.mark.parametrize("mode", ["manage", "monitor"])
def test_a_sender_that_falls_silent_before_it_has_sent_its_outage_is_an_error(mode):
    with running(mode) as (cluster, hosts, alerts):
        peer = cluster.nodes[1]
        hosts.down = hosts.paths("n1", "vm-01", "offline")
        hosts.write()
        cluster.wait_for("the outage", lambda: peer.get("/v1/check")["status"] == "CRITICAL", 30, every=1)
        cluster.stop("n1", "agent")
        assert alerts == []
        cluster.wait(18)
        [alert] = alerts
        status = peer.get("/v1/status")
        assert problems(alert) == problems(status) == [("error", "reporter-offline", "n1")]
        assert alert["passed"] == [] and "Last reported:" in alert["text"]
        assert {lun["nodes"]["n1"]["state"] for lun in status["luns"]} == {"unknown"}
        assert [peer.run("check", "--lun", wwid, check=False).returncode for wwid in hosts.wwids.values()] == [2, 3]
        assert "Restore the paths" in status["problems"][0]["hint"]
        other_lun = scope_to_resources(cluster._nodes["n2"].problems.snapshot(), {MULTIPATH_MAP: [hosts.wwids["vm-02"]]})
        assert [problem.severity for problem in problems_in(other_lun)] == ["warning"]
        peer.run("node", "maintenance", "n1", "on", "--reason", "repair")
        assert problems(peer.get("/v1/status")) == [("error", "all-paths-failed", "n1")], "its guest may still run without a disk"
        assert not cluster._nodes["n2"].problems.snapshot(including="n1").silent_in_outage


def test_a_real_agent_announces_an_orderly_stop_during_an_outage(tmp_path, request):
    cluster = Cluster(tmp_path, 2)
    request.addfinalizer(cluster.stop)
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        write_luns(node)
    cluster.start()
    n1.run("lun", "add", LUN_A)

    def wait_for_state(state):
        wait_for(state, lambda: [lun["nodes"]["n2"]["state"] for lun in n1.get("/v1/status")["luns"]] == [state])

    def set_paths(action, state):
        for path in ("sda", "sdb"):
            n2.ask_host(f"{action} path {path}")
        wait_for_state(state)

    def silence_after(signum):
        set_paths("reinstate", "healthy")  # n1 may still show the outage from the last report of the earlier run
        set_paths("fail", "failed")
        n2.stop("agent", signum)
        found = wait_for("silence", lambda: [item for item in problems(n1.get("/v1/status")) if "reporter-offline" in item])
        return found[0][0], n1.run("check", "--lun", LUN_A, check=False).returncode

    wait_for_state("healthy")
    assert silence_after(signal.SIGTERM) == ("warning", 3)
    n2.start_agent()
    assert silence_after(signal.SIGKILL) == ("error", 2)
