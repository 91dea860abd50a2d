"""Who changed what, and why: the edits that this node still knows, what each did to each key, and how one is undone.

Known are the edits in the log and those that were collected from it and kept in the database for this. They are listed newest first in an
order that is the same on every node. What a key was before an edit follows from the edit's causal past, never from the clock on the wall.
"""

import asyncio
import heapq
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from typing import Any, NamedTuple, Protocol

import msgspec
import structlog

from agent.edits.history.edit_json import entry_json, short, writer_of
from agent.edits.history.previous_values import Base, Before, Past, Runs, rank
from agent.edits.writer import ConflictOpen, Expected, Writer, Written
from agent.view.cluster_view import Picture
from agent.view.lun_names import lun_names
from gossip.engine import Engine
from store.booleans import bare, who
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Options, in_document
from store.errors import ConflictError, UsageError
from store.limits import limit
from store.replica.audit_user import person_of
from store.replica.auth.members import MEMBER_PREFIX
from store.replica.clocks import ACTOR_BYTES, Dot, Vector
from store.replica.edits import Edit, EditError, SignedEdit, decode_edit
from store.replica.replica import Replica

PAGE = 256
"""Edits fetched at a time; after as many keys everything else on this node gets its turn."""
KEYS_SHOWN = 32
"""Keys of one edit that a list tells the changes of; a single edit is told whole."""
ACKS = "ack/"

log = structlog.get_logger("history")


class Archive(Protocol):
    """Where collected edits are kept."""

    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        """At most `limit` collected edits with their places, newest first, from below the place `before`. May raise UnavailableError."""


class ChangedSince(ConflictError):
    """What is to be undone was changed again."""

    def __init__(self, key: str, edit: Dot, by: str) -> None:
        super().__init__(
            f"{key} was changed again by edit {short(edit)} ({by}): nothing was written",
            code="changed-since",
            hint=f"look at `pathmesh config history {key}`; revert that edit first, or change the entry yourself",
        )
        self.key, self.edit = key, str(edit)


class _Known(NamedTuple):
    """One pass over all known edits."""

    chosen: list[SignedEdit]
    more: bool
    runs: Runs


