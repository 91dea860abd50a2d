"""The identities of SCSI disks as the kernel and udev have cached them. Reading them sends no command to a device.

A rescan renews the kernel's copy without an event, so udev and multipathd keep the former WWID.
"""

import os
from collections.abc import Mapping

from apply.host.kernel import disks
from apply.host.sysfs import Sysfs
from apply.host.udev_database import udev_properties
from apply.host.vpd_page83 import disk_wwids


class CachedIdentities:
    """The cached identities of the disks in `sysfs`. The methods block, and treat an unreadable file as empty."""

    def __init__(self, sysfs: Sysfs) -> None:
        self._sysfs = sysfs
        self._block = sysfs.root / "block"

    def instances(self) -> Mapping[str, int]:
        """Return a number for each block device, which differs for a later device of the same name."""
        return self._sysfs.inodes()

    def is_in_map(self, dev: str, map_dev: str, wwid: str) -> bool:
        """Return whether the kernel confirms that `dev` belongs to `map_dev` (`dm-N`), and that this is the map of `wwid`."""
        return self._sysfs.is_map(map_dev, wwid) and os.path.lexists(f"{self._block}/{dev}/holders/{map_dev}")

    def other_wwids(self, dev: str, wwid: str) -> frozenset[str]:
        """Return all WWIDs of the disk's identification page, or none if `wwid` is among them."""
        if disks.wwid(self._sysfs.root, dev) == wwid:  # the usual case, which saves reading and parsing the page
            return frozenset()
        wwids = frozenset(disk_wwids(disks.identification_page(self._sysfs.root, dev)))
        return frozenset() if wwid in wwids else wwids

    def udev_properties(self, dev: str) -> Mapping[str, str]:
        """Return the properties that udev recorded at the disk's last event."""
        return udev_properties(disks.number(self._sysfs.root, dev), self._sysfs.root.parent)
