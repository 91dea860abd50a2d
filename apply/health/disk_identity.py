"""The checks whether the serial numbers and names reported for one WWID describe one disk, and whether a disk has that WWID.

One rule compares the serial numbers and names of the paths of a node with each other, and the nodes of the cluster with each other.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from enum import Enum
from typing import NamedTuple

from apply.multipathd.topology import sanitize

_SERIAL_PER_CONTROLLER = re.compile(
    # multipathd's device table (hwtable.c) groups the paths of these arrays by serial number.
    r"NEXENTA,COMSTAR|FSC,CentricStor|VIOLIN,SAN ARRAY|QUANTUM,F1"
    # NetApp E-Series, and the same controllers under other brands.
    r"|[^,]*,INF-01-00|DELL,MD3|LENOVO,DE_Series|FUJITSU,ETERNUS_AHB|SGI,(IS|TP9[3457]00)|STK,(OPENstorage D280|FLEXLINE 380)"
    r"|IBM,(1722|1724|1726|1742|1746|1813|1814|1815|1818|3526|3542|3552)|SUN,(CSM[12]00_R|LCSM100_|STK6580_6780|SUN_6180)"
)
"""Matches `VENDOR,PRODUCT` of arrays on which a path reports the serial number of its controller instead of the LUN's."""
_GENERIC_WWID = re.compile(
    # tgt and IET number their targets and LUNs, so the first LUN of every such server has the same WWID and serial number.
    r"360000000000000000e000000[0-9a-f]{8}|330000[0-9a-f]{3}0000[0-9a-f]{4}|1IET[_ ].*|149455400[0-9a-f]+"
    # A vendor-specific identifier, as in `0QEMU_QEMU_HARDDISK_drive-scsi0`, and the placeholders of cheap controllers.
    r"|0.*|[23][0-9a-f]?(?:0+|f+)"
)
_BINARY_DESIGNATOR = re.compile(r"2(?:[0-9a-f]{8}){2,4}|3[235][0-9a-f]{15}|36[0-9a-f]{31}")
"""A WWID with the exact form of an EUI-64 or NAA designator."""
_PROBED_PROPERTIES = ("ID_SERIAL_SHORT", "SCSI_IDENT_LUN_")
"""The beginnings of the udev properties in which scsi_id and sg_inq record a designator, without the digit for its type."""


class DiskConfirmation(NamedTuple):
    """An admin's confirmation that these serial numbers and product names belong to one disk."""

    serials: frozenset[str] = frozenset()
    products: frozenset[str] = frozenset()


class DiskMismatch(Enum):
    """The result of a comparison."""

    NONE = "all paths lead to the same disk"
    PRODUCT_NAME = "only the product name differs, which some arrays cause by moving a LUN internally"
    DISKS = "the paths lead to different disks"


def compare_disks(
    serials: frozenset[str], vendors: frozenset[str], products: frozenset[str], confirmations: Collection[DiskConfirmation]
) -> DiskMismatch:
    """Compare all `normalized` values that are reported for one WWID. The vendor alone may differ: mirrored arrays do that."""
    confirmed = any(serials <= entry.serials for entry in confirmations)
    if len(serials) > 1 and not confirmed and not has_serial_per_controller(vendors, products):
        return DiskMismatch.DISKS
    if len(products) < 2 or any(products <= entry.products for entry in confirmations):
        return DiskMismatch.NONE
    return DiskMismatch.DISKS if len(vendors) > 1 else DiskMismatch.PRODUCT_NAME


def proves_other_disk(wwid: str, disk_wwids: Collection[str], udev: Mapping[str, str]) -> bool:
    """Return whether a device whose identification page yields `disk_wwids` cannot be the disk of `wwid`.

    That requires evidence that `wwid` came from such a page. `udev` has the properties that udev recorded for the device.
    """
    if not disk_wwids or any(_may_be_same(wwid, other) for other in disk_wwids):
        return False
    probed = {value for name, value in udev.items() if name.startswith(_PROBED_PROPERTIES)}
    if wwid.startswith(("1", "2", "3")) and wwid[1:] in probed:
        return True
    if wwid in udev.values():  # a rule has assigned it, or `uid_attribute` selects something else than a designator
        return False
    same_type = any(other[0] == wwid[0] and len(other) == len(wwid) for other in disk_wwids)
    return same_type and _BINARY_DESIGNATOR.fullmatch(wwid) is not None


def _may_be_same(first: str, second: str) -> bool:
    """Return whether two WWIDs are equal apart from case, padding, replaced characters and truncation."""
    first, second = (re.sub(r"[^0-9a-z]", "", text.lower()) for text in (first, second))
    return first.startswith(second) or second.startswith(first)


def is_generic_wwid(wwid: str) -> bool:
    """Return whether unrelated disks are known to have this WWID, so that it does not prove that two paths lead to one disk."""
    return _GENERIC_WWID.fullmatch(wwid) is not None


def has_serial_per_controller(vendors: Collection[str], products: Collection[str]) -> bool:
    """Return whether all of these names belong to arrays that are known to report one serial number per controller."""
    names = [f"{vendor},{product}" for vendor in vendors for product in products]
    return bool(names) and all(map(_SERIAL_PER_CONTROLLER.match, names))


def normalized(values: Iterable[str]) -> frozenset[str]:
    """Return the non-empty values without their padding, which differs between releases of multipath-tools."""
    return frozenset(filter(None, (" ".join(sanitize(value).split()) for value in values)))
