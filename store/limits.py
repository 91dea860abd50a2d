"""The table of all resource limits, each with its value, its reason, its effect and the counter that records it."""

from dataclasses import dataclass

KIB = 1024
MIB = 1024 * KIB


@dataclass(frozen=True, slots=True)
class Limit:
    """One limit. `effect` describes what happens when it is reached. `counter` names the counter that records this, or is empty."""

    value: int
    unit: str
    reason: str
    effect: str
    counter: str = ""


LIMITS: dict[str, Limit] = {
    "members": Limit(2048, "nodes", "the number of nodes in a cluster (a sync message lists all of them)", "the join is rejected"),
    "config_bytes": Limit(4 * MIB, "bytes", "the size of the whole configuration, which is kept in memory", "the change is rejected"),
    "wwid_sections": Limit(4096, "sections", "configured LUNs (the number that a host can support)", "the change is rejected"),
    "import_lines": Limit(
        131_072, "lines", "an imported file (enough for the maximum number of LUNs with every option set)", "the import is rejected"
    ),
    "import_line_chars": Limit(
        256 * KIB, "characters", "one line of an imported file, except JSON (enough for the longest value)", "the import is rejected"
    ),
    "import_columns": Limit(256, "columns", "an imported table of LUNs (reports of arrays have a few dozen)", "the import is rejected"),
    "nesting_depth": Limit(16, "levels", "nesting in a multipath.conf or a TOML file (valid files have few)", "the file is rejected"),
    "settings_file_bytes": Limit(
        MIB, "bytes", "the settings file, which is read into memory (its path could be a device)", "the file is rejected"
    ),
    "simulated_lun_file_bytes": Limit(64 * MIB, "bytes", "a simulated host's LUN file is read into memory", "the file is refused"),
    "wwid_search_chars": Limit(512, "characters", "a mistyped WWID is searched for the digits of known LUNs", "the rest is not searched"),
    "value_bytes": Limit(64 * KIB, "bytes", "the value of one option", "the change is rejected"),
    "edit_bytes": Limit(
        768 * KIB,
        "bytes",
        "the size of one change, which must fit in one message",
        "the change is split, or rejected if it cannot be split",
    ),
    "edit_keys": Limit(
        8192, "sections", "sections in one change (usually enough to import or clear a configuration)", "the change is split"
    ),
    "changed_luns": Limit(100, "LUNs", "LUNs with changed options that a response lists", "the rest are only counted"),
    "maps_noted": Limit(4096, "maps", "a map's state before an apply is recorded until it is restored", "further maps are not repaired"),
    "rejected_checkers": Limit(64, "checkers", "path checkers that a node does not try again for an array", "the oldest are forgotten"),
    "built_in_values": Limit(
        256, "values", "multipathd's built-in values for queueing that a node remembers", "the oldest count as unknown"
    ),
    "portals_noted": Limit(
        4096, "portals", "portals that a node records as allowed for login", "portals that no storage logs in to are dropped"
    ),
    "graphed_links": Limit(128, "links", "links whose last hour of traffic a node keeps (16 KiB each)", "the rest are only counted"),
    "luns_per_node": Limit(4096, "LUNs", "LUNs whose status one node reports", "the rest are omitted, and the node reports their number"),
    "direct_disks": Limit(
        1024, "disks", "disks in use without a map that one node reports", "the rest are omitted, and the node reports their number"
    ),
    "stranded_disks": Limit(32, "disks", "dead disks in use that a node remembers, in one cell", "the error names only these"),
    "stranded_guests": Limit(4, "guests", "guests that a node remembers for each of those disks", "the rest are only counted"),
    "absent_luns": Limit(128, "LUNs", "LUNs that a node reports as not back after a boot", "those that other nodes use come first"),
    "host_ports": Limit(64, "ports", "host ports that one node describes", "the facts about the rest are unknown"),
    "path_reasons": Limit(64, "entries", "reasons of down paths that one node reports, one per link and reason", "the rest are unknown"),
    "local_luns": Limit(128, "LUNs", "maps that one node reports as local disks", "the rest count as LUNs with unknown ports"),
    "array_ports": Limit(128, "ports", "array ports that one node describes", "the facts about the rest are unknown"),
    "tasks": Limit(256, "tasks", "retirements, and separately other tasks, that have not been deleted yet", "the task is rejected"),
    "task_report_lines": Limit(
        128, "entries", "notes, commands or found LUNs that are shown for one node's part of a task", "the rest are not shown"
    ),
    "task_report_chars": Limit(2048, "characters", "one text in a node's report on a task", "a message is cut, and commands are not shown"),
    "removed_tasks": Limit(
        512, "tasks", "deleted or revoked tasks that a node remembers, so that it never runs them", "the oldest is forgotten"
    ),
    "retired_luns": Limit(1024, "LUNs", "retired LUNs that a node remembers and marks in `lun scan`", "the oldest is forgotten"),
    "inspection_requests": Limit(
        4, "requests", "LUNs that one node asks all nodes to inspect at the same time", "the request is rejected, and peers ignore it"
    ),
    "label_chars": Limit(64, "characters", "the name of a port, a controller or a fabric", "the label is rejected"),
    "drift_luns": Limit(100, "LUNs", "LUNs with drift that the status lists", "`pathmesh lun show` shows the drift of any other LUN"),
    "paths_per_lun": Limit(32, "paths", "paths listed for one LUN on one node", "the list is truncated, but all paths are counted"),
    "offline_sessions": Limit(32, "sessions", "a node's iSCSI sessions that have neither a login nor a disk", "the rest are only counted"),
    "disk_values": Limit(
        8,
        "values",
        "distinct serial numbers, sizes and similar values among one LUN's paths",
        "the list is truncated, but all values are checked",
    ),
    "frame_bytes": Limit(MIB, "bytes", "the largest frame that a socket accepts", "the socket drops the frame"),
    "unread_bytes": Limit(
        32 * MIB,
        "bytes",
        "unread data from one connection (a correct peer's responses need a third of this)",
        "the connection is closed and the peer reconnects",
    ),
    "all_unread_bytes": Limit(
        256 * MIB,
        "bytes",
        "unread data from all connections, including closed ones",
        "the fullest connection of the key with the most data is closed, and its messages are dropped",
    ),
    "key_connections": Limit(
        4, "connections", "mesh connections per key (a node needs one, but dead connections linger)", "the oldest is closed"
    ),
    "message_bytes": Limit(256 * KIB, "bytes", "a decoded ordinary message", "the message is dropped", "messages_oversized"),
    "bulk_message_bytes": Limit(MIB, "bytes", "a decoded bulk message", "the message is dropped", "messages_oversized"),
    "delta_bytes": Limit(
        896 * KIB, "bytes", "the payload of one delta, leaving room for its envelope", "the rest is sent in the next delta"
    ),
    "bad_messages": Limit(
        20, "messages", "a peer that sends this many invalid messages is faulty", "the peer is disconnected", "peers_expelled"
    ),
    "hold_back_edits": Limit(
        1024, "edits", "edits that wait for their dependencies", "edits are dropped and fetched again", "hold_back_dropped"
    ),
    "hold_back_bytes": Limit(
        8 * MIB,
        "bytes",
        "total size of the edits that wait for their dependencies",
        "edits are dropped and fetched again",
        "hold_back_dropped",
    ),
    "unstable_edits": Limit(
        100_000,
        "changes",
        "changes retained for nodes that have not received them",
        (
            "new changes are rejected (an observer's at half the limit, "
            "conflict resolutions at twice the limit, an admin's membership changes never)"
        ),
        "writes_refused",
    ),
    "unstable_bytes": Limit(64 * MIB, "bytes", "total size of the retained changes", "as for `unstable_edits`", "writes_refused"),
    "void_edits": Limit(
        16,
        "edits",
        "unauthorized edits per author (a correct node writes none)",
        "this edit and the author's later edits are refused",
        "edits_refused",
    ),
    "registration_bytes": Limit(
        2 * KIB, "bytes", "a non-admin member's own registration, from feature level 3", "the edit counts as unauthorized"
    ),
    "allowance": Limit(
        128,
        "edits",
        "a member's quota: one unit per new actor's first edit, and per 8 KiB of its own registration",
        "the member's edits are delayed",
        "edits_slowed",
    ),
    "allowance_seconds": Limit(
        600, "seconds", "the time in which `allowance` regains one unit", "the member's edits are delayed", "edits_slowed"
    ),
    "pending_local_edits": Limit(
        64, "changes", "local changes that wait to be written to disk", "the change is rejected because the agent is busy", "writes_refused"
    ),
    "api_clients": Limit(
        64,
        "connections",
        "connections per class of user (root, writers, readers); one user gets half of the slots that others leave free",
        "HTTP 503",
    ),
    "api_refused": Limit(16, "connections", "refused clients that may still send their request", "the oldest is closed"),
    "catch_up_ms": Limit(
        2000, "ms", "how long after startup requests wait for missed edits and the first poll", "requests are answered without them"
    ),
    "last_request_ms": Limit(
        500, "ms", "how long a shutdown or key rotation waits for connected clients to send a request", "the connection is closed"
    ),
    "request_head_bytes": Limit(64 * KIB, "bytes", "the parts of a request other than its body", "the connection is closed"),
    "request_head_seconds": Limit(
        10, "seconds", "time to receive a request head, from the connection's start or the request's first byte", "the connection is closed"
    ),
    "parameter_chars": Limit(
        4096, "characters", "a parameter in a request's path or query, or one name in a list (a reason is the longest)", "HTTP 400"
    ),
    "request_bytes": Limit(MIB, "bytes", "an ordinary request", "HTTP 413"),
    "document_request_bytes": Limit(4 * MIB, "bytes", "a request that contains a whole document", "HTTP 413"),
    "traces": Limit(4096, "entries", "the ring buffer of recent commit and health timestamps", "the oldest is dropped"),
    "stream_bytes": Limit(
        48 * MIB,
        "bytes",
        "one node's health stream (32 MiB with the maximum number of LUNs and paths)",
        "the node omits measurements, then lists, then all detail, and reports this. Peers refuse a larger stream",
        "health_oversized",
    ),
    "stream_tombstones": Limit(
        256,
        "cells",
        "deleted cells in a health stream that has fewer existing cells (each detached volume leaves one)",
        "the deleted cells are dropped when a cell is added",
    ),
    "stream_cells": Limit(
        16_384,
        "cells",
        "cells in one node's health stream, including deleted cells",
        "deleted cells are dropped. Peers refuse a larger stream",
        "health_oversized",
    ),
    "cell_bytes": Limit(
        64 * KIB, "bytes", "one health cell, which cannot be split across messages", "the cell's detail is omitted", "cells_oversized"
    ),
    "forged_beats": Limit(
        8,
        "beats",
        "invalid signatures cost time, and a cloned node explains only a few",
        "the message's other heartbeats are dropped and its sender is penalized",
        "beats_forged",
    ),
    "answer_parts": Limit(12, "messages", "health messages in response to one digest", "the rest is sent after the next digest"),
    "answer_gap_ms": Limit(100, "ms", "the minimum interval between responses to one peer's digests", "the newest digest waits"),
    "actors": Limit(
        14_000,
        "actors",
        "a full digest lists each actor twice. Each member has one, as does each process that wrote before a peer vouched for it",
        "the edit is refused",
        "writes_refused",
    ),
    "full_mesh": Limit(
        65,
        "members",
        "the largest cluster in which all nodes connect to each other",
        "each node uses a partial view of about log2 N + 7 connections",
    ),
    "view_peers": Limit(64, "connections", "members that a node in a large cluster stays connected to", "other members connect as guests"),
    "handed_on": Limit(
        8192, "edits", "edits that a node in a large cluster remembers having forwarded", "the oldest may be forwarded again"
    ),
    "farewells": Limit(
        8, "connections", "concurrent retirement notices to retired members", "the notice is sent on a later attempt", "farewells_dropped"
    ),
    "farewell_gap_ms": Limit(30_000, "ms", "the minimum interval between retirement notices to one member", "no notice is sent"),
    "guests": Limit(
        32,
        "connections",
        "concurrent connections from members outside the partial view",
        "the guest that has been idle longest is dropped",
        "guests_dropped",
    ),
    "digest_streams": Limit(256, "streams", "health stream positions in one digest", "the rest are sent in later digests, in rotation"),
    "past_clocks": Limit(
        16,
        "clocks",
        "this node's past clocks that a member's heartbeat can refer to",
        "the member's clock is unknown until its next heartbeat",
    ),
    "refused_sessions": Limit(4, "sessions", "refused sessions remembered per cloned member", "the oldest is dropped", "clone_messages"),
    "collect_edits": Limit(256, "edits", "new edits that make another compaction worth a transaction", "the log is compacted"),
    "collect_bytes": Limit(MIB, "bytes", "log growth that makes another compaction worth a transaction", "the log is compacted"),
    "chunk_bytes": Limit(
        256 * KIB, "bytes", "one snapshot chunk, so that health and edits can be sent between chunks", "the rest is sent in later chunks"
    ),
    "snapshot_bytes": Limit(
        96 * MIB, "bytes", "the whole replicated configuration with its log", "the snapshot is refused", "snapshots_oversized"
    ),
    "snapshots_served": Limit(2, "snapshots", "each snapshot is kept in memory while a peer fetches it", "the peer retries later"),
    "snapshot_bytes_per_second": Limit(64 * MIB, "bytes/s", "snapshots must leave bandwidth for other traffic", "the peer retries later"),
    "repairs": Limit(
        4, "peers", "concurrent state comparisons with diverged peers", "the oldest comparison is abandoned", "repairs_dropped"
    ),
    "repair_ranges": Limit(
        256, "ranges or siblings", "items requested in one message of a comparison", "the rest is requested in the next message"
    ),
    "repair_message_bytes": Limit(
        256 * KIB, "bytes", "one response in a comparison, unless a single edit is larger", "the rest is sent later"
    ),
    "repair_siblings": Limit(64, "siblings", "siblings compared per key", "the key is frozen"),
    "repair_keys": Limit(65_536, "keys", "keys compared with one peer", "the comparison fails", "repairs_failed"),
    "repair_bytes": Limit(
        16 * MIB,
        "bytes",
        "edits and keys collected in one comparison",
        "the comparison ends early and the next one continues",
        "repairs_cut",
    ),
    "log_queue_bytes": Limit(
        MIB, "bytes", "lines that wait for the reader of the agent's log", "the oldest are dropped, and a line reports their number"
    ),
    "recording_bytes": Limit(4 * MIB, "bytes", "the engine's input events, recorded for replay", "the oldest are dropped"),
    "dump_edits": Limit(
        5_000, "changes", "changes in the history section of a dump", "the newest are included, and `next` points to the rest"
    ),
    "dump_incidents": Limit(1_000, "incidents", "incidents in a dump", "the newest are included, and `omitted` counts the rest"),
    "dump_maps_bytes": Limit(64 * MIB, "bytes", "the maps in a dump, which is built in memory", "further nodes are listed in `left_out`"),
    "backup_row_bytes": Limit(128 * MIB, "bytes", "a backup is written and read one row at a time", "the backup or restore is refused"),
    "person_chars": Limit(64, "characters", "the user name that is stored and shown with a change", "the name is truncated"),
    "people": Limit(256, "users", "user names are cached so that edits do not wait for a lookup", "the oldest is dropped"),
    "search_characters": Limit(512, "characters", "the text of a LUN search", "the search is rejected"),
    "history_answer_bytes": Limit(4 * MIB, "bytes", "one response with edits from the history", "the rest is on the next page"),
    "kept_names": Limit(
        48, "maps", "the kept names in a node's apply cell", "the others are counted, and are found by the names of the node's maps"
    ),
    "kept_queueing": Limit(48, "maps", "the maps that keep their queueing, in a node's apply cell", "the others are counted"),
    "local_values": Limit(
        128, "values", "the values from a host's own files in its apply cell, counted for each listed LUN", "the others are not shown"
    ),
    "map_name_facts": Limit(
        256, "maps", "the obstacles to a rename, and the local aliases, that a node reports", "only mounts are known for the other maps"
    ),
    "applied_clock": Limit(
        256, "actors", "the clock of applied edits in a node's apply cell", "the clock is omitted and digests are compared instead"
    ),
    "events_in_memory": Limit(
        1_000, "events", "events served from memory (older events are read from the database)", "the oldest is dropped"
    ),
    "events_at_once": Limit(64, "events", "events of one kind caused by a single change", "one event reports the number of omitted events"),
    "event_streams": Limit(
        16, "streams", "open event streams, which are divided between users in the same way as `api_clients`", "HTTP 503"
    ),
    "event_send_seconds": Limit(
        20,
        "seconds",
        "how long a reader of events may stall, so that it cannot block other readers",
        "the connection is closed, and the reader resumes at its last position",
    ),
    "matrix_rows_gone": Limit(
        4096, "rows", "deleted rows remembered for clients with an older matrix", "clients with an even older matrix read the full matrix"
    ),
    "web_links": Limit(16, "links", "one-time links to the web page", "the oldest link of the user with the most links is dropped"),
    "web_link_seconds": Limit(300, "seconds", "how long a link is valid (enough time to set up a tunnel)", "the link is rejected"),
    "web_sessions": Limit(32, "sessions", "open web sessions on one node", "the oldest session of the user with the most sessions ends"),
    "web_strangers": Limit(
        16, "connections", "connections to the metrics port, and unauthenticated connections to the web port", "the oldest is closed"
    ),
    "web_proxy_strangers": Limit(
        128,
        "connections",
        "replaces `web_strangers` on the web port if `web.public_url` is set (a proxy opens a new connection for each request)",
        "the oldest is closed",
    ),
    "web_session_connections": Limit(8, "connections", "connections per web session (a browser opens six)", "the oldest is closed"),
    "web_session_seconds": Limit(
        12 * 3600, "seconds", "how long a login is valid (one working day)", "the session ends, and a new link is required"
    ),
    "web_request_bytes": Limit(4 * KIB, "bytes", "a login request, which is not authenticated yet", "HTTP 413"),
    "history_edits": Limit(20_000, "changes", "changes that remain in the history after compaction", "the oldest is dropped"),
    "history_bytes": Limit(32 * MIB, "bytes", "total size of the changes in the history after compaction", "the oldest is dropped"),
    "events": Limit(10_000, "events", "a node's event log, for users and subscribers", "the oldest is dropped"),
    "rare_events": Limit(
        2_000, "events", "events about changes, nodes and membership, kept in addition to the frequent LUN events", "the oldest is dropped"
    ),
    "incident_days": Limit(400, "days", "the age of a recorded incident", "the incident is deleted"),
    "incident_bytes": Limit(64 * MIB, "bytes", "a node's recorded incidents", "the oldest are deleted, and their time is unobserved"),
    "incident_names": Limit(8192, "names", "the LUNs, and the guests' disks, of one incident", "filters show it as a possible match"),
    "incident_steps": Limit(60, "steps", "the course of one incident", "steps in the middle are only counted"),
    "incident_spans": Limit(4096, "spans", "the periods of harm in one incident", "the least are dropped, and its times are lower bounds"),
    "incidents_in_memory": Limit(256, "incidents", "ended incidents that are not archived", "they are archived, or shown as unobserved"),
    "receive_ms": Limit(
        5, "ms", "time spent receiving messages before yielding to the event loop", "the rest is received in the next iteration"
    ),
    "expulsion_ms": Limit(
        10_000, "ms", "how long a peer is blocked after sending invalid messages", "the peer's messages are dropped", "messages_expelled"
    ),
    "overrides_line_bytes": Limit(
        1000, "bytes", "one line of the overrides (multipathd splits a line of 1,024 bytes or more)", "the overrides are rejected"
    ),
    "overrides_findings": Limit(
        200, "problems", "problems reported by one check of the overrides, errors first", "the rest are only counted"
    ),
    "program_output_bytes": Limit(4 * MIB, "bytes", "the output of a host program (lvm, iscsiadm)", "the rest is dropped"),
    "storage_cfg_bytes": Limit(MIB, "bytes", "the maximum file size in the Proxmox VE cluster file system", "the rest is not read"),
    "storage_cfg_storages": Limit(
        256, "storages", "storages in storage.cfg that a node reports (only those that may use LUNs)", "the rest are omitted"
    ),
    "map_guests": Limit(32, "guests", "running guests listed for one LUN on one node", "the rest are only counted"),
    "guest_name_chars": Limit(64, "characters", "the name of a guest in a report", "the rest is dropped"),
    "departed_guests": Limit(256, "guests", "guests that have left a node while paused after an I/O error", "the oldest is forgotten"),
    "metric_problems": Limit(100, "problems", "problems in the metrics (every node exports all of them)", "the mildest are only counted"),
    "metric_guests": Limit(200, "guests", "affected guests that the metrics name, over all problems", "the rest are only counted"),
    "alert_marks": Limit(
        256, "findings", "fingerprints that a node reports for the last alert, one per node and code", "the rest are combined into one"
    ),
    "alert_lines": Limit(50, "lines", "LUNs, and problems, listed in one alert, most urgent first", "the rest are only counted"),
    "problem_log_lines": Limit(
        12, "lines", "a burst of log lines about problems", "further changes are summarized, and logged up to 30 s late"
    ),
    "past_problems": Limit(
        500, "problems", "the earlier problems whose fate `pathmesh status ID` knows", "the oldest is reported as unknown"
    ),
    "alert_urls": Limit(8, "URLs", "the destinations in the file that `alerts.notify` specifies", "the file is rejected"),
    "alert_seconds": Limit(
        15, "seconds", "the timeout of one attempt to send an alert", "the attempt fails and the next node sends the alert"
    ),
    "chap_file_bytes": Limit(
        256 * KIB, "bytes", "the CHAP credentials file (room for well over a thousand entries)", "the whole file is ignored"
    ),
    "nvme_subsystems": Limit(256, "subsystems", "native NVMe subsystems that a node reports", "the rest are omitted"),
    "nvme_namespaces": Limit(
        1024,
        "namespaces",
        "namespaces listed for one subsystem on one node",
        "the list is truncated; the status covers all, but `san ok-to-stop` and the audit cannot tell",
    ),
    "nvme_namespaces_in_cell": Limit(
        64,
        "namespaces",
        "present namespaces in a subsystem's own cell, and lost namespaces listed for it",
        "further present ones are sent in other cells, and further lost ones are only counted",
    ),
    "inferred_groups": Limit(512, "LUNs", "volume groups without a `base` option that a node reports", "the rest are omitted"),
    "absent_origins": Limit(1024, "volumes", "absent volumes whose original LUN a node remembers", "the oldest are forgotten"),
    "active_volumes": Limit(256, "logical volumes", "active volumes listed for one volume group on one node", "the rest are only counted"),
    "expression_states": Limit(
        4096,
        "states",
        "the complexity of one regular expression in the overrides, which is matched against every LUN",
        "the overrides are rejected",
    ),
    "overrides_states": Limit(131_072, "states", "the total for all regular expressions in the overrides", "the overrides are rejected"),
}


def limit(name: str) -> int:
    """Return the value of the limit `name`. An unknown name is a bug and raises KeyError."""
    return LIMITS[name].value


def max_web_connections() -> int:
    """Return the connection limit of the web port: the sum of the limits for unauthenticated clients and for all sessions."""
    return max(limit("web_strangers"), limit("web_proxy_strangers")) + limit("web_sessions") * limit("web_session_connections")


assert limit("edit_bytes") < limit("delta_bytes") < limit("bulk_message_bytes") <= limit("frame_bytes")
assert limit("value_bytes") < limit("edit_bytes")
