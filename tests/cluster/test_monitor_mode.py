"""Three agents in monitor mode with an empty configuration, on hosts whose map was made by hand."""

import contextlib
from collections.abc import Callable
from pathlib import Path

import pytest

from scripts.cluster.nodes import Cluster, Node, together, wait_for
from scripts.cluster.sample import LUN_B, device, path_id, write_luns

pytestmark = pytest.mark.slow

GUEST = '[[lun.guest]]\nid = 104\nname = "db1"\n'


def make_map_by_hand(node: Node) -> None:
    """Start the host with a map `data` of LUN B, which is the last LUN in its file. On n2, a guest uses the map."""
    write_luns(node)
    node.luns.write_text(node.luns.read_text() + (GUEST if node.name == "n2" else ""))
    (node.etc / "wwids").write_text(f"/{LUN_B}/\n")
    (node.etc / "multipath.conf").write_text(f"multipaths {{\n\tmultipath {{\n\t\twwid {LUN_B}\n\t\talias data\n\t}}\n}}\n")
    node.start_host()


def test_a_lost_path_is_reported_with_its_map_and_guest(tmp_path: Path, tree: Callable[[Path], dict[Path, bytes]]) -> None:
    program, alerts = tmp_path / "alert", tmp_path / "alerts.json"
    program.write_text(f"#!/bin/sh\ncat >> {alerts}\n")
    program.chmod(0o755)
    cluster = Cluster(tmp_path, 3, settings={"alerts": {"program": str(program), "gather_seconds": 1}})
    n1, n2, n3 = cluster.nodes
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(cluster.stop)
        for node in cluster.nodes:
            make_map_by_hand(node)
        before = [tree(node.etc) for node in cluster.nodes]
        n1.run("init", "--monitor")
        n1.start_agent()
        for node in (n2, n3):
            node.run("join", n1.ask("POST", "/v1/members/tokens", {"role": "editor"}).json["token"], "--monitor")
            node.start_agent(wait=False)
        together(n1, n2, n3)

        def expected_paths() -> list[int]:
            return [cell["paths"]["expected"] for cell in n1.get("/v1/status")["luns"][0]["nodes"].values()]

        n1.run("defaults", "set", "learn-window=0")  # instead of waiting for ten minutes
        wait_for("the paths are learned", lambda: expected_paths() == [2, 2, 2], 60)
        assert n1.ask("PUT", "/v1/config", {"sections": []}, if_match=n1.ask("GET", "/v1/config").digest).status == 200
        wait_for("the configuration is empty on n2", lambda: n2.ask("GET", "/v1/config").digest == n1.ask("GET", "/v1/config").digest)
        assert n1.run("check").returncode == 0

        n2.ask_host(f"del path {device(1, 1)}")
        wait_for("n3 knows of the loss", lambda: n3.get("/v1/status")["cluster_state"] == "degraded", 60)
        status, check = " ".join(n3.run("status").stdout.split()), n3.run("check", check=False)
        assert "data on n2" in status and f"Lost: {path_id(n2, 1)}" in status and "VM 104 (db1)" in status
        assert status.count(" monitor ") == 3
        assert check.returncode in (1, 2) and all(text in check.stdout for text in ("data", "n2", "VM 104 (db1)")), check
        alert = wait_for("an alert is sent", lambda: "path-lost" in (text := alerts.read_text()) and text, 60)
        assert all(text in alert for text in ("data", path_id(n2, 1), "VM 104 (db1)")), alert
        assert [tree(node.etc) for node in cluster.nodes] == before
