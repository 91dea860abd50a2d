"""Restarting an agent: its LUNs are never shown as absent before its first poll."""

import signal
from typing import Any

import pytest

from scripts.cluster.nodes import Node, wait_for

pytestmark = pytest.mark.slow


def states(viewer: Node, wwid: str) -> tuple[str, str]:
    """Return the LUN's overall state and its state on n2."""
    [row] = [row for row in viewer.get("/v1/status")["luns"] if row["wwid"] == wwid]
    return row["state"], row["nodes"].get("n2", {}).get("state", "absent")


def test_a_lun_is_unknown_or_keeps_its_last_state_until_the_first_poll(task_cluster: Any) -> None:
    site = task_cluster("admin", luns=1)
    (_, wwid), (n1, n2) = site.take_lun(), site.nodes
    n1.run("storage", "rm", "san")  # without a storage, no node is expected to have the LUN
    wait_for("the storage is removed", lambda: n2.get("/v1/storages")["storages"] == [])
    wait_for("the LUN is healthy", lambda: states(n1, wwid) == states(n2, wwid) == ("healthy", "healthy"))
    n2.stop()
    n2.host.send_signal(signal.SIGSTOP)  # delays the first poll
    try:
        n2.start_agent()
        assert states(n2, wwid) == ("unknown", "unknown")
        assert states(n1, wwid) in {("healthy", "healthy"), ("unknown", "unknown")}
    finally:
        n2.host.send_signal(signal.SIGCONT)
    wait_for("the LUN is healthy again", lambda: states(n1, wwid) == states(n2, wwid) == ("healthy", "healthy"), 60)
    for node in site.nodes:
        assert [event for event in node.get("/v1/events?limit=300")["events"] if event.get("after") == "absent"] == []
