"""The reconciler, which brings this host to the desired configuration atomically and recovers from a crash at any step.

An attempt is a transaction with a write-ahead journal:

    waiting      write nothing, or if forced only the harmless part, while removals need consent (`apply.reconcile.waiting`)
    checkers     write nothing if the files select a path checker that has failed a map (`apply.reconcile.maps.checkers`)
    names        retain the settings of maps in use whose LUNs were removed, and record the names of unmanaged maps
    new maps     leave each LUN out of the allow-list that must not get a map now (`apply.reconcile.maps.missing`)
    renames      keep the old name of each map that must not be renamed now (`apply.reconcile.names.keeper`)
    preflight    check that no unmanaged map is renamed, dropped or hidden, and that every name is free
    sizes        wait if a `reconfigure` would damage a map (`apply.reconcile.maps.reconfigure_guard`)
    stage        write every file that may be needed under a temporary name, so that a full disk is detected before any change
    journal      record what is about to be written
    allow        write the ownership rows, then the allow-list lines, then confirm the rows
    install      install each file atomically, first giving a neutral name to a LUN whose name another LUN takes
    reconfigure  send `reconfigure` and wait until the daemon is idle
    verify       read the daemon's configuration and maps back
    commit       close the journal with the outcome and the hashes of the verified files, then back those files up
    prune        remove unwanted managed lines unless they are in use, and check which ones multipathd wrote back

A failure before the commit restores the verified files from backup copies that were secured before the first write. Added lines
stay because they may already have maps, unless the failure was a failed write.

The journal stays open if an attempt is killed, or if the daemon could not be reconfigured after a rollback. The next attempt then
resolves the ownership of the lines and writes whatever is missing. It also sends `reconfigure` again, unless the journal records
that this was done.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from copy import copy
from dataclasses import replace
from itertools import islice

import msgspec

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, merge_error_history
from apply.cells.local_values import local_value_findings
from apply.files.allow_list_file import read_allow_list
from apply.files.dropins import DropIns, FailpointHook
from apply.files.generated import owner_of
from apply.files.host_paths import HostPaths
from apply.files.ownership_file import OwnershipFile
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, hashes_of, keeping_overrides, rendered_text
from apply.memo import PerKeyCache
from apply.multipathd.client import AgentOverloaded, MultipathdError, NotInstalled
from apply.multipathd.control import DaemonControl, ReconfigurePending
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.allow_list_ownership import AllowListOwnership
from apply.reconcile.attempt import ApplyPreview, Attempt, build_preview, final_outcome, next_outcome, to_finding
from apply.reconcile.foreign_conf import check_foreign_files
from apply.reconcile.host import ReconcileHost
from apply.reconcile.journal import JournalState
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.maps import queued_io
from apply.reconcile.maps.checkers import CheckerGuard
from apply.reconcile.maps.local_values import find_local_values
from apply.reconcile.maps.missing import MissingMaps
from apply.reconcile.maps.reconfigure_guard import MapGuard, MapsAtRisk, NamesAtRisk
from apply.reconcile.maps.registrations import ReservationKeys, check_reservation_keys
from apply.reconcile.maps.repair import MapRepairer
from apply.reconcile.maps.retiring import with_retiring_luns, with_saved_sections
from apply.reconcile.maps.side_effects import is_undone
from apply.reconcile.maps.unlisted_luns import find_multipaths_notes
from apply.reconcile.maps.unread_rules import unread_rule_errors
from apply.reconcile.names.keeper import NameKeeper
from apply.reconcile.names.rename_log import RenameLog
from apply.reconcile.overridden import needs_restart
from apply.reconcile.plan import (
    DesiredState,
    PlanHold,
    ignore_header_changes,
    make_plan,
    reassigned_names,
    rollback_files,
    wanted_names,
    with_unrecorded_files,
)
from apply.reconcile.preflight import (
    add_unverified_aliases,
    friendly_name_errors,
    legacy_refusal,
    preflight_errors,
    renamed_luns,
    with_names_in_use,
)
from apply.reconcile.steps import ReconcileSteps
from apply.reconcile.transaction import ApplyTransaction
from apply.reconcile.unmanaged_maps import names_in_use, preserve_unmanaged_maps, preserved_names, with_preserved_names
from apply.reconcile.verify import MAX_APPLY_ERRORS, truncate_errors
from apply.reconcile.waiting.withheld import PresentState, waiting_note, without_removals
from store.codes.finding import Finding
from store.codes.host import (
    FOREIGN_OR_EDITED_FILE,
    MAP_AT_RISK,
    MAP_CHANGED,
    MAP_HARMED,
    RENDER_UNSUPPORTED_OPTION,
    WRITE_FAILED,
    WWID_CREATE_FAILED,
)
from store.document import keys_not_in
from store.errors import MonitorModeError, PathmeshError
from store.failpoints import failpoint
from store.kv import Records
from store.threads import run_in_thread, run_uninterrupted

SIDE_EFFECT_SECONDS = 900.0
"""How long the side effects of an apply stay among the notes, unless an admin applies again."""
MAX_NAME_NOTES = 10
"""The number of kept names, and of kept queueing times, that get a note. Each note repeats a long hint, and all must fit into one cell."""


class Reconciler:
    """Reconciles the host of one node. Only one `converge` runs at a time.

    `clock` returns unix seconds for timestamps. `accept_renames` allows the pinned defaults to rename or drop unmanaged maps.
    `cluster` is the ID of the node's cluster.
    If the host is read-only, `recover` and `converge`, which are the only methods that write to it, raise MonitorModeError.
    """

    def __init__(
        self,
        paths: HostPaths,
        daemon: DaemonControl,
        records: Records,
        clock: Callable[[], float] = time.time,
        *,
        host: ReconcileHost,
        cluster: str = "",
        accept_renames: bool = False,
        failpoint: FailpointHook = failpoint,
    ) -> None:
        self._paths = paths
        self._cluster = cluster
        self._clock = clock
        self._read_only = host.read_only
        self._accept_renames = accept_renames
        self._daemon = daemon
        self._store = JournalStore(records, OwnershipFile(paths.ownership_file, paths.machine_id))
        self._in_use = host.in_use
        self._ownership = AllowListOwnership(paths.wwids, self._store, clock, self._in_use, failpoint)
        self._dropins = DropIns(paths.conf_dir, paths.backup_dir)
        self._map_guard = MapGuard(self._daemon, records, self._in_use, host.sizes, clock, host.node, host.stale_paths, host.activation)
        self._checkers = CheckerGuard(paths, records)
        self._renames = host.renames
        self._rename_log = RenameLog(host.on_rename)
        self._names = NameKeeper(paths, host.renames, host.activation, self._rename_log, clock, accept_renames=accept_renames)
        self._steps = ReconcileSteps(
            paths,
            self._dropins,
            self._store,
            self._ownership,
            self._daemon,
            self._map_guard,
            self._checkers,
            self._names,
            host.attached,
            host.udev,
            failpoint,
            host.arriving,
        )
        self._repairer = MapRepairer(self._daemon, records, host.facts, self._map_guard)
        map_checks = [check for check in (host.open_paths, host.activation.proven) if check is not None]
        self._missing = MissingMaps(self._daemon, self._map_guard, host.direct_use, map_checks, host.node)
        self._transaction = ApplyTransaction(
            paths,
            self._store,
            self._ownership,
            self._steps,
            self._repairer,
            self._map_guard,
            self._checkers,
            self._missing,
            self._in_use,
            clock,
            failpoint,
        )
        self._queued_io_cache = PerKeyCache(queued_io.may_have_queued_io)
        self._lock = asyncio.Lock()
        self.file_owners: Mapping[str, str] = {}
        """The programs that may overwrite the host's own multipath files, by path, as of the last attempt."""
        self.withheld: tuple[str, ...] = ()
        """The changes that wait for consent, as of the last attempt."""
        self.needs_no_consent = False
        """Whether the last attempt was that of a waiting node, and has found that its configuration takes nothing from the host."""

    @property
    def last_snapshot(self) -> DaemonSnapshot | None:
        """The most recent daemon snapshot, or None if none has been read since startup."""
        return self._daemon.last

    async def refresh_snapshot(self) -> None:
        """Update `last_snapshot` without changing anything. Raises MultipathdError."""
        await self._daemon.read()

    def _require_writable(self) -> None:
        if self._read_only:
            raise MonitorModeError(f"write to {self._paths.etc_dir}")

    async def recover(self) -> ApplyOutcome | None:
        """Resolve the line ownership of an interrupted attempt without querying the daemon. Return the last recorded outcome.

        The journal stays open, so the next `converge` completes or undoes the rest. Raises PathmeshError if the host's files cannot
        be read.
        """
        self._require_writable()
        async with self._lock:
            await run_uninterrupted(self._dropins.clear_temporaries)
            return (await self._ownership.recover()).outcome

    async def has_files_of_other_cluster(self) -> bool:
        """Return whether this node has applied nothing, and finds managed files or lines that do not name its cluster."""
        records = await self._store.load()
        backups = await run_in_thread(self._dropins.backups)
        records = with_unrecorded_files(records, backups, await run_in_thread(self._dropins.installed))
        return records.inherited and records.written_for != self._cluster

    async def converge(self, desired: DesiredState, *, force: bool = False) -> ApplyOutcome:
        """Bring the host to `desired` and return the outcome. Errors that an admin can act on are in the outcome, never raised.

        If the host already matches, nothing is written and multipathd is not reconfigured, but its state is still verified. `force`
        immediately retries the removal of lines that multipathd wrote back, and tries a rejected path checker again. On a node that
        must not remove anything, it applies the rest of the configuration.
        """
        self._require_writable()
        async with self._lock:
            records, side_effects = JournalState(), []
            self.needs_no_consent = False
            try:
                records = await self._ownership.recover()
                attempt, outcome = await self._run(desired, records, force=force)
                side_effects = await self._map_guard.finish(attempt)
                outcome = self._with_drift(attempt, outcome, *await self._repairer.repair(attempt))
                outcome = self._with_rejected_selectors(attempt, outcome)
                outcome = await self._with_local_values(attempt, outcome)
                outcome = self._with_last_notes(attempt, outcome)
            except PathmeshError as error:
                cause = error.__cause__ if isinstance(error.__cause__, AgentOverloaded) else error
                state = ApplyState.PENDING if isinstance(error, ReconfigurePending | AgentOverloaded) else ApplyState.FAILED
                outcome = next_outcome(desired, records, state, [to_finding(cause)], now=self._clock())
            await self._rename_log.finish(self._daemon)
            outcome = self._with_side_effects(outcome, side_effects, None if force else records.outcome)
            if outcome != records.outcome:
                await self._store.record(outcome)
            return outcome

    async def _run(
        self, desired: DesiredState, records: JournalState, *, force: bool, may_repeat: bool = True
    ) -> tuple[Attempt, ApplyOutcome]:
        attempt = await self._begin(desired, records, force=force)
        self.withheld = attempt.withheld
        self.needs_no_consent = desired.waits and attempt.plan.hold is PlanHold.NOTHING and not attempt.withheld
        self._store.cluster = "" if attempt.withheld else self._cluster
        try:
            return attempt, await self._attempt(attempt)
        except MapsAtRisk as risk:
            if not (may_repeat and isinstance(risk, NamesAtRisk)):
                return attempt, self._postponed(attempt, risk.errors)
        # A map has got a user during the attempt. The next attempt keeps its name, and applies the rest.
        return await self._run(desired, await self._ownership.recover(), force=force, may_repeat=False)

    @property
    def has_free_maps(self) -> bool:
        """Whether a map with a kept name may be free, and must be checked often. See `NameKeeper`."""
        return self._names.has_free_maps

    @property
    def awaiting_paths(self) -> frozenset[str]:
        """The WWIDs of the maps that need attention as soon as all their paths are usable. See `MapRepairer`."""
        return self._repairer.awaiting_paths

    def _with_drift(self, attempt: Attempt, outcome: ApplyOutcome, notes: list[Finding], differing: frozenset[str]) -> ApplyOutcome:
        """Return the outcome with the drift of individual maps. Drift does not fail the apply and is reported in the maps' cells."""
        # A wait for one map, or one missing map, can last long and must not hide what the other maps do.
        of_single_maps = bool(outcome.errors) and all(error.code in (MAP_AT_RISK, WWID_CREATE_FAILED) for error in outcome.errors)
        if outcome.state is not ApplyState.IN_SYNC and not of_single_maps:
            return outcome
        before = attempt.records.outcome.notes if attempt.records.outcome else ()
        drift_notes = merge_error_history(truncate_errors(notes), before, self._clock(), counted=False)
        return msgspec.structs.replace(outcome, notes=(*outcome.notes, *drift_notes), differing=differing)

    def _with_rejected_selectors(self, attempt: Attempt, outcome: ApplyOutcome) -> ApplyOutcome:
        errors = self._repairer.rejected_selectors() if outcome.state is ApplyState.IN_SYNC else []
        if not errors:
            return outcome
        before = attempt.records.outcome.errors if attempt.records.outcome else ()
        history = merge_error_history(truncate_errors(errors), before, self._clock(), counted=True)
        return msgspec.structs.replace(outcome, state=ApplyState.FAILED, errors=history)

    async def _with_local_values(self, attempt: Attempt, outcome: ApplyOutcome) -> ApplyOutcome:
        """Return the outcome with the values that the host's own files contribute, if the desired files are in effect."""
        live = self._daemon.last
        if live is None or attempt.before is None or outcome.applied != attempt.desired.digest:
            return outcome
        values = await run_in_thread(find_local_values, live, attempt.desired.rendered, self._paths) if attempt.has_foreign_settings else ()
        return msgspec.structs.replace(outcome, local_values=values)

    def _with_last_notes(self, attempt: Attempt, outcome: ApplyOutcome) -> ApplyOutcome:
        """Return the outcome with the notes that delay no apply. They come last, because the first note explains a delay."""
        if attempt.before is None:
            return outcome
        before = attempt.records.outcome.notes if attempt.records.outcome else ()
        notes = list(find_multipaths_notes(attempt.desired, self._daemon.last or attempt.before))
        notes += [item.to_finding() for item in islice(outcome.kept.values(), MAX_NAME_NOTES)]
        notes += islice(attempt.longer_queueing.values(), MAX_NAME_NOTES)
        # Most hosts have some value for all their LUNs, which is worth no permanent note.
        notes += local_value_findings(value for value in outcome.local_values if value.wwids)
        return msgspec.structs.replace(outcome, notes=(*outcome.notes, *merge_error_history(notes, before, self._clock(), counted=False)))

    def _with_side_effects(self, outcome: ApplyOutcome, new: Sequence[Finding], previous: ApplyOutcome | None) -> ApplyOutcome:
        """Return the outcome with notes about the side effects of this apply and of recent ones."""
        now = self._clock()
        earlier = [note for note in previous.notes if note.code in (MAP_CHANGED, MAP_HARMED)] if previous else []
        notes = [
            *merge_error_history(new, (), now, counted=False),
            *(note for note in earlier if abs(now - note.since) < SIDE_EFFECT_SECONDS and not is_undone(note, self._daemon.last)),
        ]
        if not notes:
            return outcome
        distinct: dict[str, ApplyError] = {}
        for note in sorted(notes, key=lambda note: note.code != MAP_HARMED):
            distinct.setdefault(note.message, note)
        others = (note for note in outcome.notes if note.code not in (MAP_CHANGED, MAP_HARMED))
        return msgspec.structs.replace(outcome, notes=(*others, *list(distinct.values())[: MAX_APPLY_ERRORS + 1]))

    def _postponed(self, attempt: Attempt, causes: Collection[Finding]) -> ApplyOutcome:
        """Return the outcome of an attempt that must not run `reconfigure` now. A purge fails, so that it does not count as done."""
        return final_outcome(attempt, ApplyState.FAILED if attempt.desired.empty else ApplyState.PENDING, causes, self._clock())

    async def preview(self, desired: DesiredState) -> ApplyPreview:
        """Return what `converge` would do now, without changing anything. Raises PathmeshError if host files cannot be read."""
        attempt = await self._begin(desired, await self._store.load(), force=False)
        with contextlib.suppress(MultipathdError):
            attempt.before = await self._daemon.read()
        await self._steps.check_prunable(attempt)
        refused: list[Finding] = []
        if attempt.plan.hold is not PlanHold.NOTHING:
            blocked = self._blocked_outcome(attempt)
            refused = [error.to_finding() for error in (*blocked.errors, *blocked.notes)]
        elif attempt.before is not None:
            await self._defer_new_maps(attempt, attempt.before)
            name_errors = await self._protect_names(attempt, attempt.before, copy(self._names))  # a preview must not move the timers
            await self._keep_longer_queueing(attempt, attempt.before)
            refused = await self._checkers.errors(attempt) or await self._preflight(attempt, attempt.before) or name_errors
            with contextlib.suppress(MultipathdError):
                refused += await self._map_guard.check(attempt) if attempt.reconfigures else []
            refused = refused or await run_in_thread(friendly_name_errors, attempt, attempt.before, self._paths)
        return build_preview(attempt, refused)

    async def _begin(self, desired: DesiredState, records: JournalState, *, force: bool) -> Attempt:
        """Plan the attempt. If removals must wait, it is held, or with `force` limited to the other changes."""
        attempt = await self._plan(desired, records, force=force)
        must_wait = attempt.plan.hold is PlanHold.IGNORANT or (desired.waits and attempt.plan.hold is PlanHold.NOTHING)
        if not must_wait:
            return attempt
        desired = replace(desired, rendered=await run_in_thread(keeping_overrides, desired.rendered, attempt.saved.get(OVERRIDES_DROP_IN)))
        harmless, withheld = await run_in_thread(without_removals, desired, await self._present_state(attempt))
        if force:
            attempt = await self._plan(harmless, records, force=True)
        is_held = not force and (bool(withheld) or attempt.plan.hold is PlanHold.IGNORANT)
        if attempt.plan.hold is not PlanHold.FOREIGN:
            attempt.plan = replace(attempt.plan, hold=PlanHold.IGNORANT if is_held else PlanHold.NOTHING)
        attempt.withheld = withheld
        if is_held or withheld:
            attempt.notes.insert(0, waiting_note(withheld, needs_consent=desired.waits))
        return attempt

    async def _present_state(self, attempt: Attempt) -> PresentState:
        present = PresentState(attempt.saved, attempt.records.owned)
        try:
            live = await self._daemon.read()
        except MultipathdError:
            if attempt.force and MAIN_DROP_IN in attempt.saved:  # the attempt's own read may succeed, and find maps that were missed here
                raise
            return present
        renamed = renamed_luns(attempt.names, attempt.saved_main.luns, live, attempt.unmanaged_names)
        return replace(present, mapped=live.names, renamed=renamed)

    async def _plan(self, desired: DesiredState, records: JournalState, *, force: bool) -> Attempt:
        """Read the host's files, adjust the desired state for names that must stay, and plan the attempt."""
        backups = await run_in_thread(self._dropins.backups)
        present = await run_in_thread(self._dropins.installed)
        records = with_unrecorded_files(records, backups, present)
        saved = rollback_files(records, backups, present)
        desired, names = await with_names_in_use(desired, saved, records.owned, self._in_use, self._renames)
        if desired.rendered.with_overrides is not None:
            desired = replace(desired, rendered=await run_in_thread(keeping_overrides, desired.rendered, saved.get(OVERRIDES_DROP_IN)))
        if names and desired.may_remove:  # otherwise the LUN may only be missing from a restored database, and the plan must wait
            desired = await run_in_thread(with_saved_sections, desired, saved, names)
        if desired.retiring:
            desired = await run_in_thread(with_retiring_luns, desired, saved)
        preserved = await run_in_thread(preserved_names, records, saved, present, self._paths)
        desired, waiting = await with_preserved_names(desired, preserved, self._paths, self._in_use, accept_renames=self._accept_renames)
        files = {name: file.content for name, file in present.items()}
        desired = ignore_header_changes(desired, files, records)
        plan = make_plan(desired, files, await run_in_thread(read_allow_list, self._paths.wwids), records)
        attempt = Attempt(desired, records, plan, wanted_names(desired), saved, force, {**names, **waiting}, preserved)
        reassigned = reassigned_names(desired, attempt.saved_main)
        attempt.reassigned = {wwid: await self._in_use.reason(wwid, name) for wwid, name in reassigned.items()}
        attempt.notes.extend(Finding(RENDER_UNSUPPORTED_OPTION, problem.message, problem.hint) for problem in desired.rendered.skipped)
        foreign = await run_in_thread(self._paths.foreign_files)
        self.file_owners = {path: owner for path, text in foreign.items() if (owner := owner_of(path, text))}
        attempt.has_foreign_settings = any(foreign.values())
        attempt.notes.extend(check_foreign_files(foreign))
        if self._store.mirror_error:
            attempt.notes.append(
                Finding(
                    WRITE_FAILED, f"{self._store.mirror_error}. If this node joins again, it will not know which allow-list lines it added"
                )
            )
        return attempt

    async def _attempt(self, attempt: Attempt) -> ApplyOutcome:
        if attempt.desired.error is not None and not attempt.desired.empty:
            return await self._without_version(attempt, attempt.desired.error)
        if attempt.plan.hold is not PlanHold.NOTHING:
            return self._blocked_outcome(attempt)
        try:
            await self._map_guard.resume()
            attempt.before = await self._daemon.read()
        except NotInstalled as error:
            return await self._without_tools(attempt, error)
        self._rename_log.observe(attempt.before.names)
        if not attempt.force and (rejected := await self._checkers.errors(attempt)):
            return await self._transaction.refuse(attempt, rejected)
        attempt.restart_pid = self._restart_pid(attempt, attempt.before)
        await self._steps.retry_triggers(attempt, attempt.before)
        await self._steps.check_prunable(attempt)
        outcome = await self._check_and_write(attempt, attempt.before)
        if attempt.force and attempt.is_in_effect:
            await self._checkers.forget(attempt)
        return outcome

    async def _check_and_write(self, attempt: Attempt, live: DaemonSnapshot) -> ApplyOutcome:
        attempt.kept = {}
        await self._defer_new_maps(attempt, live)
        is_written = await self._is_written(attempt)
        name_errors = [] if is_written else await self._protect_names(attempt, live, self._names)
        await self._keep_longer_queueing(attempt, live)
        if lost := await self._retain_queueing(attempt, live):
            return self._postponed(attempt, lost)
        if attempt.kept or attempt.queueing or attempt.longer_queueing:  # all have changed the desired files
            is_written = await self._is_written(attempt)
        needs_preflight = bool(attempt.kept) or not is_written
        if needs_preflight and (refusals := await self._preflight(attempt, live) or name_errors):
            return final_outcome(attempt, ApplyState.FAILED, refusals, self._clock())
        if is_written:
            return await self._transaction.check(attempt)
        if (refused_earlier := legacy_refusal(attempt)) is not None:
            return refused_earlier
        if attempt.reconfigures and (risks := await self._map_guard.check(attempt)):
            return self._postponed(attempt, risks)
        return await self._transaction.write(attempt)

    async def _defer_new_maps(self, attempt: Attempt, live: DaemonSnapshot) -> None:
        deferred = await self._missing.deferred(attempt.plan.append, live)
        if allowed := await self._allowed_but_deferred(attempt, live):
            attempt.lines_to_withdraw = tuple(allowed)
            deferred |= allowed
        if deferred:
            await self._plan_again(attempt, replace(attempt.desired, deferred_maps=deferred))

    async def _allowed_but_deferred(self, attempt: Attempt, live: DaemonSnapshot) -> dict[str, Finding]:
        """Return the LUNs that must leave the allow-list, because a `reconfigure` would create their deferred maps."""
        if attempt.desired.find_multipaths.host_decides:
            return {}
        missing = keys_not_in(attempt.names, live.maps).difference(attempt.plan.append)
        deferred = await self._missing.deferred([wwid for wwid in missing if wwid in attempt.records.owned], live)
        # A LUN without a map is in use only if the next boot needs it, and that boot needs the line.
        needed = await names_in_use({wwid: attempt.names[wwid] for wwid in deferred}, self._in_use)
        return {wwid: error for wwid, error in deferred.items() if wwid not in needed}

    async def _protect_names(self, attempt: Attempt, live: DaemonSnapshot, keeper: NameKeeper) -> list[Finding]:
        """Extend the attempt so that no map loses a name that it needs. Return errors for the names that no file can protect."""
        await preserve_unmanaged_maps(attempt, live, self._paths, self._in_use, accept_renames=self._accept_renames)
        errors = await keeper.keep(attempt, live)
        if attempt.kept:
            await self._plan_again(attempt, attempt.desired)
        return errors

    async def _plan_again(self, attempt: Attempt, desired: DesiredState) -> None:
        present = await run_in_thread(self._dropins.installed_bytes)
        attempt.desired = ignore_header_changes(desired, present, attempt.records)
        attempt.plan = make_plan(attempt.desired, present, await run_in_thread(read_allow_list, self._paths.wwids), attempt.records)

    async def _keep_longer_queueing(self, attempt: Attempt, live: DaemonSnapshot) -> None:
        """Retain the queueing time of the maps in use whose queueing the winner of an open conflict would shorten."""
        if not (attempt.desired.contested or attempt.desired.contested_defaults) or not attempt.plan.has_changes:
            return
        values = await run_in_thread(queued_io.shortened_by_conflict, attempt, live, self._paths)
        used = await names_in_use({wwid: live.names[wwid] for wwid in values}, self._in_use)
        attempt.longer_queueing = {wwid: queued_io.kept_queueing_note(wwid, name, values[wwid], use) for wwid, (name, use) in used.items()}
        if used:
            rendered = attempt.desired.rendered
            retained = queued_io.with_retained_queueing(rendered.main, {wwid: values[wwid] for wwid in used})
            await self._plan_again(attempt, replace(attempt.desired, rendered=rendered.with_main(retained)))

    async def _retain_queueing(self, attempt: Attempt, live: DaemonSnapshot) -> list[Finding]:
        """Retain `no_path_retry` for LUNs with queued I/O. Return errors for the maps that the managed file cannot protect.

        An unused map has no queued I/O.
        """
        main, rendered = attempt.main, attempt.desired.rendered
        old, new = (rendered_text(files.get(OVERRIDES_DROP_IN)) for files in (attempt.saved, rendered.files))
        lose = queued_io.overrides_drop_queueing(old, new)
        values = queued_io.queued_io_at_risk(
            attempt.saved_main, rendered.main, live, writes=attempt.reconfigures, overrides_lose=lose, cache=self._queued_io_cache
        )
        attempt.queueing = {wwid: value for wwid, value in values.items() if main is not None and wwid in rendered.main.luns}
        if main is not None and attempt.queueing:
            retained = queued_io.with_retained_queueing(rendered.main, attempt.queueing)
            await self._plan_again(attempt, replace(attempt.desired, rendered=rendered.with_main(retained)))
        if not attempt.reconfigures:
            return []
        unprotected = {wwid: live.names[wwid] for wwid in values.keys() - attempt.queueing.keys()}
        return queued_io.queued_io_errors({wwid: name for wwid, name in unprotected.items() if await self._in_use.reason(wwid, name)})

    def _blocked_outcome(self, attempt: Attempt) -> ApplyOutcome:
        if attempt.plan.hold is PlanHold.FOREIGN:
            paths = ", ".join(str(self._paths.conf_dir / name) for name in attempt.plan.foreign)
            error = Finding(FOREIGN_OR_EDITED_FILE, f"{paths}: modified outside Pathmesh")
            return final_outcome(attempt, ApplyState.FAILED, [error], self._clock())
        return final_outcome(attempt, ApplyState.PENDING, [], self._clock())

    async def _is_written(self, attempt: Attempt) -> bool:
        return not attempt.reconfigures and await self._is_verified(attempt)

    async def _is_verified(self, attempt: Attempt) -> bool:
        """Return whether the wanted files are the verified ones. A file that merely has the right content must be verified first."""
        backups = await run_in_thread(self._dropins.backups)
        return attempt.records.committed.hashes == hashes_of(attempt.desired.rendered.files) == hashes_of(backups)

    async def _without_version(self, attempt: Attempt, error: PathmeshError) -> ApplyOutcome:
        """Handle an unknown tools version. The rendered files may not suit the tools, so they are neither compared nor written."""
        if isinstance(error, NotInstalled):
            return await self._without_tools(attempt, error)
        raise error.detached()

    async def _without_tools(self, attempt: Attempt, error: NotInstalled) -> ApplyOutcome:
        """Handle a missing package, which is an error only if this node needs it. An empty configuration is torn down without a daemon."""
        if not attempt.desired.empty:
            if attempt.desired.needed:
                raise error.detached()
            attempt.notes.append(to_finding(error))
            return final_outcome(attempt, ApplyState.NOT_APPLICABLE, [], self._clock())
        await self._steps.check_prunable(attempt)
        if attempt.reconfigures:
            await self._transaction.tear_down_without_daemon(attempt)
        attempt.notes.append(to_finding(error))
        return final_outcome(attempt, ApplyState.NOT_APPLICABLE, attempt.postponed, self._clock())

    async def _preflight(self, attempt: Attempt, live: DaemonSnapshot) -> list[Finding]:
        await add_unverified_aliases(attempt, live, self._paths, self._in_use)
        errors = await preflight_errors(attempt, live, self._paths, self._in_use, accept_renames=self._accept_renames)
        if attempt.reconfigures and attempt.has_foreign_settings:
            errors += await unread_rule_errors(attempt, live, self._paths, self._in_use)
        wanted = attempt.desired.rendered
        before = ReservationKeys(attempt.saved_main, attempt.saved_overrides.merged("defaults"))
        after = ReservationKeys(wanted.main, wanted.overrides.merged("defaults"))
        return [*errors, *await check_reservation_keys(before, after, live, self._daemon.ask)]

    def _restart_pid(self, attempt: Attempt, live: DaemonSnapshot) -> int:
        """Return the daemon's pid if it needs a restart, or else 0. The restart is left to an admin because I/O may depend on it."""
        if attempt.saved_main.listens_to_fabric != attempt.desired.rendered.main.listens_to_fabric:
            return live.pid if needs_restart(attempt.desired.rendered.main, live) else 0
        return live.pid if live.pid == attempt.records.committed.restart_pid else 0
