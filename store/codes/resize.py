"""Problem codes of `lun rescan` and `lun resize`."""

from store.codes.entry import CodeGroup

RESIZE_CODES = CodeGroup("Rescanning and resizing LUNs", "A node reports these codes for its part of `lun rescan` or `lun resize`.")
SCSI_FAILED = RESIZE_CODES.warning(
    "scsi-failed",
    "the kernel's SCSI devices could not be read or changed",
    "Check the node's kernel log, and its paths with `pathmesh matrix`",
)
NVME_FAILED = RESIZE_CODES.warning(
    "nvme-failed",
    "the kernel's NVMe controllers could not be read or rescanned",
    "Check the node's kernel log, and its controllers with `nvme list-subsys`",
)
SCAN_INCOMPLETE = RESIZE_CODES.info(
    "scan-incomplete",
    "some ports or sessions were not scanned",
    "If you expect a LUN behind a port that is down, restore the port and scan again",
)
SCAN_OTHER_DISK = RESIZE_CODES.error(
    "scan-other-disk",
    "data at risk: the node did not scan, because a LUN's path leads to another disk",
    "Restore the former mapping on the array, or delete the stale devices. Then run `pathmesh lun rescan` again",
)
RESIZE_PATH_DOWN = RESIZE_CODES.warning(
    "resize-path-down",
    "the resize is waiting for a path that is down",
    "Restore the path. The resize continues automatically",
)
LUN_UNMAPPED = RESIZE_CODES.warning(
    "lun-unmapped",
    "the array no longer presents the LUN",
    "Check the LUN masking for this host's ports on the array",
)
RESIZE_SIZES_DIFFER = RESIZE_CODES.warning(
    "resize-sizes-differ",
    "the resize is waiting for all paths to report the same size",
    "Check that the array has finished growing the LUN on all controllers. The resize continues automatically",
)
RESIZE_WOULD_ACTIVATE = RESIZE_CODES.warning(
    "resize-would-activate",
    "the resize is waiting, because LVM may activate another node's volume",
    "Leave the volume out of `auto_activation_volume_list` in the node's LVM settings. The resize continues automatically",
)
RESIZE_OTHER_DISK = RESIZE_CODES.error(
    "resize-other-disk",
    "data at risk: a path of the map leads to another disk",
    "Stop using the LUN on this node. Check whether the array has given its LUN number to another disk",
)
RESIZE_MAP_FAILED = RESIZE_CODES.warning(
    "resize-map-failed",
    "multipathd did not resize the map",
    "Check the node's log with `journalctl -u multipathd`, then repeat the command",
)
PVRESIZE_WAITING = RESIZE_CODES.info(
    "pvresize-waiting",
    "pvresize is waiting until every node has the new size",
    "Bring the listed nodes online, and let them finish the resize. pvresize starts only within ten minutes of the request",
)
PVRESIZE_MANUAL = RESIZE_CODES.info(
    "pvresize-manual",
    "the maps have the new size, and pvresize must be run by hand",
    "Run the command that the task shows, on the node that it names",
)
PVRESIZE_TOO_LATE = RESIZE_CODES.info(
    "pvresize-too-late",
    "pvresize was not run, because not every node had the new size within ten minutes",
    "When all nodes are done, run `pathmesh lun resize LUN --pvresize` again",
)
PVRESIZE_FAILED = RESIZE_CODES.warning(
    "pvresize-failed",
    "the physical volume was not resized",
    "Check the physical volume with `pvs`, then repeat the command",
)
