"""Fabric failure benchmarks: half of the paths of all LUNs fail on all nodes. They also time commands during the outage."""

import contextlib
import json
import time
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from scripts.benchmarks.interfaces.cli import demo_node, status_command, time_command
from scripts.benchmarks.interfaces.status import polling_clients, require_ok
from scripts.benchmarks.load.fabric_cluster import SETTLE_SECONDS, Scenario, healthy_cluster, stage_luns
from scripts.benchmarks.support.baseline import FABRIC_REVISION, Baseline, with_baseline
from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TraceReader, cpu_seconds, log_progress, rss_mb
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Node, wait_for

AFTERMATH_SECONDS = 5.0
"""How long the measurement continues at least after all nodes show the cause, so that it includes the database writes."""
PROBE_SECONDS = 0.05
"""The pause between two requests of a probe. The requests count towards the agent's CPU time."""
CHECK_SECONDS = 0.5
QUERY_ROUNDS = 10


class Targets(NamedTuple):
    """The targets of one scenario. `pathmesh status` is timed only if it has a target."""

    cpu: Target = Target()
    healthz: Target = Target()
    cause: Target = Target()
    memory: Target = Target()
    query: Target = Target()
    status: Target | None = None


class _Failure(NamedTuple):
    """The figures of one failure. `cpu_seconds` and `memory_mb` have one value per agent."""

    cpu_seconds: tuple[float, ...]
    healthz_ms: float
    cause_seconds: float
    memory_mb: tuple[float, ...]


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run 4 x 1,000 and its variants. The limit of a variant is the CPU time of the usual case. A full run adds 4 x 100."""
    usual = Scenario(4, 1_000)
    rows = _compared_rows(usual, Targets(cpu=Target(Statistic.BASELINE, 0.4), cause=Target(Statistic.MEDIAN, 2)), baseline)
    usual_cpu = rows[0]
    for variant, bound in ((replace(usual, steps=4), 5), (replace(usual, target_per_lun=True), 2)):
        cpu, *others = _rows(variant, Targets(cpu=Target(Statistic.RATIO, bound)))
        rows += [replace(cpu, limit=usual_cpu.values), *others]
    if not quick:
        small = _rows(Scenario(4, 100), Targets())
        growth = (usual_cpu.median / small[0].median,)
        rows += [*small, ResultRow("fabric: CPU for 1,000 LUNs, against 100", "x", growth, Target(Statistic.MEDIAN, 10))]
    return rows


def measure_16(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run 16 x 1,000, which needs about 5 GB of memory."""
    targets = Targets(
        cpu=Target(Statistic.BASELINE, 0.2),
        healthz=Target(Statistic.BASELINE, 0.25),
        memory=Target(Statistic.WORST, 160),
        query=Target(Statistic.MEDIAN, 100),
        status=Target(Statistic.RATIO, 2),
    )
    return _compared_rows(Scenario(16, 1_000), targets, baseline)


def measure_64(quick: bool) -> list[ResultRow]:
    """Run one agent among 64 x 2,000."""
    return _rows(Scenario(64, 2_000, replayed=True), Targets(cpu=Target(Statistic.MEDIAN, 2), memory=Target(Statistic.WORST, 250)))


def attempt() -> list[ResultRow]:
    """Run each variant with 4 LUNs, as a smoke test."""
    usual = Scenario(2, 4, poll_ms=500)
    rows = _rows(usual, Targets(status=Target()))
    for variant in (replace(usual, steps=4), replace(usual, target_per_lun=True), replace(usual, nodes=4, replayed=True)):
        rows += _rows(variant, Targets())
    return rows


def _compared_rows(scenario: Scenario, targets: Targets, baseline: Baseline) -> list[ResultRow]:
    """Measure the scenario with the current agents and with those of the baseline."""
    rows = _rows(scenario, targets)
    log_progress(f"{scenario.title} at {baseline.revision} …")
    awaits_event = baseline.revision != FABRIC_REVISION
    with baseline.activated():
        medians = {row.name: row.median for row in _rows(replace(scenario, awaits_event=awaits_event), Targets())}
    return with_baseline(rows, medians)


