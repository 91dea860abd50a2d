"""Problem codes for a node's membership, its connections, the edit log, and data received from peers."""

from store.codes.entry import CodeGroup

MEMBERSHIP_CODES = CodeGroup("Cluster problems", "`pathmesh doctor` reports these problems. `pathmesh status` lists those that persist.")

JOINING = MEMBERSHIP_CODES.warning(
    "joining",
    "the cluster's configuration is not here yet",
    "die Konfiguration des Clusters ist noch nicht hier",
    "wait a moment; if it lasts: is any member reachable from here?",
)
CATCHING_UP = MEMBERSHIP_CODES.info(
    "catching-up",
    "this node is far behind and fetches the whole state",
    "dieser Knoten ist weit zurück und holt den ganzen Stand",
)
LEFT = MEMBERSHIP_CODES.warning(
    "left",
    "this node has left the cluster: it is read-only, and its host stays as it is",
    "dieser Knoten ist aus dem Cluster ausgetreten: er kann nur lesen, und sein Host bleibt, wie er ist",
    "To remove the configuration from the host, run `pathmesh leave --purge` on that node. `pathmesh doctor` shows how to join again",
)
RETIRED = MEMBERSHIP_CODES.error(
    "retired",
    "this node was retired from the cluster: it is read-only",
    "dieser Knoten wurde aus dem Cluster entlassen: er kann nur lesen",
    "Stop the agent, or let the node join again. `pathmesh doctor` on that node lists the commands",
)
NAME_TAKEN = MEMBERSHIP_CODES.error(
    "name-taken",
    "another node holds this node's name: this one is read-only",
    "ein anderer Knoten hat den Namen dieses Knotens: dieser kann nur lesen",
    "Let this node join again under another name. `pathmesh doctor` on that node lists the commands",
)
MEMBER_FORGOTTEN = MEMBERSHIP_CODES.warning(
    "member-forgotten",
    "this node remembers members that no other node knows: entries that only they wrote stay on this host",
    "dieser Knoten kennt Mitglieder, von denen sonst niemand mehr weiß: was nur sie schrieben, bleibt auf diesem Host",
    "start them if they still exist. If they were removed permanently, run `pathmesh apply --now`",
)
CONFLICTS = MEMBERSHIP_CODES.warning(
    "conflicts",
    "entries of the configuration were changed on both sides",
    "Einträge der Konfiguration wurden auf beiden Seiten geändert",
    "Run `pathmesh conflicts` to compare the versions, then resolve each conflict",
)
CONFIG_BEHIND = MEMBERSHIP_CODES.error(
    "config-behind",
    "a newer version wrote edits that this one does not know: the host stays as it is, and the configuration is read-only here",
    "eine neuere Version schrieb Änderungen, die diese nicht kennt: der Host bleibt, wie er ist, und die Konfiguration ist hier nur lesbar",
    "upgrade pathmesh on this node",
)
LEVEL_ABOVE = MEMBERSHIP_CODES.error(
    "level-above",
    "the cluster is at a feature level that this version does not speak",
    "der Cluster hat eine Funktionsstufe, die diese Version nicht spricht",
    "upgrade pathmesh on this node",
)
DIVERGED = MEMBERSHIP_CODES.error(
    "diverged",
    "two nodes have the same edits and different states",
    "zwei Knoten haben dieselben Änderungen und verschiedene Stände",
    "it is repaired automatically if possible. Keep both state directories and report the problem",
)
FROZEN = MEMBERSHIP_CODES.error(
    "frozen",
    "this node and a peer differ beyond repair in some keys: the host stays as it is",
    "dieser Knoten und ein anderer unterscheiden sich unheilbar in einigen Schlüsseln: der Host bleibt, wie er ist",
    "keep both state directories and report the problem. Then let the node with the wrong state join again",
)
FLOOR_BLOCKED = MEMBERSHIP_CODES.warning(
    "floor-blocked",
    "a member that is away keeps the log of edits from shrinking",
    "ein Mitglied, das fehlt, hält das Protokoll der Änderungen vom Schrumpfen ab",
    "Bring the member back. If it is gone permanently, run `pathmesh member retire NODE` on an admin node",
)
NOT_CONNECTED = MEMBERSHIP_CODES.warning(
    "not-connected",
    "the connection to another node is down in one or both directions",
    "ein anderer Knoten ist nicht zu hören oder nicht zu erreichen",
    "does its agent run? can each of the two reach the other's mesh port? `pathmesh member reach`",
)
REACH = MEMBERSHIP_CODES.warning(
    "reach",
    "between two nodes nothing passes, in one direction or in both",
    "zwischen zwei Knoten kommt nichts durch, in einer Richtung oder in beiden",
    "look at the firewall rules between the two, in both directions: `pathmesh member reach`",
)
ENDPOINT_DIFFERS = MEMBERSHIP_CODES.warning(
    "endpoint-differs",
    "the cluster reaches this node at another address than it is set to",
    "der Cluster erreicht diesen Knoten unter einer anderen Adresse, als eingestellt ist",
    "Peers follow automatically once the old address is silent. If they do not, run `pathmesh member find NODE ADDRESS` on another node. "
    "A copy of another machine must join again under a new name",
)
ADVERTISES_LOOPBACK = MEMBERSHIP_CODES.error(
    "advertises-loopback",
    "this node is registered at an address of its own host alone",
    "dieser Knoten ist unter einer Adresse eingetragen, die nur sein eigener Host erreicht",
    "Set `gossip.advertise`, then run `systemctl restart pathmesh`",
)
DISK_LOW = MEMBERSHIP_CODES.warning(
    "disk-low",
    "the state directory's disk is nearly full",
    "die Platte des Zustandsverzeichnisses ist fast voll",
    "free some space: without it nothing can be written",
)
AGENT_UNREACHABLE = MEMBERSHIP_CODES.error(
    "agent-unreachable",
    "no agent answers on this node",
    "auf diesem Knoten antwortet kein Agent",
    "run `systemctl status pathmesh` on this host; to use its socket be root, or in the group pathmesh",
)

