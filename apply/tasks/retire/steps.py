"""The individual steps of a retirement on one host. Each is idempotent, and the caller holds the lock for those that change the host."""

import asyncio
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from apply.cells.tasks import LunInspection
from apply.files.allow_list_file import WwidsChanged, append_to_allow_list, disable, read_allow_list
from apply.host.kernel.files import read_or_empty
from apply.host.scsi.devices import ScsiDevice
from apply.multipathd.client import CommandFailed
from apply.multipathd.topology import Map
from apply.tasks.context import TaskContext
from apply.tasks.inspect import read_if_installed
from apply.tasks.inspection.paths import PathVerdict, is_listed_as_path, verdict
from apply.tasks.inspection.stack import find_users, read_stack
from apply.tasks.retire.choice import devices_to_ask
from apply.tasks.retire.record import RecordedPath, RetireRecord, decode_record, encode_record
from apply.tasks.retire.release import table_devices
from store.failpoints import failpoint
from store.threads import run_in_thread

_BOOT_ID = "proc/sys/kernel/random/boot_id"
_RESTORE_ATTEMPTS = 3
TABLE_SECONDS = 10.0
"""How long multipathd may take to load a table without the deleted devices. It usually needs less than a second."""
_TABLE_POLL_SECONDS = 0.1


