"""Two running agents with one identity. `tests/cluster/test_backup.py` has the same with real processes."""

import json
from pathlib import Path

import pytest

from gossip.peers.connections import Mesh
from gossip.peers.peer import PeerSessions
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("in_maintenance", ["", "n2", "n3"])
def test_all_nodes_fail_and_alert_if_one_hears_both_agents(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, in_maintenance: str) -> None:
    program = tmp_path / "alert"
    program.write_text('#!/bin/sh\ncat >> "$0.got"\n')
    program.chmod(0o755)
    with virtual_nodes(3, {"alerts": {"program": program, "gather_seconds": 1}}) as cluster:
        for node in cluster.nodes:
            node.luns.touch()
        with cluster.running():
            if in_maintenance:
                cluster.run("node", "maintenance", in_maintenance, "on")
            cluster.wait(2 * POLL_SECONDS)
            cluster.run("check")
            duplicated = cluster._nodes["n3"].runner.engine.mesh.by_name["n2"].sessions
            monkeypatch.setattr(PeerSessions, "runs_twice", lambda sessions, _: sessions is duplicated)
            cluster.wait(60)
            for name in ("n1", "n2", "n3"):
                result = cluster.run("check", check=False, on=name)
                assert result.returncode == 2 and "(clone)" in result.stdout, result
            owner = "n3" if in_maintenance == "n2" else "n2"
            assert cluster.run("check", "--node", owner, check=False).returncode == 2
            cluster.run("check", "--node", "n1")
            [alert] = map(json.loads, program.with_suffix(".got").read_text().splitlines())
            assert [(problem["code"], problem["nodes"]) for problem in alert["problems"]] == [("clone", [owner])]

            monkeypatch.undo()
            cluster.wait(2 * POLL_SECONDS)
            cluster.run("check")


def test_an_agent_that_a_peer_ignores_fails_its_own_check(monkeypatch: pytest.MonkeyPatch) -> None:
    with virtual_nodes(2) as cluster:
        for node in cluster.nodes:
            node.luns.touch()
        with cluster.running():
            ignored = cluster._nodes["n2"].runner.engine.mesh
            monkeypatch.setattr(Mesh, "clone_reporters", property(lambda mesh: ["n1"] if mesh is ignored else []))
            cluster.wait(2 * POLL_SECONDS)
            result = cluster.run("check", check=False, on="n2")
            assert result.returncode == 2 and "(clone)" in result.stdout, result
