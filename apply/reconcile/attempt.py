"""The progress of executing a plan, and the journal, outcome and preview that are derived from both."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from apply.cells.apply_outcome import ApplyOutcome, ApplyState, merge_error_history
from apply.files.allow_list import AllowList
from apply.files.render import (
    DROP_IN_NAMES,
    MAIN_DROP_IN,
    NAMES_DROP_IN,
    OVERRIDES_DROP_IN,
    QUEUEING_DROP_IN,
    RenderedFile,
    hashes_of,
    is_managed,
    sha256,
)
from apply.reconcile.desired import DesiredState
from apply.reconcile.journal import MAX_KNOWN_HASHES, Journal, JournalState
from apply.reconcile.overridden import needs_restart
from apply.reconcile.plan import Keeping, Plan, Pruning
from apply.reconcile.verify import RESTART_NOTE, VerifyResult, truncate_errors
from apply.syntax.queueing import Queueing
from store.codes.finding import Finding
from store.codes.host import INTERNAL, PRUNE_DEFERRED
from store.errors import PathmeshError, UnavailableError


@dataclass
class Attempt:
    """One execution of a plan. Only `apply.reconcile.transaction` and its steps record progress here, and none changes the plan.

    - `pruning`: the result of the latest look at the users of the unwanted lines.
    - `added`, `removed`: the allow-list lines that were changed.
    - `is_in_effect`: multipathd was verified with the desired files, which stay even if a setting or a LUN has an error.
    - `keeping`: the queueing that maps keep with the desired or the restored files, once either are on disk.
    - `shortened`: the former queueing of the maps whose time the attempt has shortened, by WWID.
    """

    plan: Final[Plan]
    pruning: Pruning
    notes: list[Finding]
    journal: Journal | None = None
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    changed: bool = False
    has_reconfigured: bool = False
    is_in_effect: bool = False
    keeping: Keeping | None = None
    shortened: Mapping[str, Queueing] = field(default_factory=dict)

    @classmethod
    def of(cls, plan: Plan) -> "Attempt":
        """Return the attempt before its first step."""
        return cls(plan, plan.pruning, list(plan.notes))

    @property
    def open_journal(self) -> Journal:
        """The open journal. Every step that needs it runs after it was written."""
        assert self.journal is not None
        return self.journal

    @property
    def postponed(self) -> tuple[Finding, ...]:
        """The postponed removals: an error for each line, and for each retained name whose line is not already reported."""
        reported = {error.wwid for error in self.pruning.postponed}
        names = (
            Finding(PRUNE_DEFERRED, f"{wwid} keeps its name {name!r} while the map is in use: {use}", ids=(wwid,))
            for wwid, (name, use) in self.plan.retained_names.items()
            if wwid not in reported
        )
        return (*self.pruning.postponed, *names)


def deferred_map_errors(plan: Plan) -> list[Finding]:
    """Return the reasons why configured LUNs get no map now."""
    return truncate_errors(list(plan.target.deferred_maps.values()))


def restart_pid(plan: Plan) -> int:
    """Return the daemon's pid if it needs a restart, or else 0. The restart is left to an admin because I/O may depend on it."""
    if not plan.has_examined_maps:
        return 0
    live = plan.snapshot
    if plan.host.saved_main.listens_to_fabric != plan.target.rendered.main.listens_to_fabric:
        return live.pid if needs_restart(plan.target.rendered.main, live) else 0
    return live.pid if live.pid == plan.host.records.committed.restart_pid else 0


def build_journal(plan: Plan, present: Mapping[str, bytes], allowed: AllowList, working: Mapping[str, str]) -> Journal:
    """Build the journal to open, carrying over what still applies from an open one.

    `present` are the managed files on disk, and `working` the maps (WWID to name) that work now.
    """
    old = plan.host.records.journal
    removes_lines = plan.target.empty and not allowed.active.isdisjoint(plan.pruning.ready)
    changes = plan.changes.has_changes or removes_lines or plan.must_free_names
    already_sent = old is not None and old.told and old.desired == plan.target.digest and not changes
    leaving = plan.decision.sacrificed.union(plan.pruning.ready, plan.target.retiring)  # maps whose removal is deferred are still in use
    worked = {**working, **(old.working if old else {})}
    return Journal(
        plan.target.digest,
        {name: _known_hashes(plan, name, present.get(name)) for name in DROP_IN_NAMES},
        told=already_sent or not (plan.must_reconfigure or removes_lines),
        working={wwid: name for wwid, name in worked.items() if wwid not in leaving} if leaving else worked,
        saved=hashes_of(plan.host.saved),
    )


