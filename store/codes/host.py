"""Problem codes for applying the configuration to a host: multipathd, the programs that the agent runs, and apply results."""

from store.codes.advice import Advice, Role, Step
from store.codes.distributions import (
    for_each_distribution,
    initramfs_step,
    run_install,
    start_daemon,
)
from store.codes.entry import CodeGroup, Effect
from store.codes.precautions import CHECK_NAMES, RECONFIGURE
from store.wording import capitalized

DAEMON_CODES = CodeGroup(
    "multipathd and other programs",
    "These codes explain why an apply failed, or why a state is unknown.",
    hides_state=True,
    follows_restart=True,
)

NOT_INSTALLED = DAEMON_CODES.error(
    "not-installed",
    "multipath-tools is not installed",
    for_each_distribution(lambda host: f"{run_install('multipath-tools', host)}. A node without LUNs does not need the package"),
)
DAEMON_DOWN = DAEMON_CODES.error(
    "daemon-down",
    "multipathd is not running",
    for_each_distribution(lambda host: f"{start_daemon(host)}. To find out why it stopped, see `journalctl -u multipathd`"),
)
DAEMON_TIMEOUT = DAEMON_CODES.error(
    "daemon-timeout",
    "multipathd is not responding",
    "Check for paths in the state `i/o pending`, and for hung tasks in the kernel log. multipathd is stuck or very busy",
)
AGENT_OVERLOADED = DAEMON_CODES.error(
    "agent-overloaded",
    "the agent lacks the CPU time, memory or file descriptors to query multipathd",
    "Check the node's CPU load and swap usage, and the service's limits for CPU time and open files. The agent retries automatically",
    harmless_in_trial=True,
)
DAEMON_GARBAGE = DAEMON_CODES.error(
    "daemon-garbage",
    "multipathd's reply cannot be parsed",
    "Check that the multipathd socket in the node's settings is correct",
)
PERMISSION = DAEMON_CODES.error(
    "permission",
    "permission denied because the agent is not running as root",
    "Run the agent as root. Check its unit with `systemctl cat pathmesh`",
)
COMMAND_FAILED = DAEMON_CODES.error(
    "command-failed",
    "multipathd rejected a command",
    "See `journalctl -u multipathd` for the cause",
)
PROGRAM_MISSING = DAEMON_CODES.error(
    "program-missing",
    "a required program is not installed",
    "Install the package that contains the program (lvm2, open-iscsi, dmsetup, udev or util-linux)",
)
PROGRAM_FAILED = DAEMON_CODES.error(
    "program-failed",
    "a program cannot be started",
    "Run the program manually on the node to see the error",
)
PROGRAM_TIMEOUT = DAEMON_CODES.warning(
    "program-timeout",
    "a program timed out",
    "Run `pathmesh matrix` to check for LUNs that do not respond",
)
PROGRAM_STUCK = DAEMON_CODES.error(
    "program-stuck",
    "a program is blocked by a device that does not respond",
    "Run `pathmesh matrix` to find a map that queues I/O without a usable path, then restore one of its paths",
)

APPLY_CODES = CodeGroup(
    "Apply",
    "`pathmesh apply` shows the result on this node, and `pathmesh status` shows it for every node. Some codes only add information and\n"
    "do not mean that the apply failed.",
)

