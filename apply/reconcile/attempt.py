"""One pass of a reconcile: what it wants, what it found, what it did, and what it comes to. Pure."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import msgspec

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, carry_on
from apply.files.allow_list import AllowList
from apply.files.header import with_body
from apply.files.main_file import MainFile, read_main_file
from apply.files.render import MAIN, NAMES, OVERRIDES, RenderedFile, hashes_of, is_managed, sha256, text_of
from apply.multipathd.topology import Live
from apply.reconcile.journal import KNOWN_HASHES, Journal, Remembered
from apply.reconcile.plan import Desired, Plan, names_to_free
from apply.reconcile.verify import Findings, working_maps
from apply.syntax.reader import Statement, read
from store.codes.host import INTERNAL, PRUNE_DEFERRED, RESTART_REQUIRED
from store.document import beyond
from store.errors import PathmeshError, UnavailableError


@dataclass
class Attempt:
    """One pass of `converge`: what is wanted, what was found, and what was done so far.

    `saved` is what a roll-back puts back. `kept_names` are names of maps whose LUNs are configured no more, by WWID, and what
    uses each. Of maps that never were, `noted` are the names that our files kept so far, and `others` get a line in the allow-list that
    is not ours. `queueing` are the LUNs that keep their `no_path_retry` as yet, by WWID.

    `reassigned` are removed LUNs whose alias another LUN is to get, by WWID, each with what still uses its map (empty if nothing does).
    `sacrificed` are the maps that a forced apply may damage.
    """

    desired: Desired
    remembered: Remembered
    plan: Plan
    names: Mapping[str, str]
    saved: Mapping[str, RenderedFile]
    force: bool
    kept_names: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    noted: Mapping[str, str] = field(default_factory=dict)
    others: tuple[str, ...] = ()
    journal: Journal | None = None
    before: Live | None = None
    queueing: Mapping[str, str] = field(default_factory=dict)
    restart_pid: int = 0
    ready: tuple[str, ...] = ()
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    deferred: tuple[ApplyError, ...] = ()
    notes: list[ApplyError] = field(default_factory=list)
    changed: bool = False
    reassigned: Mapping[str, str] = field(default_factory=dict)
    sacrificed: frozenset[str] = frozenset()

    @property
    def open(self) -> Journal:
        """The open journal; every step that needs it comes after it was written."""
        assert self.journal is not None
        return self.journal

    @property
    def main(self) -> RenderedFile | None:
        """The wanted main file."""
        return self.desired.rendered.files.get(MAIN)

    @cached_property
    def saved_main(self) -> MainFile:
        """What the verified main file sets."""
        return read_main_file(text_of(self.saved.get(MAIN)))

    @cached_property
    def saved_overrides(self) -> Statement:
        """The verified overrides."""
        return read(text_of(self.saved.get(OVERRIDES)))

    @property
    def managed(self) -> frozenset[str]:
        """The LUNs whose maps are ours to name."""
        return self.desired.allow_list.union(self.remembered.owned, self.kept_names)

    @property
    def waiting(self) -> tuple[ApplyError, ...]:
        """What has to stay as yet: an error for each line, and for each name whose line is not told of."""
        told_of = {error.wwid for error in self.deferred}
        names = (
            ApplyError(PRUNE_DEFERRED, f"{wwid} keeps its name {name!r}: in use: {use}", wwid=wwid)
            for wwid, (name, use) in self.kept_names.items()
            if wwid not in told_of
        )
        return (*self.deferred, *names)

    @property
    def to_free(self) -> frozenset[str]:
        """The LUNs whose maps must give up their names before other LUNs can get them."""
        if self.before is None:
            return frozenset()
        known = self.saved_main.luns
        arriving = {wwid for wwid in beyond(self.names, self.before.names) if wwid in self.before.seen or wwid not in known}
        return names_to_free(self.names, self.before.names, arriving, {wwid for wwid, use in self.reassigned.items() if not use})

    @property
    def frees(self) -> bool:
        """Whether a LUN has the name that another one is to have: then names are taken away first, though all files may be as they should.

        So it is after names were swapped while the daemon still dealt with something else: it refused them, and does not try again. A
        name that somebody's own file gives is not given up, whatever ours says.
        """
        if self.main is None or self.before is None:
            return False
        names, given = self.before.names, self.before.luns
        return any(self.plan.touches or given.get(wwid, {}).get("alias") != names[wwid] for wwid in self.to_free)

    @property
    def must_tell(self) -> bool:
        """Whether the daemon has to read its files, for what this attempt writes or for what an interrupted one may have."""
        return self.plan.touches or self.remembered.journal is not None or bool(self.remembered.pruning) or self.frees

    @property
    def reconfigures(self) -> bool:
        """Whether this attempt runs `reconfigure`, for its files or for lines that it removes from the allow-list."""
        return self.must_tell or bool(self.ready)


def neutral_main(attempt: Attempt, main: RenderedFile) -> RenderedFile:
    """The main file in which the LUNs whose names others take have none."""
    text = attempt.desired.rendered.main.without_aliases(attempt.to_free).text()
    return replace(main, content=with_body(main.content, text))


def intent(attempt: Attempt, present: Mapping[str, bytes], allowed: AllowList) -> Journal:
    """The journal to open, with all of an open one that still matters. `present` are our files as they are on the disk."""
    old = attempt.remembered.journal
    takes_lines = attempt.desired.empty and not allowed.active.isdisjoint(attempt.ready)
    changes = attempt.plan.touches or takes_lines or attempt.frees
    heard = old is not None and old.told and old.desired == attempt.desired.digest and not changes
    leaving = attempt.sacrificed.union(attempt.ready)  # what waits is still in use
    worked = {**(working_maps(attempt.before) if attempt.before else {}), **(old.working if old else {})}
    return Journal(
        attempt.desired.digest,
        {name: _known_hashes(attempt, name, present.get(name)) for name in NAMES},
        told=heard or not (attempt.must_tell or takes_lines),
        working={wwid: name for wwid, name in worked.items() if wwid not in leaving} if leaving else worked,
        saved=hashes_of(attempt.saved),
    )


def _known_hashes(attempt: Attempt, name: str, present: bytes | None) -> tuple[str, ...]:
    """The newest hashes of one file. The one that is on the disk now is among them, however many attempts ago it was written."""
    known = [*attempt.remembered.known_hashes(name)]
    if present is not None and is_managed(present, known):
        known.append(sha256(present))
    wanted = attempt.desired.rendered.files.get(name)
    if wanted is not None:
        known.append(sha256(wanted.content))
        if name == MAIN and attempt.to_free:
            known.append(sha256(neutral_main(attempt, wanted).content))
    return tuple(reversed([*dict.fromkeys(reversed(known))][:KNOWN_HASHES]))


def told(error: PathmeshError) -> ApplyError:
    """An error as the outcome tells it. A request that is refused as malformed was made by ourselves."""
    return ApplyError(error.code if isinstance(error, UnavailableError) else INTERNAL, error.message, error.hint)


def judged(attempt: Attempt, findings: Findings, now: float) -> ApplyOutcome:
    """The outcome after the host was read back. What waits for a line to go is an error that fails nothing."""
    notes = [*attempt.notes, *findings.notes]
    if attempt.restart_pid:
        notes.append(ApplyError(RESTART_REQUIRED, "marginal_pathgroups fpin changed"))
    attempt.notes = list(dict.fromkeys(notes))
    state = ApplyState.FAILED if findings.errors else ApplyState.IN_SYNC
    if attempt.desired.empty and attempt.waiting and not findings.errors:
        state = ApplyState.TEARDOWN
    applied = not findings.broken and not findings.overridden
    return finished(attempt, state, [*findings.errors, *attempt.waiting], now, applied=applied)


def finished(attempt: Attempt, state: ApplyState, errors: Collection[ApplyError], now: float, *, applied: bool = False) -> ApplyOutcome:
    """The outcome of an attempt that ends here; `applied` if what it wants is in effect."""
    outcome = outcome_of(attempt.desired, attempt.remembered, state, errors, attempt.notes, applied=applied, now=now)
    return msgspec.structs.replace(outcome, added=attempt.added, removed=attempt.removed, changed=attempt.changed)


def outcome_of(
    desired: Desired,
    remembered: Remembered,
    state: ApplyState,
    errors: Collection[ApplyError],
    notes: Collection[ApplyError] = (),
    *,
    applied: bool = False,
    now: float,
) -> ApplyOutcome:
    """An outcome that carries on the one before: what was applied when, and which faults are old. `now` is in unix seconds."""
    last = remembered.outcome or ApplyOutcome(state, desired.digest)
    digest, at = (desired.digest, now) if applied and last.applied != desired.digest else (last.applied, last.at)
    return ApplyOutcome(
        state,
        desired.digest,
        digest,
        at,
        carry_on(list(errors), last.errors, now, counted=state is ApplyState.FAILED),
        carry_on(list(notes), last.notes, now, counted=False),
        since=last.since if last.state is state and remembered.outcome else now,
        keeps_names=True,
    )


@dataclass(frozen=True)
class Preview:
    """`append` and `disable` are lines of the allow-list by WWID; `deferred` says which lines stay, and why.

    `renamed` are maps that get another name (WWID to old and new name), `made` visible LUNs that get a map, `released` maps that may go
    once they are unused. `refused` says why nothing would be written at all. `daemon` is False if it could not be asked: then nothing is
    known of maps. `kept_names` are names in use that stay, by WWID, though their LUNs are configured no more; `friendly_names` is the file
    with those of maps that never were. `standing` are files of ours that stay as they are, whatever their headers say. `overrides` is
    the file of them that was verified last.
    """

    append: tuple[str, ...] = ()
    disable: tuple[str, ...] = ()
    deferred: tuple[ApplyError, ...] = ()
    renamed: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    made: tuple[str, ...] = ()
    released: tuple[str, ...] = ()
    refused: tuple[ApplyError, ...] = ()
    daemon: bool = True
    kept_names: Mapping[str, str] = field(default_factory=dict)
    friendly_names: RenderedFile | None = None
    standing: frozenset[str] = frozenset()
    overrides: RenderedFile | None = None


def preview(
    append: Sequence[str],
    disable: Sequence[str],
    names: Mapping[str, str],
    live: Live | None,
    *,
    deferred: Sequence[ApplyError] = (),
    refused: Sequence[ApplyError] = (),
) -> Preview:
    """`names` are the wanted map names of all allow-listed LUNs by WWID."""
    there = live.names if live is not None else {}
    seen = live.seen if live is not None else {}
    return Preview(
        tuple(append),
        tuple(disable),
        tuple(deferred),
        {wwid: (there[wwid], name) for wwid, name in sorted(names.items()) if there.get(wwid, name) != name},
        tuple(wwid for wwid in sorted(names) if wwid in seen and wwid not in there),
        tuple(wwid for wwid in disable if wwid in there),
        tuple(refused),
        live is not None,
    )
