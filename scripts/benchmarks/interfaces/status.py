"""Status benchmark: GET /v1/status after one cell has changed in a large cluster, and how long that blocks the event loop."""

import contextlib
import time
from collections.abc import Iterator
from functools import partial

from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline
from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TraceReader, require_ok
from scripts.benchmarks.support.large_cluster import ChangeCell, agent_with_peers
from scripts.benchmarks.support.loop_probe import LoopProbe, loop_probe
from scripts.benchmarks.support.table import ResultRow
from scripts.cluster.nodes import Node, wait_for

WARM_UP = 2
PAUSE_SECONDS = 0.3
PROBE_SECONDS = 0.001


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run the benchmark with 16 nodes and 1,000 LUNs."""
    return _rows(1_000, 16, 10 if quick else 40, baseline)


def attempt(baseline: Baseline) -> list[ResultRow]:
    """Run a single round in each order with 3 nodes and 10 LUNs, as a smoke test."""
    return _rows(10, 3, 1, baseline)


class _StatusTimer:
    """The client of one version's agent."""

    def __init__(self, node: Node, change: ChangeCell, wire: TimedClient, probe: LoopProbe, luns: int, peers: int) -> None:
        self._node, self._change, self._wire, self._probe = node, change, wire, probe
        self._luns, self._peers = luns, peers
        self._traces = TraceReader([node])
        self._changes = 0

    def status_ms(self) -> float:
        """Change one cell of a peer, and return the response time of the next status."""
        time.sleep(PAUSE_SECONDS)
        self._traces.read_new()
        self._changes += 1
        self._change(self._changes % self._peers, self._changes * 11 % self._luns)
        wait_for("the changed cell has arrived", lambda: self._traces.read_new()[self._node.name], WAIT_SECONDS, every=0.01)
        return require_ok(self._wire.request("GET", "/v1/status")).milliseconds

    def blocked_ms(self) -> float:
        """Do the same, and return the slowest response to the probe."""
        self._probe.begin()
        self.status_ms()
        return self._probe.end()


@contextlib.contextmanager
def _status_timer(luns: int, nodes: int) -> Iterator[_StatusTimer]:
    with (
        agent_with_peers(luns, nodes) as (node, change),
        contextlib.closing(TimedClient(node.socket)) as wire,
        loop_probe(node.socket, PROBE_SECONDS) as probe,
    ):
        yield _StatusTimer(node, change, wire, probe, luns, nodes - 1)


def _rows(luns: int, nodes: int, rounds: int, baseline: Baseline) -> list[ResultRow]:
    """Measure `rounds` rounds in each order of starting the agents, because the agent that starts first tends to be slower."""
    status = earlier_status = blocked = earlier_blocked = ()
    for baseline_first in (False, True):
        with baseline.both(partial(_status_timer, luns, nodes), baseline_first=baseline_first) as timers:
            baseline.alternate(timers, _StatusTimer.status_ms, WARM_UP)
            current, earlier = baseline.alternate(timers, _StatusTimer.status_ms, rounds)
            status += current
            earlier_status += earlier
            current, earlier = baseline.alternate(timers, _StatusTimer.blocked_ms, rounds)
            blocked += current
            earlier_blocked += earlier
    title = f"status {luns:,} x {nodes}"
    return [
        ResultRow(f"{title}: after one cell changed", "ms", status, NO_REGRESSION).against(earlier_status),
        ResultRow(f"{title}: the blocked loop", "ms", blocked, NO_REGRESSION).against(earlier_blocked),
    ]
