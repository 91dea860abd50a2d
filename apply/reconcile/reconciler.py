"""The reconciler, which brings this host to the desired configuration atomically and recovers from a crash at any step.

An attempt is a transaction with a write-ahead journal:

    names        retain the names of maps in use whose LUNs were removed, and record the names of unmanaged maps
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
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace

import msgspec

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, carry_on
from apply.files.allow_list_file import read
from apply.files.dropins import DropIns, Reach
from apply.files.header import with_body
from apply.files.host_paths import HostPaths
from apply.files.ownership_file import WrittenRecord
from apply.files.render import FRIENDLY, MAIN, OVERRIDES, hashes_of, keeping_overrides, text_of
from apply.host.path_facts import NoFacts, PathFacts
from apply.host.udev import NoUdev, Triggers
from apply.multipathd.client import MultipathdError, NotInstalled
from apply.multipathd.control import Daemon, ReconfigurePending, Timing
from apply.multipathd.facts import Asks
from apply.multipathd.reply_cache import Readings
from apply.multipathd.topology import Live
from apply.reconcile.allow_list_ownership import Ownership
from apply.reconcile.attempt import Attempt, Preview, finished, outcome_of, preview, told
from apply.reconcile.foreign_conf import broken_files
from apply.reconcile.journal import Remembered
from apply.reconcile.journal_store import Ledger
from apply.reconcile.maps.missing import DirectUse, MissingMaps
from apply.reconcile.maps.queued_io import endangered, keeping, overrides_lose, refused
from apply.reconcile.maps.reconfigure_guard import KernelSizes, MapGuard, MapsAtRisk
from apply.reconcile.maps.registrations import Keys, keys_in_use
from apply.reconcile.maps.repair import MapCare
from apply.reconcile.plan import Desired, Hold, going_back, make_plan, reassigned_names, recognised, standing, wanted_names
from apply.reconcile.preflight import note_unverified_aliases, refusals, refused_before, with_names_in_use
from apply.reconcile.steps import Steps
from apply.reconcile.transaction import Writing
from apply.reconcile.unmanaged_maps import note_maps, noted_names, with_noted_names
from apply.reconcile.verify import MAX_ERRORS, limited
from apply.volumes.in_use import InUse, NothingInUse
from store.codes.host import (
    FOREIGN_OR_EDITED_FILE,
    MAP_AT_RISK,
    MAP_CHANGED,
    MAP_HARMED,
    PRUNE_DEFERRED,
    RENDER_UNSUPPORTED_OPTION,
    WRITE_FAILED,
    WWID_CREATE_FAILED,
)
from store.errors import PathmeshError
from store.failpoints import reach as real_reach
from store.kv import Records

SIDE_EFFECT_SECONDS = 900.0
"""How long the side effects of an apply stay among the notes, unless an admin applies again."""


class Reconciler:
    """Reconciles the host of one node. Only one `converge` runs at a time.

    `clock` returns unix seconds for timestamps. `accept_renames` allows the pinned defaults to rename or drop unmanaged maps.
    `node` is the name of this host in hints.

    `in_use`, `attached` (the WWIDs that the kernel has), `udev`, `facts` (about paths), `sizes` and `direct_use` inspect the real
    host. Their defaults suit a simulated host.
    """

    def __init__(
        self,
        paths: HostPaths,
        client: Asks,
        records: Records,
        clock: Callable[[], float] = time.time,
        *,
        in_use: InUse | None = None,
        attached: Callable[[], Collection[str]] = frozenset,
        udev: Triggers | None = None,
        facts: PathFacts | None = None,
        sizes: KernelSizes | None = None,
        direct_use: DirectUse | None = None,
        node: str = "this node",
        accept_renames: bool = False,
        timing: Timing | None = None,
        readings: Readings | None = None,
        conversation: Callable[[], contextlib.AbstractContextManager[Asks]] | None = None,
        reach: Reach = real_reach,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._paths = paths
        self._clock = clock
        self._accept_renames = accept_renames
        self._daemon = Daemon(client, timing or Timing(), sleep, readings, conversation)
        self._ledger = Ledger(records, WrittenRecord(paths.written, paths.machine_id))
        self._in_use = in_use or NothingInUse()
        self._ownership = Ownership(paths.wwids, self._ledger, clock, self._in_use, reach)
        self._dropins = DropIns(paths.conf_dir, paths.kept_dir)
        self._map_guard = MapGuard(self._daemon, records, self._in_use, sizes, clock, node)
        self._steps = Steps(
            paths,
            self._dropins,
            self._ledger,
            self._ownership,
            self._daemon,
            self._map_guard,
            attached=attached,
            udev=udev or NoUdev(),
            reach=reach,
        )
        self._maps = MapCare(self._daemon, records, facts or NoFacts())
        missing = MissingMaps(self._daemon, self._map_guard, direct_use, node)
        self._writing = Writing(
            paths, self._ledger, self._ownership, self._steps, self._maps, self._map_guard, missing, self._in_use, clock, reach
        )
        self._one_at_a_time = asyncio.Lock()

    @property
    def live(self) -> Live | None:
        """The most recent daemon snapshot, or None if none has been read since startup."""
        return self._daemon.last

    async def recover(self) -> ApplyOutcome | None:
        """Resolve the line ownership of an interrupted attempt without querying the daemon. Return the last recorded outcome.

        The journal stays open, so the next `converge` completes or undoes the rest. Raises PathmeshError if the host's files cannot
        be read.
        """
        async with self._one_at_a_time:
            self._dropins.clear_temporaries()
            return (await self._ownership.settled()).outcome

    async def converge(self, desired: Desired, *, force: bool = False) -> ApplyOutcome:
        """Bring the host to `desired` and return the outcome. Errors that an admin can act on are in the outcome, never raised.

        If the host already matches, nothing is written and multipathd is not reconfigured, but its state is still verified. `force`
        immediately retries the removal of lines that multipathd wrote back.
        """
        async with self._one_at_a_time:
            records, side_effects = Remembered(), []
            try:
                records = await self._ownership.settled()
                attempt = await self._begin(desired, records, force=force)
                try:
                    outcome = await self._attempt(attempt)
                except MapsAtRisk as risk:
                    outcome = self._postponed(attempt, risk.errors)
                side_effects = await self._map_guard.finish(attempt)
                outcome = self._with_maps(attempt, outcome, *await self._maps.attend(attempt))
            except PathmeshError as error:
                state = ApplyState.PENDING if isinstance(error, ReconfigurePending) else ApplyState.FAILED
                outcome = outcome_of(desired, records, state, [told(error)], now=self._clock())
            outcome = self._with_side_effects(outcome, side_effects, None if force else records.outcome)
            if outcome != records.outcome:
                await self._ledger.record(outcome)
            return outcome

    @property
    def awaited(self) -> frozenset[str]:
        """The WWIDs of the maps that need attention as soon as all their paths are usable. See `MapRepairer`."""
        return self._maps.awaited

    def _with_maps(self, attempt: Attempt, outcome: ApplyOutcome, notes: list[ApplyError], differing: frozenset[str]) -> ApplyOutcome:
        """Return the outcome with the drift of individual maps. Drift does not fail the apply and is reported in the maps' cells."""
        # A wait for one map, or one missing map, can last long and must not hide what the other maps do.
        of_single_maps = bool(outcome.errors) and all(error.code in (MAP_AT_RISK, WWID_CREATE_FAILED) for error in outcome.errors)
        if outcome.state is not ApplyState.IN_SYNC and not of_single_maps:
            return outcome
        before = attempt.remembered.outcome.notes if attempt.remembered.outcome else ()
        drift_notes = carry_on(limited(notes), before, self._clock(), counted=False)
        return msgspec.structs.replace(outcome, notes=(*outcome.notes, *drift_notes), differing=differing)

    def _with_side_effects(self, outcome: ApplyOutcome, new: Sequence[ApplyError], previous: ApplyOutcome | None) -> ApplyOutcome:
        """Return the outcome with notes about the side effects of this apply and of recent ones."""
        now = self._clock()
        earlier = [note for note in previous.notes if note.code in (MAP_CHANGED, MAP_HARMED)] if previous else []
        notes = [*carry_on(new, (), now, counted=False), *(note for note in earlier if abs(now - note.since) < SIDE_EFFECT_SECONDS)]
        if not notes:
            return outcome
        distinct: dict[str, ApplyError] = {}
        for note in sorted(notes, key=lambda note: note.code != MAP_HARMED):
            distinct.setdefault(note.message, note)
        others = (note for note in outcome.notes if note.code not in (MAP_CHANGED, MAP_HARMED))
        return msgspec.structs.replace(outcome, notes=(*others, *list(distinct.values())[: MAX_ERRORS + 1]))

    def _postponed(self, attempt: Attempt, causes: Collection[ApplyError]) -> ApplyOutcome:
        """Return the outcome of an attempt that must not run `reconfigure` now. A purge fails, so that it does not count as done."""
        return finished(attempt, ApplyState.FAILED if attempt.desired.empty else ApplyState.PENDING, causes, self._clock())

    async def preview(self, desired: Desired) -> Preview:
        """Return what `converge` would do now, without changing anything. Raises PathmeshError if host files cannot be read."""
        attempt = await self._begin(desired, await self._ledger.load(), force=False)
        with contextlib.suppress(MultipathdError):
            attempt.before = await self._daemon.read()
        await self._steps.guard(attempt)
        refused: list[ApplyError] = []
        if attempt.plan.hold is not Hold.NOTHING:
            blocked = self._held(attempt)
            refused = [*blocked.errors, *blocked.notes]
        elif attempt.before is not None:
            await note_maps(attempt, attempt.before, self._paths, self._in_use, accept_renames=self._accept_renames)
            refused = await self._preflight(attempt, attempt.before)
            with contextlib.suppress(MultipathdError):
                refused += await self._map_guard.check(attempt) if attempt.reconfigures else []
        lines = sorted({*attempt.plan.append, *attempt.others})
        result = preview(lines, attempt.ready, attempt.names, attempt.before, deferred=attempt.waiting, refused=refused)
        unchanged = attempt.desired.rendered.files.keys() - attempt.plan.install.keys()
        blocks, friendly = attempt.desired.rendered.main.luns, attempt.desired.rendered.files.get(FRIENDLY)
        retained = {wwid: name for wwid, (name, _) in attempt.kept_names.items() if wwid in blocks}
        return replace(
            result, kept_names=retained, friendly_names=friendly, standing=frozenset(unchanged), overrides=attempt.saved.get(OVERRIDES)
        )

    async def _begin(self, desired: Desired, records: Remembered, *, force: bool) -> Attempt:
        """Read the host's files, adjust the desired state for names that must stay, and plan the attempt."""
        backups, present = self._dropins.kept(), self._dropins.present()
        records = recognised(records, backups, present)
        if desired.empty and records.inherited and not force:
            desired = replace(desired, may_remove=False)
        saved = going_back(records, backups, present)
        desired, names = await with_names_in_use(desired, saved, records.owned, self._in_use)
        if desired.rendered.with_overrides is not None:
            desired = replace(desired, rendered=await asyncio.to_thread(keeping_overrides, desired.rendered, saved.get(OVERRIDES)))
        preserved = noted_names(records, saved, present, self._paths)
        desired, waiting = await with_noted_names(desired, preserved, self._paths, self._in_use, accept_renames=self._accept_renames)
        files = {name: file.content for name, file in present.items()}
        desired = standing(desired, files, records)
        plan = make_plan(desired, files, read(self._paths.wwids), records)
        attempt = Attempt(desired, records, plan, wanted_names(desired), saved, force, {**names, **waiting}, preserved)
        reassigned = reassigned_names(desired, attempt.saved_main)
        attempt.reassigned = {wwid: await self._in_use.reason(wwid, name) for wwid, name in reassigned.items()}
        attempt.notes.extend(ApplyError(RENDER_UNSUPPORTED_OPTION, problem.message, problem.hint) for problem in desired.rendered.skipped)
        attempt.notes.extend(broken_files(self._paths.files_of_others()))
        if self._ledger.unwritten:
            attempt.notes.append(ApplyError(WRITE_FAILED, f"{self._ledger.unwritten}: a node that joins again would not know its lines"))
        return attempt

    async def _attempt(self, attempt: Attempt) -> ApplyOutcome:
        if attempt.desired.fault is not None and not attempt.desired.empty:
            return await self._without_version(attempt, attempt.desired.fault)
        if attempt.plan.hold is not Hold.NOTHING:
            return self._held(attempt)
        try:
            await self._map_guard.resume()
            attempt.before = await self._daemon.read()
        except NotInstalled as error:
            return await self._without_tools(attempt, error)
        attempt.restart_pid = self._restart_pid(attempt, attempt.before.pid)
        await self._steps.trigger_again(attempt, attempt.before)
        await self._steps.guard(attempt)
        if lost := await self._keep_queueing(attempt, attempt.before):
            return self._postponed(attempt, lost)
        if not attempt.reconfigures and self._is_kept(attempt):
            return await self._writing.check(attempt)
        await note_maps(attempt, attempt.before, self._paths, self._in_use, accept_renames=self._accept_renames)
        refusals = await self._preflight(attempt, attempt.before)
        if refusals:
            return finished(attempt, ApplyState.FAILED, refusals, self._clock())
        if (refused_earlier := refused_before(attempt)) is not None:
            return refused_earlier
        if attempt.reconfigures and (risks := await self._map_guard.check(attempt)):
            return self._postponed(attempt, risks)
        return await self._writing.write(attempt)

    async def _keep_queueing(self, attempt: Attempt, live: Live) -> list[ApplyError]:
        """Retain `no_path_retry` for LUNs with queued I/O. Return errors for the maps that the managed file cannot protect.

        An unused map has no queued I/O.
        """
        main, rendered = attempt.main, attempt.desired.rendered
        lose = overrides_lose(text_of(attempt.saved.get(OVERRIDES)), text_of(rendered.files.get(OVERRIDES)))
        values = endangered(attempt.saved_main, rendered.main, live, writes=attempt.reconfigures, overrides_lose=lose)
        attempt.queueing = {wwid: value for wwid, value in values.items() if main is not None and wwid in rendered.main.luns}
        if main is not None and attempt.queueing:
            retained = keeping(rendered.main, attempt.queueing)
            files = {**rendered.files, MAIN: replace(main, content=with_body(main.content, retained.text()))}
            present = {name: file.content for name, file in self._dropins.present().items()}
            wanted = replace(attempt.desired, rendered=replace(rendered, main=retained, files=files))
            attempt.desired = standing(wanted, present, attempt.remembered)
            attempt.plan = make_plan(attempt.desired, present, read(self._paths.wwids), attempt.remembered)
        if not attempt.reconfigures:
            return []
        unprotected = {wwid: live.names[wwid] for wwid in values.keys() - attempt.queueing.keys()}
        return refused({wwid: name for wwid, name in unprotected.items() if await self._in_use.reason(wwid, name)})

    def _held(self, attempt: Attempt) -> ApplyOutcome:
        if attempt.plan.hold is Hold.FOREIGN:
            paths = ", ".join(str(self._paths.conf_dir / name) for name in attempt.plan.foreign)
            error = ApplyError(FOREIGN_OR_EDITED_FILE, f"{paths}: not what was last written here")
            return finished(attempt, ApplyState.FAILED, [error], self._clock())
        message = "The apply is waiting: something would be taken away from this host, and this node's database may be out of date."
        hint = (
            "The apply continues automatically when the peers are reachable. "
            "After a restore, check `pathmesh render --diff`, then run `pathmesh apply --now` there."
        )
        if attempt.desired.empty and attempt.remembered.inherited:
            message = "nothing is configured, and what this host has was written when something was: it stays"
            hint = "configure its LUNs, or take everything off this host with `pathmesh apply --now`"
        attempt.notes.append(ApplyError(PRUNE_DEFERRED, message, hint))
        return finished(attempt, ApplyState.PENDING, [], self._clock())

    def _is_kept(self, attempt: Attempt) -> bool:
        """Return whether the wanted files are the verified ones. A file that merely has the right content must be verified first."""
        return attempt.remembered.committed.hashes == hashes_of(attempt.desired.rendered.files) == hashes_of(self._dropins.kept())

    async def _without_version(self, attempt: Attempt, fault: PathmeshError) -> ApplyOutcome:
        """Handle an unknown tools version. The rendered files may not suit the tools, so they are neither compared nor written."""
        if isinstance(fault, NotInstalled):
            return await self._without_tools(attempt, fault)
        raise fault.detached()

    async def _without_tools(self, attempt: Attempt, error: NotInstalled) -> ApplyOutcome:
        """Handle a missing package, which is an error only if this node needs it. An empty configuration is torn down without a daemon."""
        if not attempt.desired.empty:
            if attempt.desired.needed:
                raise error.detached()
            attempt.notes.append(told(error))
            return finished(attempt, ApplyState.NOT_APPLICABLE, [], self._clock())
        await self._steps.guard(attempt)
        if attempt.plan.touches or attempt.must_tell or attempt.ready:
            await self._writing.tear_down_without_daemon(attempt)
        attempt.notes.append(told(error))
        return finished(attempt, ApplyState.NOT_APPLICABLE, attempt.waiting, self._clock())

    async def _preflight(self, attempt: Attempt, live: Live) -> list[ApplyError]:
        await note_unverified_aliases(attempt, live, self._paths, self._in_use)
        errors = await refusals(attempt, live, self._paths, self._in_use, accept_renames=self._accept_renames)
        wanted = attempt.desired.rendered
        before = Keys(attempt.saved_main, attempt.saved_overrides.merged("defaults"))
        return [*errors, *await keys_in_use(before, Keys(wanted.main, wanted.overrides.merged("defaults")), live, self._daemon.ask)]

    def _restart_pid(self, attempt: Attempt, pid: int) -> int:
        """Return the daemon's pid if it needs a restart, or else 0. The restart is left to an admin because I/O may depend on it."""
        if attempt.saved_main.listens_to_fabric != attempt.desired.rendered.main.listens_to_fabric:
            return pid
        return pid if pid == attempt.remembered.committed.restart_pid else 0
