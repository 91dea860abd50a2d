"""Error codes of rejected requests and commands.

The code that raises these errors names them by a literal, so that a command which succeeds does not import them. A test checks that
every such literal is in the code table. The descriptions of some also appear in the reference of the HTTP API.
"""

from store.codes.entry import Severity, described_codes

REQUEST_ERRORS = described_codes(
    "Rejected requests",
    Severity.ERROR,
    {
        "failed": "the command failed with an error that has no specific code",
        "invalid": "an argument or a value is invalid",
        "conflict": "the request is based on an out-of-date state",
        "refused": "the HTTP server rejected the request",
        "malformed": "the request has invalid JSON, or an invalid field, header or query parameter",
        "forbidden": "the client has no write permission, or this node's role does not allow the request",
        "not-found": "the section, LUN, node or URL does not exist",
        "exists": "the object to create already exists",
        "method-not-allowed": "the URL does not support this method (`Allow` lists the supported methods)",
        "request-too-large": "the request body exceeds the size limit",
        "unsupported-type": "the content type of the request body is not supported",
        "too-many-clients": "the user has reached the limit of connections to the socket",
        "too-many-streams": "the user has reached the limit of event streams",
        "other-node": "the command must run on the node that it concerns",
        "unknown-node": "there is no other node of that name",
        "ambiguous-alias": "the alias belongs to more than one LUN",
        "ambiguous-name": "the name refers to different LUNs on different nodes",
        "web-off": "the web page is disabled on this node",
        "no-session": "the web session does not exist or has expired",
        "link-unknown": "this node did not issue this one-time link",
        "link-used": "the one-time link has already been used",
        "link-expired": "the one-time link has expired",
        "wrong-origin": "the request to the web page's port comes from another site",
        "wrong-host": "the `Host` header of a request to the web page's port is not a loopback name",
    },
)

EDIT_ERRORS = described_codes(
    "Rejected changes",
    Severity.ERROR,
    {
        "digest-required": "the request changes the configuration but has no `If-Match` header",
        "stale-digest": "the configuration has changed since it was read (`digest` is the current version)",
        "conflict-open": "the section `key` has an unresolved conflict",
        "no-conflict": "the section has no unresolved conflict",
        "bad-dots": "the request does not list each conflicting version exactly once",
        "not-mergeable": "the changes of all sides of the conflict cannot be kept together",
        "bad-take": "the conflict has no version with that number",
        "ambiguous-edit": "the ID matches more than one change",
        "canary-unsuitable": "a trial on these nodes could not show the effect of the change",
        "not-triable": "the change must be equal on all nodes at once, so it cannot be tried first",
        "trial-aborted": "the change has no rollout, because its trial was aborted",
        "change-discarded": "the rollout has failed, because the resolution of a conflict discarded the change",
        "not-revertible": "changes to the nodes or to the cluster itself cannot be reverted",
        "changed-since": "the section `key` was changed again, by the change `edit`, after the change to revert",
        "history-gone": "the change, or the state before it, is no longer in this node's history",
        "no-section": "the text has no sections, so it cannot be imported or replace a configuration that has some",
        "trial-in-progress": "the request must wait until the current trial is continued or aborted",
        "no-trial": "the trial has already ended, or there is none",
        "too-many-tasks": "the cluster has reached its limit of tasks",
        "edit-too-large": "the change is too large to send to other nodes",
        "busy": "too many changes are waiting to be saved",
        "log-full": "the change log is full",
        "too-many-actors": "the cluster has reached its limit of change ID prefixes, so this node cannot start a new one",
        "cell-unknown": "the current paths or host adapters of a node are unknown",
        "nothing-usable": "the LUN has no usable path to accept",
        "nothing-to-accept": "the LUN does not have the problem that this command accepts",
        "cannot-accept": "`pathmesh accept` must not silence this problem, or not in this way",
        "cannot-revoke": "this kind of acceptance cannot be undone",
        "port-in-use": "a node still has a working path to the array port",
        "bad-label": "the label is invalid or is already in use",
        "sizes-disagree": "the paths of the LUN report different sizes",
        "accept-changed": "the paths to accept have changed since they were shown",
    },
)

