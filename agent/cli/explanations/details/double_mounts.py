"""The exact conditions of the codes about file systems and thin pools that several nodes use."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "mounted-twice": (
        "Two mounts conflict if they use the same partition or logical volume of one LUN or NVMe namespace. A clone with the same UUID is "
        "another volume. Cluster file systems and local disks are not reported. A loop device counts as the device that it uses, or as the "
        "partition at its offset. Without such a partition, it conflicts only with loop devices at the same offset. A mount in a container "
        "or after a lazy unmount counts as writable if its flag was never visible. Containers are found by a periodic scan. During a "
        "failover, a late report can look like a second mount. Both nodes therefore check again, which takes about ten seconds, and the "
        "last report of an offline node is not enough."
    ),
    "mount-outdated": (
        "Each former writer reports it, and an offline node keeps it until it reports again. An acceptance covers only that mount, and no "
        "node that mounts the file system for writing later. A writer is missed if it unmounts and mounts again just before the other "
        "writer unmounts."
    ),
    "thin-pool-used-twice": "Open thin volumes are found by a periodic scan. A probe such as `blkid` does not count as a user.",
}
