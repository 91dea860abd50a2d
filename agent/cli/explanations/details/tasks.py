"""The exact conditions of the codes about tasks."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "task-open": (
        "A resize or a retirement is refused while a reachable node is working or waiting in another task for the same LUN. --pvresize is "
        "also refused while another node may run it in the same volume group. You can always repeat a task that has failed."
    ),
    "scan-incomplete": (
        "A port or session that is down is not scanned. Uncabled and forgotten ports are not reported. An iSCSI session with "
        "`node.session.scan = manual` is skipped too, because another program chooses its LUNs."
    ),
    "scan-other-disk": (
        "The array has given the number of one of your LUNs to another disk. If the scan found a new path, multipathd would write to that "
        "disk."
    ),
    "pvresize-waiting": (
        "Every node that has or expects the LUN must have the new size. This includes nodes that are offline, in maintenance or in monitor "
        "mode, and those in --ignore-node."
    ),
    "pvresize-too-late": "After ten minutes, you may be changing the volume group again. A reboot ends this period early.",
    "retire-unknown": (
        "The retirement requires --ignore-node if a node does not answer, or cannot tell who uses the LUN. Without --dead, the same "
        "applies if the node cannot read the LUN's contents or the configurations of its guests. A node follows the image files of "
        "libvirt's guests, because they can be symbolic links to a LUN. It therefore cannot read these configurations while their file "
        "server hangs. If an ignored node does report a user, the retirement is still refused."
    ),
    "retire-in-use": (
        "A user of one path device counts too. So does a unit or an automount that is bound to the map, and a program such as vgs that "
        "hangs on the LUN. If one path device is in use or cannot be identified, the node deletes none, because LVM would activate volumes "
        "on a single remaining path."
    ),
    "retire-listed": (
        "An entry in fstab or crypttab, or an enabled mount unit, counts if it names the LUN or another member of its Btrfs file system. "
        "So does the configuration of a Proxmox VE or libvirt guest that names the LUN."
    ),
    "retire-has-volumes": (
        "A LUN is blank if it has no signature and no partition table, and starts with 4 MiB of zeros. Your confirmation covers the "
        "contents that the plan lists, including those of the first 16 partitions. If a volume appears later, the node refuses. In the "
        "plan's JSON, the contents are `inactive_volumes`. An entry there that starts with `-` is no logical volume, and `contents` "
        "describes it."
    ),
    "retire-maybe-outage": (
        'The array must answer "LUN not supported" on all paths. If an earlier --dead has deleted all devices of the map, the node can no '
        "longer ask the array, so a repetition needs --lose-queued-writes too."
    ),
    "retire-number-reused": "A device that now leads to another disk is not deleted, and hides that disk from every scan.",
}
