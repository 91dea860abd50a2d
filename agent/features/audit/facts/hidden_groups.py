"""The reader of whether LVM still finds the active volume groups that the host needs, and would activate their volumes at boot.

It asks LVM which groups pass the filters and the devices file. Other groups are left out, because oVirt hides its groups on purpose.
"""

import os
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from agent.features.audit.facts.mounts import read_boot_entries, shows_mounts
from agent.features.audit.facts.shared_groups import require_usable_lvm, storage_cfg_text
from agent.features.audit.layers.volumes import GROUP_UUID
from agent.features.audit.model.cell_size import fit_into_cell
from agent.features.audit.model.namespaces import NodeNamespaces
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.mounts import NeededGroup, NeededGroupFacts, NeededVolume
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import BaseVolumeGroupDetail
from apply.health.identify_paths import identify_path
from apply.host.kernel.files import kernel_name
from apply.host.names import host_names
from apply.multipathd.topology import sanitize
from apply.syntax.storage_cfg import read_storage_cfg
from apply.tasks.storage_lock import storage_lock_in
from apply.volumes.boot.backing import Backings, lasting_name
from apply.volumes.boot.entries import INITRAMFS_MOUNTS
from apply.volumes.boot.guest_groups import active_groups
from apply.volumes.inventory.model import BlockDevice, lv_in_dm_name, vg_in_dm_name
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.lvm import Lvm
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, STORAGE
from store.threads import run_in_thread

UNREADABLE = "a LUN of the group is not known to have a working path"
UNLISTED = "LVM does not list the volume"
TOO_MANY = "there are more volume groups than the node can report"


class NeededGroupReader:
    """The reader of the groups. It runs LVM only on a host that has such a group."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()

    async def read(self, requested: bool) -> NeededGroupFacts:
        """Return the current facts."""
        host = self._host
        has_lvm = host.access.is_real or host.access.has_tools  # a simulated host shows volumes, but has no LVM
        if not has_lvm or not shows_mounts(host):
            return NeededGroupFacts()
        groups, gaps = await run_in_thread(self._needed_groups, await self._groups_of_storages())
        # LVM does not find a group that it cannot read, whatever its settings are.
        readable = {uuid for uuid, group in groups.items() if all(map(self._is_readable, group.luns))}
        lvm = Lvm(self._programs)
        complete = await self._complete_groups(lvm) if readable else set()
        obstacles = await lvm.boot_obstacles() if any(groups[uuid].volumes for uuid in readable & complete) else {}
        checked = []
        for uuid, group in sorted(groups.items()):
            volumes = [_with_obstacles(volume, obstacles.get(f"{group.name}/{volume.name}")) for volume in group.volumes]
            verdict = replace(group, hidden=uuid not in complete) if uuid in readable else replace(group, doubt=UNREADABLE)
            if any(volume.obstacles for volume in volumes):
                storage_cfg = await storage_cfg_text(host, self._programs)
                verdict = replace(verdict, lock=await run_in_thread(storage_lock_in, storage_cfg, group.name))
            checked.append(replace(verdict, volumes=volumes, devices=group.devices if verdict.hidden else ()))
        listed = fit_into_cell(checked, _urgency, is_local=host.is_local)
        if sum(map(_urgency, listed)) < sum(map(_urgency, checked)):  # the checks only count a sound group, so it may be omitted
            gaps.append(TOO_MANY)
        misses_links = any(group.hidden for group in listed) and await lvm.misses_links_at_boot()
        return NeededGroupFacts(listed, sanitize(gaps[0]) if gaps else "", misses_links)

    async def _groups_of_storages(self) -> set[str]:
        host = self._host
        names = {cell.read(BaseVolumeGroupDetail).vg for cell in host.cells.cells_of(host.node, STORAGE).values()}
        if host.access.is_proxmox_host:
            own_names = host_names(host.node)
            cfg = await run_in_thread(read_storage_cfg, await storage_cfg_text(host, self._programs))
            names.update(storage.vgname for storage in cfg.storages if storage.is_enabled_on(own_names))
        return names

    def _needed_groups(self, of_storages: Collection[str]) -> tuple[dict[str, NeededGroup], list[str]]:
        """Return the needed groups by UUID, and the reasons why there may be more. This call blocks."""
        inventory = Inventory(self._root, self._host.devices)
        references, unread = read_boot_entries(self._root)
        backings = Backings(inventory, identify_path)
        of_entries = {kernel_name(item.device, self._root) for item in references if item.entry and item.entry.starts_at_boot}
        used = of_entries.union(backings.own_mounts())
        of_entries -= {backings.mounts.get(where, "") for where in INITRAMFS_MOUNTS}  # the initramfs has its own rules
        groups = {}
        for group in active_groups(inventory):
            name = vg_in_dm_name(group.volumes[0].name)
            if name in of_storages or any(device.kernel in used for device in (*group.volumes, *inventory.above(group.volumes))):
                needed = [volume for volume in group.volumes if _carries(inventory, volume, of_entries)]
                volumes = [NeededVolume(sanitize(lv_in_dm_name(volume.name))) for volume in needed]
                lower = {kernel for volume in group.volumes for kernel in inventory.below(volume.kernel)}
                devices = [lasting_name(inventory, device) for device in group.below if device.kernel in lower]
                entry = NeededGroup(sanitize(name), group.luns, volumes=volumes, devices=sorted(filter(None, devices)))
                groups[group.volumes[0].uuid[GROUP_UUID]] = entry
        return groups, describe_unread([*unread, *inventory.unread])

    def _is_readable(self, wwid: str) -> bool:
        cell = self._host.cells.cell(self._host.node, MULTIPATH_MAP, wwid)
        if cell is None:
            return NodeNamespaces(self._host.cells, self._host.node).works(wwid)
        return cell.state != "unknown" and cell.read(MapDetail).paths["usable"] > 0

    async def _complete_groups(self, lvm: Lvm) -> set[str]:
        """Return the UUIDs of the groups of which LVM finds every physical volume. Raises UnavailableError."""
        require_usable_lvm(self._host)
        if self._host.access.is_real and os.geteuid():
            raise UnavailableError("LVM shows its volume groups only to root", code=PROGRAM_FAILED)
        rows = await lvm.rows("vgs", ("vg_uuid", "vg_missing_pv_count"), "--readonly", "--foreign", "--shared", only=())
        return {row["vg_uuid"].replace("-", "") for row in rows if row["vg_missing_pv_count"] == "0"}


def _urgency(group: NeededGroup) -> int:
    """Return 2 for a group with a fault, 1 for one with a doubt, and 0 for a sound one."""
    if group.hidden or any(volume.obstacles for volume in group.volumes):
        return 2
    return 1 if group.doubt or any(volume.doubt for volume in group.volumes) else 0


def _carries(inventory: Inventory, device: BlockDevice, sources: Collection[str]) -> bool:
    """Return whether a device is one of the `sources`, or lies below one. LVM itself activates the volumes below a volume."""
    return device.kernel in sources or any(
        not holder.volume and _carries(inventory, holder, sources) for holder in inventory.holders(device)
    )


def _with_obstacles(volume: NeededVolume, obstacles: Sequence[str] | None) -> NeededVolume:
    return replace(volume, doubt=UNLISTED) if obstacles is None else replace(volume, obstacles=obstacles)


SOURCES: tuple[Source, ...] = (Source(NeededGroupFacts, NeededGroupReader),)
