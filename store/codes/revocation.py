"""Problem codes for trust between members: evictions, keys, admins and damaged edits."""

from store.codes.entry import CodeGroup

TRUST_CODES = CodeGroup(
    "Evictions and keys",
    "These problems result from evictions, key rotations and corrupt data. For the procedures, see [Rotate a node's\n"
    "keys](../how-to/nodes.md#rotate-a-nodes-keys) and the steps for a [compromised node](../troubleshooting/compromised-node.md).",
)

EDITS_FELL = TRUST_CODES.warning(
    "edits-fell",
    "changes by an evicted node or an old key were revoked",
    "Review the changes with `pathmesh node revoked`. On an admin node, repeat those that you want to keep, then run `pathmesh node "
    "revoked --confirm`. Until then, the hosts keep their current settings for the affected sections",
)
ENDED_WRITES = TRUST_CODES.warning(
    "ended-writes",
    "changes from a removed node are ignored",
    "Shut down the removed node. If the problem persists, another node is relaying the changes",
)
SLOWED = TRUST_CODES.warning(
    "slowed",
    "a node's changes are delayed because it makes too many or restarts too often",
    "Check whether the node's agent keeps restarting. If you do not trust the node, run `pathmesh node evict NODE` on an admin node",
)
SPLIT = TRUST_CODES.error(
    "split",
    "the cluster has split into two sides that retired each other",
    "Choose the side to keep. "
    "On the other side, run `pathmesh node split` to list its changes since the split, then let its nodes join again",
)
NO_ADMIN = TRUST_CODES.warning(
    "no-admin",
    "the cluster has no admin, so no node can join or be retired",
    "With 3 or more nodes, run `pathmesh node vote NODE` on the others and paste the votes into `pathmesh node promote -` on NODE. "
    "With fewer, run `systemctl stop pathmesh && pathmesh cluster force-new` on NODE",
)
NAMES_ALIKE = TRUST_CODES.warning(
    "names-alike",
    "node names differ only in case, so they are the same host name",
    "Keep only one of the nodes. Run `pathmesh node retire NODE` on an admin node that you keep. "
    "A retired node can join again under another name",
)
EDITS_DAMAGED = TRUST_CODES.error(
    "edits-damaged",
    "this node is read-only and applies nothing because stored changes are damaged",
    "Make another node reachable, so that this node can fetch the changes again. "
    "If there is no other node, restore a backup or run `pathmesh cluster force-new`",
)
EDITS_MENDED = TRUST_CODES.warning(
    "edits-mended",
    "damaged changes on this node's disk were fetched again",
    "Check this node's disk and memory",
)
KEY_FOREIGN = TRUST_CODES.error(
    "key-foreign",
    "a key file does not match this node's registered key",
    "Restore this node's own key file. If you no longer have it, retire the node and let it join again",
)
KEY_REPLACED = TRUST_CODES.error(
    "key-replaced",
    "this node is read-only because it uses keys that were replaced",
    "Restore a backup that was made after the key rotation, or let the node join again. "
    "`pathmesh doctor` <place:on that node> lists the commands",
    outdates_view=True,
)
KEY_UNSIGNED = TRUST_CODES.warning(
    "key-unsigned",
    "the other nodes have not accepted this node's new keys yet",
    "Run `pathmesh key status` on this node, and paste its request into `pathmesh key accept -` on another admin node",
)
