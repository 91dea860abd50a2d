"""An upgrade and a downgrade during a path failure, from and to a version that knows only one health cell per map."""

import json
import os
import shlex
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

from scripts.cluster.nodes import Node, together
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.machine import Requirement
from scripts.drills.waits import assert_refused, until
from scripts.revisions import extract_revision
from store.replica.feature_level import MAX_LEVEL

OLD_REVISION = "79bceb6"
FAILED_PORT = "n2-hba0"
"""Without this port, n2 depends on fabric B."""
WATCH_SECONDS = 8.0
"""How long a guarantee is checked after a step. It covers more than ten polls."""


class _MixedCluster:
    """Three nodes on a simulated SAN, which start with the old version and append their alerts to one file."""

    def __init__(self, rig: DrillHarness) -> None:
        extract_revision(OLD_REVISION, rig.directory / "old")
        self.old = {"PYTHONPATH": str(rig.directory / "old")}
        self.nodes = rig.replicas = rig.prepare(3)
        self.san = SimulatedSan(rig.directory, 3, luns=3)
        self.san.write()
        self._alert_file = rig.directory / "alerts"
        program = _write_alert_program(self._alert_file)
        for node in self.nodes:
            # On a busy machine, a restart can take longer than the default grace period. A recovery is also delayed by it.
            node.settings = {"alerts": {"program": str(program), "gather_seconds": 1, "grace_seconds": 50}}
            node.prepare()
            node.start_host()  # The old version's simulated host cannot read today's LUN files.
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

    def alerts(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self._alert_file.read_text().splitlines()]

    def hosts(self) -> dict[str, object]:
        """Return the hosts' files with their modification times, and the maps with their counters, which `reconfigure` resets."""
        state: dict[str, object] = {}
        for node in self.nodes:
            maps = json.loads(node.ask_host("show maps json"))["maps"]
            state[f"the maps of {node.name}"] = [(entry["name"], entry["map_loads"], entry["path_faults"]) for entry in maps]
            for file in filter(Path.is_file, node.etc.rglob("*")):
                state[str(file)] = (file.read_bytes(), file.stat().st_mtime_ns)
        return state

    def assert_hosts_unchanged(self, before: dict[str, object]) -> None:
        now = self.hosts()
        changed = [name for name in before | now if before.get(name) != now.get(name)]
        assert not changed, f"a host was changed: {changed}"

    def may_stop_fabric_b(self, node: Node) -> str:
        ports = ",".join(port.address for port in self.san.array_ports if port.fabric == "B")
        reply = node.ask("GET", f"/v1/san/ok-to-stop?parts={ports}&settle=0")
        # A downgraded agent knows no ports before its first poll.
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


def _write_alert_program(output: Path) -> Path:
    output.touch()
    program = output.with_suffix(".sh")
    program.write_text(f"#!/bin/sh\nprintf '%s\\n' \"$(tr -d '\\n')\" >> {shlex.quote(str(output))}\n")
    program.chmod(0o755)
    return program


def _upgrade_while_healthy(cluster: _MixedCluster) -> None:
    n1, _, n3 = cluster.nodes
    until("the old agent permits stopping a redundant fabric", lambda: cluster.may_stop_fabric_b(n3) == "yes")
    hosts = cluster.hosts()
    cluster.upgrade(n1)
    assert_refused(n1, "cluster", "level", "--raise", str(MAX_LEVEL), naming="n3")
    assert_refused(n1, "san", "label", cluster.san.array_ports[0].address, "--array", "first", naming="level")
    cluster.assert_hosts_unchanged(hosts)
    assert not cluster.alerts(), f"false alerts: {[alert['subject'] for alert in cluster.alerts()]}"


def _upgrade_during_failure(cluster: _MixedCluster) -> None:
    n1, n2, n3 = cluster.nodes
    cluster.fail_port()
    until("the failure is alerted", cluster.alerts)
    hosts = cluster.hosts()
    cluster.upgrade(n2)
    assert_refused(n1, "cluster", "level", "--raise", str(MAX_LEVEL), naming="n3")
    until("the old agent reads the new agent's report", lambda: cluster.may_stop_fabric_b(n3) == "no")
    cluster.upgrade(n3)
    until("all support the highest level", lambda: n1.get("/v1/cluster/level")["highest"] == MAX_LEVEL)
    n1.run("cluster", "level", "--raise", str(MAX_LEVEL))
    cluster.watch(cluster.nodes)
    assert [node.get("/v1/cluster/level")["level"] for node in cluster.nodes] == [MAX_LEVEL] * 3
    assert [cluster.may_stop_fabric_b(node) for node in cluster.nodes] == ["no"] * 3
    cluster.assert_hosts_unchanged(hosts)
    assert len(cluster.alerts()) == 1, f"false alerts: {[alert['subject'] for alert in cluster.alerts()]}"

    cluster.san.restore()
    cluster.san.write()
    until("the recovery is alerted", lambda: cluster.alerts()[-1]["severity"] == "ok")
    assert len(cluster.alerts()) == 2, f"false alerts: {[alert['subject'] for alert in cluster.alerts()]}"


def _downgrade(cluster: _MixedCluster) -> None:
    """Let the port fail while n3 is stopped, so that its database contains a healthy report of n2."""
    n1, _, n3 = cluster.nodes
    n1.run("san", "label", cluster.san.array_ports[0].address, "--array", "first")
    n3.stop(seconds=DRILL_WAIT_SECONDS)
    cluster.fail_port()
    hosts, log_length = cluster.hosts(), len(n3.log("agent"))
    n3.start_agent(cluster.old)
    cluster.watch([n3])
    until("the peers send a format that n3 can read", lambda: cluster.may_stop_fabric_b(n3) == "no")
    assert n3.get("/v1/cluster/level")["highest"] < MAX_LEVEL, "n3 does not run the old version"
    log = n3.log("agent")[log_length:]
    assert "database-" not in log and "unreadable" not in log, f"the old agent did not accept its database: {log}"
    cluster.assert_hosts_unchanged(hosts)


def _downgrade_without_storage(cluster: _MixedCluster) -> None:
    """Downgrade again while no node is expected to have the LUNs. A peer that seems to have no maps is then not a problem in itself."""
    n1, _, n3 = cluster.nodes
    n1.run("storage", "rm", "san")
    cluster.upgrade(n3)
    cluster.watch(cluster.nodes)  # The nodes return to the new format meanwhile.
    n3.stop(seconds=DRILL_WAIT_SECONDS)
    n3.start_agent(cluster.old)
    cluster.watch([n3])


@drill(
    44,
    f"an upgrade from {OLD_REVISION} during a path failure changes no host and sends no false alert, and a downgrade hides no failure",
    need=Requirement.HISTORY,
    how="the old code runs on today's libraries",
)
def upgrade_in_outage(rig: DrillHarness) -> str:
    cluster = _MixedCluster(rig)
    _upgrade_while_healthy(cluster)
    _upgrade_during_failure(cluster)
    _downgrade(cluster)
    _downgrade_without_storage(cluster)
    hosts = cluster.hosts()
    cluster.nodes[0].ask_host("reconfigure")
    until("the comparison of the hosts detects a reconfigure", lambda: cluster.hosts() != hosts)
    with rig.timed_recovery():
        cluster.upgrade(cluster.nodes[2])
    for node in cluster.nodes:
        assert "Traceback" not in node.log("agent"), f"{node.name} logged a traceback"
    return f"one alert and one recovery up to level {MAX_LEVEL}; the downgraded agent never answered yes or showed healthy"
