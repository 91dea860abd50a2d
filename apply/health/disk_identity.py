"""The check whether the serial numbers and names reported for one WWID describe one disk.

One rule serves both comparisons: the paths of a node with each other, and the nodes of the cluster with each other.
"""

import re
from collections.abc import Collection, Iterable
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
