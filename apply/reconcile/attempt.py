"""The state of one reconcile attempt, and the journal, outcome and preview that are derived from it."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import msgspec

from apply.cells.apply_outcome import ApplyOutcome, ApplyState, merge_error_history
from apply.cells.map_names import KeptName
from apply.files.allow_list import AllowList
from apply.files.header import with_body
from apply.files.main_file import MainFile, read_main_file
from apply.files.render import (
    DROP_IN_NAMES,
    MAIN_DROP_IN,
    NAMES_DROP_IN,
    OVERRIDES_DROP_IN,
    RenderedFile,
    hashes_of,
    is_managed,
    rendered_text,
    sha256,
)
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.journal import MAX_KNOWN_HASHES, Journal, JournalState
from apply.reconcile.plan import DesiredState, ReconcilePlan, names_to_free
from apply.reconcile.verify import RESTART_NOTE, VerifyResult, truncate_errors
from apply.syntax.reader import Statement, read_conf
from apply.volumes.names.model import Rename
from store.codes.finding import Finding
from store.codes.host import INTERNAL, PRUNE_DEFERRED
from store.document import keys_not_in
from store.errors import PathmeshError, UnavailableError


@dataclass
class Attempt:
    """One pass of `converge`: the desired state, the state found on the host, and the progress so far.

    - `saved`: the files that a rollback restores.
    - `retained_names`: the name and user of each map in use whose LUN is no longer configured, by WWID.
    - `unmanaged_names`: the names that the managed files have preserved so far for maps that were never configured.
    - `unmanaged_wwids`: never-configured maps that get an unmanaged line in the allow-list.
    - `lines_to_withdraw`: the deferred maps whose managed lines must leave the allow-list before a `reconfigure`.
    - `queueing`: the LUNs that retain their `no_path_retry` for now, by WWID.
    - `longer_queueing`: the note about each LUN that retains its `no_path_retry` because of a conflict, by WWID.
    - `reassigned`: removed LUNs whose alias goes to another LUN, by WWID, each with the user of its map (empty if unused).
    - `is_in_effect`: multipathd was verified with the desired files, which stay even if a setting or a LUN has an error.
    - `sacrificed`: the maps that a forced apply may damage.
    - `forced_with_stale_paths`: those among them whose writes may reach another disk.
    - `renames`, `kept`: the renames that are to happen, and those that wait, by WWID. `kept` is None until they have been examined.
    - `withheld`: the changes that wait for consent. The configuration is not in effect while there is one.
    """

    desired: DesiredState
    records: JournalState
    plan: ReconcilePlan
    names: Mapping[str, str]
    saved: Mapping[str, RenderedFile]
    force: bool
    retained_names: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    unmanaged_names: Mapping[str, str] = field(default_factory=dict)
    unmanaged_wwids: tuple[str, ...] = ()
    journal: Journal | None = None
    before: DaemonSnapshot | None = None
    queueing: Mapping[str, str] = field(default_factory=dict)
    longer_queueing: Mapping[str, Finding] = field(default_factory=dict)
    lines_to_withdraw: tuple[str, ...] = ()
    restart_pid: int = 0
    prunable: tuple[str, ...] = ()
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    deferred: tuple[Finding, ...] = ()
    notes: list[Finding] = field(default_factory=list)
    changed: bool = False
    has_foreign_settings: bool = False
    has_reconfigured: bool = False
    is_in_effect: bool = False
    reassigned: Mapping[str, str] = field(default_factory=dict)
    sacrificed: frozenset[str] = frozenset()
    forced_with_stale_paths: frozenset[str] = frozenset()
    renames: Mapping[str, Rename] = field(default_factory=dict)
    kept: Mapping[str, KeptName] | None = None
    withheld: tuple[str, ...] = ()

    @property
    def open_journal(self) -> Journal:
        """The open journal. Every step that needs it runs after it was written."""
        assert self.journal is not None
        return self.journal

    @property
    def snapshot(self) -> DaemonSnapshot:
        """The daemon's state before the attempt, for the steps that run only after it was read."""
        assert self.before is not None
        return self.before

    @property
    def main(self) -> RenderedFile | None:
        """The wanted main file."""
        return self.desired.rendered.files.get(MAIN_DROP_IN)

    @cached_property
    def saved_main(self) -> MainFile:
        """The settings of the verified main file."""
        return read_main_file(rendered_text(self.saved.get(MAIN_DROP_IN)))

    @cached_property
    def saved_overrides(self) -> Statement:
        """The verified overrides."""
        return read_conf(rendered_text(self.saved.get(OVERRIDES_DROP_IN)))

    @property
    def expected_names(self) -> Mapping[str, str]:
        """The `names` without those of the deferred maps."""
        deferred = self.desired.deferred_maps
        return {wwid: name for wwid, name in self.names.items() if wwid not in deferred} if deferred else self.names

    @property
    def deferred_map_errors(self) -> list[Finding]:
        """The reasons why configured LUNs get no map now."""
        return truncate_errors(list(self.desired.deferred_maps.values()))

    @property
    def retiring_names(self) -> dict[str, str]:
        """The names that the wanted main file preserves for retiring LUNs, by WWID."""
        luns = self.desired.rendered.main.luns
        return {wwid: luns[wwid].get("alias", wwid) for wwid in self.desired.retiring if wwid in luns}

    @property
    def managed(self) -> frozenset[str]:
        """The LUNs whose map names Pathmesh controls."""
        return self.desired.allow_list.union(self.records.owned, self.retained_names, self.retiring_names)

    @property
    def postponed(self) -> tuple[Finding, ...]:
        """The postponed removals: an error for each line, and for each retained name whose line is not already reported."""
        reported = {error.wwid for error in self.deferred}
        names = (
            Finding(PRUNE_DEFERRED, f"{wwid} keeps its name {name!r} while the map is in use: {use}", ids=(wwid,))
            for wwid, (name, use) in self.retained_names.items()
            if wwid not in reported
        )
        return (*self.deferred, *names)

    @property
    def to_free(self) -> frozenset[str]:
        """The LUNs whose maps must release their names before other LUNs can get them."""
        if self.before is None:
            return frozenset()
        verified = self.saved_main.luns
        arriving = {wwid for wwid in keys_not_in(self.names, self.before.names) if wwid in self.before.lun_paths or wwid not in verified}
        return names_to_free(self.names, self.before.names, arriving, {wwid for wwid, use in self.reassigned.items() if not use})

    @property
    def must_free_names(self) -> bool:
        """Whether a LUN holds a name that another LUN needs. Such names are released first, even if all files are already correct.

        This happens when names were swapped while the daemon was busy: it refused them and does not retry. A name that a foreign
        file sets is never released, regardless of the managed file.
        """
        if self.main is None or self.before is None:
            return False
        names, blocks = self.before.names, self.before.luns
        return any(self.plan.has_changes or blocks.get(wwid, {}).get("alias") != names[wwid] for wwid in self.to_free)

    @property
    def must_reconfigure(self) -> bool:
        """Whether the daemon must reread its files, because of this attempt's writes or those of an interrupted attempt."""
        return self.plan.has_changes or self.records.journal is not None or bool(self.records.pruning) or self.must_free_names

    @property
    def reconfigures(self) -> bool:
        """Whether this attempt runs `reconfigure`, because of its files or because it removes lines from the allow-list."""
        return self.must_reconfigure or bool(self.prunable)


