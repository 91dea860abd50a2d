"""Restarting a real agent that missed edits of its cluster."""

import sys
from pathlib import Path

import pytest

from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.patience import patient

pytestmark = pytest.mark.slow

# On a busy machine, catching up takes longer than the agent normally delays its answers.
PATIENT_AGENT = f"""
import sys
from agent.api import startup_gate
from agent.cli import main
startup_gate.MAX_CATCH_UP_SECONDS = {patient(20)}
sys.argv = sys.argv[1:]
main()
"""


def set_polling_interval(node: Node, seconds: int) -> None:
    digest = node.ask("GET", "/v1/config").digest
    assert node.ask("PATCH", "/v1/config/defaults", {"set": {"polling-interval": seconds}}, if_match=digest).status == 200


def test_a_write_right_after_startup_is_based_on_the_missed_edits(tmp_path: Path) -> None:
    with running(Cluster(tmp_path, 2), hosts=False) as cluster:
        first, second = cluster.nodes
        second.stop()
        set_polling_interval(first, 7)
        second.start_agent(wait=False, prefix=(sys.executable, "-c", PATIENT_AGENT))
        wait_for("it answers", lambda: second.ask("GET", "/healthz").status == 200, 60, every=0.001)
        set_polling_interval(second, 9)
        wait_for("both have all", lambda: first.get("/v1/dump")["clock"] == second.get("/v1/dump")["clock"])
        assert first.get("/v1/dump")["conflicts"] == []
