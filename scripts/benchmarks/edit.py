"""Edit latency benchmark: a 10 kB edit, from one node's local API to its commit on the last of eight agents."""

import contextlib
import json
import os
import time
from statistics import median

from scripts.benchmarks.limit import Limit
from scripts.benchmarks.support.etcd import etcd_cluster
from scripts.benchmarks.support.harness import TimedClient, TraceReader, hostless_cluster, log_progress
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster

NODES = 8
EDIT_BYTES = 10_000
WARM_UP = 3
QUIET_MS = 400
ROUND_SECONDS = 0.2
"""A delay longer than most rounds, so that traces are not fetched while they are being written."""
DEBOUNCE_SECONDS = 2.0
REST_SECONDS = 0.1
"""The pause before each timed round, so that all compared systems start on an idle machine."""


def measure(quick: bool) -> list[ResultRow]:
    """Run the benchmark with one cluster of eight agents per configuration size."""
    return _rounds(NODES, (1, 1_000) if quick else (1, 1_000, 4_000), 12 if quick else 24, WARM_UP)


def attempt() -> list[ResultRow]:
    """Run a single round with two agents, as a smoke test."""
    return _rounds(2, (1,), 1, 0)


class _ClusterTimer:
    """A cluster with a given number of sections, and its measured latencies in milliseconds."""

    def __init__(self, cluster: Cluster, sections: int) -> None:
        self.sections = sections
        self.committed: list[float] = []
        self.answered: list[float] = []
        self._traces = TraceReader(cluster.nodes)
        self._wires = [TimedClient(node.socket) for node in cluster.nodes]
        self._write(self._wires[0], [{"key": _key(n), "set": {"alias": f"lun-{n}"}} for n in range(sections)])

    def round(self, number: int) -> None:
        change = {"key": _key(number * 37 % self.sections), "set": {"comment": os.urandom(EDIT_BYTES // 2).hex()}}
        committed, answered = self._write(self._wires[number % len(self._wires)], [change])
        self.committed.append(committed)
        self.answered.append(answered)

    def settle(self) -> None:
        """Wait for the debounce and the host poll that follow an edit, so that they do not affect the next round."""
        time.sleep(DEBOUNCE_SECONDS)
        self._traces.wait_quiet(QUIET_MS)

    def close(self) -> None:
        for wire in self._wires:
            wire.close()

    def _write(self, wire: TimedClient, changes: list[dict[str, object]]) -> tuple[float, float]:
        time.sleep(REST_SECONDS)
        digest = wire.request("GET", "/v1/config").etag
        reply = wire.request("POST", "/v1/config/edits", {"changes": changes}, {"if-match": digest})
        if reply.status != 200:
            raise AssertionError(f"the edit was refused: {reply.status} {reply.body[:300]!r}")
        time.sleep(ROUND_SECONDS)
        stamps = self._traces.wait_stamps("edit", json.loads(reply.body)["edit"])
        return (max(stamps.values()) - reply.began_ns) / 1e6, reply.milliseconds


def _key(number: int) -> str:
    return f"wwid/3600140500000000a{number:016x}"


def _rounds(nodes: int, sizes: tuple[int, ...], rounds: int, warm_up: int) -> list[ResultRow]:
    """Run interleaved rounds of the raw limit, etcd and each cluster."""
    with contextlib.ExitStack() as stack:
        clusters = [
            stack.enter_context(contextlib.closing(_ClusterTimer(stack.enter_context(hostless_cluster(nodes)), size))) for size in sizes
        ]
        limit, etcd = stack.enter_context(Limit(n=nodes, size=EDIT_BYTES)), stack.enter_context(etcd_cluster(nodes))
        limit_ms, etcd_ms = [], []
        for number in range(warm_up + rounds):
            for index, cluster in enumerate(clusters):
                if number:
                    clusters[index - 1].settle()
                limit_ms.append(limit.round() * 1e3)
                if etcd is not None:
                    time.sleep(REST_SECONDS)
                    etcd_ms.append(etcd.round(EDIT_BYTES))
                cluster.round(number)
            if number % 5 == 4:
                log_progress(f"edit: {number + 1} of {warm_up + rounds} rounds")
    limits, baseline = tuple(limit_ms[warm_up * len(sizes) :]), tuple(clusters[0].committed[warm_up:])
    rows = [
        ResultRow(f"edit: 10 kB -> committed on the last of {nodes}", "ms", baseline, Target(Statistic.RATIO, 2.2), limits),
        ResultRow("edit: 10 kB -> answered to the client", "ms", tuple(clusters[0].answered[warm_up:])),
    ]
    for cluster in clusters[1:]:
        times = tuple(ms / median(baseline) for ms in cluster.committed[warm_up:])
        rows.append(ResultRow(f"edit: among {cluster.sections:,} sections, against among 1", "x", times, Target(Statistic.MEDIAN, 1.5)))
    if etcd_ms:
        rows.append(ResultRow(f"edit: etcd, applied on the last of {nodes}", "ms", tuple(etcd_ms[warm_up * len(sizes) :]), limit=limits))
    return rows
