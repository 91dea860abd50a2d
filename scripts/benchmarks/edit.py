"""Edit latency benchmark: a 10 kB edit, from one node's local API to its commit on the last of eight agents."""

import contextlib
import json
import os
import time
from collections.abc import Iterator
from statistics import median

from scripts.benchmarks.limit import Limit
from scripts.benchmarks.support.baseline import Baseline, with_baseline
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


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Compare eight agents with eight of the baseline. A full run also compares configurations of different sizes."""
    rows = _latency_rows(NODES, 64 if quick else 160, NODES, baseline)
    return rows if quick else [*rows, *_size_rows(NODES, (1, 1_000, 4_000), 24, WARM_UP)]


def attempt() -> list[ResultRow]:
    """Run a single round with two agents, as a smoke test."""
    return [*_latency_rows(2, 1, 0, None), *_size_rows(2, (1, 2), 1, 0)]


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


@contextlib.contextmanager
def _timed_cluster(nodes: int, sections: int) -> Iterator[_ClusterTimer]:
    with hostless_cluster(nodes) as cluster, contextlib.closing(_ClusterTimer(cluster, sections)) as timer:
        yield timer


def _latency_rows(nodes: int, rounds: int, warm_up: int, baseline: Baseline | None) -> list[ResultRow]:
    """Run interleaved rounds of the raw limit, etcd, the current agents and the baseline's.

    A difference of 5 % shows only in many rounds, so they do not wait for the debounce. With one section, little work follows it.
    """
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(_timed_cluster(nodes, 1))]
        if baseline is not None:
            with baseline.activated():
                clusters.append(stack.enter_context(_timed_cluster(nodes, 1)))
        limit, etcd = stack.enter_context(Limit(n=nodes, size=EDIT_BYTES)), stack.enter_context(etcd_cluster(nodes))
        limit_ms, etcd_ms = [], []
        for number in range(warm_up + rounds):
            time.sleep(REST_SECONDS)
            limit_ms.append(limit.round() * 1e3)
            if etcd is not None:
                time.sleep(REST_SECONDS)
                etcd_ms.append(etcd.round(EDIT_BYTES))
            for cluster in reversed(clusters) if number % 2 else clusters:
                cluster.round(number)
    limits = tuple(limit_ms[warm_up:])

    def rows_of(cluster: _ClusterTimer) -> list[ResultRow]:
        committed = tuple(cluster.committed[warm_up:])
        return [
            ResultRow(f"edit: 10 kB -> committed on the last of {nodes}", "ms", committed, Target(Statistic.BASELINE, 1.05), limits),
            ResultRow("edit: 10 kB -> answered to the client", "ms", tuple(cluster.answered[warm_up:])),
        ]

    rows = rows_of(clusters[0])
    if baseline is not None:
        rows = with_baseline(rows, {row.name: row.median for row in rows_of(clusters[1])})
    if etcd_ms:
        rows.append(ResultRow(f"edit: etcd, applied on the last of {nodes}", "ms", tuple(etcd_ms[warm_up:]), limit=limits))
    return rows


def _size_rows(nodes: int, sizes: tuple[int, ...], rounds: int, warm_up: int) -> list[ResultRow]:
    """Run interleaved rounds of one cluster per number of sections, and compare each with the first."""
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(_timed_cluster(nodes, size)) for size in sizes]
        for number in range(warm_up + rounds):
            for index, cluster in enumerate(clusters):
                if number:
                    clusters[index - 1].settle()
                cluster.round(number)
            if number % 5 == 4:
                log_progress(f"edit: {number + 1} of {warm_up + rounds} rounds")
    smallest_ms = median(clusters[0].committed[warm_up:])
    rows = []
    for cluster in clusters[1:]:
        times = tuple(ms / smallest_ms for ms in cluster.committed[warm_up:])
        rows.append(ResultRow(f"edit: among {cluster.sections:,} sections, against among 1", "x", times, Target(Statistic.MEDIAN, 1.5)))
    return rows
