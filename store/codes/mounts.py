"""The codes for a file system or a thin pool that several nodes use now."""

from store.codes.advice import Advice, Role, Step
from store.codes.entry import CodeGroup

MOUNT_CODES = CodeGroup(
    "File systems that are mounted on several nodes",
    "Each of the nodes has confirmed its mount after it saw the other's, so a failover raises none of these codes.",
    follow_up="A file system was mounted on several nodes, and may be damaged. Check the file system while no node has it mounted",
)

MOUNTED_TWICE = MOUNT_CODES.error(
    "mounted-twice",
    "data at risk: several nodes have one file system mounted for writing",
    "Stop the programs that use the file system on all of these nodes now, and take a snapshot on the array. An unmount writes too, so "
    "decide which node has the data to keep before you unmount. Check the file system before one node mounts it again",
    risks_data=True,
    forbids_reassurance=True,
)
MOUNT_OUTDATED = MOUNT_CODES.error(
    "mount-outdated",
    "data at risk: a file system is still mounted after it had two writers",
    Advice.of(
        "Stop the programs that use the file system, and take a snapshot on the array. Then unmount and check the file system. A remount "
        "is not enough",
        Step("To keep this mount despite the risk, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
    risks_data=True,
    forbids_reassurance=True,
)
MOUNTED_BESIDE_WRITER = MOUNT_CODES.warning(
    "mounted-beside-writer",
    "a node has a file system mounted read-only while another node writes to it",
    "Leave the file system mounted on only one node, and use a snapshot on the others. A read-only mount reads inconsistent data, and "
    "may have replayed the journal, so also check the file system",
)

POOL_CODES = CodeGroup(
    "Thin pools that are active on several nodes",
    "The nodes confirm an LVM thin pool as they do a mount, so moving it raises neither code.",
    follow_up="A thin pool was active on several nodes, and may be damaged. Check its metadata and the file systems in its volumes",
)

POOL_USED_TWICE = POOL_CODES.error(
    "thin-pool-used-twice",
    "data at risk: several nodes have volumes of one thin pool open",
    "Stop the guests and programs that use the pool on all of these nodes now, and take a snapshot on the array. Deactivating a pool "
    "writes its metadata, so first copy each node's volumes to other storage",
    risks_data=True,
    forbids_reassurance=True,
)
POOL_ACTIVE_TWICE = POOL_CODES.warning(
    "thin-pool-active-twice",
    "a thin pool is active on several nodes",
    "Do not use the pool's volumes on a second node. Deactivating a pool writes its metadata, so back up the volumes and take a snapshot "
    "on the array first. Then let only one node activate the pool",
)
