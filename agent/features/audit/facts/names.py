"""The reader of the names in /dev/mapper that this host's guests and boot files use. The audit and renames need them."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

import msgspec

from agent.features.audit.model.cell_size import fit_into_cell
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.storage import BaseVolumeGroupDetail
from apply.files.root_device import boots_with_other_root
from apply.host.kernel.files import KernelFiles
from apply.multipathd.topology import sanitize
from apply.tasks.inspection.boot_files import Reference, read_references
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.volumes.boot.entries import present_device
from apply.volumes.inventory.model import BlockDevice, lv_in_dm_name, vg_in_dm_name
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.usage import can_run_guests
from store.health.cells import STORAGE
from store.threads import run_in_thread

TOO_MANY = "more names are in use than the node can report"
INACTIVE_VOLUME = "it may be an inactive logical volume"
ON_DEMAND = "its entry has the option noauto, so it may be set up only when it is needed"
_NAMED_DEVICE = re.compile(r"/dev/(?:mapper/|disk/by-id/dm-name-)([^/]+)")
_MAY_BE_A_NAMESPACE = ("/dev/disk/by-id/nvme-", "/dev/disk/by-uuid/")
_NEVER_A_MAP = re.compile(r"control|dm-[0-9]+|luks-[0-9a-f-]{36}")
"""The control node, a volume of libvirt's `mpath` pools, and the name that systemd and udisks give to a LUKS mapping."""
_GROUP_DIRECTORIES = ("etc/lvm/backup", "run/lvm/vgs_online")
"""The directories in which LVM has a file for each volume group. Unlike LVM's commands, listing them accesses no disk."""


class NameReader:
    """The reader of the used names. It reads only this node's own guests, because every node reports its own."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._guests: Sequence[Reference] = ()
        """The references of the last complete reading. They still count while the guests cannot be read."""

    async def read(self, requested: bool) -> NameFacts:
        """Return the current facts."""
        guests, unknown = await self._read_guests()
        boot_references, unread_files = await run_in_thread(read_references, self._root)
        references = [*guests, *boot_references]
        host, simulated = self._host, []
        if not host.access.is_real and _entries_by_name(references):
            # A simulated host's sysfs shows only the maps that have a user.
            simulated = [BlockDevice("", "", name=mpath.name, wwid=wwid) for wwid, mpath in (await host.snapshot()).maps.items()]
        groups = {cell.read(BaseVolumeGroupDetail).vg for cell in host.cells.cells_of(host.node, STORAGE).values()}
        return await run_in_thread(self._facts, references, unread_files, groups, simulated, unknown)

    async def _read_guests(self) -> tuple[Sequence[Reference], str]:
        if not await run_in_thread(can_run_guests, self._root):
            return (), ""
        proxmox_dir = self._host.settings.proxmox_dir
        facts = await Hypervisors(self._root, self._programs, proxmox_dir, own_guests_only=True, follow_links=False).read()
        if facts.unknown:
            return [*self._guests, *facts.references], facts.unknown
        self._guests = facts.references
        if proxmox_dir is None and "pve" in await run_in_thread(KernelFiles(self._root).names, "etc"):
            return self._guests, "the guests of Proxmox VE are not read, because the setting `multipath.storage_tools` is off"
        return self._guests, ""

    def _facts(
        self,
        references: Sequence[Reference],
        unread_files: Sequence[str],
        groups: Collection[str],
        simulated: Sequence[BlockDevice],
        unknown: str,
    ) -> NameFacts:
        files, inventory = KernelFiles(self._root), Inventory(self._root)
        references = [reference for reference in references if not _is_former_root(reference, self._root)]
        names = _used_names(references, [*simulated, *inventory.mapper_devices()], files, groups) if _entries_by_name(references) else []
        if unread := describe_unread([*unread_files, *sorted(files.unread), *inventory.unread]):
            # The unread source may be the one that explains a name.
            names = [name if name.map else msgspec.structs.replace(name, doubt=name.doubt or sanitize(unread[0])) for name in names]
            unknown = unknown or unread[0]
        listed = fit_into_cell(names, _is_warning, share=0.75, is_local=self._host.is_local)
        links = fit_into_cell(_absent_links(references, self._root), _is_warning, share=0.125, is_local=self._host.is_local)
        return NameFacts(listed, sanitize(unknown) or (TOO_MANY if len(listed) < len(names) else ""), links or msgspec.UNSET)


def _is_warning(name: UsedName) -> bool:
    return not name.map and not name.doubt


def _is_former_root(reference: Reference, root: Path) -> bool:
    """Return whether the root device has lost the name that the host booted with, and the boot loader no longer uses that name."""
    return reference.is_of_last_boot and not present_device(reference.device, root) and boots_with_other_root(root, reference.device)


def _absent_links(references: Iterable[Reference], root: Path) -> list[UsedName]:
    """Return the links that guests or the boot need, and that may be missing because the host lacks a namespace."""
    users = defaultdict(set)
    for reference in references:
        is_needed = bool(reference.guest) or not reference.on_demand
        if is_needed and reference.device.startswith(_MAY_BE_A_NAMESPACE) and not present_device(reference.device, root):
            users[reference.device].add(sanitize(reference.text))
    return [UsedName(sanitize(link), sorted(users[link])) for link in sorted(users)]


def _used_names(
    references: Sequence[Reference], mapped: Sequence[BlockDevice], files: KernelFiles, groups: Collection[str]
) -> list[UsedName]:
    """Return the names that belong to a multipath map, or to nothing that the host knows."""
    devices = {device.name: device for device in mapped}
    maps = {device.wwid: name for name, device in devices.items() if device.is_map}
    groups = {*groups, *(vg_in_dm_name(name) for name, device in devices.items() if device.volume)}
    encrypted = {reference.creates for reference in references}
    names = []
    for name, users in sorted(_entries_by_name(references).items()):
        guests = sorted({sanitize(user.guest) for user in users if user.guest})
        used = UsedName(sanitize(name), sorted({sanitize(user.text) for user in users}), guests=guests)
        if name in devices:
            if owner := maps.get(devices[name].wwid):
                names.append(msgspec.structs.replace(used, map=sanitize(owner)))
        elif name not in encrypted:
            names.append(msgspec.structs.replace(used, doubt=_doubt(name, users, files, groups)))
    return names


def _entries_by_name(references: Iterable[Reference]) -> dict[str, list[Reference]]:
    entries = defaultdict(list)
    for reference in references:
        match = _NAMED_DEVICE.fullmatch(reference.device)
        if match and not _NEVER_A_MAP.fullmatch(match[1]):
            entries[match[1]].append(reference)
    return entries


def _doubt(name: str, users: Sequence[Reference], files: KernelFiles, groups: Collection[str]) -> str:
    """Return why it may be in order that no device has this name, or an empty string."""
    # An alias such as `vm-01` also has the form of a logical volume, so its group must exist.
    if lv_in_dm_name(name):
        group = vg_in_dm_name(name)
        if group in groups or any(group in files.names(directory) for directory in _GROUP_DIRECTORIES):
            return INACTIVE_VOLUME
    return ON_DEMAND if all(user.on_demand for user in users) else ""


SOURCES: tuple[Source, ...] = (Source(NameFacts, NameReader),)