def _known_hashes(plan: Plan, name: str, present: bytes | None) -> tuple[str, ...]:
    """Return the most recent hashes of one file. They include the managed file on disk, however long ago it was written."""
    hashes = [*plan.host.records.known_hashes(name)]
    if present is not None and is_managed(present, hashes):
        hashes.append(sha256(present))
    wanted = plan.target.rendered.files.get(name)
    if wanted is not None:
        hashes.append(sha256(wanted.content))
        if name == MAIN_DROP_IN and plan.to_free:
            hashes.append(sha256(plan.freeing_main(wanted).content))
    return tuple(reversed([*dict.fromkeys(reversed(hashes))][:MAX_KNOWN_HASHES]))


def to_finding(error: PathmeshError) -> Finding:
    """Convert an exception to an outcome error. A request rejected as malformed came from Pathmesh, so it is an internal error."""
    return Finding(error.code if isinstance(error, UnavailableError) else INTERNAL, error.message, error.advice)


def verified_outcome(attempt: Attempt, findings: VerifyResult, now: float) -> ApplyOutcome:
    """Return the outcome after verification. A postponed removal is listed as an error but does not fail the apply."""
    plan = attempt.plan
    notes = [*attempt.notes, *findings.notes]
    if restart_pid(plan):
        notes.append(RESTART_NOTE)
    attempt.notes = list(dict.fromkeys(notes))
    attempt.is_in_effect = True
    attempt.keeping = plan.keeping
    errors = [*findings.errors, *deferred_map_errors(plan)]
    state = ApplyState.FAILED if errors else ApplyState.IN_SYNC
    if plan.target.empty and (attempt.postponed or plan.keeping.kept) and not findings.errors:
        state = ApplyState.TEARDOWN
    applied = not findings.broken and not findings.overridden
    return final_outcome(attempt, state, [*errors, *attempt.postponed], now, applied=applied)


def final_outcome(attempt: Attempt, state: ApplyState, errors: Collection[Finding], now: float, *, applied: bool = False) -> ApplyOutcome:
    """Return the outcome of an attempt that ends now. `applied` means that the desired configuration is in effect."""
    plan = attempt.plan
    if plan.withheld:
        applied = False
        state = ApplyState.PENDING if state is ApplyState.IN_SYNC else state
    outcome = next_outcome(plan.target, plan.host.records, state, errors, attempt.notes, applied=applied, now=now)
    kept = dict(plan.naming.kept) if plan.has_examined_maps else outcome.kept
    if state is not ApplyState.IN_SYNC:  # a rename that was due may not have happened
        kept = {**{wwid: item for wwid, item in outcome.kept.items() if wwid in plan.naming.renames}, **kept}
    if (keeping := attempt.keeping) is not None:
        outcome = msgspec.structs.replace(outcome, kept_queueing=dict(keeping.kept), root_queueing=dict(keeping.root_seconds))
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
        kept_queueing=last.kept_queueing,
        root_queueing=last.root_queueing,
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
    - `queueing`: the file with the queueing that maps keep.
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
    queueing: RenderedFile | None = None
    unchanged_files: frozenset[str] = frozenset()
    overrides: RenderedFile | None = None


def build_preview(plan: Plan, refused: Sequence[Finding]) -> ApplyPreview:
    """Return the preview of a plan. `refused` are the reasons why it would write nothing."""
    live, names, rendered = plan.live, plan.names, plan.target.rendered
    present, visible = (live.names, live.lun_paths) if live is not None else ({}, {})
    renames = plan.naming.renames
    notes = [*(item.to_finding() for item in plan.naming.kept.values()), *(item.to_finding() for item in plan.keeping.kept.values())]
    return ApplyPreview(
        append=tuple(sorted({*plan.changes.append, *plan.unmanaged_wwids})),
        disable=plan.pruning.ready,
        deferred=(*Attempt.of(plan).postponed, *deferred_map_errors(plan), *notes),
        renamed={wwid: (item.old, item.new) for wwid, item in renames.items() if wwid in names and wwid in present and item.new},
        made=tuple(wwid for wwid in sorted(plan.expected_names) if wwid in visible and wwid not in present),
        released=tuple(wwid for wwid in plan.pruning.ready if wwid in present and not plan.target.find_multipaths.maps_every_lun),
        refused=tuple(refused),
        daemon=live is not None,
        kept_names={wwid: name for wwid, (name, _) in plan.retained_names.items() if wwid in rendered.main.luns} | plan.retiring_names,
        main=plan.main if plan.retained_names or plan.retiring_names or plan.naming.kept else None,
        friendly_names=rendered.files.get(NAMES_DROP_IN),
        queueing=rendered.files.get(QUEUEING_DROP_IN),
        unchanged_files=frozenset(rendered.files.keys() - plan.changes.install.keys()),
        overrides=plan.host.saved.get(OVERRIDES_DROP_IN),
    )
