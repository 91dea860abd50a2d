"""The reader of the entries of fstab and crypttab, and of the mount units, whose sources are or were on a LUN.

If a node's entries or groups do not fit into their cell, it omits sound ones. One entry without a target then has the LUNs of all sound
entries, about 900 WWIDs at most, so that a LUN without a working path is still not checked. The node as a whole is not checked only if a
fault, a doubt or that entry does not fit.
"""

import os
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property
from pathlib import Path

from msgspec.structs import replace

from agent.features.audit.facts.boot_guests import read_boot_guests
from agent.features.audit.facts.exclusive_mounts import exclusive_mounts, file_system_uuid
from agent.features.audit.facts.mount_order import SWAP, dependents, order_verdict, waits_for_network
from agent.features.audit.model.cell_size import fit_into_cell
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.boot import Service
from apply.cells.audit.mounts import (
    ABSENT_SOURCE,
    ELSEWHERE,
    INITRAMFS,
    KERNEL_NAME,
    MISSING,
    NOT_OPENED,
    OMITS_EXCLUSIVE,
    ON_ACCESS,
    OTHER_TYPE,
    PATH_DEVICE,
    ExclusiveMount,
    MountEntry,
    MountFacts,
)
from apply.health.identify_paths import identify_path
from apply.host.kernel import system
from apply.host.kernel.attachment import controllers_of_namespace
from apply.host.kernel.disks import whole_disk
from apply.host.kernel.files import kernel_name
from apply.host.kernel.iscsi import FIRMWARE_DRIVER, SessionDetail, session_details
from apply.host.kernel.nvme_connections import FabricController, fabric_controllers, is_in_boot_table
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.tasks.inspection.boot_files import Reference, read_references
from apply.volumes.boot.backing import Backing, Backings, lasting_name, native_wwid
from apply.volumes.boot.entries import FSTAB, INITRAMFS_MOUNTS, BootEntry, is_unstable_name, present_device
from apply.volumes.boot.iscsi_settings import ISCSI_BOOT_OPTIONS, read_kernel_options
from apply.volumes.boot.login_owners import firmware_portals
from apply.volumes.boot.needs import NEEDS_RECORD, NEEDS_RECORD_KIND, Need, NeedKind, decode_list
from apply.volumes.boot.units import Units
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.threads import run_in_thread

TOO_MANY = "there are more entries than the node can report"
NO_PATH = "the LUN has no path"
UNSEEN = "udev has not read the mounted file system, so its UUID and its label are unknown"
_BY_CONTENT = ("/dev/disk/by-uuid/", "/dev/disk/by-label/")
_BY_PATH = "/dev/disk/by-path/"
_FABRIC_PATH = re.compile(r"/dev/disk/by-path/.*-(?:iscsi|fc)-")
_MAP_LINK = re.compile(r"/dev/disk/by-id/dm-uuid-(?:part[0-9]+-)?mpath-(.+)")
_DRIVERS = {"ext2": "ext4", "ext3": "ext4"} | {kind: kind for kind in ("ext4", "xfs", "btrfs", "gfs2", "ocfs2")}


