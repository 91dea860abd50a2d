"""A SWIM-style failure detector that classifies members as online, suspect or offline.

The status is a local estimate, separate from the durable registry. Evidence of life is an authenticated frame from the member, a
relayed heartbeat with its age, or a third member's reply to a probe. Silence leads to a ping, then to suspicion and indirect probes
through three other members, and then to offline. A connection loss reported by the kernel takes the same steps faster, and only
evidence newer than the loss counts.

A member that leaves a ping unanswered is *escalated*: it is pinged at every fast tick. Many unanswered pings while other members
respond are stronger evidence than silence, so the member is declared offline early. Only a few members are escalated at a time,
because more pings would make widespread delays worse.

The detector accounts for its own health, as in Lifeguard (Dadgar et al., 2017). If this process was paused or delayed, it shifts
its timestamps by the lost time instead of suspecting others. If all members fall silent together, this node is probably isolated,
and the timeouts double.

See also van Renesse's gossip failure detector and SWIM (Das et al., 2002).
"""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial

PING_AFTER_MS = 2_000
PING_EVERY_MS = 1_000
DIRECT_PING_AFTER_MS = 12_000
DIRECT_PING_EVERY_MS = 4_000
"""Ping interval for a member that is only known through relayed evidence, to find out whether it is directly reachable."""
SUSPECT_AFTER_MS = 3_200
OFFLINE_AFTER_MS = 7_000
ESCALATED_OFFLINE_AFTER_MS = 3_700
ESCALATE_AFTER_MS = 450
"""How long the first ping may remain unanswered before the member is escalated."""
ESCALATED_PING_EVERY_MS = 90
ESCALATED_PINGS = 8
"""Unanswered pings required for an early verdict. A node whose ticks are delayed takes longer to send them."""
ESCALATED_PROBE_AT = 3
"""The ping that is accompanied by indirect probes, early enough to clear a member that only other nodes can reach."""
MAX_ESCALATED = 3
LOST_SUSPECT_AFTER_MS = 400
LOST_OFFLINE_AFTER_MS = 1_800
LOST_MARGIN_MS = 200
"""How much newer than a connection loss evidence must be, because a relayed age excludes the time in transit."""
PROCESS_PAUSE_MS = 1_500
"""A longer gap between two ticks means that this process was paused or delayed."""
ISOLATION_MIN_MEMBERS = 3
"""If there are at least this many members and all are silent, this node is probably the one that is isolated."""
FLAP_COUNT = 3
FLAP_WINDOW_MS = 300_000
"""A member that was lost `FLAP_COUNT` times within this window is flapping."""

assert PING_AFTER_MS < SUSPECT_AFTER_MS < ESCALATED_OFFLINE_AFTER_MS < OFFLINE_AFTER_MS
assert LOST_SUSPECT_AFTER_MS < LOST_OFFLINE_AFTER_MS


class PeerStatus(StrEnum):
    """This node's estimate of a member's state."""

    ONLINE = "online"
    SUSPECT = "suspect"
    OFFLINE = "offline"


@dataclass(slots=True)
class _MemberRecord:
    alive_ms: int
    direct_ms: int
    status: PeerStatus
    link_lost_ms: int | None = None
    pinged_ms: int = -(10**9)
    unanswered: int = 0
    """The number of pings sent during the current silence."""
    first_ping_ms: int = 0
    escalated_since_ms: int = -(10**12)
    """The time of the first unanswered ping in the last escalation. Older evidence delays the verdict but clears no suspicion."""
    losses: deque[int] = field(default_factory=partial(deque, maxlen=FLAP_COUNT))


@dataclass(frozen=True, slots=True)
class DetectorActions:
    """The result of a tick: the members to ping, those to probe, and those whose status changed."""

    ping: tuple[str, ...] = ()
    probe: tuple[str, ...] = ()
    changed: tuple[str, ...] = ()


