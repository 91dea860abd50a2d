"""The exact conditions of the codes about storages, and of the check before a write to a LUN."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "users-unknown": (
        "Before `storage create-vg` and `lun resize --pvresize`, every node must answer within 60 seconds, and must be able to read its "
        "processes and the configurations of its guests. A node that has left counts until you retire it, because its guests may still "
        "run. So does a node of Proxmox VE without an agent. For `create-vg`, each node also needs dmsetup and "
        "`multipath.storage_tools`. --ignore-node excuses neither a user that the node reports, nor the node that writes. The check "
        "takes no lock, so it misses a guest that is created after its node has answered."
    ),
    "in-use-elsewhere": (
        "A running or stopped guest has the LUN, a partition or a path as its disk, or something else has one of them open. A guest's "
        "logical volume does not count. For `storage create-vg`, an entry in fstab or crypttab, or a storage of Proxmox VE, counts too."
    ),
    "other-disk": (
        "Immediately before a write, every working path must answer with the LUN's WWID, and no failed path with another. If a working "
        "path does not answer, `storage create-vg` fails with `map-unknown`, and pvresize waits. The check cannot see a LUN number that "
        "the array reassigns while LVM is running."
    ),
    "not-fully-checked": (
        "Pathmesh cannot verify the disk if a path is an NVMe device, if udev assigns its WWID, or if another physical volume of the "
        "group has no map. The write proceeds."
    ),
    "foreign-signature": (
        "The LUN has a partition, or a signature that wipefs recognizes. An unused physical volume is accepted. Pathmesh never removes a "
        "signature."
    ),
    "unknown-data": "The first 4 MiB of the LUN are not all zeros. --overwrite-unknown-data waives this check, and no other.",
    "program-timeout": (
        "Pathmesh never kills an LVM or iSCSI command that changes something. Until that command ends, it keeps its locks, and Pathmesh "
        "starts no other of its kind."
    ),
    "broken-base": (
        "You cannot remove a LUN or a storage while another storage is based on it, even a disabled one. Remove the dependent storage "
        "first, or both in one change."
    ),
    "shared-autoactivation": "With LVM 2.03.12 or later, `storage create-vg` turns autoactivation off for a shared group.",
    "portal-not-allowed": (
        "Adding a portal with login=yes on an admin node allows it. While a storage has a portal that is not allowed, an admin's change "
        "to that storage is rejected, so that it does not allow the portal by accident. A node needs no approval for the networks in its "
        "setting `multipath.iscsi_portals`, even if the portal is revoked. An NVMe/TCP portal with connect=yes is allowed for one "
        "subsystem, as NQN@PORTAL, and that setting does not apply to it."
    ),
    "session-missing": (
        "With login=yes, the node creates a missing record from iscsid.conf, writes the CHAP credentials into the record, and changes "
        "nothing else. It never runs a discovery. It does not update the record of a session that is logged in. Credentials that you "
        "remove from chap.toml stay in the record, so that a host that loses the file still has its LUNs at the next boot. "
        "With connect=yes, the node connects each NVMe/TCP portal that has no controller in any state, one at a time. It leaves a portal "
        "that hangs alone for five minutes."
    ),
    "connect-deferred": (
        "LVM may activate a volume as soon as its namespace appears. So a node waits with its first connect while another node has a thin "
        "pool or a snapshot active on the subsystem, unless its `auto_activation_volume_list` has neither that group nor a tag. Like the "
        "checks of the host's names, of native multipath and of other software, this never applies to a subsystem and portal that are in "
        "the node's /etc/multipath/pathmesh-nvme."
    ),
    "nvme-timeouts-differ": (
        "I/O waits as long as any controller allows, so all need the limit before the outage. The node sets it only at the storage's "
        "allowed portals, and never below its root file system. It also adds an existing controller to the boot's list, unless that has "
        "a key, an interface, a source address or another host NQN."
    ),
    "proxmox-missing": (
        "A storage belongs to the hosts in its `nodes` line, matched by host name, or else to all nodes that read storage.cfg. An "
        "inactive volume group is no problem. Without `shared`, each node has its own storage of that name, and reports it as missing "
        "only if it had it before. The types lvmthin and zfspool are never shared."
    ),
    "proxmox-lun-lost": (
        "A shared storage needs its LUNs on all of its nodes, even if they are not configured in Pathmesh. Each node that had the "
        "storage's map or NVMe namespace reports its loss, even after a clean detach."
    ),
    "proxmox-no-session": (
        "A node that had the target before a boot reports this until the target is back, even if no LUN is configured. Single "
        "unconfigured LUNs of the target may come and go."
    ),
}
