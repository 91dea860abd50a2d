"""The only way to run `vgcreate` or `pvresize`, which write to a LUN that all nodes share.

A write has two steps. `WriteGuard` first makes the slow checks, which ask all nodes, and returns a `CheckedWrite`. The caller can then
repeat its own fast checks. `CheckedWrite.run` finally asks the paths which disk they lead to, and writes without a further wait.

The checks use the same inspections as a retirement. If another command holds a lock of LVM, the paths are asked again before each new
attempt, and the write ends with `lvm-failed` after `LOCK_RETRIES` retries, which take about 10 seconds.

`tests/apply/tasks/writes/test_guard.py` enforces that no other module runs these programs. Activation does not use this guard, because a
failover must work while a node is dead.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

from apply.cells.tasks import Answers, DiskUsers, LunInspection
from apply.host.kernel import disks as kernel_disks
from apply.host.kernel.nvme_records import Namespace, Subsystem
from apply.tasks.context import TaskHost
from apply.tasks.inspection.contents import probe_contents
from apply.tasks.inspection.controllers import live_paths, path_verdict, reported_sizes, serving_paths
from apply.tasks.inspection.paths import ANSWERING, NON_SCSI_PREFIXES, PathVerdict, map_uuid, verdict_before_change
from apply.tasks.lun_sizes import device_list, read_map
from apply.tasks.writes.new_group import check_blank, check_new_group
from apply.tasks.writes.users import all_users, check_users, disk_users, pvresize_command, unchecked_users
from apply.volumes.lvm import Lvm
from apply.volumes.lvm_errors import LvmLocked
from apply.volumes.vg_report import LvmDevice, LvmReport
from store.codes.storages import DEVICE_MISSING, MAP_UNKNOWN, NO_USABLE_PATH, STORAGE_TOOLS_OFF
from store.errors import UnavailableError, UsageError
from store.shell import shell_command
from store.threads import run_in_thread

LOCK_RETRIES = 10
LOCK_PAUSE_SECONDS = 1.0
"""Reports, including the agent's own, hold LVM's locks for a moment. A longer wait would outdate the nodes' answers."""
_VERIFIABLE = ("map", "partition", "namespace")


class CheckedWrite(NamedTuple):
    """A write that has passed the checks. `warnings` say what could not be checked. Run it soon, because the answers age."""

    warnings: Sequence[str]
    run: Callable[[], Awaitable[None]]
    lacking_lvm_entry: Collection[str] = ()
    """The nodes whose LVM will not find a new volume group, because their devices file does not list the LUN."""


