"""Detection of SAN disks that a host uses through one path device, instead of a multipath map.

Besides the cases that `pathmesh explain path-used-directly` lists, these are not problems:

- A use that only one check has seen, as while a volume is being attached.
- Programs that only inspect disks, such as udev, `blkid` and LVM's scans, and any program that closes the disk within half a second.
- Different disks with the same WWID. Over Fibre Channel and iSCSI, two devices are paths of one disk if their size or their serial number
  is also equal. Otherwise both must be equal, and only one of the devices may be in use.
"""
