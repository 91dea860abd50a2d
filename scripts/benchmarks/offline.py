"""Failure detection benchmark: the time until all peers notice that an agent received SIGKILL or SIGSTOP."""

import json
import signal
import threading
import time
from collections.abc import Callable
from typing import Any

from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TraceReader, hostless_cluster, log_progress
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Node

CLUSTER_SIZES = (8, 32)
POLL_SECONDS = 0.02
SETTLE_MS = 2_000


def measure(quick: bool) -> list[ResultRow]:
    """Signal a different agent in each round, and measure the time until the last peer notices."""
    rounds = 2 if quick else 5
    rows = []
    for size in CLUSTER_SIZES:
        killed, unknown, stopped = [], [], []
        with hostless_cluster(size) as cluster:
            traces = TraceReader(cluster.nodes)
            for number in range(rounds):
                victim = cluster.nodes[size - 1 - number % (size - 1)]
                others = [node for node in cluster.nodes if node is not victim]
                traces.wait_quiet(SETTLE_MS)
                time.sleep(number * 0.13)  # Vary the phase within the one-second heartbeat interval.
                assert victim.agent is not None
                cells, offline = _watch(victim, signal.SIGSTOP, others, _is_stale, _is_offline)
                unknown.append(cells)
                stopped.append(offline)
                victim.agent.send_signal(signal.SIGCONT)
                cluster.wait_online()
                traces.wait_quiet(SETTLE_MS)
                killed.append(_watch(victim, signal.SIGKILL, others, _is_offline)[0])
                victim.stop("agent")
                log_progress(f"offline: {victim.name} of {size}: stopped {cells:.2f}/{offline:.2f} s, killed {killed[-1]:.2f} s")
                victim.start_agent()
                cluster.wait_online()
        rows += [
            ResultRow(f"offline: SIGKILL -> offline at the last of {size - 1}", "s", tuple(killed), Target(Statistic.WORST, 3)),
            ResultRow(f"offline: SIGSTOP -> its cells unknown at the last of {size - 1}", "s", tuple(unknown), Target(Statistic.WORST, 4)),
            ResultRow(
                f"offline: SIGSTOP -> offline at the last of {size - 1}",
                "s",
                tuple(stopped),
                Target(Statistic.WORST, 4 if size == 8 else 10),
            ),
        ]
    return rows


PeerCondition = Callable[[TimedClient, str], bool]


def _is_offline(wire: TimedClient, name: str) -> bool:
    return bool(json.loads(wire.request("GET", f"/v1/nodes/{name}").body)["state"] == "offline")


def _is_stale(wire: TimedClient, name: str) -> bool:
    """Return whether the node's cells are shown as unknown because its reports are not fresh."""
    reporters: dict[str, Any] = json.loads(wire.request("GET", "/v1/matrix?limit=1").body)["reporters"]
    return bool(reporters[name]["state"] != "fresh")


def _watch(victim: Node, signum: signal.Signals, others: list[Node], *conditions: PeerCondition) -> list[float]:
    """Signal the victim's agent. For each condition, return the seconds until it is true on all peers."""
    delays: dict[str, list[float]] = {node.name: [] for node in others}

    def watch(node: Node, wire: TimedClient) -> None:
        for condition in conditions:
            while not condition(wire, victim.name):
                if time.monotonic() > began + WAIT_SECONDS:
                    return
                time.sleep(POLL_SECONDS * len(others) / 7)  # Polling must not slow down the measured agents.
            delays[node.name].append(time.monotonic() - began)

    wires = [TimedClient(node.socket) for node in others]
    watchers = [threading.Thread(target=watch, args=pair) for pair in zip(others, wires, strict=True)]
    for wire in wires:
        wire.request("GET", "/healthz")
    assert victim.agent is not None
    began = time.monotonic()
    victim.agent.send_signal(signum)
    for watcher in watchers:
        watcher.start()
    for watcher in watchers:
        watcher.join()
    for wire in wires:
        wire.close()
    late = sorted(name for name, times in delays.items() if len(times) < len(conditions))
    if late:
        raise AssertionError(f"{victim.name} is silent, and {late} do not show it")
    return [max(times[number] for times in delays.values()) for number in range(len(conditions))]