STORAGE_ERRORS = described_codes(
    "Rejected storage requests",
    Severity.ERROR,
    {
        "storage-disabled": "the storage is disabled",
        "not-on-node": "the storage is not configured for this node",
        "no-base": "the storage has no `base`, so its LUN is unknown",
        "no-volume-group": "the storage is not a volume group",
        "no-volumes": "this storage has no volumes to list or activate",
        "no-such-volume": "the storage has no volume of that name",
        "shared-group": "other nodes may use the volume group, so you must name the volumes or pass `--all`",
        "vg-exists": "the name of the volume group is already in use",
        "in-use": "the LUN or volume is in use on this node",
        "in-use-elsewhere": "the LUN is in use on another node",
        "foreign-signature": "the LUN is not empty",
        "unknown-data": "the LUN contains data without a known signature",
        "other-disk": "a path of the LUN's map leads to another disk",
        "lvm-sees-paths": "LVM would use single paths of the LUN instead of its multipath map",
        "changed-meanwhile": "the storage was changed while its LUN was being checked",
    },
)

STORAGE_WARNINGS = described_codes(
    "Warnings of storage operations",
    Severity.WARNING,
    {"not-fully-checked": "a part of the check before a write could not be made"},
)

MEMBERSHIP_ERRORS = described_codes(
    "Rejected membership commands",
    Severity.ERROR,
    {
        "bad-name": "the name is not a valid node or cluster name",
        "bad-role": "there is no such role",
        "bad-endpoint": "the address cannot be used to listen or to connect",
        "already-member": "this node is already in a cluster, or has started to join one",
        "keys-exist": "the key files already exist, and are never overwritten",
        "not-self": "a node cannot retire or evict itself",
        "cluster-full": "the cluster has reached its limit of nodes",
        "join-malformed": "a message of the join protocol is malformed",
        "join-bad-key": "the node that answered the join does not have the key that the token specifies",
        "bad-token-uses": "the number of uses for the join token is out of range",
        "bad-token-ttl": "the lifetime for the join token is out of range",
        "too-many-tokens": "this node has reached its limit of join tokens",
        "token-malformed": "the text is not a join token",
        "token-truncated": "the join token is incomplete",
        "token-checksum": "the join token was mistyped or damaged",
        "token-version": "the join token has a format that this version does not support",
        "token-unknown": "this node did not issue this join token",
        "token-expired": "the join token has expired",
        "token-used": "the join token has no uses left",
        "token-revoked": "the join token was revoked",
        "bad-level": "the cluster cannot change to that feature level",
        "level-not-spoken": "some nodes do not support that feature level",
        "not-ready": "the node was not back in time, so its maintenance was not ended",
        "level-too-low": "the command requires a higher feature level",
        "bad-text": "the key request or vote is incomplete, mistyped, or from another cluster",
        "keys-changing": "a key rotation is still in progress",
        "too-few-heard": "too few nodes are reachable",
        "too-few-votes": "a majority of the nodes must vote for the new admin",
        "too-few-members": "promoting an admin by vote requires at least three nodes",
        "admin-heard": "an admin node is not offline, so no other node can be promoted by vote",
        "in-doubt": "this node's configuration may be incomplete or outdated, so a new cluster could change the host",
    },
)

READINESS_WAITS = described_codes(
    "Reasons why a node is not back yet",
    Severity.INFO,
    {
        "not-reporting": "the node is offline, or has no current report",
        "no-new-report": "the node has not answered the request for a new report",
        "not-applied": "the node has not applied the current configuration",
        "one-path-only": "the node has one path to an unconfigured LUN, and another node has more",
        "unsettled": "a LUN, a path or a mount of the node is still pending or unknown",
        "view-outdated": "the responding node's own view of the cluster is out of date",
    },
)

FILE_ERRORS = described_codes(
    "Rejected files",
    Severity.ERROR,
    {
        "file-exists": "the output file already exists",
        "file-unreadable": "the file cannot be read",
        "file-unwritable": "the file cannot be written",
        "file-too-long": "the file is too large to import",
        "invalid-text": "the text has syntax or encoding errors",
        "not-writable": "a section cannot be represented in the configuration's text format",
        "not-a-backup": "the file is not a Pathmesh backup",
        "backup-damaged": "the backup is damaged or incomplete",
        "backup-newer": "the backup was made by a newer version",
        "luns-unreadable": "the file of simulated LUNs cannot be read",
        "luns-invalid": "the file of simulated LUNs is invalid",
    },
)
