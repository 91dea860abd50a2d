"""Problem codes for restored, cloned or damaged nodes, and for failures to start an agent or the simulator or to join a cluster."""

from store.codes.entry import CodeGroup

IDENTITY_CODES = CodeGroup(
    "Restored, cloned or damaged nodes",
    "A node reports these codes when its own files have changed unexpectedly. It recovers automatically where possible. For the\n"
    "restrictions during recovery, see [Disaster recovery](../troubleshooting/disaster-recovery.md).",
)

RESTORED = IDENTITY_CODES.warning(
    "restored",
    "this node was further on once: its database is an older copy, or was lost",
    "dieser Knoten war schon weiter: seine Datenbank ist eine ältere Kopie, oder ging verloren",
    "no action is needed: the node fetches the missing edits, and writes under a new actor until its next start",
)
CLONED = IDENTITY_CODES.error(
    "cloned",
    "another process runs with this node's keys, and the cluster listens to that one: this one is read-only",
    "ein anderer Prozess läuft mit den Schlüsseln dieses Knotens, und der Cluster hört auf ihn: dieser kann nur lesen",
    "Stop one of the two. A copy must take over from its original or join under a new name. `pathmesh doctor` there lists the commands",
)
DATABASE_RESTORED = IDENTITY_CODES.warning(
    "database-restored",
    "the database is not the newest that this node had",
    "die Datenbank ist nicht die neueste, die dieser Knoten hatte",
    "the agent continues under a new actor and fetches the missing edits from its peers",
)
DATABASE_LOST = IDENTITY_CODES.warning(
    "database-lost",
    "the database is gone",
    "die Datenbank ist weg",
    "start the agent: it makes a new one and its peers fill it",
)
DATABASE_DAMAGED = IDENTITY_CODES.warning(
    "database-damaged",
    "the database could not be read: it was set aside, and a new one was made",
    "die Datenbank war nicht lesbar: sie wurde beiseitegelegt und eine neue angelegt",
    "the node fetches the data from its peers. Delete the old file when you no longer need it",
)
GUARD_MISSING = IDENTITY_CODES.warning(
    "guard-missing",
    "the guard file is gone, so the database may be an older copy",
    "die Wächterdatei ist weg, die Datenbank könnte also eine ältere Kopie sein",
    "the agent writes it at its next start, and takes the database for one that was restored",
)
GUARD_DAMAGED = IDENTITY_CODES.warning(
    "guard-damaged",
    "the guard file cannot be used",
    "die Wächterdatei ist nicht brauchbar",
    "the agent recreates the file at its next start, and treats the database as restored",
)
GUARD_MISMATCH = IDENTITY_CODES.error(
    "guard-mismatch",
    "the guard file guards another node",
    "die Wächterdatei gehört zu einem anderen Knoten",
    "one of the two was copied from elsewhere: move the one that does not belong here away",
)
NOT_A_MEMBER = IDENTITY_CODES.error(
    "not-a-member",
    "this machine is in no cluster: it has no keys or no database",
    "diese Maschine ist in keinem Cluster: ihr fehlen Schlüssel oder Datenbank",
    "Run `pathmesh init` on this host to create a cluster, or `pathmesh join -` to join one",
)

STARTUP_CODES = CodeGroup("The agent does not start", "If the agent is already running, `pathmesh doctor` reports most of these problems.")

