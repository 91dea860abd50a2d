"""Fabric failure benchmarks: half of the paths of all LUNs fail on all nodes. They also time `san ok-to-stop` during the outage."""

import contextlib
import json
import time
from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from scripts.benchmarks.load.fabric_cluster import SETTLE_SECONDS, Scenario, healthy_cluster, stage_failure
from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline, with_baseline
from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TraceReader, cpu_seconds, require_ok, rss_mb
from scripts.benchmarks.support.loop_probe import loop_probe
from scripts.benchmarks.support.table import MIN_ROUNDS, ResultRow
from scripts.cluster.nodes import Node, wait_at_most

AFTERMATH_SECONDS = 5.0
"""How long the measurement continues at least after all nodes show the cause, so that it includes the database writes."""
PROBE_SECONDS = 0.05
"""The pause between two requests of a probe. The requests count towards the agent's CPU time."""
CHECK_SECONDS = 0.5
QUERY_ROUNDS = 10


class _Failure(NamedTuple):
    """The figures of one failure. `cpu_seconds` and `memory_mb` have one value per agent."""

    cpu_seconds: tuple[float, ...]
    healthz_ms: float
    cause_seconds: float
    memory_mb: tuple[float, ...]


def measure(quick: bool) -> list[ResultRow]:
    """Run four real agents with 1,000 LUNs."""
    return _rows(Scenario(4, 1_000))


def measure_64(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run one agent among 64 x 2,000, with each version in turn."""
    return _compared_rows(Scenario(64, 2_000, replayed=True), 1 if quick else MIN_ROUNDS, baseline)


def attempt() -> list[ResultRow]:
    """Run both kinds of cluster with 4 LUNs, as a smoke test."""
    return [*_rows(Scenario(2, 4, poll_ms=500)), *_rows(Scenario(4, 4, replayed=True, poll_ms=500))]


def _compared_rows(scenario: Scenario, rounds: int, baseline: Baseline) -> list[ResultRow]:
    """Measure both versions. Each round starts a new cluster, because the LUNs need time to recover."""
    current, earlier = baseline.alternate((scenario, scenario), _rows, rounds)
    cpu, *others = with_baseline(_merge_rounds(current), _merge_rounds(earlier))
    return [replace(cpu, target=NO_REGRESSION), *others]


def _merge_rounds(rounds: Iterable[list[ResultRow]]) -> list[ResultRow]:
    """Return each row with the values of all rounds."""
    merged = []
    for rows in zip(*rounds, strict=True):
        values = tuple(value for row in rows for value in row.values)
        merged.append(replace(rows[0], values=values))
    return merged


def _rows(scenario: Scenario) -> list[ResultRow]:
    with healthy_cluster(scenario) as nodes:
        failure = _fail_fabric(scenario, nodes)
        verdict_ms = _time_ok_to_stop(nodes[0])
    title = scenario.title
    return [
        ResultRow(f"{title}: CPU of an agent for the failure", "s", failure.cpu_seconds),
        ResultRow(f"{title}: slowest /healthz meanwhile", "ms", (failure.healthz_ms,)),
        ResultRow(f"{title}: last poll -> the cause on all nodes", "s", (failure.cause_seconds,)),
        ResultRow(f"{title}: memory of an agent afterwards", "MB", failure.memory_mb),
        ResultRow(f"{title}: san ok-to-stop", "ms", verdict_ms),
    ]


def _fail_fabric(scenario: Scenario, nodes: list[Node]) -> _Failure:
    """Fail the first fabric on all hosts, and measure until every agent shows and has logged the one cause of all failed paths."""
    pids = [node.agent.pid for node in nodes if node.agent is not None]
    files = [stage_failure(scenario, node, host) for host, node in enumerate(nodes)]
    cursors = [node.get("/v1/events?limit=1")["newest"] for node in nodes]
    traces = TraceReader(nodes)
    with loop_probe(nodes[0].socket, PROBE_SECONDS) as probe:
        probe.begin()
        traces.read_new()
        before = [cpu_seconds(pid) for pid in pids]
        for node, file in zip(nodes, files, strict=True):
            file.replace(node.luns)
        polled_ns = _wait_for_polls(nodes, traces)
        causes = [
            wait_at_most(f"{node.name} shows the cause", partial(_only_cause, node, scenario.failed_paths), SETTLE_SECONDS, PROBE_SECONDS)
            for node in nodes
        ]
        cause_seconds = (time.monotonic_ns() - polled_ns) / 1e9
        time.sleep(min(AFTERMATH_SECONDS, scenario.poll_ms / 1000))
        for node, cause, cursor in zip(nodes, causes, cursors, strict=True):
            _wait_for_event(node, cause, cursor)
        cpu = tuple(cpu_seconds(pid) - start for pid, start in zip(pids, before, strict=True))
        return _Failure(cpu, probe.end(), cause_seconds, tuple(map(rss_mb, pids)))


def _wait_for_polls(nodes: list[Node], traces: TraceReader) -> int:
    """Wait until every node has reported a change of its own health, and return when the last one did, in nanoseconds."""
    polled: dict[str, int] = {}

    def all_polled() -> bool:
        for name, entries in traces.read_new().items():
            for kind, stream, at in entries:
                if kind == "health" and stream.startswith(f"{name}:"):
                    polled.setdefault(name, at)
        return len(polled) == len(nodes)

    wait_at_most("all nodes have polled their hosts", all_polled, SETTLE_SECONDS, CHECK_SECONDS)
    return max(polled.values())


def _only_cause(node: Node, paths: int) -> str | None:
    """Return the ID of the cause if the node shows only one, with this number of failed paths."""
    causes = node.get("/v1/san")["causes"]
    return causes[0]["id"] if [cause["paths"] for cause in causes] == [paths] else None


def _wait_for_event(node: Node, cause: str, cursor: int) -> None:
    """Wait until the node has logged the cause after `cursor`. Work that an agent postpones would otherwise not be measured."""

    def is_logged() -> bool:
        nonlocal cursor
        page = node.get(f"/v1/events?since={cursor}&limit=1000")
        cursor = page["next"]
        return any(event["kind"] in ("cause-began", "cause-changed") and event["cause"] == cause for event in page["events"])

    wait_at_most(f"{node.name} logs the cause", is_logged, WAIT_SECONDS, CHECK_SECONDS)


def _time_ok_to_stop(node: Node) -> tuple[float, ...]:
    """Return the response times of asking whether each part in turn can be stopped, in milliseconds."""
    with contextlib.closing(TimedClient(node.socket)) as wire:
        listing = json.loads(require_ok(wire.request("GET", "/v1/san")).body)
        parts = [part["id"] for part in listing["parts"] if part["kind"] in ("array-port", "fabric")]
        return tuple(require_ok(wire.request("GET", f"/v1/san/ok-to-stop?parts={part}")).milliseconds for part in parts[:QUERY_ROUNDS])
