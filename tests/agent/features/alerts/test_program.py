"""An alert program that other users can replace."""

import json
from pathlib import Path

import pytest

from agent.features.alerts.program import WATCH_SECONDS
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow


def recorder(file: Path) -> Path:
    """Write a program that appends its input to a file with the suffix `.got`."""
    file.write_text('#!/bin/sh\ncat >> "$0.got"\n')
    file.chmod(0o755)
    return file


def test_it_is_not_run_and_the_cluster_says_so(tmp_path: Path) -> None:
    unsafe, safe = recorder(tmp_path / "unsafe"), recorder(tmp_path / "safe")
    unsafe.chmod(0o777)
    with virtual_nodes(2, {"alerts": {"program": safe, "gather_seconds": 1}}) as cluster:
        object.__setattr__(cluster._settings["n1"].alerts, "program", unsafe)
        for node in cluster.nodes:
            node.luns.touch()
        with cluster.running():
            cluster.wait(3)
            for command, node in (("check", "n1"), ("check", "n2"), ("doctor", "n1")):
                result = cluster.run(command, check=False, on=node)
                assert result.returncode == 1 and f"chmod go-w {unsafe}" in " ".join(result.stdout.split()), result
            cluster.wait(60)
            [alert] = map(json.loads, safe.with_suffix(".got").read_text().splitlines())
            assert [(problem["code"], problem["nodes"]) for problem in alert["problems"]] == [("alert-program-unsafe", ["n1"])]
            assert cluster.run("alerts", "test", check=False).returncode == 1
            assert not unsafe.with_suffix(".got").exists()

            unsafe.chmod(0o755)
            cluster.run("alerts", "test")
            cluster.wait(3)
            cluster.run("check")
            cluster.wait(60)
            unsafe.chmod(0o777)
            cluster.wait(WATCH_SECONDS + 3)
            assert "alert-program-unsafe" in cluster.run("check", check=False).stdout
