"""The exact conditions of the codes about an agent's own disk, its connections and its alerts."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "disk-hangs": (
        "A write has waited for 30 seconds. An idle agent writes once a minute. The node still answers `status`, `check` and the metrics, "
        "but stores and applies no change. It refuses a new change or dry run immediately. Its older history, events and incidents cannot "
        "be read, and a dump lists them under `unavailable`. If too many events wait, the oldest are dropped, and counted in the dump's "
        "`counters.events_dropped`. Mail and webhooks use the secrets, certificates and addresses that the agent last read, which it does "
        "every five minutes."
    ),
    "disk-slow": (
        "A write has waited for at least a second within the last ten minutes. Only `pathmesh doctor` shows this, and its exit status does "
        "not change."
    ),
    "agent-crashing": (
        "Within ten minutes, the agent has started three times without an orderly stop before. The warning has no grace period, and lasts "
        "while the node is offline. It ends ten minutes after the last such start, or with a reboot. A node in maintenance does not raise "
        "it. The agent counts in `/run/pathmesh`, so its unit needs `RuntimeDirectoryPreserve=yes`. "
        "An agent that fails before its first report is shown as offline instead."
    ),
    "storage-failed": (
        "The node shows this for an hour. If its records cannot be written for 30 seconds, all nodes show the cause instead, for as long "
        "as it lasts: `disk-full`, `database-read-only` or `database-failed`."
    ),
    "reporter-offline": (
        "The problem is an error if the node's last report had a LUN without a path, unless that LUN was known to be unused. It is only a "
        "warning if the agent stopped in order while all guests had their disks. No guest counts as harmed, because it may still run, or "
        "may have been started on another node. A node in maintenance raises neither, but keeps the error of a guest without a disk, "
        "marked as last reported. That ends when the disk works, the guest stops or runs on another node, or the node has booted or left."
    ),
    "not-connected": (
        'The log ("connection failed") and the JSON name the last failure. `unresolved`: the host name does not resolve. `no-answer`: '
        "nothing answers, there is no route, or a firewall rejects with ICMP. `refused`: the connection is refused. `handshake-timeout`, "
        "`handshake-failed`: TCP connects, but the handshake hangs or fails. `handshake-rejected`: the peer has rejected this node for 5 "
        "seconds. `silent`: the handshake succeeds, but no messages arrive. `repeated-silence`: the connection fell silent or broke three "
        "times, at most 30 seconds apart. To tell `refused` from `no-answer`, the agent opens a plain TCP connection at most once a "
        "minute. In a large cluster, it knows this only for its direct peers. It tries every address of a host name. While the name does "
        "not resolve, it uses the last address that worked, until it restarts."
    ),
    "alert-failed": (
        "A refusal is an invalid Apprise URL, an SMTP status of 5xx, or an HTTP status of 3xx or 4xx other than 408, 425 and 429. The "
        "warning ends when the destination accepts a test or a later message. It does not end when another node delivers the same message, "
        "because the cause is then probably on the node that failed. This problem is never part of an alert."
    ),
}
