"""Problem codes for restored, cloned or damaged nodes, and for failures to start an agent or the simulator or to join a cluster."""

from store.codes.entry import CodeGroup

IDENTITY_CODES = CodeGroup(
    "Restored, cloned or damaged nodes",
    "A node reports these codes when its own files have changed unexpectedly. It recovers automatically where possible. For the\n"
    "restrictions during recovery, see [Disaster recovery](../troubleshooting/disaster-recovery.md).",
)

RESTORED = IDENTITY_CODES.warning(
    "restored",
    "this node's database is out of date",
    "No action is required. The node fetches the missing changes, and its change IDs have a new prefix until the agent restarts",
)
CLONED = IDENTITY_CODES.error(
    "cloned",
    "this node is read-only because another agent is using its keys",
    "Stop one of the two agents. A copy must replace its original or join under a new name. `pathmesh doctor` lists the commands",
)
DATABASE_RESTORED = IDENTITY_CODES.warning(
    "database-restored",
    "the database was replaced with an older copy",
    "No action is required. The agent fetches the missing changes from the other nodes, and its change IDs get a new prefix",
)
DATABASE_LOST = IDENTITY_CODES.warning(
    "database-lost",
    "the database is missing",
    "Start the agent. It creates a new database and fetches the data from the other nodes",
)
DATABASE_DAMAGED = IDENTITY_CODES.warning(
    "database-damaged",
    "the database was unreadable, so it was moved aside and recreated",
    "Delete the old file when you no longer need it. The node fetches the data from the other nodes",
)
GUARD_MISSING = IDENTITY_CODES.warning(
    "guard-missing",
    "the guard file is missing, so the database may be out of date",
    "No action is required. The agent recreates the file at its next start, and treats the database as restored",
)
GUARD_DAMAGED = IDENTITY_CODES.warning(
    "guard-damaged",
    "the guard file is damaged",
    "No action is required. The agent recreates the file at its next start, and treats the database as restored",
)
GUARD_MISMATCH = IDENTITY_CODES.error(
    "guard-mismatch",
    "the guard file belongs to another node",
    "Check whether the guard file or the database was copied from another node, and move that file away",
)
NOT_A_MEMBER = IDENTITY_CODES.error(
    "not-a-member",
    "this host is not in a cluster (it has no keys or no database)",
    "Run `pathmesh init` on this host to create a cluster, or `pathmesh join -` to join one",
)

STARTUP_CODES = CodeGroup("The agent does not start", "If the agent is already running, `pathmesh doctor` reports most of these problems.")

