"""Storage operations that an admin requests on this node: activate, deactivate, and create a volume group. They run one at a time.

For activation, a node that may be out of date treats every volume group as shared.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace
from pathlib import Path

import structlog

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.cell_json import map_problem_codes
from agent.cluster.view.queries.agentless_nodes import agentless_users
from agent.cluster.view.queries.remote_usage import node_with_volume_group, remote_active_volumes, remote_users, remote_volume_groups
from agent.cluster.view.queries.too_old import refuse_if_too_old
from agent.edits.trial_writes import TrialInProgress
from agent.edits.write_errors import ConflictOpen
from agent.host.removal_gate import RemovalGate
from agent.host.storage.active_elsewhere import check_inactive_elsewhere
from agent.host.storage.poll import StorageLoop
from agent.responses.storages import (
    ActivatedGroupJson,
    ActivatedMapsJson,
    CreatedGroupJson,
    LogicalVolumesJson,
    RemoteVolumesJson,
    VolumeDeviceJson,
)
from apply.cells.multipath_map import MapDetail
from apply.cells.tasks import DiskUsers
from apply.config.expected_nodes import storage_nodes
from apply.config.model import Model, Storage
from apply.health.nvme.luns import namespace_cells
from apply.options.option import Scope
from apply.tasks.writes.guard import WriteGuard
from apply.tasks.writes.users import check_users
from apply.volumes.checks import (
    base_wwid,
    check_device,
    check_namespace_device,
    no_volumes_hint,
    resolve_logical_volumes,
    resolve_volumes,
    usable_storage,
)
from apply.volumes.lv_activate_checks import check_activation
from apply.volumes.lvm import Lvm
from apply.volumes.usage import scan_usage
from apply.volumes.vg_health import single_paths
from apply.volumes.vg_report import LvmReport
from store.codes.advice import Advice, Step, steps_json
from store.codes.entry import Code
from store.codes.finding_json import NoticeJson
from store.codes.maps import IO_HANGS, MERGED_LUNS, WRONG_DISK
from store.codes.storages import (
    DEVICE_MISSING,
    LV_ON_PATH,
    LVM_IGNORES_MAP,
    MAP_UNKNOWN,
    NO_USABLE_PATH,
    NOT_CAUGHT_UP,
    SHARED_AUTOACTIVATION,
    STORAGE_TOOLS_OFF,
    STORAGES_NOT_LOOKED_AT,
)
from store.codes.table import CODE_TABLE, advice_for
from store.document import STORAGE_PREFIX, WWID_PREFIX
from store.errors import MonitorModeError, UnavailableError, UsageError, abbreviate_list
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import Freshness
from store.shell import shell_command
from store.threads import run_in_thread

_MAX_LISTED = 4
"""The maximum number of nodes or devices that a message lists."""

log = structlog.get_logger("host")


class StorageActions:
    """The storage operations of one node. `root` contains its /dev and /sys. With `read_only`, all LVM operations are refused.

    `write_guard` returns the check for a WWID and the nodes that an admin ignores. `poll_nodes` waits for new reports.
    """

    def __init__(
        self,
        name: str,
        view: ClusterView,
        loop: StorageLoop,
        write_guard: Callable[[str, Collection[str]], "WriteGuard"],
        removal_gate: RemovalGate,
        poll_nodes: Callable[[], Awaitable[object]],
        root: Path = Path("/"),
        *,
        read_only: bool = False,
    ) -> None:
        self._read_only = read_only
        self._name = name
        self._view = view
        self._loop = loop
        self._write_guard = write_guard
        self._removal_gate = removal_gate
        self._poll_nodes = poll_nodes
        self._root = root
        self._lock = asyncio.Lock()

    async def activate(
        self,
        storage_id: str,
        volumes: Sequence[str] = (),
        *,
        everything: bool = False,
        allow_active_elsewhere: bool = False,
        dry_run: bool = False,
    ) -> ActivatedMapsJson | ActivatedGroupJson:
        """Make a storage, or some of its volumes, ready for use on this node, and return what is ready.

        For a storage of maps, verify the given volumes, or else all that are expected on this node. Each device must exist, be the
        map of its LUN, and have paths to only one disk.

        For a volume group, activate the given logical volumes. Activating all of them requires `everything`, or a group that is
        certainly exclusive to this node, because other nodes may be using them. A volume that is active on another node requires
        `allow_active_elsewhere`.

        With `dry_run`, only run the checks.
        """
        if volumes and everything:
            raise UsageError("a list of volumes cannot be combined with activating all volumes", code="malformed")
        async with self._lock:
            model, storage = self._usable_storage(storage_id)
            if storage.type == Scope.LVM:
                return await self._activate_group(
                    model, storage, volumes, everything=everything, allow_active_elsewhere=allow_active_elsewhere, dry_run=dry_run
                )
            if not storage.offers_maps:
                raise UsageError(f"storage {storage_id} has no volumes to activate", code="no-volumes", hint=no_volumes_hint(storage))
            named = [wwid for volume in volumes for wwid in resolve_volumes(model, storage, volume)]
            expected = self._view.host_config.expected
            wanted = named or [wwid for wwid in resolve_volumes(model, storage, None) if self._name in expected[wwid].nodes]
            ready: list[VolumeDeviceJson] = [
                {"volid": f"{storage_id}:{wwid}", "wwid": wwid, "path": await run_in_thread(check_device, wwid, self._root)}
                for wwid in dict.fromkeys(wanted)
            ]
            for volume in ready:
                self._check_single_disk(volume["wwid"])
            if not dry_run:
                self._loop.wake(force=True)
            return {"storage": storage_id, "node": self._name, "volumes": ready, "dry_run": dry_run}

    async def _activate_group(
        self, model: Model, storage: Storage, volumes: Sequence[str], *, everything: bool, allow_active_elsewhere: bool, dry_run: bool
    ) -> ActivatedGroupJson:
        self._require_writable("activate logical volumes")
        group, names = _vg_name(storage), resolve_logical_volumes(storage, volumes)
        if not names and not everything:
            await self._check_exclusive(storage, model, group)
        lvm = self._checked_lvm()
        active_here = await self._check_group(storage, model, await lvm.report())
        families = await lvm.volumes(group)
        if unknown := sorted({*names} - families.keys()):
            message = f"volume group {group} has no volume {abbreviate_list(unknown, _MAX_LISTED)}"
            raise UsageError(message, code="no-such-volume", hint=f"Run `{shell_command('lvs', group)}` to list its volumes")
        inactive = set(names or families).difference(active_here)
        needs_check = bool(inactive) and not allow_active_elsewhere
        if needs_check and self._other_nodes(model, storage):
            await self._poll_nodes()
        others = remote_active_volumes(self._view, self._name, storage.id)
        if needs_check:
            check_inactive_elsewhere(storage.id, inactive, families, others)
        elsewhere: list[RemoteVolumesJson] = []
        for other in others:
            if active := [name for name in other.names if not names or name in names]:
                elsewhere.append({"node": other.node, "volumes": active, "heard": other.is_fresh})
        if inactive and not dry_run:
            log.info("activating volumes", storage=storage.id, group=group, volumes=names or "all", elsewhere=elsewhere)
            try:
                await lvm.activate(group, names)
            finally:
                self._loop.wake(force=True)
        answer: LogicalVolumesJson = {"storage": storage.id, "node": self._name, "vg": group, "volumes": list(names), "active": not dry_run}
        return {**answer, "elsewhere": elsewhere, "dry_run": dry_run}

    async def deactivate(self, storage_id: str, volumes: Sequence[str] = ()) -> LogicalVolumesJson:
        """Deactivate the given logical volumes of an `lvm` storage on this node, or all of them. LVM refuses open volumes."""
        storage = self._view.host_config.model.storages.get(storage_id)
        if storage is None:
            raise UsageError(
                f"there is no storage {storage_id[:80]!r}", code="not-found", hint="Run `pathmesh storage ls` to list the storages"
            )
        if storage.type != Scope.LVM:
            message = f"storage {storage_id} is of type {storage.type}, so there is nothing to deactivate"
            hint = "A map exists as long as its LUN is configured. To remove it, run `pathmesh lun rm LUN`"
            raise UsageError(message, code="no-volumes", hint=hint)
        self._require_writable("deactivate logical volumes")
        group, names = _vg_name(storage), resolve_logical_volumes(storage, volumes)
        async with self._lock:
            try:
                await self._checked_lvm().deactivate(group, names)
            finally:
                self._loop.wake(force=True)
            log.info("deactivated", storage=storage_id, group=group, volumes=names or "all")
        return {"storage": storage_id, "node": self._name, "vg": group, "volumes": list(names), "active": False}

    async def create_group(
        self, storage_id: str, *, dry_run: bool, ignored: Collection[str] = (), overwrite_unknown_data: bool = False, reason: str = ""
    ) -> CreatedGroupJson:
        """Create the volume group of an `lvm` storage on its base LUN or namespace, if all checks pass. `dry_run` only runs the checks.

        `ignored` lists nodes that may be unreachable, because an admin has verified that they do not use the LUN.
        """
        self._require_writable("create volume groups")
        refuse_if_too_old(self._view, self._view.config.members, "check a LUN for a new volume group")
        async with self._lock:
            model, storage = self._usable_storage(storage_id)
            if storage.type != Scope.LVM:
                message = f"storage {storage_id} is of type {storage.type}, which has no volume group"
                hint = "Add an LVM storage with `pathmesh storage add lvm ID vgname=NAME base=STORAGE:WWID`"
                raise UsageError(message, code="no-volume-group", hint=hint)
            group, wwid = self._checked_target(storage_id)
            lvm = self._checked_lvm()
            await self._check_caught_up()
            agentless = agentless_users(self._view, wwid)
            unseen = {node.name: DiskUsers(unknown=[node.describe()]) for node in agentless.certain}
            self._check_other_nodes(set(ignored) - unseen.keys())
            is_namespace = bool(model.base_namespace(storage))
            device = await run_in_thread(check_namespace_device if is_namespace else check_device, wwid, self._root)
            others = self._other_nodes(model, storage)
            shared = bool(others)
            autoactivate = not shared or not await lvm.supports_autoactivation_flag()
            guard = replace(self._write_guard(wwid, ignored), is_namespace=is_namespace)
            write = await guard.create_group(lvm, group, device, autoactivate=autoactivate, overwrite_unknown_data=overwrite_unknown_data)
            # The state may have changed during the slow checks above. Repeat the fast ones.
            await self._check_caught_up()
            if self._checked_target(storage_id) != (group, wwid) or bool(self._other_nodes(*self._usable_storage(storage_id))) != shared:
                message = f"storage {storage_id} was changed while its LUN was being checked"
                raise UsageError(message, code="changed-meanwhile", hint="Check the storage with `pathmesh storage ls`, then try again")
            self._check_name_is_free(storage, ignored)
            reported = remote_users(self._view, self._name, wwid, ignored, is_namespace=is_namespace)
            check_users(unseen | reported, lun=self._lun_name(wwid), writer=self._name, ignored=ignored)
            if not dry_run:
                request = {"ignored": sorted(ignored), "overwrite_unknown_data": overwrite_unknown_data, "reason": reason}
                log.info("creating volume group", storage=storage_id, group=group, device=device, **request)
                try:
                    await write.run()
                finally:
                    self._loop.wake(force=True)
                log.info("volume group created", storage=storage_id, group=group, device=device)
        warnings = [_autoactivation_warning(group)] if shared and autoactivate else []
        if lacking := sorted(others.intersection(write.lacking_lvm_entry)):
            warnings.append(_devices_file_warning(group, device, lacking))
        warnings += [
            {"code": "not-fully-checked", "severity": "warning", "message": text, "hint": "", "steps": []}
            for text in (*write.warnings, *agentless.unknown)
        ]
        return {
            "storage": storage_id,
            "node": self._name,
            "vg": group,
            "wwid": wwid,
            "path": device,
            "dry_run": dry_run,
            "autoactivation": autoactivate,
            "warnings": warnings,
        }

    # -- checks -------------------------------------------------------------------------------------------------------

    def _require_writable(self, action: str) -> None:
        if self._read_only:
            hint = "Use LVM's own commands, or set `multipath.mode = \"manage\"` in this node's settings and restart its agent"
            raise MonitorModeError(action, hint)

    def _lun_name(self, wwid: str) -> str:
        """Return the alias and the WWID, because an admin must identify the exact disk before data is written to it."""
        return self._view.config.model.name_of(wwid)

    def _usable_storage(self, storage_id: str) -> tuple[Model, Storage]:
        config, model = self._view.config, self._view.host_config.model
        if config.hold is not None and storage_id in config.model.storages and storage_id not in model.storages:
            raise TrialInProgress(f"storage {storage_id} has not reached this node, because a trial holds the node", config.hold)
        return model, usable_storage(model, storage_id, self._name)

    def _checked_target(self, storage_id: str) -> tuple[str, str]:
        """Return the storage's volume group and base WWID, after checking that the local state allows creating the group."""
        model, storage = self._usable_storage(storage_id)
        group, wwid = _vg_name(storage), base_wwid(model, storage)
        self._checked_lvm()
        self._check_no_conflict(storage, wwid)
        if storage.base is not None and model.base_namespace(storage):
            self._check_subsystem(model.storages[storage.base[0]], wwid)
        else:
            self._check_paths(wwid)
        return group, wwid

    def _check_subsystem(self, base: Storage, wwid: str) -> None:
        """Refuse to write to a namespace that is not in the base storage's subsystem. The guard checks its paths."""
        nqn = base.options.get("subsysnqn", "")
        subsystem = self._view.cell(self._name, NVME_SUBSYSTEM, nqn)
        cell = namespace_cells(subsystem).get(wwid) if subsystem is not None else None
        if cell is None or cell.state == "missing":
            hint = f"Run `{shell_command('pathmesh', 'lun', 'show', nqn)}` to list the subsystem's namespaces"
            raise UnavailableError(f"storage {base.id} has no namespace {wwid} on this node", code=DEVICE_MISSING, hint=hint)

    async def _is_caught_up(self) -> bool:
        """Return whether this node has all the configuration that determines which other nodes may use a LUN."""
        return self._removal_gate.hold_reason() is None and await self._removal_gate.may_remove(self._view.config)

    async def _check_caught_up(self) -> None:
        if not await self._is_caught_up():
            message = "this node's configuration may be out of date, so it does not write to a LUN that other nodes may use"
            raise UnavailableError(message, code=NOT_CAUGHT_UP)

    def _other_nodes(self, model: Model, storage: Storage) -> frozenset[str]:
        """Return the storage's other nodes. A node that left counts until it is retired, because its guests may still be running."""
        config, names = self._view.config, self._view.node_names()
        nodes = storage_nodes(storage, model, names)
        for other in (config.model, config.held.model):  # during a trial, other nodes may have either configuration
            if storage.id in other.storages:
                nodes |= storage_nodes(other.storages[storage.id], other, names)
        return nodes - {self._name}

    async def _check_exclusive(self, storage: Storage, model: Model, group: str) -> None:
        """Raise UsageError unless the volume group is certainly exclusive to this node."""
        others = self._other_nodes(model, storage)
        if not others and await self._is_caught_up():
            return
        names = abbreviate_list(sorted(others), _MAX_LISTED)
        detail = f"is shared with other nodes ({names})" if others else "may be shared with nodes that this node does not know yet"
        command = shell_command("pathmesh", "storage", "activate", storage.id)
        hint = f"Activate only the volumes that this node needs with `{command} VOLUME…`, or use `--all`"
        raise UsageError(f"volume group {group} {detail}, which may be using its volumes", code="shared-group", hint=hint)

    def _checked_lvm(self) -> Lvm:
        """Return the LVM interface. Raises UnavailableError if LVM is not used on this host or might hang."""
        if self._loop.lvm is None:
            raise UnavailableError("the storage tools are disabled on this node", code=STORAGE_TOOLS_OFF)
        if not self._loop.maps.polled:
            message = "the agent has not polled the maps since it started"
            raise UnavailableError(message, code=MAP_UNKNOWN, hint="Try again in a moment")
        if self._loop.maps.blocks_io:
            message = "LVM would hang, because a map or an NVMe namespace on this node is suspended or is queueing I/O without paths"
            raise UnavailableError(message, code=IO_HANGS)
        if self._loop.maps.has_new_block:
            message = "LVM might hang, because the kernel has just blocked a path of this node"
            raise UnavailableError(message, code=MAP_UNKNOWN, hint="Try again in a minute")
        if self._view.freshness_by_node().get(self._name, Freshness.FRESH) is not Freshness.FRESH:
            message = "the status of this node's maps is out of date, because a poll is hanging"
            raise UnavailableError(message, code=MAP_UNKNOWN)
        if self._loop.maps.has_unknown:
            message = "LVM might hang, because the state of a map on this node has been unknown since the agent started"
            raise UnavailableError(message, code=MAP_UNKNOWN)
        return self._loop.lvm

    def _check_no_conflict(self, storage: Storage, wwid: str) -> None:
        """Refuse to write while a relevant section is in conflict, because the current winner may not be the intended value."""
        sections = {STORAGE_PREFIX + storage.id, WWID_PREFIX + wwid, *([STORAGE_PREFIX + storage.base[0]] if storage.base else [])}
        for key in sorted(sections.intersection(self._view.config.conflicts)):
            raise ConflictOpen(key)

    def _check_paths(self, wwid: str) -> None:
        """Refuse to write to a map whose last polled state is unknown or that has no usable path."""
        cell = self._view.cell(self._name, MULTIPATH_MAP, wwid)
        if cell is None or cell.state == "missing" or (cell.state == "pending" and not cell.read(MapDetail).path_list):
            raise UnavailableError(f"LUN {self._lun_name(wwid)} has no map on this node", code=DEVICE_MISSING)
        if cell.state == "unknown":
            message = f"the state of LUN {self._lun_name(wwid)} is unknown on this node: {', '.join(cell.reasons)}"
            raise UnavailableError(message, code=MAP_UNKNOWN)
        paths = cell.read(MapDetail).paths
        if paths["active"] + paths["marginal"] < 1:
            hint = f"Run `{shell_command('pathmesh', 'lun', 'show', self._view.config.command_name(wwid))}` to check its paths"
            raise UnavailableError(f"LUN {self._lun_name(wwid)} has no usable path", code=NO_USABLE_PATH, hint=hint)
        self._check_single_disk(wwid)

    def _check_single_disk(self, wwid: str) -> None:
        """Verify that all paths of a map led to one disk when last known. Writes that are split between two disks corrupt both."""
        cell = self._view.cell(self._name, MULTIPATH_MAP, wwid)
        codes = map_problem_codes(cell) if cell is not None else None
        if codes is None:
            message = f"the state of LUN {self._lun_name(wwid)} has been unknown since the agent started"
            raise UnavailableError(message, code=MAP_UNKNOWN)
        if WRONG_DISK in codes:
            advice = advice_for(WRONG_DISK, NODE=self._name, LUN=wwid)
            raise UnavailableError(f"the map of LUN {self._lun_name(wwid)} leads to another disk", code=WRONG_DISK, hint=advice)
        if MERGED_LUNS in codes:
            message = f"the map of LUN {self._lun_name(wwid)} has paths to different disks"
            hint = "Check the paths with `pathmesh node maps`. Either two LUNs have the same WWID, or a path used to lead to another LUN"
            raise UnavailableError(message, code=MERGED_LUNS, hint=hint)

    def _check_other_nodes(self, names: Collection[str]) -> None:
        for node in sorted(set(names) - (set(self._view.node_names()) - {self._name})):
            raise UsageError(
                f"there is no other node named {node[:80]!r}", code="unknown-node", hint="Run `pathmesh node ls` to list the nodes"
            )

    def _check_name_is_free(self, storage: Storage, ignored: Collection[str]) -> None:
        """Verify that the name of a new volume group is neither in /dev nor reported by another node."""
        group = _vg_name(storage)
        if os.path.lexists(self._root / "dev" / group):
            message = f"/dev/{group} already exists, so LVM cannot create a volume group named {group}"
            command = shell_command("pathmesh", "storage", "set", storage.id, "vgname=NAME")
            raise UsageError(message, code="vg-exists", hint=f"Choose another name with `{command}`")
        if node := node_with_volume_group(self._view, self._name, storage.id, ignored):
            message = f"{node} already has a volume group {group}, which is not visible on this node"
            command = shell_command("pathmesh", "storage", "status", storage.id)
            raise UsageError(message, code="vg-exists", hint=f"Check `{command}`, or choose another `vgname`")

    async def _check_group(self, storage: Storage, model: Model, report: LvmReport) -> Sequence[str]:
        """Verify that the group is unique, complete and on maps, and that each map leads to a single disk. Return its active volumes."""
        remote_luns = {node: group.on for node, group in remote_volume_groups(self._view, self._name, storage.id).items()}
        group, members = check_activation(storage, model, report, self._loop.maps.readable, remote_luns)
        if self._loop.is_stale:
            message = f"the status of the volumes in {group.name} is out of date, because a device scan has failed or is hanging"
            raise UnavailableError(message, code=STORAGES_NOT_LOOKED_AT)
        usage = await run_in_thread(scan_usage, self._root)
        if active := single_paths(usage.direct, group, model):
            message = f"volumes of {group.name} are active on a single path: {', '.join(active[:_MAX_LISTED])}"
            command = shell_command("pathmesh", "storage", "deactivate", storage.id)
            hint = f"Stop the processes that use them, run `{command}`, then activate the storage again"
            raise UnavailableError(message, code=LV_ON_PATH, hint=hint)
        for wwid in sorted({device.wwid for device in members if device.kind in ("map", "partition")}):
            self._check_single_disk(wwid)
        return usage.active.get(group.uuid, ())


