"""How each step of an attempt is done: what is written, in which order, and what the daemon and udev are told.

When a step is due, and what its end means, is the reconciler's. Every step may be cut off anywhere: the next attempt finds in the journal,
or on the disk, what is left to do.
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
    """The steps on one host. `attached` gives the WWIDs that the kernel has."""

    def __init__(
        self,
        paths: HostPaths,
        dropins: DropIns,
        ledger: Ledger,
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
        self._ledger = ledger
        self._ownership = ownership
        self._daemon = daemon
        self._map_guard = map_guard
        self._attached = attached
        self._udev = udev
        self._reach = reach
        self._untold: frozenset[str] = frozenset()
        """The LUNs of whose paths udev could not be told."""

    # -- our files ----------------------------------------------------------------------------------------------------

    @asynccontextmanager
    async def room(self, attempt: Attempt) -> AsyncIterator[None]:
        """Meanwhile all files wait on the disk that the attempt installs, or puts back. Raises WriteFailed, with the host as it was."""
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
        """Before any of our files is written: keep what a roll-back puts back, and record the intent."""
        if self._dropins.kept() != attempt.saved:
            await self.keep(attempt.saved)
        attempt.journal = intent(attempt, self._dropins.current(), read(self._paths.wwids))
        await self._ledger.open(attempt.journal)
        self._reach("apply.reconcile.journal.written")

    async def install(self, attempt: Attempt) -> None:
        """Write the files that differ, and remove those that are not wanted; a LUN whose name another one takes loses it first.

        Names of others that our main file would take away are written before any form of that.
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

        def still_held(live: Live) -> list[str]:
            return sorted(wwid for wwid in waiting if live.names.get(wwid) == before[wwid])

        held = await self._daemon.settled(still_held, lambda held: not held)
        if held:
            raise ReconfigureFailed(f"multipathd did not give up the name of {', '.join(held)}")

    async def keep(self, files: Mapping[str, RenderedFile]) -> None:
        """Keep copies of verified files, for a roll-back."""
        await uninterrupted(self._dropins.keep, files)

    async def put_back(self, attempt: Attempt) -> None:
        """Restore the verified files, and have the daemon read them."""
        await uninterrupted(self._dropins.restore, attempt.saved)
        self._reach("apply.rollback.restored")
        await self.reload(attempt)

    # -- the daemon ---------------------------------------------------------------------------------------------------

    async def tell(self, attempt: Attempt) -> None:
        """Have the daemon read the files, unless the journal says that it did; the journal knows as soon as it was told."""
        if not attempt.open.told:
            await self._reconfigure(attempt)
            attempt.journal = msgspec.structs.replace(attempt.open, told=True)
            await self._ledger.open(attempt.journal)
        await self._daemon.idle()
        await self._map_guard.after()
        self._reach("apply.reconfigured")

    async def reload(self, attempt: Attempt) -> None:
        """Have the daemon read its files, whatever the journal says, and wait until it is idle."""
        await self._reconfigure(attempt)
        await self._daemon.idle()
        await self._map_guard.after()

    async def _reconfigure(self, attempt: Attempt) -> None:
        """Send `reconfigure`; nothing else may. Raises MapsAtRisk instead if it would damage a map."""
        await self._map_guard.before(attempt)
        await self._daemon.tell()

    async def read_back(self, attempt: Attempt, *, patience: float = 1.0, untouched: Live | None = None) -> Findings:
        """What the daemon made of the wanted files, once it is right or the time to settle (times `patience`) is over.

        `untouched` is a reading of this attempt since which nothing was written or told: if all is right in it, it is not asked again.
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
        return await self._daemon.settled(lambda live: verify(wanted, live), lambda found: not found.errors, patience=patience)

    # -- the allow-list -----------------------------------------------------------------------------------------------

    async def allow(self, attempt: Attempt) -> None:
        """Add the lines that are missing."""
        attempt.added = await self._ownership.allow(attempt.open, attempt.desired.allow_list, attempt.names, attempt.others)
        await self.trigger(attempt, attempt.added)

    async def withdraw(self, attempt: Attempt) -> None:
        """Take out the lines that `allow` added."""
        added, attempt.added = attempt.added, ()
        await self._ownership.withdraw(added)
        await self.trigger(attempt, added)

    async def guard_again(self, attempt: Attempt) -> None:
        """Repeat `guard` after a `reconfigure`. udev opens each renamed map for a moment, which must not count as a use."""
        if attempt.ready:
            await self._udev.settle()
        await self.guard(attempt)

    async def guard(self, attempt: Attempt) -> None:
        """Find out which unwanted lines may go now."""
        guarded = await self._ownership.guarded(attempt.plan, attempt.remembered.owned, force=attempt.force)
        attempt.ready, attempt.deferred = guarded.ready, guarded.deferred

    async def forget(self, attempt: Attempt, wwids: Collection[str], others: Collection[str]) -> None:
        """The daemon has read the allow-list without these lines: drop their rows. `others` is what `Ownership.disable` returned."""
        attempt.removed, back = await self._ownership.forget(attempt.remembered.owned, wwids, others)
        attempt.deferred = (*attempt.deferred, *back)
        await self.trigger(attempt, attempt.removed)

    # -- udev ---------------------------------------------------------------------------------------------------------

    async def trigger(self, attempt: Attempt, wwids: Collection[str]) -> None:
        """Have udev look again at the paths of these LUNs; if it cannot be told it is tried again with the next attempt."""
        seen = attempt.before.seen if attempt.before else {}
        why = await self._udev.changed(dev for wwid in wwids if wwid in seen for dev in seen[wwid].hcil)
        self._untold = self._untold.union(wwids) if why else self._untold.difference(wwids)
        note = ApplyError(UDEV_NOT_TOLD, f"udev could not be told to look again at the paths of LUNs: {why}")
        if why and note not in attempt.notes:
            attempt.notes.append(note)

    async def trigger_again(self, attempt: Attempt, live: Live) -> None:
        """Tell udev what it could not be told in an earlier attempt. After a restart nobody knows which LUNs that were: then all."""
        before = attempt.remembered.outcome
        if self._untold or (before is not None and any(note.code == UDEV_NOT_TOLD for note in before.notes)):
            await self.trigger(attempt, self._untold or live.seen)


def _kept_names(attempt: Attempt) -> dict[str, str]:
    """The maps of others, WWID to name, that had the names which our files keep when this attempt began to write."""
    before = attempt.before.names if attempt.before and attempt.journal else {}
    names = names_kept(attempt.desired.rendered.files) if before else {}
    return {wwid: name for wwid, name in names.items() if before.get(wwid) == name}
