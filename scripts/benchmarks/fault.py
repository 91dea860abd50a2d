"""Path failure benchmark: the time until the local node detects a failure, and from then until all nodes have received it."""

import random
import time

from scripts.benchmarks.support.harness import WAIT_SECONDS, BenchTraceEntry, TraceReader, scratch_directory
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow
from scripts.cluster.nodes import Cluster, running, wait_for
from scripts.cluster.sample import device, write_luns
from scripts.cluster.scenario import load_sample

NODES = 4
POLL_MS = 500
WARM_UP = 2


def measure(quick: bool) -> list[ResultRow]:
    """Fail a path on each host in turn, at a random moment between two polls."""
    rounds = 10 if quick else 40
    rng = random.Random(1)
    detection, spreading = [], []
    with scratch_directory() as directory:
        cluster = Cluster(directory, NODES, settings={"multipath": {"poll_interval_ms": POLL_MS, "flap_failures": 100}})
        for node in cluster.nodes:
            write_luns(node)
        with running(cluster):
            load_sample(cluster)
            traces = TraceReader(cluster.nodes)
            for number in range(WARM_UP + rounds):
                traces.wait_quiet(1_000)
                victim = cluster.nodes[number % NODES]
                time.sleep(rng.uniform(0, POLL_MS / 1000))
                began = time.monotonic_ns()
                victim.ask_host(f"fail path {device(0, 1)}")
                time.sleep(POLL_MS / 1000 + 0.3)
                arrivals = _arrivals(traces, victim.name)
                victim.ask_host(f"reinstate path {device(0, 1)}")
                if number >= WARM_UP:
                    detected_ns = arrivals.pop(victim.name)
                    detection.append((detected_ns - began) / 1e6)
                    spreading.append((max(arrivals.values()) - detected_ns) / 1e6)
    return [
        ResultRow("fault: command -> own node has seen it (poll 500 ms)", "ms", tuple(detection)),
        ResultRow("fault: own node -> the matrix of the last of 4", "ms", tuple(spreading), CPU_TARGET),
    ]


def _arrivals(traces: TraceReader, name: str) -> dict[str, int]:
    """Return the time in nanoseconds at which the next health update of node `name` arrived on each node."""
    arrivals: dict[str, int] = {}

    def everywhere() -> bool:
        for node, entries in traces.read_new().items():
            arrivals.update(_first_arrival(node, entries, name, arrivals))
        return len(arrivals) == NODES

    wait_for(f"{name}'s fault is everywhere", everywhere, WAIT_SECONDS)
    return arrivals


def _first_arrival(node: str, entries: list[BenchTraceEntry], name: str, arrivals: dict[str, int]) -> dict[str, int]:
    times = [at for kind, stream, at in entries if kind == "health" and stream.startswith(f"{name}:")]
    return {node: times[0]} if times and node not in arrivals else {}
