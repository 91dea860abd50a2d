"""Problem codes that explain a LUN's state on a node, and flags for LUNs that work but need attention."""

from store.codes.advice import RETIRE_IF_REMOVED, Advice, Role, Step
from store.codes.entry import CodeGroup, Effect
from store.codes.precautions import RELEASE

CHECK_WWID_COMMAND = "/lib/udev/scsi_id -g -u -d /dev/PATH | grep -x WWID"
"""multipathd trusts the WWID that udev has cached. The array may have given the LUN's number to another disk, so ask the device."""
ADD_PATH_COMMAND = f"{CHECK_WWID_COMMAND} && multipathd add path PATH"
REFRESH_ALUA_COMMAND = (
    "for d in /sys/block/sd*; do grep -qsxE 'transitioning|unavailable|offline' $d/device/access_state"
    " && sg_readcap -b /dev/$(basename $d) && echo 1 > $d/device/rescan; done"
)
"""A rescan makes the kernel read the ALUA state again. A device that does not report its size is left out, as it would get the size 0."""

_RETIRE_IF_INTENDED = Step("If the LUN was removed on purpose, run `pathmesh lun retire LUN --dead`", Role.LOSES_DATA, retires="LUN")

MAP_CODES = CodeGroup("Problems of a LUN that has a map", "These codes appear in brackets after the LUN's state.", describes_map=True)