DATABASE_CORRUPT = STARTUP_CODES.error(
    "database-corrupt",
    "the database is damaged",
    "die Datenbank ist beschädigt",
    "keep the state directory: move it and the keys away, and join this node again",
)
DATABASE_NEWER = STARTUP_CODES.error(
    "database-newer",
    "a later version of Pathmesh wrote the database",
    "eine neuere Version von Pathmesh schrieb die Datenbank",
    "install that version; nothing was changed",
)
DATABASE_OLDER = STARTUP_CODES.error(
    "database-older",
    "the database is from before the first release",
    "die Datenbank stammt aus der Zeit vor der ersten Veröffentlichung",
    "move the state directory away and let the node join again; nothing was changed",
)
DATABASE_LOCKED = STARTUP_CODES.error(
    "database-locked",
    "another program has the database open",
    "ein anderes Programm hat die Datenbank offen",
    "Find the program with `fuser FILE` on this host, and stop it",
)
DATABASE_READ_ONLY = STARTUP_CODES.error(
    "database-read-only",
    "the database cannot be written",
    "die Datenbank lässt sich nicht schreiben",
    "look at the file's owner and the mount",
)
DATABASE_REFUSED = STARTUP_CODES.error(
    "database-refused",
    "the database refused what it was given",
    "die Datenbank hat abgelehnt, was sie bekam",
    "this is a fault of Pathmesh: keep the file and report it",
)
DATABASE_FAILED = STARTUP_CODES.error(
    "database-failed",
    "the database cannot be read or written",
    "die Datenbank lässt sich nicht lesen oder schreiben",
    "look at the disk and the file's owner",
)
DISK_FULL = STARTUP_CODES.error(
    "disk-full",
    "the disk is full",
    "die Platte ist voll",
    "free some disk space. Reads and gossip continue to work",
)
STATE_DIR = STARTUP_CODES.error(
    "state-dir",
    "the state directory cannot be used",
    "das Zustandsverzeichnis ist nicht benutzbar",
    "look at `node.state_dir`, its owner and its free space",
)
STATE_MODE = STARTUP_CODES.warning(
    "state-mode",
    "others may look into the state directory",
    "andere können in das Zustandsverzeichnis sehen",
    "Run `chmod 700 DIRECTORY` on this host",
)
ALREADY_RUNNING = STARTUP_CODES.warning(
    "already-running",
    "another process uses the state directory",
    "ein anderer Prozess benutzt das Zustandsverzeichnis",
    "stop it first: an agent that does not answer its socket, or a join; or use another `node.state_dir`",
)
GUARD_UNREADABLE = STARTUP_CODES.error(
    "guard-unreadable",
    "the guard file cannot be read",
    "die Wächterdatei ist nicht lesbar",
    "look at its owner",
)
GUARD_NOT_WRITTEN = STARTUP_CODES.error(
    "guard-not-written",
    "the guard file cannot be written",
    "die Wächterdatei lässt sich nicht schreiben",
    "look at the disk's space and the directory's owner",
)
KEY_MISSING = STARTUP_CODES.error(
    "key-missing",
    "a key file is gone",
    "eine Schlüsseldatei fehlt",
    "bring it back from a backup; without it this node must join again",
)
KEY_MODE = STARTUP_CODES.error(
    "key-mode",
    "others may read the secret keys",
    "andere können die geheimen Schlüssel lesen",
    "Set the mode of the key directory to 0700, and the mode of its files to 0600",
)
KEY_UNREADABLE = STARTUP_CODES.error(
    "key-unreadable",
    "a key file cannot be read",
    "eine Schlüsseldatei ist nicht lesbar",
    "look at its owner",
)
KEY_MALFORMED = STARTUP_CODES.error(
    "key-malformed",
    "a key file is damaged",
    "eine Schlüsseldatei ist beschädigt",
    "bring it back from a backup; without it this node must join again under a new name",
)
KEY_MISMATCH = STARTUP_CODES.error(
    "key-mismatch",
    "a public key does not belong to its secret key",
    "ein öffentlicher Schlüssel gehört nicht zu seinem geheimen",
    "bring the file back from a backup; it was edited or mixed up with another node's",
)
KEYS_NOT_WRITTEN = STARTUP_CODES.error(
    "keys-not-written",
    "the keys cannot be written",
    "die Schlüssel lassen sich nicht schreiben",
    "look at `node.keys_dir`, its owner and its free space",
)
SETTINGS_INVALID = STARTUP_CODES.error(
    "settings-invalid",
    "the settings file is wrong",
    "die Einstellungsdatei ist falsch",
    "Run `pathmesh settings check` on this host to list every error",
)
SETTINGS_MISSING = STARTUP_CODES.error(
    "settings-missing",
    "there is no such settings file",
    "es gibt keine solche Einstellungsdatei",
    "name another one with `--config`, or none",
)
SETTINGS_UNREADABLE = STARTUP_CODES.error(
    "settings-unreadable",
    "the settings file cannot be read",
    "die Einstellungsdatei ist nicht lesbar",
    "look at its owner",
)
FILE_LIMIT = STARTUP_CODES.warning(
    "file-limit",
    "this process may open fewer files than the cluster needs",
    "dieser Prozess darf weniger Dateien öffnen, als der Cluster braucht",
    "raise LimitNOFILE in the systemd unit",
)
SOCKET_FAILED = STARTUP_CODES.error(
    "socket-failed",
    "the local socket cannot be made",
    "der lokale Socket lässt sich nicht anlegen",
    "look at `api.socket` and its directory",
)
SOCKET_IN_USE = STARTUP_CODES.error(
    "socket-in-use",
    "another agent answers on the local socket",
    "ein anderer Agent antwortet auf dem lokalen Socket",
    "stop it, or set `api.socket`",
)
ADDRESS_IN_USE = STARTUP_CODES.error(
    "address-in-use",
    "another process uses the port",
    "ein anderer Prozess benutzt den Port",
    "Run `ss -ltnp` on this host to find the process. Stop it, or choose another port",
)
ADDRESS_NOT_AVAILABLE = STARTUP_CODES.error(
    "address-not-available",
    "this host has no such address",
    "dieser Host hat keine solche Adresse",
    "give an address of this host, or tcp://0.0.0.0:PORT for all of them",
)
ADDRESS_NOT_ALLOWED = STARTUP_CODES.error(
    "address-not-allowed",
    "the agent may not listen at this address",
    "der Agent darf an dieser Adresse nicht lauschen",
    "choose a port above 1023, or let it run as root",
)