class History:
    """The edits that this node knows, as people see them. One question at a time: a long log is a lot to read."""

    def __init__(self, engine: Engine, picture: Picture, writer: Writer, archive: Archive) -> None:
        self._engine = engine
        self._picture = picture
        self._writer = writer
        self._archive = archive
        self._one_at_a_time = asyncio.Lock()
        self._aliases: tuple[Vector, dict[str, set[str]]] = ({}, {})

    async def page(self, key: str | None, most: int, cursor: str | None = None) -> dict[str, Any]:
        """The newest edits, of `key` alone if one is given, from below `cursor` on; fewer than `most` if they grow long.

        `key`: a key, a storage's id, or a LUN by any name. `next` continues where the answer ends. UsageError `not-found`, `malformed`.
        """
        wanted, known_here = self._key(key) if key is not None else (None, True)
        below = _read_cursor(cursor) if cursor is not None else None
        async with self._one_at_a_time:
            replica = self._engine.replica
            if key is not None and not known_here:
                wanted = await self._once_called(replica, key.strip()) or wanted
            known = await self._choose(replica, lambda signed: wanted is None or wanted in signed.edit.changes, most, below)
            past = await self._past(replica, known)
            entries: list[bytes] = []
            size, last = 0, None
            for signed in known.chosen:
                entry = msgspec.json.encode(entry_json(replica, signed, past, keys=KEYS_SHOWN, sought=wanted))
                if entries and size + len(entry) > limit("history_answer_bytes"):
                    break
                entries.append(entry)
                size, last = size + len(entry), signed.edit
                await asyncio.sleep(0)
            more = last is not None and (known.more or len(entries) < len(known.chosen))
            following = _cursor(last) if last is not None and more else None
        if key is not None and not known_here and not known.chosen and below is None:
            raise self._unknown(key)
        return {"key": wanted, "edits": [msgspec.Raw(entry) for entry in entries], "next": following}

    async def newest(self, wanted: Callable[[str], bool]) -> Dot | None:
        """The newest edit of a key that is wanted; None if nobody ever wrote one.

        Asked of the edits themselves too: a removal leaves no trace in the state once every member has it.
        """
        async with self._one_at_a_time:
            replica = self._engine.replica
            known = await self._choose(replica, lambda signed: any(map(wanted, signed.edit.changes)) and not replica.is_void(signed), 1)
        fold = replica.fold
        ranks = [(*sibling.rank, sibling.dot.counter) for key in fold if wanted(key) for sibling in fold.siblings(key)]
        ranks += [rank(signed.edit) for signed in known.chosen]
        if not ranks:
            return None
        _, actor, counter = max(ranks)
        return Dot(actor, counter)

    async def aliases(self) -> Mapping[str, set[str]]:
        """Every alias that a known edit gave to a LUN, by WWID. Read anew only after an edit: a search asks while somebody types."""
        async with self._one_at_a_time:
            replica = self._engine.replica
            if (clock := dict(replica.fold.clock)) != self._aliases[0]:
                found: dict[str, set[str]] = {}
                async for signed in self._edits(replica):
                    for key, value in () if replica.is_void(signed) else signed.edit.changes.items():
                        if value and value.get("alias") and key.startswith(WWID_PREFIX):
                            found.setdefault(key.removeprefix(WWID_PREFIX), set()).add(value["alias"])
                self._aliases = (clock, found)
            return self._aliases[1]

    async def one(self, text: str) -> dict[str, Any]:
        """One edit, whole. `digest` is that of the document that a revert of it changes. UsageError: `not-found`, `history-gone`, …"""
        async with self._one_at_a_time:
            replica = self._engine.replica
            signed, past = await self._find(replica, text)
            return entry_json(replica, signed, past) | {"digest": self._digest(signed.edit)}

    async def revert(self, text: str, digest: str, *, reason: str = "", dry_run: bool = False) -> Written:
        """Give each key of an edit the value that it had before, as a new edit made from the document with this digest.

        Raises ConflictOpen, ChangedSince, UsageError (`history-gone`, `not-revertible`), or what a write raises; then nothing has changed.
        """
        async with self._one_at_a_time:
            replica = self._engine.replica
            signed, past = await self._find(replica, text)
            values = self._values_before(replica, signed, past)
            edit, clock = signed.edit, dict(replica.fold.clock)
            writers = await self._writers(replica, {later.dot for key in values if (later := past.later(edit, key))})

        def undo(_: Mapping[str, Options]) -> Mapping[str, Options | None]:
            for key in values:
                self._require_untouched(edit, key, past, clock, writers)
            return values

        expected = Expected(overrides=digest) if _overrides_alone(edit) else Expected(config=digest)
        reason = reason or f"revert {short(edit.dot)}{': ' if edit.reason else ''}{edit.reason}"[:4096]
        return await self._writer.change(undo, expected, reason=reason, dry_run=dry_run, known=True)

    async def at(self, clocks: Mapping[str, Vector]) -> dict[str, Before]:
        """What each key was in the state of a clock; of a clock that is an edit's context, or what several have in common."""
        async with self._one_at_a_time:
            replica = self._engine.replica
            dots: list[Dot] = []
            edits: list[Edit] = []
            async for signed in self._edits(replica):
                dots.append(signed.dot)
                if not clocks.keys().isdisjoint(signed.edit.changes) and not replica.is_void(signed):
                    edits.append(signed.edit)
            past = Past(edits, Runs(dots), _base(replica), replica.level_at)
            return {key: past.at(clock, key) for key, clock in clocks.items()}

    def resolve(self, text: str) -> Dot:
        """The edit that a text names: its name, or so much of its actor that only one fits. UsageError: `not-found`, `ambiguous-edit`."""
        prefix, colon, number = bare(text).lower().partition(":")
        clock = self._engine.replica.fold.clock
        actors = sorted(actor for actor in clock if prefix and actor.hex().startswith(prefix))
        if colon:
            counter = int(number) if number.isascii() and number.isdigit() and len(number) <= 16 else 0
            found = [Dot(actor, counter) for actor in actors if 1 <= counter <= clock[actor]]
        else:  # an actor alone names its edit if it made only one
            found = [Dot(actor, counter) for actor in actors for counter in dict.fromkeys((1, clock[actor]))]
        if len(found) == 1:
            return found[0]
        if found:
            among = ", ".join(str(dot) for dot in found[:4])
            raise UsageError(
                f"{text[:80]!r} names more than one edit, among them {among}",
                code="ambiguous-edit",
                hint="give more of its name, as `pathmesh config history --json` tells it",
            )
        raise UsageError(f"{text[:80]!r}: no such edit is known here", code="not-found", hint="see `pathmesh config history`")

    # -- reading ------------------------------------------------------------------------------------------------------

    async def _edits(self, replica: Replica) -> AsyncIterator[SignedEdit]:
        """Every known edit once, in turns: one edit may have a thousand keys."""
        keys = 0
        async for signed in self._stored(replica):
            yield signed
            keys += len(signed.edit.changes) or 1
            if keys >= PAGE:
                keys = 0
                await asyncio.sleep(0)

    async def _stored(self, replica: Replica) -> AsyncIterator[SignedEdit]:
        """The log comes first: what is collected meanwhile is found again in the archive."""
        seen: set[Dot] = set()
        for dot in _dots(replica.fold.clock):
            if (signed := replica.signed(dot)) is not None:
                seen.add(dot)
                yield signed
        place: int | None = None
        while rows := await self._archive.history(place, PAGE):
            for place, raw in rows:
                try:
                    signed = decode_edit(raw)
                except EditError as fault:
                    log.warning("a collected edit cannot be read", place=place, why=str(fault))
                    continue
                if signed.dot not in seen:
                    seen.add(signed.dot)
                    yield signed

    async def _choose(
        self, replica: Replica, wanted: Callable[[SignedEdit], bool], most: int, below: tuple[int, bytes, int] | None = None
    ) -> _Known:
        """The newest edits that are wanted, newest first, and which there are at all."""
        dots: list[Dot] = []
        heap: list[tuple[tuple[int, bytes, int], SignedEdit]] = []
        fits = 0
        async for signed in self._edits(replica):
            dots.append(signed.dot)
            place = rank(signed.edit)
            if wanted(signed) and (below is None or place < below):
                fits += 1
                (heapq.heappush if len(heap) < most else heapq.heappushpop)(heap, (place, signed))
        return _Known([signed for _, signed in sorted(heap, reverse=True)], fits > most, Runs(dots))

    async def _past(self, replica: Replica, known: _Known) -> Past:
        """All that is known of the keys of the chosen edits."""
        keys = {key for signed in known.chosen for key in signed.edit.changes}
        edits = []
        if keys:
            async for signed in self._edits(replica):
                if not keys.isdisjoint(signed.edit.changes) and not replica.is_void(signed):
                    edits.append(signed.edit)
        return Past(edits, known.runs, _base(replica), replica.level_at)

    async def _find(self, replica: Replica, text: str) -> tuple[SignedEdit, Past]:
        dot = self.resolve(text)
        runs: list[Dot] = []
        found = None
        async for signed in self._edits(replica):
            runs.append(signed.dot)
            if signed.dot == dot:
                found = signed
        if found is None:
            raise UsageError(
                f"edit {short(dot)} is no longer known here: it was collected, and its record has gone",
                code="history-gone",
                hint="a node that has been in the cluster for longer may still know it",
            )
        return found, await self._past(replica, _Known([found], False, Runs(runs)))

    def _key(self, text: str) -> tuple[str, bool]:
        """The key that a text names, and whether there is such a thing now: of a LUN that was removed only its edits can tell."""
        fold, names = self._engine.replica.fold, lun_names(self._picture)
        of_lun = text.startswith(WWID_PREFIX)
        if text in (DEFAULTS, OVERRIDES) or text.startswith((STORAGE_PREFIX, MEMBER_PREFIX, ACKS)) or fold.siblings(text):
            return text, True
        if (wwid := names.find(text)) is not None and WWID_PREFIX + wwid in self._picture.config.document:
            return WWID_PREFIX + wwid, True
        for key in (WWID_PREFIX + text, STORAGE_PREFIX + text, MEMBER_PREFIX + text):
            if fold.siblings(key):
                return key, True
        return WWID_PREFIX + names.existing(text.removeprefix(WWID_PREFIX)), of_lun or wwid is not None

    async def _once_called(self, replica: Replica, alias: str) -> str | None:
        """The key of the LUN that was the last to be written with this alias."""

        def named(signed: SignedEdit) -> str | None:
            changes = signed.edit.changes.items()
            return next((key for key, value in changes if value and value.get("alias") == alias and key.startswith(WWID_PREFIX)), None)

        known = await self._choose(replica, lambda signed: named(signed) is not None and not replica.is_void(signed), 1)
        return named(known.chosen[0]) if known.chosen else None

    def _unknown(self, text: str) -> UsageError:
        hint = lun_names(self._picture).hint(text)
        if not hint.startswith("did you mean"):
            hint += "; name what was removed by its key: wwid/…, storage/…, defaults, overrides"
        return UsageError(f"{text[:80]!r}: there is no such entry, LUN or alias", code="not-found", hint=hint)

    # -- undoing ------------------------------------------------------------------------------------------------------

    def _digest(self, edit: Edit) -> str:
        config = self._picture.config
        return config.overrides_digest if _overrides_alone(edit) else config.digest

    def _values_before(self, replica: Replica, signed: SignedEdit, past: Past) -> dict[str, Options | None]:
        edit = signed.edit
        other = next((key for key in edit.changes if not (in_document(key) or key.startswith(ACKS))), None)
        if other is not None:
            raise UsageError(
                f"edit {short(edit.dot)} changes {other}: members and the cluster itself are not reverted",
                code="not-revertible",
                hint="see `pathmesh member --help`",
            )
        if replica.is_void(signed):
            raise UsageError(f"edit {short(edit.dot)} changed nothing", code="not-revertible")
        values: dict[str, Options | None] = {}
        for key in edit.changes:
            known, value = past.before(edit, key)
            if not known:
                raise _gone(edit, key)
            values[key] = value
        return values

    async def _writers(self, replica: Replica, dots: set[Dot]) -> dict[Dot, str]:
        """Who made these edits, collected ones too."""
        if not dots:
            return {}
        return {each.dot: who(replica.signed_by(each.edit), person_of(each)) async for each in self._edits(replica) if each.dot in dots}

    def _require_untouched(self, edit: Edit, key: str, past: Past, clock: Vector, writers: Mapping[Dot, str]) -> None:
        """Raise unless the edit's value of the key is the only one there is now."""
        fold = self._engine.replica.fold
        if fold.in_conflict(key):
            raise ConflictOpen(key)
        siblings = fold.siblings(key)
        if [s.dot for s in siblings] == [edit.dot]:
            return
        newer = max((s for s in siblings if s.dot != edit.dot), key=lambda s: s.rank, default=None)
        if newer is not None:
            raise ChangedSince(key, newer.dot, writer_of(self._engine.replica, newer))
        later = past.later(edit, key)  # the key is gone, and so is the record of its removal
        if later is not None:
            raise ChangedSince(key, later.dot, writers.get(later.dot, later.author))
        if edit.changes[key] is not None or not past.complete_since(edit, clock):
            raise _gone(edit, key)


