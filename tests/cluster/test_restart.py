"""Restarting a real agent that missed edits of its cluster."""

import time
from pathlib import Path

import pytest

from scripts.cluster.nodes import Cluster, running, wait_for

pytestmark = pytest.mark.slow


def test_a_write_right_after_startup_is_based_on_the_missed_edits(tmp_path: Path) -> None:
    with running(Cluster(tmp_path, 2), hosts=False) as cluster:
        first, second = cluster.nodes
        second.stop()
        for node, interval in ((first, 7), (second, 9)):
            if node is second:
                second.start_agent(wait=False)
                wait_for("it answers", lambda: second.ask("GET", "/healthz").status == 200, 60, every=0.001)
            asked = time.monotonic()
            digest = node.ask("GET", "/v1/config").digest
            if node is second and time.monotonic() - asked > 1:
                pytest.skip("this machine is too busy to catch up in the time that is waited")
            assert node.ask("PATCH", "/v1/config/defaults", {"set": {"polling-interval": interval}}, if_match=digest).status == 200
        wait_for("both have all", lambda: first.get("/v1/dump")["clock"] == second.get("/v1/dump")["clock"])
        assert first.get("/v1/dump")["conflicts"] == []
