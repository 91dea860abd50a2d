"""How a user's write becomes an edit: digest, conflict and validity checked, then one edit, all or nothing, and the difference shown.

Writes are taken one at a time, and the context of an edit is exactly the state that it was checked against; what other nodes write
meanwhile is concurrent, and conflict detection finds it. A small write is checked and made without giving way in between. A large one is
checked beside the event loop, and again if an edit came meanwhile. What is too large for one edit is made as several, all in one go,
on the same state and in one transaction.
"""

import asyncio
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from agent.access.usernames import acting_person
from agent.edits.draft import Draft, Known, Outcome, draft, outcome, small_draft
from agent.edits.empty_input_check import check_overrides_replaced, check_replaced
from agent.edits.host_facts import HostsSeen
from agent.edits.lun_changes import LunChange
from agent.edits.lun_references import headers_by_wwid, storages_by_wwid
from agent.edits.worker_thread import aside
from agent.view.cluster_view import Picture
from apply.config.login_portals import Allowed
from apply.options.problems import Problem
from gossip.engine import Engine
from gossip.events import LocalEdit
from gossip.runner import Runner
from store.codes.cluster import STORAGE_FAILED
from store.document import OVERRIDES, Changes, Options, in_document, is_config_key
from store.errors import ConflictError, UnavailableError, UsageError
from store.replica.auth.members import Role
from store.replica.clocks import Dot, parse_dot
from store.replica.edits import CHANGE, RESOLVE

AT_ONCE = 256
"""Sections that are checked on the event loop: it stands still for some 20 ms."""
Change = Callable[[Mapping[str, Options]], Changes]
"""Makes the changes from the document as it is at the moment of the write."""


class Refused(UsageError):
    """The edit would make something invalid; `problems` say all of it."""

    def __init__(self, problems: list[Problem]) -> None:
        first = problems[0]
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        super().__init__(f"{first.message}{more}", code=first.code, hint=first.hint)
        self.problems = problems


class StaleDigest(ConflictError):
    """The write names a digest that is no longer the present one; `current` is."""

    def __init__(self, which: str, current: str, given: str) -> None:
        super().__init__(
            f"the {which} changed since it was read: its digest was {given[:12]}, and is {current[:12]} now",
            code="stale-digest",
            hint="read it again, look at what changed, and repeat the write",
        )
        self.current = current


class ConflictOpen(ConflictError):
    """The write touches a key with concurrent values that nobody has resolved."""

    def __init__(self, key: str) -> None:
        super().__init__(
            f"{key} was changed on both sides: nothing was written",
            code="conflict-open",
            hint=f"look at `pathmesh conflicts`, then `pathmesh resolve {key} --take N`",
        )
        self.key = key


@dataclass(frozen=True, slots=True)
class Expected:
    """The digests that a write was made from; None for the document that it does not touch."""

    config: str | None = None
    overrides: str | None = None


@dataclass(frozen=True, slots=True)
class Written:
    """What a write did, or would do."""

    made: Draft
    outcome: Outcome
    edits: tuple[Dot, ...]
    """In their order; mostly it is one. None in a dry run, or if nothing changes."""
    dry_run: bool

    @property
    def edit(self) -> Dot | None:
        """The last one: who has it has all of them."""
        return self.edits[-1] if self.edits else None

    @property
    def digest(self) -> str:
        """That of the configuration then."""
        return self.outcome.digest

    @property
    def overrides_digest(self) -> str:
        """That of the overrides then."""
        return self.outcome.overrides_digest

    @property
    def changed(self) -> tuple[str, ...]:
        """The keys that changed."""
        return tuple(sorted(self.made.changes))

    @property
    def warnings(self) -> tuple[Problem, ...]:
        """What there is to say about it."""
        return self.outcome.warnings

    @property
    def diff(self) -> str:
        """Both documents as a unified difference."""
        return self.outcome.diff

    @property
    def after(self) -> Mapping[str, Options]:
        """Both documents as they are then, by key."""
        return self.made.after

    @property
    def luns(self) -> tuple[LunChange, ...]:
        """The LUNs that were there before and are gone, or otherwise, then."""
        return self.outcome.luns

    def json(self) -> dict[str, Any]:
        """The answer's body."""
        return {
            "digest": self.digest,
            "overrides_digest": self.overrides_digest,
            "edit": str(self.edit) if self.edit else None,
            "edits": list(map(str, self.edits)),
            "changed": list(self.changed),
            "warnings": [problem_json(p) for p in self.warnings],
            "diff": self.diff,
            "luns": [lun.json() for lun in self.luns],
            "dry_run": self.dry_run,
        }