PATH_FAILED = MAP_CODES.warning(
    "path-failed",
    "a path has failed",
    Advice.of("Check the fabric, the array port and the cable", Step("`pathmesh node maps NODE` shows the failed path", Role.DETAILS)),
    follows_path_loss=True,
    names_path_fault=True,
)
PATH_LEFT_OUT = MAP_CODES.warning(  # before `path-lost`, which it explains, so that it names the problem
    "path-left-out",
    "a path exists on the host but is not in the map",
    f"If the device is larger than the map, run `pathmesh lun resize LUN`. Otherwise run `{ADD_PATH_COMMAND}` on NODE",
    names_path_fault=True,
)
PATH_LOST = MAP_CODES.warning(
    "path-lost",
    "an expected path is lost",
    Advice.of("Restore the path", Step("If it was removed on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT)),
    follows_path_loss=True,
    names_path_fault=True,
)
PATH_REASSIGNED = MAP_CODES.warning(
    "path-reassigned",
    "multipathd has dropped a path because it now leads to another disk",
    Advice.of(
        "Do not rescan or reload the map yet. Correct the mapping of this LUN's number on the array for each port of "
        "NODE, and only then rescan the dropped device",
        _RETIRE_IF_INTENDED,
    ),
    overrules_paths=True,
)
PATH_SUSPECT = MAP_CODES.warning(
    "path-suspect",
    "a path check hangs or returns an unknown state",
    "Check the fabric, the array port and the cable. The path does not count as usable",
    follows_path_loss=True,
    names_path_fault=True,
)
PATH_TRANSITIONING = MAP_CODES.warning(
    "path-transitioning",
    "a path has shown an ALUA transition for over a minute, and has completed no I/O",
    Advice.of(
        "Check on the array whether a takeover is stuck. If it has finished, the kernel's value is stale: "
        f"refresh it on NODE with `{REFRESH_ALUA_COMMAND}`",
        Step("`pathmesh node maps NODE` shows the paths", Role.DETAILS),
    ),
    names_path_fault=True,
)
TRANSITION_HANGS = MAP_CODES.error(
    "transition-hangs",
    "I/O hangs during an ALUA transition",
    Advice.of("Complete or undo the takeover on the array", Step("`pathmesh node maps NODE` shows the paths", Role.DETAILS)),
    reboot=Effect.DOUBTS,
    hangs_io=True,
    forbids_reassurance=True,
    names_path_fault=True,
)
PATH_MARGINAL = MAP_CODES.warning(
    "path-marginal",
    "a path is or was recently marked as marginal because of errors",
    "Check the cable, the optics and the switch port. The warning ends after the path's recovery time",
    names_path_fault=True,
)
PATH_SLOW = MAP_CODES.warning(
    "path-slow",
    "a path is much slower than the other paths of its group",
    "Check the cable, the optics and the ports of this path for congestion. For the latencies, run `pathmesh node maps NODE` on NODE",
    follows_sick_path=True,
    names_path_fault=True,
)
PATH_ERRORS = MAP_CODES.warning(
    "path-errors",
    "a path has I/O errors or timeouts that the other paths of its group do not have",
    "Check the cable, the optics and the ports of this path, and the kernel log of NODE. The warning ends after ten minutes without errors",
    follows_sick_path=True,
    names_path_fault=True,
)
PATH_PHANTOM = MAP_CODES.warning(
    "path-phantom",
    "multipathd lists a path whose device no longer exists",
    "The path usually disappears after a moment. If it stays, run `multipathd reload map MAP` on NODE",
    names_path_fault=True,
)
MERGED_LUNS = MAP_CODES.error(
    "merged-luns",
    "data at risk: the paths lead to different disks",
    "Stop using the LUN until you know the cause, because data written to one disk is missing on the other. Check on the array that only "
    "one LUN has this WWID. If it is one disk with a serial number per controller, see `pathmesh lun confirm-disk LUN --dry-run`",
    risks_data=True,
)
WRONG_DISK = MAP_CODES.error(
    "wrong-disk",
    "data at risk: the map leads to a disk with another WWID",
    Advice.of(
        "First unmap the other disk from NODE on the array, unless it is the array's stand-in for an unmapped LUN 0. "
        "Until then, do not rescan, restore paths or unmount, because every write can damage that disk",
        "Then map this LUN under its old number",
        _RETIRE_IF_INTENDED,
        "Check the data of both disks",
    ),
    risks_data=True,
    overrules_paths=True,
)
LUN_SHRUNK = MAP_CODES.error(
    "lun-shrunk",
    "data at risk: the LUN has become smaller",
    "Restore the LUN's former size on the array before anything is written, and do not shrink the map. "
    "If the LUN was shrunk on purpose, see `pathmesh lun accept-size LUN --dry-run`",
    risks_data=True,
)
PRODUCT_DIFFERS = MAP_CODES.warning(
    "product-differs",
    "the paths report different product names",
    "If the LUN was moved inside its array, rescan its paths on the nodes that show the old name. "
    "If both names are correct, see `pathmesh lun confirm-disk LUN --dry-run`",
)
PATH_SIZES_DIFFER = MAP_CODES.warning(
    "path-sizes-differ",
    "the LUN has grown, but some paths still report the old size",
    Advice.of(
        "Run `pathmesh lun resize LUN`", Step("rescan all paths of the LUN on NODE, then run `multipathd resize map MAP`", Role.BY_HAND)
    ),
)
MAP_NOT_RESIZED = MAP_CODES.warning(
    "map-not-resized",
    "the LUN has grown, but its map was not resized",
    Advice.of("Run `pathmesh lun resize LUN`", Step("run `multipathd resize map MAP` on NODE", Role.BY_HAND)),
)
SIZES_DIFFER = MAP_CODES.warning(
    "sizes-differ",
    "the LUN is larger on other nodes",
    Advice.of(
        "Run `pathmesh lun resize LUN`",
        Step(
            "rescan all paths of the LUN on NODE, then run `multipathd resize map MAP`. If the rescan finds no larger size, "
            "the LUN may have shrunk: rescan it on the other nodes too",
            Role.BY_HAND,
        ),
    ),
    harmless_in_trial=True,
)
SINGLE_PATH = MAP_CODES.warning(
    "single-path",
    "only one path is usable",
    "Restore the other paths. If a LUN has one path by design, run `pathmesh lun set LUN min-paths=1`",
    follows_path_loss=True,
    too_few_paths=True,
)
BELOW_MIN_PATHS = MAP_CODES.warning(
    "below-min-paths",
    "fewer usable paths than the minimum",
    "Restore the failed or lost paths, or lower the option `min-paths`",
    follows_path_loss=True,
    too_few_paths=True,
)
BELOW_EXPECTED = MAP_CODES.warning(
    "below-expected",
    "fewer paths than expected",
    "Check the zoning and the LUN masking of this host",
    follows_path_loss=True,
    too_few_paths=True,
)
FEWER_THAN_PEERS = MAP_CODES.warning(
    "fewer-than-peers",
    "fewer paths than on most other nodes",
    Advice.of(
        "Check the zoning and the LUN masking of this node",
        Step("If they are correct, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
    too_few_paths=True,
)
PATHS_NOT_LEARNED = MAP_CODES.info(
    "paths-not-learned",
    "the expected paths have not been learned yet (see `learn-window`)",
)
DETACHING = MAP_CODES.info(
    "detaching",
    "working paths of an unconfigured map or namespace were just removed, which is normal while a volume is detached",
)
NO_OPTIMIZED = MAP_CODES.warning(
    "no-optimized",
    "only non-optimized paths are usable",
    Advice.of(
        "Restore the paths to the controller that owns the LUN",
        Step("If the current paths are correct, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
    follows_path_loss=True,
)
NON_OPTIMIZED_GROUP = MAP_CODES.warning(
    "non-optimized-group",
    "I/O is using a non-optimized path group although an optimized group is usable",
    "Run `multipathd switch map MAP group GROUP` on NODE. To switch back automatically, set the option `failback` to `immediate`",
)
MAP_READ_ONLY = MAP_CODES.warning(
    "map-read-only",
    "the map is read-only although other nodes can write to the LUN",
    "Remove the write protection for this host on the array. Then rescan the paths on NODE and run `multipathd reload map MAP`",
)
STANDBY_ONLY = MAP_CODES.error(
    "standby-only",
    "only standby paths are left, so I/O is not possible",
    "Restore a path to the active controller, or fail over to the other controller on the array",
    stops_io=True,
    forbids_reassurance=True,
)
ALL_PATHS_FAILED = MAP_CODES.error(
    "all-paths-failed",
    "all paths have failed",
    Advice.of(
        "Restore at least one path. Check the fabric, the array ports and the cables",
        RETIRE_IF_REMOVED,
    ),
    stops_io=True,
    forbids_reassurance=True,
)
NO_PATHS = MAP_CODES.error(
    "no-paths",
    "the map has no paths",
    Advice.of(
        "Check the LUN masking, and the zoning or the logins of this node, then run `pathmesh lun rescan`",
        RETIRE_IF_REMOVED,
    ),
    stops_io=True,
    forbids_reassurance=True,
)
SUSPENDED = MAP_CODES.error(
    "suspended",
    "the map is suspended, so all I/O hangs",
    "Check with `dmsetup info MAP` on NODE that no operation is in progress, then run `dmsetup resume MAP`",
    hangs_io=True,
    names_path_fault=True,
    forbids_reassurance=True,
)
UNMANAGEABLE_WWID = MAP_CODES.info(
    "unmanageable-wwid",
    "the LUN cannot be configured because its WWID cannot be written to a file",
)
CONTROLLER_LOST = MAP_CODES.warning(
    "controller-lost",
    "the connection to an NVMe controller is lost",
    Advice.of(
        "Check the links and the array's ports. After `ctrl_loss_tmo`, the controller must also be connected again",
        Step(
            "If the connection is no longer needed, disconnect its controller and then run `pathmesh accept ID --reason TEXT`", Role.ACCEPT
        ),
    ),
    follows_path_loss=True,
    names_path_fault=True,
)
NAMESPACE_LOST = MAP_CODES.error(
    "namespace-lost",
    "an NVMe namespace is lost, so all I/O to it fails",
    "Check on the array that the namespace exists and is attached to this host. "
    "If it was removed on purpose, run `pathmesh lun accept LUN --node NODE`",
    stops_io=True,
    lacks_device=True,
    forbids_reassurance=True,
)
NAMESPACE_NOT_VISIBLE = MAP_CODES.info(
    "namespace-not-visible",
    "the node is connected to the NVMe subsystem, but lacks a namespace that other nodes have",
)
NAMESPACE_REPLACED = MAP_CODES.error(
    "namespace-replaced",
    "I/O fails on the old device of an NVMe namespace that has returned as a new one",
    "Stop the guests, unmount the file systems and deactivate the logical volumes that use the old device. Then start them again",
    failover=Effect.DOUBTS,
    reboot=Effect.DOUBTS,
    forbids_reassurance=True,
)
ANA_INACCESSIBLE = MAP_CODES.warning(
    "ana-inaccessible",
    "an NVMe namespace is inaccessible through one of the controllers",
    "Check on the array whether the namespace was moved to another controller or has failed",
    names_path_fault=True,
)
PATH_SIZE_MISMATCH = MAP_CODES.warning(
    "path-size-mismatch",
    "an NVMe path is unused because its size differs from that of its namespace",
    "Check that all controllers of the array report the new size, because a rescan gives the namespace the size of that controller. "
    "Then rescan the path's controller on NODE with `nvme ns-rescan`",
    names_path_fault=True,
)
RECOVERING = MAP_CODES.info(
    "recovering",
    "the state has just improved, and the other problems refer to the previous state",
)
CHECK_FLAPPING_PATH = "Unless `pathmesh incidents` shows another reason, check the cable, the optics and the ports of this path"
FLAPPING_ENDS = "The warning ends after ten minutes without a failure"
FLAPPING = MAP_CODES.warning(
    "flapping",
    "a path is flapping (repeated failures within ten minutes)",
    Advice.of(CHECK_FLAPPING_PATH, FLAPPING_ENDS),
    names_path_fault=True,
)

NO_MAP_CODES = CodeGroup("Problems of a LUN that has no map")

NOT_VISIBLE = NO_MAP_CODES.error(
    "not-visible",
    "the LUN is not visible on the node",
    "Check the LUN masking, and the zoning or the logins of this node, then rescan",
    lacks_device=True,
    forbids_reassurance=True,
)
MAP_VANISHED = NO_MAP_CODES.error(
    "map-vanished",
    "the map has disappeared, and it was not detached cleanly",
    "Check the array and the paths of NODE. If the LUN was removed on purpose, run `pathmesh lun accept LUN --node NODE`",
    stops_io=True,
    lacks_device=True,
    forbids_reassurance=True,
)
NOT_ASSEMBLED = NO_MAP_CODES.error(
    "not-assembled",
    "the paths are visible, but there is no map",
    "Run `pathmesh apply` on NODE to see the cause. If Proxmox VE manages the LUN, see the node's message under Datacenter > SAN there",
)
BLACKLISTED = NO_MAP_CODES.error(
    "blacklisted",
    "the paths are blacklisted in multipathd",
    "Run `multipathd show blacklist` to find the rule, then remove the rule from its configuration file. "
    "If Proxmox VE generates that file, remove the rule from Multipath Overrides under Datacenter > SAN instead",
)
CREATE_FAILED = NO_MAP_CODES.error(
    "create-failed",
    "multipathd could not create the map",
    "Check whether LVM or a mount uses the LUN's paths. See `journalctl -u multipathd` for the cause",
)
PATH_USED_DIRECTLY = NO_MAP_CODES.warning(
    "path-used-directly",
    "the LUN has several paths, but is in use through one path instead of a map",
    "Stop using the path device on NODE before you create a map. Then see `pathmesh lun add LUN --dry-run` or, in monitor mode, allow "
    "the LUN in the host's own multipath configuration. Use the map from then on. For a boot disk, see docs/how-to/audit.md#boot-from-san",
    failover=Effect.REFUTES,
)
APPLY_IN_PROGRESS = NO_MAP_CODES.info(
    "apply-in-progress",
    "no map yet, because the configuration is being applied",
)
DAEMON_STARTING = NO_MAP_CODES.info(
    "daemon-starting",
    "no map yet, because multipathd is starting or reloading",
)
PATHS_SETTLING = NO_MAP_CODES.info(
    "paths-settling",
    "new paths are being added to the map, or checked for the first time",
)
HOST_STARTING = NO_MAP_CODES.info(
    "host-starting",
    "the host has just booted, and devices may take two minutes to appear",
)
NOT_REPORTED = NO_MAP_CODES.warning(
    "not-reported",
    "the node does not report this LUN or storage",
    "Run `pathmesh apply` on NODE to see whether it has applied the configuration. If it has, see `journalctl -u pathmesh` for errors",
    follows_restart=True,
)

UNKNOWN_STATE_CODES = CodeGroup(
    "Causes of an unknown state",
    "The last known state is also shown. Errors from multipathd are listed in a separate section below.",
    follows_restart=True,
)

REPORTER_STALE = UNKNOWN_STATE_CODES.warning(
    "reporter-stale",
    "the node has not reported recently",
    "Check the node's agent, its load and the network",
)
REPORTER_SUSPECT = UNKNOWN_STATE_CODES.info(
    "reporter-suspect",
    "the node is not responding and may be offline",
)
REPORTER_OFFLINE = UNKNOWN_STATE_CODES.warning(
    "reporter-offline",
    "the node is offline",
    "Start the host or its agent. If both are running, check the network",
)
REPORTER_LEFT = UNKNOWN_STATE_CODES.info(
    "reporter-left",
    "the node has left the cluster",
)
REPORTER_UNHEARD = UNKNOWN_STATE_CODES.warning(
    "reporter-unheard",
    "the node has not reported yet",
    "Start the host or its agent. If both are running, check the network",
)
TRUNCATED = UNKNOWN_STATE_CODES.warning(
    "truncated",
    "details are omitted because the node's health report is too large",
    "Reduce the number of LUNs or paths on the node. See also `pathmesh explain health-cut`",
)
NOT_COLLECTED = UNKNOWN_STATE_CODES.error(
    "not-collected",
    "the agent could not read the state of its host",
    "See `journalctl -u pathmesh` for the cause",
)

FLAG_CODES = CodeGroup(
    "Problems that do not affect the state",
    "These problems are reported in addition to a LUN's state. `pathmesh matrix` marks them with `!` and explains them below the table.\n"
    "`pathmesh lun show` and `pathmesh doctor` also list them. Path counts are compared only with nodes that have a current report and\n"
    "are not in maintenance.",
)

IO_HANGS = FLAG_CODES.error(
    "io-hangs",
    "I/O hangs because no path is usable or the map is suspended",
    Advice.of(
        "If all paths are down, restore one of them. The queued I/O then continues",
        RETIRE_IF_REMOVED,
        Step("To fail the queued I/O instead, which loses its data, run `multipathd disablequeueing map MAP` on NODE", Role.LOSES_DATA),
    ),
    hangs_io=True,
    describes_map=True,
    follows_lun=True,
    forbids_reassurance=True,
)
DIRECT_PATH_DOWN = FLAG_CODES.error(
    "direct-path-down",
    "the disk is in use without a map, and its path is down",
    "Restore the path (`pathmesh san ls` shows the ports). Then check the guests and file systems on the disk, and move them to a map",
    lacks_device=True,
    forbids_reassurance=True,
)
LAST_PATH_IN_MAINTENANCE = FLAG_CODES.error(
    "last-path-in-maintenance",
    "all working paths lead through parts of the SAN that are in maintenance",
    "Do not stop these parts. Restore another path, or move or stop the guests. "
    "If the work on a part is finished, end its maintenance. `pathmesh san ls` marks the parts in maintenance",
)
COMMON_CAUSE = FLAG_CODES.warning(
    "common-cause",
    "paths through one part of the SAN, or to one LUN, are down or unreliable",
    Advice.of("Check this part of the SAN, its cables and its switch ports", key="down"),
)
MAP_DIFFERS = FLAG_CODES.warning(
    "map-differs",
    "the active map differs from its configuration",
    "Run `pathmesh apply` on NODE to see the difference, and `multipathd reload map MAP` to reload the map."
    " See also `path-grouping-policy` and `detect-prio`",
    not_in_effect=True,
)
SESSION_WITHOUT_PATH = FLAG_CODES.warning(
    "session-without-path",
    "an iSCSI session is logged in but provides no path",
    "Check the LUN masking on the array, or run `iscsiadm -m session --rescan`",
    names_path_fault=True,
)
MORE_THAN_PEERS = FLAG_CODES.warning(
    "more-than-peers",
    "more paths than on most other nodes",
    Advice.of(
        "Check the zoning and the LUN masking of this node",
        Step("If they are correct, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
    harmless_in_trial=True,
)
UNLIKE_PEER = FLAG_CODES.warning(
    "unlike-peer",
    "the number of paths differs between nodes",
    Advice.of(
        "Compare the zoning and the LUN masking of the nodes",
        Step("If they are correct, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
    harmless_in_trial=True,
)
SINGLE_FAILURE_DOMAIN = FLAG_CODES.warning(
    "single-failure-domain",
    "all paths use the same host port or array port",
    "Add paths through other ports of the host and the array",
    follows_path_loss=True,
)
SINGLE_POINT_OF_FAILURE = FLAG_CODES.warning(
    "single-point-of-failure",
    "a node depends on one controller or fabric, unlike other nodes",
    Advice.of(
        "Compare the node's cabling and zoning with those of the other nodes",
        Step("If they are intended, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
    harmless_in_trial=True,
)
PATHS_UNVERIFIED = FLAG_CODES.info(
    "paths-unverified",
    "a path may lead to another disk, and has not confirmed its WWID",
    "The paths usually answer within seconds. Otherwise check on the array which disk has this LUN's number on each port of NODE",
)
MIXED_LUN_NUMBERS = FLAG_CODES.info(
    "mixed-lun-numbers",
    "the paths have different LUN numbers",
    "Run `pathmesh node maps NODE` to see the numbers. If a path is left over from an earlier mapping, delete it. "
    "`pathmesh lun rescan` reports whether such a path leads to another disk, which `recheck-wwid=yes` detects only after a failure",
)

DRIFT_CODES = CodeGroup("Drift between nodes", "`pathmesh status` and `pathmesh lun show` list drift as information.")

NAMES_DIFFER = DRIFT_CODES.info(
    "map-names-differ",
    "the map has different names",
    f"If guests or scripts refer to the map by name, {RELEASE}. Then give it the same alias on all nodes",
)
QUEUEING_DIFFERS = DRIFT_CODES.info(
    "queueing-differs",
    "queueing differs between nodes",
    "Unless this is intended, use the same `no_path_retry` for the LUN on all nodes",
)
