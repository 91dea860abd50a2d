"""The producer that turns the gossip engine's changes into events about edits, members, and LUN health per node and overall.

Cheap events are logged immediately. Cell events require rebuilding and comparing rows. That comparison is delayed so that it covers
many changes, and is rate-limited to a small share of the CPU.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from typing import Any, Protocol

from agent import __version__
from agent.base.debounce import Debouncer
from agent.cluster.diagnosis.outages import Outages
from agent.cluster.events.cause_events import BEGAN, CHANGED, ENDED, SETTLE_SECONDS, CauseEvents
from agent.cluster.events.direct_use_events import DirectUseEvents
from agent.cluster.events.kinds import AGENT_STOPPED
from agent.cluster.events.log import EventLog
from agent.cluster.events.matrix_events import Drafts, EventDraft, MatrixEvents
from agent.cluster.events.open_outages import OpenOutages
from agent.cluster.events.pacing import BurstPause, pause_for_cost
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.history.edit_json import describe_winner, edit_line, explain_winner, is_late, writer_of
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.codes.finding import Finding
from store.errors import format_author
from store.health.matrix import Freshness
from store.limits import limit
from store.replica.audit_user import audit_user_of
from store.replica.auth.members import MEMBER_PREFIX, MemberState
from store.replica.clocks import Actor, Dot, short_edit_id
from store.replica.registers import RegisterMap

COMPARE_DELAY_SECONDS = 0.1
"""The delay between a change and the comparison of rows."""
IDLE_COMPARE_SECONDS = 10.0
"""How often to check for things that come without a notification, such as a compaction or the end of flapping."""
ALARM_REPEAT_SECONDS = 60.0
"""An alarm that repeats within this time produces no new event."""
STEADY_STATUS_MS = 15_000
"""A better status of a flapping node is logged after it has lasted this long."""
MAX_KEYS_PER_EVENT = 16

_MATRIX_KINDS = ("path-lost", "path-failed", "path-back", "paths-expected", "lun", "apply", "cell", "cells", "flapping", "settled")
"""The kinds of event that a comparison of rows produces, in the order in which they are logged."""
_COMPACTED, _SNAPSHOTS = "edits_collected", "snapshots_taken"


class EventSource(Protocol):
    """A feature's events. `kinds` lists them in the order in which they are logged."""

    kinds: Sequence[str]

    def start(self, history: Iterable[Mapping[str, Any]]) -> None:
        """Adopt the current state. `history` has the recent events of these kinds, oldest first."""

    def on_change(self, change: Publish) -> Drafts:
        """Return the events that a change causes, by kind."""


