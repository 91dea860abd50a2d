"""A cluster in monitor mode without any configuration names the guests on a hand-made map that loses paths.

Three complete agents run in virtual time.
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.cluster.sample import HAND_MADE, write_hand_made_lun
from tests.agent.cluster.san.setups.nodes import VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow

GUESTS = '{id = 104, name = "db1"}, {id = 220, type = "ct", disk = "thin"}, {id = 300, name = "stopped", running = false}'
NAMED = "Guests: VM 104 (db1) on n2, CT 220 on n2"


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[VirtualNodes]:
    """Yield a cluster that appends its alerts to the file `alerts`."""
    program = tmp_path / "notify"
    program.write_text(f"#!/bin/sh\ncat >> {tmp_path / 'alerts'}\n")
    program.chmod(0o700)
    with virtual_nodes(3, {"multipath": {"mode": "monitor"}, "alerts": {"program": program, "gather_seconds": 1}}) as cluster:
        for node, guests in zip(cluster.nodes, ('{id = 101, name = "web1"}', GUESTS, ""), strict=True):
            write_hand_made_lun(node, 4, guests)
        with cluster.running():
            yield cluster


def test_status_check_and_the_alert_name_the_guests(cluster: VirtualNodes, tmp_path: Path) -> None:
    n1, n2, _ = cluster.nodes
    received = tmp_path / "alerts"
    listed = "running guests on n1: VM 101 (web1)\nrunning guests on n2: VM 104 (db1) and CT 220\nrunning guests on n3: none\n"
    cluster.wait_for("all guests are listed", lambda: listed in n1.run("lun", "show", HAND_MADE, check=False).stdout)
    assert n1.get("/v1/status")["affects"] == []

    n2.ask_host("fail path sdd")
    cluster.wait_for("the failure is reported", lambda: n1.get("/v1/status")["affects"])
    for command in ("status", "check"):
        assert NAMED in n1.run(command, check=False).stdout, command
    assert "affects VM 104 (db1) and CT 220 on n2" in n1.run("lun", "show", HAND_MADE).stdout
    for command in ("status", "check"):
        output = n1.run(command, "--node", "n1", check=False).stdout
        assert "affects" not in output and not any(guest in output for guest in ("VM 101", "VM 104", "CT 220")), command

    cluster.wait_for("an alert is sent", lambda: NAMED in received.read_text() and received.read_text().endswith("\n"))
    alert = json.loads(next(line for line in received.read_text().splitlines() if NAMED in line))
    [lun] = alert["luns"]
    assert lun["node"] == "n2" and f"\n  {NAMED}\n" in alert["text"]
    assert lun["guests"]["running"] == [{"type": "vm", "id": 104, "name": "db1"}, {"type": "ct", "id": 220, "name": None}]
