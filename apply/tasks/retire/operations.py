"""The operations `retire` and `retire-dead`: one node's pass through the checks and the removal of a LUN.

Every pass inspects the LUN first. A reason to refuse ends the task on this node, because a LUN must not disappear days later when
its last guest happens to stop. Only an unknown state, and the users of a dead LUN, make the node wait.

The allow-list entry, the map and the devices are removed under one hold of the lock, because a `reconfigure` in between could create
the map again. An event can still do so unless `find_multipaths` is `strict`, so the steps are repeated until nothing is left.

On a target that Proxmox VE rescans, deleted devices would return within seconds. They are kept while the array presents the LUN, and
a second retirement deletes them after the unmapping.
"""

from collections.abc import Awaitable, Callable, Sequence

from msgspec.structs import replace

from apply.cells.tasks import LunInspection, StepState, TaskProgress
from apply.host.scsi.devices import ScsiDevice
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.inspect import read_if_installed
from apply.tasks.inspection.paths import PathVerdict, map_uuid
from apply.tasks.retire.choice import Choice, choose_devices
from apply.tasks.retire.manual import DiscardingCommand, end_queueing_command, removal_commands, stale_deletion_commands
from apply.tasks.retire.refusals import listing, problem, refusals, rescan_advice
from apply.tasks.retire.release import release_commands
from apply.tasks.retire.stale_paths import Answers, deletable_devices
from apply.tasks.retire.steps import RetireSteps, queues
from apply.tasks.task import Operation
from store.codes.entry import Code
from store.codes.finding import Finding
from store.codes.retire import (
    RETIRE_BOOTING,
    RETIRE_BY_HAND,
    RETIRE_DEVICE_REUSED,
    RETIRE_DEVICES_KEPT,
    RETIRE_DEVICES_REMAIN,
    RETIRE_IN_USE,
    RETIRE_MAP_REMAINS,
    RETIRE_MAYBE_OUTAGE,
    RETIRE_NOT_DEAD,
    RETIRE_NUMBER_REUSED,
    RETIRE_UNKNOWN,
    RETIRE_USERS_REMAIN,
)
from store.errors import UnavailableError
from store.threads import run_in_thread

MAX_REMOVAL_ROUNDS = 4
"""How often one pass goes through the removal. The last round only confirms that nothing is left."""


async def retire(context: TaskContext) -> Outcome:
    """Make one pass for a LUN that must be unused."""
    retirement = _Retirement(context)
    return await retirement.run(retirement.retire_unused)


async def retire_dead(context: TaskContext) -> Outcome:
    """Make one pass for a LUN that the array has removed, and whose users are waiting for I/O."""
    retirement = _Retirement(context)
    return await retirement.run(retirement.retire_dead)


class _Stop(Exception):
    """The end of a pass before the LUN is retired."""

    def __init__(self, state: StepState, reason: Finding, commands: Sequence[str] = ()) -> None:
        self.state = state
        self.reason = reason
        self.commands = commands


