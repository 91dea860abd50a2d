"""The reader for the checks that each path can carry data."""

import time

from agent.host.readers.source import AuditHost, Source
from apply.cells.audit.paths import PathFacts
from apply.health.links.counters import GrowthTracker, read_counters
from apply.health.links.mtu_probe import MtuProbe
from apply.health.links.sessions import routed_sessions
from apply.host.network.ping import ping_rounds
from apply.host.network.routes import outgoing_interface
from apply.host.network.tcp_info import tcp_info
from store.errors import UsageError
from store.threads import run_in_thread

SCAN_SECONDS = 120.0
"""How often the counters are read. A new session that changes no map is also found within this time."""

READ_ONCE = "only growth counts, and the counters have been read only once"


class PathReader:
    """The MTU probe and the error counters of this machine. The agent of a simulated host reads and sends nothing."""

    def __init__(self, host: AuditHost) -> None:
        self._access = host.access
        self._probe = MtuProbe(ping_rounds, enabled=host.settings.multipath.mtu_probe)
        self._growth = GrowthTracker()
        self._is_first_reading = True

    async def read(self, requested: bool) -> PathFacts:
        """Return the facts, after probing the sessions that are due."""
        if not self._access.is_real:
            return PathFacts(simulated=True)
        if not self._access.has_tools:
            raise UsageError("the setting `multipath.storage_tools` is off")
        sysfs = self._access.sysfs.root
        sessions = await run_in_thread(routed_sessions, sysfs, outgoing_interface, tcp_info)
        samples, missing = await run_in_thread(read_counters, sysfs, sessions)
        if samples and self._is_first_reading:
            missing.add(READ_ONCE)
        self._is_first_reading = False
        growing = self._growth.update(samples, time.monotonic())
        links = await self._probe.update(sessions, time.monotonic(), requested=requested)
        return PathFacts(links, growing, sorted(missing))


SOURCES = (Source(PathFacts, PathReader, interval=SCAN_SECONDS, follows_maps=True),)
