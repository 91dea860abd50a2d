"""The execution of a plan as a transaction with a write-ahead journal. `apply.reconcile.steps` implements the steps.

    stage        write every file that may be needed under a temporary name, so that a full disk is detected before any change
    journal      record what is about to be written
    allow        write the ownership rows, then the allow-list lines, then confirm the rows
    install      install each file atomically, first giving a neutral name to a LUN whose name another LUN takes
    reconfigure  look at the maps and their users once more, send `reconfigure`, and wait until the daemon is idle
    verify       read the daemon's configuration and maps back
    commit       close the journal with the outcome and the hashes of the verified files, then back those files up
    prune        remove unwanted managed lines unless they are in use, and check which ones multipathd wrote back

A failure before the commit restores the verified files from backup copies that were secured before the first write. Added lines
stay because they may already have maps, unless the failure was a failed write.

The journal stays open if an attempt is killed, or if the daemon could not be reconfigured after a rollback. The next attempt then
resolves the ownership of the lines and writes whatever is missing. It also sends `reconfigure` again, unless the journal records
that this was done.

All new files are written under temporary names and synced before they are renamed into place. If the disk is full, the host therefore
stays unchanged, and the node reports `write-failed`.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace

import msgspec

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.files.dropins import FailpointHook, WriteFailed
from apply.files.host_paths import HostPaths
from apply.files.render import RenderedFile, hashes_of, texts_of
from apply.multipathd.client import DaemonTimeout, MultipathdError
from apply.multipathd.config_reply import UnreadableConfig
from apply.multipathd.control import ReconfigureFailed, ReconfigurePending
from apply.reconcile.allow_list_ownership import AllowListOwnership
from apply.reconcile.attempt import Attempt, final_outcome, restart_pid, to_finding, verified_outcome
from apply.reconcile.harms.built_in import learned
from apply.reconcile.journal import CommittedFiles
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.maps.activation import rollback_notes
from apply.reconcile.maps.checkers import new_rejections, rejection_error
from apply.reconcile.maps.missing import MissingMaps
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.repair import MapRepairer
from apply.reconcile.steps import MapsAtRisk, PlanOutdated, ReconcileSteps
from apply.reconcile.unmanaged_maps import allows_luns_automatically
from apply.reconcile.verify import VerifyResult
from store.codes.finding import Finding
from store.codes.host import RECONFIGURE_FAILED, WWID_CREATE_FAILED
from store.threads import run_in_thread

UNCHANGED_PATIENCE = 0.2
"""The fraction of the settle time allowed when no file has changed. Most errors on such a host do not clear by waiting."""
ADD_MAP_PATIENCE = 0.3
"""The share of the time to settle for a map to appear after `add map`. It is short because a rollback may be waiting."""


@dataclass(frozen=True)
class ApplyTransaction:
    """Writes and verifies the configuration of one host. `clock` returns unix seconds."""

    paths: HostPaths
    store: JournalStore
    ownership: AllowListOwnership
    steps: ReconcileSteps
    repairer: MapRepairer
    map_guard: MapGuard
    missing: MissingMaps
    clock: Callable[[], float]
    failpoint: FailpointHook

    async def check(self, attempt: Attempt) -> ApplyOutcome:
        """Verify a host on which everything is already written. This sends no `reconfigure`."""
        plan = attempt.plan
        await self.ownership.record_names(plan.host.records.owned, plan.names)
        findings = await self.steps.read_back(attempt, patience=UNCHANGED_PATIENCE, untouched=plan.live)
        if plan.force:
            findings = await self._with_missing_maps(attempt, findings)
            await self.steps.wait_for_links(plan)
        return verified_outcome(attempt, findings, self.clock())

    async def _with_missing_maps(self, attempt: Attempt, findings: VerifyResult) -> VerifyResult:
        """Create the missing maps of configured LUNs, and return the findings after that."""
        requested, skipped = await self.missing.create(attempt.plan.expected_names)
        findings = await self.steps.read_back(attempt, patience=ADD_MAP_PATIENCE) if requested else findings
        explained = (skipped.get(error.wwid, error) if error.code == WWID_CREATE_FAILED else error for error in findings.luns)
        return replace(findings, luns=tuple(explained))

    async def write(self, attempt: Attempt) -> ApplyOutcome:
        """Write and activate the changes, or roll them back. Raises PathmeshError if the attempt must be retried."""
        async with self.steps.stage_files(attempt.plan):
            try:
                return await self._write(attempt)
            except PlanOutdated:
                await self.steps.withdraw_files(attempt)
                raise

    async def _write(self, attempt: Attempt) -> ApplyOutcome:
        attempt.changed = True
        await self.repairer.record_tables(attempt.plan)
        await self.steps.open_journal(attempt)
        await self.steps.allow(attempt)
        if attempt.plan.target.empty:
            return await self._tear_down(attempt)
        try:
            await self.steps.install(attempt)
            await self.steps.reconfigure_once(attempt)
            findings = await self._verify(attempt)
        except DaemonTimeout as error:
            raise ReconfigurePending(error.message) from error
        except UnreadableConfig:
            findings = await self.steps.read_maps_back(attempt)
            if not findings.broken and not findings.failed_checkers:
                raise  # the journal stays open, so that a later attempt verifies the files
        except WriteFailed as error:
            await self.steps.withdraw(attempt)
            return await self._roll_back(attempt, [to_finding(error)])
        except (ReconfigureFailed, MultipathdError) as error:
            return await self._roll_back(attempt, [to_finding(error)])
        if findings.broken or findings.failed_checkers:
            rejected = await self._reject_checkers(attempt, findings.failed_checkers)
            # The errors outlast the rollback, which creates the missing maps from the previous files.
            causes = [error for error in findings.errors if error.code != WWID_CREATE_FAILED]
            if rejected:
                explained = {"", *findings.failed_checkers}  # the error without a WWID only counts further maps
                causes = [error for error in causes if error.code != RECONFIGURE_FAILED or error.wwid not in explained]
            return await self._roll_back(attempt, [*rejected, *causes])
        self.failpoint("apply.verified")
        return await self._commit(attempt, findings)

    async def _verify(self, attempt: Attempt) -> VerifyResult:
        await self.steps.wait_for_new_checkers(attempt)
        findings = await self.steps.read_back(attempt)
        return findings if findings.failed_checkers else await self._with_missing_maps(attempt, findings)

    async def _reject_checkers(self, attempt: Attempt, failed: Mapping[str, str]) -> list[Finding]:
        """Durably record the checkers with which maps have failed, given by WWID, and return an error for each array."""
        rejections = new_rejections(attempt.open_journal, failed)
        tried = {(item.trial.array, item.checker) for item in rejections}
        earlier = [item for item in attempt.plan.host.records.rejected_checkers if (item.trial.array, item.checker) not in tried]
        if rejections:
            await self.store.store_rejections([*earlier, *rejections])
        return [rejection_error(item, attempt.plan.host.foreign) for item in rejections]

    async def refuse(self, attempt: Attempt, errors: Collection[Finding]) -> ApplyOutcome:
        """End an attempt whose files must not be in effect. An interrupted attempt may have left them, so it is rolled back."""
        if attempt.plan.host.records.journal is None:
            return final_outcome(attempt, ApplyState.FAILED, errors, self.clock())
        attempt.changed = True
        attempt.journal = attempt.plan.host.records.journal
        return await self._roll_back(attempt, errors)

    async def tear_down_without_daemon(self, attempt: Attempt) -> None:
        """Remove all managed files and lines from a host without multipath-tools. Nothing is reconfigured or verified."""
        attempt.changed = True
        attempt.keeping = attempt.plan.keeping
        await self.steps.open_journal(attempt)
        others = await self.ownership.disable(attempt.pruning.ready)
        await self.steps.install(attempt)
        await self.steps.forget(attempt, attempt.pruning.ready, others)
        await self._commit_teardown(attempt, final_outcome(attempt, ApplyState.NOT_APPLICABLE, attempt.postponed, self.clock()))

    async def _commit(self, attempt: Attempt, findings: VerifyResult) -> ApplyOutcome:
        plan = attempt.plan
        files = plan.target.rendered.files
        await self.ownership.record_names(plan.host.records.owned, plan.names)
        await self.steps.wait_for_udev(plan)
        await self.steps.check_prunable(attempt)
        ready = () if findings.overridden else attempt.pruning.ready
        outcome = verified_outcome(attempt, findings, self.clock())
        await self.store.commit(outcome, await self._committed_files(attempt, files), ready)
        await self.steps.back_up(files)
        if ready:
            others = await self.ownership.disable(ready)
            if plan.target.find_multipaths.host_decides:
                others = others.union(ready)  # a line that multipathd writes again is the host's, and removing it again would never end
            await self.steps.reload(attempt)
            await self.steps.forget(attempt, ready, others)
            outcome = verified_outcome(attempt, findings, self.clock())
            await self.store.record(outcome, pruned=True)
        self.failpoint("apply.done")
        return outcome

    async def _tear_down(self, attempt: Attempt) -> ApplyOutcome:
        """Remove all managed lines, then the files, with one `reconfigure` for both. A failure is retried, not rolled back.

        A host that allows LUNs automatically writes the lines again. Those lines are unmanaged.
        """
        others = await self.ownership.disable(attempt.pruning.ready)
        others = others.union(attempt.pruning.ready) if allows_luns_automatically(await run_in_thread(self.paths.foreign_files)) else others
        await self.steps.install(attempt)
        await self.steps.reconfigure_once(attempt)
        await self.steps.forget(attempt, attempt.pruning.ready, others)
        findings = await self.steps.read_back(attempt)
        self.failpoint("apply.verified")
        return await self._commit_teardown(attempt, verified_outcome(attempt, findings, self.clock()))

    async def _commit_teardown(self, attempt: Attempt, outcome: ApplyOutcome) -> ApplyOutcome:
        files = attempt.plan.target.rendered.files
        await self.store.commit(outcome, await self._committed_files(attempt, files))
        await self.steps.back_up(files)
        self.failpoint("apply.done")
        return outcome

    async def _roll_back(self, attempt: Attempt, errors: Collection[Finding]) -> ApplyOutcome:
        """Restore the verified files and reconfigure the daemon. Added lines stay.

        The journal is closed only after the daemon has read the restored files. Until then it runs the bad configuration, so the
        next attempt must reconfigure it in any case.
        """
        attempt.notes += await rollback_notes(self.map_guard.activation, attempt.plan, self.steps.daemon.last)
        try:
            files = await self.steps.restore(attempt)
        except (WriteFailed, MultipathdError, ReconfigureFailed, ReconfigurePending, MapsAtRisk) as error:
            await self.store.open(msgspec.structs.replace(attempt.open_journal, told=False))
            causes = error.errors if isinstance(error, MapsAtRisk) else [to_finding(error)]
            return final_outcome(attempt, ApplyState.FAILED, [*errors, *causes], self.clock())
        outcome = final_outcome(attempt, ApplyState.FAILED, errors, self.clock())
        await self.store.commit(outcome, await self._committed_files(attempt, files))
        return outcome

    async def _committed_files(self, attempt: Attempt, files: Mapping[str, RenderedFile]) -> CommittedFiles:
        plan = attempt.plan
        built_in = plan.host.records.committed.built_in
        live = self.steps.daemon.last
        if attempt.has_reconfigured and attempt.is_in_effect and live is not None:
            present = await run_in_thread(self.paths.texts_with, texts_of(files))
            texts = [*plan.host.texts_with(plan.host.installed).values(), *present.values()]
            built_in = await run_in_thread(learned, built_in, plan.snapshot, live.config, texts)
        return CommittedFiles(hashes_of(files), await run_in_thread(self.paths.fingerprint), restart_pid(plan), built_in)
