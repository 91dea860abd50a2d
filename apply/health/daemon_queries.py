"""Asking multipathd for all that one poll needs, and what holds while it does not answer."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import replace

import msgspec

from apply.health.classify import is_at_rest
from apply.multipathd.client import MultipathdError
from apply.multipathd.facts import Asks, DaemonFacts, daemon_down, read_facts
from apply.multipathd.reply_cache import Readings
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND, Seen, Topology
from store.codes.entry import MaybeCode
from store.codes.host import DAEMON_TIMEOUT

BUSY_SECONDS = 60.0
"""So long after its last answer a daemon that reads its files is busy; then nobody knows what became of the maps."""


class Answers(msgspec.Struct, frozen=True):
    """Maps, visible paths and rounded sizes; or the error's code, if the daemon could not be asked.

    `fresh` is False while it is too busy to answer: then they are those of before.
    """

    topology: Topology | None
    seen: Mapping[str, Seen] = {}
    sizes: Mapping[str, int] = {}
    failure: MaybeCode = ""
    fresh: bool = True


class Questions:
    """What is asked at each poll. `conversation()` gives whom to ask, for that long."""

    def __init__(self, conversation: Callable[[], AbstractContextManager[Asks]], readings: Readings) -> None:
        self.facts = DaemonFacts("unknown")
        """What was learned of the daemon last."""
        self._conversation = conversation
        self._maps, self._paths, self._sizes = readings.maps, readings.paths, readings.sizes
        self._doing = ""
        self._last: tuple[float, Answers] | None = None
        """The last whole answer, and when it came in monotonic seconds."""

    async def ask(self, now: float, wall: float) -> Answers:
        """Ask for everything. `now` is in monotonic seconds, `wall` in unix seconds. Never raises for what the daemon does or says."""
        with self._conversation() as daemon:
            return await self._ask(daemon, now, wall)

    async def _ask(self, daemon: Asks, now: float, wall: float) -> Answers:
        answered = self.facts.answered
        if (facts := await read_facts(daemon, self.facts)) != self.facts:
            self.facts = replace(facts, answered=answered)
        self._doing = self.facts.doing or self._doing
        if self.facts.state == "timeout":
            return self._silent(DAEMON_TIMEOUT, now)
        try:
            topology = self._maps.read(await daemon.ask("show maps json"))
            seen = self._paths.read(await daemon.ask(PATHS_COMMAND))
            sizes = self._sizes.read(await daemon.ask(SIZES_COMMAND))
        except MultipathdError as error:
            self.facts = replace(daemon_down(error, self.facts), answered=answered)
            return self._silent(error.code, now)
        found = Answers(topology, seen, sizes)
        if not topology.maps and not topology.complete:
            self.facts = replace(self.facts, state="garbage")
        else:
            self.facts = DaemonFacts(facts.state, facts.pid, facts.doing, facts.version, wall)
            self._last = (now, found)
        return found

    def _silent(self, code: MaybeCode, now: float) -> Answers:
        """Nothing is known, unless the daemon has only no time: `reconfigure` looks at every path before anybody is answered."""
        if code == DAEMON_TIMEOUT and not is_at_rest(self._doing) and self._last is not None and now - self._last[0] < BUSY_SECONDS:
            self.facts = replace(self.facts, state="busy", doing=self._doing)
            return msgspec.structs.replace(self._last[1], fresh=False)
        return Answers(None, failure=code)
