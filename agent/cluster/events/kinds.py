"""The catalogue of event kinds, with their documentation and the web page's message templates."""

import logging
from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple


class EventCategory(StrEnum):
    """The category of an event, by which the web page filters."""

    PATHS = "paths"
    CONFIGURATION = "configuration"
    TASKS = "tasks"
    NODES = "nodes"
    AGENT = "agent"


class EventTemplate(NamedTuple):
    """A message template, with event fields in braces. `singular` is used if the kind's count field is 1."""

    text: str
    singular: str = ""


class EventKind(NamedTuple):
    """A kind of event. `about` is its text in the manual, and lists the fields besides `cursor`, `at`, `kind` and `message`."""

    subject: EventCategory
    about: str
    english: str
    """The label on the web page."""
    template: EventTemplate | None = None
    """The page's English template. If None, the page uses its own code or the event's message."""
    count_field: str = ""
    """The event field that selects between `singular` and `text`."""
    log_level: int = logging.DEBUG
    """The level in the agent's log. Events about paths and LUNs keep the default, because their problems are logged instead."""


AGENT_STOPPED = "agent-stopped"
"""The last event of a clean shutdown. Readers can conclude from it that no event is missing."""
PATHS, CONFIGURATION, TASKS, NODES, AGENT = EventCategory

