"""The exact conditions of the codes about file systems, thin pools and guests that several nodes use, and about paused guests."""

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
    "guest-running-twice": (
        "Two libvirt guests are copies if they have the same name or UUID, and both have the same LUN, partition, logical volume or image "
        "file on a LUN open. Shareable, read-only and transient disks do not count. One copy must run. "
        "The other may be paused by a user or an I/O error, or restored in a paused state, unless it is "
        "migrating. Each node reads the state file and checks the process again before it confirms. The error then lasts until a copy "
        "stops, even if you pause both. Guests of Proxmox VE are not compared."
    ),
    "guest-paused": (
        "libvirt's state file gives an I/O error as the reason, and the guest has a device or an image file on a LUN open. The file does "
        "not say which disk has failed. While such a LUN serves no I/O, the guest is part of that problem. The error ends when the guest "
        "runs or stops. It follows the guest's UUID through a migration, and lasts while `virsh managedsave` keeps its image. A guest that "
        "was saved to another file counts as stopped until it is restored."
    ),
}