class _Retirement:
    """One pass."""

    def __init__(self, context: TaskContext) -> None:
        self._context = context
        self._host = context.host
        self._task = context.task
        self._name = context.task.name or context.task.wwid
        self._steps = RetireSteps(context)
        self._step = ""
        self._notes: list[str] = []
        self._number_reused = False
        self._devices_kept = False

    async def run(self, work: Callable[[], Awaitable[None]]) -> Outcome:
        """Run one of the two sequences, and return its outcome."""
        try:
            self._begin("check")
            await work()
            await self._note_what_remains()
        except _Stop as stop:
            progress = TaskProgress.of(stop.reason, step=self._step, notes=self._notes, commands=list(map(str, stop.commands)))
            loses_data = any(isinstance(command, DiscardingCommand) for command in stop.commands)
            return Outcome(stop.state, replace(progress, commands_lose_data=loses_data))
        except UnavailableError as error:
            return Outcome(StepState.WAITING, TaskProgress.of(error, step=self._step, notes=self._notes))
        return Outcome(StepState.DONE, self._result())

    async def retire_unused(self) -> None:
        """Check that the LUN is unused, and remove it."""
        inspection = await self._host.inspect(self._task.wwid)
        if reasons := self._refusals(inspection):
            await self._refuse(reasons, inspection)
        await self._steps.record_paths(inspection)
        if inspection.rescanned_by:
            self._notes.append(". ".join(rescan_advice(self._task, inspection.rescanned_by)))
        await self._remove(inspection)

    async def retire_dead(self) -> None:
        """Check that the LUN is dead, make its I/O fail, and remove it if its users are gone."""
        await self._steps.forget_earlier_boot()
        mpath = await self._steps.daemon_map()
        if mpath is not None and queues(mpath) and not self._host.read_only:
            async with self._context.exclusive():  # the check must not precede a long wait for the lock
                inspection = await self._host.inspect(self._task.wwid)
                if not (reasons := self._refusals(inspection)):
                    await self._steps.record_paths(inspection)
                    await self._end_queueing()
        else:
            inspection = await self._host.inspect(self._task.wwid)
            if not (reasons := self._refusals(inspection)):
                await self._steps.record_paths(inspection)
        if reasons:
            await self._refuse(reasons, inspection)
        self._notes += [f"remove the entry in {entry}, because it refers to the dead LUN" for entry in inspection.located_entries]
        if inspection.users:
            await self._wait_for_users(inspection)
        await self._remove(inspection)

    # -- checks -------------------------------------------------------------------------------------------------------

    def _refusals(self, inspection: LunInspection) -> list[Finding]:
        """Return the reasons to refuse, apart from those that only an earlier pass could rule out, because the paths are silent now."""
        record, settled = self._steps.record, set[Code]()
        map_removed = record.started and not inspection.map_name
        if map_removed or record.ended_queueing:
            settled.add(RETIRE_MAYBE_OUTAGE)
        if map_removed and inspection.complete and not inspection.usable_paths:
            settled.add(RETIRE_UNKNOWN)
        return [reason for reason in refusals(self._task, inspection) if reason.code not in settled]

    async def _refuse(self, reasons: Sequence[Finding], inspection: LunInspection) -> None:
        """End the pass, after undoing what earlier passes did to a map that stays."""
        first, record = reasons[0], self._steps.record
        if first.code == RETIRE_UNKNOWN:
            raise _Stop(StepState.WAITING, first)
        self._notes += [reason.message for reason in reasons[1:]]
        alive = any(reason.code == RETIRE_NOT_DEAD for reason in reasons)
        if alive and record.ended_queueing:
            self._notes.append("run `pathmesh lun rescan` to bring back the paths that were deleted")
        if record.started and inspection.map_name and not self._host.read_only:
            async with self._context.exclusive():
                await self._steps.allow_again()
                if alive:
                    await self._steps.revive()
            if alive and record.ended_queueing:
                self._notes.append("a path returned after queueing was ended: queueing is restored, but I/O may have failed meanwhile")
        raise _Stop(StepState.FAILED, first)

    # -- a dead LUN's I/O ---------------------------------------------------------------------------------------------

    async def _end_queueing(self) -> None:
        """End queueing if it is on, and read the result back. The lock is held."""
        if (mpath := await self._steps.daemon_map()) is None or not queues(mpath):
            return
        self._begin("end queueing")
        await self._steps.end_queueing(mpath)
        if (mpath := await self._steps.daemon_map()) is not None and queues(mpath):
            raise self._stop(StepState.WAITING, RETIRE_MAP_REMAINS, f"map {mpath.name} still queues I/O after `disablequeueing`")

    async def _wait_for_users(self, inspection: LunInspection) -> None:
        """End the pass of a dead LUN that has users, after making sure that their writes cannot reach another disk."""
        users = listing(inspection.users, "; ")
        stale, kept = await deletable_devices(self._host, self._task.wwid, await self._steps.ask_devices())
        if self._host.read_only:
            await self._ask_admin_to_isolate([] if kept else stale, users)
        elif stale or kept:
            async with self._context.exclusive():
                kept = await self._delete_stale_devices()
        self._notes.append("if the array exports the LUN again, `pathmesh lun rescan` brings its paths back")
        self._begin("wait for users")
        commands = await run_in_thread(release_commands, self._task.wwid, self._host.root)
        if kept:
            message = (
                f"another disk answers on {listing(list(kept))}, which cannot be deleted: {listing(list(kept.values()), '; ')}. "
                f"That disk is at risk while {self._name} is in use: {users}"
            )
            raise _Stop(StepState.WAITING, problem(self._task, RETIRE_DEVICE_REUSED, message), commands)
        if inspection.map_name and await self._steps.daemon_map() is None:
            if not await self._steps.has_map():  # its users ended with their I/O, and multipathd removed it with its last path
                raise self._stop(StepState.WAITING, RETIRE_UNKNOWN, f"the map of {self._name} was just removed, so the check is repeated")
            message = f"multipathd does not know map {inspection.map_name}, so you must end its queueing with `dmsetup message`"
            raise self._stop(StepState.WAITING, RETIRE_MAP_REMAINS, message)
        message = f"I/O to {self._name} now fails, but it is still in use: {users}"
        raise _Stop(StepState.WAITING, problem(self._task, RETIRE_USERS_REMAIN, message), commands)

    async def _delete_stale_devices(self) -> dict[str, str]:
        """Delete the devices whose LUN number is free or reused. Return the users of those that must stay. The lock is held."""
        self._begin("delete devices")
        answers = await self._steps.ask_devices()  # an apply may have held the lock for a long time
        if any(result is PathVerdict.THIS_LUN for _, result in answers):
            raise self._stop(StepState.WAITING, RETIRE_UNKNOWN, f"a path of {self._name} has just returned")
        await self._end_queueing()
        stale, kept = await deletable_devices(self._host, self._task.wwid, answers)
        await self._steps.take_offline(stale)
        if kept.keys() & await self._steps.paths_in_state("failed"):
            return kept  # the table that follows a deletion would open this path to the other disk
        try:
            left = await self._steps.delete_from_map(stale) if stale else []
        finally:  # each new table activates the remaining paths, and turns queueing on again
            await self._steps.fail_active_paths(kept)
            await self._end_queueing()
        if left:
            raise self._stop(StepState.WAITING, RETIRE_MAP_REMAINS, f"the map of {self._name} still has the stale devices {listing(left)}")
        return kept

    async def _ask_admin_to_isolate(self, stale: Sequence[ScsiDevice], users: str) -> None:
        """Return if the map neither queues nor has a stale device to delete. Otherwise end the pass with the commands for that."""
        mpath = await self._steps.daemon_map()
        end_queueing = [end_queueing_command(mpath.name)] if mpath is not None else []
        commands = [*end_queueing] if mpath is not None and queues(mpath) else []
        if stale:
            await self._steps.record_dead()
            commands += [*stale_deletion_commands(stale), "udevadm settle", *end_queueing]
        if commands:
            self._begin("end queueing")
            message = f"this node is in monitor mode: run the commands there, and then stop the users of {self._name}: {users}"
            raise _Stop(StepState.MANUAL, problem(self._task, RETIRE_BY_HAND, message), commands)

    # -- removal ------------------------------------------------------------------------------------------------------

    async def _remove(self, inspection: LunInspection) -> None:
        """Remove the allow-list entry, the map and the devices. Return only if none of them is left."""
        if self._context.booting:  # a path that appears after the removal would stay, and LVM would use it
            raise self._stop(StepState.WAITING, RETIRE_BOOTING, f"the host has just booted, so paths of {self._name} may still appear")
        if self._host.read_only:
            return await self._ask_admin(inspection)
        if inspection.map_name:
            await self._host.udev.settle()
        async with self._context.exclusive():
            if users := await self._steps.users(inspection.devices):  # an apply may have held the lock for a long time
                await self._steps.allow_again()
                raise self._in_use(users)
            deleted: set[tuple[str, int]] = set()
            for _ in range(MAX_REMOVAL_ROUNDS):
                await self._remove_map()
                self._begin("delete devices")
                answers = await self._steps.ask_devices()
                if await self._steps.has_map():
                    continue
                choice = choose_devices(self._task.wwid, self._steps.record, answers)
                if _rescan_would_undo(inspection, answers):
                    return await self._keep(choice, len(answers) - len(choice.other_disks))
                if not choice.delete and not choice.obstacles:
                    return self._note_other_disks(choice)
                await self._delete(choice, len(answers) - len(choice.other_disks), deleted)
        message = f"the map or the devices of {self._name} keep coming back, for example because a program scans for LUNs"
        raise self._stop(StepState.WAITING, RETIRE_MAP_REMAINS, f"{message}. Stop that program until the LUN is unmapped")

    async def _remove_map(self) -> None:
        self._begin("remove map")
        await self._steps.disallow()
        if failure := await self._steps.remove_map():
            await self._steps.allow_again()
            raise self._stop(StepState.WAITING, RETIRE_MAP_REMAINS, f"the map of {self._name} cannot be removed: {failure}")

    async def _keep(self, choice: Choice, remaining: int) -> None:
        """Leave the devices to the second retirement. The LUN must not be unmapped while one of them is in use."""
        self._note_other_disks(choice)
        if obstacles := choice.obstacles or await self._steps.users([device.name for device in choice.delete]):
            raise self._devices_remain(obstacles, remaining)
        self._devices_kept = True

    async def _delete(self, choice: Choice, remaining: int, deleted: set[tuple[str, int]]) -> None:
        """Delete the chosen devices, unless that has failed before in this pass. `deleted` collects the attempts."""
        names = [device.name for device in choice.delete]
        obstacles = choice.obstacles or await self._steps.users(names)
        if survivors := [device.name for device in choice.delete if (device.name, device.instance) in deleted]:
            obstacles = [f"the kernel did not delete {listing(survivors)}"]
        if obstacles:
            self._note_other_disks(choice)
            raise self._devices_remain(obstacles, remaining)
        deleted.update((device.name, device.instance) for device in choice.delete)
        try:
            await self._steps.delete(choice.delete)
        except UnavailableError as error:  # the next round finds out which devices are left
            self._notes.append(error.message)

    async def _ask_admin(self, inspection: LunInspection) -> None:
        """Return if nothing is left of the LUN. Otherwise end the pass with the commands that remove it."""
        self._begin("remove map" if inspection.map_name else "delete devices")
        wwid, mpath = self._task.wwid, await self._steps.daemon_map()
        answers = [(_without_holder(device, map_uuid(wwid)), result) for device, result in await self._steps.ask_devices()]
        choice = choose_devices(wwid, self._steps.record, answers)
        self._note_other_disks(choice)
        if choice.obstacles:
            message = f"the devices of {self._name} must not be deleted: {listing(choice.obstacles, '; ')}"
            raise self._stop(StepState.FAILED, RETIRE_IN_USE if any(device.holders for device, _ in answers) else RETIRE_UNKNOWN, message)
        self._devices_kept = _rescan_would_undo(inspection, answers)
        to_delete = () if self._devices_kept else choice.delete
        commands = removal_commands(wwid, inspection.map_name, to_delete, allowed=await self._steps.is_allowed())
        if self._task.operation is Operation.RETIRE_DEAD and mpath is not None and queues(mpath):
            commands.insert(0, end_queueing_command(mpath.name))
        if commands:
            message = f"this node is in monitor mode: run the commands there to remove {self._name}"
            raise _Stop(StepState.MANUAL, problem(self._task, RETIRE_BY_HAND, message), commands)

    # -- reporting ----------------------------------------------------------------------------------------------------

    def _begin(self, step: str) -> None:
        self._step = step
        self._context.report(step)

    def _result(self) -> TaskProgress:
        """Return the report of a node that is done. Its code decides what the admin is told about unmapping."""
        code, message = "", "no map and no path device of the LUN is left"
        if self._devices_kept:
            code, message = RETIRE_DEVICES_KEPT, "no map of the LUN is left, and its path devices stay until it is unmapped"
        return TaskProgress(code=RETIRE_NUMBER_REUSED if self._number_reused else code, message=message, notes=self._notes)

    def _stop(self, state: StepState, code: Code, message: str) -> _Stop:
        return _Stop(state, problem(self._task, code, message))

    def _in_use(self, users: Sequence[str]) -> _Stop:
        dead = self._task.operation is Operation.RETIRE_DEAD
        state, code = (StepState.WAITING, RETIRE_USERS_REMAIN) if dead else (StepState.FAILED, RETIRE_IN_USE)
        return self._stop(state, code, f"{self._name} is in use: {listing(users, '; ')}")

    def _devices_remain(self, obstacles: Sequence[str], remaining: int) -> _Stop:
        """Return the end of a pass that has removed the map, but must leave `remaining` devices."""
        left = "one path device remains, on which LVM can activate its volumes" if remaining == 1 else f"{remaining} path devices remain"
        return self._stop(StepState.FAILED, RETIRE_DEVICES_REMAIN, f"{self._name} has no map now, but {left}: {listing(obstacles, '; ')}")

    def _note_other_disks(self, choice: Choice) -> None:
        if names := [device.name for device in choice.other_disks]:
            self._number_reused = True
            self._notes.append(f"left alone, because the array has given the LUN's number to another disk: {listing(names)}")

    async def _note_what_remains(self) -> None:
        """Add the notes of a finished retirement."""
        if self._steps.record.foreign_entry and not self._host.read_only:
            self._notes.append(f"removed an entry from {self._host.paths.wwids} that Pathmesh did not write")
        live = await read_if_installed(self._host.daemon)
        setting = live.config.merged("defaults").get("find_multipaths", "strict") if live is not None else "strict"
        if setting != "strict" and self._steps.record.paths:
            self._notes.append(f"find_multipaths is `{setting}` on this host, so a scan creates the map again until you unmap the LUN")


def _rescan_would_undo(inspection: LunInspection, answers: Answers) -> bool:
    """Return whether Proxmox VE would bring deleted devices back, because it rescans a target that still presents the LUN."""
    return bool(inspection.rescanned_by) and any(result is PathVerdict.THIS_LUN for _, result in answers)


def _without_holder(device: ScsiDevice, holder: str) -> ScsiDevice:
    return device._replace(holders=tuple(other for other in device.holders if other != holder))