class MountReader:
    """The reader of the entries. The record of needed LUNs shows which of the missing sources were on a LUN."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._kernel_options: Sequence[str] | None = None

    async def read(self, requested: bool) -> MountFacts:
        """Return the current facts."""
        if not shows_mounts(self._host):
            return MountFacts(exclusive=())
        if self._kernel_options is None:
            self._kernel_options = await read_kernel_options(self._root, self._programs)
        needs = decode_list((await self._host.records.load(NEEDS_RECORD_KIND)).get(NEEDS_RECORD, b""), list[Need])
        guests, guests_unknown = await read_boot_guests(self._host, self._programs)
        facts = await run_in_thread(self._facts, needs, guests, any(option in ISCSI_BOOT_OPTIONS for option in self._kernel_options))
        return replace(facts, guests_unknown=sanitize(guests_unknown) or facts.guests_unknown)

    def _facts(self, needs: Sequence[Need], guests: Sequence[Reference], has_iscsi_option: bool) -> MountFacts:
        references, unread = read_references(self._root)
        scan = _EntryScan(self._root, references, needs, has_iscsi_option)
        entries = [entry for reference in references if (entry := scan.examine(reference)) is not None]
        entries += scan.dependents([item.entry for item in references if item.entry and item.entry.starts_at_boot])
        entries = _with_rivals(entries, [item.entry for item in references if item.entry])
        disks = [disk for reference in guests if (disk := scan.examine_guest_disk(reference)) is not None]
        is_local = self._host.is_local
        listed, is_complete = _fit_entries(entries, is_local=is_local)
        listed_disks = fit_into_cell(disks, lambda disk: bool(disk.source_fault), share=0.25, is_local=is_local)
        exclusive = exclusive_mounts(scan.backings, (item.entry for item in references if item.entry))
        listed_exclusive = fit_into_cell(exclusive, _urgency_of_exclusive, share=0.2, is_local=is_local)
        gaps = [*describe_unread([*unread, *scan.unread]), *([] if is_complete else [TOO_MANY])]
        if len(listed_exclusive) < len(exclusive):
            gaps.append(OMITS_EXCLUSIVE)  # last, because only the first reason is reported, and the checks of the boot ignore this one
        omits_fault = any(disk.source_fault and disk not in listed_disks for disk in disks)
        guest_gaps = [*describe_unread(scan.unread), *([TOO_MANY] if omits_fault else [])] if guests else []
        unknown, guests_unknown = (sanitize(next(iter(reasons), "")) for reasons in (gaps, guest_gaps))
        return MountFacts(listed, unknown, scan.starter(), listed_disks, guests_unknown, listed_exclusive)


def shows_mounts(host: AuditHost) -> bool:
    """Return whether the host has a mount table and block devices. A simulated host shows its devices only if it needs them."""
    root = root_of(host)
    return host.access.is_real or (system.shows_mounts(root) and system.shows_devices(root))


def read_boot_entries(root: Path) -> tuple[list[Reference], Sequence[str]]:
    """Return the references of the entries that name a block device and are no swap, and the unreadable files. This call blocks."""
    references, unread = read_references(root)
    return [item for item in references if item.entry and item.entry.kind != SWAP and item.device.startswith("/dev/")], unread


def is_name_of_content(device: str) -> bool:
    """Return whether a path in /dev is one that a copy of the device has too."""
    return device.startswith((*_BY_CONTENT, "/dev/disk/by-partuuid/", "/dev/disk/by-partlabel/"))


def _with_rivals(entries: Iterable[MountEntry], lines: Iterable[BootEntry]) -> list[MountEntry]:
    """Return the entries, with the sources of all lines for each faulty one whose mount point has several lines in fstab.

    Such an entry gets no `stable_source`, because the mounted device may be that of the outdated line.
    """
    sources = defaultdict(list)
    for line in lines:
        if line.file == FSTAB and line.kind != SWAP:
            sources[sanitize(line.target)].append(sanitize(line.source))
    marked = []
    for entry in entries:
        has_rival = entry.file == FSTAB and len(sources[entry.target]) > 1 and bool(entry.source_fault or entry.order_fault)
        marked.append(replace(entry, rival_sources=sources[entry.target], stable_source="") if has_rival else entry)
    return marked


def _fit_entries(entries: Sequence[MountEntry], *, is_local: bool) -> tuple[list[MountEntry], bool]:
    """Return the entries to report, and whether the checks of the boot learn from them all that they need.

    A sound entry matters to those checks only while its LUN has no working path. If not all entries fit, one entry without a target
    therefore has the LUNs of all sound ones.
    """
    listed = fit_into_cell(entries, _urgency_of_entry, share=0.5, is_local=is_local)
    if len(listed) == len(entries):
        return listed, True
    needed = [entry for entry in entries if _urgency_of_entry(entry)]
    sound = [entry for entry in entries if not _urgency_of_entry(entry)]
    if sound:
        luns = sorted({wwid for entry in sound for wwid in entry.luns})
        needed.append(MountEntry(luns=luns, needs_network=any(entry.needs_network or entry.depends_on for entry in sound)))
    listed = fit_into_cell([*needed, *sound], _urgency_of_entry, share=0.5)
    return listed, set(map(id, needed)) <= set(map(id, listed))


def _urgency_of_entry(entry: MountEntry) -> int:
    """Return 2 for a fault, 1 for a doubt, and 0 for a sound entry."""
    if entry.source_fault or entry.order_fault:
        return 2
    return 1 if entry.source_doubt or entry.order_doubt else 0


def _urgency_of_exclusive(mount: ExclusiveMount) -> int:
    """Return the highest number for a writable entry, because two read-only mounts do not harm each other."""
    return 2 * (not mount.read_only) + mount.at_boot


class _EntryScan:
    """The rules for the entries of one host. All calls block."""

    def __init__(self, root: Path, references: Collection[Reference], needs: Collection[Need], has_iscsi_option: bool) -> None:
        self._root = root
        self._inventory = Inventory(root)
        self.backings = Backings(self._inventory, identify_path)
        self._encrypted = {f"/dev/mapper/{item.creates}": item.device for item in references if item.creates}
        self._earlier_luns: dict[str, set[str]] = {}
        for need in needs:
            if need.kind is NeedKind.ENTRY:
                self._earlier_luns.setdefault(need.source, set()).add(need.wwid)
        self._initramfs_logs_in = has_iscsi_option or os.path.lexists(root / "etc/iscsi/iscsi.initramfs")
        self._late: dict[BootEntry, Sequence[str]] = {}
        """The examined entries that start after the network, or must do so, with their LUNs."""

    @property
    def unread(self) -> Sequence[str]:
        return self._inventory.unread

    def examine(self, reference: Reference) -> MountEntry | None:
        """Return the facts of an entry, or None if it does not start at boot or has nothing to do with a LUN."""
        entry, device = reference.entry, reference.device
        if entry is None or not entry.starts_at_boot or not device.startswith("/dev/"):
            return None
        source, mounted = self._resolve(device), self.backings.mounts.get(entry.target, "")
        of_source, of_mount = self.backings.of(source), self.backings.of(mounted)
        backing, luns = of_source if source else of_mount, of_source.luns | of_mount.luns
        facts = _facts_of(entry, luns)
        if not source and not luns:
            return self._examine_missing(facts, entry, device)
        if not luns:
            return None
        if not source and device.startswith(_BY_CONTENT) and self._is_unknown_to_udev(mounted):
            return self._examine_order(replace(facts, source_doubt=UNSEEN), entry, backing)
        fault = "" if source else MISSING
        if of_source.luns:
            fault = self._fault_of_name(device, source)
        # udev can point a lasting name at a path for a moment, and a file system that is mounted through a path has its own problem.
        is_same_lun = of_source.luns == of_mount.luns and not (self._is_no_path(source) and self._is_no_path(mounted))
        is_opened = bool(present_device(device, self._root))
        if not fault and mounted and is_opened and not is_same_lun and source not in self._members(mounted):
            fault, uuid = ELSEWHERE, file_system_uuid(self.backings, mounted)
            facts = replace(facts, has_copy=bool(uuid) and uuid == file_system_uuid(self.backings, source))
        if fault:
            stable = lasting_name(self._inventory, self._inventory.device(mounted)) if of_mount.luns else ""
            facts = replace(facts, source_fault=fault, stable_source=stable)
        elif mounted and _types_differ(entry.kind, self._inventory.file_system_type(self._inventory.device(mounted))):
            facts = replace(facts, source_fault=OTHER_TYPE)
        elif "nofail" not in entry.options and not entry.is_automount and self._stays_encrypted(source):
            facts = replace(facts, source_fault=NOT_OPENED)
        return self._examine_order(facts, entry, backing)

    def examine_guest_disk(self, disk: Reference) -> MountEntry | None:
        """Return the facts of a guest's disk, or None if its name does not lead to a LUN."""
        kernel = present_device(disk.device, self._root)
        luns = sorted(self.backings.of(kernel).luns)
        if not luns:
            return None
        fault = self._fault_of_name(disk.device, kernel)
        return MountEntry(source=sanitize(disk.device), target=sanitize(disk.guest), luns=luns, source_fault=fault)

    def dependents(self, entries: Sequence[BootEntry]) -> Iterator[MountEntry]:
        """Yield the facts of the entries that need a late mount, such as bind mounts. Call `examine` for all entries first."""
        for entry, mount in dependents(entries, self._late):
            fault, doubt = order_verdict(entry, self._root)
            facts = _facts_of(entry, self._late[mount])
            yield replace(facts, order_fault=fault, order_doubt=doubt, depends_on=sanitize(mount.target))

    def starter(self) -> Service:
        """Return the state of the unit that mounts fstab's late entries, if there are any. Call `examine` for all entries first."""
        is_needed = any(entry.file == FSTAB and waits_for_network(entry) for entry in self._late)
        return Units(self._root).service("remote-fs.target") if is_needed else Service()

    def _resolve(self, device: str) -> str:
        """Return the kernel name of a source. A closed LUKS mapping stands for its encrypted device."""
        return present_device(device, self._root) or present_device(self._encrypted.get(device, ""), self._root)

    def _is_no_path(self, kernel: str) -> bool:
        return kernel.startswith("dm-") or bool(native_wwid(self._inventory, kernel))

    def _stays_encrypted(self, kernel: str) -> bool:
        """Return whether a device needs an encrypted volume that neither crypttab nor the initramfs opens."""
        of_initramfs = {name for where in INITRAMFS_MOUNTS for name in self._stack(self.backings.mounts.get(where, ""))}
        devices = map(self._inventory.device, set(self._stack(kernel)) - of_initramfs)
        return any(device.uuid.startswith("CRYPT-LUKS") and f"/dev/mapper/{device.name}" not in self._encrypted for device in devices)

    def _stack(self, kernel: str) -> Iterator[str]:
        """Yield a device of the device mapper, and all such devices below it."""
        if kernel.startswith("dm-"):
            yield kernel
            for lower in self._inventory.below(kernel):
                yield from self._stack(lower)

    def _is_unknown_to_udev(self, kernel: str) -> bool:
        """Return whether udev has missed the creation of a device's file system. The next boot finds it."""
        properties = udev_properties(self._inventory.device(kernel).number, self._root)
        return bool(properties) and not properties.get("ID_FS_TYPE")

    def _members(self, kernel: str) -> list[str]:
        return self._inventory.members(self._inventory.device(kernel))

    def _examine_missing(self, facts: MountEntry, entry: BootEntry, device: str) -> MountEntry | None:
        """Examine a source that does not exist, if its name or an earlier scan shows that it was on a LUN."""
        luns = self._earlier_luns.get(device, set())
        if link := _MAP_LINK.fullmatch(device):
            luns = {sanitize(link[1])}
        facts = replace(facts, luns=sorted(luns), order_doubt="" if "_netdev" in entry.options else ABSENT_SOURCE)
        # multipathd's udev rules delete the partitions of a path.
        disk = kernel_name(re.sub(r"-part[0-9]+$", "", device) if device.startswith(_BY_PATH) else _whole_node(device), self._root)
        if disk and (mpath := self.backings.map_of_path(disk)):
            return replace(facts, luns=[sanitize(mpath.wwid)], source_fault=PATH_DEVICE)
        if not luns and not _FABRIC_PATH.match(device):
            delays_boot = "_netdev" in entry.options and "nofail" not in entry.options and not entry.is_automount
            return replace(facts, source_doubt=ABSENT_SOURCE) if delays_boot else None
        return replace(facts, source_doubt=ON_ACCESS) if entry.is_automount else replace(facts, source_fault=MISSING)

    def _fault_of_name(self, device: str, source: str) -> str:
        is_kernel_name = is_unstable_name(device)
        if (is_kernel_name or device.startswith(_BY_PATH)) and self.backings.map_of_path(source):
            return PATH_DEVICE
        return KERNEL_NAME if is_kernel_name else ""

    def _examine_order(self, facts: MountEntry, entry: BootEntry, backing: Backing) -> MountEntry:
        """Add whether the boot would wait for the source before it starts the network."""
        if not backing.disks:
            return replace(facts, order_doubt=NO_PATH)
        sessions = [self._sessions[disk] for disk in backing.disks if disk in self._sessions]
        controllers = [controller for controller in self._controllers_of(backing) if controller.needs_network]
        facts = replace(facts, needs_network=bool(sessions or controllers))
        is_early = all(map(self._is_attached_early, sessions)) and all(map(self._is_connected_early, controllers))
        may_be_early = self._initramfs_logs_in and not controllers
        if not waits_for_network(entry):
            if is_early:
                return facts
            if may_be_early:
                return replace(facts, order_doubt=INITRAMFS)
        fault, doubt = order_verdict(entry, self._root)
        if entry.kind == SWAP and (may_be_early or is_early):
            return facts
        if not doubt:
            self._late[entry] = facts.luns
        return replace(facts, order_fault=fault, order_doubt=doubt)

    def _is_attached_early(self, session: SessionDetail) -> bool:
        return session.driver == FIRMWARE_DRIVER or session.target.lower() in self._early_targets

    def _is_connected_early(self, controller: FabricController) -> bool:
        of_initramfs = (self.backings.of(self.backings.mounts.get(where, "")) for where in INITRAMFS_MOUNTS)
        has_system = any(controller in self._controllers_of(backing) for backing in of_initramfs)
        return has_system or is_in_boot_table(self._root / "sys", controller)

    def _controllers_of(self, backing: Backing) -> list[FabricController]:
        names = {name for disk in backing.disks for name in controllers_of_namespace(self._inventory.subsystems, disk)}
        return [controller for controller in self._controllers if controller.name in names]

    @cached_property
    def _controllers(self) -> list[FabricController]:
        return list(fabric_controllers(self._root / "sys"))

    @cached_property
    def _sessions(self) -> dict[str, SessionDetail]:
        """The session of each iSCSI disk."""
        return {disk: session for session in session_details(self._root / "sys") for disk in session.disks}

    @cached_property
    def _early_targets(self) -> set[str]:
        """The lower-case targets of the firmware, and those of the file systems that the initramfs has mounted."""
        disks = [disk for where in INITRAMFS_MOUNTS for disk in self.backings.of(self.backings.mounts.get(where, "")).disks]
        return {*firmware_portals(self._root), *(self._sessions[disk].target.lower() for disk in disks if disk in self._sessions)}


def _facts_of(entry: BootEntry, luns: Iterable[str]) -> MountEntry:
    target = f"swap area {entry.source}" if entry.kind == SWAP else entry.target
    return MountEntry(sanitize(entry.file), sanitize(entry.source), sanitize(target), sorted(luns))


def _types_differ(listed: str, mounted: str) -> bool:
    """Return whether no driver mounts both types. Other types, such as `auto` or those of FUSE, have several names."""
    return listed in _DRIVERS and mounted in _DRIVERS and _DRIVERS[listed] != _DRIVERS[mounted]


def _whole_node(device: str) -> str:
    return f"/dev/{whole_disk(device.removeprefix('/dev/'))}"


SOURCES: tuple[Source, ...] = (Source(MountFacts, MountReader),)