def problem_json(problem: Problem) -> dict[str, Any]:
    """A problem as users and scripts see it; one that is about a place in a text has its line and column."""
    return {
        "code": problem.code,
        "key": problem.key,
        "option": problem.option,
        "message": problem.message,
        "hint": problem.hint,
        "severity": problem.severity.value,
        **({"line": problem.line, "column": problem.column} if problem.line else {}),
    }


class Writer:
    """Takes the writes of this node."""

    def __init__(self, engine: Engine, runner: Runner, picture: Picture, portals: Callable[[], Allowed | None] = lambda: None) -> None:
        self._portals = portals
        self._engine = engine
        self._runner = runner
        self._picture = picture
        self.hosts = HostsSeen(picture)
        self._lock = asyncio.Lock()

    def check_digests(self, expected: Expected) -> None:
        """Raise StaleDigest if a write was made from another state than the present one."""
        config = self._picture.config
        if expected.config is not None and expected.config != config.digest:
            raise StaleDigest("configuration", config.digest, expected.config)
        if expected.overrides is not None and expected.overrides != config.overrides_digest:
            raise StaleDigest("overrides", config.overrides_digest, expected.overrides)

    async def change(
        self, change: Changes | Change, expected: Expected, *, reason: str = "", dry_run: bool = False, known: bool = False
    ) -> Written:
        """Make one edit of configuration keys: of these, or of what `change` makes of the document whose digests were just checked.

        `known`: these values were stored once. Of an option that does nothing it is told then, and nothing is refused for it.

        Raises StaleDigest, ConflictOpen, Refused, or the engine's refusal; then nothing has changed, unless it is `outcome-unknown`.
        """

        def prepared() -> Changes:
            self.check_digests(expected)
            return change(self._picture.config.document) if callable(change) else change

        async with self._lock:
            return await self._write(prepared, reason=reason, dry_run=dry_run, known=known)

    async def replace(
        self,
        document: Mapping[str, Options],
        expected: Expected,
        *,
        reason: str = "",
        dry_run: bool = False,
        may_empty: bool = False,
        known: bool = False,
    ) -> Written:
        """Make the `config` document this one, in one edit: what is not in it goes. `known` as in `change`.

        Raises NoSection if that would empty it, unless whoever asks said by name that it shall be empty (`may_empty`).
        """

        def prepared() -> Changes:
            self.check_digests(expected)
            present = self._picture.config.document
            wanted = headers_by_wwid(document, self._picture)
            if not may_empty:
                check_replaced(wanted, present)
            changes: dict[str, Options | None] = {key: None for key in present if is_config_key(key) and key not in wanted}
            return changes | wanted

        async with self._lock:
            return await self._write(prepared, reason=reason, dry_run=dry_run, known=known)

    async def resolve(
        self, key: str, dots: list[str], *, take: int | None, value: Options | None, reason: str, dry_run: bool = False
    ) -> Written:
        """End a conflict: replace exactly the siblings named by `dots` with one value (the 1-based `take`th of them, or `value`)."""
        async with self._lock:
            self._resolved(key, dots, take, value)
            covers = {key: tuple(_dot(dot) for dot in dots)}
            prepared = partial(self._resolved, key, dots, take, value)
            return await self._write(prepared, reason=reason, dry_run=dry_run, covers=covers, known=take is not None)

    async def record(self, changes: Changes, *, reason: str = "", dry_run: bool = False, over_conflict: bool = False) -> Dot | None:
        """Make one edit of keys that are in no document (members, acknowledgements); None in a dry run.

        Raises ConflictOpen, or the engine's refusal; a dry run the same. `over_conflict` replaces concurrent values too: else a member
        could keep itself from being retired by making some.
        """
        async with self._lock:
            for key in changes:
                if self._engine.replica.fold.in_conflict(key) and not over_conflict:
                    raise ConflictOpen(key)
            dots = await self._runner.submit_parts([_edit(changes, reason)], dry_run=dry_run)
            return dots[0] if dots else None

    # -- inside the lock ----------------------------------------------------------------------------------------------

    def _resolved(self, key: str, dots: list[str], take: int | None, value: Options | None) -> Changes:
        """The change that ends a conflict."""
        siblings = {str(s.dot): s for s in self._engine.replica.fold.siblings(key)}
        if not self._engine.replica.fold.in_conflict(key):
            raise UsageError(f"{key} has no open conflict", code="no-conflict")
        if not dots or len(set(dots)) != len(dots):
            raise UsageError(
                f"{'an edit is named twice' if dots else 'no edit is named'}: name those that were shown, each once",
                code="bad-dots",
                hint="see `pathmesh conflicts`",
            )
        for dot in dots:
            _dot(dot)
            if dot not in siblings:
                raise ConflictError(
                    f"{key}: edit {dot} is not among its present values", code="stale-digest", hint="read `pathmesh conflicts` again"
                )
        if take is not None:
            if not 1 <= take <= len(dots):
                raise UsageError(f"take: {take} is not between 1 and {len(dots)}", code="bad-take")
            value = siblings[dots[take - 1]].value
        elif not in_document(key):
            raise UsageError(
                f"{key} can have no new value: take one of those that it has", code="bad-take", hint=f"pathmesh resolve {key} --take N"
            )
        elif key == OVERRIDES and value is not None:
            for sibling in siblings.values():
                check_overrides_replaced(value.get("text", ""), sibling.value, "pathmesh resolve overrides --value /dev/null")
        return {key: value}

    async def _write(
        self,
        prepared: Callable[[], Changes],
        *,
        reason: str,
        dry_run: bool,
        covers: Mapping[str, tuple[Dot, ...]] | None = None,
        known: bool = False,
    ) -> Written:
        """Make the changes that `prepared` tells of the state as it is whenever that is asked."""
        kind = CHANGE if covers is None else RESOLVE
        for beside in (True, True, False):  # at last without giving way: others may write all the time
            changes, fold = storages_by_wwid(prepared(), self._picture), self._engine.replica.fold
            if covers is None:
                for key in changes:
                    if fold.in_conflict(key):
                        raise ConflictOpen(key)
                changes = {key: value for key, value in changes.items() if in_document(key) or fold.value(key) != value}
            before, clock = self._picture.config.document, dict(fold.clock)
            large = len(before) + len(changes) > AT_ONCE
            judge = self._known(beside=large)
            made = small_draft(before, self._picture.config.order, changes, judge, stored=known) if covers is None else None
            if made is not None:
                large = large and not made.changes.keys() <= before.keys()  # a new LUN is looked for among all that nodes see
                break
            room = self._engine.room(_edit({}, reason, kind, covers))
            work = partial(draft, before, changes, judge, room, whole=covers is not None, stored=known)
            made = await aside(work) if beside and large else work()
            if not (beside and large) or self._engine.replica.fold.clock == clock:
                break
        assert made is not None, "the last try gives one"
        if made.errors:
            raise Refused(made.errors)
        edits = [_edit(part, reason, kind, covers) for part in made.parts]
        if not edits and self._engine.outcome_unknown:  # it may be meant to take that edit back
            message = "this changes nothing here, but other nodes may have an edit that this node's disk did not take: nothing was written"
            raise UnavailableError(message, code=STORAGE_FAILED, hint="write on another node")
        if len(edits) > 1:
            edits = [replace(edit, reason=_part(reason, number, len(edits))) for number, edit in enumerate(edits, start=1)]
        dots = await self._runner.submit_parts(edits, dry_run=dry_run) if edits else ()
        told = partial(outcome, before, made, judge)  # after the edit went out: nobody but the writer waits for it
        return Written(made, await aside(told) if large else told(), dots, dry_run)

    def _known(self, *, beside: bool) -> Known:
        """What a draft is judged by; `beside` the event loop, by what does not change meanwhile."""
        members = [member.name for member in self._engine.replica.registry.active]
        hosts, me = self.hosts.at_present() if beside else self.hosts, self._engine.member
        return Known(hosts, self._picture.models, self._picture.texts, members, self._portals(), me is not None and me.role is Role.ADMIN)


def _part(reason: str, number: int, count: int) -> str:
    """The reason of one of several edits, which says so: who finds only some of them knows that there are more."""
    part = f"part {number} of {count}"
    return f"{reason[:4000]} ({part})" if reason else part


def _edit(changes: Changes, reason: str, kind: str = CHANGE, covers: Mapping[str, tuple[Dot, ...]] | None = None) -> LocalEdit:
    return LocalEdit(0, changes, time.time(), reason, kind, covers or {}, person=acting_person())


def _dot(text: str) -> Dot:
    try:
        return parse_dot(text)
    except ValueError as fault:
        raise UsageError(str(fault), code="bad-dots") from None