def _autoactivation_warning(group: str) -> NoticeJson:
    """Return the warning for a shared volume group whose autoactivation this LVM version cannot disable."""
    message = f"{group}: {CODE_TABLE[SHARED_AUTOACTIVATION].description}"
    return _notice(SHARED_AUTOACTIVATION, message, advice_for(SHARED_AUTOACTIVATION, VG=group))


def _devices_file_warning(group: str, device: str, nodes: Sequence[str]) -> NoticeJson:
    """Return the warning for the other nodes whose devices file lacks the LUN. `vgcreate` changes only that of its own host."""
    message = f"LVM will not find {group} on {abbreviate_list(nodes, _MAX_LISTED)}, because the devices file there does not list the LUN"
    hint = f"On each of these nodes, run `{shell_command('lvmdevices', '--adddev', device)}`"
    return _notice(LVM_IGNORES_MAP, message, Advice.of(Step(hint, nodes=tuple(nodes))))


def _notice(code: Code, message: str, advice: Advice) -> NoticeJson:
    return {"code": code, "severity": CODE_TABLE[code].severity, "message": message, "hint": advice.text, "steps": steps_json(advice)}


def _vg_name(storage: Storage) -> str:
    """Return the volume group of an `lvm` storage.

    Raises UsageError `missing-option` if there is none, because LVM treats a missing name as all groups.
    """
    group = storage.options.get("vgname", "")
    if not group:
        hint = f"Run `{shell_command('pathmesh', 'storage', 'set', storage.id, 'vgname=NAME')}`"
        raise UsageError(f"storage {storage.id} does not specify a volume group", code="missing-option", hint=hint)
    return group
