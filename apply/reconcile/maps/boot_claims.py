"""The disks that multipathd takes from their users at the next boot, and those that LVM may take from multipathd.

udev hides a path from all other users as soon as it appears if its WWID is in the wwids file, or with `find_multipaths greedy`.
Otherwise the path is free until multipathd has created the map (multipath(8), option -u).
"""

from collections.abc import Collection, Iterator, Sequence

from apply.cells.audit.boot import NOT_ALLOWED
from apply.cells.audit.boot_disks import DiskClaimFacts
from apply.config.checks.blacklist import blacklisted_unmanaged_maps
from apply.config.host_facts import ReportedLun
from apply.files.allow_list_file import read_allow_list
from apply.files.host_paths import HostPaths
from apply.host.kernel.attachment import attachment_of
from apply.host.path_facts import Bus
from apply.multipathd.topology import DaemonSnapshot, LunPaths, sanitize
from apply.reconcile.maps.persistence import map_obstacles, next_find_multipaths, read_files
from apply.syntax.reader import read_conf
from apply.volumes.inventory.model import BlockDevice, UseKind
from apply.volumes.inventory.reader import Inventory, describe_unread


def disk_claims(
    snapshot: DaemonSnapshot, paths: HostPaths, inventory: Inventory, *, found_by_content: Collection[str], system_mounts: Collection[str]
) -> DiskClaimFacts:
    """Return the facts. Raises OSError or WwidsError if a file cannot be read. This call blocks.

    `found_by_content` are the kernel names of the devices that /etc/fstab names only by a UUID or a label.
    """
    files = read_files(paths)
    mode, listed = next_find_multipaths(snapshot, files), read_allow_list(paths.wwids).active
    statements = [statement for text in files.values() for statement in read_conf(text).children]
    examined, claimed, moving = list[str](), list[str](), list[str]()
    for wwid, lun in sorted(snapshot.lun_paths.items()):
        is_claimed = wwid in listed or (mode == "greedy" and _is_in_fabric(inventory, lun))
        used = [] if wwid in snapshot.maps else list(_used_devices(inventory, lun, with_processes=is_claimed))
        if used:
            examined.append(wwid)
        report = ReportedLun("", lun.vendor, lun.product, tuple(lun.hcil))
        if not used or not is_claimed or blacklisted_unmanaged_maps(statements, {wwid: [report]}):
            continue
        places = {place for device in (*used, *inventory.above(used)) for place in inventory.mount_points(device)}
        if wwid not in listed and not places.isdisjoint(system_mounts):
            continue  # even `greedy` leaves a disk that is already in use
        # The initramfs opens the system's disk before multipathd can, and udev then hides the disk's other partitions.
        follows = places.isdisjoint(system_mounts) and all(_follows_map(inventory, device, found_by_content) for device in used)
        (moving if follows else claimed).append(sanitize(wwid))
    with_groups = {device.wwid for device in inventory.mapper_devices() if device.wwid and _has_volumes(inventory.holders(device))}
    unlisted = set() if mode == "greedy" else (with_groups & snapshot.maps.keys()) - set(listed)
    obstacles = map_obstacles(snapshot, paths) if unlisted else {}
    raced = sorted(sanitize(wwid) for wwid in unlisted if obstacles.get(wwid) != NOT_ALLOWED)  # that obstacle has its own warning
    unknown = ", ".join(describe_unread(inventory.unread))
    greedy = [wwid for wwid in (*claimed, *moving) if wwid not in listed]
    return DiskClaimFacts(
        sorted(map(sanitize, {*examined, *with_groups})), claimed, moving, raced, mode == "strict", sanitize(unknown), greedy
    )


def _is_in_fabric(inventory: Inventory, lun: LunPaths) -> bool:
    return any(attachment_of(inventory.root / "sys", path).bus in (Bus.FC, Bus.ISCSI, Bus.NVME_FABRIC) for path in lun.hcil)


def _used_devices(inventory: Inventory, lun: LunPaths, *, with_processes: bool) -> Iterator[BlockDevice]:
    """Yield the paths of a LUN, and their partitions, that have a user other than a map. Visiting all processes is expensive."""
    for path in lun.hcil:
        for device in inventory.with_partitions(path):
            has_holder = any(not holder.is_map for holder in inventory.holders(device))
            if has_holder or inventory.uses(device, ()) or (with_processes and _is_open(inventory, device)):
                yield device


def _is_open(inventory: Inventory, device: BlockDevice) -> bool:
    return any(not process.is_probe for process in inventory.processes.openers(device.number))


def _follows_map(inventory: Inventory, device: BlockDevice, found_by_content: Collection[str]) -> bool:
    """Return whether the users of a path device will find their data on the map."""
    if holders := inventory.holders(device):
        return _has_volumes(holders)
    kinds = {use.kind for use in inventory.uses(device, ())}
    return device.kernel in found_by_content and bool(kinds) and kinds <= {UseKind.MOUNT, UseKind.SWAP}


def _has_volumes(holders: Sequence[BlockDevice]) -> bool:
    return any(holder.uuid.startswith("LVM-") for holder in holders)
