"""The replay of a fabric failure on one real agent, with a fixed number of passes over the rows.

In `fabric`, the number of passes depends on the timing of the reports and on the agent's pauses. Here the benchmark releases each report
and each pass, so both versions do the same work, and they take turns after each step.
"""

import contextlib
import json
import socket
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from typing import Any

from agent.cluster.events.cause_events import SETTLE_SECONDS
from scripts.benchmarks.interfaces.cli import STATUS_TARGET, cpu_of_command, status_command
from scripts.benchmarks.interfaces.status import require_ok
from scripts.benchmarks.load.fabric_cluster import QUERY_TIMEOUT_MS, Scenario, configure_luns, is_healthy, stage_luns, wwpn_prefix
from scripts.benchmarks.support.baseline import Baseline
from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TraceReader, cpu_seconds, log_progress, scratch_directory
from scripts.benchmarks.support.replayed_peers import Positions, ReplayedPeers, replayed_peers
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster, Node, wait_for

REPLAY_TARGET = Target(Statistic.BASELINE, 1.3)
PEER_BATCHES = 3
"""The number of batches in which the peers' reports arrive. A pass follows the agent's own report, each batch, and the settled cause."""
STATUS_RUNS = 10
QUIET_MS = 1_000
_STEPPED_AGENT = Path(__file__).with_name("stepped_agent.py")
_SETTINGS: dict[str, dict[str, Any]] = {
    "multipath": {"poll_interval_ms": 3_600_000, "query_timeout_ms": QUERY_TIMEOUT_MS},
    "alerts": {"program": "/bin/true"},
}


@dataclass
class _Figures:
    """The measurements of one version."""

    replay_seconds: list[float] = field(default_factory=list)
    document_ms: list[float] = field(default_factory=list)
    command_ms: list[float] = field(default_factory=list)


