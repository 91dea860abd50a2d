"""The exact conditions of codes, which the how-to pages leave out.

`pathmesh explain` and `docs/reference/codes.md` show them. The agent must not import this module.
"""

from collections.abc import Mapping

from agent.cli.explanations.audit.conditions import CHECK_CONDITIONS

_APPLY = {
    "name-kept": (
        "A node keeps the old name while the map or one of its partitions is mounted, has an armed automount, or is below an encrypted "
        "volume. It also keeps it while fstab, crypttab or a unit has the old name, or a unit is bound to a link that your own udev rule "
        "gives to the map. The same applies if the node cannot read these facts, or is shutting down. A booting node keeps the name if it "
        "may be about to mount the map, unless an entry already has the new name. Logical volumes, swap and processes that have the map "
        "open are not affected by a rename, and do not delay it. A kept name sends no alert, unless a guest or an entry on that node needs "
        "the new one (`name-needed`)."
    ),
    "alias-conflict": (
        "You cannot give a name to another LUN while any node keeps it or would keep it. Such a change can still arrive, for example after "
        "a network partition. That node then applies nothing until the old map is free or you choose another alias."
    ),
    "prune-deferred": (
        "A node keeps a map that is held by another device, mounted, used as swap or open. It keeps a map that /etc/fstab, /etc/crypttab "
        "or an enabled mount unit in /etc/systemd/system names, and also waits if one of these files cannot be read. A unit that is bound "
        "to any link of the map delays the removal, and so does anything that would delay a rename (`name-kept`). The node also waits "
        "while an enabled storage refers to the LUN, or the LUN's section has a conflict. Before any removal, it must have caught up with "
        "another node since its agent started, if the cluster has one. It must also have all changes that it had at its last apply, which "
        "a restored node cannot know."
    ),
    "map-at-risk": (
        "The apply waits if the paths of a map differ in size, as during a resize, or if its LUN is smaller than the map. An apply also "
        "makes multipathd activate failed paths without checking them, even if `recheck-wwid` is on. Pathmesh therefore first asks each "
        "failed path for its WWID, and each path of a map that is to be created. The apply waits if another disk answers, or if the array "
        'answers "LUN not supported" for a map in use. A path that does not answer does not delay it.'
    ),
    "waiting-io": (
        "This concerns the maps that Pathmesh's files do not list. If a change removes `no-path-retry` from a configured LUN that has no "
        "usable path, that LUN instead keeps the old value until a path returns."
    ),
    "not-mergeable": (
        "Only conflicts in the defaults, a LUN or a storage can be merged, and not those in the overrides. A merge is refused if two sides "
        "have changed one option in different ways, or if one side has removed the section. All sides must have started from the same "
        "version, which must not be a conflict itself. If this node no longer knows that version, try a node that has been in the cluster "
        "for longer."
    ),
}

_TASKS = {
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

_SAN = {
    "common-cause": (
        "A link is down if none of its paths works and at least one has failed or is lost. A standby path counts as working. The paths of "
        "a node that is unreachable, or cannot reach its multipathd, count neither for nor against a part. The down paths of a node in "
        "maintenance are ignored. A part is blamed for the links that no other fault explains. While one controller is down, a failed port "
        "of its partner is therefore reported as that port, although no path through its fabric works. If a LUN has no path left while "
        "other LUNs work over the same links, the cause is that LUN, which was probably unmapped. One failed path, or some paths of one "
        "LUN, remain a problem of that LUN."
    ),
    "last-path-in-maintenance": (
        "The error concerns LUNs that may be in use. It also appears if both controllers or both fabrics are in maintenance, and neither "
        "has gone down and returned. It is not raised for a path that only may lead through the part, or for a LUN with more than 32 "
        "paths. A new user of a path device is noticed with a delay."
    ),
    "maintenance-open": "The hour begins when the part has gone down and returned. A part whose paths never went down gets no warning.",
    "controller-lost": (
        "A controller that the kernel gives up is lost immediately if a poll has seen it reconnecting. The agent therefore polls at least "
        "twice within the shortest `ctrl_loss_tmo`, unless the host is overloaded. With a `ctrl_loss_tmo` of 0, or while the agent is "
        "stopped, no poll sees the failure. It then looks like a deliberate disconnect. The warning takes up to 60 seconds, and an unused "
        "subsystem that loses all its controllers counts as detached."
    ),
    "namespace-lost": (
        "A namespace that disappears is lost unless the agent has seen it without a user first. It is also lost if it was in use until a "
        "reboot, if a storage or the configuration needs it, or if its last working path has failed. A namespace that is lost during the "
        "maintenance of a controller is a separate problem. The same applies if a live controller stops presenting a used namespace while "
        "another controller is lost."
    ),
}

CODE_DETAILS: Mapping[str, str] = {**CHECK_CONDITIONS, **_APPLY, **_TASKS, **_SAN}
