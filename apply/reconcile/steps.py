"""The individual steps of a reconcile attempt: file writes, allow-list changes, and commands to multipathd and udev.

The transaction decides when each step runs and what its result means. Any step may be interrupted at any point. The next attempt
finds the remaining work in the journal or on disk.
"""

from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial

import msgspec

from apply.files.allow_list_file import read_allow_list
from apply.files.dropins import DropIns, FailpointHook
from apply.files.friendly_names import names_in_drop_in
from apply.files.host_paths import HostPaths
from apply.files.render import MAIN_DROP_IN, PROTECTING_DROP_INS, RenderedFile
from apply.health.classify import is_usable
from apply.memo import PerKeyCache
from apply.multipathd.client import DaemonTimeout, MultipathdError
from apply.multipathd.config_reply import UnreadableConfig
from apply.multipathd.control import DaemonControl, ReconfigureFailed, ReconfigurePending
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile.allow_list_ownership import AllowListOwnership
from apply.reconcile.attempt import Attempt, build_journal
from apply.reconcile.harms.damage import damage_decision
from apply.reconcile.harms.keeping import plan_rollback
from apply.reconcile.harms.waits import harm_decision
from apply.reconcile.host import ReconcileHost
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.maps.checkers import checker_trials
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.retiring import WRITTEN_BACK, check_pruning, postponed_removal
from apply.reconcile.names.keeper import imminent_renames, last_refusals
from apply.reconcile.names.rename_log import RenameLog
from apply.reconcile.plan import Plan
from apply.reconcile.prober import Prober
from apply.reconcile.verify import VerifyResult, verify_host, verify_maps, working_maps
from apply.reconcile.wanted_state import WantedState
from store.codes.finding import Finding, finding
from store.codes.host import MAP_AT_RISK, UDEV_NOT_TOLD
from store.errors import UnavailableError
from store.threads import run_in_thread, run_uninterrupted


class MapsAtRisk(UnavailableError):
    """A `reconfigure` was not run because it would harm maps. `errors` has one entry for each of them."""

    def __init__(self, errors: Sequence[Finding]) -> None:
        super().__init__(errors[0].message, code=MAP_AT_RISK, hint=errors[0].advice)
        self.errors = errors


class PlanOutdated(MapsAtRisk):
    """A `reconfigure` was not run because the files would harm maps that have changed since the plan. A new plan may protect them."""


