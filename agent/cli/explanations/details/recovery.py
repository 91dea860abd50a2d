"""The exact conditions of the codes about a node's return after a reboot, a damaged disk or an eviction."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "unsettled": (
        "A path that is missing in the first two minutes after a boot is pending. If you have changed a map by hand, wait a minute before "
        "you end the maintenance, because `map-differs` can take that long to appear."
    ),
    "lun-absent": (
        "This concerns LUNs that disappeared while the agent or multipathd was not running. A LUN that a platform attaches on demand is "
        "not awaited. If the node no longer needs the LUN, run `pathmesh lun accept` with `--node`."
    ),
    "one-path-only": "If the LUN has one path by design, accept that with `pathmesh lun accept`.",
    "database-failed": (
        "SQLite reports a read error as damage, so a running agent reports both with this code. Pathmesh moves a database aside only if "
        "it can read the whole file and its journal, and a second check finds the damage again. If only `incidents.db` is unreadable, the "
        "agent runs, but `pathmesh incidents` fails."
    ),
    "edits-fell": (
        "Until you confirm, the hosts apply all other changes, and the log is not compacted. A node that has just joined or has lost its "
        "database does not know its host's configuration, and keeps all of it."
    ),
}