DATABASE_CORRUPT = STARTUP_CODES.error(
    "database-corrupt",
    "the database is damaged",
    "Check the disk and restart the agent, because a read error can look like damage. If the start fails with this error, "
    "move the state directory and the keys to a safe place, then let this node join again",
)
DATABASE_NEWER = STARTUP_CODES.error(
    "database-newer",
    "the database was written by a newer version of Pathmesh",
    "Install the newer version again. The database was not modified",
)
DATABASE_OLDER = STARTUP_CODES.error(
    "database-older",
    "the database is from before the first release",
    "Move the state directory away, then let this node join again. The database was not modified",
)
DATABASE_LOCKED = STARTUP_CODES.error(
    "database-locked",
    "another program has the database open",
    "Find the program with `fuser FILE` on this host, and stop it",
)
DATABASE_READ_ONLY = STARTUP_CODES.error(
    "database-read-only",
    "the database cannot be written",
    "Check the mount options and the file's owner. If `journalctl -k` <place:on that host> shows disk errors, repair the file system. "
    "The agent cannot start until it can write, so do not restart a running agent before that",
)
DATABASE_REFUSED = STARTUP_CODES.error(
    "database-refused",
    "the database rejected a write",
    "Keep the database file and report this as a bug",
)
DATABASE_FAILED = STARTUP_CODES.error(
    "database-failed",
    "the database cannot be read or written",
    "Check the disk and the file's owner",
)
DISK_FULL = STARTUP_CODES.error(
    "disk-full",
    "the disk is full",
    "Free some disk space. The agent cannot start on a full disk, so do not restart a running agent, which keeps reporting",
)
STATE_DIR = STARTUP_CODES.error(
    "state-dir",
    "the state directory cannot be used",
    "Check the setting `node.state_dir`, the directory's owner and the free space",
)
STATE_MODE = STARTUP_CODES.warning(
    "state-mode",
    "other users can access the state directory",
    "Run `chmod 700 DIRECTORY` on this host",
)
ALREADY_RUNNING = STARTUP_CODES.warning(
    "already-running",
    "another process is using the state directory",
    "Stop the other process, which is an unresponsive agent or a running join. Alternatively, use another `node.state_dir`",
)
GUARD_UNREADABLE = STARTUP_CODES.error(
    "guard-unreadable",
    "the guard file cannot be read",
    "Check the file's owner and permissions",
)
GUARD_NOT_WRITTEN = STARTUP_CODES.error(
    "guard-not-written",
    "the guard file cannot be written",
    "Check the free space and the directory's owner",
)
KEY_MISSING = STARTUP_CODES.error(
    "key-missing",
    "a key file is missing",
    "Restore the file from a backup. Without a backup, this node must join again",
)
KEY_MODE = STARTUP_CODES.error(
    "key-mode",
    "other users can read the secret keys",
    "Set the mode of the key directory to 0700, and the mode of its files to 0600",
)
KEY_UNREADABLE = STARTUP_CODES.error(
    "key-unreadable",
    "a key file cannot be read",
    "Check the file's owner and permissions",
)
KEY_MALFORMED = STARTUP_CODES.error(
    "key-malformed",
    "a key file is damaged",
    "Restore the file from a backup. Without a backup, this node must join again under a new name",
)
KEY_MISMATCH = STARTUP_CODES.error(
    "key-mismatch",
    "a public key does not match its secret key",
    "Restore the file from a backup. It was edited or mixed up with another node's file",
)
KEYS_NOT_WRITTEN = STARTUP_CODES.error(
    "keys-not-written",
    "the keys cannot be written",
    "Check the setting `node.keys_dir`, the directory's owner and the free space",
)
SETTINGS_INVALID = STARTUP_CODES.error(
    "settings-invalid",
    "the settings file is invalid",
    "Run `pathmesh settings check` <place:on this host> to list every error",
)
SETTINGS_MISSING = STARTUP_CODES.error(
    "settings-missing",
    "the settings file does not exist",
    "Specify an existing file with `--config`, or omit the option",
)
SETTINGS_UNREADABLE = STARTUP_CODES.error(
    "settings-unreadable",
    "the settings file cannot be read",
    "Check the file's owner and permissions",
)
SETTING_IGNORED = STARTUP_CODES.warning(
    "setting-ignored",
    "a setting has no effect without another setting",
    "Run `pathmesh settings check` <place:on this host> to see which setting is missing",
)
SECRET_FILE_OWNER = STARTUP_CODES.warning(
    "secret-file-owner",
    "a file with alert secrets is not owned by root",
    "Run `pathmesh settings check` <place:on this host> to see which file it is",
)
FILE_LIMIT = STARTUP_CODES.warning(
    "file-limit",
    "the agent's limit of open files is too low for this cluster",
    "Raise LimitNOFILE in the systemd unit",
)
DIRECTORY_BLOCKED = STARTUP_CODES.warning(
    "directory-blocked",
    "a required directory is read-only for the agent, but not for the host",
    "Run `systemctl restart pathmesh`. If the problem remains, check `ReadWritePaths` in the systemd unit",
)
SOCKET_FAILED = STARTUP_CODES.error(
    "socket-failed",
    "the local socket cannot be created",
    "Check the setting `api.socket` and the socket's directory",
)
SOCKET_IN_USE = STARTUP_CODES.error(
    "socket-in-use",
    "another agent is listening on the local socket",
    "Stop the other agent, or set `api.socket` to another path",
)
ADDRESS_IN_USE = STARTUP_CODES.error(
    "address-in-use",
    "another process is using the port",
    "Run `ss -ltnp` on this host to find the process. Stop it, or choose another port",
)
ADDRESS_NOT_AVAILABLE = STARTUP_CODES.error(
    "address-not-available",
    "the address does not exist on this host",
    "Specify an address of this host, or tcp://0.0.0.0:PORT to listen on all addresses",
)
ADDRESS_NOT_ALLOWED = STARTUP_CODES.error(
    "address-not-allowed",
    "the agent is not permitted to listen on this address",
    "Choose a port above 1023, or run the agent as root",
)

SIMULATOR_CODES = CodeGroup("The simulated host does not start", "`pathmesh simulate-host` reports these codes.")

SIMULATED_ETC = SIMULATOR_CODES.error(
    "etc-dir",
    "the simulated host's directory cannot be used",
    "Specify a directory that this user can read and write",
)
SIMULATED_SOCKET = SIMULATOR_CODES.error(
    "socket",
    "the simulated host's socket cannot be created",
    "Choose another path with `--socket`",
)
SIMULATED_PROGRAM = SIMULATOR_CODES.error(
    "program",
    "the simulated multipathd program cannot be written",
    "Choose another path with `--program`",
)

JOIN_CODES = CodeGroup("A node cannot join")

JOIN_UNREACHABLE = JOIN_CODES.error(
    "join-unreachable",
    "no node in the join token is reachable",
    "Check that the agent is running on the node that created the token, and that its join port is reachable from this host",
)
JOIN_TIMEOUT = JOIN_CODES.error(
    "join-timeout",
    "the join request timed out",
    "Try again. If this node has already been admitted, the same token still works for it",
)
JOIN_BUSY = JOIN_CODES.info(
    "join-busy",
    "the cluster is busy with other join requests",
    "Try again later",
)
JOIN_FAILED = JOIN_CODES.error(
    "join-failed",
    "the cluster could not admit this node",
    "Try again later",
)
