"""The reconciler, which brings this host to the desired configuration atomically and recovers from a crash at any step.

An apply has three steps:

    observe   read the host's files and the records into one value (`apply.reconcile.observation`)
    plan      decide on the files, the allow-list lines, the refusals and the notes, without I/O (`apply.reconcile.planner`)
    execute   write the plan, verify it, or roll back (`apply.reconcile.transaction`)

A dry run ends after the second step. The planner asks for the daemon's state and for costly facts by name (`apply.reconcile.probes`).
"""

import asyncio
import contextlib
import math
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import islice

import msgspec

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, merge_error_history
from apply.cells.kept_queueing import queueing_notes
from apply.cells.local_values import local_value_findings
from apply.files.allow_list_file import read_allow_list
from apply.files.dropins import DropIns, FailpointHook
from apply.files.generated import owner_of
from apply.files.host_paths import HostPaths
from apply.files.ownership_file import OwnershipFile
from apply.files.root_device import maps_below
from apply.health.classify import SERVING, has_path
from apply.multipathd.client import AgentOverloaded, MultipathdError
from apply.multipathd.control import DaemonControl, ReconfigurePending
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.allow_list_ownership import AllowListOwnership
from apply.reconcile.attempt import ApplyPreview, Attempt, build_preview, final_outcome, next_outcome, to_finding
from apply.reconcile.desired import (
    DesiredState,
    PlanHold,
    with_unrecorded_files,
)
from apply.reconcile.harms.comparison import RECOVERY_SECONDS
from apply.reconcile.host import ReconcileHost
from apply.reconcile.journal import JournalState
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.maps.checkers import selected_rejections
from apply.reconcile.maps.local_values import find_local_values
from apply.reconcile.maps.missing import MissingMaps
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.repair import MapRepairer
from apply.reconcile.maps.side_effects import is_undone
from apply.reconcile.maps.unlisted_luns import find_multipaths_notes
from apply.reconcile.names.rename_log import RenameLog
from apply.reconcile.observation import FreeTimers, Observation
from apply.reconcile.plan import Action, Decision, Mode, Plan
from apply.reconcile.planner import plan_apply, with_facts_to_show
from apply.reconcile.preflight import (
    friendly_name_errors,
    repeated_refusal,
)
from apply.reconcile.prober import Prober, overload_or
from apply.reconcile.steps import MapsAtRisk, PlanOutdated, ReconcileSteps
from apply.reconcile.transaction import ApplyTransaction
from apply.reconcile.verify import MAX_APPLY_ERRORS, truncate_errors
from apply.syntax.queueing import Queueing
from store.codes.finding import Finding, finding
from store.codes.host import (
    FOREIGN_OR_EDITED_FILE,
    MAP_AT_RISK,
    MAP_CHANGED,
    MAP_HARMED,
    WAITING_IO,
    WWID_CREATE_FAILED,
)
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
        self._host = host
        self._accept_renames = accept_renames
        self._daemon = daemon
        self._store = JournalStore(records, OwnershipFile(paths.ownership_file, paths.machine_id))
        self._ownership = AllowListOwnership(paths.wwids, self._store, clock, failpoint)
        self._dropins = DropIns(paths.conf_dir, paths.backup_dir)
        self._guard = MapGuard(self._daemon, records, host.sizes, clock, host.stale_paths, host.activation)
        self._rename_log = RenameLog(host.on_rename)
        self._repairer = MapRepairer(self._daemon, records, host.facts, self._guard)
        missing = MissingMaps(self._daemon, self._guard, host.direct_use, [host.open_paths, host.activation.proven], host.node)
        self._prober = Prober(paths, host, daemon, self._guard, missing)
        self._steps = ReconcileSteps(
            paths, self._dropins, self._store, self._ownership, daemon, self._guard, self._prober, self._rename_log, host, clock, failpoint
        )
        self._transaction = ApplyTransaction(
            paths, self._store, self._ownership, self._steps, self._repairer, self._guard, missing, clock, failpoint
        )
        self._timers = FreeTimers()
        self._working_since: Mapping[str, float] = {}
        self._former_queueing: Mapping[str, Queueing] = {}
        self._must_look_again = False
        self._planned_at = 0.0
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
        if self._host.read_only:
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
            self._must_look_again = False
            try:
                records = await self._ownership.recover()
                await self._resume()
                plan, outcome = await self._apply(desired, records, Mode.FORCED if force else Mode.NORMAL)
                side_effects = await self._guard.finish(plan)
                outcome = self._with_drift(plan, outcome, *await self._repairer.repair(plan))
                outcome = self._with_rejected_selectors(plan, outcome)
                outcome = await self._with_local_values(plan, outcome)
                outcome = self._with_last_notes(plan, outcome)
            except PathmeshError as error:
                state = ApplyState.PENDING if isinstance(error, ReconfigurePending | AgentOverloaded) else ApplyState.FAILED
                outcome = next_outcome(desired, records, state, [to_finding(overload_or(error))], now=self._clock())
            await self._rename_log.finish(self._daemon)
            outcome = self._with_side_effects(outcome, side_effects, None if force else records.outcome)
            if outcome != records.outcome:
                await self._store.record(outcome)
            return outcome

    async def preview(self, desired: DesiredState) -> ApplyPreview:
        """Return what `converge` would do now, without changing anything. Raises PathmeshError if host files cannot be read."""
        host = await run_in_thread(self._observe, await self._store.load(), await self._guard.rejected())
        plan = await self._prober.run(plan_apply(desired, host, Mode.NORMAL))
        error = plan.decision.error
        if error is not None and not isinstance(error, MultipathdError):
            raise error.detached()
        plan = await self._prober.run(with_facts_to_show(plan))
        return build_preview(plan, await run_in_thread(self._reasons_to_show, plan))

    def _reasons_to_show(self, plan: Plan) -> Sequence[Finding]:
        """Return the errors of the plan's outcome, as far as they are known before a write."""
        last = plan.host.records.outcome
        match plan.decision.action:
            case Action.HOLD:
                held = self._held_outcome(Attempt.of(plan))
                return [error.to_finding() for error in (*held.errors, *held.notes)]
            case Action.REPEAT_REFUSAL if last is not None:
                return [error.to_finding() for error in repeated_refusal(last).errors]
            case Action.WRITE | Action.VERIFY:
                return friendly_name_errors(plan)
        return plan.decision.refusals

    async def _resume(self) -> None:
        with contextlib.suppress(MultipathdError):  # the plan decides what an unreachable daemon means
            await self._guard.resume()

    async def _apply(
        self, desired: DesiredState, records: JournalState, mode: Mode, *, may_repeat: bool = True
    ) -> tuple[Plan, ApplyOutcome]:
        """Observe, plan and execute."""
        host = await run_in_thread(self._observe, records, await self._guard.rejected())
        self.file_owners = {path: owner for path, text in host.foreign.items() if (owner := owner_of(path, text))}
        plan = await self._prober.run(plan_apply(desired, host, mode))
        self.withheld = plan.withheld
        self._planned_at = host.now
        has_failed = plan.decision.action is Action.FAIL
        self.needs_no_consent = desired.waits and plan.changes.hold is PlanHold.NOTHING and not (plan.withheld or has_failed)
        self._store.cluster = "" if plan.withheld else self._cluster
        self._timers = plan.naming.timers or self._timers
        self._working_since = plan.keeping.working_since
        attempt = Attempt.of(plan)
        try:
            outcome = await self._execute(attempt)
            self._note_queueing(attempt)
        except MapsAtRisk as risk:
            if not (may_repeat and isinstance(risk, PlanOutdated)):
                return plan, self._postponed(attempt, risk.errors)
        else:
            if plan.force and attempt.is_in_effect and (proven := await run_in_thread(selected_rejections, plan)):
                await self._store.store_rejections([item for item in plan.host.records.rejected_checkers if item not in proven])
            return plan, outcome
        # A map has got a user or lost its paths during the attempt. The next plan keeps its name or its queueing, and applies the rest.
        return await self._apply(desired, await self._ownership.recover(), mode, may_repeat=False)

    def _note_queueing(self, attempt: Attempt) -> None:
        """Remember what the next apply needs to know about the maps that keep their queueing, or should have kept it.

        A `reconfigure` waits for paths that have failed silently, and only then shows the outage. It also shows built-in values, which
        may be longer than a kept one. In both cases, the next apply is due at once.
        """
        plan = attempt.plan
        maps = self._daemon.last.maps if self._daemon.last else {}
        self._working_since = (attempt.keeping or plan.keeping).working_since
        shortened = attempt.shortened.items()
        self._former_queueing = {wwid: former for wwid, former in shortened if wwid in maps and not has_path(maps[wwid], SERVING)}
        self._must_look_again = attempt.has_reconfigured and attempt.is_in_effect and bool(plan.keeping.kept or self._former_queueing)

    def _observe(self, records: JournalState, rejected_maps: Collection[str]) -> Observation:
        """Read the host's files. This call blocks."""
        backups = self._dropins.backups()
        installed = self._dropins.installed()
        return Observation(
            node=self._host.node,
            records=with_unrecorded_files(records, backups, installed),
            installed=installed,
            backups=backups,
            allowed=read_allow_list(self._paths.wwids),
            foreign=self._paths.foreign_files(),
            bindings=self._paths.read_bindings(),
            bindings_file=self._paths.bindings,
            conf_dir=self._paths.conf_dir,
            accept_renames=self._accept_renames,
            mirror_error=self._store.mirror_error,
            allow_list_file=self._paths.wwids,
            fingerprint=self._paths.fingerprint(),
            root_maps=maps_below(self._paths.root, {"/"}),
            rejected_maps=rejected_maps,
            working_since=self._working_since,
            former_queueing=self._former_queueing,
            timers=self._timers,
            now=self._clock(),
        )

    async def _execute(self, attempt: Attempt) -> ApplyOutcome:
        """Take the action that the plan has decided on. Raises MapsAtRisk if the last look before a `reconfigure` forbids it."""
        plan = attempt.plan
        if plan.live is not None:
            self._rename_log.observe(plan.live.names)
        if plan.has_examined_maps:
            await self._steps.retry_triggers(attempt, plan.snapshot)
        match plan.decision:
            case Decision(Action.WRITE):
                return await self._transaction.write(attempt)
            case Decision(Action.VERIFY):
                return await self._transaction.check(attempt)
            case Decision(Action.HOLD):
                return self._held_outcome(attempt)
            case Decision(Action.POSTPONE, refusals):
                return self._postponed(attempt, refusals)
            case Decision(Action.ROLL_BACK, refusals):
                return await self._transaction.refuse(attempt, refusals)
            case Decision(Action.REPEAT_REFUSAL) if plan.host.records.outcome:
                return repeated_refusal(plan.host.records.outcome)
            case Decision(Action.WITHOUT_DAEMON, error=PathmeshError() as error):
                return await self._without_tools(attempt, error)
            case Decision(error=PathmeshError() as error):
                raise error.detached()
        return final_outcome(attempt, ApplyState.FAILED, plan.decision.refusals, self._clock())

    def _held_outcome(self, attempt: Attempt) -> ApplyOutcome:
        if attempt.plan.changes.hold is PlanHold.FOREIGN:
            paths = ", ".join(str(self._paths.conf_dir / name) for name in attempt.plan.changes.foreign)
            error = finding(FOREIGN_OR_EDITED_FILE, "{files}: modified outside Pathmesh", files=paths)
            return final_outcome(attempt, ApplyState.FAILED, [error], self._clock())
        return final_outcome(attempt, ApplyState.PENDING, [], self._clock())

    def _postponed(self, attempt: Attempt, causes: Collection[Finding]) -> ApplyOutcome:
        """Return the outcome of an attempt that must not run `reconfigure` now. A purge fails, so that it does not count as done."""
        return final_outcome(attempt, ApplyState.FAILED if attempt.plan.target.empty else ApplyState.PENDING, causes, self._clock())

    async def _without_tools(self, attempt: Attempt, error: PathmeshError) -> ApplyOutcome:
        """Handle a missing package that this node does not need. An empty configuration is torn down without a daemon."""
        tears_down = attempt.plan.target.empty
        if tears_down and attempt.plan.reconfigures:
            await self._transaction.tear_down_without_daemon(attempt)
        attempt.notes.append(to_finding(error))
        return final_outcome(attempt, ApplyState.NOT_APPLICABLE, attempt.postponed if tears_down else [], self._clock())

    @property
    def has_free_maps(self) -> bool:
        """Whether a map with a kept name may be free, and must be checked often. See `apply.reconcile.names.keeper`."""
        return bool(self._timers.running(self._clock()))

    @property
    def seconds_until_queueing_check(self) -> float:
        """The time until a map may need to keep its queueing or to release it, without any further event. It may be infinite."""
        if self._must_look_again:
            return 0.0
        remaining = (since + RECOVERY_SECONDS - self._planned_at for since in self._working_since.values())
        return min((seconds for seconds in remaining if seconds > 0), default=math.inf)

    @property
    def awaiting_paths(self) -> frozenset[str]:
        """The WWIDs of the maps that need attention as soon as all their paths are usable. See `MapRepairer`."""
        return self._repairer.awaiting_paths

    def _with_drift(self, plan: Plan, outcome: ApplyOutcome, notes: list[Finding], differing: frozenset[str]) -> ApplyOutcome:
        """Return the outcome with the drift of individual maps. Drift does not fail the apply and is reported in the maps' cells."""
        # A wait for one map, or one missing map, can last long and must not hide what the other maps do.
        of_single_maps = bool(outcome.errors) and all(
            error.code in (MAP_AT_RISK, WAITING_IO, WWID_CREATE_FAILED) for error in outcome.errors
        )
        if outcome.state is not ApplyState.IN_SYNC and not of_single_maps:
            return outcome
        before = plan.host.records.outcome.notes if plan.host.records.outcome else ()
        drift_notes = merge_error_history(truncate_errors(notes), before, self._clock(), counted=False)
        return msgspec.structs.replace(outcome, notes=(*outcome.notes, *drift_notes), differing=differing)

    def _with_rejected_selectors(self, plan: Plan, outcome: ApplyOutcome) -> ApplyOutcome:
        errors = self._repairer.rejected_selectors() if outcome.state is ApplyState.IN_SYNC else []
        if not errors:
            return outcome
        before = plan.host.records.outcome.errors if plan.host.records.outcome else ()
        history = merge_error_history(truncate_errors(errors), before, self._clock(), counted=True)
        return msgspec.structs.replace(outcome, state=ApplyState.FAILED, errors=history)

    async def _with_local_values(self, plan: Plan, outcome: ApplyOutcome) -> ApplyOutcome:
        """Return the outcome with the values that the host's own files contribute, if the desired files are in effect."""
        live = self._daemon.last
        if live is None or plan.live is None or outcome.applied != plan.target.digest:
            return outcome
        values = await run_in_thread(find_local_values, live, plan.target.rendered, self._paths) if plan.host.has_foreign_settings else ()
        return msgspec.structs.replace(outcome, local_values=values)

    def _with_last_notes(self, plan: Plan, outcome: ApplyOutcome) -> ApplyOutcome:
        """Return the outcome with the notes that delay no apply. They come last, because the first note explains a delay."""
        before = plan.host.records.outcome.notes if plan.host.records.outcome else ()
        notes = queueing_notes(outcome.kept_queueing.values(), MAX_NAME_NOTES)
        if plan.live is not None:
            notes += find_multipaths_notes(plan.target, self._daemon.last or plan.live)
            notes += [item.to_finding() for item in islice(outcome.kept.values(), MAX_NAME_NOTES)]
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