@dataclass(frozen=True, kw_only=True)
class WriteGuard:
    """The check for one LUN. `name` is for messages. Every method raises UsageError or UnavailableError to refuse."""

    host: TaskHost
    wwid: str
    name: str
    inspect_everywhere: Callable[[], Awaitable[Answers]]
    ignored: Collection[str] = ()
    """The nodes whose users may be unknown, because an admin has checked them."""
    is_namespace: bool = False
    """Whether the LUN is a namespace of native NVMe multipath, whose device takes the place of the map."""

    async def create_group(self, lvm: Lvm, group: str, device: str, *, autoactivate: bool, overwrite_unknown_data: bool) -> CheckedWrite:
        """Check the creation of a volume group on the LUN's map, whose path is `device`."""
        if self.host.programs is None:
            message = "the LUN cannot be checked, because multipath.socket is not a socket of this host's multipathd"
            raise UnavailableError(message, code=STORAGE_TOOLS_OFF, hint="Remove multipath.socket from this node's settings")
        # Without this check, the others would describe whichever disk answers, and advise erasing it.
        warnings = await self._check_paths()
        report = await self.as_map(await lvm.report())
        contents = await probe_contents(self.host.programs, device)
        check_new_group(report, self.wwid, group, contents, is_namespace=self.is_namespace)
        answers = await self.inspect_everywhere()
        warnings += self._check_users(answers, all_users)
        # This comes last, because its hints are safe only for a LUN without users.
        check_blank(report, self.wwid, contents, overwrite_unknown_data=overwrite_unknown_data)
        lacking = {node for node, answer in answers.items() if isinstance(answer, LunInspection) and answer.lacks_lvm_entry}
        return CheckedWrite(warnings, partial(self._write, partial(lvm.vgcreate, group, device, autoactivate=autoactivate)), lacking)

    async def resize_volume(self, lvm: Lvm, volume: LvmDevice, report: LvmReport) -> CheckedWrite:
        """Check `pvresize` of the physical volume on the LUN's map.

        LVM writes the group's metadata to all of its physical volumes, so the paths of its other LUNs are checked too.
        """
        members = [device for device in report.devices if volume.group_uuid and device.group_uuid == volume.group_uuid]
        by_lun = {device.wwid: device for device in members if device.kind in _VERIFIABLE and device.wwid != self.wwid}
        others = [
            replace(self, wwid=wwid, name=f"{wwid} ({device.name}, in the same volume group)", is_namespace=device.kind == "namespace")
            for wwid, device in sorted(by_lun.items())
        ]
        warnings = await self.check_host_may_resize()
        for other in others:
            warnings += await other._check_paths()
        if unmapped := [device.name for device in members if device.number and device.kind not in _VERIFIABLE]:
            warnings.append(f"the disk behind {device_list(unmapped)} was not verified, because it is not a multipath map")
        return CheckedWrite(warnings, partial(self._write, partial(lvm.pvresize, volume.name), others))

    async def check_host_may_resize(self) -> list[str]:
        """Check that the LUN's contents are the hosts' own, and return the warnings. Advice on growing them needs this check too."""
        return [*self._check_users(await self.inspect_everywhere(), disk_users, pvresize_command(self.wwid)), *await self._check_paths()]

    async def as_map(self, report: LvmReport) -> LvmReport:
        """Return the report with this LUN's namespace as a `map`, and its partitions as such, so that the rules for maps apply."""
        if not self.is_namespace:
            return report
        _, namespace = await self._find_namespace()
        number = await run_in_thread(kernel_disks.number, self.host.root / "sys", namespace.dev)
        devices = []
        for device in report.devices:
            if device.wwid != self.wwid:
                devices.append(device)
            elif device.kind == "namespace":
                devices.append(replace(device, kind="map" if device.number == number else "partition"))
            else:
                raise UsageError(f"LVM uses {device.name} instead of namespace {self.name}", code="lvm-sees-paths")
        return replace(report, devices=tuple(devices))

    async def _write(self, write: Callable[[], Awaitable[None]], others: Sequence["WriteGuard"] = ()) -> None:
        for retries_left in reversed(range(LOCK_RETRIES + 1)):
            for guard in (*others, self):
                await guard._check_paths()
            try:
                await write()
            except LvmLocked:
                if not retries_left:
                    raise
                await asyncio.sleep(LOCK_PAUSE_SECONDS)
            else:
                return

    def _check_users(
        self, answers: Answers, users_in: Callable[[LunInspection | str], DiskUsers], command: Sequence[str] = ()
    ) -> list[str]:
        answers = {self.host.node: "it is not a member of the cluster", **answers}
        users = {node: users_in(answer) for node, answer in answers.items()}
        check_users(users, lun=self.name, writer=self.host.node, ignored=self.ignored, command=command)
        return unchecked_users(users)

    async def _check_paths(self) -> list[str]:
        """Check that the map leads to this LUN now, and return the warnings.

        Neither the map's UUID nor the kernel notices that the array has given the LUN's number to another disk.
        """
        if self.is_namespace:
            return await self._check_controllers()
        mpath = await read_map(self.host, self.wwid)
        if mpath is None:
            raise UnavailableError(f"LUN {self.name} has no map on this node", code=DEVICE_MISSING)
        failed = {path.dev for _, path in mpath.paths() if path.dm_st == "failed"}
        listed = {path.dev for _, path in mpath.paths()}
        disks = [disk for disk in await self.host.devices.disks() if disk.name in listed or map_uuid(self.wwid) in disk.holders]
        working = listed.union(disk.name for disk in disks) - failed
        show = shell_command("pathmesh", "lun", "show", self.wwid)
        if not working:
            raise UnavailableError(f"LUN {self.name} has no usable path", code=NO_USABLE_PATH, hint=f"Run `{show}` to check its paths")

        # multipathd can reinstate a failed path at any moment. It is asked first, because waiting for it would age the other answers.
        verdicts: dict[str, PathVerdict] = {}
        for names in (failed, working):
            asked = [disk for disk in disks if disk.name in names]
            identities = await self.host.devices.identify(asked) if asked else ()
            verdicts |= {
                disk.name: verdict_before_change(self.wwid, disk, identity) for disk, identity in zip(asked, identities, strict=True)
            }

        if other_disk := [name for name, result in verdicts.items() if result is PathVerdict.OTHER_DISK]:
            self.host.report_other_disk(self.wwid)
            message = f"another disk than LUN {self.name} answers on {device_list(other_disk)}"
            hint = "Do not use the map. Check on the array which disk has the LUN's number now, and restore the former mapping"
            raise UsageError(message, code="other-disk", hint=hint)
        not_scsi = {name for name in working if name.startswith(NON_SCSI_PREFIXES)}
        if silent := [name for name in working - not_scsi if verdicts.get(name) not in ANSWERING]:
            message = f"LUN {self.name} does not answer on {device_list(silent)}, although multipathd still uses these paths"
            raise UnavailableError(message, code=MAP_UNKNOWN, hint=f"Try again when `{show}` shows these paths as restored or as failed")
        warnings = []
        if not_scsi:
            warnings.append(f"the disk behind {device_list(not_scsi)} was not verified, because only SCSI devices can be asked")
        if unverifiable := [name for name in working if verdicts.get(name) is PathVerdict.UNVERIFIABLE]:
            warnings.append(f"the disk behind {device_list(unverifiable)} was not verified, because udev assigns its WWID")
        return warnings

    async def _find_namespace(self) -> tuple[Subsystem, Namespace]:
        devices = await self.host.controllers.find(self.wwid)
        if len(devices) != 1:
            message = f"namespace {self.name} has no device of native multipath on this node"
            raise UnavailableError(
                message, code=DEVICE_MISSING, hint=f"Run `{shell_command('pathmesh', 'lun', 'show', self.wwid)}` to see why"
            )
        return devices[0]

    async def _check_controllers(self) -> list[str]:
        """Like `_check_paths`, for a namespace. The kernel compares its identifiers only in a scan, and so before it reconnects a path."""
        subsystem, namespace = await self._find_namespace()
        show = shell_command("pathmesh", "lun", "show", self.wwid)
        if not serving_paths(subsystem, namespace):
            message = f"namespace {self.name} has no usable path"
            raise UnavailableError(message, code=NO_USABLE_PATH, hint=f"Run `{show}` to check its paths")
        answers = await self.host.controllers.ask(subsystem, [namespace.nsid])
        verdicts = {name: path_verdict(namespace, answers[name]) for name in live_paths(subsystem, namespace)}
        if other_disk := [name for name, result in verdicts.items() if result is PathVerdict.OTHER_DISK]:
            message = f"another disk than namespace {self.name} answers on {device_list(other_disk)}"
            hint = f"Do not use the device. Check on the array which disk has NSID {namespace.nsid} now, and restore the former one"
            raise UsageError(message, code="other-disk", hint=hint)
        if silent := [name for name, result in verdicts.items() if result not in ANSWERING]:
            message = f"namespace {self.name} does not answer on {device_list(silent)}, although the kernel still has these paths"
            raise UnavailableError(message, code=MAP_UNKNOWN, hint=f"Try again when `{show}` shows these paths as restored or as lost")
        # LVM would record the device's size, which ends beyond the disk for a controller or a node that has less.
        if smaller := [name for name, size in reported_sizes(namespace, answers).items() if size < (namespace.size_bytes or 0)]:
            message = f"namespace {self.name} is smaller than its device on {device_list(smaller)}"
            raise UnavailableError(message, code=MAP_UNKNOWN, hint="Make all controllers of the array report the same size")
        if PathVerdict.UNVERIFIABLE in verdicts.values():
            return [f"the disk behind {namespace.dev} was not verified, because the array gives it no identifier"]
        return []
