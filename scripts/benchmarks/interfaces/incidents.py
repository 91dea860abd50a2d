"""Incident benchmark: the run time of filtered queries over a full archive, against `pathmesh status` on the same node."""

import time

from agent.features.incidents.archive import FILE_NAME, Archive
from scripts.benchmarks.interfaces.cli import RUNS, WARM_UP, demo_node, status_command, time_command
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.golden.incidents import sample_incident
from store.limits import MIB, limit

INCIDENTS = 10_000
QUERIES = ("--guest 150", "--lun vm-07 --part P3 --since 90d")


def measure(quick: bool) -> list[ResultRow]:
    """Store incidents of 16 ports, each with up to 100 LUNs and 50 guests, over the whole retention time."""
    now, spacing, incidents = time.time(), limit("incident_days") * 86400 / INCIDENTS, []
    for number in range(1, INCIDENTS + 1):
        guests = {guest: f"guest{guest}" for guest in range(100 + number % 500, 150 + number % 500)}
        incidents.append(sample_incident(now - number * spacing, 180, f"port P{number % 16}", guests, luns=1 + number % 100))
    with demo_node() as node:
        state_dir = node.directory / "state"
        node.stop()
        Archive(state_dir).save(None, incidents, [])
        node.start_agent()
        assert node.get("/v1/incidents?limit=1")["omitted"] >= INCIDENTS - 1
        status = status_command(node)
        commands = [status, *([*status[:-1], "incidents", *query.split()] for query in QUERIES)]
        rounds = [[time_command(command) for command in commands] for _ in range(WARM_UP + (RUNS // 2 if quick else RUNS))]
        size = (state_dir / FILE_NAME).stat().st_size
    status_ms, *queries_ms = zip(*rounds[WARM_UP:], strict=True)
    rows = [
        ResultRow(f"incidents: {query}, of {INCIDENTS:,}", "ms", times, Target(Statistic.RATIO, 2), status_ms, "the limit is `status`")
        for query, times in zip(QUERIES, queries_ms, strict=True)
    ]
    return [*rows, ResultRow("incidents: size of the archive", "MiB", (size / MIB,))]