class FailureDetector:
    """The status of all other members. Times are milliseconds of one clock that keeps running during suspend."""

    def __init__(self, now_ms: int) -> None:
        self.slack_ms = 0
        """How much longer the heartbeat interval is than in a small cluster."""
        self.refuted = 0
        """The number of suspicions that turned out to be false."""
        self._watched: dict[str, _MemberRecord] = {}
        self._ticked_ms = now_ms
        self._isolated = False
        self._escalating = False
        self._direct_ms = now_ms
        """When a message last arrived directly from any member."""

    def watch(self, names: Iterable[str], now_ms: int) -> None:
        """Monitor exactly these members. A new member is offline until there is evidence of life."""
        wanted = set(names)
        for name in sorted(self._watched.keys() - wanted):
            del self._watched[name]
        for name in sorted(wanted - self._watched.keys()):
            self._watched[name] = _MemberRecord(alive_ms=now_ms - OFFLINE_AFTER_MS, direct_ms=-(10**12), status=PeerStatus.OFFLINE)

    def status(self, name: str) -> PeerStatus:
        """Return the member's status. A member that is not monitored is offline."""
        watch = self._watched.get(name)
        return watch.status if watch else PeerStatus.OFFLINE

    def record_alive(self, name: str, now_ms: int, age_ms: int = 0, *, direct: bool = False) -> bool:
        """Record that the member was alive `age_ms` ago, and return whether that brought it online."""
        watch = self._watched.get(name)
        if watch is None:
            return False
        watch.alive_ms = max(watch.alive_ms, now_ms - age_ms)
        if direct:
            watch.direct_ms = self._direct_ms = now_ms
        if age_ms < PING_AFTER_MS:
            watch.unanswered = 0
        if watch.status is not PeerStatus.ONLINE and self._implied_status(watch, now_ms) is PeerStatus.ONLINE:
            self.refuted += watch.status is PeerStatus.SUSPECT
            watch.status = PeerStatus.ONLINE
            return True
        return False

    @property
    def verdict_pending(self) -> bool:
        """Whether a verdict is due soon, because a member is escalated, or has lost its connection and is not offline yet."""
        return self._escalating or any(w.link_lost_ms is not None and w.status is not PeerStatus.OFFLINE for w in self._watched.values())

    def flapping(self, name: str, now_ms: int) -> bool:
        """Return whether the member was lost repeatedly within `FLAP_WINDOW_MS`."""
        watch = self._watched.get(name)
        return watch is not None and len(watch.losses) == FLAP_COUNT and now_ms - watch.losses[0] < FLAP_WINDOW_MS

    def direct_age_ms(self, name: str, now_ms: int) -> int | None:
        """Return the time since the member's last direct message, or None if there was none or it is not monitored."""
        watch = self._watched.get(name)
        return None if watch is None or watch.direct_ms < 0 else now_ms - watch.direct_ms

    def pinged_ago_ms(self, name: str, now_ms: int) -> int:
        """Return the time since the last ping for the member, or a very large value if there was none or it is not monitored."""
        watch = self._watched.get(name)
        return now_ms - (-(10**9) if watch is None else watch.pinged_ms)

    def link_up(self, name: str) -> None:
        """Record that the connection to the member is established."""
        if (watch := self._watched.get(name)) is not None:
            watch.link_lost_ms = None

    def link_down(self, name: str, now_ms: int) -> None:
        """Record that the connection to the member was lost. From now on, only newer evidence counts."""
        if (watch := self._watched.get(name)) is not None and watch.link_lost_ms is None:
            watch.link_lost_ms = now_ms

    def tick(self, now_ms: int) -> DetectorActions:
        """Re-evaluate every member's status, and return the pings and probes to send."""
        gap = now_ms - self._ticked_ms
        self._ticked_ms = now_ms
        if gap > PROCESS_PAUSE_MS:
            self._discount_pause(gap, now_ms)
        ping, probe, changed = [], [], []
        present = silent_count = 0
        escalated = self._escalated(now_ms)
        self._escalating = bool(escalated)
        for name, watch in self._watched.items():
            if name in escalated:
                watch.escalated_since_ms = watch.first_ping_ms
            status = PeerStatus.OFFLINE if name in escalated and self._has_timed_out(watch, now_ms) else self._implied_status(watch, now_ms)
            if status is not watch.status and not (watch.status is PeerStatus.OFFLINE and status is PeerStatus.SUSPECT):
                if watch.status is PeerStatus.ONLINE:
                    watch.losses.append(now_ms)
                watch.status = status
                changed.append(name)
                if status is PeerStatus.SUSPECT:
                    probe.append(name)
            silent_ms = now_ms - watch.alive_ms
            if watch.status is not PeerStatus.OFFLINE:
                present += 1
                silent_count += silent_ms >= PING_AFTER_MS
            since_ping, interval = now_ms - watch.pinged_ms, ESCALATED_PING_EVERY_MS if name in escalated else PING_EVERY_MS
            due_ping = silent_ms >= PING_AFTER_MS + self.slack_ms and (not watch.unanswered or since_ping >= interval)
            needs_direct_ping = now_ms - watch.direct_ms >= DIRECT_PING_AFTER_MS and since_ping >= DIRECT_PING_EVERY_MS
            if (due_ping or needs_direct_ping) and watch.link_lost_ms is None:
                watch.pinged_ms = now_ms
                ping.append(name)
                if not watch.unanswered:
                    watch.first_ping_ms = now_ms
                watch.unanswered += due_ping
                if name in escalated and watch.unanswered == ESCALATED_PROBE_AT and name not in probe:
                    probe.append(name)
            elif due_ping and watch.status is PeerStatus.ONLINE and since_ping >= PING_EVERY_MS:
                watch.pinged_ms = now_ms
                probe.append(name)  # there is no connection to ping through
        self._isolated = present >= ISOLATION_MIN_MEMBERS and silent_count == present
        return DetectorActions(tuple(ping), tuple(probe), tuple(changed))

    def _escalated(self, now_ms: int) -> list[str]:
        """Return the members whose reply is overdue, or none if there are too many.

        Large clusters do not escalate, because most members have no direct connection to be pinged through.
        """
        if self._isolated or self.slack_ms or len(self._watched) == 1:
            return []
        late = [
            name
            for name, watch in self._watched.items()
            if watch.unanswered and now_ms - watch.first_ping_ms >= ESCALATE_AFTER_MS
            if watch.status is not PeerStatus.OFFLINE and watch.link_lost_ms is None
        ]
        return late if len(late) <= MAX_ESCALATED else []

    def _has_timed_out(self, watch: _MemberRecord, now_ms: int) -> bool:
        """Return whether an escalated member has exhausted its time and pings while this node could receive from others."""
        is_receiving = self._direct_ms >= watch.first_ping_ms + ESCALATE_AFTER_MS
        is_overdue = watch.unanswered >= ESCALATED_PINGS and now_ms - watch.alive_ms >= ESCALATED_OFFLINE_AFTER_MS
        return is_receiving and is_overdue

    def _discount_pause(self, gap: int, now_ms: int) -> None:
        """Discount a pause of this process, so that it does not count as the members' silence."""
        for watch in self._watched.values():
            if watch.status is PeerStatus.OFFLINE:
                continue  # only new evidence brings it back
            # Evidence may have arrived between the wakeup and this tick, so timestamps must not move into the future.
            watch.alive_ms = min(now_ms, watch.alive_ms + gap)
            watch.unanswered = 0
            if watch.link_lost_ms is not None:
                watch.link_lost_ms = min(now_ms, watch.link_lost_ms + gap)

    def _implied_status(self, watch: _MemberRecord, now_ms: int) -> PeerStatus:
        """Return the status that the current evidence implies."""
        silent_ms = now_ms - watch.alive_ms
        factor = 2 if self._isolated and watch.status is not PeerStatus.OFFLINE else 1
        if silent_ms >= factor * (OFFLINE_AFTER_MS + 4 * self.slack_ms):
            return PeerStatus.OFFLINE
        if watch.link_lost_ms is not None and watch.alive_ms <= watch.link_lost_ms + LOST_MARGIN_MS:
            lost_ms = now_ms - watch.link_lost_ms
            if lost_ms >= LOST_OFFLINE_AFTER_MS:
                return PeerStatus.OFFLINE
            if lost_ms >= LOST_SUSPECT_AFTER_MS:
                return PeerStatus.SUSPECT
        if watch.status is not PeerStatus.ONLINE and watch.alive_ms < watch.escalated_since_ms:
            return watch.status
        return PeerStatus.SUSPECT if silent_ms >= factor * (SUSPECT_AFTER_MS + 2 * self.slack_ms) else PeerStatus.ONLINE
