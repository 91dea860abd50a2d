"""The individual steps of a reconcile attempt: file writes, allow-list changes, and commands to multipathd and udev.

The reconciler decides when each step runs and what its result means. Any step may be interrupted at any point. The next attempt
finds the remaining work in the journal or on disk.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager
from typing import Protocol

import msgspec

from apply.cells.apply_outcome import ApplyError
from apply.files.allow_list_file import read
from apply.files.dropins import DropIns, Reach
from apply.files.friendly_names import names_kept
from apply.files.host_paths import HostPaths
from apply.files.render import FRIENDLY, MAIN, RenderedFile
from apply.host.threads import uninterrupted
from apply.host.udev import Triggers
from apply.multipathd.control import Daemon, ReconfigureFailed
from apply.multipathd.topology import Live
from apply.reconcile.allow_list_ownership import Ownership
from apply.reconcile.attempt import Attempt, intent, neutral_main
from apply.reconcile.journal_store import Ledger
from apply.reconcile.verify import Findings, Wanted, verify
from store.codes.host import UDEV_NOT_TOLD


class ReconfigureGuard(Protocol):
    """The hooks around each `reconfigure`: see `apply.reconcile.maps.reconfigure_guard`."""

    async def before(self, attempt: Attempt) -> None: ...

    async def after(self) -> None: ...


class Steps:
    """Executes the steps on one host. `attached` returns the WWIDs that the kernel has."""

    def __init__(
        self,
        paths: HostPaths,
        dropins: DropIns,
        store: Ledger,
        ownership: Ownership,
        daemon: Daemon,
        map_guard: ReconfigureGuard,
        *,
        attached: Callable[[], Collection[str]],
        udev: Triggers,
        reach: Reach,
    ) -> None:
        self._paths = paths
        self._dropins = dropins
        self._ledger = store
        self._ownership = ownership
        self._daemon = daemon
        self._map_guard = map_guard
        self._attached = attached
        self._udev = udev
        self._reach = reach
        self._untold: frozenset[str] = frozenset()
        """The LUNs for whose paths the udev trigger failed."""

    # -- managed files ------------------------------------------------------------------------------------------------

    @asynccontextmanager
    async def room(self, attempt: Attempt) -> AsyncIterator[None]:
        """Stage every file that the attempt may install or restore. Raises WriteFailed, leaving the host unchanged."""
        files, wanted = [*attempt.plan.install.items()], attempt.desired.rendered.files
        if not attempt.desired.empty:
            files += [(name, file) for name, file in attempt.saved.items() if file != wanted.get(name)]
        if attempt.main is not None and attempt.frees:
            files += [(MAIN, neutral_main(attempt, attempt.main)), (MAIN, attempt.main)]
        try:
            await uninterrupted(self._dropins.prepare, files)
            yield
        finally:
            self._dropins.clear_temporaries()

    async def open_journal(self, attempt: Attempt) -> None:
        """Back up the files that a rollback would restore, and write the journal. This must precede any write to a managed file."""
        if self._dropins.kept() != attempt.saved:
            await self.keep(attempt.saved)
        attempt.journal = intent(attempt, self._dropins.current(), read(self._paths.wwids))
        await self._ledger.open(attempt.journal)
        self._reach("apply.reconcile.journal.written")

    async def install(self, attempt: Attempt) -> None:
        """Write the changed files and remove the unwanted ones. A name that moves to another LUN is released first.

        The names of unmanaged maps are written before any version of the main file that would take them away.
        """
        files, main = dict(attempt.plan.install), attempt.main
        if next(iter(files), "") == FRIENDLY:
            await uninterrupted(self._dropins.install, FRIENDLY, files.pop(FRIENDLY), self._reach)
        if main is not None and attempt.frees:
            files[MAIN] = main
            await uninterrupted(self._dropins.install, MAIN, neutral_main(attempt, main), self._reach)
            await self.reload(attempt)
            await self._names_freed(attempt)
        for name, file in files.items():
            await uninterrupted(self._dropins.install, name, file, self._reach)
        for name in attempt.plan.remove:
            await uninterrupted(self._dropins.remove, name)
        self._reach("apply.installed")

    async def _names_freed(self, attempt: Attempt) -> None:
        before = attempt.before.names if attempt.before else {}
        waiting = attempt.to_free

        def still_named(live: Live) -> list[str]:
            return sorted(wwid for wwid in waiting if live.names.get(wwid) == before[wwid])

        unreleased = await self._daemon.settled(still_named, lambda unreleased: not unreleased)
        if unreleased:
            raise ReconfigureFailed(f"multipathd did not give up the name of {', '.join(unreleased)}")

    async def keep(self, files: Mapping[str, RenderedFile]) -> None:
        """Back up verified files for a rollback."""
        await uninterrupted(self._dropins.keep, files)

    async def put_back(self, attempt: Attempt) -> None:
        """Restore the verified files, and have the daemon read them."""
        await uninterrupted(self._dropins.restore, attempt.saved)
        self._reach("apply.rollback.restored")
        await self.reload(attempt)

    # -- the daemon ---------------------------------------------------------------------------------------------------

    async def tell(self, attempt: Attempt) -> None:
        """Send `reconfigure` unless the journal shows that it was sent, record that immediately, and wait until the daemon is idle."""
        if not attempt.open.told:
            await self._reconfigure(attempt)
            attempt.journal = msgspec.structs.replace(attempt.open, told=True)
            await self._ledger.open(attempt.journal)
        await self._daemon.idle()
        await self._map_guard.after()
        self._reach("apply.reconfigured")

    async def reload(self, attempt: Attempt) -> None:
        """Send `reconfigure` regardless of the journal, and wait until the daemon is idle."""
        await self._reconfigure(attempt)
        await self._daemon.idle()
        await self._map_guard.after()

    async def _reconfigure(self, attempt: Attempt) -> None:
        """Send `reconfigure`, which no other code may do. Raises MapsAtRisk instead if it would damage a map."""
        await self._map_guard.before(attempt)
        await self._daemon.tell()

    async def read_back(self, attempt: Attempt, *, patience: float = 1.0, untouched: Live | None = None) -> Findings:
        """Verify the daemon's state, polling until it is correct or the settle time (times `patience`) ends.

        `untouched` is a snapshot from this attempt after which nothing was changed. If it has no errors, the daemon is not queried again.
        """
        rendered = attempt.desired.rendered
        wanted = Wanted(
            main=rendered.main,
            names=attempt.names,
            overrides=rendered.overrides,
            allow_list=str(self._paths.wwids),
            working=attempt.journal.working if attempt.journal else {},
            attached=await asyncio.to_thread(self._attached),
            local_files=self._paths.later_files(),
            others=_kept_names(attempt),
        )
        if untouched is not None and not (findings := verify(wanted, untouched)).errors:
            return findings
        return await self._daemon.settled(lambda live: verify(wanted, live), lambda result: not result.errors, patience=patience)

    # -- the allow-list -----------------------------------------------------------------------------------------------

    async def allow(self, attempt: Attempt) -> None:
        """Add the missing allow-list lines."""
        attempt.added = await self._ownership.allow(attempt.open, attempt.desired.allow_list, attempt.names, attempt.others)
        await self.trigger(attempt, attempt.added)

    async def withdraw(self, attempt: Attempt) -> None:
        """Remove the lines that `allow` added."""
        added, attempt.added = attempt.added, ()
        await self._ownership.withdraw(added)
        await self.trigger(attempt, added)

    async def guard_again(self, attempt: Attempt) -> None:
        """Repeat `check_prunable` after a `reconfigure`. udev briefly opens each renamed map, which must not count as a use."""
        if attempt.ready:
            await self._udev.settle()
        await self.guard(attempt)

    async def guard(self, attempt: Attempt) -> None:
        """Determine which unwanted lines may be removed now."""
        decision = await self._ownership.guarded(attempt.plan, attempt.remembered.owned, force=attempt.force)
        attempt.ready, attempt.deferred = decision.ready, decision.deferred

    async def forget(self, attempt: Attempt, wwids: Collection[str], others: Collection[str]) -> None:
        """Delete the rows of lines that the daemon no longer has. `others` is the result of `AllowListOwnership.disable`."""
        attempt.removed, restored = await self._ownership.forget(attempt.remembered.owned, wwids, others)
        attempt.deferred = (*attempt.deferred, *restored)
        await self.trigger(attempt, attempt.removed)

    # -- udev ---------------------------------------------------------------------------------------------------------

    async def trigger(self, attempt: Attempt, wwids: Collection[str]) -> None:
        """Trigger a udev change event for the paths of these LUNs. If that fails, the next attempt retries."""
        luns = attempt.before.seen if attempt.before else {}
        error = await self._udev.changed(dev for wwid in wwids if wwid in luns for dev in luns[wwid].hcil)
        self._untold = self._untold.union(wwids) if error else self._untold.difference(wwids)
        note = ApplyError(UDEV_NOT_TOLD, f"udev could not be told to look again at the paths of LUNs: {error}")
        if error and note not in attempt.notes:
            attempt.notes.append(note)

    async def trigger_again(self, attempt: Attempt, live: Live) -> None:
        """Retry the udev triggers that failed in an earlier attempt. After a restart those LUNs are unknown, so trigger all."""
        before = attempt.remembered.outcome
        if self._untold or (before is not None and any(note.code == UDEV_NOT_TOLD for note in before.notes)):
            await self.trigger(attempt, self._untold or live.seen)


def _kept_names(attempt: Attempt) -> dict[str, str]:
    """Return the unmanaged maps (WWID to name) that had their preserved names when this attempt began to write."""
    before = attempt.before.names if attempt.before and attempt.journal else {}
    names = names_kept(attempt.desired.rendered.files) if before else {}
    return {wwid: name for wwid, name in names.items() if before.get(wwid) == name}