class EventProducer:
    """Observer of a node's engine and cluster view that writes to its event log."""

    def __init__(
        self,
        engine: Engine,
        view: ClusterView,
        events: EventLog,
        member_status: Callable[[str, int], str],
        sources: Sequence[EventSource] = (),
        *,
        after_comparison: Iterable[Callable[[], None]] = (),
        is_listener_behind: Callable[[], bool] = lambda: False,
    ) -> None:
        """Create the producer. `member_status(name, now_ms)` returns `online`, `suspect`, `offline`, `left` or `retired`."""
        self.after_comparison = list(after_comparison)
        """Called while the diagnosis is current: shortly after each change, and every `IDLE_COMPARE_SECONDS`."""
        self._is_listener_behind = is_listener_behind
        """Whether a listener has skipped the last comparison, and needs another one soon."""
        self._engine = engine
        self._view = view
        self._events = events
        self._member_status = member_status
        self._debouncer = Debouncer(COMPARE_DELAY_SECONDS)
        self._burst_pause = BurstPause(view)
        self._clock: dict[Actor, int] = dict(engine.replica.registers.clock)
        registers = engine.replica.registers
        self._conflicts = {key: registers.winner(key) for key in registers.conflicts}
        """The current winner of each key that is in conflict."""
        self._members = self._read_members()
        self._logged_status: dict[str, str] = {}
        self._status_since: dict[str, tuple[str, int]] = {}
        """Each member's current status, and when it began."""
        self._flapping: set[str] = set()
        self._last_counters = self._read_counters()
        self._recent_alarms: dict[tuple[str, str], float] = {}
        self._causes = CauseEvents()
        self._open_outages = OpenOutages()
        self._matrix = MatrixEvents(view, self._causes.group_by_cause)
        self._direct_use = DirectUseEvents(view, events)
        self._sources = sources
        self._epochs: dict[str, int] = {name: stream.head.epoch for name, stream in engine.health.streams.items()}
        """The boot counter of each node's agent at its last change."""

    def on_start(self) -> None:
        """Log the start of the agent. The current state becomes the reference and produces no events."""
        now = boottime_ms()
        self._logged_status = {name: self._member_status(name, now) for name in self._members}
        self._view.matrix.track_row_changes()
        self._open_outages = OpenOutages(self._events.recent((BEGAN, CHANGED, ENDED)), time.monotonic())
        for source in self._sources:
            source.start(self._events.recent(source.kinds))
        name, epoch = self._engine.identity.name, self._engine.identity.epoch
        self._events.append("agent-started", f"the agent on {name} started", node=name, version=__version__, epoch=epoch)

    def on_stop(self) -> None:
        """Log the outstanding matrix events and the clean shutdown."""
        self._log_matrix_changes()
        name = self._engine.identity.name
        self._events.append(AGENT_STOPPED, f"the agent on {name} stopped", node=name)

    def on_change(self, change: Publish) -> None:
        """Log the cheap events for a change, and schedule a comparison of rows."""
        self._log_counters()
        if change.keys:
            self._log_edits()
            self._log_conflicts(change.keys)
            if any(key.startswith(MEMBER_PREFIX) for key in change.keys):
                self._log_members()
        if change.freshness:
            self._log_peer_status(change.freshness)
        if change.keys or change.freshness or change.health:
            self._burst_pause.record_change(time.monotonic())
            self._debouncer.trigger()
        for name in change.health:
            self._check_restart(name)
            self._direct_use.check(name)
            self._burst_pause.record_report(name)
        for source in self._sources:
            drafts = source.on_change(change)
            for kind in source.kinds if drafts else ():
                self._log_drafts(kind, drafts[kind])

    def on_alarm(self, alarm: Finding) -> None:
        """Log an alarm, unless the same alarm was logged recently."""
        now, key = time.monotonic(), (alarm.code, alarm.message)
        self._recent_alarms = {logged: at for logged, at in self._recent_alarms.items() if now - at < ALARM_REPEAT_SECONDS}
        if key not in self._recent_alarms and len(self._recent_alarms) < limit("events_at_once"):
            self._recent_alarms[key] = now
            self._events.append("alarm", alarm.message, code=alarm.code, parameters=dict(alarm.parameters))

    async def run(self) -> None:
        """Compare rows after changes and write the event log, until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._events.run(), name="event-writer")
            group.create_task(self._compare_forever(), name="event-sources")

    async def _compare_forever(self) -> None:
        while True:
            is_pending = self._causes.pending or self._is_listener_behind()
            if not await self._debouncer.wait(SETTLE_SECONDS if is_pending else IDLE_COMPARE_SECONDS):
                self._log_counters()
                await self._compare()
                continue
            await self._view.prepare_config()
            started = time.perf_counter()
            await self._compare()
            self._debouncer.pause(pause_for_cost(time.perf_counter() - started))
            await self._burst_pause.wait()

    async def _compare(self) -> None:
        self._log_peer_status(tuple(self._flapping))
        await self._view.prepare_diagnosis()
        self._log_matrix_changes()
        for listener in self.after_comparison:
            listener()

    # -- the configuration --------------------------------------------------------------------------------------------

    def _log_edits(self) -> None:
        replica = self._engine.replica
        ranges = {actor: (self._clock.get(actor, 0), counter) for actor, counter in replica.registers.clock.items()}
        self._clock = dict(replica.registers.clock)
        count = sum(new - old for old, new in ranges.values())
        max_events = limit("events_at_once")
        dots = (Dot(actor, counter) for actor, (old, new) in ranges.items() for counter in range(old + 1, min(new, old + max_events) + 1))
        arrived = sorted(islice(filter(None, map(replica.signed, dots)), max_events), key=lambda signed: sum(signed.edit.context.values()))
        for signed in arrived:  # in causal order
            edit = signed.edit
            keys = sorted(edit.changes)
            late, person = is_late(replica, edit), audit_user_of(signed)
            self._events.append(
                "late-edit" if late else "edit",
                edit_line(edit, format_author(replica.signed_by(edit), person), late=late),
                edit=str(edit.dot),
                edit_kind=edit.kind,
                author=replica.signed_by(edit),
                person=person,
                reason=edit.reason,
                keys=keys[:MAX_KEYS_PER_EVENT],
                more_keys=max(0, len(keys) - MAX_KEYS_PER_EVENT),
            )
        if (omitted := count - len(arrived)) > 0:
            self._events.append("more", f"{omitted} more changes were received (see `pathmesh config history`)", of="edit", count=omitted)

    def _log_conflicts(self, keys: Iterable[str]) -> None:
        registers = self._engine.replica.registers
        opened = [key for key in sorted(keys) if registers.in_conflict(key) and key not in self._conflicts]
        resolved = [key for key in sorted(keys) if not registers.in_conflict(key) and key in self._conflicts]
        still_open = [key for key in sorted(keys) if registers.in_conflict(key) and key in self._conflicts]
        changed = [key for key in still_open if registers.winner(key) != self._conflicts[key]]
        self._conflicts.update({key: registers.winner(key) for key in (*opened, *changed)})
        for key in resolved:
            del self._conflicts[key]
        opened_events = []
        for key in opened[: limit("events_at_once") + 1]:
            siblings = registers.siblings(key)
            writers = sorted({writer_of(self._engine.replica, s) for s in siblings})
            outcome = f"{describe_winner(registers, key)}, because {explain_winner(registers, key)}"
            message = f"{key} has conflicting changes by {', '.join(writers)}: {outcome}"
            edits = [str(s.dot) for s in siblings]
            opened_events.append(
                EventDraft(message, {"key": key, "edits": edits, "applied": _winning_edit(registers, key), "writers": writers})
            )
        self._log_drafts("conflict-opened", opened_events, len(opened))
        changed_events = []
        for key in changed[: limit("events_at_once") + 1]:
            message = f"{key} is still in conflict: {describe_winner(registers, key)} instead, because {explain_winner(registers, key)}"
            changed_events.append(EventDraft(message, {"key": key, "applied": _winning_edit(registers, key)}))
        self._log_drafts("conflict-changed", changed_events, len(changed))
        resolved_events = []
        for key in resolved[: limit("events_at_once") + 1]:
            winner = registers.winner(key)
            writers, edit = ([writer_of(self._engine.replica, winner)], str(winner.dot)) if winner else ([], None)
            by = f" by {writers[0]} (change {short_edit_id(winner.dot)})" if winner is not None else ""
            resolved_events.append(EventDraft(f"the conflict in {key} was resolved{by}", {"key": key, "edit": edit, "writers": writers}))
        self._log_drafts("conflict-resolved", resolved_events, len(resolved))

    def _read_members(self) -> dict[str, tuple[Actor, MemberState]]:
        return {name: (member.actor, member.state) for name, member in self._engine.replica.registry.by_name.items()}

    def _log_members(self) -> None:
        before, self._members = self._members, self._read_members()
        by_kind: dict[str, list[EventDraft]] = {}
        for name, (actor, state) in self._members.items():
            if before.get(name) != (actor, state):
                draft = EventDraft(f"{name} {_MEMBER_VERBS[state]} the cluster", {"node": name})
                by_kind.setdefault(f"member-{state.value}", []).append(draft)
        for kind, drafts in by_kind.items():
            self._log_drafts(kind, drafts)

    # -- nodes --------------------------------------------------------------------------------------------------------

    def _check_restart(self, name: str) -> None:
        before = self._epochs.pop(name, None)
        if (stream := self._engine.health.streams.get(name)) is not None:
            self._epochs[name] = stream.head.epoch
            if stream.head.epoch != before:
                self._matrix.record_restart(name)

    def _log_peer_status(self, names: Iterable[str]) -> None:
        """Log changes of peer status. While a node is flapping, log only a status that is worse than the last one logged, or steady."""
        now = boottime_ms()
        drafts = []
        for name in sorted(names):
            if name not in self._members:
                self._logged_status.pop(name, None)
                self._status_since.pop(name, None)
                continue
            before, after = self._logged_status.get(name, "offline"), self._member_status(name, now)
            if name not in self._status_since or self._status_since[name][0] != after:
                self._status_since[name] = (after, now)
            is_steady = now - self._status_since[name][1] >= STEADY_STATUS_MS
            if name in self._flapping and _no_worse(after, before) and not is_steady:
                continue
            self._logged_status[name] = after
            if before != after:
                drafts.append(EventDraft(f"{name} is {after}, was {before}", {"node": name, "before": before, "after": after}))
        self._log_drafts("node", drafts)
        self._log_flapping(names)

    def _log_flapping(self, names: Iterable[str]) -> None:
        now, settled = boottime_ms(), []
        for name in sorted(names):
            if self._members.get(name, _NO_MEMBER)[1] is not MemberState.JOINED:
                self._flapping.discard(name)
                continue
            flaps = self._engine.failure_detector.flapping(name, now)
            if flaps != (name in self._flapping):
                (self._flapping.add if flaps else self._flapping.discard)(name)
                text = "is flapping between online and unreachable" if flaps else "stopped flapping"
                self._events.append("node-flapping", f"{name} {text}", node=name, flapping=flaps)
                if not flaps:
                    settled.append(name)
        if settled:
            self._log_peer_status(settled)

    def _read_counters(self) -> dict[str, int]:
        counters = self._engine.counters
        return {_COMPACTED: counters.get(_COMPACTED, 0), _SNAPSHOTS: counters.get(_SNAPSHOTS, 0)}

    def _log_counters(self) -> None:
        before, self._last_counters = self._last_counters, self._read_counters()
        if (compacted := self._last_counters[_COMPACTED] - before[_COMPACTED]) > 0:
            remaining = len(self._engine.replica)
            message = f"compaction removed {compacted} changes that all nodes have from the log, and kept {remaining}"
            self._events.append("log-collected", message, edits=compacted, kept=remaining)
        if self._last_counters[_SNAPSHOTS] > before[_SNAPSHOTS]:
            clock = self._engine.replica.registers.clock
            received = sum(counter - self._clock.get(actor, 0) for actor, counter in clock.items())
            self._clock = dict(clock)
            self._events.append("snapshot-taken", f"received {received} changes in a snapshot from another node", edits=received)

    def _log_matrix_changes(self) -> None:
        """Log the changes in the matrix since the last comparison, without yielding to the event loop."""
        now, outages = time.monotonic(), self._view.outages()
        cause_events = self._cause_events(outages, now)
        drafts, totals = self._matrix.collect(now, outages)
        for kind in _MATRIX_KINDS:
            self._log_drafts(kind, drafts[kind], totals.get(kind))
        for kind, (message, fields) in cause_events[: limit("events_at_once")]:
            self._events.append(kind, message, **fields)

    def _cause_events(self, outages: Outages, now: float) -> list[tuple[str, EventDraft]]:
        if self._open_outages:
            have_all_reported = all(state in (Freshness.FRESH, Freshness.LEFT) for state in self._view.freshness_by_node().values())
            if not have_all_reported and self._open_outages.is_early(now):
                return []
            self._causes.resume(self._open_outages.pop_known(outages, self._view.san(), have_all_reported=have_all_reported), now)
        return self._causes.update(outages, self._view.san_outages.unknown_links(), now)

    # -- logging ------------------------------------------------------------------------------------------------------

    def _log_drafts(self, kind: str, drafts: Sequence[EventDraft], count: int | None = None) -> None:
        """Log the drafts up to the burst limit, and one summary event for the rest. `count` is the total if `drafts` is truncated."""
        logged = drafts[: limit("events_at_once")]
        for message, fields in logged:
            self._events.append(kind, message, **fields)
        omitted = (len(drafts) if count is None else count) - len(logged)
        if omitted > 0:
            message = f"{omitted} more {kind} events were omitted (see `pathmesh status` for the current state)"
            cause = drafts[len(logged)].fields.get("cause") if len(drafts) > len(logged) else None
            self._events.append("more", message, of=kind, count=omitted, **({"cause": cause} if cause else {}))


def _winning_edit(registers: RegisterMap, key: str) -> str | None:
    winner = registers.winner(key)
    return str(winner.dot) if winner is not None else None


_PEER_STATUSES = ("online", "suspect", "offline")
"""The statuses of a member that may come back, in order of increasing severity."""


def _no_worse(after: str, before: str) -> bool:
    return {after, before} <= set(_PEER_STATUSES) and _PEER_STATUSES.index(after) <= _PEER_STATUSES.index(before)


_NO_MEMBER = (b"", MemberState.RETIRED)
_MEMBER_VERBS = {MemberState.JOINED: "joined", MemberState.LEFT: "left", MemberState.RETIRED: "was retired from"}