SIMULATOR_CODES = CodeGroup("The simulated host does not start", "`pathmesh simulate-host` reports these codes.")

SIMULATED_ETC = SIMULATOR_CODES.error(
    "etc-dir",
    "its directory cannot be used",
    "sein Verzeichnis ist nicht benutzbar",
    "give a directory that this user may read and write",
)
SIMULATED_SOCKET = SIMULATOR_CODES.error(
    "socket",
    "its socket cannot be made",
    "sein Socket lässt sich nicht anlegen",
    "choose another `--socket`",
)
SIMULATED_PROGRAM = SIMULATOR_CODES.error(
    "program",
    "its stand-in for multipathd cannot be written",
    "sein Ersatz für multipathd lässt sich nicht schreiben",
    "choose another `--program`",
)

JOIN_CODES = CodeGroup("A node cannot join")

JOIN_UNREACHABLE = JOIN_CODES.error(
    "join-unreachable",
    "no member that the token names could be reached",
    "kein Mitglied, das der Schlüssel nennt, war zu erreichen",
    "does the agent run on the node that made the token? is its join port open from here?",
)
JOIN_TIMEOUT = JOIN_CODES.error(
    "join-timeout",
    "a member was asked and did not answer in time",
    "ein Mitglied wurde gefragt und antwortete nicht rechtzeitig",
    "try again. If this node has already been admitted, the same token still works for it",
)
JOIN_BUSY = JOIN_CODES.info(
    "join-busy",
    "the members are busy with others that join",
    "die Mitglieder sind mit anderen beschäftigt, die beitreten",
    "ask again in a while",
)
JOIN_FAILED = JOIN_CODES.error(
    "join-failed",
    "a member could not let this node in now",
    "ein Mitglied konnte diesen Knoten gerade nicht aufnehmen",
    "ask again in a while",
)
