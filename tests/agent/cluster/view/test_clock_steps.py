"""What `doctor` reports while the wall clock of a node is set wrong and corrected, on idle agents in virtual time."""

import contextvars
import itertools
import json
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest

from agent.host.health.periodic_checks import HOST_CHECK_SECONDS
from scripts.simulation.memory_transport import MemoryTransport
from tests.agent.cluster.san.setups import virtual_time
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.nodes import VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow

NODE = contextvars.ContextVar("node", default="")
"""The node whose code is running. Tasks and callbacks inherit it."""
DIRECTIONS = [(600, "ahead of", "behind"), (-600, "behind", "ahead of")]


class Clocks:
    """Two nodes. The wall clock of n2 is wrong by `error` seconds."""

    def __init__(self, cluster: VirtualNodes) -> None:
        self.cluster, self.error = cluster, 0.0
        self._values = itertools.count(30)

    def wall(self, now: float) -> float:
        return 1_800_000_000 + now + (self.error if NODE.get() == "n2" else 0)

    def set(self, error: float) -> None:
        self.error = error
        self.cluster.wait(POLL_SECONDS + 2)

    def restart(self, error: float) -> None:
        self.cluster.stop("n2", "agent")
        self.error = error
        self.cluster.start("n2", "agent")
        self.cluster.wait(POLL_SECONDS)

    def exchange_updates(self) -> None:
        """Change the configuration twice. Each node reports that it has applied it."""
        for _ in range(2):
            self.cluster.run("defaults", "set", f"no-path-retry={next(self._values)}")
            self.cluster.wait(POLL_SECONDS)

    def findings(self, node: str, words: str = "") -> list[str]:
        report = json.loads(self.cluster.run("doctor", "--json", on=node, check=False).stdout)
        return [item["message"] for item in report["findings"] if item["code"] == "clock-skew" and words in item["message"]]


@pytest.fixture
def clocks(monkeypatch: pytest.MonkeyPatch) -> Iterator[Clocks]:
    start, connect = VirtualNodes.start, MemoryTransport.__init__

    def start_as_node(cluster: VirtualNodes, node: str, process: str) -> None:
        token = NODE.set(node)
        start(cluster, node, process)
        NODE.reset(token)

    def connect_as_node(transport: MemoryTransport, *arguments: Any) -> None:
        context = contextvars.copy_context()
        connect(transport, *arguments[:-1], partial(context.run, arguments[-1]))

    monkeypatch.setattr(VirtualNodes, "start", start_as_node)
    monkeypatch.setattr(MemoryTransport, "__init__", connect_as_node)
    with virtual_nodes(2) as cluster:
        for node in cluster.nodes:
            node.luns.write_text("")
        clocks = Clocks(cluster)
        monkeypatch.setitem(virtual_time._CLOCKS, time.time, virtual_time._clock(time.time, clocks.wall))
        with cluster.running():
            cluster.wait(POLL_SECONDS)
            clocks.exchange_updates()
            yield clocks


@pytest.mark.parametrize(("error", "direction", "opposite"), DIRECTIONS)
def test_both_nodes_notice_a_step_and_its_correction_within_a_poll(clocks: Clocks, error: int, direction: str, opposite: str) -> None:
    assert clocks.findings("n1") == clocks.findings("n2") == []
    clocks.set(error)
    assert clocks.findings("n1", "wall clock") == [f"the wall clock of n2 is 10 min {direction} this node's clock"]
    assert clocks.findings("n2", "wall clock") == [f"the wall clock of n1 is 10 min {opposite} this node's clock"]
    clocks.cluster.wait(HOST_CHECK_SECONDS)
    clocks.set(0)
    assert clocks.findings("n1", "wall clock") == clocks.findings("n2", "wall clock") == []
    clocks.cluster.wait(HOST_CHECK_SECONDS)
    assert clocks.findings("n1") == clocks.findings("n2") == []


@pytest.mark.parametrize(("error", "direction", "opposite"), DIRECTIONS)
def test_a_restart_with_another_clock_is_noticed(clocks: Clocks, error: int, direction: str, opposite: str) -> None:
    clocks.restart(error)
    clocks.exchange_updates()
    assert clocks.findings("n1", "wall clock") == [f"the wall clock of n2 is 10 min {direction} this node's clock"]
    clocks.restart(0)
    assert clocks.findings("n1", "wall clock") == clocks.findings("n2") == []
