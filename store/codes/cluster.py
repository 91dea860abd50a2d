"""Problem codes for a node's membership, its connections, the edit log, and data received from peers."""

from store.codes.entry import CodeGroup

MEMBERSHIP_CODES = CodeGroup("Cluster problems", "`pathmesh doctor` reports these problems. `pathmesh status` lists those that persist.")

JOINING = MEMBERSHIP_CODES.warning(
    "joining",
    "this node has not received the cluster's configuration yet",
    "Wait a moment. If the problem persists, check that another node is reachable from this node",
    outdates_view=True,
)
CATCHING_UP = MEMBERSHIP_CODES.info(
    "catching-up",
    "this node is far out of date and is fetching a snapshot",
    outdates_view=True,
)
LEFT = MEMBERSHIP_CODES.warning(
    "left",
    "this node has left the cluster, is read-only and no longer changes its host",
    "To remove the configuration from the host, run `pathmesh leave --purge` on that node. `pathmesh doctor` shows how to join again",
    outdates_view=True,
)
RETIRED = MEMBERSHIP_CODES.error(
    "retired",
    "this node was retired from the cluster and is read-only",
    "Stop the agent, or let the node join again. `pathmesh doctor` <place:on that node> lists the commands",
    outdates_view=True,
)
NAME_TAKEN = MEMBERSHIP_CODES.error(
    "name-taken",
    "this node is read-only because another node has its name",
    "Let this node join again under another name. `pathmesh doctor` <place:on that node> lists the commands",
    outdates_view=True,
)
MEMBER_FORGOTTEN = MEMBERSHIP_CODES.warning(
    "member-forgotten",
    "this host keeps settings from nodes that the cluster no longer knows",
    "Start those nodes if they still exist. If they were removed permanently, run `pathmesh apply --now --allow-removals`",
)
TRIAL_OPEN = MEMBERSHIP_CODES.warning(
    "trial-open",
    "a trial has been open for over an hour, so the held nodes apply no changes",
    "Check it with `pathmesh config rollout`, then run `pathmesh config rollout --continue` or `pathmesh config rollout --abort`",
)
MAINTENANCE_OPEN = MEMBERSHIP_CODES.warning(
    "maintenance-open",
    "a maintenance without an expiry is still open an hour after its part returned",
    "If the work is finished, end the maintenance. `pathmesh status` lists the parts in maintenance",
)
CONFLICTS = MEMBERSHIP_CODES.warning(
    "conflicts",
    "the configuration has conflicting changes",
    "Run `pathmesh conflicts` to compare the versions, then resolve each conflict",
)
CONFIG_BEHIND = MEMBERSHIP_CODES.error(
    "config-behind",
    "this node is too old for some changes, so it is read-only and applies nothing",
    "Upgrade Pathmesh on this node",
)
NODE_BEHIND = MEMBERSHIP_CODES.warning(
    "node-behind",
    "the node is online, but lacks a change and has stored none for a minute or more",
    "Run `pathmesh doctor` <place:on that node>, and check that the disk of its state directory works and has space",
    harmless_in_trial=True,
)
LEVEL_ABOVE = MEMBERSHIP_CODES.error(
    "level-above",
    "this version does not support the cluster's feature level",
    "Upgrade Pathmesh on this node",
)
NODE_TOO_OLD = MEMBERSHIP_CODES.error(
    "node-too-old",
    "the node's version is too old, so renames, create-vg and pvresize are refused",
    "Upgrade Pathmesh on that node. If it is gone for good, retire it with `pathmesh node retire NODE`",
)
DIVERGED = MEMBERSHIP_CODES.error(
    "diverged",
    "two nodes have the same changes but different configurations",
    "Keep the state directories of both nodes and report a bug. Pathmesh repairs the difference automatically if possible",
)
FROZEN = MEMBERSHIP_CODES.error(
    "frozen",
    "this node applies nothing because it has diverged irreparably from another node",
    "Keep the state directories of both nodes and report a bug. Then let the node with the wrong state join again",
)
FLOOR_BLOCKED = MEMBERSHIP_CODES.warning(
    "floor-blocked",
    "an offline node blocks the compaction of the change log",
    "Bring the node online. If it was removed permanently, run `pathmesh node retire NODE` on an admin node",
)
NOT_CONNECTED = MEMBERSHIP_CODES.warning(
    "not-connected",
    "the connection to another node is down in one or both directions",
    "Check that the other agent is running and that both nodes can reach each other's gossip port. Run `pathmesh node reach` for details",
)
REACH = MEMBERSHIP_CODES.warning(
    "reach",
    "two nodes cannot communicate in one or both directions",
    "Run `pathmesh node reach` on each of the two nodes to see why its connection fails",
)
ENDPOINT_DIFFERS = MEMBERSHIP_CODES.warning(
    "endpoint-differs",
    "this node's registered address differs from the one that it advertises",
    "The other nodes switch automatically once the old address is unreachable, and no restart is needed. "
    "If they do not, run `pathmesh node find NODE ADDRESS` on another node. A copy of another machine must join again under a new name",
)
ADVERTISES_LOOPBACK = MEMBERSHIP_CODES.error(
    "advertises-loopback",
    "this node is registered with a loopback address",
    "Set `gossip.advertise` to an address that the other nodes can reach, then run `systemctl restart pathmesh`",
)
ADDRESS_MISSING = MEMBERSHIP_CODES.warning(
    "address-missing",
    "this host does not have the address that its node advertises",
    "If the host's address has changed, replace the old address in the `gossip` settings, then run `systemctl restart pathmesh`",
)
LISTENER_UNREACHABLE = MEMBERSHIP_CODES.error(
    "listener-unreachable",
    "this node listens only on addresses that other hosts cannot reach",
    "Set `gossip.listen` and `gossip.join_listen` to an external address or a wildcard, then run `systemctl restart pathmesh`",
)
DISK_LOW = MEMBERSHIP_CODES.warning(
    "disk-low",
    "the state directory's disk is nearly full",
    "Free some disk space. The agent cannot save changes when the disk is full",
)
AGENT_UNREACHABLE = MEMBERSHIP_CODES.error(
    "agent-unreachable",
    "the agent on this node is not responding",
    "Run `systemctl status pathmesh` <place:on this host>. To use the agent's socket, you must be root or in the group pathmesh",
)

