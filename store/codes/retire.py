"""Problem codes of `lun retire`."""

from store.codes.advice import Advice, Role, Step
from store.codes.entry import CodeGroup

RETIRE_CODES = CodeGroup(
    "Retiring LUNs",
    "A node reports these codes for its part of `lun retire`. `pathmesh status` reports a retired LUN that is back.",
    no_incident=True,
    harmless_in_trial=True,
    overrules_paths=True,
)

RETIRE_UNKNOWN = RETIRE_CODES.warning(
    "retire-unknown",
    "the node cannot determine whether the LUN can be retired",
    Advice.of(
        "Fix the cause that the message names",
        Step("If the array has already removed the LUN, run `pathmesh lun retire LUN --dead`", Role.LOSES_DATA),
    ),
)
RETIRE_BOOT_DISK = RETIRE_CODES.error(
    "retire-boot-disk",
    "the host boots from the LUN",
    "Check that you named the right LUN. A host's system must be moved to another disk before its LUN can be retired",
)
RETIRE_IN_USE = RETIRE_CODES.error(
    "retire-in-use",
    "the LUN is in use",
    "Stop its users, unmount its file systems and deactivate its logical volumes. Then run `pathmesh lun retire LUN` again",
)
RETIRE_LISTED = RETIRE_CODES.error(
    "retire-listed",
    "fstab, crypttab or the settings of a guest, storage or program refer to the LUN",
    "Remove the entry, because the host or the guest would miss the device at its next start. Then run `pathmesh lun retire LUN` again",
)
RETIRE_SHARED_GROUP = RETIRE_CODES.error(
    "retire-shared-group",
    "the LUN is part of a volume group with other disks",
    "Move the data off the LUN with pvmove, and remove it from the group with vgreduce. If Proxmox VE uses the group, move the guests' "
    "disks to another storage instead, and take the storage's lock for vgreduce. Then run `pathmesh lun retire LUN` again",
)
RETIRE_HAS_VOLUMES = RETIRE_CODES.error(
    "retire-has-volumes",
    "the LUN contains logical volumes or other data whose loss was not confirmed",
    Advice.of(
        "Move the data that you need, such as the disks of stopped guests",
        Step("To give up the rest, run `pathmesh lun retire LUN --with-volumes`", Role.LOSES_DATA),
    ),
)
RETIRE_MAP_RESTORED = RETIRE_CODES.error(
    "retire-map-restored",
    "another program would create the LUN's map again",
    Advice.of(
        "First end the queueing of its map on every node",
        Step("Then unmap the LUN on the array, and run `pathmesh lun retire LUN --dead`", Role.LOSES_DATA),
    ),
)
RETIRE_NOT_DEAD = RETIRE_CODES.error(
    "retire-not-dead",
    "the LUN has a path that works or is standby",
    "If a path works, stop the LUN's users and run `pathmesh lun retire LUN`. Wait for a silent path to fail or to return",
)
RETIRE_MAYBE_OUTAGE = RETIRE_CODES.error(
    "retire-maybe-outage",
    "the array does not confirm that the LUN was removed, so this may be an outage",
    Advice.of(
        "Check the fabric and the array",
        Step("If the LUN is permanently gone, run `pathmesh lun retire LUN --dead --lose-queued-writes`", Role.LOSES_DATA),
    ),
)
RETIRE_USERS_REMAIN = RETIRE_CODES.warning(
    "retire-users-remain",
    "I/O to the dead LUN now fails, but the LUN still has users",
    "Stop the users, unmount the file systems and remove the logical volumes' devices with dmsetup. The node then finishes automatically",
)
RETIRE_DEVICE_REUSED = RETIRE_CODES.error(
    "retire-device-reused",
    "data at risk: a device of the dead LUN is in use for another disk",
    "Stop the users of the dead LUN or those of the device. Until then, applies wait, and you must not restart or reconfigure multipathd",
)
RETIRE_MAP_REMAINS = RETIRE_CODES.warning(
    "retire-map-remains",
    "the LUN's map could not be removed yet",
    "The node tries again automatically. If this persists, run `dmsetup info --columns` to see whether the map is open",
)
RETIRE_DEVICES_REMAIN = RETIRE_CODES.error(
    "retire-devices-remain",
    "the LUN's map is removed, but path devices remain",
    "Do not unmap the LUN yet. Fix the cause that the message names, and run `pathmesh lun retire LUN` again",
)
RETIRE_BOOTING = RETIRE_CODES.info(
    "retire-booting",
    "the host has just booted, and waits up to two minutes for its paths before it removes the LUN",
)
RETIRE_NUMBER_REUSED = RETIRE_CODES.info(
    "retire-number-reused",
    "the LUN is retired, and its LUN number already belongs to another disk",
    "Run `pathmesh lun rescan` to see the commands that make the other disk visible",
)
RETIRE_DEVICES_KEPT = RETIRE_CODES.info(
    "retire-devices-kept",
    "the LUN is retired, but its path devices stay until it is unmapped, because Proxmox VE rescans its target",
)
RETIRE_BY_HAND = RETIRE_CODES.info(
    "retire-by-hand",
    "the node is in monitor mode, so the LUN must be removed by hand",
    "Run the commands on that node in the order shown. Stop if one of them fails",
)
RETIRED_MAP_BACK = RETIRE_CODES.warning(
    "retired-map-back",
    "the LUN was retired, but it has a map again",
    "Do not unmap the LUN yet, because I/O to its map could hang. Run `pathmesh lun retire LUN` again. If the map keeps returning, "
    "or if you need the LUN, see docs/how-to/luns.md#retire-a-lun",
    overrules_paths=False,
)
RETIRED_PATHS_BACK = RETIRE_CODES.info(
    "retired-paths-back",
    "the LUN was retired, but its paths are back, without a map",
    "Run `pathmesh lun retire LUN` again, and follow its advice on unmapping. Until then, any scan or login finds the LUN",
    overrules_paths=False,
)
