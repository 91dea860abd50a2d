"""Problem codes for trust between members: evictions, keys, admins and damaged edits."""

from store.codes.entry import CodeGroup

TRUST_CODES = CodeGroup(
    "Evictions and keys",
    "These problems result from evictions, key rotations and corrupt data. For the procedures, see [Rotate a node's\n"
    "keys](../how-to/keys.md) and the steps for a [compromised node](../troubleshooting/compromised-node.md).",
)

EDITS_FELL = TRUST_CODES.warning(
    "edits-fell",
    "edits of an evicted member or an old key were revoked; hosts keep their current settings for those entries",
    "Änderungen sind mit einem ausgeschlossenen Mitglied gefallen; die Hosts behalten dort, was sie haben",
    "review `pathmesh member fallen`. On an admin node, re-enter the changes to keep, then run `pathmesh member fallen --confirm`",
)
ENDED_WRITES = TRUST_CODES.warning(
    "ended-writes",
    "edits came of a node that is no member any more; they change nothing",
    "es kamen Änderungen eines Knotens, der kein Mitglied mehr ist; sie bewirken nichts",
    "switch that node off. If this continues, a member is relaying the edits",
)
SLOWED = TRUST_CODES.warning(
    "slowed",
    "a member writes more than its share of the log or of new actors: its edits wait",
    "ein Mitglied schreibt mehr als seinen Anteil am Protokoll oder an neuen Akteuren: seine Änderungen warten",
    "Check whether its agent keeps restarting. If you do not trust it, run `pathmesh member evict NODE` on an admin node",
)
SPLIT = TRUST_CODES.error(
    "split",
    "two sides have retired each other, and both are still running",
    "zwei Seiten haben einander entlassen, und beide machen weiter",
    "choose the side that stays; on the other `pathmesh member split` lists what was written since, then its nodes join again",
)
NO_ADMIN = TRUST_CODES.warning(
    "no-admin",
    "the cluster has no admin, so no node can join or be retired",
    "kein Mitglied ist Admin: niemand kann beitreten oder entlassen werden",
    "With 3 or more members, run `pathmesh member vote NODE` on the others and paste the votes into `pathmesh member promote -` on NODE. "
    "With fewer, run `systemctl stop pathmesh && pathmesh cluster anew` on NODE",
)
NAMES_ALIKE = TRUST_CODES.warning(
    "names-alike",
    "names of members differ only in upper and lower case, so as host names they are the same",
    "Namen von Mitgliedern unterscheiden sich nur in Groß- und Kleinschreibung, als Hostnamen sind sie also gleich",
    "keep one of them: `pathmesh member retire NODE` on an admin node that stays; a retired node can join again under another name",
)
EDITS_DAMAGED = TRUST_CODES.error(
    "edits-damaged",
    "edits are damaged on this node's disk: it is read-only, and its host stays as it is",
    "Änderungen sind auf der Platte dieses Knotens beschädigt: er kann nur lesen, und sein Host bleibt, wie er ist",
    "the node fetches them as soon as a peer is reachable. A node without peers needs a backup, or `pathmesh cluster anew`",
)
EDITS_MENDED = TRUST_CODES.warning(
    "edits-mended",
    "edits were damaged on this node's disk, and were fetched again",
    "Änderungen waren auf der Platte dieses Knotens beschädigt und wurden neu geholt",
    "look at this node's disk and memory",
)
KEY_FOREIGN = TRUST_CODES.error(
    "key-foreign",
    "a key file is not the one that this node's registration names",
    "eine Schlüsseldatei ist nicht die, die der Eintrag dieses Knotens nennt",
    "bring this node's own file back; without it retire the node and let it join again",
)
KEY_REPLACED = TRUST_CODES.error(
    "key-replaced",
    "this node uses keys that were replaced, for example because it was restored from an older backup, so it is read-only",
    "dieser Knoten benutzt ersetzte Schlüssel, etwa aus einer älteren Sicherung, und kann deshalb nur lesen",
    "Restore a backup that was made after the key change, or let the node join again. `pathmesh doctor` on that node lists the commands",
)
KEY_UNSIGNED = TRUST_CODES.warning(
    "key-unsigned",
    "this node has new keys, which its peers do not take yet",
    "dieser Knoten hat neue Schlüssel, die die anderen noch nicht annehmen",
    "Run `pathmesh key status` on this node, and paste its request into `pathmesh key accept -` on another admin node",
)
