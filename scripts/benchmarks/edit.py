"""Edit latency benchmark: a 10 kB edit, from one node's local API to its commit on the last of eight agents, beside etcd and the limit."""

import contextlib
import json
import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from statistics import median

from scripts.benchmarks.limit import Limit
from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline
from scripts.benchmarks.support.etcd import etcd_cluster
from scripts.benchmarks.support.harness import TimedClient, TraceReader, hostless_cluster, require_ok
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster

EDIT_BYTES = 10_000
WARM_UP = 3
ROUND_SECONDS = 0.2
"""A delay longer than most rounds, so that traces are not fetched while they are being written."""
REST_SECONDS = 0.1
"""The pause before each timed round, so that all compared systems start on an idle machine."""
_KEY = f"wwid/3600140500000000a{0:016x}"


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Compare eight agents with etcd doing the same job, and with etcd as it is usually run."""
    return _rows(8, 3, 48 if quick else 160, baseline)


def attempt(baseline: Baseline) -> list[ResultRow]:
    """Run a single round with two agents, as a smoke test."""
    return _rows(2, 1, 1, baseline)


class _EditTimer:
    """The clients of a cluster with one LUN. The nodes take turns."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        self._traces = TraceReader(cluster.nodes)
        self._wires = [stack.enter_context(contextlib.closing(TimedClient(node.socket))) for node in cluster.nodes]
        self._edits = 0
        self._write({"alias": "lun-0"})

    def round(self) -> float:
        """Write a new comment, and return the milliseconds until the last node has committed it."""
        return self._write({"comment": os.urandom(EDIT_BYTES // 2).hex()})

    def _write(self, options: dict[str, str]) -> float:
        self._edits += 1
        wire = self._wires[self._edits % len(self._wires)]
        headers = {"if-match": wire.request("GET", "/v1/config").etag}
        reply = require_ok(wire.request("POST", "/v1/config/edits", {"changes": [{"key": _KEY, "set": options}]}, headers))
        time.sleep(ROUND_SECONDS)
        stamps = self._traces.wait_stamps("edit", json.loads(reply.body)["edit"])
        return (max(stamps.values()) - reply.began_ns) / 1e6


@contextlib.contextmanager
def _edit_timer(nodes: int) -> Iterator[_EditTimer]:
    with hostless_cluster(nodes) as cluster, contextlib.ExitStack() as stack:
        yield _EditTimer(cluster, stack)


def _rows(nodes: int, few_members: int, rounds: int, baseline: Baseline) -> list[ResultRow]:
    """Run interleaved rounds of all systems. They do not wait for the debounce, because little work follows it with one LUN."""
    with (
        baseline.both(partial(_edit_timer, nodes)) as (current, earlier),
        Limit(n=nodes, size=EDIT_BYTES) as limit,
        etcd_cluster(nodes, tls=True) as same_job,
        etcd_cluster(few_members, tls=False) as usual,
    ):
        systems: dict[str, Callable[[], float]] = {
            "current": current.round,
            "earlier": earlier.round,
            "limit": lambda: limit.round() * 1e3,
            "same job": partial(same_job.round, EDIT_BYTES),
            "usual": partial(usual.round, EDIT_BYTES),
        }
        measured: dict[str, list[float]] = {name: [] for name in systems}
        for number in range(WARM_UP + rounds):
            for name in reversed(systems) if number % 2 else systems:
                time.sleep(REST_SECONDS)
                measured[name].append(systems[name]())
    times = {name: tuple(values[WARM_UP:]) for name, values in measured.items()}
    goal = Target(Statistic.MEDIAN, median(times["same job"]))
    edit = ResultRow(f"edit: 10 kB -> committed on the last of {nodes}", "ms", times["current"], NO_REGRESSION, times["limit"], goal=goal)
    return [
        edit.against(times["earlier"]),
        ResultRow(f"edit: etcd with TLS, applied on the last of {nodes}", "ms", times["same job"]),
        ResultRow(f"edit: etcd unencrypted, applied on the last of {few_members}", "ms", times["usual"]),
    ]
