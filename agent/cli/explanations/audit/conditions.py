"""The exact conditions of the audit's checks, beyond their descriptions in the code table.

`pathmesh explain` and `docs/reference/codes.md` show them. The agent must not import this module.
"""

from collections.abc import Mapping

_ENTRIES = (
    "An entry is a line of /etc/fstab or /etc/crypttab without `noauto`, or an enabled mount unit in /etc/systemd/system. It is examined "
    "if its source is or was on a LUN, including through partitions, LVM and LUKS."
)
_PHYSICAL_LINKS = (
    "The traffic of an IP port may use its own interface, those of its sessions' routes, and those that answer ARP requests for its "
    "address. A VLAN, a bridge, a virtual function or an NPIV port counts as its hardware, and a bond as its members that have a link. "
    "If the hardware is hidden, the LUN is not checked until you run the printed `pathmesh san confirm independent`."
)

CHECK_CONDITIONS: Mapping[str, str] = {
    "needed-lun-missing": (
        "A node needs the LUN of a Proxmox VE storage that is enabled for it, and a configured LUN that is expected on it. The status "
        "reports the loss as `proxmox-lun-lost` or `not-visible`, even if you accept this warning. A node that lacks a namespace of a "
        "connected NVMe subsystem gets a note, or a warning if one of its guests or boot files names the namespace."
    ),
    "paths-without-map": (
        "If no other node has a map either, a LUN with several paths is a note, which says why it has no map. Volumes of Kubernetes and "
        "OpenStack are exempt. They are recognized by a mount below `kubelet`, or by a guest with a name such as `instance-0000002a`."
    ),
    "path-counts-differ": (
        "NVMe subsystems and namespaces are compared too. Failed and lost paths count as present, and accepted paths pass. So does a "
        "volume that Kubernetes or OpenStack uses on another node."
    ),
    "alua-ignored": (
        "The check warns if all paths have priority 1 while another node has ALUA priorities, or if `prio const` and `detect_prio no` "
        "apply to a map with the ALUA handler. It also warns if the device reports ALUA and the paths are in several port groups. That "
        "last case is a note while all paths have the same `access_state`."
    ),
    "mixed-path-group": (
        "Standby paths count as non-optimized. Without ALUA, the check warns of active and standby paths in one group. That case is not "
        "checked while a path is down or in a transition, because the array may be in a takeover. After a failure, a mixed group may keep "
        "nothing but standby paths, or move the LUN between controllers."
    ),
    "path-groups-differ": (
        "The paths of the highest priority share a group on some nodes, but not on others. Both groupings fail over, and differ in "
        "throughput. The sites of a stretched cluster may prefer different paths. A map is not checked while one of its paths is down."
    ),
    "map-settings-differ": (
        "The check compares `no_path_retry`, `failback`, `path_selector`, `path_checker`, `hardware_handler`, `fast_io_fail_tmo` and "
        "`dev_loss_tmo`, but not values in `protocol` subsections. A `dev_loss_tmo` that is not set differs from every value. It also "
        "warns while multipathd's command `disablequeueing` is in force for a map with an active path. A node that applies a change is "
        "not checked until it has read its settings again."
    ),
    "map-name-ambiguous": (
        "Both nodes must see both LUNs. A generated name, such as `mpatha`, passes unless a guest or a boot file of these nodes uses it."
    ),
    "setting-misses-lun": (
        "The check finds four mistakes. A `device` section matches no LUN, but resembles the vendor and product of a LUN without a "
        "section; an import or a change of the overrides warns of that too. A `multipath` section has the WWID in another notation, such "
        "as upper case, or the alias of another LUN. `defaults` sets `no_path_retry`, `fast_io_fail_tmo` or `dev_loss_tmo`, but "
        "multipathd's built-in entries override it for every LUN. Or the running multipathd has not read a new value of these keywords, "
        "or of `path_grouping_policy`, `path_selector`, `failback`, `prio`, `path_checker`, `polling_interval`, `skip_kpartx` or "
        "`user_friendly_names`. A removed line is not noticed."
    ),
    "local-file-broken": (
        "The audit reads /etc/multipath.conf and /etc/multipath/conf.d. It reports syntax errors, and keywords, values and sections that "
        "this version of multipathd ignores."
    ),
    "foreign-disk-claimed": ("The check knows the disks of Longhorn, OpenEBS, Ceph, DRBD, ZFS, PowerFlex, Portworx and PowerPath."),
    "name-without-map": (
        "A name is not checked if it may be an inactive logical volume of a known group, or if nothing but `noauto` lines of /etc/fstab "
        "use it."
    ),
    "host-problem": (
        "A local audit also reports a LUN with several paths that is still in use through one path device after 3 seconds. It shows the "
        "reason of a failed port if a few seconds reveal it."
    ),
    "session-not-persistent": (
        "The session's record is manual, missing or bound to a missing interface (`iface.net_ifacename`), or the login service is "
        "disabled. `node.leading_login` passes for a target's single session through a named interface. A manual record is correct if "
        "something else logs in to its portal in time. That can be the boot firmware, or a login service that includes `onboot` records, "
        "as on SUSE. An enabled `iscsi` storage of Proxmox VE and a libvirt pool with autostart count too, but come too late for "
        "/etc/fstab. In Proxmox VE, a guest that starts at boot must have a volume of that storage, or of one with that `base`. A pool "
        "logs in to one portal, if the target has no session yet. A Pathmesh storage with `login=yes` counts outside monitor mode, and "
        "its portals are assumed to be allowed. Its login can come after `remote-fs.target`, which is a note, or a warning if a guest "
        "that starts at boot needs a LUN without an earlier session. On hosts of Kubernetes, OpenStack and oVirt, the check covers the "
        "sessions of the host's own mounts."
    ),
    "record-without-session": (
        "A record needs a session if it starts automatically, or if the host uses the target and another node has a session at that portal."
    ),
    "initiator-name-changed": (
        "The NVMe host ID is compared too. Names from the firmware, an interface record, `config.json` or a plugin are exempt."
    ),
    "service-not-enabled": (
        "The check covers multipathd, iscsid and `remote-fs.target`. An enabled socket counts, and so does `iscsid.startup` in iscsid.conf."
    ),
    "map-not-persistent": (
        "The files on disk blacklist the map's paths or no longer assign its name, `find_multipaths` requires a WWID that the allow-list "
        "lacks, or `skip_kpartx` hides a mounted partition. A new blacklist rule by property or protocol cannot be evaluated, and leaves "
        "the map not checked."
    ),
    "guest-vg-active": (
        "A guest's disk is a device that QEMU has open, that a Proxmox VE or libvirt guest is configured with, or that is named like a "
        "volume of Proxmox VE or Cinder, on any node. The active group keeps that disk busy, and can have the name of one of the "
        "host's groups."
    ),
    "proxmox-autoactivation": (
        "The group, the volume and `auto_activation_volume_list` must all allow the activation, so the volumes that Proxmox VE 9 creates "
        "pass. Volumes of no guest get a separate warning, because a host may need them at boot."
    ),
    "pool-autoactivation": (
        "It applies to a thin pool or a copy-on-write snapshot that another node has active, or had at its last report. If no node has, "
        "it applies to all nodes whose boot activates it, unless that is only one. Groups that lvmlockd, a system ID or a list of "
        "volumes protects pass. Plain volumes get only a note."
    ),
    "single-interface": (f"{_PHYSICAL_LINKS} If a session to the same target on another interface lacks the LUN, a rescan is enough."),
    "outage-tolerance": (
        "The times are those of each LUN's slowest path. They come from sysfs, because multipathd overwrites iSCSI's "
        "`replacement_timeout` with `fast_io_fail_tmo`. When one iSCSI path fails, I/O stalls for `recv_tmo` + `ping_tmo` + "
        "`recovery_tmo`, which is 15 seconds by default. Without pings, it stalls for at least the disk's `timeout` + `abort_tmo` + "
        "`recovery_tmo`. With Fibre Channel, it stalls for `fast_io_fail_tmo`, or for `dev_loss_tmo` if that is off. With SAS, or if the "
        "fabric reports no loss, it stalls for at least the disk's `timeout`. With native NVMe, it stalls for 1.5 times `kato`, or for "
        "`io_timeout` if that is shorter. The array's time to move the LUN is not included. When all paths fail, a map queues I/O for "
        "`no_path_retry` times `polling_interval`. Before that, I/O waits for `recovery_tmo` with iSCSI, and for `fast_io_fail_tmo` or "
        "else `dev_loss_tmo` with Fibre Channel. Native NVMe waits for "
        "the shorter of `fast_io_fail_tmo` and `ctrl_loss_tmo`, and over Fibre Channel for at most `dev_loss_tmo`. A login and a path "
        "check must also fit into that time."
    ),
    "sessions-without-iscsid": (
        "This is also a problem in the status and in alerts, within two minutes. Sessions of `qla4xxx` adapters do not need iscsid."
    ),
    "interface-not-started": (
        "The check also warns if the network manager's own unit would not start. Sessions from the firmware are exempt."
    ),
    "disk-claimed-at-boot": (
        "A disk is used without a map, but is not blacklisted, and is in the allow-list or claimed by `find_multipaths greedy`. That is "
        "a note if the host does not boot from the disk, and it is used through LVM or an fstab entry with a UUID or label. The check "
        "also warns if a map holds active logical volumes and is neither in the allow-list nor claimed by `find_multipaths greedy`."
    ),
    "initramfs-not-ready": (
        "The running kernel's initramfs has outdated multipath files (`initramfs-stale`) or lacks the root device's alias (`boot-name`). "
        "If the next kernel's image is missing, empty or has such a fault, the host is not checked. The next kernel is the newest one, "
        "unless GRUB's default or a pin of Proxmox VE names another."
    ),
    "layer-not-persistent": (
        "The audit follows each mount, swap area, guest and storage on a LUN down to the wire, and each unused map and session. The "
        "layers on the way include logical volumes, LUKS, md, partitions, maps, sessions, the network, and the services that create them. "
        "A layer returns if a tool such as LVM confirms that, or if it came up at the last boot and its files are unchanged. Without "
        "evidence either way, it is not checked. Hypervisors, Kubernetes, OpenStack, oVirt and container runtimes are trusted to restore "
        "what they attach on demand. After any edit of /etc/fstab, an unusual option that the running mount does not show is not checked "
        "until the next reboot, or until you accept it. A local entry without `nofail` can stop the boot. It is therefore not checked if "
        "its source is missing, or if it has an unusual option and is not mounted. Mount a new entry once to prove its options. A "
        "writable mount does not return if its entry has `ro`, except for /, /usr, bind mounts, automounts, and file systems with another "
        "writable mount. The partition of a mount must still be in its table. The audit reads the table through the page cache, so it can "
        "miss a change by another host. A cluster file system is not checked unless its services start at boot: o2cb and ocfs2, or "
        "corosync and dlm. The mount must be ordered after dlm, and `O2CB_BOOTCLUSTER` must name a cluster of /etc/ocfs2/cluster.conf."
    ),
    "mount-without-netdev": (
        f"{_ENTRIES} On iSCSI, NVMe/TCP or NVMe/RDMA, the boot waits for an entry without `_netdev` before it starts the network. That "
        "includes entries below such a mount, such as bind mounts. With `nofail` or an automount, it is a note. Swap warns even with "
        "`_netdev` before systemd 261. GFS2, OCFS2, Lustre, the firmware's targets and those that provide / or /usr need no `_netdev`. "
        "An entry is not checked if the initramfs may log in to its target, or if it sets its own order with `DefaultDependencies=no`, "
        "`x-systemd.wanted-by` or `x-systemd.required-by`."
    ),
    "mount-source-wrong": (
        f"{_ENTRIES} Its source is wrong if it is a path of a map or a name such as /dev/sdb, does not exist, is not the device that is "
        "mounted there, has another type of file system, or needs an encrypted volume that crypttab lacks. If /etc/fstab has several "
        "lines for one mount point, the warning names all sources and has no command."
    ),
    "mount-on-several-nodes": (
        "A file system such as ext4 or XFS has an entry on one node, and is mounted or has an entry on another. It passes if both are "
        "read-only. A node can report about 100 file systems on LUNs, and lists the writable ones first. With more, this check is not "
        "made for it or for the nodes that share its LUNs, which does not fail `--strict`. The other checks still cover every entry, but "
        "`examined` counts the listed ones. `--local` has no such limit."
    ),
    "guest-on-several-nodes": (
        "A libvirt guest has an autostart link on one node, and runs or has such a link on another, with the same writable disk on a LUN. "
        "Guests and disks are compared as for `guest-running-twice`. If a device in a definition does not exist now, such as an "
        "inactive logical volume, the warning only casts doubt on a reboot. The check is not made if a node with the LUN does not report "
        "its guests. That does not fail `--strict`."
    ),
    "guest-disk-unstable": ("The check covers guests that start at boot. /dev/dm-3 is an example of a name that does not last."),
    "vg-hidden": (
        "The check covers the groups that the host mounts, or that a boot file or a storage names. `vgs` must find all their devices. "
        "LVM is not run while a map may block I/O."
    ),
    "volume-not-activated": (
        "A flag, a volume list or `event_activation` can prevent the activation. LVM 2.03.15 and 2.03.16, as in Debian 12, also fail if "
        "a filter accepts a map by one of its links alone."
    ),
    "lun-missing-after-boot": (
        "A host needs a LUN that the agent has seen in one of three uses: in /etc/fstab, /etc/crypttab or an enabled mount unit; as the "
        "disk of a guest that starts at boot; or below one of the host's own mounts until the shutdown. Volumes of plugins, such as those "
        "below `kubelet`, do not count. The error begins 150 seconds after the boot, or after up to 10 minutes if udev or remote file "
        "systems are still busy. It ends when the LUN returns or is retired, when its entry or guest is removed, or when another node "
        "takes over a mount that has no entry. An acceptance does not cover a later loss. The error is omitted if the status already "
        "reports the loss. While the check waits for LUNs after a boot, no alert reports the node's problems as resolved."
    ),
    "mount-missing-after-boot": (
        "The agent must have seen the entry in an earlier boot, and the error waits for a running `fsck`. An automount, `noauto`, a mount "
        "without an entry and a file system that you unmount are no error, even if you remove its device afterwards. After an outage, the "
        "error begins when the LUN's own error has ended. A mount that ended while the agent was stopped counts as lost if its disk or "
        "map was removed in that time. The step has a command to mount if the file system has no copy, every node has answered, and no "
        "other node uses the LUN or waits for it. Other nodes may use a cluster file system. The error ends when you mount the file "
        "system, remove its entry or accept it. After the agent's start, the status can lack the error until the first check has "
        "finished. For up to a minute, no alert reports it as resolved."
    ),
    "running-on-copy": (
        "Each node remembers the LUN of each physical volume, and of each file system that it mounts or has an entry for. If it first "
        "sees both LUNs within 10 minutes of one boot, the original may stay unknown. An acceptance makes the LUN in use the original."
    ),
    "data-on-other-lun": "A move with `pvmove` does not cause this warning.",
    "file-system-copied": (
        "udev's database has the UUID of one of the host's file systems for two LUNs. The members of one md, Btrfs or ZFS do not count. "
        "It is also a problem in the status if an entry names the file system by its UUID or label."
    ),
    "lun-with-one-path": (
        "The LUN need not have a map, and failed and lost paths count as present. One path is correct for local disks, targets on the "
        "host itself, volumes that a plugin has mounted, disks of OpenStack's guests, and the disks that `foreign-disk-claimed` knows. "
        "It is also correct if `min-paths` or `expected-paths` is 1, or if you have accepted the one path or, without a map, the single "
        "point of failure. A SAS disk belongs to an array if its model is a known array, another node has it too, or another LUN on its "
        "link has several paths. Any other SAS disk counts as local without a map, and is not checked with one. A LUN is also not "
        "checked if its use or its transport is unknown, if it should have more paths, or if it is a raw device on a host of Kubernetes, "
        "OpenStack or oVirt. `--local` looks for its users twice, 3 seconds apart."
    ),
    "single-physical-port": (f"{_PHYSICAL_LINKS} For a LUN that uses nothing but iSCSI, the code is `single-interface`."),
    "slow-failover": (
        "The check covers LUNs with several paths, and also warns if iSCSI's pings are off. For Fibre Channel, it uses the time for a "
        "loss that the fabric reports."
    ),
    "lun-on-one-controller": (
        "All paths of the LUN lead to one controller or ALUA port group, while another LUN of that array has two on the same node. Lost "
        "paths count as present. Accepted paths pass, and so does a LUN that is known to reach two controllers. The LUN is not checked "
        "if other LUNs use further ports whose controllers and port groups are unknown, or if the second port group may be the other "
        "array of a stretched pair. Label the controllers to decide that. If a rule or a label shows that all array ports of a LUN are "
        "on one controller, no comparison is needed."
    ),
    "array-settings": (
        "For maps with several paths, the audit shows `path_grouping_policy`, `prio`, `detect_prio`, `failback` and `no_path_retry`, "
        "each as detected, built in, default or from a file. The origin of a changed line is unknown until multipathd has read it, and a "
        "removed line counts as built in or default meanwhile. The audit notes different priorities with `failback manual`, and "
        "`detect_prio` on a Pure FlashArray, whose paths can then stay non-optimized after a firmware upgrade. Since 0.9.8, "
        "multipath-tools sets `detect_prio no` and `prio alua` for that model. With `-v`, the audit also notes "
        "a model that no `device` section matches. For SCSI disks, it notes where `recheck_wwid` is off, which is multipathd's default. "
        "Run `pathmesh defaults set recheck-wwid=yes`, or in monitor mode set `recheck_wwid yes` in the host's multipath.conf."
    ),
    "mtu-differs": ("An interface is compared with most of those that lead to the same portal. MTUs from 9000 upwards count as equal."),
    "io-failing": (
        "At least three requests must have failed. A short burst among successful requests is no warning, and an idle LUN passes even if "
        "it is reserved. Failures that are rarer than multipathd's path checks leave the LUN not checked. A path must complete more "
        "requests than successful SCSI commands, so retries, the refused commands of tools and the failures of a guest with SCSI "
        "passthrough do not count. `--local` watches the counters for 5 seconds, and does not check a LUN without writes in that time. "
        "When the problem begins, or the agent restarts during it, the node asks one running path for its WWID with a SCSI INQUIRY, also "
        "in monitor mode. An answer within 5 seconds shows whether the array has unmapped the LUN or put another disk in its place, as "
        "LIO does for LUN 0. The problem usually appears within 30 seconds. On a host with more than 8 maps, that can take up to 10 "
        "minutes. It ends when I/O of the same direction succeeds, the map is removed, or the host reboots. After a day without such I/O, "
        "the LUN is not checked. An acceptance does not hide a LUN that is unmapped or replaced later. In a failover cluster, accept the "
        "other node's warning too after the first failover. Native NVMe multipath is not covered."
    ),
    "file-system-errors": (
        "The check covers ext4 on maps, partitions, logical volumes and other stacked devices, in any mount namespace, but not inside "
        "virtual machines. ext4 may record an error as late as the first write after an outage, and records none when a program stops it "
        "deliberately. Errors of an earlier mount do not count. Errors that Pathmesh did not see happen are not checked if it cannot date "
        "them, because the file system has no journal or they are within a second of the mount. The problem appears as quickly as "
        "`io-failing`. It ends when the file system is unmounted in all namespaces, and not with a remount. Native NVMe multipath is not "
        "covered."
    ),
    "single-point-of-failure": (
        "The audit lists each part that carries all expected paths of a LUN on a node, including failed and lost paths. A dependence on "
        "one controller or fabric that another node does not have is also a problem in the status. A dependence on one adapter, or one "
        "that all nodes share, is only information. Nodes are compared on the same LUNs. A LUN that one node has alone is compared with "
        "the other nodes' LUNs on the same array, leaving out nodes that have the same weakness there. With unknown controllers, a node "
        "depends on one controller if its paths have one ALUA priority and another node's have two. Labels that contradict the hosts do "
        "not hide a dependence. The ID changes with the nodes or the widest part that they depend on. A LUN in use through one of several "
        "paths has two entries: the dependence and the direct use. No part is named for a local disk, or for a LUN that has more paths "
        "than its node reports."
    ),
}