def _rows(scenario: Scenario, targets: Targets) -> list[ResultRow]:
    """Return the rows of one scenario. The first row is the CPU time."""
    title = scenario.title
    with healthy_cluster(scenario) as nodes:
        failure = _fail_fabric(scenario, nodes)
        listing, verdict = _time_queries(nodes[0])
        rows = [
            ResultRow(f"{title}: CPU of an agent for the failure", "s", failure.cpu_seconds, targets.cpu),
            ResultRow(f"{title}: slowest /healthz meanwhile", "ms", (failure.healthz_ms,), targets.healthz),
            ResultRow(f"{title}: last poll -> the cause on all nodes", "s", (failure.cause_seconds,), targets.cause),
            ResultRow(f"{title}: memory of an agent afterwards", "MB", failure.memory_mb, targets.memory),
            ResultRow(f"{title}: san ls", "ms", listing, targets.query),
            ResultRow(f"{title}: san ok-to-stop", "ms", verdict, targets.query),
        ]
        if targets.status is not None:
            outage_ms, demo_ms = _time_status(nodes[0])
            rows.append(ResultRow(f"{title}: pathmesh status", "ms", outage_ms, targets.status, demo_ms, "the limit is the demo"))
    log_progress(f"{title}: {rows[0].median:.2f} s of CPU, {max(failure.memory_mb):.0f} MB")
    return rows


def _fail_fabric(scenario: Scenario, nodes: list[Node]) -> _Failure:
    """Fail the first fabric on all hosts, and measure until every agent shows and has logged the one cause of all failed paths."""
    pids = [node.agent.pid for node in nodes if node.agent is not None]
    steps = [[stage_luns(scenario, node, host, step + 1) for host, node in enumerate(nodes)] for step in range(scenario.steps)]
    cursors = [node.get("/v1/events?limit=1")["newest"] for node in nodes]
    traces, stalls = TraceReader(nodes), list[float]()
    with polling_clients(nodes[0].socket, "/healthz", 1, PROBE_SECONDS) as polling, polling(stalls):
        traces.read_new()
        before = [cpu_seconds(pid) for pid in pids]
        for files in steps:
            for node, file in zip(nodes, files, strict=True):
                file.replace(node.luns)
            polled_ns = _wait_for_polls(nodes, traces)
        causes = [
            wait_for(f"{node.name} shows the cause", partial(_only_cause, node, scenario.failed_paths), SETTLE_SECONDS, PROBE_SECONDS)
            for node in nodes
        ]
        cause_seconds = (time.monotonic_ns() - polled_ns) / 1e9
        time.sleep(min(AFTERMATH_SECONDS, scenario.poll_ms / 1000))
        for node, cause, cursor in zip(nodes, causes, cursors, strict=True):
            if scenario.awaits_event:
                _wait_for_event(node, cause, cursor)
        cpu = tuple(cpu_seconds(pid) - start for pid, start in zip(pids, before, strict=True))
    return _Failure(cpu, stalls[0], cause_seconds, tuple(map(rss_mb, pids)))


def _wait_for_polls(nodes: list[Node], traces: TraceReader) -> int:
    """Wait until every node has reported a change of its own health, and return when the last one did, in nanoseconds."""
    polled: dict[str, int] = {}

    def all_polled() -> bool:
        for name, entries in traces.read_new().items():
            for kind, stream, at in entries:
                if kind == "health" and stream.startswith(f"{name}:"):
                    polled.setdefault(name, at)
        return len(polled) == len(nodes)

    wait_for("all nodes have polled their hosts", all_polled, SETTLE_SECONDS, CHECK_SECONDS)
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

    wait_for(f"{node.name} logs the cause", is_logged, WAIT_SECONDS, CHECK_SECONDS)


def _time_status(node: Node) -> tuple[tuple[float, ...], tuple[float, ...]]:
    """Return the run times of `pathmesh status` on the node and on the demo, in alternating rounds, in milliseconds."""
    node_ms, demo_ms = [], []
    with demo_node() as demo:
        for _ in range(QUERY_ROUNDS):
            node_ms.append(time_command(status_command(node)))
            demo_ms.append(time_command(status_command(demo)))
    return tuple(node_ms), tuple(demo_ms)


def _time_queries(node: Node) -> tuple[tuple[float, ...], tuple[float, ...]]:
    """Return the response times of the listing, and of asking whether each part in turn can be stopped, in milliseconds."""
    with contextlib.closing(TimedClient(node.socket)) as wire:
        listings = [require_ok(wire.request("GET", "/v1/san")) for _ in range(QUERY_ROUNDS)]
        parts = [part["id"] for part in json.loads(listings[-1].body)["parts"] if part["kind"] in ("array-port", "fabric")]
        verdicts = [require_ok(wire.request("GET", f"/v1/san/ok-to-stop?parts={part}")) for part in parts[:QUERY_ROUNDS]]
    return tuple(reply.milliseconds for reply in listings), tuple(reply.milliseconds for reply in verdicts)
