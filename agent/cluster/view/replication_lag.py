"""Detection of nodes that are online, but do not store the changes that they lack. It only reads the engine.

    state      event                                                              next state
    current    the node is known to lack a change                                 waiting
    waiting    its report is not fresh, or this process was paused                current
    waiting    a new heartbeat has the same clock after `STALLED_SECONDS`         behind
    any        its clock changes, it receives a snapshot, or it lacks nothing     current

A heartbeat has only a tag of its node's vector clock. The last known clock counts only if it has that tag, because a peer with an
unknown tag may be ahead, for example while this node's own disk hangs. A node applies the same rule to itself, so that the sender of
alerts is no exception.
"""

from dataclasses import dataclass

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.activity import Activity
from gossip.causal_stability import clock_hash
from gossip.engine import Engine
from store.health.matrix import Freshness
from store.health.streams import TAG_BYTES, Head
from store.replica.clocks import dominates

STALLED_SECONDS = 60
_MIN_INTERVAL_MS = 1_000
_PAUSE_MS = 20_000
"""A longer time between two updates means that this process was paused."""


@dataclass(slots=True)
class _Stall:
    """A node without progress since `since_ms`. `head` is its heartbeat at the last update."""

    head: Head
    since_ms: int
    is_behind: bool = False


class ReplicationLag:
    """The nodes that are behind, by this node's clock."""

    def __init__(self, engine: Engine, reports: ReportedCells) -> None:
        self._engine = engine
        self._reports = reports
        self._stalls: dict[str, _Stall] = {}
        self._updated_ms = 0

    def is_behind(self, name: str) -> bool:
        """Return whether a node is behind. This ends with the first heartbeat that shows progress."""
        stall = self._ongoing_stall(name)
        return stall is not None and stall.is_behind

    def update(self, now_ms: int) -> None:
        """Examine the heartbeats. Call this at least every ten seconds."""
        elapsed_ms = now_ms - self._updated_ms
        if elapsed_ms < _MIN_INTERVAL_MS:
            return
        self._updated_ms = now_ms
        fresh = [name for name in self._reports.node_names() if self._engine.freshness(name, now_ms) is Freshness.FRESH]
        # A short silence is no recovery, so a verdict outlasts it.
        stalls = {name: stall for name, stall in self._stalls.items() if stall.is_behind and name not in fresh}
        for name in fresh:
            if not self._lacks_change(name, fresh) or self._reports.activity(name) == Activity.RECEIVING_SNAPSHOT:
                continue
            head = self._engine.health.streams[name].head
            stall = self._ongoing_stall(name) or _Stall(head, now_ms)
            if elapsed_ms > _PAUSE_MS:
                stall.since_ms = now_ms
            if head != stall.head and now_ms - stall.since_ms >= 1000 * STALLED_SECONDS:
                stall.is_behind = True
            stall.head = head
            stalls[name] = stall
        self._stalls = stalls

    def _ongoing_stall(self, name: str) -> _Stall | None:
        stall = self._stalls.get(name)
        stream = self._engine.health.streams.get(name)
        if stall is None or stream is None or stream.head.clock_tag != stall.head.clock_tag:
            return None
        return stall

    def _lacks_change(self, name: str, fresh: list[str]) -> bool:
        engine = self._engine
        own = engine.replica.registers.clock
        if engine.member is not None and not engine.member.active:
            return False  # a former member no longer exchanges changes
        if name == engine.identity.name:
            return any(not dominates(own, engine.clock_of(peer) or {}) for peer in fresh)
        clock = engine.clock_of(name)
        if clock is None or dominates(clock, own):
            return False
        return clock_hash(clock)[:TAG_BYTES] == engine.health.streams[name].head.clock_tag
