"""Memory benchmark: whether an agent still grows with edits, labels, faults and tasks once its caches are full."""

import random
import sys
from typing import Any

from scripts.benchmarks.load import short_retention
from scripts.benchmarks.support.harness import WAIT_SECONDS, log_progress, rss_mb, scratch_directory
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns

NODES = 2
LUNS = 24
CHANGES = 40_000
SAMPLES = 10
SAMPLES_WHILE_FILLING = 6
"""The parser's cache of lines is the last large one to fill. Each round adds two lines per LUN, so it is full after 17,000 changes.
Its hash table doubles once more at 22,000."""
COMMENTS_PER_ROUND = 16
LABELS_PER_ROUND = 4
TASKS_PER_ROUND = 3
CHANGES_PER_ROUND = COMMENTS_PER_ROUND + LABELS_PER_ROUND + TASKS_PER_ROUND + 2
"""The other two are an edit of an option of all LUNs, and a fault or its end."""
READ_ROUTES = ("matrix", "san", "san/audit", "tasks", "doctor", "events", "history")
SLOPE_TARGET = Target(Statistic.WORST, 200)
"""In bytes per change. This allows three more of Python's arenas of 1 MiB, and is a tenth of the slope while the caches fill."""


def measure(quick: bool) -> list[ResultRow]:
    """Make changes until the logs and caches are full, and measure the growth after that. A quick run makes a quarter, without a target."""
    rounds = CHANGES // CHANGES_PER_ROUND
    return _rows(rounds // 4, Target()) if quick else _rows(rounds, SLOPE_TARGET)


def attempt() -> list[ResultRow]:
    """Run three rounds, as a smoke test."""
    return _rows(3, Target())


def _rows(rounds: int, target: Target) -> list[ResultRow]:
    samples: list[tuple[int, tuple[float, ...]]] = []
    with scratch_directory() as directory:
        cluster, san = Cluster(directory, NODES), SimulatedSan(directory, NODES, luns=LUNS, guests=True)
        san.write()
        with running(cluster):
            for node in cluster.nodes:
                node.stop()
                node.start_agent(prefix=(sys.executable, "-m", short_retention.__name__))
            cluster.wait_online()
            add_luns(cluster, san)
            for number in range(1, rounds + 1):
                _play_round(cluster.nodes[0], san, number)
                if (rounds - number) % max(1, rounds // SAMPLES) == 0:
                    memory = tuple(rss_mb(node.agent.pid) for node in cluster.nodes if node.agent is not None)
                    samples.append((number * CHANGES_PER_ROUND, memory))
                    log_progress(f"growth: {' and '.join(f'{mb:.1f}' for mb in memory)} MB after {number * CHANGES_PER_ROUND:,} changes")
    (start, before), (end, after) = samples[len(samples) * SAMPLES_WHILE_FILLING // SAMPLES - 1], samples[-1]
    slopes = tuple((last - first) * 1e6 / (end - start) for first, last in zip(before, after, strict=True))
    return [
        ResultRow(f"growth: memory of an agent after {end:,} changes", "MB", after),
        ResultRow(f"growth: per change after the first {start:,}", "bytes", slopes, target),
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
    _edit(node, {wwid: {"no-path-retry": str(number * len(wwids) + index)} for index, wwid in enumerate(wwids)})
    for index in range(COMMENTS_PER_ROUND):
        _edit(node, {rng.choice(wwids): {"comment": f"edit {number}.{index}"}})
    for index in range(LABELS_PER_ROUND):
        _post(node, "/v1/san/labels", {"ports": [rng.choice(san.array_ports).address], "name": f"port-{number}-{index}"})
    wait_for("the last task is done", lambda: node.get(f"/v1/tasks/{task}")["state"] == "done", WAIT_SECONDS)
    node.get("/v1/status")
    node.get(f"/v1/{READ_ROUTES[number % len(READ_ROUTES)]}")


def _edit(node: Node, options_by_wwid: dict[str, dict[str, str]]) -> None:
    changes = [{"key": f"wwid/{wwid}", "set": options} for wwid, options in options_by_wwid.items()]
    _post(node, "/v1/config/edits", {"changes": changes}, if_match=node.ask("GET", "/readyz").digest)


def _post(node: Node, route: str, body: dict[str, Any], **headers: str) -> Any:
    answer = node.ask("POST", route, body, **headers)
    if answer.status >= 300:
        raise AssertionError(f"{route} was refused: {answer.status} {answer.body[:300]!r}")
    return answer.json
