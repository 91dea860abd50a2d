"""Risks to the data behind a map, such as a swapped or shrunken disk, and the edits with which an admin accepts them.

They are diagnosed from the current poll, the node's records and these acceptances.

In an acceptance, an admin confirms that a LUN is one disk, or accepts its smaller size. These replicated keys apply to all nodes. No node
name begins with an underscore, so they never collide with `ack/<node>/<wwid>`.

`merged-luns` is reported at the first poll. When sizes are compared, a size of 0 is ignored.
"""

from collections.abc import Mapping

from msgspec import Struct
from msgspec.structs import replace

from apply.health.baseline import DiskRecord
from apply.health.disk_identity import DiskConfirmation, DiskMismatch, compare_disks, has_serial_per_controller, normalized
from apply.health.maps.same_disk import DiskFaults, ObservedDisk, agreed_size
from store.codes.entry import Code
from store.codes.maps import LUN_SHRUNK, MAP_NOT_RESIZED, MERGED_LUNS, MIXED_LUN_NUMBERS, PATH_SIZES_DIFFER, PRODUCT_DIFFERS
from store.document import Options

DISK_PREFIX = "ack/_disk/"
SIZE_PREFIX = "ack/_size/"
_MAX_DIGITS = 19
"""The digits of the largest size that a block device can have."""


class DiskAcceptance(Struct, frozen=True):
    """The admins' acceptances for one LUN, which apply on all nodes.

    `size` is an accepted smaller size in bytes, and `size_edit` the edit that accepted it. Each node uses that edit once, so a LUN that
    grows and later shrinks to the same size is reported again.
    """

    confirmation: DiskConfirmation = DiskConfirmation()
    size: int = 0
    size_edit: str = ""


NOTHING_ACCEPTED = DiskAcceptance()


def confirmation_options(confirmation: DiskConfirmation) -> dict[str, str]:
    """Return the value of a key under `DISK_PREFIX`."""
    return {"serials": "\n".join(sorted(confirmation.serials)), "products": "\n".join(sorted(confirmation.products))}


def size_options(size: int) -> dict[str, str]:
    """Return the value of a key under `SIZE_PREFIX`."""
    return {"bytes": str(size)}


def read_disk_acceptances(acks: Mapping[str, tuple[str, Options]]) -> dict[str, DiskAcceptance]:
    """Return the acceptances by WWID. `acks` maps each key to its edit and its value. An invalid value accepts nothing."""
    accepted: dict[str, DiskAcceptance] = {}
    for key, (edit, options) in acks.items():
        if key.startswith(DISK_PREFIX):
            wwid = key.removeprefix(DISK_PREFIX)
            confirmation = DiskConfirmation(_lines(options.get("serials", "")), _lines(options.get("products", "")))
            accepted[wwid] = replace(accepted.get(wwid, NOTHING_ACCEPTED), confirmation=confirmation)
        elif key.startswith(SIZE_PREFIX) and (size := options.get("bytes", "")).isdecimal() and len(size) <= _MAX_DIGITS:
            wwid = key.removeprefix(SIZE_PREFIX)
            accepted[wwid] = replace(accepted.get(wwid, NOTHING_ACCEPTED), size=int(size), size_edit=edit)
    return accepted


def _lines(text: str) -> frozenset[str]:
    return frozenset(filter(None, text.split("\n")))


def disk_faults(disk: ObservedDisk | None, map_size: int | None, record: DiskRecord, accepted: DiskAcceptance) -> DiskFaults:
    """Return the problems of the disk behind a map of `map_size` bytes. `disk` is None if the map has no paths.

    A recorded risk continues while no path reports the facts that could show its end.
    """
    if disk is None:
        return DiskFaults(record.risks)
    flags = (MIXED_LUN_NUMBERS,) if len(disk.summary.lun_numbers) > 1 else ()
    mismatch = _mismatch(disk, accepted)
    if mismatch is DiskMismatch.DISKS or (MERGED_LUNS in record.risks and not (disk.lun_paths.serials or disk.lun_paths.products)):
        return DiskFaults((MERGED_LUNS,), flags=flags)
    faults: tuple[Code, ...] = (PRODUCT_DIFFERS,) if mismatch is DiskMismatch.PRODUCT_NAME else ()
    least = max(disk.size or map_size or 0, record.min_size)
    if any(high < least for _, high in disk.sizes) or (LUN_SHRUNK in record.risks and not disk.sizes):
        return DiskFaults((LUN_SHRUNK,), faults, flags)
    if len(disk.sizes) > 1:
        faults += (PATH_SIZES_DIFFER,)
    elif map_size and any(low > map_size for low, _ in disk.sizes):
        faults += (MAP_NOT_RESIZED,)
    return DiskFaults(faults=faults, flags=flags)


def update_record(record: DiskRecord, disk: ObservedDisk, map_size: int | None, accepted: DiskAcceptance) -> DiskRecord:
    """Return the record of a disk after this poll, or the same object if nothing has changed."""
    updated = record
    if agreed_size(disk.sizes, map_size) is not None:
        [(low, high)] = disk.sizes
        if low > record.min_size or (accepted.size_edit != record.size_edit and low <= accepted.size <= high):
            updated = replace(record, min_size=low, size_edit=accepted.size_edit)
    summary = disk.summary
    serials = () if has_serial_per_controller(summary.vendors, summary.products) else tuple(summary.serials) or record.serials
    updated = replace(updated, serials=serials, risks=disk_faults(disk, map_size, updated, accepted).unsafe)
    return record if updated == record else updated


def pending_size(disk: ObservedDisk, record: DiskRecord, accepted: DiskAcceptance) -> int | None:
    """Return the accepted size if this node has yet to adopt it. Return None if a path reports some other reduced size."""
    if accepted.size_edit == record.size_edit or not 0 < accepted.size < record.min_size:
        return None
    return accepted.size if all(high >= record.min_size or low <= accepted.size <= high for low, high in disk.sizes) else None


def _mismatch(disk: ObservedDisk, accepted: DiskAcceptance) -> DiskMismatch:
    lun = disk.lun_paths
    if len(lun.serials) < 2 and len(lun.products) < 2:  # nothing to compare
        return DiskMismatch.NONE
    vendors = {path.vendor for path in lun.paths.values()}
    return compare_disks(normalized(lun.serials), normalized(vendors), normalized(lun.products), [accepted.confirmation])