@dataclass
class _Replay:
    """The agent of one version with its peers. `baseline` is None for the current code."""

    node: Node
    peers: ReplayedPeers
    baseline: Baseline | None
    figures: _Figures

    def cpu_seconds(self) -> float:
        assert self.node.agent is not None
        return cpu_seconds(self.node.agent.pid)


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run 16 x 1,000. Each round needs new agents, because the LUNs need time to recover."""
    return _rows(Scenario(16, 1_000), 3 if quick else 7, baseline)


def attempt() -> list[ResultRow]:
    """Run one round with 4 LUNs and without a baseline, as a smoke test."""
    return _rows(Scenario(4, 4), 1, None)


def _rows(scenario: Scenario, rounds: int, baseline: Baseline | None) -> list[ResultRow]:
    current, earlier = _Figures(), _Figures()
    versions = [(None, current)] if baseline is None else [(None, current), (baseline, earlier)]
    title = f"replay {scenario.nodes} x {scenario.luns:,}"
    for number in range(rounds):
        with contextlib.ExitStack() as stack:
            replays = [stack.enter_context(_healthy_replay(scenario, *version)) for version in versions]
            if number % 2:
                replays.reverse()
            _fail_fabric(scenario, replays)
            _run_status(replays)
        log_progress(f"{title}: {' against '.join(f'{figures.replay_seconds[-1]:.2f} s' for _, figures in versions)}")

    def row(name: str, unit: str, values: list[float], before: list[float], target: Target) -> ResultRow:
        return ResultRow(f"{title}: {name}", unit, tuple(values), target, baseline=median(before) if before else None)

    return [
        row("CPU of the agent for the failure", "s", current.replay_seconds, earlier.replay_seconds, REPLAY_TARGET),
        row("  of it the status document", "ms", current.document_ms, earlier.document_ms, Target()),
        row("pathmesh status, CPU of command and agent", "ms", current.command_ms, earlier.command_ms, STATUS_TARGET),
    ]


@contextlib.contextmanager
def _healthy_replay(scenario: Scenario, baseline: Baseline | None, figures: _Figures) -> Iterator[_Replay]:
    """Yield a stepped agent that has diagnosed all LUNs on all nodes as healthy. Its peers hold back further reports."""
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(directory, 1, settings=_SETTINGS)
        stack.callback(cluster.stop)
        node = cluster.nodes[0]
        stage_luns(scenario, node, host=0, step=0).replace(node.luns)
        with _code_of(baseline):
            node.start_host()
            node.run("init", "--cluster", "demo")
            node.start_agent(prefix=(sys.executable, "-P", str(_STEPPED_AGENT), str(_step_socket(node))))
            configure_luns(node, scenario.luns)
        _poll_until_healthy(node, 1, scenario.luns)
        own_prefix, *prefixes = map(wwpn_prefix, range(scenario.nodes))
        peers = stack.enter_context(replayed_peers(node, own_prefix, prefixes))
        _poll_until_healthy(node, scenario.nodes, scenario.luns)
        if not _step(node, "stop_audit"):
            raise AssertionError("the tasks of the audit's readers were not found")
        for _ in range(2):  # the first check for alerts adds to the agent's report
            _step(node, "diagnose", {})
            TraceReader([node]).wait_quiet(QUIET_MS)
        _get_status(node)
        peers.hold()
        yield _Replay(node, peers, baseline, figures)


def _poll_until_healthy(node: Node, nodes: int, luns: int) -> None:
    def is_healthy_after_poll() -> bool:
        _step(node, "poll")
        return is_healthy(node, nodes, luns)

    wait_for(f"all LUNs are healthy on {nodes} nodes", is_healthy_after_poll, 5 * WAIT_SECONDS, every=1.0)


def _fail_fabric(scenario: Scenario, replays: Sequence[_Replay]) -> None:
    """Fail the first fabric, and measure each agent until it has logged the cause and has answered one request for the status."""
    for replay in replays:
        stage_luns(scenario, replay.node, host=0, step=1).replace(replay.node.luns)
    cursors = [replay.node.get("/v1/events?limit=1")["newest"] for replay in replays]
    before = [replay.cpu_seconds() for replay in replays]
    reports = []
    for replay in replays:
        reports.append(_step(replay.node, "poll"))
        _step(replay.node, "diagnose", {})
    for batch in range(1, PEER_BATCHES + 1):
        for replay, report in zip(replays, reports, strict=True):
            positions: Positions = replay.peers.release((scenario.nodes - 1) * batch // PEER_BATCHES, tuple(report))
            _step(replay.node, "diagnose", positions)
    time.sleep(SETTLE_SECONDS)  # a cause is logged only if it has stayed the same for this long
    for replay, start in zip(replays, before, strict=True):
        _step(replay.node, "diagnose", {})
        diagnosed = replay.cpu_seconds()
        _get_status(replay.node)
        end = replay.cpu_seconds()
        replay.figures.replay_seconds.append(end - start)
        replay.figures.document_ms.append(1000 * (end - diagnosed))
    for replay, cursor in zip(replays, cursors, strict=True):
        _require_whole_failure(scenario, replay.node, cursor)


def _require_whole_failure(scenario: Scenario, node: Node, cursor: int) -> None:
    """Raise AssertionError if the agent has skipped work, which would make its time meaningless."""
    causes = node.get("/v1/san")["causes"]
    if [cause["paths"] for cause in causes] != [scenario.failed_paths]:
        raise AssertionError("the agent does not show one cause with all failed paths")
    events = node.get(f"/v1/events?since={cursor}&limit=1000")["events"]
    if not any(event["kind"] in ("cause-began", "cause-changed") and event["cause"] == causes[0]["id"] for event in events):
        raise AssertionError("the agent has not logged the cause")
    if not node.get("/v1/incidents")["incidents"]:
        raise AssertionError("the agent has recorded no incident")
    if "failed to check for alerts" in node.log("agent"):
        raise AssertionError("the check for alerts has failed")


def _run_status(replays: Sequence[_Replay]) -> None:
    """Measure each version's own command while the fabric is down."""
    for _ in range(STATUS_RUNS):
        for replay in replays:
            before = replay.cpu_seconds()
            with _code_of(replay.baseline):
                command_ms = cpu_of_command(status_command(replay.node))
            replay.figures.command_ms.append(command_ms + 1000 * (replay.cpu_seconds() - before))


def _get_status(node: Node) -> None:
    """Request the document that `pathmesh status` shows."""
    with contextlib.closing(TimedClient(node.socket)) as wire:
        require_ok(wire.request("GET", "/v1/status/grouped"))


def _code_of(baseline: Baseline | None) -> contextlib.AbstractContextManager[None]:
    return contextlib.nullcontext() if baseline is None else baseline.activated()


def _step_socket(node: Node) -> Path:
    return node.directory / "steps.sock"


def _step(node: Node, name: str, argument: object = None) -> Any:
    """Run a method of `stepped_agent.Steps` in the agent, and return its result."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(WAIT_SECONDS)
        connection.connect(str(_step_socket(node)))
        connection.sendall(json.dumps([name, argument]).encode() + b"\n")
        with connection.makefile("rb") as reader:
            reply = reader.read()
    if not reply:
        raise AssertionError(f"the step {name} has failed: {node.log('agent')[-1500:]}")
    return json.loads(reply)