EVENT_KINDS: Mapping[str, EventKind] = {
    "lun": EventKind(PATHS, "The overall state of a LUN changed. Fields: `wwid`, `before`, `after`.", "LUN"),
    "cell": EventKind(
        PATHS,
        "The status of a LUN or another resource on one node changed. Fields: `node`, `resource_kind`, `id`, `before`, `after`, `reasons`.",
        "LUN on a node",
    ),
    "cells": EventKind(
        PATHS,
        "The status of all resources on a node changed, because the node stopped or resumed reporting. Fields: `node`, `count`, "
        "`states` (the number of resources in each state), `reasons`.",
        "LUNs of a node",
    ),
    "cause-began": EventKind(
        PATHS,
        "All paths through a part of the SAN went down. Fields: `cause` (its ID), `name`, `parts`, and the numbers of `paths`, `luns` and "
        "`nodes`. `planned` is true if a maintenance explains the outage. The events of LUNs that a cause explains also have the field "
        "`cause`.",
        "outage began",
        EventTemplate("{paths} paths through {name} are down", "The path through {name} is down"),
        "paths",
    ),
    "cause-changed": EventKind(
        PATHS,
        "An outage has spread to a wider part of the SAN. Fields: `previous` (its former ID), `name` and the others of `cause-began`.",
        "outage spread",
        EventTemplate("The outage has spread to {name}"),
    ),
    "cause-ended": EventKind(
        PATHS,
        "Paths through the part work again, or are no longer expected. Fields: `name` and the others of `cause-began`.",
        "outage ended",
        EventTemplate("The outage of {name} has ended"),
    ),
    "flapping": EventKind(
        PATHS,
        "LUNs on a node are flapping. Only changes for the worse are logged until the flapping stops. Fields: `node`, `resource_kind`, "
        "`ids` (the first few), `count`.",
        "flapping",
        EventTemplate("{count} resources on {node} are flapping: {ids}", "{ids} on {node} is flapping"),
        "count",
    ),
    "settled": EventKind(
        PATHS,
        "Flapping LUNs have been stable for ten minutes. Fields: `node`, `resource_kind`, `ids`, `count`, `states` (the number of LUNs "
        "in each state).",
        "stopped flapping",
        EventTemplate("{count} resources on {node} stopped flapping: {ids}", "{ids} on {node} stopped flapping"),
        "count",
    ),
    "path-lost": EventKind(
        PATHS,
        "An expected path was removed from a node. Fields: `node`, `wwid`, `paths` (the first few), `count`.",
        "path lost",
        EventTemplate("LUN {wwid} on {node} lost {count} paths: {paths}", "LUN {wwid} on {node} lost the path {paths}"),
        "count",
    ),
    "path-failed": EventKind(
        PATHS,
        "A path on a node failed. Fields: `node`, `wwid`, `paths` (the first few), `count`.",
        "path failed",
        EventTemplate("LUN {wwid} on {node}: {count} paths failed: {paths}", "LUN {wwid} on {node}: the path {paths} failed"),
        "count",
    ),
    "path-back": EventKind(
        PATHS,
        "A lost or failed path was restored. Fields: `node`, `wwid`, `paths`, `count`.",
        "path restored",
        EventTemplate("LUN {wwid} on {node}: {count} paths were restored: {paths}", "LUN {wwid} on {node}: the path {paths} was restored"),
        "count",
    ),
    "paths-expected": EventKind(
        PATHS,
        "The expected paths changed, because new paths were learned or an admin accepted the current paths. Fields: `node`, `wwid`, "
        "`before`, `after`, `expected_source`.",
        "expected paths",
        EventTemplate(
            "LUN {wwid} on {node}: expected paths changed from {before} to {after}",
            "LUN {wwid} on {node}: expected paths changed from {before} to 1",
        ),
        "after",
    ),
    "detach-presumed": EventKind(
        PATHS,
        "An NVMe namespace and its mounts disappeared from this node between two readings of the mount table. Fields: `node`, `wwid`.",
        "presumably detached",
        EventTemplate("LUN {wwid} on {node} was unmounted and removed in an unknown order, and counts as detached"),
        log_level=logging.INFO,
    ),
    "edit": EventKind(
        CONFIGURATION,
        "This node stored a change. Fields: `edit`, `edit_kind`, `author`, `person`, `reason`, `keys` (the first few), `more_keys` (the "
        "number of omitted keys).",
        "change",
        log_level=logging.INFO,
    ),
    "late-edit": EventKind(
        CONFIGURATION,
        "This node stored a late change, which was rewritten by a node that was far behind, or made by a retired node. The fields are "
        "those of `edit`.",
        "late change",
        log_level=logging.INFO,
    ),
    "conflict-opened": EventKind(
        CONFIGURATION,
        "A section has conflicting changes. Fields: `key`, `edits`, `writers` (such as `alice@n1`), `applied` (the version that all "
        "nodes use).",
        "conflict",
        EventTemplate("{key} has conflicting changes"),
        log_level=logging.WARNING,
    ),
    "conflict-changed": EventKind(
        CONFIGURATION,
        "Another version of a conflicting section now applies, for example after the feature level was raised. Fields: `key`, `applied`.",
        "conflict changed",
        EventTemplate("Another conflicting version of {key} now applies"),
        log_level=logging.INFO,
    ),
    "conflict-resolved": EventKind(
        CONFIGURATION,
        "A conflict was resolved. Fields: `key`, `edit`, `writers`.",
        "conflict resolved",
        EventTemplate("The conflict in {key} was resolved"),
        log_level=logging.INFO,
    ),
    "apply": EventKind(
        CONFIGURATION,
        "The apply state or the apply errors of a node changed. Fields: `node`, `before`, `after`, `codes`.",
        "apply",
    ),
    "map-renamed": EventKind(
        CONFIGURATION,
        "A map on this node got another name. Fields: `node`, `wwid`, `old_name`, `new_name`.",
        "map renamed",
        EventTemplate("The map {old_name} on {node} was renamed to {new_name}"),
        log_level=logging.INFO,
    ),
    "task-created": EventKind(
        TASKS,
        "This node received a rescan, a resize or a retirement. Fields: `task` (its ID), `operation`, `wwid`, `name`, `author`, `reason`.",
        "task created",
    ),
    "task-step": EventKind(
        TASKS,
        "A node's part of a task became `waiting`, `manual`, `done`, `failed` or `skipped`. Fields: `task`, `operation`, `wwid`, `name`, "
        "`node`, `state`, `code`, `detail` (the node's message).",
        "task on a node",
    ),
    "task-finished": EventKind(
        TASKS,
        "A task became `done`, `failed`, `cancelled`, `expired`, `conflict` or `invalid`. Fields: `task`, `operation`, `wwid`, `name`, "
        "`state`, `detail`.",
        "task finished",
    ),
    "node": EventKind(
        NODES,
        "A node became `online`, `suspect`, `offline`, `left` or `retired`. Fields: `node`, `before`, `after`.",
        "node",
        log_level=logging.INFO,
    ),
    "direct-use": EventKind(
        NODES,
        "The LUNs that a node uses through one of several paths, without a map, have changed. Fields: `node`, `wwids`.",
        "use without a map",
    ),
    "double-use": EventKind(
        NODES,
        "Several nodes are proven to have one file system mounted, or one thin pool active. Fields: `code`, `wwid`, `nodes`.",
        "use on several nodes",
        EventTemplate("A file system or a thin pool on {wwid} is in use on several nodes: {nodes}"),
    ),
    "node-flapping": EventKind(
        NODES,
        "A node started or stopped flapping between online and unreachable. Fields: `node`, `flapping`.",
        "node flapping",
        log_level=logging.INFO,
    ),
    "member-joined": EventKind(
        NODES,
        "A node joined the cluster. Field: `node`.",
        "node joined",
        EventTemplate("{node} joined the cluster"),
        log_level=logging.INFO,
    ),
    "member-left": EventKind(
        NODES,
        "A node left the cluster. Field: `node`.",
        "node left",
        EventTemplate("{node} left the cluster"),
        log_level=logging.INFO,
    ),
    "member-retired": EventKind(
        NODES,
        "A node was retired. Field: `node`.",
        "node retired",
        EventTemplate("{node} was retired from the cluster"),
        log_level=logging.INFO,
    ),
    "alarm": EventKind(
        AGENT,
        "The agent had a problem in its background work. Repeats within a minute are omitted. Fields: `code`, `parameters`.",
        "problem",
    ),
    "agent-started": EventKind(
        AGENT,
        "The agent on this node started. Fields: `node`, `version`, `epoch`.",
        "agent started",
        EventTemplate("The agent on {node} started, version {version}"),
    ),
    AGENT_STOPPED: EventKind(
        AGENT,
        "The agent on this node shut down cleanly. Field: `node`.",
        "agent stopped",
        EventTemplate("The agent on {node} stopped"),
    ),
    "snapshot-taken": EventKind(
        AGENT,
        "This node caught up from a snapshot. Field: `edits` (the number of changes received).",
        "caught up",
        EventTemplate(
            "Received {edits} changes in a snapshot from another node",
            "Received one change in a snapshot from another node",
        ),
        "edits",
        log_level=logging.INFO,
    ),
    "log-collected": EventKind(
        AGENT,
        "Changes that all nodes have were compacted. Fields: `edits`, `kept`.",
        "log compacted",
        EventTemplate("Compaction removed {edits} changes from the log", "Compaction removed one change from the log"),
        "edits",
    ),
    "more": EventKind(
        AGENT,
        "There were too many events of one kind to log individually. Read the full state instead. Fields: `of`, `count`.",
        "events omitted",
    ),
}
"""All event kinds, grouped by category."""
