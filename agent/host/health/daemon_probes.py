"""The facts that come from multipathd's configuration and not from a health poll: its back-ports and its check interval."""

import contextlib
import time
from collections.abc import Mapping

from apply.health.collect import HealthCollector
from apply.multipathd.backports import BackportProbe
from apply.multipathd.check_interval import CheckIntervalProbe
from apply.multipathd.client import MultipathdClient, MultipathdError
from apply.multipathd.facts import DaemonVersion


class DaemonProbes:
    """The probes of the daemon that `collector` polls."""

    def __init__(self, client: MultipathdClient, collector: HealthCollector) -> None:
        self._collector = collector
        self.backports = BackportProbe(client, lambda: collector.facts.pid)
        self.check_interval = CheckIntervalProbe(client)

    def daemon_state(self) -> tuple[str, DaemonVersion | None, frozenset[str] | None]:
        """Return multipathd's state, version and back-ports, for detecting a different daemon. A busy daemon counts as running."""
        facts = self._collector.facts
        state = "running" if facts.state == "busy" else facts.state
        return state, facts.version, self.backports.keywords

    async def refresh(self, requests: Mapping[str, int]) -> None:
        """Update the facts from multipathd's configuration if they are due. After an error, the next poll tries again.

        A new request for a poll confirms an answer of `ok-to-stop`, which must not depend on an outdated check interval.
        """
        daemon = self._collector.facts
        if daemon.state != "running":
            return
        with contextlib.suppress(MultipathdError):
            await self.backports.read(daemon.version)
        await self.check_interval.refresh((daemon.pid, requests), time.monotonic())