def main_with_freed_aliases(attempt: Attempt, main: RenderedFile) -> RenderedFile:
    """Return the main file without the aliases that other LUNs are about to take."""
    text = attempt.desired.rendered.main.without_aliases(attempt.to_free).text()
    return replace(main, content=with_body(main.content, text))


def build_journal(attempt: Attempt, present: Mapping[str, bytes], allowed: AllowList, working: Mapping[str, str]) -> Journal:
    """Build the journal to open, carrying over what still applies from an open one.

    `present` are the managed files on disk, and `working` the maps (WWID to name) that work now.
    """
    old = attempt.records.journal
    removes_lines = attempt.desired.empty and not allowed.active.isdisjoint(attempt.prunable)
    changes = attempt.plan.has_changes or removes_lines or attempt.must_free_names
    already_sent = old is not None and old.told and old.desired == attempt.desired.digest and not changes
    leaving = attempt.sacrificed.union(attempt.prunable, attempt.desired.retiring)  # maps whose removal is deferred are still in use
    worked = {**working, **(old.working if old else {})}
    return Journal(
        attempt.desired.digest,
        {name: _known_hashes(attempt, name, present.get(name)) for name in DROP_IN_NAMES},
        told=already_sent or not (attempt.must_reconfigure or removes_lines),
        working={wwid: name for wwid, name in worked.items() if wwid not in leaving} if leaving else worked,
        saved=hashes_of(attempt.saved),
    )


