"""An upgrade and a downgrade during a path failure, from and to the previous release."""

import os
import time
from unittest.mock import patch

from scripts.cluster.nodes import Node, together
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from scripts.cluster.upgrades import AlertInbox, HostsSnapshot, runs_old_version
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.machine import Requirement
from scripts.drills.waits import until
from scripts.revisions import PREVIOUS_RELEASE, extract_revision

FAILED_PORT = "n2-hba0"
"""Without this port, n2 depends on fabric B."""
WATCH_SECONDS = 8.0
"""How long a guarantee is checked after a step. It covers more than ten polls."""


class _MixedCluster:
    """Three nodes on a simulated SAN, which start with the old version and append their alerts to one file."""

    def __init__(self, rig: DrillHarness) -> None:
        extract_revision(PREVIOUS_RELEASE, rig.directory / "old")
        self.old = {"PYTHONPATH": str(rig.directory / "old")}
        self.nodes = rig.replicas = rig.prepare(3)
        self.san = SimulatedSan(rig.directory, 3, luns=3)
        self.san.write()
        self.alerts = AlertInbox(rig.directory)
        for node in self.nodes:
            node.settings = self.alerts.settings(grace_seconds=50)
            node.prepare()
            node.start_host()  # The previous release's simulated host may not read today's LUN files.
        with patch.dict(os.environ, self.old):
            rig.cluster.start(hosts=False)
        rig.edits.write(self.nodes[0], disable="1")
        add_luns(rig.cluster, self.san)

    def upgrade(self, node: Node) -> None:
        node.stop(seconds=DRILL_WAIT_SECONDS)
        node.start_agent()
        together(*self.nodes)
        until(f"{node.name} is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync")

    def fail_port(self) -> None:
        self.san.fail(FAILED_PORT)
        self.san.write()
        until("n1 shows the failure", lambda: self.nodes[0].get("/v1/nodes/n2")["cells"].get("degraded") == self.san.luns)

    def may_stop_fabric_b(self, node: Node) -> str:
        ports = ",".join(port.address for port in self.san.array_ports if port.fabric == "B")
        reply = node.ask("GET", f"/v1/san/ok-to-stop?parts={ports}&settle=0")
        # A restarted agent may know no ports before its first poll.
        return "unknown ports" if reply.status == 404 else str(reply.json["answer"])

    def assert_failure_is_not_hidden(self, node: Node) -> None:
        assert self.may_stop_fabric_b(node) != "yes", f"{node.name} permits stopping the last fabric of n2"
        status = node.get("/v1/status")
        assert status["cluster_state"] != "healthy", f"{node.name} shows the cluster as healthy"
        states = {lun["wwid"]: lun["state"] for lun in status["luns"]}
        for name, wwid in self.san.wwids.items():
            assert states[wwid] != "healthy", f"{node.name} shows {name} as healthy"

    def watch(self, nodes: list[Node]) -> None:
        """Assert for `WATCH_SECONDS` that these nodes do not hide the failure."""
        deadline = time.monotonic() + WATCH_SECONDS
        while time.monotonic() < deadline:
            for node in nodes:
                self.assert_failure_is_not_hidden(node)
                time.sleep(0.03)


def _upgrade_while_healthy(cluster: _MixedCluster) -> None:
    n1, _, n3 = cluster.nodes
    until("the old agent permits stopping a redundant fabric", lambda: cluster.may_stop_fabric_b(n3) == "yes")
    hosts = HostsSnapshot(cluster.nodes)
    cluster.upgrade(n1)
    until("both versions permit that", lambda: cluster.may_stop_fabric_b(n1) == cluster.may_stop_fabric_b(n3) == "yes")
    hosts.assert_unchanged()
    assert not cluster.alerts.read(), f"false alerts: {cluster.alerts.subjects()}"


def _upgrade_during_failure(cluster: _MixedCluster) -> None:
    _, n2, n3 = cluster.nodes
    cluster.fail_port()
    until("the failure is alerted", cluster.alerts.read)
    hosts = HostsSnapshot(cluster.nodes)
    cluster.upgrade(n2)
    until("the old agent reads the new agent's report", lambda: cluster.may_stop_fabric_b(n3) == "no")
    cluster.upgrade(n3)
    cluster.watch(cluster.nodes)
    assert [cluster.may_stop_fabric_b(node) for node in cluster.nodes] == ["no"] * 3
    hosts.assert_unchanged()
    assert len(cluster.alerts.read()) == 1, f"false alerts: {cluster.alerts.subjects()}"

    cluster.san.restore()
    cluster.san.write()
    until("the recovery is alerted", lambda: cluster.alerts.read()[-1]["severity"] == "ok")
    assert len(cluster.alerts.read()) == 2, f"false alerts: {cluster.alerts.subjects()}"


def _downgrade(cluster: _MixedCluster) -> None:
    """Let the port fail while n3 is stopped, so that its database contains a healthy report of n2."""
    n3 = cluster.nodes[2]
    n3.stop(seconds=DRILL_WAIT_SECONDS)
    cluster.fail_port()
    hosts = HostsSnapshot(cluster.nodes)
    log_length = len(n3.log("agent"))
    n3.start_agent(cluster.old)
    cluster.watch([n3])
    until("n3 reads its peers' reports", lambda: cluster.may_stop_fabric_b(n3) == "no")
    assert runs_old_version(n3), "n3 does not run the old version"
    log = n3.log("agent")[log_length:]
    assert "database-" not in log and "unreadable" not in log, f"the old agent did not accept its database: {log}"
    hosts.assert_unchanged()


@drill(
    44,
    f"an upgrade from {PREVIOUS_RELEASE} during a path failure changes no host and sends no false alert, and a downgrade hides no failure",
    need=Requirement.HISTORY,
    how="the old code runs on today's libraries",
)
def upgrade_in_outage(rig: DrillHarness) -> str:
    cluster = _MixedCluster(rig)
    _upgrade_while_healthy(cluster)
    _upgrade_during_failure(cluster)
    _downgrade(cluster)
    hosts = HostsSnapshot(cluster.nodes)
    cluster.nodes[0].ask_host("reconfigure")
    until("the comparison of the hosts detects a reconfigure", hosts.changed)
    with rig.timed_recovery():
        cluster.upgrade(cluster.nodes[2])
    for node in cluster.nodes:
        assert "Traceback" not in node.log("agent"), f"{node.name} logged a traceback"
    return "one alert and one recovery; the downgraded agent never answered yes or showed healthy"