@dataclass
class ReconcileSteps:
    """Executes the steps on one host. `clock` returns unix seconds."""

    paths: HostPaths
    dropins: DropIns
    store: JournalStore
    ownership: AllowListOwnership
    daemon: DaemonControl
    map_guard: MapGuard
    prober: Prober
    rename_log: RenameLog
    host: ReconcileHost
    clock: Callable[[], float]
    failpoint: FailpointHook
    _usable_cache: PerKeyCache[Map, bool] = field(init=False, default_factory=lambda: PerKeyCache(is_usable))
    _failed_triggers: frozenset[str] = field(init=False, default=frozenset())
    """The LUNs for whose paths the udev trigger failed."""

    # -- managed files ------------------------------------------------------------------------------------------------

    @asynccontextmanager
    async def stage_files(self, plan: Plan) -> AsyncIterator[None]:
        """Stage every file that the attempt may install or restore. Raises WriteFailed, leaving the host unchanged."""
        files, wanted = [*plan.changes.install.items()], plan.target.rendered.files
        if not plan.target.empty:
            files += [(name, file) for name, file in plan.host.saved.items() if file != wanted.get(name)]
        if plan.main is not None and plan.must_free_names:
            files += [(MAIN_DROP_IN, plan.freeing_main(plan.main)), (MAIN_DROP_IN, plan.main)]
        try:
            await run_uninterrupted(self.dropins.prepare, files)
            yield
        finally:
            await run_uninterrupted(self.dropins.clear_temporaries)

    async def open_journal(self, attempt: Attempt) -> None:
        """Back up the files that a rollback would restore, and write the journal. This must precede any write to a managed file."""
        plan = attempt.plan
        if await run_in_thread(self.dropins.backups) != plan.host.saved:
            await self.back_up(plan.host.saved)
        working = working_maps(plan.live, self._usable_cache) if plan.live else {}
        installed = await run_in_thread(self.dropins.installed_bytes)
        journal = build_journal(plan, installed, await run_in_thread(read_allow_list, self.paths.wwids), working)
        attempt.journal = msgspec.structs.replace(journal, checkers=await run_in_thread(checker_trials, plan))
        await self.store.open(attempt.journal)
        self.failpoint("apply.reconcile.journal.written")

    async def install(self, attempt: Attempt) -> None:
        """Write the changed files and remove the unwanted ones. A name that moves to another LUN is released first.

        The names and the queueing that maps keep are written before any version of the main file that would take them away.
        """
        plan = attempt.plan
        files, main = dict(plan.changes.install), plan.main
        while (name := next(iter(files), "")) in PROTECTING_DROP_INS:
            await run_uninterrupted(self.dropins.install, name, files.pop(name), self.failpoint)
        if main is not None and plan.must_free_names:
            files[MAIN_DROP_IN] = main
            await run_uninterrupted(self.dropins.install, MAIN_DROP_IN, plan.freeing_main(main), self.failpoint)
            await self.reload(attempt)
            await self._wait_for_freed_names(plan)
        for name, file in files.items():
            await run_uninterrupted(self.dropins.install, name, file, self.failpoint)
        for name in plan.changes.remove:
            await run_uninterrupted(self.dropins.remove, name)
        self.failpoint("apply.installed")

    async def _wait_for_freed_names(self, plan: Plan) -> None:
        before = plan.live.names if plan.live else {}
        waiting = plan.to_free

        def still_named(live: DaemonSnapshot) -> list[str]:
            return sorted(wwid for wwid in waiting if live.names.get(wwid) == before[wwid])

        unreleased = await self.daemon.poll_until(still_named, lambda unreleased: not unreleased)
        if unreleased:
            raise ReconfigureFailed(f"multipathd did not release the name of {', '.join(unreleased)}")

    async def back_up(self, files: Mapping[str, RenderedFile]) -> None:
        """Back up verified files for a rollback."""
        await run_uninterrupted(self.dropins.save_backups, files)

    async def restore(self, attempt: Attempt) -> Mapping[str, RenderedFile]:
        """Restore the verified files with the values that maps must keep, have the daemon read them, and return them."""
        files = attempt.plan.host.saved
        keeping = None
        with suppress(MultipathdError):  # if the daemon has ended, it must not find the new files when it starts again
            live = await self._new_snapshot()
            files, keeping = await self.prober.run(plan_rollback(await self._with_present_files(attempt.plan), live))
        await run_uninterrupted(self.dropins.restore, files)
        attempt.keeping = keeping
        self.failpoint("apply.rollback.restored")
        await self.reload(attempt, is_rollback=True)
        return files

    async def withdraw_files(self, attempt: Attempt) -> None:
        """Restore the verified files if multipathd has not read the new ones, so that no external `reconfigure` harms a map."""
        if not attempt.has_reconfigured and attempt.plan.host.records.journal is None:
            await run_uninterrupted(self.dropins.restore, attempt.plan.host.saved)

    async def _with_present_files(self, plan: Plan) -> Plan:
        return replace(plan, host=replace(plan.host, foreign=await run_in_thread(self.paths.foreign_files)))

    async def _new_snapshot(self) -> DaemonSnapshot:
        try:
            return await self.daemon.read()
        except UnreadableConfig:  # that must not prevent a rollback
            return await self.daemon.read_without_config()

    # -- the daemon ---------------------------------------------------------------------------------------------------

    async def reconfigure_once(self, attempt: Attempt) -> None:
        """Send `reconfigure` unless the journal shows that it was sent, record that immediately, and wait until the daemon is idle."""
        if not attempt.open_journal.told:
            await self._reconfigure(attempt)
            attempt.journal = msgspec.structs.replace(attempt.open_journal, told=True)
            await self.store.open(attempt.journal)
        await self.daemon.wait_idle()
        await self.map_guard.after()
        self.failpoint("apply.reconfigured")

    async def reload(self, attempt: Attempt, *, is_rollback: bool = False) -> None:
        """Send `reconfigure` regardless of the journal, and wait until the daemon is idle."""
        await self._reconfigure(attempt, is_rollback=is_rollback)
        await self.daemon.wait_idle()
        await self.map_guard.after()

    async def _reconfigure(self, attempt: Attempt, *, is_rollback: bool = False) -> None:
        """Send `reconfigure`, which no other code may do. Raises MapsAtRisk instead if it would harm a map."""
        plan = attempt.plan
        try:
            accepted = await self._take_last_look(attempt, is_rollback=is_rollback)
        except DaemonTimeout as error:
            raise ReconfigurePending(f"`reconfigure` was not sent to multipathd: {error.message}") from error
        if plan.lines_to_withdraw and not attempt.has_reconfigured:
            await self.ownership.withdraw(plan.lines_to_withdraw)
        attempt.has_reconfigured = True
        self.map_guard.accept(accepted)
        await self.daemon.reconfigure()

    async def _take_last_look(self, attempt: Attempt, *, is_rollback: bool) -> list[Finding]:
        """Repeat the planner's checks on new snapshots and on the files on disk, the slowest first. Return the accepted harms."""
        states = await self.map_guard.prepare(attempt.plan)
        damage = await self.prober.run(damage_decision(attempt.plan, states, attempt.pruning.ready, is_rollback=is_rollback))
        if damage.refusals:
            raise MapsAtRisk(damage.refusals)
        await self.map_guard.before(attempt.plan, states)
        plan = await self._with_present_files(attempt.plan)
        texts = plan.host.texts_with(await run_in_thread(self.dropins.installed))
        live = await self._new_snapshot()
        self.rename_log.observe(live.names)
        harms = await self.prober.run(harm_decision(plan, live, texts, is_rollback=is_rollback))
        if harms.refusals:
            raise PlanOutdated(harms.refusals)
        renames = await self.prober.run(imminent_renames(plan, live.names, texts))
        # The last look at the maps' users. Nothing slow may come between it and the command.
        if errors := last_refusals(plan, renames, await self.host.renames.verdicts(renames)):
            raise PlanOutdated(errors)
        if renames:
            self.rename_log.expect_renames()
        attempt.shortened = {} if is_rollback else {**harms.shortened, **attempt.shortened}
        return [*damage.side_effects, *harms.side_effects]

    async def read_back(self, attempt: Attempt, *, patience: float = 1.0, untouched: DaemonSnapshot | None = None) -> VerifyResult:
        """Verify the daemon's state, polling until it is correct or the settle time (times `patience`) ends.

        `untouched` is a snapshot from this attempt after which nothing was changed. If it has no errors, the daemon is not queried again.
        """
        wanted = await self._wanted_state(attempt)

        def verify(live: DaemonSnapshot) -> VerifyResult:
            # The health poll learns of new disks a moment after the kernel lists them.
            return verify_host(replace(wanted, arriving=self.host.arriving()), live, self._usable_cache)

        if untouched is not None and not (findings := verify(untouched)).errors:
            return findings
        return await self.daemon.poll_until(verify, lambda result: result.is_final, patience=patience)

    async def read_maps_back(self, attempt: Attempt) -> VerifyResult:
        """Look only for the differences that need a rollback, without reading the daemon's configuration. Raises MultipathdError."""
        check = partial(verify_maps, await self._wanted_state(attempt))
        return await self.daemon.poll_until(check, lambda result: result.is_final, with_config=False)

    async def wait_for_new_checkers(self, attempt: Attempt) -> None:
        """Wait until the daemon has read checker settings that have changed. Until then, a working map proves nothing about them."""
        before = attempt.plan.live
        if before is not None and attempt.has_reconfigured and any(t.former_settings for t in attempt.open_journal.checkers.values()):
            await self.daemon.poll_until(lambda live: live.config != before.config, bool)

    async def _wanted_state(self, attempt: Attempt) -> WantedState:
        plan = attempt.plan
        wanted = replace(
            plan.wanted_state(await run_in_thread(self.host.attached)), local_files=await run_in_thread(self.paths.foreign_files)
        )
        journal = attempt.journal
        return replace(wanted, working=journal.working, others=_preserved_names(plan), checkers=journal.checkers) if journal else wanted

    # -- the allow-list -----------------------------------------------------------------------------------------------

    async def allow(self, attempt: Attempt) -> None:
        """Add the missing allow-list lines."""
        plan = attempt.plan
        attempt.added = await self.ownership.allow(attempt.open_journal, plan.target.allowed_now, plan.names, plan.unmanaged_wwids)
        await self.trigger(attempt, attempt.added)

    async def withdraw(self, attempt: Attempt) -> None:
        """Remove the lines that `allow` added."""
        added, attempt.added = attempt.added, ()
        await self.ownership.withdraw(added)
        await self.trigger(attempt, added)

    async def wait_for_udev(self, plan: Plan) -> None:
        """Wait until new and renamed maps have their links, and udev has closed the maps that it probes, which must not count as a use."""
        await self.wait_for_links(plan)
        if plan.naming.renames or plan.pruning.ready:
            await self.host.udev.settle()

    async def wait_for_links(self, plan: Plan) -> None:
        """Wait until the maps that got their names in this attempt are in /dev/mapper, so that a script can use them after a rollout."""
        former = plan.live.names if plan.live else {}
        named = [wwid for wwid, name in plan.names.items() if former.get(wwid) != name]
        if not named:
            return
        try:
            maps = (await self.daemon.read_without_config()).maps
        except MultipathdError:
            return  # the result is verified, and the health poll reports the daemon
        await self.host.udev.wait_for_links({self.paths.mapper / maps[wwid].name: maps[wwid].sysfs for wwid in named if wwid in maps})

    async def check_prunable(self, attempt: Attempt) -> None:
        """Look again at the users of the unwanted lines, immediately before their removal."""
        allowed = await run_in_thread(read_allow_list, self.paths.wwids)
        attempt.pruning = await self.prober.run(check_pruning(attempt.plan, allowed, self.clock()))

    async def forget(self, attempt: Attempt, wwids: Collection[str], others: Collection[str]) -> None:
        """Delete the rows of lines that the daemon no longer has. `others` is the result of `AllowListOwnership.disable`."""
        plan = attempt.plan
        attempt.removed, restored = await self.ownership.forget(plan.host.records.owned, wwids, others)
        written_back = (postponed_removal(wwid, WRITTEN_BACK) for wwid in restored)
        attempt.pruning = attempt.pruning._replace(postponed=(*attempt.pruning.postponed, *written_back))
        await self.trigger(attempt, attempt.removed)

    # -- udev ---------------------------------------------------------------------------------------------------------

    async def trigger(self, attempt: Attempt, wwids: Collection[str]) -> None:
        """Trigger a udev change event for the paths of these LUNs. If that fails, the next attempt retries."""
        luns = attempt.plan.live.lun_paths if attempt.plan.live else {}
        error = await self.host.udev.trigger_change(dev for wwid in wwids if wwid in luns for dev in luns[wwid].hcil)
        self._failed_triggers = self._failed_triggers.union(wwids) if error else self._failed_triggers.difference(wwids)
        note = finding(UDEV_NOT_TOLD, "failed to trigger a udev rescan of the LUNs' paths: {error}", error=error)
        if error and note not in attempt.notes:
            attempt.notes.append(note)

    async def retry_triggers(self, attempt: Attempt, live: DaemonSnapshot) -> None:
        """Retry the udev triggers that failed in an earlier attempt. After a restart those LUNs are unknown, so trigger all."""
        before = attempt.plan.host.records.outcome
        if self._failed_triggers or (before is not None and any(note.code == UDEV_NOT_TOLD for note in before.notes)):
            await self.trigger(attempt, self._failed_triggers or live.lun_paths)


def _preserved_names(plan: Plan) -> dict[str, str]:
    """Return the unmanaged maps (WWID to name) that had their preserved names when this attempt began to write."""
    before = plan.live.names if plan.live else {}
    names = names_in_drop_in(plan.target.rendered.files) if before else {}
    return {wwid: name for wwid, name in names.items() if before.get(wwid) == name}
