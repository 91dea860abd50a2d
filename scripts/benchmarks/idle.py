"""Idle benchmark: the CPU time, memory and traffic of an agent in an idle cluster of eight nodes."""

import time

from scripts.benchmarks.support.harness import CpuMeter, Traces, hostless, rss_mb, say
from scripts.benchmarks.support.table import Judged, Row, Target

NODES = 8
SETTLE_MS = 6_000


def measure(quick: bool) -> list[Row]:
    """Measure each agent. Relays in front of the mesh sockets count the traffic as TCP payload, including CURVE overhead."""
    seconds = 20.0 if quick else 60.0
    with hostless(NODES, relayed=True) as cluster:
        assert cluster.relays is not None
        Traces(cluster.nodes).wait_quiet(SETTLE_MS)
        say(f"idle: {seconds:.0f} s of silence")
        meter, carried, began = CpuMeter(cluster.nodes), cluster.relays.carried, time.monotonic()
        time.sleep(seconds)
        cpu = meter.per_minute()
        sent = (cluster.relays.carried - carried) / (time.monotonic() - began) / NODES / 1000
        memory = [rss_mb(node.agent.pid) for node in cluster.nodes if node.agent is not None]
    return [
        Row("idle: CPU of an agent among 8", "s/min", tuple(cpu.values()), Target(Judged.MEDIAN, 0.2)),
        Row("idle: resident memory of an agent", "MB", tuple(memory), Target(Judged.WORST, 68)),
        Row("idle: bytes sent by an agent", "kB/s", (sent,), Target(Judged.MEDIAN, 3), note="mean of the agents, on the wire"),
    ]
