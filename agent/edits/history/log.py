"""Queries on the edit history, and reverting an edit.

The history consists of the edits in the log and the compacted edits that are archived in the database. Edits are listed newest
first, in an order that is the same on every node. The value of a key before an edit is derived from the edit's causal past, never
from wall-clock time.
"""

import asyncio
import heapq
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any, NamedTuple, Protocol

import msgspec
import structlog

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.history.edit_json import history_entry_json, writer_of
from agent.cluster.view.history.previous_values import DotRanges, KeyHistory, checkpoint_state, dots_of, edit_sort_key
from agent.cluster.view.queries.lun_names import lun_names
from agent.cluster.view.queries.unapplied import rejecting_nodes
from agent.edits.history.discarded import LostSection, find_lost_sections
from agent.edits.history.effects import EditEffects, needs_history
from agent.edits.merge import Ancestor, common_ancestor
from agent.edits.trial_writes import TrialRequest
from agent.edits.write_errors import ConflictOpen
from agent.edits.write_result import WriteResult
from agent.edits.writer import EditWriter, ExpectedDigests
from agent.responses.history import EditDetailsJson, HistoryPageJson
from gossip.engine import Engine
from store.document import DEFAULTS, OVERRIDES, SAN_PREFIX, STORAGE_PREFIX, TASK_PREFIXES, TRIAL_KEY, WWID_PREFIX, Options, in_document
from store.errors import ConflictError, UsageError, append_hint, format_author
from store.limits import limit
from store.replica.audit_user import audit_user_of
from store.replica.auth.members import MEMBER_PREFIX
from store.replica.clocks import ACTOR_BYTES, Dot, Vector, short_edit_id
from store.replica.edits import Edit, EditError, SignedEdit, decode_edit
from store.replica.registers import Siblings
from store.replica.replica import Replica
from store.replica.trials import ABORTED, CONTINUED, OPEN, tokens_in
from store.shell import shell_command
from store.text_decoding import strip_punctuation

HISTORY_BATCH_SIZE = 256
"""The number of archived edits fetched per query. A scan also yields to the event loop after this many keys."""
MAX_KEYS_SHOWN = 32
"""The maximum number of keys per edit whose changes are shown in a list. A request for a single edit shows all keys."""
_ACK_PREFIX = "ack/"

log = structlog.get_logger("history")


class EditArchive(Protocol):
    """The storage for compacted edits."""

    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        """Return up to `limit` archived edits and their positions, newest first, below position `before`.

        May raise UnavailableError.
        """


class ChangedSince(ConflictError):
    """A key of the edit to revert has been changed again by a later edit."""

    def __init__(self, key: str, edit: Dot, by: str) -> None:
        command = shell_command("pathmesh", "config", "history", key)
        super().__init__(
            f"cannot undo the change, because {key} was modified again by change {short_edit_id(edit)} ({by})",
            code="changed-since",
            hint=f"Review `{command}`, and set the values that you want directly",
        )
        self.key, self.edit = key, str(edit)


class _Scan(NamedTuple):
    """The result of one scan of the history: the selected edits, whether more edits match, and the dots of all known edits."""

    selected: list[SignedEdit]
    more: bool
    runs: DotRanges