def _known_hashes(attempt: Attempt, name: str, present: bytes | None) -> tuple[str, ...]:
    """Return the most recent hashes of one file. They include the managed file on disk, however long ago it was written."""
    hashes = [*attempt.records.known_hashes(name)]
    if present is not None and is_managed(present, hashes):
        hashes.append(sha256(present))
    wanted = attempt.desired.rendered.files.get(name)
    if wanted is not None:
        hashes.append(sha256(wanted.content))
        if name == MAIN_DROP_IN and attempt.to_free:
            hashes.append(sha256(main_with_freed_aliases(attempt, wanted).content))
    return tuple(reversed([*dict.fromkeys(reversed(hashes))][:MAX_KNOWN_HASHES]))


def to_finding(error: PathmeshError) -> Finding:
    """Convert an exception to an outcome error. A request rejected as malformed came from Pathmesh, so it is an internal error."""
    return Finding(error.code if isinstance(error, UnavailableError) else INTERNAL, error.message, error.hint)


def verified_outcome(attempt: Attempt, findings: VerifyResult, now: float) -> ApplyOutcome:
    """Return the outcome after verification. A postponed removal is listed as an error but does not fail the apply."""
    notes = [*attempt.notes, *findings.notes]
    if attempt.restart_pid:
        notes.append(RESTART_NOTE)
    attempt.notes = list(dict.fromkeys(notes))
    attempt.is_in_effect = True
    errors = [*findings.errors, *attempt.deferred_map_errors]
    state = ApplyState.FAILED if errors else ApplyState.IN_SYNC
    if attempt.desired.empty and attempt.postponed and not findings.errors:
        state = ApplyState.TEARDOWN
    applied = not findings.broken and not findings.overridden
    return final_outcome(attempt, state, [*errors, *attempt.postponed], now, applied=applied)


def final_outcome(attempt: Attempt, state: ApplyState, errors: Collection[Finding], now: float, *, applied: bool = False) -> ApplyOutcome:
    """Return the outcome of an attempt that ends now. `applied` means that the desired configuration is in effect."""
    if attempt.withheld:
        applied = False
        state = ApplyState.PENDING if state is ApplyState.IN_SYNC else state
    outcome = next_outcome(attempt.desired, attempt.records, state, errors, attempt.notes, applied=applied, now=now)
    kept = outcome.kept if attempt.kept is None else attempt.kept
    if state is not ApplyState.IN_SYNC:  # a rename that was due may not have happened
        kept = {**{wwid: item for wwid, item in outcome.kept.items() if wwid in attempt.renames}, **kept}
    return msgspec.structs.replace(outcome, added=attempt.added, removed=attempt.removed, changed=attempt.changed, kept=kept)