MONITOR_MODE = APPLY_CODES.info(
    "monitor-mode",
    "the node is in monitor mode, so Pathmesh changes nothing on its host",
    'To let Pathmesh manage the host, check `pathmesh render --diff` <place:there>, set `multipath.mode = "manage"` in its settings, '
    "and restart its agent",
)
HOLD_UNKNOWN = APPLY_CODES.warning(
    "hold-unknown",
    "the configuration to keep during the trial is unknown, so nothing is applied",
    "Run `pathmesh config rollout` to see the trial, and continue or abort it",
)
EARLIER_FILES = APPLY_CODES.info(
    "earlier-files",
    "files that Pathmesh wrote before the node entered monitor mode are still on the host",
    "The drop-ins among them stay in effect, but Pathmesh no longer updates them. "
    "Before you delete a drop-in, copy all its aliases, and the options that you need, into your own multipath configuration. "
    f"Afterwards, {RECONFIGURE}",
)
FOREIGN_OR_EDITED_FILE = APPLY_CODES.error(
    "foreign-or-edited-file",
    "a managed file was modified outside Pathmesh and is not overwritten",
    "Copy the aliases that were added by hand into a file with another name, and other settings to keep into the overrides. "
    "Move the file away. Do not reload multipathd until Pathmesh has written the file again, because a rename can unmount a map",
)
FOREIGN_MAP_AFFECTED = APPLY_CODES.error(
    "foreign-map-affected",
    "the apply is blocked because it would rename, remove or hide maps in use",
    "Add the LUN with the current name of its map, or stop using the map before you rename it. "
    "If a rule in the overrides matches the map, narrow the rule",
)
OVERRIDDEN_LOCALLY = APPLY_CODES.error(
    "overridden-locally",
    "another file on the host overrides an option that Pathmesh sets",
    "Remove the option from the other file, which is usually in /etc/multipath/conf.d. "
    "If a program such as Proxmox VE generates that file, change the option in that program instead",
)
LOCAL_VALUE = APPLY_CODES.info(
    "local-value",
    "a value from the host's own files applies, because the configuration does not set the option",
    "Pathmesh never edits that file. To use another value, set the option in Pathmesh",
    harmless_in_trial=True,
)
LOCAL_FILE_BROKEN = APPLY_CODES.warning(
    "local-file-broken",
    "another multipath configuration file on the host has errors",
    "Correct the file, or the settings of the program that generates it. Run `multipath -t` to see how multipathd reads it. "
    f"Before multipathd reloads, {CHECK_NAMES}",
)
FIND_MULTIPATHS_HOST = APPLY_CODES.info(
    "find-multipaths-host",
    "the host's own find_multipaths applies instead of `strict`",
    'No action is required. To create maps only for LUNs in the allow-list, set multipath.find_multipaths = "strict" on this node',
)
FIND_MULTIPATHS_PINNED = APPLY_CODES.info(
    "find-multipaths-pinned",
    "a LUN has no map, because `strict` replaces the host's own find_multipaths",
    'If a storage plugin or CSI driver attaches the LUN, set multipath.find_multipaths = "host" on this node and restart its agent. '
    'Otherwise add the LUN with `pathmesh lun add WWID`, or set multipath.find_multipaths = "strict" to end this note',
)
ALIAS_CONFLICT = APPLY_CODES.error(
    "alias-conflict",
    "the alias is already in use on the host",
    "Choose another alias",
)
NAME_KEPT = APPLY_CODES.info(
    "name-kept",
    "a map keeps its old name, because a rename could stop a mount, break an entry or change what LVM sees",
    "Do not use the new name in any file yet. Replace the old name in the guests and files that have it with the map's dm-uuid link, "
    "and stop the map's mounts, automounts, encrypted volumes and bound units. Then run `pathmesh apply --now` <place:on that node>, or "
    "leave the map unused for two minutes. A reboot renames only a map that the boot does not mount and whose old name is in no file. "
    "If the map is never free, undo the change of the alias or setting",
    not_in_effect=True,
)
NAME_NEEDED = APPLY_CODES.warning(
    "name-needed",
    "a guest or an entry uses the new name of a map that still keeps its old one",
    "Change the guest or the entry to the map's dm-uuid link in /dev/disk/by-id before the guest or the host starts again. "
    "To complete the rename instead, follow the step in `pathmesh apply` <place:on that node>",
    no_incident=True,
)
QUEUEING_KEPT = APPLY_CODES.info(
    "queueing-kept",
    "a map keeps its longer queueing, because its I/O could fail otherwise",
    "Run `pathmesh apply` <place:on that node> to see why, and until when",
    not_in_effect=True,
)
ACTIVATION_RISK = APPLY_CODES.info(
    "activation-risk",
    "LVM may activate a thin pool or a snapshot that another node has active",
    "Leave the volume out of `auto_activation_volume_list` in the node's LVM settings",
)
KEY_REGISTERED = APPLY_CODES.error(
    "key-registered",
    "the change would replace or remove a registered reservation key",
    "Unregister the key first with `mpathpersist --out --register-ignore --param-sark=0 /dev/mapper/MAP`, or revert the change",
)
PRUNE_DEFERRED = APPLY_CODES.info(
    "prune-deferred",
    "a removal is postponed, usually because the device is in use",
    "The removal continues automatically when the cause is resolved",
    not_in_effect=True,
)
WAITING_IO = APPLY_CODES.error(
    "waiting-io",
    "the apply is postponed because it would fail queued I/O",
    Advice.of(
        "Restore a path",
        Step("If the array has removed the LUN, run `pathmesh lun retire WWID --dead`", Role.LOSES_DATA, retires="WWID"),
        Step("To fail the queued I/O instead, which loses its data, run `multipathd disablequeueing map MAP`", Role.LOSES_DATA),
    ),
    harmless_in_trial=True,
)
MAP_AT_RISK = APPLY_CODES.warning(
    "map-at-risk",
    "the apply is postponed because it could damage a map or another disk",
    "Run `pathmesh apply` to see the map and the repair. The apply continues automatically after the repair",
    harmless_in_trial=True,
)
MAP_HARMED = APPLY_CODES.warning(
    "map-harmed",
    "an apply unintentionally removed or shrank a map, or changed its queueing",
    "Check the map with `multipath -ll`. This warning ends after 15 minutes, or when you run `pathmesh apply --now` <place:on that node>",
)
MAP_CHANGED = APPLY_CODES.info(
    "map-changed",
    "an apply had a harmless side effect on a map",
    "No action is required. This message is shown for 15 minutes",
)
RECONFIGURE_PENDING = APPLY_CODES.warning(
    "reconfigure-pending",
    "multipathd is still reloading its configuration",
    "Check for paths in the state `i/o pending`, because unresponsive LUNs delay the reload. The apply continues automatically",
    follows_restart=True,
    harmless_in_trial=True,
)
RECONFIGURE_FAILED = APPLY_CODES.error(
    "reconfigure-failed",
    "multipathd rejected the new configuration or dropped maps because of it",
    "See `journalctl -u multipathd` and `multipathd show blacklist` for the cause. The previous files were restored",
)
RETRY_CHECKER = Step(
    "To try the same one again, run `pathmesh apply --now` <place:on that node>, "
    "which interrupts the map's I/O if the array rejects the checker",
    Role.LOSES_DATA,  # a map that does not queue fails its writes meanwhile
)
CHECKER_REJECTED = APPLY_CODES.error(
    "checker-rejected",
    "a new path checker failed all paths and was rolled back, so later changes wait",
    Advice.of("Revert the change, or select another checker", RETRY_CHECKER),
)
APPLY_BEHIND = APPLY_CODES.warning(
    "apply-behind",
    "the configuration has not been applied for a minute or more",
    "Run `pathmesh apply` to see what the node is waiting for",
    follows_restart=True,
    harmless_in_trial=True,
)
WWID_NOT_VISIBLE = APPLY_CODES.info(
    "wwid-not-visible",
    "a LUN is not visible on this node",
    "If the node should see the LUN, check its zoning, LUN masking and iSCSI sessions",
)
WWID_BLACKLISTED = APPLY_CODES.error(
    "wwid-blacklisted",
    "the paths of a LUN are blacklisted in multipathd",
    "Run `multipathd show blacklist` to find the rule. Pathmesh's blacklist exception overrides only rules that match by WWID",
)
WWID_CREATE_FAILED = APPLY_CODES.error(
    "wwid-create-failed",
    "the paths of a LUN are visible, but multipathd did not create a map",
    "Run `pathmesh apply --now` to create the map. A path device that is mounted or in a volume group cannot be part of a map. "
    "See `journalctl -u multipathd` for other causes",
)
RENDER_UNSUPPORTED_OPTION = APPLY_CODES.warning(
    "render-unsupported-option",
    "an option is skipped because the installed multipath-tools do not support it",
    "Upgrade multipath-tools, or remove the option",
    not_in_effect=True,
)
RESTART_REQUIRED = APPLY_CODES.warning(
    "restart-required",
    "an option takes effect only after multipathd restarts",
    f"At a convenient time, {CHECK_NAMES}. Only then run `systemctl restart multipathd`",
    not_in_effect=True,
)
WRITE_FAILED = APPLY_CODES.error(
    "write-failed",
    "a file could not be written",
    "Check the disk, the mount options and the file's owner",
)
WWIDS_READONLY = APPLY_CODES.error(
    "wwids-readonly",
    "the allow-list (wwids file) cannot be written",
    "Make the file and its directory writable for the agent, which runs as root",
)
UDEV_NOT_TOLD = APPLY_CODES.warning(
    "udev-not-told",
    "udev could not be triggered to rescan the paths of LUNs",
    "Check udev with `systemctl status systemd-udevd`. Then run `pathmesh apply --now`, which repeats the trigger",
)
PURGE_FAILED = APPLY_CODES.error(
    "purge-failed",
    "Pathmesh's settings could not all be removed, so the host is unchanged",
    "Fix the error in the message, then try again",
)
INTERNAL = APPLY_CODES.error(
    "internal",
    "an internal error occurred in Pathmesh",
    "Report this as a bug, and include the details from `journalctl -u pathmesh`",
)
STOPPING = APPLY_CODES.info(
    "stopping",
    "the agent is stopping",
    "Try again when the agent is running",
    harmless_in_trial=True,
)

