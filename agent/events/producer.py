"""The producer that turns the engine's changes into events about edits, members, cells and LUNs.

Cheap events are logged immediately. Cell events require rebuilding and comparing rows. That comparison is delayed so that it covers
many changes, and is rate-limited to a small share of the CPU. Changes that cannot produce an event trigger no comparison (see
`agent.events.change_filter`).
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from itertools import islice

from agent import __version__
from agent.edits.history.edit_json import applied_one, edit_line, is_late, short, why_applied, writer_of
from agent.events.change_filter import Entries, uneventful
from agent.events.kinds import AGENT_STOPPED
from agent.events.log import EventLog
from agent.events.matrix_events import Happening, MatrixEvents
from agent.view.cluster_view import Picture
from gossip.engine import Engine
from gossip.events import Alarm, Publish
from gossip.runner import boottime_ms
from store.booleans import who
from store.health.matrix import Reporter
from store.limits import limit
from store.replica.audit_user import person_of
from store.replica.auth.members import MEMBER_PREFIX, MemberState
from store.replica.clocks import Actor, Dot
from store.replica.registers import Fold

SETTLE_SECONDS = 0.1
"""The delay between a change and the comparison of rows."""
REST = 20
"""The pause after a comparison, as a multiple of its duration."""
LEAST_REST_SECONDS = 0.25
"""The minimum pause after a comparison. A change that is undone within a pause is never reported."""
LOOK_SECONDS = 10.0
"""How often to check for things that come without a notification, such as a compaction or the end of flapping."""
ALARM_AGAIN_SECONDS = 60.0
"""An alarm that repeats within this time produces no new event."""
KEYS_SHOWN = 16

_COLLECTED, _SNAPSHOTS = "edits_collected", "snapshots_taken"


class EventSources:
    """Observer of a node's engine and cluster view that writes to its event log."""

    def __init__(self, engine: Engine, picture: Picture, events: EventLog, standing: Callable[[str, int], str]) -> None:
        """Create the producer. `member_status(name, now_ms)` returns `online`, `suspect`, `offline`, `left` or `retired`."""
        self._engine = engine
        self._picture = picture
        self._events = events
        self._standing_of = standing
        self._wake = asyncio.Event()
        self._clock: dict[Actor, int] = dict(engine.replica.fold.clock)
        fold = engine.replica.fold
        self._conflicts = {key: fold.winner(key) for key in fold.conflicts}
        """The current winner of each key that is in conflict."""
        self._members = self._read_members()
        self._standing: dict[str, str] = {}
        self._flapping: set[str] = set()
        self._counted = self._counts()
        self._alarmed: dict[tuple[str, str], float] = {}
        self._matrix = MatrixEvents(picture)
        self._health: dict[str, Entries] = {}
        """Each node's cells at its last change."""

    def started(self) -> None:
        """Log the start of the agent. The current state becomes the reference and produces no events."""
        now = boottime_ms()
        self._standing = {name: self._standing_of(name, now) for name in self._members}
        self._picture.watch()
        name, epoch = self._engine.identity.name, self._engine.identity.epoch
        self._events.note("agent-started", f"the agent of {name} started", node=name, version=__version__, epoch=epoch)

    def stopped(self) -> None:
        """Log the outstanding matrix events and the clean shutdown."""
        self._look()
        name = self._engine.identity.name
        self._events.note(AGENT_STOPPED, f"the agent of {name} stopped", node=name)

    def news(self, change: Publish) -> None:
        """Log the cheap events for a change, and schedule a comparison of rows."""
        self._note_counts()
        if change.keys:
            self._note_edits()
            self._note_conflicts(change.keys)
            if any(key.startswith(MEMBER_PREFIX) for key in change.keys):
                self._note_members()
        if change.standing:
            self._note_standing(change.standing)
        if change.keys or change.standing:
            self._wake.set()
        for name in change.health:
            self._note_health(name)

    def alarmed(self, alarm: Alarm) -> None:
        """Log an alarm, unless the same alarm was logged recently."""
        now, key = time.monotonic(), (alarm.code, alarm.message)
        self._alarmed = {logged: at for logged, at in self._alarmed.items() if now - at < ALARM_AGAIN_SECONDS}
        if key not in self._alarmed and len(self._alarmed) < limit("events_at_once"):
            self._alarmed[key] = now
            self._events.note("alarm", alarm.message, code=alarm.code)

    async def run(self) -> None:
        """Compare rows after changes and write the event log, until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._events.run(), name="event-writer")
            group.create_task(self._look_forever(), name="event-sources")

    async def _look_forever(self) -> None:
        while True:
            try:
                async with asyncio.timeout(LOOK_SECONDS):
                    await self._wake.wait()
            except TimeoutError:
                self._note_counts()
                self._note_flapping(tuple(self._flapping))
                await self._picture.refreshed()
                self._look()
                continue
            await asyncio.sleep(SETTLE_SECONDS)
            self._wake.clear()
            await self._picture.ready()
            started = time.perf_counter()
            await self._picture.refreshed()
            self._look()
            await asyncio.sleep(max(LEAST_REST_SECONDS, REST * (time.perf_counter() - started)))

    # -- the configuration --------------------------------------------------------------------------------------------

    def _note_edits(self) -> None:
        replica = self._engine.replica
        ranges = {actor: (self._clock.get(actor, 0), counter) for actor, counter in replica.fold.clock.items()}
        self._clock = dict(replica.fold.clock)
        count = sum(new - old for old, new in ranges.values())
        max_events = limit("events_at_once")
        dots = (Dot(actor, counter) for actor, (old, new) in ranges.items() for counter in range(old + 1, min(new, old + max_events) + 1))
        arrived = sorted(islice(filter(None, map(replica.signed, dots)), max_events), key=lambda signed: sum(signed.edit.context.values()))
        for signed in arrived:  # in causal order
            edit = signed.edit
            keys = sorted(edit.changes)
            late, person = is_late(replica, edit), person_of(signed)
            self._events.note(
                "late-edit" if late else "edit",
                edit_line(edit, who(replica.signed_by(edit), person), late=late),
                edit=str(edit.dot),
                edit_kind=edit.kind,
                author=replica.signed_by(edit),
                person=person,
                reason=edit.reason,
                keys=keys[:KEYS_SHOWN],
                more_keys=max(0, len(keys) - KEYS_SHOWN),
            )
        if (omitted := count - len(arrived)) > 0:
            self._more("edit", omitted, f"{omitted} more edits arrived: see `pathmesh config history`")

    def _note_conflicts(self, keys: Iterable[str]) -> None:
        fold = self._engine.replica.fold
        opened = [key for key in sorted(keys) if fold.in_conflict(key) and key not in self._conflicts]
        resolved = [key for key in sorted(keys) if not fold.in_conflict(key) and key in self._conflicts]
        still_open = [key for key in sorted(keys) if fold.in_conflict(key) and key in self._conflicts]
        changed = [key for key in still_open if fold.winner(key) != self._conflicts[key]]
        self._conflicts.update({key: fold.winner(key) for key in (*opened, *changed)})
        for key in resolved:
            del self._conflicts[key]
        opened_events = []
        for key in opened[: limit("events_at_once") + 1]:
            siblings = fold.siblings(key)
            writers = sorted({writer_of(self._engine.replica, s) for s in siblings})
            message = f"{key} has concurrent values, by {', '.join(writers)}: {applied_one(fold, key)}, because {why_applied(fold, key)}"
            edits = [str(s.dot) for s in siblings]
            opened_events.append(Happening(message, {"key": key, "edits": edits, "applied": _applied(fold, key), "writers": writers}))
        self._tell("conflict-opened", opened_events, len(opened))
        changed_events = []
        for key in changed[: limit("events_at_once") + 1]:
            message = f"{key} is still in conflict: {applied_one(fold, key)} instead, because {why_applied(fold, key)}"
            changed_events.append(Happening(message, {"key": key, "applied": _applied(fold, key)}))
        self._tell("conflict-changed", changed_events, len(changed))
        resolved_events = []
        for key in resolved[: limit("events_at_once") + 1]:
            winner = fold.winner(key)
            writers, edit = ([writer_of(self._engine.replica, winner)], str(winner.dot)) if winner else ([], None)
            by = f" by {writers[0]} (edit {short(winner.dot)})" if winner is not None else ""
            resolved_events.append(Happening(f"the conflict of {key} was resolved{by}", {"key": key, "edit": edit, "writers": writers}))
        self._tell("conflict-resolved", resolved_events, len(resolved))

    def _read_members(self) -> dict[str, tuple[Actor, MemberState]]:
        return {name: (member.actor, member.state) for name, member in self._engine.replica.registry.by_name.items()}

    def _note_members(self) -> None:
        before, self._members = self._members, self._read_members()
        by_kind: dict[str, list[Happening]] = {}
        for name, (actor, state) in self._members.items():
            if before.get(name) != (actor, state):
                by_kind.setdefault(f"member-{state.value}", []).append(Happening(f"{name} {_CAME[state]} the cluster", {"node": name}))
        for kind, drafts in by_kind.items():
            self._tell(kind, drafts)

    # -- nodes --------------------------------------------------------------------------------------------------------

    def _note_health(self, name: str) -> None:
        before, after = self._health.pop(name, {}), self._picture.entries(name)
        if after:
            self._health[name] = after
        if not self._wake.is_set() and not (self._engine.published_reporter(name) is Reporter.FRESH and uneventful(before, after)):
            self._wake.set()

    def _note_standing(self, names: Iterable[str]) -> None:
        """Log changes of peer status. While a node is flapping, log only a status that is worse than the last one logged."""
        now = boottime_ms()
        drafts = []
        for name in sorted(names):
            if name not in self._members:
                self._standing.pop(name, None)
                continue
            before, after = self._standing.get(name, "offline"), self._standing_of(name, now)
            if name in self._flapping and _no_worse(after, before):
                continue
            self._standing[name] = after
            if before != after:
                drafts.append(Happening(f"{name} is {after}, was {before}", {"node": name, "before": before, "after": after}))
        self._tell("node", drafts)
        self._note_flapping(names)

    def _note_flapping(self, names: Iterable[str]) -> None:
        now, settled = boottime_ms(), []
        for name in sorted(names):
            if self._members.get(name, _NOBODY)[1] is not MemberState.JOINED:
                self._flapping.discard(name)
                continue
            flaps = self._engine.liveness.flapping(name, now)
            if flaps != (name in self._flapping):
                (self._flapping.add if flaps else self._flapping.discard)(name)
                text = "comes and goes" if flaps else "no longer comes and goes"
                self._events.note("node-flapping", f"{name} {text}", node=name, flapping=flaps)
                if not flaps:
                    settled.append(name)
        if settled:
            self._note_standing(settled)

    def _counts(self) -> dict[str, int]:
        counters = self._engine.counters
        return {_COLLECTED: counters.get(_COLLECTED, 0), _SNAPSHOTS: counters.get(_SNAPSHOTS, 0)}

    def _note_counts(self) -> None:
        before, self._counted = self._counted, self._counts()
        if (compacted := self._counted[_COLLECTED] - before[_COLLECTED]) > 0:
            remaining = len(self._engine.replica)
            self._events.note(
                "log-collected", f"{compacted} edits that everybody has left the log, {remaining} are kept", edits=compacted, kept=remaining
            )
        if self._counted[_SNAPSHOTS] > before[_SNAPSHOTS]:
            clock = self._engine.replica.fold.clock
            received = sum(counter - self._clock.get(actor, 0) for actor, counter in clock.items())
            self._clock = dict(clock)
            self._events.note("snapshot-taken", f"a snapshot brought {received} edits that a peer's log no longer has", edits=received)

    def _look(self) -> None:
        """Log the changes in the matrix since the last comparison."""
        drafts = self._matrix.look(time.monotonic())
        self._tell("path-lost", drafts["path-lost"])
        self._tell("path-failed", drafts["path-failed"])
        self._tell("path-back", drafts["path-back"])
        self._tell("paths-expected", drafts["paths-expected"])
        self._tell("lun", drafts["lun"])
        self._tell("apply", drafts["apply"])
        self._tell("cell", drafts["cell"])
        self._tell("cells", drafts["cells"])
        self._tell("flapping", drafts["flapping"])
        self._tell("settled", drafts["settled"])

    # -- logging ------------------------------------------------------------------------------------------------------

    def _tell(self, kind: str, drafts: Sequence[Happening], count: int | None = None) -> None:
        """Log the drafts up to the burst limit, and one summary event for the rest. `count` is the total if `drafts` is truncated."""
        logged = drafts[: limit("events_at_once")]
        for message, fields in logged:
            self._events.note(kind, message, **fields)
        omitted = (len(drafts) if count is None else count) - len(logged)
        if omitted > 0:
            self._more(kind, omitted, f"{omitted} more events of the kind {kind} at once: look at the whole")

    def _more(self, kind: str, count: int, message: str) -> None:
        self._events.note("more", message, of=kind, count=count)


def _applied(fold: Fold, key: str) -> str | None:
    winner = fold.winner(key)
    return str(winner.dot) if winner is not None else None


_COMES_AND_GOES = ("online", "suspect", "offline")
"""The statuses of a member that may come back, in order of increasing severity."""


def _no_worse(after: str, before: str) -> bool:
    return {after, before} <= set(_COMES_AND_GOES) and _COMES_AND_GOES.index(after) <= _COMES_AND_GOES.index(before)


_NOBODY = (b"", MemberState.RETIRED)
_CAME = {MemberState.JOINED: "joined", MemberState.LEFT: "left", MemberState.RETIRED: "was retired from"}