def _base(replica: Replica) -> Base | None:
    base = replica.base
    return Base(base.clock, base.floor, base.siblings) if base is not None else None


def _gone(edit: Edit, key: str) -> UsageError:
    return UsageError(
        f"edit {short(edit.dot)}: what {key} was before it is no longer known here",
        code="history-gone",
        hint="a node that has been in the cluster for longer may still know it; or set the entry yourself",
    )


def _overrides_alone(edit: Edit) -> bool:
    """Whether a revert is guarded by the digest of the overrides, and not by that of the configuration."""
    return edit.changes.keys() == {OVERRIDES}


def _dots(clock: Vector) -> Iterator[Dot]:
    """All that the clock covers, as it is now."""
    for actor, last in tuple(clock.items()):
        for counter in range(1, last + 1):
            yield Dot(actor, counter)


def _cursor(edit: Edit) -> str:
    return f"{edit.lamport}.{edit.actor.hex()}.{edit.counter}"


def _read_cursor(text: str) -> tuple[int, bytes, int]:
    lamport, _, rest = text.partition(".")
    actor, _, counter = rest.partition(".")
    try:
        if not all(part.isascii() and part.isalnum() and len(part) <= 2 * ACTOR_BYTES for part in (lamport, actor, counter)):
            raise ValueError
        return int(lamport), bytes.fromhex(actor), int(counter)
    except ValueError:
        raise UsageError(f"cursor: {text[:80]!r} comes from no earlier answer", code="malformed") from None