def next_outcome(
    desired: DesiredState,
    records: JournalState,
    state: ApplyState,
    errors: Collection[Finding],
    notes: Collection[Finding] = (),
    *,
    applied: bool = False,
    now: float,
) -> ApplyOutcome:
    """Build an outcome that continues the previous one's last apply and error history. `now` is in unix seconds."""
    last = records.outcome or ApplyOutcome(state, desired.digest)
    digest, at = (desired.digest, now) if applied and last.applied != desired.digest else (last.applied, last.at)
    return ApplyOutcome(
        state,
        desired.digest,
        digest,
        at,
        merge_error_history(errors, last.errors, now, counted=state is ApplyState.FAILED),
        merge_error_history(notes, last.notes, now, counted=False),
        since=last.since if last.state is state and records.outcome else now,
        keeps_names=True,
        kept=last.kept,
        local_values=last.local_values,
    )


@dataclass(frozen=True)
class ApplyPreview:
    """The changes that a reconcile would make.

    - `append`, `disable`: the allow-list lines to add and remove, by WWID.
    - `deferred`: the lines and names that stay, with the reason.
    - `renamed`: the maps that get another name, as WWID to (old, new).
    - `made`: the visible LUNs that get a map.
    - `released`: the maps that may disappear once they are unused.
    - `refused`: the reasons why nothing would be written.
    - `daemon`: False if multipathd was unreachable, so that nothing is known about maps.
    - `kept_names`: the names in use that stay although their LUNs are no longer configured, by WWID.
    - `main`: the main file, if it keeps the sections of such LUNs, or the old name of a configured one.
    - `friendly_names`: the file with the names of maps that were never configured.
    - `unchanged_files`: the managed files that stay unchanged, even if their headers are outdated.
    - `overrides`: the last verified overrides file.
    """

    append: tuple[str, ...] = ()
    disable: tuple[str, ...] = ()
    deferred: tuple[Finding, ...] = ()
    renamed: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    made: tuple[str, ...] = ()
    released: tuple[str, ...] = ()
    refused: tuple[Finding, ...] = ()
    daemon: bool = True
    kept_names: Mapping[str, str] = field(default_factory=dict)
    main: RenderedFile | None = None
    friendly_names: RenderedFile | None = None
    unchanged_files: frozenset[str] = frozenset()
    overrides: RenderedFile | None = None


def build_preview(attempt: Attempt, refused: Sequence[Finding]) -> ApplyPreview:
    """Return the preview of an attempt that has been planned and checked. `refused` are the errors of those checks."""
    live, names, rendered = attempt.before, attempt.names, attempt.desired.rendered
    present, visible = (live.names, live.lun_paths) if live is not None else ({}, {})
    name_notes = [item.to_finding() for item in (attempt.kept or {}).values()]
    return ApplyPreview(
        append=tuple(sorted({*attempt.plan.append, *attempt.unmanaged_wwids})),
        disable=attempt.prunable,
        deferred=(*attempt.postponed, *attempt.deferred_map_errors, *name_notes, *attempt.longer_queueing.values()),
        renamed={wwid: (item.old, item.new) for wwid, item in attempt.renames.items() if wwid in names and wwid in present and item.new},
        made=tuple(wwid for wwid in sorted(attempt.expected_names) if wwid in visible and wwid not in present),
        released=tuple(wwid for wwid in attempt.prunable if wwid in present and not attempt.desired.find_multipaths.maps_every_lun),
        refused=tuple(refused),
        daemon=live is not None,
        kept_names={wwid: name for wwid, (name, _) in attempt.retained_names.items() if wwid in rendered.main.luns}
        | attempt.retiring_names,
        main=attempt.main if attempt.retained_names or attempt.retiring_names or attempt.kept or attempt.longer_queueing else None,
        friendly_names=rendered.files.get(NAMES_DROP_IN),
        unchanged_files=frozenset(rendered.files.keys() - attempt.plan.install.keys()),
        overrides=attempt.saved.get(OVERRIDES_DROP_IN),
    )
