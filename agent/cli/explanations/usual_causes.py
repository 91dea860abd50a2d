"""The usual causes of each warning and error in `store.codes.table.CONDITIONS`.

Only `pathmesh explain` may import this module. The texts are kept out of the code table so that they use no memory in the agent.
"""

from collections.abc import Mapping

from agent.cli.explanations.audit import boot, failover, files, mounts, paths, peers, usable

USUAL_CAUSES: Mapping[str, str] = {
    **peers.CAUSES,
    **files.CAUSES,
    **boot.CAUSES,
    **mounts.CAUSES,
    **failover.CAUSES,
    **paths.CAUSES,
    **usable.CAUSES,
    # Paths and maps
    "path-failed": (
        "A link, a switch or an array port is down, or the array's controller is restarting. With iSCSI, the session was interrupted."
    ),
    "common-cause": "A port, a cable, an adapter, a switch or a controller has failed or is restarting, or the zoning has changed.",
    "path-lost": (
        "An outage lasted until the kernel removed the device, or the zoning changed. An adapter, a port or a switch may have been "
        "replaced."
    ),
    "path-left-out": "The LUN was enlarged while this path was absent, multipathd missed an event, or the path was deleted by command.",
    "path-suspect": "The link was interrupted and has not timed out yet, or the array responds slowly.",
    "path-transitioning": "A takeover or a giveback on the array has not finished, or the kernel has missed its end.",
    "transition-hangs": "A takeover or a giveback on the array has not finished, and multipathd still sends I/O to the affected ports.",
    "path-slow": "A link loses frames, a port or an inter-switch link is congested, or one controller of the array is overloaded.",
    "path-errors": "A damaged cable, dirty optics or a faulty port corrupts or drops commands, while the path checks still succeed.",
    "path-marginal": "An unreliable link caused more errors than the `marginal-path-*` or `san-path-err-*` options allow.",
    "path-phantom": "The kernel removed the device, and multipathd has not updated the map yet.",
    "merged-luns": (
        "Two LUNs have the same WWID, or the array reused a LUN number for another disk. Some arrays report one serial number per "
        "controller."
    ),
    "wrong-disk": "The LUN was unmapped while the host still had its devices, and the array gave its number to another disk.",
    "path-reassigned": "The array gave the LUN's number to another disk, on one port or on all of them.",
    "lun-shrunk": "The LUN was resized on the array, or was recreated with the same WWID and a smaller size.",
    "mounted-twice": "A volume was detached by force or a failover did not fence the old node, fstab was copied, or an admin mounted it.",
    "mount-outdated": "Only one of two writers has unmounted the file system. The other's cache still lacks that node's changes.",
    "thin-pool-used-twice": "A thin pool on a shared LUN is a storage of several nodes, or a failover did not fence the old node.",
    "thin-pool-active-twice": "LVM activates the pool automatically on every node that sees the LUN, or a move has left it active.",
    "guest-running-twice": "A migration left the autostart link behind and that node has booted, or a failover did not fence the old node.",
    "guest-paused": "An outage of a LUN lasted longer than its queueing, or the file system or thin pool below a disk is full.",
    "mounted-beside-writer": "A backup or an admin has mounted the original in place of a snapshot, or a writer has become read-only.",
    "product-differs": "The array changed the LUN's product name, for example after a move, and some paths still have the old name cached.",
    "path-sizes-differ": "Only some paths were rescanned after a resize. A rescan of a failed path succeeds without updating its size.",
    "map-not-resized": "The paths were rescanned after a resize on the array. By default, multipathd does not resize maps automatically.",
    "sizes-differ": "Hosts do not notice a resize on the array, and the rescan was run on only some of them.",
    "single-path": "The other paths have failed or are lost, or the LUN was only ever presented through one port.",
    "below-min-paths": "Paths have failed or are lost, or `min-paths` is higher than the number of paths that this host was given.",
    "below-expected": "Some paths did not appear on this host, or `expected-paths` is higher than the number of paths that it was given.",
    "fewer-than-peers": "A port of this host is not zoned, mapped or logged in. The host may also have fewer adapters by design.",
    "no-optimized": (
        "The owning controller or its links are down. At the far site of a stretched array, a host can be in this state by design."
    ),
    "non-optimized-group": "The map failed over earlier and did not switch back, as happens with `failback manual`.",
    "map-read-only": "The array presents the LUN to this host as write-protected, or did so when the map was loaded.",
    "standby-only": "The active controller, or every link to it, is down.",
    "all-paths-failed": (
        "The array is down, or a component that all paths share has failed, such as an adapter, a switch or the storage network."
    ),
    "no-paths": "All path devices were removed, for example after a long outage. The map remains because it is in use.",
    "suspended": "A reload or resize of the map is in progress or did not finish, or `dmsetup suspend` was run.",
    "controller-lost": "A link or an array port is down. After `ctrl_loss_tmo`, the kernel stops reconnecting and removes the controller.",
    "namespace-lost": (
        "The namespace was deleted, disabled or detached on the array, or the whole subsystem was removed after `ctrl_loss_tmo`."
    ),
    "namespace-replaced": "The kernel removed the device while it was in use, after `ctrl_loss_tmo` or because the array detached it.",
    "ana-inaccessible": (
        "The array has set the ANA state of this path to `inaccessible` or `persistent-loss`. "
        "An active/standby target reports its standby paths as `inaccessible`, and you can accept that."
    ),
    "path-size-mismatch": "The namespace was resized, and one controller or gateway did not notify the host, or still has the old size.",
    "flapping": "The link is unreliable, or the same switch or controller was restarted several times.",
    "map-vanished": (
        "An unconfigured map was removed after its paths had failed, while a storage needed it, or without evidence that it was unused."
    ),
    "not-visible": (
        "The LUN is not presented to this host, or the host has not scanned for it yet. The configured WWID may also be mistyped."
    ),
    "not-assembled": "The configuration has not been applied on this node yet, or the map was removed manually.",
    "blacklisted": "A blacklist rule in the host's multipath configuration matches the devices, for example by device node or vendor.",
    "create-failed": "A path device is in use directly, for example by a mount or an active logical volume.",
    "single-point-of-failure": (
        "Both cables of the node lead to the same controller or switch, or its zoning or its list of portals omits the other one."
    ),
    "path-used-directly": (
        "multipathd is not running or is not allowed to create the map, or a mount or LVM claimed the first path before the others "
        "appeared."
    ),
    "not-reported": "The node has not received or checked this LUN or storage yet.",
    "reporter-stale": "The agent is running, but its polling of the host hangs, for example while it waits for multipathd.",
    "reporter-offline": "The host is down or rebooting, its agent is stopped or paused, or the network is partitioned.",
    "reporter-unheard": "The node has just joined or this agent has just started, and no current health report has arrived since.",
    "truncated": "The node has so many LUNs or paths that its health report exceeds the size limit.",
    "not-collected": "A poll failed with an unexpected error while it processed the host's files or multipathd's replies.",
    "io-hangs": (
        "The last path failed while `no-path-retry` enables queueing. Many arrays have the built-in value `queue`, which never times out."
    ),
    "direct-path-down": "A guest, a mount or a volume uses one path device of the LUN, and a part of that path has failed or was stopped.",
    "last-path-in-maintenance": (
        "The other paths failed after the maintenance began, or a second part was put into maintenance before the first had returned."
    ),
    "maintenance-open": "A maintenance was started with `--expires never`, and no admin ended it after the work.",
    "map-differs": "multipathd has read an option but has not reloaded the map, or ALUA detection takes precedence over the option.",
    "session-without-path": "The LUN is not mapped to this host at that portal, or was mapped after the login.",
    "more-than-peers": "This host has additional adapters, zones or iSCSI sessions, or the other nodes lack some.",
    "unlike-peer": "The nodes are cabled, zoned or logged in differently, and no path count has a majority.",
    "single-failure-domain": (
        "Only one adapter port or one array port is cabled, zoned or logged in. A bond or a group address also looks like one port."
    ),
    # multipathd and other programs
    "not-installed": "The package was removed, or the host was set up without it.",
    "daemon-down": "The service was stopped, has crashed or was not started at boot. Pathmesh does not start a stopped multipathd.",
    "daemon-timeout": "LUNs that do not respond are blocking multipathd, typically during a `reconfigure`.",
    "agent-overloaded": "The host is short of CPU time or is swapping, or `multipath.poll_interval_ms` is too short for this many LUNs.",
    "daemon-garbage": "The reply was truncated or malformed, or another program listens on the configured socket.",
    "permission": "The agent was started by an unprivileged user, or the systemd unit was changed to use one.",
    "command-failed": "multipathd answered `fail`, for example because the map is in use or was removed in the meantime.",
    "program-missing": "The package is absent, or the program is outside the directories that the agent searches.",
    "program-failed": "The file exists, but the operating system refused to execute it. The message contains the system error.",
    "program-timeout": (
        "The program is waiting for a failed path or for an LVM lock. A command that changes something continues in the background."
    ),
    "program-stuck": "An earlier run is reading a map that queues I/O, or an earlier LVM or iSCSI change has not finished.",
    # Applying the configuration
    "foreign-or-edited-file": (
        "An admin or another tool edited one of Pathmesh's files in /etc/multipath/conf.d, or created a file with the same name."
    ),
    "foreign-map-affected": (
        "A LUN was added with an alias that differs from the name of its map in use, or a blacklist rule matches an existing map."
    ),
    "overridden-locally": "A file in /etc/multipath/conf.d sorts after Pathmesh's files. multipathd uses the last value that it reads.",
    "local-file-broken": "The file has a syntax error, such as a missing brace, or a misspelled keyword. The message shows the line.",
    "alias-conflict": "Another map or device-mapper device uses the name. The map of a removed LUN keeps its name while it is in use.",
    "key-registered": "`reservation-key` was changed or removed while this node has a persistent reservation key registered on the LUN.",
    "waiting-io": "A map in use is queueing I/O, and the kernel has removed all its path devices after a long outage.",
    "map-at-risk": (
        "A LUN was resized on the array, and only some paths were rescanned or the new size is smaller. "
        "Or a LUN in use was unmapped, on all array ports or on some, even an unmanaged one. "
        "Or a blacklist rule was added to the host's own files, and matches a path of a map in use."
    ),
    "map-harmed": (
        "`multipathd reconfigure` rebuilds all maps of the host. It can damage a map whose LUN is being resized, as in a forced apply."
    ),
    "reconfigure-pending": "A `reconfigure` checks every path again, which takes a long time with many paths or with paths that time out.",
    "name-needed": "A guest or a file was changed to the new alias before the rollout of that alias had finished.",
    "checker-rejected": "The array does not support the command of the new `path-checker`, or the paths failed during the apply.",
    "reconfigure-failed": "A new option or blacklist rule made multipathd drop or rename a map that was working.",
    "apply-behind": "multipathd is busy, or the apply is postponed because it would damage a map.",
    "wwid-blacklisted": "A blacklist rule matches by something other than the WWID, such as the device node or the vendor.",
    "wwid-create-failed": "LVM or a mount claimed a single path before multipathd did, or the map was removed manually.",
    "render-unsupported-option": "The option or its value needs a later release than this host has, or a higher cluster feature level.",
    "restart-required": "`marginal-pathgroups` was changed to or from `fpin`.",
    "write-failed": "The file system is full or read-only, or another program keeps rewriting /etc/multipath/wwids.",
    "wwids-readonly": "/etc/multipath is on a read-only file system, or the agent has no permission to write there.",
    "udev-not-told": "`udevadm trigger` failed after a LUN was added or removed. The next apply retries it.",
    "purge-failed": "The apply that `pathmesh leave --purge` runs has failed, for example because multipathd is not running.",
    "internal": "The agent hit an unexpected exception, which indicates a bug.",
    # Hosts
    "disabled-cmdline": "The host was booted with a parameter that the multipathd service checks as a start condition.",
    "module-missing": "Nothing has loaded the module since the host booted, or the running kernel does not provide it.",
    "initramfs-stale": "LUNs or multipath's settings were changed after the initramfs was built. Pathmesh never rebuilds it.",
    "boot-name": (
        "`root=/dev/mapper/ALIAS` uses an alias that is defined only in /etc/multipath/conf.d, which is not copied into the initramfs. "
        "Or the root LUN was renamed, and either the initramfs or `root=` still has the old name."
    ),
    "duplicate-multipath-owner": "The host also runs a management tool or storage plugin that maintains its own multipath file.",
    "same-initiator": "The hosts were cloned from one machine or image.",
    "nvme-unit-missing": "A storage has `connect=yes`, but the unit was never installed on this host, or it was disabled.",
    "nvme-unit-inactive": "The unit was stopped, or it was enabled without `--now`. At shutdown, systemd stops only active units.",
    "boot-entry-revoked": "An admin has revoked the portal, or the admin who allowed it was evicted. The agent never removes an entry.",
    "alert-program-unsafe": "The program, or a directory above it, belongs to another user or is writable for one.",
    "alert-failed": "The receiver is unreachable or rejected the alert, or its entry in the settings is wrong.",
    "no-kernel-events": "libudev is missing, or the agent could not open the socket for udev events.",
    "storage-cfg-old": "The cluster file system at /etc/pve is not mounted or does not respond, or Proxmox VE was uninstalled.",
    # Storages
    "vg-missing": "The storage was added before its volume group was created, or `vgname` is mistyped.",
    "lvm-ignores-map": "An LVM filter rejects the map, or LVM uses a devices file to which this LUN was never added.",
    "vg-lun-lost": "The LUN is not visible on this node, or all its paths have failed.",
    "vg-elsewhere": "The group has the system ID of another host, or this node sees a different disk.",
    "vg-on-two-luns": "An array snapshot was mapped before the agent knew its original, or a node has activated the group on the snapshot.",
    "copied-lun": "An array snapshot or clone is mapped to the same host as its original.",
    "shared-autoactivation": "The group was created with LVM's default, which enables autoactivation.",
    "pv-missing": "The group spans several LUNs, and one of them is not visible or has no usable path on this node.",
    "pv-on-path": "LVM scanned the path before the map existed, or the LUN's WWID is not in /etc/multipath/wwids.",
    "duplicate-pv": "LVM does not recognize the paths as parts of a map, and treats each one as a separate disk.",
    "lv-on-path": "LVM autoactivation ran before multipathd claimed the paths, for example at boot or before the LUN was configured.",
    "vg-not-on-base": "`base` refers to the wrong LUN, the group was moved, or this node sees only a copy of the LUN.",
    "duplicate-vg": "A local disk or another LUN contains a different volume group that was created with the same name.",
    "lvm-failed": "An LVM command exited with an error. The message contains LVM's own error text.",
    "lvm-garbage": "LVM printed invalid JSON, or a report without the expected fields.",
    "lvm-blocked": "LVM reads every LUN, so one map that queues I/O or is suspended blocks the query for all volume groups.",
    "map-unknown": "The agent has just started, or has not been able to query multipathd since it started.",
    "task-timeout": "A device or a program does not respond, usually because I/O hangs on a LUN that has no working path.",
    "task-journal": "The disk with the state directory is full, read-only or damaged.",
    "storages-not-looked-at": "The scan for users of the devices keeps failing or does not finish.",
    "session-missing": "The storage lacks `login=yes` or `connect=yes` and nothing else connects it, or the connection has failed.",
    "nvme-key-required": "The array demands in-band authentication (DH-HMAC-CHAP) from this host.",
    "nvme-host-name-unusable": "The host was cloned together with /etc/nvme, or its image lacks these files.",
    "native-multipath-off": "The distribution or an admin has turned it off, so that multipathd can combine the paths.",
    "connected-by-other-software": "Proxmox VE, a storage plugin or nvme-stas has the same subsystem.",
    "connect-deferred": "Another node has a thin pool or a snapshot active on the subsystem, or the module nvme-tcp is not loaded.",
    "nvme-timeouts-differ": "The controller leads to a portal that the storage lacks, or has not been live since the storage was changed.",
    "wait-gets-shorter": "The controllers were connected manually, and the kernel's default of 600 seconds exceeds the storage's.",
    "wait-has-no-effect": "Two storages with connect=yes name one subsystem, and therefore share its controllers.",
    "boot-entry-not-saved": "The root file system is full or read-only.",
    "revocation-may-miss": "The command named an NVMe/TCP portal without its subsystem, or had a typing error.",
    "portal-not-allowed": "The portal was added on an editor node, or an admin revoked its approval.",
    "portal-unreachable": "The portal address is wrong, the storage network is down, or the target is not listening.",
    "login-refused": (
        "The target name is mistyped, the initiator is not authorized on the array, or the CHAP credentials are missing or wrong."
    ),
    "chap-file-refused": "/etc/pathmesh/chap.toml was created without mode 0600, belongs to another user, or contains an invalid entry.",
    "iscsid-down": "The service was stopped or is not enabled, so iscsiadm cannot connect to it.",
    "login-failed": "The agent cannot read or write open-iscsi's records, or iscsiadm returned an error that has no code of its own.",
    "proxmox-lun-degraded": "The LUN has a problem of its own on this node, typically a failed or lost path.",
    "proxmox-lun-lost": "The LUN has no map on this node, or all its paths have failed.",
    "proxmox-missing": "storage.cfg enables the storage on a node that does not have its volume group or device.",
    "proxmox-no-session": "The portal is unreachable, or the target refused the login.",
    "device-missing": "The LUN is not visible here, the configuration has not been applied yet, or udev has not created the link.",
    "wrong-device": "The link in /dev/disk/by-id is out of date and points to a device other than the LUN's map.",
    "no-usable-path": "All paths have failed, are lost or are in standby.",
    "not-caught-up": "The node has reached no other node since it started, is missing changes, was restored, or has left the cluster.",
    "users-unknown": (
        "Another node is offline, has left or does not report this LUN. `dmsetup` may be missing there, or storage tools disabled."
    ),
    "storage-tools-off": "The node's pathmesh.toml disables the use of LVM and open-iscsi.",
    "probe-failed": "The start or the end of the device could not be read.",
    # Options and LUN configuration
    "array-keeps-its-own": "The built-in device table of multipath-tools sets this option for the array.",
    "detected-instead": "The LUN sets `prio` or `path-grouping-policy`, and `detect_prio` or `detect_pgpolicy` takes precedence.",
    "detected-on-some": "The nodes run different releases of multipath-tools. The newer ones enable `detect_pgpolicy` by default.",
    "overrides-access": "The overrides were copied from a multipath.conf with these keywords, or were stored by an older version.",
    "shared-reservation-key": "`reservation-key` was set to a fixed value, which the shared configuration distributes to every node.",
    "map-removed": "Your change removes or disables a configured LUN.",
    "lun-not-seen": "The WWID is mistyped, the LUN is not mapped on the array yet, or no host has scanned for it.",
    "no-wwid": "An older version stored a notation such as `naa.…` or `0x…` without converting it to the WWID.",
    # Cluster
    "joining": "The node has just joined or has a new or restored database, and is still fetching the configuration.",
    "left": "`pathmesh leave` was run on this node.",
    "retired": "An admin ran `pathmesh node retire` or `pathmesh node evict` for this node.",
    "name-taken": "Two hosts joined with the same name, or another host joined with this name in place of this one.",
    "member-forgotten": "This node was restored, and no reachable node has a record of some nodes that it knew before the restore.",
    "trial-open": "A command with --canary was interrupted or could not decide, and no admin has ended its trial.",
    "conflicts": "The same section was changed on two nodes at the same time, or on both sides of a network partition.",
    "config-behind": "The cluster is partly upgraded, and an upgraded node made a new kind of change.",
    "node-too-old": "The node runs a version from before 0.2.20270110012529 (commit 10e54279), and has not been upgraded yet.",
    "level-above": "This node was downgraded after the cluster's feature level was raised.",
    "diverged": (
        "Only one node compacted the record of a removal, a checkpoint is damaged, or a node signed two changes with one change ID."
    ),
    "frozen": "A checkpoint is damaged, or a node signed two different changes with one change ID.",
    "node-behind": "The node's own disk hangs, is full or returns errors, or the network lets only small messages through.",
    "floor-blocked": (
        "A node has been offline for a long time, or was decommissioned without being retired. Changes are kept until all nodes have them."
    ),
    "not-connected": "The other agent is stopped, a firewall blocks its port (TCP 7946 by default), or its `gossip.advertise` is wrong.",
    "reach": "A firewall or a missing route blocks the gossip port (TCP 7946 by default).",
    "endpoint-differs": "The host's address or its `gossip` settings have changed, or this machine is a copy of another node.",
    "address-missing": "The host's address has changed, its interface is down, or the settings were copied from another host.",
    "listener-unreachable": "The setting has a host name that /etc/hosts maps to 127.0.1.1, or it has the IPv4 default on an IPv6 network.",
    "advertises-loopback": "The node was set up with a loopback address, and the cluster now includes other hosts.",
    "disk-low": "Other data has filled the file system that contains `node.state_dir`.",
    "agent-unreachable": (
        "The service is stopped, hangs or failed to start, you have no access to its socket, or the command uses the wrong socket path."
    ),
    "storage-failed": "The disk is full, failing or read-only.",
    "outcome-unknown": "The disk filled up or failed between sending the change and saving it.",
    "equivocation": "A machine was cloned with its keys and state, and both copies are running.",
    "clone": "A virtual machine was cloned, or a backup was restored while the original was still running.",
    "edits-refused": "A change had an unknown author or an invalid signature, or its author has no right to write.",
    "bad-peer": "The node sent malformed messages or invalid signatures, which points to a damaged or modified program.",
    "edits-void": "A node made a change that its role does not permit, after a role change or with a modified program.",
    "edits-impossible": "The node runs a modified or faulty program that ignores the cluster's feature level.",
    "late-edits": "The node made changes before catching up, and the other nodes had already compacted that part of the history.",
    "late-edit-lost": "The node no longer has the role that the change requires, or the only copy of the change was damaged.",
    "snapshot-refused": "The snapshot failed validation, or it omits history that no other node confirms as compacted.",
    "version-mismatch": (
        "The two nodes run versions that are too far apart. A joining node may also not support the cluster's feature level."
    ),
    "message-too-large": "A bug produced a message above the protocol's size limit.",
    "health-cut": "This host has so many LUNs or paths that its health report exceeds the size limit.",
    "health-oversized": "The other node has very many LUNs or paths, and did not shorten its health report to this node's size limit.",
    "names-unavailable": "A user or group lookup failed or timed out, for example because a directory server is unreachable.",
    "metrics-failed": "Another process listens on the port, or the configured address does not exist on this host.",
    "web-failed": "Another process, such as a second agent, listens on the port, or the configured address does not exist on this host.",
    "leave-unheard": "The other nodes were offline or unreachable when `pathmesh leave` ran.",
    "hold-unknown": "The node was restored from a backup during the trial.",
    "edits-fell": "A node was evicted or its leaked keys were replaced, and it had made changes that the admin node had not seen.",
    "ended-writes": "A removed node is still running and making changes, or its keys are being used elsewhere.",
    "slowed": "The node's agent restarts in a loop, or the node makes an unusually large number of changes.",
    "split": "During a network partition, an admin on each side retired the nodes of the other side.",
    "no-admin": "The last admin node was removed, or two admin nodes left at the same time.",
    "names-alike": "Nodes joined with names such as `n1` and `N1`.",
    "edits-damaged": "A stored change no longer matches its signature, which points to a disk or memory error.",
    "edits-mended": "A disk or memory error corrupted a stored change, and another node had an intact copy.",
    # Identity, state directory and startup
    "key-foreign": "The file was copied from another node, or comes from before a key rotation.",
    "key-replaced": "A backup or machine snapshot from before `pathmesh key rotate` was restored.",
    "key-unsigned": "`pathmesh key rotate --leaked` was run, and no admin has signed the new keys yet.",
    "restored": "The whole machine was restored from a backup or reverted to a snapshot, or the database was lost.",
    "cloned": "This machine is a clone or a restored backup of a node that is still running.",
    "database-restored": "A backup was restored, or pathmesh.db was replaced with an older copy.",
    "database-lost": "pathmesh.db was deleted or moved, while the keys and the guard file remained.",
    "database-damaged": "The database file was corrupted, for example by a disk error or an incomplete copy.",
    "guard-missing": "The file was deleted, or the database was copied or restored without it.",
    "guard-damaged": "The file is truncated or corrupted.",
    "guard-mismatch": "The state directory combines a database and a guard file from different nodes.",
    "not-a-member": "The host was never set up or was reinstalled, or `node.state_dir` or `node.keys_dir` points to the wrong directory.",
    "database-corrupt": (
        "The file is corrupted and cannot be replaced automatically, because the guard file is missing or there is no other node."
    ),
    "database-newer": "Pathmesh was downgraded after an upgrade had changed the database format.",
    "database-older": "A development version created the state directory.",
    "database-locked": "A process such as an `sqlite3` shell holds a lock on the file.",
    "database-read-only": "The file system is mounted read-only, or the state directory belongs to another user.",
    "database-refused": "A write violated an integrity constraint of the database.",
    "database-failed": "SQLite reported an I/O error or could not open the file, for example because the command was not run as root.",
    "agent-crashing": "The agent has a bug, has reached the `MemoryMax` of its unit, or is killed by another program.",
    "disk-hangs": "The host boots from a LUN that has lost all paths, a backup has left the file system frozen, or the disk is failing.",
    "disk-full": "The file system that contains `node.state_dir` has no space for the database or its temporary files.",
    "state-dir": "The directory cannot be created, read or written, for example because the command was not run as root.",
    "state-mode": "The directory was created, copied or restored with permissions for the group or for others.",
    "already-running": "The service is running, or an earlier `pathmesh init` or `pathmesh join` has not finished.",
    "guard-unreadable": "The current user has no permission to read the file, or the disk returned an error.",
    "guard-not-written": "The file system is full or read-only, or the state directory belongs to another user.",
    "key-missing": "The file was deleted, the state was restored without the keys, or `node.keys_dir` points to the wrong directory.",
    "key-mode": "The keys were copied or restored without preserving their permissions.",
    "key-unreadable": "The command was not run as root or as the agent's user, or the file's owner changed.",
    "key-malformed": "The file was truncated, edited or overwritten.",
    "key-mismatch": "Only part of a key pair was replaced, for example during a manual copy or restore.",
    "keys-not-written": (
        "The file system is full or read-only, or a custom key directory is missing from `ReadWritePaths` in the systemd unit."
    ),
    "settings-invalid": "pathmesh.toml has a syntax error, an unknown setting or an invalid value.",
    "settings-missing": "The path of the settings file was given explicitly and is mistyped, or the file was moved.",
    "settings-unreadable": "The current user has no permission to read the file, or the path is a directory.",
    "setting-ignored": "`web.public_url` is set for a proxy, but the web page is off because `web.listen` is not set.",
    "secret-file-owner": "The file was written by an ordinary user and then moved or copied with its owner.",
    "directory-blocked": "LVM or open-iscsi was installed after the agent had started, or the directory was deleted and created again.",
    "file-limit": "The cluster has grown, or the agent was started with a low hard limit for open files.",
    "socket-failed": "The agent cannot write to the socket's directory, or the path exists and is not a socket.",
    "socket-in-use": "The service is already running, or two agents on this host have the same socket path.",
    "address-in-use": "An agent is already running on this host, or another service is configured with the same port.",
    "address-not-available": "The host's address changed, its interface is not up yet, or the settings were copied from another host.",
    "address-not-allowed": "The port is privileged, and the agent runs as an unprivileged user.",
    "join-unreachable": (
        "The agent that created the token is stopped, a firewall blocks its join port (TCP 7947 by default), or its name does not resolve."
    ),
    "join-timeout": "The other node is overloaded, or the connection was interrupted after the request was sent.",
    "join-failed": "The other node timed out or hit an error while it processed the request, or these keys already belong to another node.",
    # Retiring LUNs
    "retire-unknown": (
        "multipathd is stopped or busy, LVM hangs on a device, or no path of the LUN responds. "
        "A file server with images of libvirt's guests may hang too: each image is checked, because it can be a symbolic link to the LUN."
    ),
    "retire-boot-disk": "The host boots from the SAN, and the LUN contains its root file system or its boot loader.",
    "retire-in-use": "A guest still runs, a file system is still mounted, or LVM activated the volumes automatically at boot.",
    "retire-listed": (
        "The file system was unmounted or the encrypted volume was closed, or the guest stopped, but the entry remains. "
        "While the adapter of a libvirt pool of the type `scsi` does not exist, every LUN with a volume's number counts as that volume. "
        "Start the pool to distinguish them."
    ),
    "retire-shared-group": "The volume group was extended with this LUN, or the data was moved off it without a `vgreduce` afterwards.",
    "retire-has-volumes": "Stopped guests or templates still have disks on the LUN, or a volume was created after the confirmation.",
    "retire-map-restored": "The LUN is on the target of a Proxmox VE `iscsi` storage that has `managed-multipath`.",
    "retired-map-back": "A program allowed the LUN again, or `find_multipaths` is not `strict` and a scan or a login found the LUN.",
    "retire-not-dead": "The LUN was unmapped for only some hosts or ports, or the paths were down because of an outage that has ended.",
    "retire-maybe-outage": (
        "The fabric or the array is down, or the array removed the whole target together with its last LUN. "
        "After an earlier `--dead`, the map has no devices left through which to ask the array."
    ),
    "retire-users-remain": "Guests and mounts keep a device open after I/O errors, and logical volumes stay active.",
    "retire-device-reused": "The array gave the dead LUN's number to a new disk, and a program uses that disk through the old device.",
    "retire-map-remains": "udev or LVM is probing the map, multipathd is busy, or it created the map again after an event.",
    "retire-devices-remain": "A program began to use a path device, or a path stopped responding and its identity cannot be confirmed.",
    # Rescanning and resizing
    "scsi-failed": "A path stopped responding during the command, or the agent runs with a read-only /sys or without access to /dev.",
    "nvme-failed": "The agent runs with a read-only /sys or without access to /dev, or native multipath is off on the node.",
    "resize-path-down": "A link, a switch or a controller is down. multipathd cannot resize a map while one path has the old size.",
    "lun-unmapped": "The LUN was unmapped or deleted on the array before its devices were removed from the host.",
    "resize-sizes-differ": "The array is still growing the LUN, or a path failed during the rescan.",
    "scan-other-disk": "A LUN was unmapped or given a new number on the array, and another LUN has received its former number.",
    "resize-would-activate": "The node was unreachable when the resize was requested, or LVM cannot read the LUN there.",
    "resize-other-disk": "The LUN was unmapped on the array without being retired, and another LUN was mapped with the same number.",
    "resize-map-failed": "The map was being created, removed or reloaded at the same time, or the kernel rejected its new table.",
    "pvresize-failed": "The LUN is not a physical volume as a whole, LVM sees a copy of it, or its volume group is incomplete.",
    # Simulated multipathd
    "etc-dir": "The simulated multipathd cannot create its files, for example because the directory belongs to another user.",
    "socket": "The path exists and is not a socket, or the simulated multipathd cannot bind to it.",
    "program": "Another file already exists at that path, or its directory is not writable.",
}
