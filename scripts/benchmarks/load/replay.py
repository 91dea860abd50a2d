"""The replay of a fabric failure on one real agent, with a fixed number of passes over the rows.

In `fabric`, the number of passes depends on the timing of the reports and on the agent's pauses. Here the benchmark releases each report
and each pass, so both versions do the same work, and they take turns after each step.
"""

import contextlib
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from agent.cluster.events.cause_events import SETTLE_SECONDS
from scripts.benchmarks.load.fabric_cluster import Scenario, lun_file, stage_failure, wwpn_prefix
from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline
from scripts.benchmarks.support.harness import TimedClient, TraceReader, agent_cpu_seconds, log_progress, require_ok
from scripts.benchmarks.support.replayed_peers import Positions, ReplayedPeers, replayed_peers
from scripts.benchmarks.support.steps import poll_until_healthy, step, stepped_node, stop_audit
from scripts.benchmarks.support.table import MIN_ROUNDS, ResultRow
from scripts.cluster.nodes import Node

PEER_BATCHES = 3
"""The number of batches in which the peers' reports arrive. A pass follows the agent's own report, each batch, and the settled cause."""
QUIET_MS = 1_000


@dataclass
class _Replay:
    """The agent of one version with its peers, and its CPU time for the failure."""

    node: Node
    peers: ReplayedPeers
    cpu_seconds: float = 0.0


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run 16 x 1,000. Each round needs new agents, because the LUNs need time to recover."""
    return _rows(Scenario(16, 1_000), MIN_ROUNDS if quick else 7, baseline)


def attempt(baseline: Baseline) -> list[ResultRow]:
    """Run one round with 4 LUNs, as a smoke test."""
    return _rows(Scenario(4, 4), 1, baseline)


def _rows(scenario: Scenario, rounds: int, baseline: Baseline) -> list[ResultRow]:
    title, current, earlier = f"replay {scenario.nodes} x {scenario.luns:,}", [], []
    for number in range(rounds):
        with baseline.both(partial(_healthy_replay, scenario)) as replays:
            _fail_fabric(scenario, replays[::-1] if number % 2 else replays)
        current.append(replays[0].cpu_seconds)
        earlier.append(replays[1].cpu_seconds)
        log_progress(f"{title}: {current[-1]:.2f} s against {earlier[-1]:.2f} s")
    return [ResultRow(f"{title}: CPU of the agent for the failure", "s", tuple(current), NO_REGRESSION).against(earlier)]


@contextlib.contextmanager
def _healthy_replay(scenario: Scenario) -> Iterator[_Replay]:
    """Yield a stepped agent that has diagnosed all LUNs on all nodes as healthy. Its peers hold back further reports."""
    own_prefix, *prefixes = map(wwpn_prefix, range(scenario.nodes))
    with stepped_node(lun_file(scenario), scenario.luns) as node, replayed_peers(node, own_prefix, prefixes) as peers:
        poll_until_healthy(node, scenario.nodes, scenario.luns)
        stop_audit(node)
        for _ in range(2):  # the first check for alerts adds to the agent's report
            step(node, "diagnose", {})
            TraceReader([node]).wait_quiet(QUIET_MS)
        _get_status(node)
        peers.hold()
        yield _Replay(node, peers)


def _fail_fabric(scenario: Scenario, replays: Sequence[_Replay]) -> None:
    """Fail the first fabric, and measure each agent until it has logged the cause and has answered one request for the status."""
    for replay in replays:
        stage_failure(scenario, replay.node).replace(replay.node.luns)
    cursors = [replay.node.get("/v1/events?limit=1")["newest"] for replay in replays]
    before = [agent_cpu_seconds(replay.node) for replay in replays]
    reports = []
    for replay in replays:
        reports.append(step(replay.node, "poll"))
        step(replay.node, "diagnose", {})
    for batch in range(1, PEER_BATCHES + 1):
        for replay, report in zip(replays, reports, strict=True):
            positions: Positions = replay.peers.release((scenario.nodes - 1) * batch // PEER_BATCHES, tuple(report))
            step(replay.node, "diagnose", positions)
    time.sleep(SETTLE_SECONDS)  # a cause is logged only if it has stayed the same for this long
    for replay, start in zip(replays, before, strict=True):
        step(replay.node, "diagnose", {})
        _get_status(replay.node)
        replay.cpu_seconds = agent_cpu_seconds(replay.node) - start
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


def _get_status(node: Node) -> None:
    """Request the document that `pathmesh status` shows."""
    with contextlib.closing(TimedClient(node.socket)) as wire:
        require_ok(wire.request("GET", "/v1/status/grouped"))