ALARM_CODES = CodeGroup(
    "Background failures",
    "When a background task fails, the agent logs a warning and records an event. `pathmesh status` lists the problem for one hour. The\n"
    "codes in the sections above can also be reported in this way.",
)

STORAGE_FAILED = ALARM_CODES.error(
    "storage-failed",
    "the database could not be written; nothing of the edit was kept",
    "die Datenbank ließ sich nicht schreiben; von der Änderung blieb nichts",
    "look at the disk's space, the disk, and the owner of the state directory",
)
OUTCOME_UNKNOWN = ALARM_CODES.error(
    "outcome-unknown",
    "the database could not be written, but other nodes were sent the edit and may have it",
    "die Datenbank ließ sich nicht schreiben, aber die Änderung ging schon an andere Knoten und gilt vielleicht",
    "see `pathmesh config history` on another node before you repeat it; then look at this node's disk",
)
EQUIVOCATION = ALARM_CODES.error(
    "equivocation",
    "a node signed two states for one position: it runs twice",
    "ein Knoten hat zwei Stände für eine Stelle unterschrieben: er läuft doppelt",
    "stop one of the two. A cloned machine must join as a new node",
)
CLONE = ALARM_CODES.error(
    "clone",
    "two processes run with the identity of one node: the newer one is not listened to",
    "zwei Prozesse laufen mit der Identität eines Knotens: auf den neueren wird nicht gehört",
    "stop the copy. To keep it, let it join again under another name",
)
EDITS_REFUSED = ALARM_CODES.warning(
    "edits-refused",
    "a peer sent edits that are damaged or forged; they were dropped",
    "ein Knoten schickte beschädigte oder gefälschte Änderungen; sie wurden verworfen",
    "look at the other nodes: does one run a program of its own, or a damaged one?",
)
BAD_PEER = ALARM_CODES.warning(
    "bad-peer",
    "a peer sent what is damaged or makes no sense",
    "ein Knoten schickte Beschädigtes oder Sinnloses",
    "look at the named node and its version",
)
EDITS_VOID = ALARM_CODES.warning(
    "edits-void",
    "edits beyond their author's rights change nothing",
    "Änderungen jenseits der Rechte ihres Autors bewirken nichts",
    "check the author's role, which may have been lowered since the edit",
)
EDITS_IMPOSSIBLE = ALARM_CODES.warning(
    "edits-impossible",
    "a member wrote edits that no version writes at this feature level; they change nothing",
    "ein Mitglied schrieb Änderungen, die keine Version auf dieser Funktionsstufe schreibt; sie bewirken nichts",
    "the named member runs a program of its own: retire it",
)
LATE_EDITS = ALARM_CODES.warning(
    "late-edits",
    "edits of a node that was far behind arrived late and are kept as conflicts",
    "Änderungen eines weit zurückliegenden Knotens kamen spät: sie stehen als Konflikte neben den anderen",
    "`pathmesh conflicts`",
)
LATE_EDIT_LOST = ALARM_CODES.warning(
    "late-edit-lost",
    "an edit of this node arrived too late and could not be rewritten",
    "eine Änderung dieses Knotens kam zu spät und ließ sich nicht neu schreiben",
    "look at `pathmesh config history`, and make it again",
)
SNAPSHOT_REFUSED = ALARM_CODES.warning(
    "snapshot-refused",
    "a snapshot that a peer sent is not taken",
    "ein Abbild, das ein Knoten schickte, wird nicht angenommen",
    "another peer is asked; look at the version of the one that sent it",
)
VERSION_MISMATCH = ALARM_CODES.warning(
    "version-mismatch",
    "there is no common protocol version with a peer",
    "mit einem Knoten gibt es keine gemeinsame Protokollversion",
    "upgrade the older of the two",
)
MESSAGE_TOO_LARGE = ALARM_CODES.warning(
    "message-too-large",
    "a message was too large to be sent",
    "eine Nachricht war zu groß zum Senden",
    "this should never happen: report it",
)
HEALTH_CUT = ALARM_CODES.warning(
    "health-cut",
    "this node reports more than others take, so details are left out",
    "dieser Knoten meldet mehr, als andere annehmen, darum fehlen Einzelheiten",
    "have fewer LUNs or paths on it",
)
HEALTH_OVERSIZED = ALARM_CODES.warning(
    "health-oversized",
    "another node reports more than this one takes",
    "ein anderer Knoten meldet mehr, als dieser annimmt",
    "have fewer LUNs or paths on it",
)
NAMES_UNAVAILABLE = ALARM_CODES.warning(
    "names-unavailable",
    "the host's name service does not answer, so it is not known whether a user may write",
    "der Namensdienst des Hosts antwortet nicht, darum ist unbekannt, ob ein Benutzer schreiben darf",
    "try again; `getent passwd` and `getent group` ask it too, and root can still write on the node",
)
METRICS_FAILED = ALARM_CODES.warning(
    "metrics-failed",
    "the metrics port cannot be used; the agent continues without it and retries",
    "der Port für Metriken ist nicht benutzbar; der Agent läuft ohne ihn weiter und versucht es wieder",
    "free the port, or set `metrics.listen` to another one and restart the agent",
)
WEB_FAILED = ALARM_CODES.warning(
    "web-failed",
    "the web page's port cannot be used; the agent continues without it and retries",
    "der Port der Webseite ist nicht benutzbar; der Agent läuft ohne sie weiter und versucht es wieder",
    "free the port, or set `web.listen` to another one and restart the agent",
)
LEAVE_UNHEARD = ALARM_CODES.warning(
    "leave-unheard",
    "this node has left, but no other member has confirmed this yet",
    "dieser Knoten ist ausgetreten, und noch kein anderes Mitglied hat davon gehört",
    "Keep the agent running so that it can retry, or run `pathmesh member retire NODE` on an admin node",
)
NO_RECORDING = ALARM_CODES.info(
    "no-recording",
    "this agent keeps no recording",
    "dieser Agent führt keine Aufzeichnung",
)
