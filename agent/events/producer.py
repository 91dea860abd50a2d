"""Turns the engine's news into events: what edits did, who came and went, which cells and LUNs read otherwise than before.

What is cheap is told at once. Cells are told by comparing rows, which are worked out anew for that: some time after the news, so that many
of them cost one look, and never so often that it costs more than a small part of the processor. News of which there is
certainly nothing to tell cost no look (`agent.events.change_filter`).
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
"""How long after news the rows are compared."""
REST = 20
"""After a comparison the next waits so many times as long as it took,"""
LEAST_REST_SECONDS = 0.25
"""and at least so long. What comes and goes within a rest is never told."""
LOOK_SECONDS = 10.0
"""How soon what comes without news is noticed: a collection, the end of flapping."""
ALARM_AGAIN_SECONDS = 60.0
"""An alarm that is raised again within this time is no new event."""
KEYS_SHOWN = 16

_COLLECTED, _SNAPSHOTS = "edits_collected", "snapshots_taken"


class EventSources:
    """Watches one node's engine and picture for its event log."""

    def __init__(self, engine: Engine, picture: Picture, events: EventLog, standing: Callable[[str, int], str]) -> None:
        """`standing(name, now_ms)` says how a member stands: `online`, `suspect`, `offline`, `left` or `retired`."""
        self._engine = engine
        self._picture = picture
        self._events = events
        self._standing_of = standing
        self._wake = asyncio.Event()
        self._clock: dict[Actor, int] = dict(engine.replica.fold.clock)
        fold = engine.replica.fold
        self._conflicts = {key: fold.winner(key) for key in fold.conflicts}
        """The keys in conflict, each with what is applied."""
        self._members = self._read_members()
        self._standing: dict[str, str] = {}
        self._flapping: set[str] = set()
        self._counted = self._counts()
        self._alarmed: dict[tuple[str, str], float] = {}
        self._matrix = MatrixEvents(picture)
        self._health: dict[str, Entries] = {}
        """Each node's cells at its last news."""

    def started(self) -> None:
        """The agent is up; what is there now is no news."""
        now = boottime_ms()
        self._standing = {name: self._standing_of(name, now) for name in self._members}
        self._picture.watch()
        name, epoch = self._engine.identity.name, self._engine.identity.epoch
        self._events.note("agent-started", f"the agent of {name} started", node=name, version=__version__, epoch=epoch)

    def stopped(self) -> None:
        """The agent ends in order."""
        self._look()
        name = self._engine.identity.name
        self._events.note(AGENT_STOPPED, f"the agent of {name} stopped", node=name)

    def news(self, change: Publish) -> None:
        """Tell what follows from the news at once, and have the rows compared soon."""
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
        """Tell an alarm, unless it was told a moment ago."""
        now, which = time.monotonic(), (alarm.code, alarm.message)
        self._alarmed = {known: at for known, at in self._alarmed.items() if now - at < ALARM_AGAIN_SECONDS}
        if which not in self._alarmed and len(self._alarmed) < limit("events_at_once"):
            self._alarmed[which] = now
            self._events.note("alarm", alarm.message, code=alarm.code)

    async def run(self) -> None:
        """Compare rows after news, and write the events, until cancelled."""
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
            begun = time.perf_counter()
            await self._picture.refreshed()
            self._look()
            await asyncio.sleep(max(LEAST_REST_SECONDS, REST * (time.perf_counter() - begun)))

    # -- the configuration --------------------------------------------------------------------------------------------

    def _note_edits(self) -> None:
        replica = self._engine.replica
        came = {actor: (self._clock.get(actor, 0), counter) for actor, counter in replica.fold.clock.items()}
        self._clock = dict(replica.fold.clock)
        count = sum(new - old for old, new in came.values())
        most = limit("events_at_once")
        dots = (Dot(actor, counter) for actor, (old, new) in came.items() for counter in range(old + 1, min(new, old + most) + 1))
        told = sorted(islice(filter(None, map(replica.signed, dots)), most), key=lambda signed: sum(signed.edit.context.values()))
        for signed in told:  # causes first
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
        if (left := count - len(told)) > 0:
            self._more("edit", left, f"{left} more edits arrived: see `pathmesh config history`")

    def _note_conflicts(self, keys: Iterable[str]) -> None:
        fold = self._engine.replica.fold
        opened = [key for key in sorted(keys) if fold.in_conflict(key) and key not in self._conflicts]
        ended = [key for key in sorted(keys) if not fold.in_conflict(key) and key in self._conflicts]
        still = [key for key in sorted(keys) if fold.in_conflict(key) and key in self._conflicts]
        changed = [key for key in still if fold.winner(key) != self._conflicts[key]]
        self._conflicts.update({key: fold.winner(key) for key in (*opened, *changed)})
        for key in ended:
            del self._conflicts[key]
        found = []
        for key in opened[: limit("events_at_once") + 1]:
            siblings = fold.siblings(key)
            writers = sorted({writer_of(self._engine.replica, s) for s in siblings})
            message = f"{key} has concurrent values, by {', '.join(writers)}: {applied_one(fold, key)}, because {why_applied(fold, key)}"
            edits = [str(s.dot) for s in siblings]
            found.append(Happening(message, {"key": key, "edits": edits, "applied": _applied(fold, key), "writers": writers}))
        self._tell("conflict-opened", found, len(opened))
        moved = []
        for key in changed[: limit("events_at_once") + 1]:
            message = f"{key} is still in conflict: {applied_one(fold, key)} instead, because {why_applied(fold, key)}"
            moved.append(Happening(message, {"key": key, "applied": _applied(fold, key)}))
        self._tell("conflict-changed", moved, len(changed))
        told = []
        for key in ended[: limit("events_at_once") + 1]:
            winner = fold.winner(key)
            writers, edit = ([writer_of(self._engine.replica, winner)], str(winner.dot)) if winner else ([], None)
            by = f" by {writers[0]} (edit {short(winner.dot)})" if winner is not None else ""
            told.append(Happening(f"the conflict of {key} was resolved{by}", {"key": key, "edit": edit, "writers": writers}))
        self._tell("conflict-resolved", told, len(ended))

    def _read_members(self) -> dict[str, tuple[Actor, MemberState]]:
        return {name: (member.actor, member.state) for name, member in self._engine.replica.registry.by_name.items()}

    def _note_members(self) -> None:
        before, self._members = self._members, self._read_members()
        found: dict[str, list[Happening]] = {}
        for name, (actor, state) in self._members.items():
            if before.get(name) != (actor, state):
                found.setdefault(f"member-{state.value}", []).append(Happening(f"{name} {_CAME[state]} the cluster", {"node": name}))
        for kind, happenings in found.items():
            self._tell(kind, happenings)

    # -- nodes --------------------------------------------------------------------------------------------------------

    def _note_health(self, name: str) -> None:
        before, after = self._health.pop(name, {}), self._picture.entries(name)
        if after:
            self._health[name] = after
        if not self._wake.is_set() and not (self._engine.published_reporter(name) is Reporter.FRESH and uneventful(before, after)):
            self._wake.set()

    def _note_standing(self, names: Iterable[str]) -> None:
        """Tell how nodes stand; of one that comes and goes only what is worse than was told, until that is over."""
        now = boottime_ms()
        moved = []
        for name in sorted(names):
            if name not in self._members:
                self._standing.pop(name, None)
                continue
            before, after = self._standing.get(name, "offline"), self._standing_of(name, now)
            if name in self._flapping and _no_worse(after, before):
                continue
            self._standing[name] = after
            if before != after:
                moved.append(Happening(f"{name} is {after}, was {before}", {"node": name, "before": before, "after": after}))
        self._tell("node", moved)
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
                what = "comes and goes" if flaps else "no longer comes and goes"
                self._events.note("node-flapping", f"{name} {what}", node=name, flapping=flaps)
                if not flaps:
                    settled.append(name)
        if settled:
            self._note_standing(settled)

    def _counts(self) -> dict[str, int]:
        counters = self._engine.counters
        return {_COLLECTED: counters.get(_COLLECTED, 0), _SNAPSHOTS: counters.get(_SNAPSHOTS, 0)}

    def _note_counts(self) -> None:
        before, self._counted = self._counted, self._counts()
        if (gone := self._counted[_COLLECTED] - before[_COLLECTED]) > 0:
            left = len(self._engine.replica)
            self._events.note("log-collected", f"{gone} edits that everybody has left the log, {left} are kept", edits=gone, kept=left)
        if self._counted[_SNAPSHOTS] > before[_SNAPSHOTS]:
            clock = self._engine.replica.fold.clock
            came = sum(counter - self._clock.get(actor, 0) for actor, counter in clock.items())
            self._clock = dict(clock)
            self._events.note("snapshot-taken", f"a snapshot brought {came} edits that a peer's log no longer has", edits=came)

    def _look(self) -> None:
        """Tell what reads otherwise in the matrix than when last looked."""
        found = self._matrix.look(time.monotonic())
        self._tell("path-lost", found["path-lost"])
        self._tell("path-failed", found["path-failed"])
        self._tell("path-back", found["path-back"])
        self._tell("paths-expected", found["paths-expected"])
        self._tell("lun", found["lun"])
        self._tell("apply", found["apply"])
        self._tell("cell", found["cell"])
        self._tell("cells", found["cells"])
        self._tell("flapping", found["flapping"])
        self._tell("settled", found["settled"])

    # -- telling ------------------------------------------------------------------------------------------------------

    def _tell(self, kind: str, happenings: Sequence[Happening], count: int | None = None) -> None:
        """One event each, and one for all that are too many; `count` is how many there are in truth."""
        told = happenings[: limit("events_at_once")]
        for message, more in told:
            self._events.note(kind, message, **more)
        left = (len(happenings) if count is None else count) - len(told)
        if left > 0:
            self._more(kind, left, f"{left} more events of the kind {kind} at once: look at the whole")

    def _more(self, kind: str, count: int, message: str) -> None:
        self._events.note("more", message, of=kind, count=count)


def _applied(fold: Fold, key: str) -> str | None:
    winner = fold.winner(key)
    return str(winner.dot) if winner is not None else None


_COMES_AND_GOES = ("online", "suspect", "offline")
"""How a member stands while it may come back, mild to severe."""


def _no_worse(after: str, before: str) -> bool:
    return {after, before} <= set(_COMES_AND_GOES) and _COMES_AND_GOES.index(after) <= _COMES_AND_GOES.index(before)


_NOBODY = (b"", MemberState.RETIRED)
_CAME = {MemberState.JOINED: "joined", MemberState.LEFT: "left", MemberState.RETIRED: "was retired from"}