ALARM_CODES = CodeGroup(
    "Background failures",
    "When a background task fails, the agent logs a warning and records an event. `pathmesh status` lists the problem for one hour. The\n"
    "codes in the sections above can also be reported in this way.",
)

STORAGE_FAILED = ALARM_CODES.error(
    "storage-failed",
    "the change was discarded because the database could not be written",
    "Check the free space, the mount options, the health of the disk and the owner of the state directory. "
    "Do not restart the agent until it can write there",
)
OUTCOME_UNKNOWN = ALARM_CODES.error(
    "outcome-unknown",
    "the change could not be saved here, but other nodes may have received it",
    "Run `pathmesh config history` on another node before you repeat the change. Then check this node's disk",
)
EQUIVOCATION = ALARM_CODES.error(
    "equivocation",
    "a node is running twice and has signed contradictory states",
    "Stop one of the two agents. A cloned machine must join as a new node",
)
CLONE = ALARM_CODES.error(
    "clone",
    "two agents used the same node identity, and the newer one was ignored",
    "If the copy is still running, stop its agent, or let it join again under another name. To find it, run `pathmesh doctor` "
    "<fixed:on each host> that was cloned or restored from that node. After the copy has stopped, this problem is shown for up to an hour",
)
EDITS_REFUSED = ALARM_CODES.warning(
    "edits-refused",
    "damaged or forged changes from another node were rejected",
    "Check whether another node runs a modified or damaged version of Pathmesh",
)
BAD_PEER = ALARM_CODES.warning(
    "bad-peer",
    "another node sent damaged or invalid data",
    "Check that node and its version of Pathmesh",
)
EDITS_VOID = ALARM_CODES.warning(
    "edits-void",
    "changes are ignored because their author's role does not permit them",
    "Check the author's role, which may have been lowered since the change",
)
EDITS_IMPOSSIBLE = ALARM_CODES.warning(
    "edits-impossible",
    "changes are ignored because they are invalid at this feature level",
    "Retire the node that made the changes, because it runs a modified version of Pathmesh",
)
LATE_EDITS = ALARM_CODES.warning(
    "late-edits",
    "changes from an out-of-date node arrived late and are kept as conflicts",
    "Run `pathmesh conflicts` to review the changes",
)
LATE_EDIT_LOST = ALARM_CODES.warning(
    "late-edit-lost",
    "a change made on this node arrived too late and was lost",
    "Check `pathmesh config history`, then repeat the change",
)
SNAPSHOT_REFUSED = ALARM_CODES.warning(
    "snapshot-refused",
    "a snapshot from another node was rejected",
    "Check the version of the node that sent the snapshot. The agent automatically asks another node",
)
VERSION_MISMATCH = ALARM_CODES.warning(
    "version-mismatch",
    "two nodes have no protocol version in common",
    "Upgrade Pathmesh on the node with the older version",
)
MESSAGE_TOO_LARGE = ALARM_CODES.warning(
    "message-too-large",
    "a message was too large to be sent",
    "Report this as a bug",
)
HEALTH_CUT = ALARM_CODES.warning(
    "health-cut",
    "details are omitted because this node's health report is too large",
    "Reduce the number of LUNs or paths on the node",
)
HEALTH_OVERSIZED = ALARM_CODES.warning(
    "health-oversized",
    "another node's health report exceeds the size limit",
    "Reduce the number of LUNs or paths on that node",
)
NAMES_UNAVAILABLE = ALARM_CODES.warning(
    "names-unavailable",
    "write permission cannot be checked because the name service is not responding",
    "Try again, or make the change as root on the node. Test the name service with `getent passwd` and `getent group`",
)
METRICS_FAILED = ALARM_CODES.warning(
    "metrics-failed",
    "the metrics port cannot be opened",
    "Free the port, and the agent opens it automatically. To use another port, change `metrics.listen` and restart the agent",
)
WEB_FAILED = ALARM_CODES.warning(
    "web-failed",
    "the web page's port cannot be opened",
    "Free the port, and the agent opens it automatically. To use another port, change `web.listen` and restart the agent",
)
LEAVE_UNHEARD = ALARM_CODES.warning(
    "leave-unheard",
    "this node has left, but no other node has confirmed this yet",
    "Keep the agent running so that it can retry, or run `pathmesh node retire NODE` on an admin node",
)
NO_RECORDING = ALARM_CODES.info(
    "no-recording",
    "this agent does not record a protocol trace",
)