NODE_NOTE_CODES = CodeGroup("Host problems", "`pathmesh status` lists these problems. They do not affect the state of any LUN.")

DISABLED_CMDLINE = NODE_NOTE_CODES.error(
    "disabled-cmdline",
    "multipath is disabled on the kernel command line",
    "Remove `nompath` or `multipath=off` from the boot loader configuration and reboot. Until then, multipathd does not start",
    hides_state=True,
    reboot=Effect.DOUBTS,
)
MODULE_MISSING = NODE_NOTE_CODES.error(
    "module-missing",
    "the kernel module dm_multipath is not loaded",
    "Run `modprobe dm_multipath`",
    hides_state=True,
)
INITRAMFS_STALE = NODE_NOTE_CODES.warning(
    "initramfs-stale",
    "the multipath files in the initramfs are out of date",
    initramfs_step(
        lambda rebuild: f"{capitalized(rebuild)} before the next reboot. The host uses these files until the root file system is mounted"
    ),
    harmless_in_trial=True,
    reboot=Effect.DOUBTS,
)
BOOT_NAME = NODE_NOTE_CODES.error(
    "boot-name",
    "the next boot will fail because the initramfs lacks the root device's alias",
    initramfs_step(
        lambda rebuild: f"Define the alias from `root=` in `/etc/multipath.conf`, then {rebuild}. See docs/how-to/audit.md#boot-from-san"
    ),
    reboot=Effect.REFUTES,
)
DUPLICATE_MULTIPATH_OWNER = NODE_NOTE_CODES.warning(
    "duplicate-multipath-owner",
    "another program on this host sets the same multipath options as Pathmesh",
    "Manage these options with only one of the two programs",
)
CLOCK_SKEW = NODE_NOTE_CODES.info(
    "clock-skew",
    "the clocks of the nodes differ",
    "Synchronize the clocks. Only displayed times are affected",
)
SAME_INITIATOR = NODE_NOTE_CODES.warning(
    "same-initiator",
    "several hosts have the same iSCSI initiator name, NVMe host NQN or host ID",
    "For iSCSI, put a name from `iscsi-iname` into /etc/iscsi/initiatorname.iscsi. For NVMe, put a new random UUID into /etc/nvme/hostid, "
    "and replace a shared host NQN in /etc/nvme/hostnqn by nqn.2014-08.org.nvmexpress:uuid: with that UUID. Allow the new name on the "
    "array, and reboot the host when it is empty. Until then, the array treats the hosts as one, and a login by one can end the session "
    "of the other",
    failover=Effect.DOUBTS,
)
NVME_UNIT_MISSING = NODE_NOTE_CODES.warning(
    "nvme-unit-missing",
    "nothing connects an NVMe/TCP storage at boot",
    "Run `pathmesh storage install-nvme-unit` as root. Without that unit, mounts can fail at boot, and the shutdown can hang",
    harmless_in_trial=True,
)
NVME_UNIT_INACTIVE = NODE_NOTE_CODES.warning(
    "nvme-unit-inactive",
    "the unit for NVMe/TCP is enabled but not active, so the shutdown can hang",
    "Run `systemctl start pathmesh-nvme.service` as root",
    harmless_in_trial=True,
)
BOOT_ENTRY_REVOKED = NODE_NOTE_CODES.warning(
    "boot-entry-revoked",
    "the boot still connects an NVMe/TCP portal whose approval is revoked",
    "Check that no mount, volume or guest needs this portal at boot. Then run the command in the message as root. It disconnects nothing",
    harmless_in_trial=True,
)
DISK_HANGS = NODE_NOTE_CODES.error(
    "disk-hangs",
    "writes to the agent's state directory hang",
    "Restore the disk below that directory, or thaw its file system if it is frozen. Do not restart the agent: it keeps reporting, "
    "and catches up when the disk returns",
)
DISK_SLOW = NODE_NOTE_CODES.info(
    "disk-slow",
    "writes to the agent's state directory are slow",
    "Check the load and the health of that disk. It delays changes, and the start and the stop of the agent",
)
AGENT_CRASHING = NODE_NOTE_CODES.warning(
    "agent-crashing",
    "the agent keeps crashing",
    "Run `journalctl -u pathmesh -n 200` to see why it ended. The host's I/O is not affected, but its paths are not watched meanwhile",
)
ALERT_FAILED = NODE_NOTE_CODES.warning(
    "alert-failed",
    "an alert could not be sent",
    "Fix the receiver, or fix `[alerts]` in the node's settings and restart its agent. Then run `pathmesh alerts test`",
    harmless_in_trial=True,
)
ALERT_PROGRAM_UNSAFE = NODE_NOTE_CODES.warning(
    "alert-program-unsafe",
    "the alert program is not run, because other users can replace it",
    "Check that nobody has changed the program, and protect it as `pathmesh settings check` <place:on that node> shows. "
    "Then run `pathmesh alerts test`",
    harmless_in_trial=True,
)
NO_ALERTS = NODE_NOTE_CODES.info(
    "no-alerts",
    "the node has no alert destination to test",
    "Set `alerts.mail_to`, `alerts.notify`, `alerts.webhook` or `alerts.program` in the node's settings, and restart its agent",
)
SESSION_OFFLINE = NODE_NOTE_CODES.info(
    "session-offline",
    "an iSCSI session is not logged in and has no disk",
    "If the host should use this portal, check the network and the array's port. Otherwise the session is left over, and does no harm",
)
FEW_ALERT_SENDERS = NODE_NOTE_CODES.info(
    "few-alert-senders",
    "no node, or only one, has an alert destination",
    "Unless your monitoring runs `pathmesh check`, add the same `[alerts]` to the settings of at least two nodes, and restart their agents",
)
STORAGE_NOT_MONITORED = NODE_NOTE_CODES.info(
    "storage-not-monitored",
    "nodes have an iSCSI target, an NVMe subsystem or a shared volume group that is no storage",
    "Run `pathmesh doctor` for the command that adds the storage",
)
SETTINGS_CHANGED = NODE_NOTE_CODES.info(
    "settings-changed",
    "the settings file has changed since the agent started",
    "Run `pathmesh settings check`, and then `systemctl restart pathmesh`",
)
UNIT_NOT_ENABLED = NODE_NOTE_CODES.info(
    "unit-not-enabled",
    "pathmesh.service is not enabled, so this host has no agent after a reboot",
    "Run `systemctl enable --now pathmesh` <place:on that node>",
)
NO_KERNEL_EVENTS = NODE_NOTE_CODES.warning(
    "no-kernel-events",
    "kernel events cannot be received, so changes are detected only by polling",
    for_each_distribution(lambda host: f"{run_install('libudev1', host)}. The agent retries automatically"),
)
STORAGE_CFG_OLD = NODE_NOTE_CODES.warning(
    "storage-cfg-old",
    "storage.cfg or multipath.cfg is unreadable, so its last known content is used",
    'Check that pmxcfs is running with `systemctl status pve-cluster`. If Proxmox VE was uninstalled, set `proxmox.storage_cfg` to ""',
    harmless_in_trial=True,
)
