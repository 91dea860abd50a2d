"""Idle benchmark: the CPU time, memory and traffic of an agent without a host, in an idle cluster of eight nodes."""

import time
from functools import partial
from statistics import median

from scripts.benchmarks.support.baseline import Baseline
from scripts.benchmarks.support.harness import CpuMeter, TraceReader, hostless_cluster, rss_mb, scratch_directory
from scripts.benchmarks.support.plain_install import install_with_pip
from scripts.benchmarks.support.table import MIN_ROUNDS, ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster
from scripts.revisions import CHECKOUT

NODES = 8
SETTLE_MS = 3_000
MEMORY_TARGET = Target(Statistic.BASELINE, 1.03)
MEMORY_GOAL = Target(Statistic.BASELINE, 0.85)


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Measure a cluster of each version in turn, in an environment without extras. A round's value is the median of the agents."""
    with scratch_directory() as work:
        # A wheel renames the packages, so its program would ignore the baseline in PYTHONPATH and run the current code.
        program = install_with_pip(work, "--editable", CHECKOUT)
        with baseline.both(partial(hostless_cluster, NODES, relayed=True, program=program)) as clusters:
            for cluster in clusters:
                TraceReader(cluster.nodes).wait_quiet(SETTLE_MS)
            current, earlier = baseline.alternate(clusters, partial(_round, seconds=10 if quick else 30), MIN_ROUNDS)
    (cpu, memory, sent), (earlier_cpu, earlier_memory, earlier_sent) = zip(*current, strict=True), zip(*earlier, strict=True)
    return [
        ResultRow("idle: CPU of an agent among 8", "s/min", cpu).against(earlier_cpu),
        ResultRow("idle: resident memory of an agent", "MB", memory, MEMORY_TARGET, goal=MEMORY_GOAL).against(earlier_memory),
        ResultRow("idle: bytes sent by an agent", "kB/s", sent).against(earlier_sent),
    ]


def _round(cluster: Cluster, seconds: float) -> tuple[float, float, float]:
    """Return a value for each row. Relays in front of the mesh sockets count the traffic as TCP payload, including CURVE overhead."""
    assert cluster.relays is not None
    meter, carried, began = CpuMeter(cluster.nodes), cluster.relays.carried, time.monotonic()
    time.sleep(seconds)
    cpu = median(meter.per_minute().values())
    sent = (cluster.relays.carried - carried) / (time.monotonic() - began) / NODES / 1000
    return cpu, median(rss_mb(node.agent.pid) for node in cluster.nodes if node.agent is not None), sent
