"""A year of history for a stopped node: python history.py SETTINGS LUNS CHANGES INCIDENTS.

It is started by its path with the code of the version that it serves, so that each version writes its own stored formats.
"""

import asyncio
import itertools
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from agent.base.settings.file import load_settings
from agent.base.settings.schema import Settings
from agent.features.incidents.archive import Archive
from agent.features.incidents.model import ACCESS, GuestDisk, Headline, Incident, Level, Step
from agent.features.incidents.spans import Span
from scripts.benchmarks.support.large_cluster import wwid
from scripts.cluster.seed_database import DatabaseSeeder, seed_database
from store.database.event_retention import is_rare
from store.limits import limit

YEAR_SECONDS = 365 * 86_400
NODES = ("n1", "n2", "n3")
PORTS = tuple(f"fc:524a937a1b2c3d{port}" for port in ("00", "01", "10", "11"))
PORT_INCIDENT_EVERY = 4
"""Each such incident concerns all LUNs and guests. The others concern one LUN on one node."""


def _write_changes(seeder: DatabaseSeeder, luns: int, count: int) -> None:
    """Set and remove an option of each LUN in turn, which leaves the configuration as it was."""
    for number in range(count):
        lun = number // 2 % luns
        options = {"alias": f"lun-{lun:04}"} | ({} if number % 2 else {"no-path-retry": "12"})
        seeder.write({seeder.birth.name: {f"wwid/{wwid(lun)}": options}})


async def _fill_event_log(seeder: DatabaseSeeder, now: float) -> None:
    """Repeat the node's own events until both the frequent and the rare ones have reached their limits."""
    stored = await seeder.database.load_events(0, limit("events") + limit("rare_events"))
    rare = itertools.cycle([body for _, _, body in stored if is_rare(body)])
    frequent = itertools.cycle([body for _, _, body in stored if not is_rare(body)])
    count = limit("events") + limit("rare_events")
    rare_every = count // limit("rare_events")
    rows = []
    for number in range(count):
        at = now - YEAR_SECONDS * (1 - number / count)
        rows.append((stored[-1][0] + 1 + number, at, next(frequent if number % rare_every else rare)))
    await seeder.database.append_events(rows)


def _incident(number: int, start: float, luns: int) -> Incident:
    if number % PORT_INCIDENT_EVERY:
        headline = Headline(ACCESS, Level.PROBLEM, "paths-failed", "paths have failed", "lun")
        return _failure(number, start, headline, [number % luns], [NODES[number % luns % len(NODES)]])
    port = PORTS[number // PORT_INCIDENT_EVERY % len(PORTS)]
    headline = Headline(ACCESS, Level.PART, "common-cause", "down", "part", port, f"array port {port}")
    return _failure(number, start, headline, range(luns), NODES)


def _failure(number: int, start: float, headline: Headline, luns: Sequence[int], nodes: Sequence[str]) -> Incident:
    seconds = 30.0 + number % 600
    disks = [GuestDisk(str(100 + lun), "", "vm", NODES[lun % len(NODES)], wwid(lun)) for lun in luns]
    mask = f"{(1 << len(luns)) - 1:x}"
    return Incident(
        f"{number + 1:08x}",
        headline,
        start,
        seconds,
        is_open=False,
        fewest_paths=3,
        nodes=set(nodes),
        parts={headline.id} - {""},
        luns={wwid(lun): f"lun-{lun:04}" for lun in luns},
        guests=set(disks),
        steps=[Step(0.0, "began", "Paths have failed."), Step(seconds, "ended", "All paths work again.")],
        spans=[Span(0.0, seconds, node, mask, tuple(disk.id for disk in disks if disk.node == node), paths_left=3) for node in nodes],
    )


async def _seed(settings: Settings, luns: int, changes: int, incidents: int) -> None:
    now = time.time()
    async with seed_database(settings, now) as seeder:
        _write_changes(seeder, luns, changes)
        await _fill_event_log(seeder, now)
    starts = (now - YEAR_SECONDS * (1 - number / incidents) for number in range(incidents))
    Archive(settings.node.state_dir).save(None, [_incident(number, start, luns) for number, start in enumerate(starts)], [])


if __name__ == "__main__":
    asyncio.run(_seed(load_settings(Path(sys.argv[1])), *map(int, sys.argv[2:])))
