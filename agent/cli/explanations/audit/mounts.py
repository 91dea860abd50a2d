"""The usual causes of the codes in `store.codes.audit.mounts`."""

CAUSES: dict[str, str] = {
    "mount-without-netdev": "The entry was written like one for a local disk, and was tested with `mount`, but not with a reboot.",
    "mount-source-wrong": "The entry is older than the map, the file system was recreated or renamed, or a copy of the LUN has its UUID.",
    "guest-on-several-nodes": "A live migration leaves the definition and the autostart link of the guest on the source.",
    "mount-on-several-nodes": "A service has moved to another node and its entry has stayed, or fstab was copied to another node.",
    "guest-disk-unstable": "The name was copied from `lsblk` or `multipath -ll`, or the guest is older than the map.",
    "vg-hidden": "A filter was added to hide the disks of guests, or the devices file was enabled or copied from another host.",
    "volume-not-activated": "The volume is a thin snapshot, was created by Proxmox VE 9, or is newer than a volume list in lvm.conf.",
    "lun-missing-after-boot": "The iSCSI login is manual or was refused, the array no longer exports the LUN, or multipathd ignores it.",
    "mount-missing-after-boot": "The LUN arrived late or vanished for a while, or the entry's source is wrong or inactive.",
    "running-on-copy": "An array snapshot is mapped to the host, and arrived before its original during the boot.",
    "data-on-other-lun": "The data was migrated to another array or restored from a snapshot, or only a snapshot came back after the boot.",
    "file-system-copied": "An array snapshot or clone is mapped to the same host as its original.",
}
