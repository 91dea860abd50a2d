"""Health gossip benchmark: delivery rate, latency and CPU cost when ten agents each publish changes of three LUNs per second.

Each agent polls its own simulated host once per second. The paths of every LUN fail in turn, so every poll finds every map changed.
"""

import contextlib
import itertools
import time
from bisect import bisect_left
from collections.abc import Iterator
from functools import partial
from statistics import median
from typing import NamedTuple

from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline, with_baseline
from scripts.benchmarks.support.harness import WAIT_SECONDS, BenchTraceEntry, CpuMeter, TraceReader, scratch_directory
from scripts.benchmarks.support.table import MIN_ROUNDS, ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster, Node, running, wait_for

NODES = 10
CHANGING_WWIDS = tuple(f"3600140500000000c00000000000000{number:02x}" for number in range(3))
PATHS = 5
POLL_MS = 1_000
SETTLE_MS = 3_000
TICK_SECONDS = 0.9
"""Shorter than the poll interval, so that no two consecutive polls see the same state."""

Position = tuple[int, int]
"""The epoch and sequence number of a health stream."""


class _Round(NamedTuple):
    """The median CPU time of the agents per minute, each change's latency in milliseconds, and the percentage that was delivered."""

    cpu: float
    latencies: list[float]
    delivered: float


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Change the hosts of each version's cluster in turn."""
    with baseline.both(_healthy_cluster) as clusters:
        current, earlier = baseline.alternate(clusters, partial(_round, ticks=20 if quick else 60), MIN_ROUNDS)
    return with_baseline(_rows(current), _rows(earlier))


def _rows(rounds: tuple[_Round, ...]) -> list[ResultRow]:
    cpu, latencies, delivered = zip(*rounds, strict=True)
    return [
        ResultRow("health: CPU of an agent", "s/min", cpu, NO_REGRESSION),
        ResultRow("health: a change -> the last of 9 others", "ms", tuple(itertools.chain(*latencies))),
        ResultRow("health: delivered", "%", (min(delivered),), Target(Statistic.SHARE, 100)),
    ]


@contextlib.contextmanager
def _healthy_cluster() -> Iterator[Cluster]:
    with scratch_directory() as directory:
        cluster = Cluster(directory, NODES, settings={"multipath": {"poll_interval_ms": POLL_MS}})
        for node in cluster.nodes:
            _write_luns(node, 0)
        with running(cluster):
            for wwid in CHANGING_WWIDS:
                cluster.nodes[0].run("lun", "add", wwid)
            wait_for("all nodes are in sync", lambda: _in_sync(cluster), WAIT_SECONDS)
            TraceReader(cluster.nodes).wait_quiet(SETTLE_MS)
            yield cluster


def _round(cluster: Cluster, ticks: int) -> _Round:
    """Change each host once per tick."""
    traces = TraceReader(cluster.nodes)
    traces.read_new()
    meter, due = CpuMeter(cluster.nodes), time.monotonic()
    for tick in range(1, ticks + 1):
        for node in cluster.nodes:
            _write_luns(node, tick)
            due += TICK_SECONDS / NODES
            time.sleep(max(0.0, due - time.monotonic()))
    cpu = median(meter.per_minute().values())
    return _Round(cpu, *_delivery_stats(traces.wait_quiet(SETTLE_MS)))


def _delivery_stats(new_entries: dict[str, list[BenchTraceEntry]]) -> tuple[list[float], float]:
    """Return each change's latency to the last peer in milliseconds, and the percentage delivered.

    A superseded update arrives with its successor.
    """
    arrivals = {node: _positions(entries) for node, entries in new_entries.items()}
    times, arrived, expected = [], 0, 0
    for name in new_entries:
        for position, own_ns in arrivals[name].get(name, []):
            last, everywhere = 0, True
            for other in new_entries:
                if other == name:
                    continue
                expected += 1
                received = arrivals[other].get(name, [])
                index = bisect_left(received, (position, 0))
                if index == len(received):
                    everywhere = False
                    continue
                arrived += 1
                last = max(last, received[index][1])
            if everywhere:
                times.append((last - own_ns) / 1e6)
    return times, 100 * arrived / expected


def _positions(entries: list[BenchTraceEntry]) -> dict[str, list[tuple[Position, int]]]:
    """Return the received stream positions and their arrival times, in order, for each reporting node."""
    positions: dict[str, list[tuple[Position, int]]] = {}
    for kind, name, at in entries:
        if kind == "health":
            node, _, position = name.rpartition(":")
            epoch, _, seq = position.partition(".")
            positions.setdefault(node, []).append(((int(epoch), int(seq)), at))
    return positions


def _in_sync(cluster: Cluster) -> bool:
    return all(node["apply"]["state"] == "in-sync" for viewer in cluster.nodes for node in viewer.get("/v1/nodes")["nodes"])


def _write_luns(node: Node, tick: int) -> None:
    """Write the simulated host's LUN file, with one failed path per LUN that rotates with `tick`."""
    number = int(node.name.removeprefix("n"))
    lines = []
    for index, wwid in enumerate(CHANGING_WWIDS):
        lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "PURE"', 'product = "FlashArray"', f"size_bytes = {(index + 1) * 2**36}"]
        for path in range(PATHS):
            lines += [
                "[[lun.path]]",
                f'dev = "sd{chr(ord("a") + index * PATHS + path)}"',
                f'host_wwpn = "0x2100000e1e00{number:02x}{path:02x}"',
                f'target_wwpn = "0x50014380242b{path:02x}01"',
                f'state = "{"failed" if tick and path == tick % PATHS else "ready"}"',
            ]
    written = node.luns.with_suffix(".new")
    written.write_text("\n".join(lines) + "\n")
    written.replace(node.luns)
