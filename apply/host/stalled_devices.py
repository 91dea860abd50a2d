"""Detection of block devices whose I/O hangs, seconds before any timeout makes the kernel or multipathd fail a path. It sends no I/O."""

import asyncio
from collections.abc import Collection

from apply.host.io_counters import DiskStats, IoCounters
from store.threads import run_in_thread

_PAUSES = (0.01, 0.04, 0.15, 0.3, 0.5)
"""The seconds between the readings. A device that works ends the wait after the first."""


async def stalled_devices(counters: IoCounters | None, devices: Collection[str]) -> Collection[str]:
    """Return the devices that have requests in flight, and complete none for a second. Without counters, there is none."""
    if counters is None:
        return ()
    first = await run_in_thread(_busy, counters, devices)
    waiting = set(first)
    for pause in _PAUSES:
        if not waiting:
            break
        await asyncio.sleep(pause)
        later = await run_in_thread(_busy, counters, waiting)
        waiting = {device for device, stats in later.items() if (stats.reads, stats.writes) == (first[device].reads, first[device].writes)}
    return waiting


def _busy(counters: IoCounters, devices: Collection[str]) -> dict[str, DiskStats]:
    table = counters.disk_stats()
    if table is None:
        return {}
    return {device: stats for device in devices if (stats := table.get(device)) is not None and stats.in_flight}
