"""Idle benchmark: the CPU time, memory and traffic of an agent in an idle cluster of eight nodes."""

import time

from scripts.benchmarks.support.baseline import Baseline, with_baseline
from scripts.benchmarks.support.harness import CpuMeter, TraceReader, hostless_cluster, log_progress, rss_mb
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow, Statistic, Target

NODES = 8
SETTLE_MS = 6_000


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Measure a cluster of the current agents, and then one of the baseline's."""
    seconds = 20.0 if quick else 60.0
    rows = _rows(seconds)
    with baseline.activated():
        return with_baseline(rows, {row.name: row.median for row in _rows(seconds)})


def _rows(seconds: float) -> list[ResultRow]:
    """Measure each agent. Relays in front of the mesh sockets count the traffic as TCP payload, including CURVE overhead."""
    with hostless_cluster(NODES, relayed=True) as cluster:
        assert cluster.relays is not None
        TraceReader(cluster.nodes).wait_quiet(SETTLE_MS)
        log_progress(f"idle: {seconds:.0f} s of silence")
        meter, carried, began = CpuMeter(cluster.nodes), cluster.relays.carried, time.monotonic()
        time.sleep(seconds)
        cpu = meter.per_minute()
        sent = (cluster.relays.carried - carried) / (time.monotonic() - began) / NODES / 1000
        memory = [rss_mb(node.agent.pid) for node in cluster.nodes if node.agent is not None]
    return [
        ResultRow("idle: CPU of an agent among 8", "s/min", tuple(cpu.values()), CPU_TARGET),
        ResultRow("idle: resident memory of an agent", "MB", tuple(memory), Target(Statistic.BASELINE, 1.1)),
        ResultRow("idle: bytes sent by an agent", "kB/s", (sent,), Target(Statistic.MEDIAN, 3), note="mean of the agents, on the wire"),
    ]
