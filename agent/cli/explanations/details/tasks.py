"""The exact conditions of the codes about tasks."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "task-open": (
        "A resize or a retirement is refused while a reachable node is working or waiting in another task for the same LUN. --pvresize "
        "is also refused while another node may run it in the same volume group. You can always repeat a task that has failed."
    ),
    "task-cancelled": "If you cancel the retirement of a dead LUN, its stale devices may stay offline until you delete them.",
    "storage-depends": "With --dead, this is only a warning.",
    "scan-incomplete": (
        "A port or session that is down is not scanned. Uncabled and forgotten ports are not reported. An iSCSI session with "
        "`node.session.scan = manual` is skipped too, because another program chooses its LUNs. So is an NVMe controller that does not "
        "answer, or whose scan would shrink a namespace or disable a path: a namespace takes its size from the path that was scanned last."
    ),
    "scan-other-disk": (
        "The array has given the number of one of your LUNs to another disk. If the scan found a new path, multipathd would write to "
        "that disk."
    ),
    "resize-path-down": "If you cancel the task instead, the maps that have grown keep their new size.",
    "resize-sizes-differ": (
        "The node also waits for a path that refuses to report the size, as the standby ports of some arrays do. An NVMe controller "
        "scans all its namespaces, so the node also waits while that controller reports an outdated size for another one."
    ),
    "pvresize-waiting": (
        "Every node that has or expects the LUN must have the new size. This includes nodes that are offline, in maintenance or in "
        "monitor mode, and those in --ignore-node."
    ),
    "pvresize-too-late": "After ten minutes, you may be changing the volume group again. A reboot ends this period early.",
    "pvresize-manual": (
        "This applies in monitor mode, to a shared storage of Proxmox VE, if storage.cfg cannot be read, and if a node of Proxmox VE has "
        "no agent. It also applies if the request may be more than ten minutes old. The task ends when the physical volume has grown."
    ),
    "pvresize-failed": (
        "pvresize does not run if the LUN may be a guest's disk, or if a path of one of the group's LUNs leads to another disk. Nor does "
        "it if a node does not answer (`users-unknown`). If you have verified that no guest on that node has the LUN as its disk, repeat "
        "the command with --ignore-node."
    ),
    "retire-unknown": (
        "The retirement requires --ignore-node if a node does not answer, or cannot tell who uses the LUN. Without --dead, the same "
        "applies if the node cannot read the LUN's contents or the configurations of its guests. A node follows the image files of "
        "libvirt's guests, because they can be symbolic links to a LUN. It therefore cannot read these configurations while their file "
        "server hangs. If an ignored node does report a user, the retirement is still refused."
    ),
    "retire-in-use": (
        "A user of one path device counts too. So does a unit or an automount that is bound to the map, and a program such as vgs that "
        "hangs on the LUN. If one path device is in use or cannot be identified, the node deletes none, because LVM would activate "
        "volumes on a single remaining path. A node whose check fails during the task deletes no device, and treats the map as after "
        "`pathmesh lun rm`."
    ),
    "retire-listed": (
        "An entry in fstab or crypttab, or an enabled mount unit, counts if it names the LUN or another member of its Btrfs file system. "
        "So does the configuration of a Proxmox VE or libvirt guest that names the LUN. The same applies to mdadm.conf, the storage "
        "pools of libvirt, and the settings of DRBD, LIO, Pacemaker and SBD, except for wildcards and kernel names such as /dev/sdb. "
        "With --dead, this is only a warning."
    ),
    "retire-has-volumes": (
        "A LUN is blank if it has no signature and no partition table, and starts with 4 MiB of zeros. Your confirmation covers the "
        "contents that the plan lists, including those of the first 16 partitions. If a volume appears later, the node refuses. In the "
        "plan's JSON, the contents are `inactive_volumes`. An entry there that starts with `-` is no logical volume, and `contents` "
        "describes it. With --dead, neither the contents nor other disks of the volume group prevent the retirement."
    ),
    "retire-not-dead": (
        "A path that has not failed yet counts too. If the LUN returns while a node waits for its users, the node restores queueing and "
        "fails with this code. Add the LUN again, and run `pathmesh lun rescan`. If the map then does not queue, run `multipathd "
        "restorequeueing map NAME`. Check the file systems, because I/O that failed in the meantime is lost."
    ),
    "retire-users-remain": (
        "`pathmesh status` shows the commands for each user. For a data disk of a libvirt guest, `virsh detach-disk --live` keeps the "
        "guest running. Commands that kill processes appear only when the guests are gone. The node has deleted the path devices "
        "through which writes could reach another disk. A path that does not answer at all stays until the users are gone, and only "
        "`recheck-wwid` protects it."
    ),
    "retire-maybe-outage": (
        'The array must answer "LUN not supported" on all paths. If an earlier --dead has deleted all devices of the map, the node can '
        "no longer ask the array, so a repetition needs --lose-queued-writes too."
    ),
    "retire-number-reused": "A device that now leads to another disk is not deleted, and hides that disk from every scan.",
    "retire-devices-kept": "Unmap the LUN, and then retire it once more. Use the same order if another program rescans regularly.",
    "retired-paths-back": (
        "Paths without a map are harmless. A scan, a reboot or the login of a Fibre Channel port brings them back. The report ends if "
        "you add the LUN again, or once Proxmox VE has an entry or a storage for it."
    ),
}
