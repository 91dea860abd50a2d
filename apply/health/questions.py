"""Asking multipathd for all that one poll needs, and what holds while it does not answer."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from apply.health.classify import is_at_rest
from apply.multipathd.client import DaemonTimeout, MultipathdError
from apply.multipathd.facts import Asks, DaemonFacts, daemon_down, read_facts
from apply.multipathd.readings import Readings
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND, Seen, Topology
from store.codes.entry import MaybeCode
from store.codes.host import DAEMON_TIMEOUT

BUSY_SECONDS = 60.0
"""So long after its last answer a daemon that reads its files is busy; then nobody knows what became of the maps."""


@dataclass(frozen=True)
class Answers:
    """Maps, visible paths and rounded sizes; or the error's code, if the daemon could not be asked.

    `fresh` is False while it is too busy to answer: then they are those of before.
    """

    topology: Topology | None
    seen: Mapping[str, Seen] = field(default_factory=dict)
    sizes: Mapping[str, int] = field(default_factory=dict)
    failure: MaybeCode = ""
    fresh: bool = True


class _Patient:
    """Asks once: whoever looks again in a moment need not wait for a second try."""

    def __init__(self, client: Asks, patience: Callable[[], float | None]) -> None:
        self._client = client
        self._patience = patience

    async def ask(self, command: str) -> str:
        try:
            async with asyncio.timeout(self._patience()):
                return await self._client.ask(command)
        except TimeoutError:
            raise DaemonTimeout(f"multipathd did not answer `{command}`") from None


class Questions:
    """What is asked at each poll. `patience()` gives the seconds that one question may take; None leaves that to the client."""

    def __init__(self, client: Asks, patience: Callable[[], float | None], readings: Readings) -> None:
        self.facts = DaemonFacts("unknown")
        """What was learned of the daemon last."""
        self._client = _Patient(client, patience)
        self._maps, self._paths, self._sizes = readings.maps, readings.paths, readings.sizes
        self._doing = ""
        self._last: tuple[float, Answers] | None = None
        """The last whole answer, and when it came in monotonic seconds."""

    async def ask(self, now: float, wall: float) -> Answers:
        """Ask for everything. `now` is in monotonic seconds, `wall` in unix seconds. Never raises for what the daemon does or says."""
        answered = self.facts.answered
        self.facts = replace(await read_facts(self._client, self.facts), answered=answered)
        self._doing = self.facts.doing or self._doing
        if self.facts.state == "timeout":
            return self._silent(DAEMON_TIMEOUT, now)
        try:
            topology = self._maps.read(await self._client.ask("show maps json"))
            seen = self._paths.read(await self._client.ask(PATHS_COMMAND))
            sizes = self._sizes.read(await self._client.ask(SIZES_COMMAND))
        except MultipathdError as error:
            self.facts = replace(daemon_down(error, self.facts), answered=answered)
            return self._silent(error.code, now)
        found = Answers(topology, seen, sizes)
        if not topology.maps and not topology.complete:
            self.facts = replace(self.facts, state="garbage")
        else:
            self.facts = replace(self.facts, answered=wall)
            self._last = (now, found)
        return found

    def _silent(self, code: MaybeCode, now: float) -> Answers:
        """Nothing is known, unless the daemon has only no time: `reconfigure` looks at every path before anybody is answered."""
        if code == DAEMON_TIMEOUT and not is_at_rest(self._doing) and self._last is not None and now - self._last[0] < BUSY_SECONDS:
            self.facts = replace(self.facts, state="busy", doing=self._doing)
            return replace(self._last[1], fresh=False)
        return Answers(None, failure=code)