class EditHistory:
    """The edit history of this node. Queries run one at a time, because scanning a long log is expensive."""

    def __init__(self, engine: Engine, view: ClusterView, writer: EditWriter, archive: EditArchive) -> None:
        self._engine = engine
        self._view = view
        self._writer = writer
        self._archive = archive
        self._lock = asyncio.Lock()
        self._alias_cache: tuple[Vector, dict[str, set[str]]] = ({}, {})

    async def page(self, key: str | None, count: int, cursor: str | None = None) -> HistoryPageJson:
        """Return a page of up to `count` edits, newest first, starting after `cursor`. The page is shorter if the edits are large.

        `key` restricts the page to a key, a storage id or a LUN by any of its names. The result's `next` is the cursor of the next
        page. Raises UsageError: `not-found`, `malformed`.
        """
        resolved_key, exists = self._resolve_key(key) if key is not None else (None, True)
        below = _parse_cursor(cursor) if cursor is not None else None
        async with self._lock:
            replica = self._engine.replica
            if key is not None and not exists:
                resolved_key = await self._key_by_former_alias(replica, key.strip()) or resolved_key
            scan = await self._select(replica, lambda signed: resolved_key is None or resolved_key in signed.edit.changes, count, below)
            past = await self._key_history(replica, scan)
            entries: list[Any] = []  # each an `EditJson`, already encoded to measure its size
            size, last = 0, None
            rejecting = rejecting_nodes(self._view)
            for signed in scan.selected:
                entry = msgspec.json.encode(history_entry_json(replica, signed, past, rejecting, keys=MAX_KEYS_SHOWN, sought=resolved_key))
                if entries and size + len(entry) > limit("history_answer_bytes"):
                    break
                entries.append(msgspec.Raw(entry))
                size, last = size + len(entry), signed.edit
                await asyncio.sleep(0)
            more = last is not None and (scan.more or len(entries) < len(scan.selected))
            next_cursor = _cursor(last) if last is not None and more else None
        if key is not None and not exists and not scan.selected and below is None:
            raise self._not_found_error(key)
        return {"key": resolved_key, "edits": entries, "next": next_cursor}

    async def newest(self, matches: Callable[[str], bool]) -> Dot | None:
        """Return the newest edit of any key for which `matches` is true, or None if no such key was ever written.

        The edits are searched as well as the registers, because a removal leaves no trace in the registers once every member has it.
        """
        async with self._lock:
            replica = self._engine.replica
            scan = await self._select(replica, lambda signed: any(map(matches, signed.edit.changes)) and not replica.is_void(signed), 1)
        registers = replica.registers
        ranks = [(*sibling.rank, sibling.dot.counter) for key in registers if matches(key) for sibling in registers.siblings(key)]
        ranks += [edit_sort_key(signed.edit) for signed in scan.selected]
        if not ranks:
            return None
        _, actor, counter = max(ranks)
        return Dot(actor, counter)

    async def aliases(self) -> Mapping[str, set[str]]:
        """Return every alias that a known edit gave to a LUN, by WWID.

        The result is cached until the next edit, because search calls this while the user types.
        """
        async with self._lock:
            replica = self._engine.replica
            if (clock := dict(replica.registers.clock)) != self._alias_cache[0]:
                aliases: dict[str, set[str]] = {}
                async for signed in self._iter_edits(replica):
                    for key, value in () if replica.is_void(signed) else signed.edit.changes.items():
                        if value and value.get("alias") and key.startswith(WWID_PREFIX):
                            aliases.setdefault(key.removeprefix(WWID_PREFIX), set()).add(value["alias"])
                self._alias_cache = (clock, aliases)
            return self._alias_cache[1]

    async def edit_details(self, text: str) -> EditDetailsJson:
        """Return the full JSON form of one edit. Its `digest` is that of the document that a revert would change.

        Raises UsageError, for example `not-found` or `history-gone`.
        """
        async with self._lock:
            replica = self._engine.replica
            signed, past = await self._find(replica, text)
            return {**history_entry_json(replica, signed, past, rejecting_nodes(self._view)), "digest": self._digest(signed.edit)}

    async def revert(
        self, text: str, digest: str, *, reason: str = "", dry_run: bool = False, trial: TrialRequest | None = None
    ) -> WriteResult:
        """Restore the previous value of each key of an edit, in a new edit based on the document with the given digest.

        Raises `ConflictOpen`, `ChangedSince`, UsageError (`history-gone`, `not-revertible`) or any error of a write. Nothing has
        changed in that case.
        """
        async with self._lock:
            replica = self._engine.replica
            signed, past = await self._find(replica, text)
            values = self._values_before(replica, signed, past)
            if trial is None and tokens_in(signed.edit.changes.get(TRIAL_KEY), ABORTED):
                message = f"change {short_edit_id(signed.dot)} has aborted a trial, so its revert would apply the tried change on all nodes"
                command = shell_command("pathmesh", "config", "revert", short_edit_id(signed.dot), "--canary", "NODE")
                raise UsageError(message, code="not-revertible", hint=f"To try the change again, revert it in a trial: `{command}`")
            edit, clock = signed.edit, dict(replica.registers.clock)
            writers = await self._writers(replica, {later.dot for key in values if (later := past.newest_unseen(edit, key))})

        def undo(_: Mapping[str, Options]) -> Mapping[str, Options | None]:
            for key in values:
                self._require_untouched(edit, key, past, clock, writers)
            return values

        expected = ExpectedDigests(overrides=digest) if _changes_only_overrides(edit) else ExpectedDigests(config=digest)
        reason = reason or f"revert {short_edit_id(edit.dot)}{': ' if edit.reason else ''}{edit.reason}"[:4096]
        return await self._writer.change(undo, expected, reason=reason, dry_run=dry_run, stored=True, trial=trial)

    async def check_not_aborted(self, dot: Dot) -> None:
        """Raise UsageError `trial-aborted` if the edit started a trial that was aborted. The hosts' clocks cover such an edit too."""
        replica = self._engine.replica
        signed = replica.signed(dot)
        is_ordinary = signed is not None and not tokens_in(signed.edit.changes.get(TRIAL_KEY), OPEN)
        is_open = replica.hold is not None and dot in replica.hold.starts
        if is_ordinary or is_open or not replica.registers.siblings(TRIAL_KEY):
            return
        async with self._lock:
            records = [signed.edit async for signed in self._iter_edits(replica) if TRIAL_KEY in signed.edit.changes]
        tokens = {token for edit in records if edit.dot == dot for token in tokens_in(edit.changes[TRIAL_KEY], OPEN)}
        for edit in sorted(records, key=edit_sort_key, reverse=True):
            if tokens.intersection(tokens_in(edit.changes[TRIAL_KEY], CONTINUED)):
                return
            if tokens.intersection(tokens_in(edit.changes[TRIAL_KEY], ABORTED)):
                message = f"change {short_edit_id(dot)} was a trial, and change {short_edit_id(edit.dot)} has aborted it"
                raise UsageError(message, code="trial-aborted", hint="Run `pathmesh config history` to see the reason")

    async def effects_of(self, dot: Dot) -> EditEffects | None:
        """Return a lookup of the nodes on which an applied edit is not fully in effect, or None if no node reports such a case."""
        if not needs_history(self._view):
            return None
        async with self._lock:
            replica = self._engine.replica
            scan = await self._select(replica, lambda signed: signed.dot == dot, 1)
            past = await self._key_history(replica, scan)
        if not scan.selected:
            return EditEffects(self._view, None, {})
        edit = scan.selected[0].edit
        return EditEffects(self._view, edit, {key: past.value_before(edit, key) for key in edit.changes})

    async def lost_sections(self, dot: Dot) -> list[LostSection]:
        """Return the sections in which a conflict or its resolution has put the edit out of effect, as far as the history shows."""
        replica = self._engine.replica
        if (signed := replica.signed(dot)) is not None:
            # Clients poll the rollout of a new edit. Nothing has replaced such an edit, so the history need not be read.
            keys = filter(in_document, signed.edit.changes)
            if all([sibling.dot for sibling in replica.registers.siblings(key)] == [dot] for key in keys):
                return []
        async with self._lock:
            scan = await self._select(replica, lambda signed: signed.dot == dot, 1)
            past = await self._key_history(replica, scan)
        return find_lost_sections(scan.selected[0].edit, past, replica.registers) if scan.selected else []

    async def ancestors(self, conflicts: Mapping[str, Siblings]) -> dict[str, Ancestor]:
        """Return the common version of each key's conflicting siblings."""
        async with self._lock:
            replica = self._engine.replica
            dots: list[Dot] = []
            edits: list[Edit] = []
            async for signed in self._iter_edits(replica):
                dots.append(signed.dot)
                if not conflicts.keys().isdisjoint(signed.edit.changes) and not replica.is_void(signed):
                    edits.append(signed.edit)
            past = KeyHistory(edits, DotRanges(dots), checkpoint_state(replica), replica.level_at)
            return {key: common_ancestor(past, key, [sibling.dot for sibling in siblings]) for key, siblings in conflicts.items()}

    def resolve(self, text: str) -> Dot:
        """Resolve an edit id, whose actor may be abbreviated to a unique prefix. Raises UsageError: `not-found`, `ambiguous-edit`."""
        prefix, colon, number = strip_punctuation(text).lower().partition(":")
        clock = self._engine.replica.registers.clock
        actors = sorted(actor for actor in clock if prefix and actor.hex().startswith(prefix))
        if colon:
            counter = int(number) if number.isascii() and number.isdigit() and len(number) <= 16 else 0
            candidates = [Dot(actor, counter) for actor in actors if 1 <= counter <= clock[actor]]
        else:  # an actor without a counter is enough if the actor made only one edit
            candidates = [Dot(actor, counter) for actor in actors for counter in dict.fromkeys((1, clock[actor]))]
        if len(candidates) == 1:
            return candidates[0]
        if candidates:
            examples = ", ".join(str(dot) for dot in candidates[:4])
            raise UsageError(
                f"{text[:80]!r} matches more than one change, including {examples}",
                code="ambiguous-edit",
                hint="Specify more of the change ID, as shown by `pathmesh config history --json`",
            )
        raise UsageError(
            f"change {text[:80]!r} was not found on this node", code="not-found", hint="Run `pathmesh config history` to list the changes"
        )

    # -- reading ------------------------------------------------------------------------------------------------------

    async def _iter_edits(self, replica: Replica) -> AsyncIterator[SignedEdit]:
        """Yield every known edit once. The scan pauses for the event loop by key count, since an edit may have a thousand keys."""
        keys = 0
        async for signed in self._iter_stored(replica):
            yield signed
            keys += len(signed.edit.changes) or 1
            if keys >= HISTORY_BATCH_SIZE:
                keys = 0
                await asyncio.sleep(0)

    async def _iter_stored(self, replica: Replica) -> AsyncIterator[SignedEdit]:
        """Yield the edits of the log, then those of the archive. In this order, an edit compacted during the scan is not missed."""
        yielded: set[Dot] = set()
        for dot in dots_of(replica.registers.clock):
            if (signed := replica.signed(dot)) is not None:
                yielded.add(dot)
                yield signed
        position: int | None = None
        while rows := await self._archive.history(position, HISTORY_BATCH_SIZE):
            for position, raw in rows:
                try:
                    signed = decode_edit(raw)
                except EditError as error:
                    log.warning("failed to read compacted change", place=position, why=str(error))
                    continue
                if signed.dot not in yielded:
                    yielded.add(signed.dot)
                    yield signed

    async def _select(
        self, replica: Replica, matches: Callable[[SignedEdit], bool], count: int, below: tuple[int, bytes, int] | None = None
    ) -> _Scan:
        """Select the newest `count` matching edits that rank below `below`, newest first, and record the dots of all known edits."""
        dots: list[Dot] = []
        heap: list[tuple[tuple[int, bytes, int], SignedEdit]] = []
        match_count = 0
        async for signed in self._iter_edits(replica):
            dots.append(signed.dot)
            order = edit_sort_key(signed.edit)
            if matches(signed) and (below is None or order < below):
                match_count += 1
                (heapq.heappush if len(heap) < count else heapq.heappushpop)(heap, (order, signed))
        return _Scan([signed for _, signed in sorted(heap, reverse=True)], match_count > count, DotRanges(dots))

    async def _key_history(self, replica: Replica, scan: _Scan) -> KeyHistory:
        """Collect the known history of the keys that the selected edits touch."""
        keys = {key for signed in scan.selected for key in signed.edit.changes}
        edits = []
        if keys:
            async for signed in self._iter_edits(replica):
                if not keys.isdisjoint(signed.edit.changes) and not replica.is_void(signed):
                    edits.append(signed.edit)
        return KeyHistory(edits, scan.runs, checkpoint_state(replica), replica.level_at)

    async def _find(self, replica: Replica, text: str) -> tuple[SignedEdit, KeyHistory]:
        dot = self.resolve(text)
        dots: list[Dot] = []
        target = None
        async for signed in self._iter_edits(replica):
            dots.append(signed.dot)
            if signed.dot == dot:
                target = signed
        if target is None:
            raise UsageError(
                f"change {short_edit_id(dot)} was compacted and is no longer in this node's history",
                code="history-gone",
                hint="Try a node that has been in the cluster for longer",
            )
        return target, await self._key_history(replica, _Scan([target], False, DotRanges(dots)))

    def _resolve_key(self, text: str) -> tuple[str, bool]:
        """Resolve a name to a key, and return whether that key is known now. A removed LUN can be found only through its edits."""
        registers, names = self._engine.replica.registers, lun_names(self._view)
        is_lun_key = text.startswith(WWID_PREFIX)
        if (
            text in (DEFAULTS, OVERRIDES)
            or text.startswith((STORAGE_PREFIX, MEMBER_PREFIX, _ACK_PREFIX, SAN_PREFIX, *TASK_PREFIXES))
            or registers.siblings(text)
        ):
            return text, True
        if (wwid := names.find(text)) is not None and WWID_PREFIX + wwid in self._view.config.document:
            return WWID_PREFIX + wwid, True
        for key in (WWID_PREFIX + text, STORAGE_PREFIX + text, MEMBER_PREFIX + text):
            if registers.siblings(key):
                return key, True
        return WWID_PREFIX + names.resolve_existing(text.removeprefix(WWID_PREFIX)), is_lun_key or wwid is not None

    async def _key_by_former_alias(self, replica: Replica, alias: str) -> str | None:
        """Return the key of the LUN that was most recently written with this alias."""

        def key_with_alias(signed: SignedEdit) -> str | None:
            changes = signed.edit.changes.items()
            return next((key for key, value in changes if value and value.get("alias") == alias and key.startswith(WWID_PREFIX)), None)

        scan = await self._select(replica, lambda signed: key_with_alias(signed) is not None and not replica.is_void(signed), 1)
        return key_with_alias(scan.selected[0]) if scan.selected else None

    def _not_found_error(self, text: str) -> UsageError:
        advice = "For a removed section, specify its full name: wwid/…, storage/…, defaults or overrides"
        hint = append_hint(lun_names(self._view).hint(text), advice)
        return UsageError(f"no section, LUN or alias named {text[:80]!r}", code="not-found", hint=hint)

    # -- reverting ----------------------------------------------------------------------------------------------------

    def _digest(self, edit: Edit) -> str:
        config = self._view.config
        return config.overrides_digest if _changes_only_overrides(edit) else config.digest

    def _values_before(self, replica: Replica, signed: SignedEdit, past: KeyHistory) -> dict[str, Options | None]:
        edit = signed.edit
        if task := next((key for key in edit.changes if key.startswith(TASK_PREFIXES)), None):
            cancel = shell_command("pathmesh", "task", "cancel", task.rpartition("/")[2])
            raise UsageError(
                f"change {short_edit_id(edit.dot)} modifies {task}, but changes to tasks cannot be reverted",
                code="not-revertible",
                hint=f"Stop the task with `{cancel}`, or start a new one. Add a retired LUN again with `pathmesh lun add`",
            )
        keys = [key for key in edit.changes if key != TRIAL_KEY]
        if edit.changes and not keys:
            message = f"change {short_edit_id(edit.dot)} only ends a trial"
            raise UsageError(message, code="not-revertible", hint="Revert the change that started the trial instead")
        other = next((key for key in keys if not (in_document(key) or key.startswith((_ACK_PREFIX, SAN_PREFIX)))), None)
        if other is not None:
            raise UsageError(
                f"change {short_edit_id(edit.dot)} modifies {other}, but changes to nodes or to the cluster itself cannot be reverted",
                code="not-revertible",
                hint="Run `pathmesh node --help` to list the commands that manage nodes",
            )
        if replica.is_void(signed):
            raise UsageError(f"change {short_edit_id(edit.dot)} did not modify anything", code="not-revertible")
        values: dict[str, Options | None] = {}
        for key in keys:
            known, value = past.value_before(edit, key)
            if not known:
                raise _history_gone_error(edit, key)
            values[key] = value
        return values

    async def _writers(self, replica: Replica, dots: set[Dot]) -> dict[Dot, str]:
        """Return the author of each of these edits, including archived edits."""
        if not dots:
            return {}
        return {
            signed.dot: format_author(replica.signed_by(signed.edit), audit_user_of(signed))
            async for signed in self._iter_edits(replica)
            if signed.dot in dots
        }

    def _require_untouched(self, edit: Edit, key: str, past: KeyHistory, clock: Vector, writers: Mapping[Dot, str]) -> None:
        """Raise an error unless the edit's value is still the only value of the key."""
        registers = self._engine.replica.registers
        if registers.in_conflict(key):
            raise ConflictOpen(key)
        siblings = registers.siblings(key)
        if [s.dot for s in siblings] == [edit.dot]:
            return
        newer = max((s for s in siblings if s.dot != edit.dot), key=lambda s: s.rank, default=None)
        if newer is not None:
            raise ChangedSince(key, newer.dot, writer_of(self._engine.replica, newer))
        later = past.newest_unseen(edit, key)  # the key was removed and its tombstone has been compacted
        if later is not None:
            raise ChangedSince(key, later.dot, writers.get(later.dot, later.author))
        if edit.changes[key] is not None or not past.complete_since(edit, clock):
            raise _history_gone_error(edit, key)


def _history_gone_error(edit: Edit, key: str) -> UsageError:
    return UsageError(
        f"this node no longer has the value of {key} from before change {short_edit_id(edit.dot)}",
        code="history-gone",
        hint="Try a node that has been in the cluster for longer, or edit the section manually",
    )


def _changes_only_overrides(edit: Edit) -> bool:
    """Return whether the edit changes only the overrides. Its revert is then checked against the digest of the overrides."""
    return edit.changes.keys() - {TRIAL_KEY} == {OVERRIDES}


def _cursor(edit: Edit) -> str:
    return f"{edit.lamport}.{edit.actor.hex()}.{edit.counter}"


def _parse_cursor(text: str) -> tuple[int, bytes, int]:
    lamport, _, rest = text.partition(".")
    actor, _, counter = rest.partition(".")
    try:
        if not all(part.isascii() and part.isalnum() and len(part) <= 2 * ACTOR_BYTES for part in (lamport, actor, counter)):
            raise ValueError
        return int(lamport), bytes.fromhex(actor), int(counter)
    except ValueError:
        raise UsageError(f"cursor: {text[:80]!r} is not a cursor from an earlier response", code="malformed") from None
