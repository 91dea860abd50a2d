"""Scale benchmark: edit propagation time and idle traffic in large clusters, using real engines in virtual time."""

from scripts.benchmarks.support.harness import log_progress
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.simulation.measures import connected_world, idle_traffic, measure_propagation
from scripts.simulation.run import garbage_collector_paused

P99_MS = {100: 50.0, 1_000: 150.0}
LOSSY_MS = 1_000.0
KILOBYTES = {100: 10.0, 1_000: 60.0}


@garbage_collector_paused()
def measure(quick: bool) -> list[ResultRow]:
    """Simulate 100 nodes, and also 1,000 unless `quick` is set. Link latency is 1 to 5 ms and disk latency is 1 to 3 ms."""
    rows = []
    for nodes in (100,) if quick else (100, 1_000):
        log_progress(f"spread: {nodes} nodes")
        edits = 100 if nodes == 100 else 30
        world = connected_world(nodes)
        log_progress(f"spread: {edits} edits")
        clean = measure_propagation(nodes, edits=edits, world=world)
        log_progress(f"spread: {edits} edits with packet loss")
        lossy = measure_propagation(nodes, edits=edits, loss=0.2, world=world)
        log_progress("spread: idle traffic")
        traffic = idle_traffic(nodes, seconds=20 if nodes == 100 else 10, world=world)
        links = "1 to 5 ms links, simulated"
        rows += [
            ResultRow(
                f"spread: edit -> the last of {nodes:,}, p99",
                "ms",
                (float(clean.p99_ms),),
                Target(Statistic.WORST, P99_MS[nodes]),
                note=links,
            ),
            ResultRow(
                f"spread: the same with 20 % loss, worst of {edits}",
                "ms",
                (float(lossy.max_ms),),
                Target(Statistic.WORST, LOSSY_MS),
                note=links,
            ),
            ResultRow(
                f"spread: sent by each of {nodes:,} while nothing changes",
                "kB/s",
                (traffic.bytes_per_second / 1_000,),
                Target(Statistic.WORST, KILOBYTES[nodes]),
                note="messages, simulated",
            ),
        ]
    return rows
