"""The multipathd queries of one health poll, and the fallback for a daemon that does not respond."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import replace

import msgspec

from apply.health.classify import is_daemon_idle
from apply.multipathd.client import MalformedReply, MultipathdError
from apply.multipathd.facts import CommandClient, DaemonFacts, read_facts, unreachable_facts
from apply.multipathd.reply_cache import ReplyCache
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND, LunPaths, Topology
from store.codes.entry import MaybeCode
from store.codes.host import DAEMON_TIMEOUT

MAX_BUSY_SECONDS = 60.0
"""How long after its last reply a reconfiguring daemon counts as busy. After that, the state of its maps is unknown."""


class PollReplies(msgspec.Struct, frozen=True):
    """The maps, visible paths and rounded sizes from one poll, or an error code if the daemon was unreachable.

    `fresh` is False if the daemon is too busy to reply. The values are then those of an earlier poll.
    """

    topology: Topology | None
    lun_paths: Mapping[str, LunPaths] = {}
    sizes: Mapping[str, int] = {}
    failure: MaybeCode = ""
    fresh: bool = True


class DaemonPoller:
    """Runs the queries of each poll. `conversation()` provides the client for one poll."""

    def __init__(self, conversation: Callable[[], AbstractContextManager[CommandClient]], reply_cache: ReplyCache) -> None:
        self.facts = DaemonFacts("unknown")
        """The last known state of the daemon."""
        self._conversation = conversation
        self._reply_cache = reply_cache
        self._last_status = ""
        self._last: tuple[float, PollReplies] | None = None
        """The time (monotonic seconds) and result of the last successful poll."""

    async def poll(self, now: float, wall: float) -> PollReplies:
        """Run all queries. `now` is in monotonic seconds and `wall` in unix seconds. Daemon errors are returned, never raised."""
        with self._conversation() as daemon:
            return await self._query(daemon, now, wall)

    async def _query(self, daemon: CommandClient, now: float, wall: float) -> PollReplies:
        answered = self.facts.answered
        if (facts := await read_facts(daemon, self.facts)) != self.facts:
            self.facts = replace(facts, answered=answered)
        self._last_status = self.facts.doing or self._last_status
        if self.facts.state == "timeout":
            return self._on_failure(DAEMON_TIMEOUT, now)
        try:
            topology = self._reply_cache.read_maps(await daemon.ask("show maps json"))
            lun_paths = self._reply_cache.read_paths(_checked_listing(await daemon.ask(PATHS_COMMAND)))
            sizes = self._reply_cache.read_sizes(await daemon.ask(SIZES_COMMAND))
        except MultipathdError as error:
            self.facts = replace(unreachable_facts(error, self.facts), answered=answered)
            return self._on_failure(error.code, now)
        replies = PollReplies(topology, lun_paths, sizes)
        if not topology.maps and not topology.complete:
            self.facts = replace(self.facts, state="garbage")
        else:
            self.facts = DaemonFacts(facts.state, facts.pid, facts.doing, facts.version, wall)
            self._last = (now, replies)
        return replies

    def _on_failure(self, code: MaybeCode, now: float) -> PollReplies:
        """Return a failure, or the previous result if the daemon is merely busy: `reconfigure` checks every path before it replies."""
        busy = code == DAEMON_TIMEOUT and not is_daemon_idle(self._last_status)
        if busy and self._last is not None and now - self._last[0] < MAX_BUSY_SECONDS:
            self.facts = replace(self.facts, state="busy", doing=self._last_status)
            return msgspec.structs.replace(self._last[1], fresh=False)
        return PollReplies(None, failure=code)


def _checked_listing(text: str) -> str:
    """Return the reply to `PATHS_COMMAND`. Raises MalformedReply if it has another format, which would look like a host without paths."""
    if "|" not in text and text.strip() not in ("", "ok"):
        raise MalformedReply("multipathd's list of paths cannot be parsed")
    return text