class RetireSteps:
    """The steps for one pass, with the task's record. Every method may raise PathmeshError."""

    def __init__(self, context: TaskContext) -> None:
        self.record = decode_record(context.journal.data)
        self._context = context
        self._host = context.host
        self._wwid = context.task.wwid

    # -- reading ------------------------------------------------------------------------------------------------------

    async def daemon_map(self) -> Map | None:
        """Return the LUN's map as multipathd describes it now."""
        live = await read_if_installed(self._host.daemon)
        return live.maps.get(self._wwid) if live is not None else None

    async def paths_in_state(self, state: str) -> set[str]:
        """Return the map's paths that are `active` or `failed` in the kernel."""
        mpath = await self.daemon_map()
        return {path.dev for _, path in mpath.paths() if path.dm_st == state} if mpath is not None else set()

    async def has_map(self) -> bool:
        """Return whether the kernel has a map for the LUN."""
        return await self._host.devices.map_size(self._wwid) is not None

    async def is_allowed(self) -> bool:
        """Return whether the allow-list has an entry for the LUN."""
        return self._wwid in (await run_in_thread(read_allow_list, self._host.paths.wwids)).active

    async def users(self, devices: Sequence[str]) -> list[str]:
        """Return the present users of the map and of these path devices. Unlike an inspection, this sends nothing to the array."""
        programs = self._host.programs
        own_pids = await programs.wait_for_readers(0.0) if programs is not None else frozenset()
        stack = await run_in_thread(read_stack, self._wwid, devices, self._host.root)
        return (await run_in_thread(find_users, stack, {}, own_pids)).obstacles

    async def ask_devices(self) -> list[tuple[ScsiDevice, PathVerdict]]:
        """Ask each device that may be a path where it leads, and return the devices as they are after their answers.

        A question can take seconds, in which a device may get a holder. A device that has appeared meanwhile is asked in turn. If that
        happens again, it counts as unverifiable.
        """
        verdicts: dict[tuple[str, str, int], PathVerdict] = {}
        devices = devices_to_ask(self._wwid, self.record, await self._host.devices.disks())
        for _ in range(2):
            if unasked := [device for device in devices if _key(device) not in verdicts]:
                answers = zip(unasked, await self._host.devices.identify(unasked), strict=True)
                verdicts |= {_key(device): verdict(self._wwid, device, identity) for device, identity in answers}
                devices = devices_to_ask(self._wwid, self.record, await self._host.devices.disks())
        for device in devices:
            if device.state == "offline" and any(path.is_device(device) for path in self.record.offline):
                verdicts[_key(device)] = PathVerdict.UNMAPPED
        results = [(device, verdicts.get(_key(device), PathVerdict.UNVERIFIABLE)) for device in devices]
        await self._save(self.record.with_reused(device for device, result in results if result is PathVerdict.OTHER_DISK))
        return results

    # -- the journal --------------------------------------------------------------------------------------------------

    async def forget_earlier_boot(self) -> None:
        """Forget that queueing was ended before a reboot. A map of this boot is new, and may have queued writes for a LUN that is back."""
        if self.record.ended_queueing and self.record.boot_id != await run_in_thread(read_or_empty, self._host.root / _BOOT_ID):
            await self._save(replace(self.record, ended_queueing=False))

    async def record_paths(self, inspection: LunInspection) -> None:
        """Record the LUN's paths, after an inspection that found no reason to refuse."""
        boot_id = await run_in_thread(read_or_empty, self._host.root / _BOOT_ID)
        devices = [device for device in await self._host.devices.disks() if is_listed_as_path(self._wwid, device)]
        record = self.record.with_paths(boot_id, devices, has_map=bool(inspection.map_name))
        await self._save(replace(record, foreign_entry=record.foreign_entry or inspection.foreign_allow_list_entry))
        failpoint("task.retire.recorded")

    async def _save(self, record: RetireRecord) -> None:
        if record != self.record:
            await self._context.journal.save(encode_record(record))
            self.record = record

    # -- a dead LUN's I/O ---------------------------------------------------------------------------------------------

    async def record_dead(self) -> None:
        """Record that the LUN was found dead. Once its devices are deleted, the array can no longer confirm that."""
        await self._save(replace(self.record, ended_queueing=True))

    async def end_queueing(self, mpath: Map) -> None:
        """Make the map fail its queued and future I/O. The caller reads the result back."""
        await self.record_dead()
        failpoint("task.retire.queueing_recorded")
        await self._host.daemon.disable_queueing(mpath.name)
        failpoint("task.retire.queueing_ended")

    async def take_offline(self, devices: Sequence[ScsiDevice]) -> None:
        """Make stale devices reject all I/O. This must precede their deletion, because the first deletion activates the others."""
        offline = tuple(dict.fromkeys((*self.record.offline, *map(RecordedPath.of, devices))))
        await self._save(replace(self.record, ended_queueing=True, offline=offline))
        if devices:
            await self._host.devices.take_offline(devices)

    async def delete_from_map(self, devices: Sequence[ScsiDevice]) -> list[str]:
        """Delete stale devices, and wait for a table without them. Return the names of those that the table still has.

        `del path` must never replace this. multipathd stops checking such a path, and the next `reconfigure` puts it back.
        """
        await self._host.devices.delete(devices)
        failpoint("task.retire.path_dropped")
        clock = asyncio.get_running_loop().time
        deadline, names = clock() + TABLE_SECONDS, {device.name for device in devices}
        while True:
            left = names & await self._table()
            if not left or clock() >= deadline:
                return sorted(left)
            await asyncio.sleep(_TABLE_POLL_SECONDS)

    async def _table(self) -> set[str]:
        """Return the map's paths. multipathd can stop listing a deleted device before it has loaded the new table."""
        mpath = await self.daemon_map()
        if mpath is None:
            return set()
        return {path.dev for _, path in mpath.paths()} | await run_in_thread(table_devices, mpath.sysfs, self._host.root)

    async def fail_active_paths(self, names: Collection[str]) -> None:
        """Stop the map from sending I/O to these paths. Without `recheck_wwid`, multipathd reinstates a path to another disk."""
        for name in sorted((await self.paths_in_state("active")).intersection(names)):
            await self._send(f"fail path {name}")

    async def revive(self) -> None:
        """Give a LUN that turned out to be alive its queueing back. No path is added, because that would also activate stale ones."""
        mpath = await self.daemon_map()
        if mpath is not None and self.record.ended_queueing:
            await self._send(f'restorequeueing map "{mpath.name}"')
            failpoint("task.retire.revived")

    # -- removal ------------------------------------------------------------------------------------------------------

    async def disallow(self) -> None:
        """Remove all of the LUN's entries from the allow-list, whoever wrote them."""
        if not await self.is_allowed():
            return
        await self._save(replace(self.record, disallowed=True))
        while await disable(self._host.paths.wwids, {self._wwid}):
            failpoint("task.retire.disallowed")

    async def allow_again(self) -> None:
        """Undo `disallow` for a map that stays. Without an entry, the map would not return at the next boot, and LVM would use one path."""
        if not self.record.disallowed or not await self.has_map():
            return
        for _ in range(_RESTORE_ATTEMPTS):
            try:
                before = await run_in_thread(read_allow_list, self._host.paths.wwids)
                await append_to_allow_list(self._host.paths.wwids, before, [self._wwid])
            except WwidsChanged:
                continue
            return

    async def remove_map(self) -> str:
        """Remove the map with its partition maps. Return why that failed, or an empty string if there is no map now."""
        mpath = await self.daemon_map()
        if mpath is None:
            return "multipathd does not know the map, so you must remove it with `dmsetup remove`" if await self.has_map() else ""
        reply = await self._send(f'del map "{mpath.name}"')
        failpoint("task.retire.map_removed")
        return "" if reply == "ok" or not await self.has_map() else f"multipathd answered `{reply}`"

    async def delete(self, devices: Sequence[ScsiDevice]) -> None:
        """Delete the devices together."""
        await self._host.devices.delete(devices)
        failpoint("task.retire.devices_deleted")

    async def _send(self, command: str) -> str:
        """Send a command, and return the beginning of the reply on one line."""
        try:
            return ": ".join((await self._host.daemon.ask(command)).strip().splitlines())[:80]
        except CommandFailed:
            return "fail"


def queues(mpath: Map) -> bool:
    """Return whether the kernel queues the map's I/O, or multipathd would make it do so."""
    return mpath.queues or mpath.queueing not in ("off", "-")


def _key(device: ScsiDevice) -> tuple[str, str, int]:
    return device.name, device.address, device.instance
