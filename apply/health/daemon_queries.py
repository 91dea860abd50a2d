"""The multipathd queries of one health poll, and the fallback for a daemon that does not respond."""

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
"""How long after its last reply a reconfiguring daemon counts as busy. After that, the state of its maps is unknown."""


class Answers(msgspec.Struct, frozen=True):
    """The maps, visible paths and rounded sizes from one poll, or an error code if the daemon was unreachable.

    `fresh` is False if the daemon is too busy to reply. The values are then those of an earlier poll.
    """

    topology: Topology | None
    seen: Mapping[str, Seen] = {}
    sizes: Mapping[str, int] = {}
    failure: MaybeCode = ""
    fresh: bool = True


class Questions:
    """Runs the queries of each poll. `conversation()` provides the client for one poll."""

    def __init__(self, conversation: Callable[[], AbstractContextManager[Asks]], readings: Readings) -> None:
        self.facts = DaemonFacts("unknown")
        """The last known state of the daemon."""
        self._conversation = conversation
        self._maps, self._paths, self._sizes = readings.maps, readings.paths, readings.sizes
        self._doing = ""
        self._last: tuple[float, Answers] | None = None
        """The time (monotonic seconds) and result of the last successful poll."""

    async def ask(self, now: float, wall: float) -> Answers:
        """Run all queries. `now` is in monotonic seconds and `wall` in unix seconds. Daemon errors are returned, never raised."""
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
            lun_paths = self._paths.read(await daemon.ask(PATHS_COMMAND))
            sizes = self._sizes.read(await daemon.ask(SIZES_COMMAND))
        except MultipathdError as error:
            self.facts = replace(daemon_down(error, self.facts), answered=answered)
            return self._silent(error.code, now)
        replies = Answers(topology, lun_paths, sizes)
        if not topology.maps and not topology.complete:
            self.facts = replace(self.facts, state="garbage")
        else:
            self.facts = DaemonFacts(facts.state, facts.pid, facts.doing, facts.version, wall)
            self._last = (now, replies)
        return replies

    def _silent(self, code: MaybeCode, now: float) -> Answers:
        """Return a failure, or the previous result if the daemon is merely busy: `reconfigure` checks every path before it replies."""
        if code == DAEMON_TIMEOUT and not is_at_rest(self._doing) and self._last is not None and now - self._last[0] < BUSY_SECONDS:
            self.facts = replace(self.facts, state="busy", doing=self._doing)
            return msgspec.structs.replace(self._last[1], fresh=False)
        return Answers(None, failure=code)
