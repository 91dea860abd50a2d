"""Generator of the two pages of limits: `docs/reference/limits.md` for users, and `docs/internals/limits.md` for the rest."""

from collections.abc import Iterable, Mapping

from store.limits import LIMITS

USER_LIMITS: Mapping[str, tuple[str, ...]] = {
    "Cluster and configuration": (
        "members",
        "wwid_sections",
        "config_bytes",
        "value_bytes",
        "edit_bytes",
        "edit_keys",
        "unstable_edits",
        "unstable_bytes",
        "pending_local_edits",
    ),
    "LUNs, paths and storages": (
        "luns_per_node",
        "paths_per_lun",
        "nvme_subsystems",
        "nvme_namespaces",
        "inferred_groups",
        "active_volumes",
        "storage_cfg_storages",
        "map_guests",
        "tasks",
        "task_report_lines",
    ),
    "Files and overrides": (
        "import_lines",
        "import_line_chars",
        "import_columns",
        "nesting_depth",
        "settings_file_bytes",
        "chap_file_bytes",
        "storage_cfg_bytes",
        "overrides_line_bytes",
        "overrides_findings",
        "expression_states",
        "overrides_states",
    ),
    "History, events and alerts": (
        "history_edits",
        "history_bytes",
        "person_chars",
        "events",
        "rare_events",
        "events_at_once",
        "incident_days",
        "incident_bytes",
        "incident_names",
        "alert_lines",
        "alert_seconds",
        "metric_problems",
        "metric_guests",
    ),
    "Command line and API": (
        "api_clients",
        "parameter_chars",
        "request_bytes",
        "document_request_bytes",
        "event_streams",
        "event_send_seconds",
        "changed_luns",
        "search_characters",
        "dump_edits",
        "dump_incidents",
        "dump_maps_bytes",
    ),
    "Web page": ("web_links", "web_link_seconds", "web_sessions", "web_session_seconds"),
}
"""The limits that users can reach, by heading. Every other limit is listed on the internal page."""

_USER_HEAD = """\
# Limits

This page lists the limits that you can reach when you use Pathmesh. You cannot change them, because all nodes of a cluster must agree on
most of them. If a row has a counter, `pathmesh dump` shows how often the limit was reached.

The limits of the protocol, and of the agent's queues and caches, are listed in [Internal limits](../internals/limits.md).
"""

_INTERNAL_HEAD = """\
# Internal limits

Every queue, table, message and loop in Pathmesh has a limit. The limits are constants in `store/limits.py`. If a row has a counter,
`pathmesh dump` shows how often the limit was reached. The [glossary](glossary.md) defines the terms.

The limits that users can reach are listed separately, in [Limits](../reference/limits.md).
"""


def _table(names: Iterable[str]) -> str:
    lines = ["| limit | value | unit | purpose | at the limit | counter |", "|--|--|--|--|--|--|"]
    for name in names:
        limit = LIMITS[name]
        lines.append(f"| `{name}` | {limit.value:,} | {limit.unit} | {limit.reason} | {limit.effect} | {limit.counter} |")
    return "\n".join(lines) + "\n"


def reference() -> str:
    """Return the text of `docs/reference/limits.md`."""
    return "\n".join((_USER_HEAD, *(f"## {heading}\n\n{_table(names)}" for heading, names in USER_LIMITS.items())))


def internal_reference() -> str:
    """Return the text of `docs/internals/limits.md`."""
    for_users = {name for names in USER_LIMITS.values() for name in names}
    return "\n".join((_INTERNAL_HEAD, _table(name for name in LIMITS if name not in for_users)))
