"""Memory benchmark: whether the resident memory of an agent levels off while edits, labels, faults and tasks are mixed."""

import random
import sys
from typing import Any

from scripts.benchmarks.load import short_retention
from scripts.benchmarks.support.harness import WAIT_SECONDS, log_progress, rss_mb, scratch_directory
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from store.limits import limit

NODES = 2
LUNS = 12
SAMPLES = 30
COMMENTS_PER_ROUND = 16
LABELS_PER_ROUND = 4
TASKS_PER_ROUND = 3
CHANGES_PER_ROUND = COMMENTS_PER_ROUND + LABELS_PER_ROUND + TASKS_PER_ROUND + 2
"""The other two are an option, and a fault or its end."""
READ_ROUTES = ("matrix", "san", "san/audit", "tasks", "doctor", "events", "history")
MAX_KB_PER_CHANGE = 0.4
"""The growth that counts as level. It allows for the allocator's own variation."""


def measure(quick: bool) -> list[ResultRow]:
    """Run so many rounds that the retention limits are passed before the last third begins. A full run is four times as long."""
    rounds_to_fill = max(limit("traces") // CHANGES_PER_ROUND, limit("removed_tasks") // TASKS_PER_ROUND)
    rounds_per_sample = rounds_to_fill // (SAMPLES * 2 // 3) + 1
    return _rows(SAMPLES, rounds_per_sample if quick else 4 * rounds_per_sample)


def attempt() -> list[ResultRow]:
    """Run three rounds, as a smoke test."""
    return _rows(3, 1)


def _rows(sample_count: int, rounds_per_sample: int) -> list[ResultRow]:
    """Compare each agent's highest memory in the last third of the samples with its highest before."""
    samples: list[list[float]] = []
    with scratch_directory() as directory:
        cluster, san = Cluster(directory, NODES), SimulatedSan(directory, NODES, luns=LUNS, guests=True)
        san.write()
        with running(cluster):
            for node in cluster.nodes:
                node.stop()
                node.start_agent(prefix=(sys.executable, "-m", short_retention.__name__))
            cluster.wait_online()
            add_luns(cluster, san)
            for number in range(1, sample_count * rounds_per_sample + 1):
                _play_round(cluster.nodes[0], san, number)
                if number % rounds_per_sample == 0:
                    samples.append([rss_mb(node.agent.pid) for node in cluster.nodes if node.agent is not None])
                    sizes = " and ".join(f"{mb:.1f}" for mb in samples[-1])
                    log_progress(f"growth: {sizes} MB after {number * CHANGES_PER_ROUND:,} changes")
    third, changes = sample_count // 3, sample_count * rounds_per_sample * CHANGES_PER_ROUND
    growth = tuple((max(series[-third:]) - max(series[:-third])) * 1000 / (changes / 3) for series in zip(*samples, strict=True))
    return [
        ResultRow(f"growth: memory of an agent after {changes:,} changes", "MB", tuple(samples[-1])),
        ResultRow("growth: per change, in the last third", "kB", growth, Target(Statistic.WORST, MAX_KB_PER_CHANGE)),
    ]


def _play_round(node: Node, san: SimulatedSan, number: int) -> None:
    """Make changes of each kind, and read the results. No value is used twice, so that caches keep filling."""
    rng, wwids = random.Random(number), list(san.wwids.values())
    if san.faults:
        san.restore()
    else:
        port = rng.choice(san.array_ports)
        san.fail(rng.choice([port.name, port.owner, port.fabric]), vanish=rng.random() < 0.5)
    san.write()
    for _ in range(TASKS_PER_ROUND):
        task = _post(node, "/v1/tasks/rescan", {})["task"]["id"]
    _edit(node, rng.choice(wwids), {"no-path-retry": str(number)})
    for index in range(COMMENTS_PER_ROUND):
        _edit(node, rng.choice(wwids), {"comment": f"edit {number}.{index}"})
    for index in range(LABELS_PER_ROUND):
        _post(node, "/v1/san/labels", {"ports": [rng.choice(san.array_ports).address], "name": f"port-{number}-{index}"})
    wait_for("the last task is done", lambda: node.get(f"/v1/tasks/{task}")["state"] == "done", WAIT_SECONDS)
    node.get("/v1/status")
    node.get(f"/v1/{READ_ROUTES[number % len(READ_ROUTES)]}")


def _edit(node: Node, wwid: str, options: dict[str, str]) -> None:
    _post(node, "/v1/config/edits", {"changes": [{"key": f"wwid/{wwid}", "set": options}]}, if_match=node.ask("GET", "/readyz").digest)


def _post(node: Node, route: str, body: dict[str, Any], **headers: str) -> Any:
    answer = node.ask("POST", route, body, **headers)
    if answer.status >= 300:
        raise AssertionError(f"{route} was refused: {answer.status} {answer.body[:300]!r}")
    return answer.json
