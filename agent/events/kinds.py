"""The catalogue of event kinds, with their documentation and the web page's message templates."""

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple


class EventCategory(StrEnum):
    """The category of an event, by which the web page filters."""

    PATHS = "paths"
    CONFIGURATION = "configuration"
    NODES = "nodes"
    AGENT = "agent"


class EventTemplate(NamedTuple):
    """A message template in one language, with event fields in braces. `singular` is used if the kind's count field is 1."""

    text: str
    singular: str = ""


class EventKind(NamedTuple):
    """A kind of event. `about` is its text in the manual, and lists the fields besides `cursor`, `at`, `kind` and `message`."""

    subject: EventCategory
    about: str
    english: str
    """The label on the web page."""
    german: str
    templates: tuple[EventTemplate, EventTemplate] | None = None
    """The page's English and German templates. If None, the page uses its own code or the event's message."""
    count_field: str = ""
    """The event field that selects between `singular` and `text`."""


AGENT_STOPPED = "agent-stopped"
"""The last event of a clean shutdown. Readers can conclude from it that no event is missing."""
PATHS, CONFIGURATION, NODES, AGENT = EventCategory

EVENT_KINDS: Mapping[str, EventKind] = {
    "lun": EventKind(PATHS, "a LUN rolls up to another state: `wwid`, `before`, `after`", "LUN", "LUN"),
    "cell": EventKind(
        PATHS,
        "a cell of the matrix reads otherwise: `node`, `resource_kind`, `id`, `before`, `after`, `reasons`",
        "LUN on a node",
        "LUN auf einem Knoten",
    ),
    "cells": EventKind(
        PATHS,
        "all cells of a node read otherwise, because its word counts otherwise: `node`, `count`, `states` (state → cells), `reasons`",
        "LUNs of a node",
        "LUNs eines Knotens",
    ),
    "flapping": EventKind(
        PATHS,
        "LUNs of a node appear and disappear repeatedly, so only deteriorations are reported until they settle: `node`, `resource_kind`, "
        "`ids` (the first), `count`",
        "comes and goes",
        "kommt und geht",
        (
            EventTemplate("On {node} {count} come and go: {ids}", "On {node} {ids} comes and goes"),
            EventTemplate("Auf {node} kommen und gehen {count}: {ids}", "Auf {node} kommt und geht {ids}"),
        ),
        "count",
    ),
    "settled": EventKind(
        PATHS,
        "they have been quiet for ten minutes: `node`, `resource_kind`, `ids`, `count`, `states` (state → LUNs)",
        "settled",
        "wieder ruhig",
        (
            EventTemplate("On {node} {count} have settled: {ids}", "On {node} {ids} has settled"),
            EventTemplate("Auf {node} sind {count} wieder ruhig: {ids}", "Auf {node} ist {ids} wieder ruhig"),
        ),
        "count",
    ),
    "path-lost": EventKind(
        PATHS,
        "a path that is expected on a node is not there any more: `node`, `wwid`, `paths` (the first identities), `count`",
        "path lost",
        "Pfad verloren",
        (
            EventTemplate("LUN {wwid} on {node} lost {count} paths: {paths}", "LUN {wwid} on {node} lost the path {paths}"),
            EventTemplate(
                "LUN {wwid} auf {node} hat {count} Pfade verloren: {paths}", "LUN {wwid} auf {node} hat den Pfad {paths} verloren"
            ),
        ),
        "count",
    ),
    "path-failed": EventKind(
        PATHS,
        "a path on a node has failed: `node`, `wwid`, `paths` (the first identities), `count`",
        "path failed",
        "Pfad ausgefallen",
        (
            EventTemplate("LUN {wwid} on {node}: {count} paths failed: {paths}", "LUN {wwid} on {node}: the path {paths} failed"),
            EventTemplate(
                "LUN {wwid} auf {node}: {count} Pfade sind ausgefallen: {paths}", "LUN {wwid} auf {node}: der Pfad {paths} ist ausgefallen"
            ),
        ),
        "count",
    ),
    "path-back": EventKind(
        PATHS,
        "a lost or failed path is back: `node`, `wwid`, `paths`, `count`",
        "path back",
        "Pfad zurück",
        (
            EventTemplate("LUN {wwid} on {node} has {count} paths again: {paths}", "LUN {wwid} on {node} has the path {paths} again"),
            EventTemplate("LUN {wwid} auf {node} hat {count} Pfade wieder: {paths}", "LUN {wwid} auf {node} hat den Pfad {paths} wieder"),
        ),
        "count",
    ),
    "paths-expected": EventKind(
        PATHS,
        "more paths are expected than before, or an acceptance made it fewer: `node`, `wwid`, `before`, `after`, `expected_source`",
        "expected paths",
        "erwartete Pfade",
        (
            EventTemplate(
                "LUN {wwid} on {node}: {after} paths are expected now, {before} before",
                "LUN {wwid} on {node}: one path is expected now, {before} before",
            ),
            EventTemplate(
                "LUN {wwid} auf {node}: jetzt werden {after} Pfade erwartet, vorher {before}",
                "LUN {wwid} auf {node}: jetzt wird ein Pfad erwartet, vorher {before}",
            ),
        ),
        "after",
    ),
    "edit": EventKind(
        CONFIGURATION,
        "an edit was committed here: `edit`, `edit_kind`, `author`, `person`, `reason`, `keys` (the first), `more_keys` (how many more)",
        "edit",
        "Änderung",
    ),
    "late-edit": EventKind(
        CONFIGURATION,
        "the same for a late edit, which was rewritten by a node that was far behind, or written by a retired member",
        "late edit",
        "verspätete Änderung",
    ),
    "conflict-opened": EventKind(
        CONFIGURATION,
        "an entry was changed on both sides: `key`, `edits`, `writers` (as `alice@n1`), `applied` (the version that all nodes use)",
        "conflict",
        "Konflikt",
        (EventTemplate("{key} was changed on both sides"), EventTemplate("{key} wurde auf beiden Seiten geändert")),
    ),
    "conflict-changed": EventKind(
        CONFIGURATION,
        "of an entry changed on both sides another value is applied, as after the cluster's level was raised: `key`, `applied`",
        "conflict, another value",
        "Konflikt, anderer Wert",
        (EventTemplate("Another side's value of {key} is applied"), EventTemplate("Es gilt der Wert einer anderen Seite: {key}")),
    ),
    "conflict-resolved": EventKind(
        CONFIGURATION,
        "it has one again: `key`, `edit`, `writers`",
        "conflict resolved",
        "Konflikt gelöst",
        (EventTemplate("The conflict of {key} is resolved"), EventTemplate("Der Konflikt ist gelöst: {key}")),
    ),
    "apply": EventKind(
        CONFIGURATION,
        "a node's apply came to another state, or has other faults: `node`, `before`, `after`, `codes`",
        "apply",
        "Anwendung",
    ),
    "node": EventKind(
        NODES, "a node is `online`, `suspect`, `offline`, `left` or `retired` now: `node`, `before`, `after`", "node", "Knoten"
    ),
    "node-flapping": EventKind(
        NODES,
        "a node was lost again and again lately, or no longer: `node`, `flapping`",
        "node comes and goes",
        "Knoten kommt und geht",
    ),
    "member-joined": EventKind(
        NODES,
        "a member is registered: `node`",
        "member joined",
        "Mitglied beigetreten",
        (EventTemplate("{node} joined the cluster"), EventTemplate("{node} ist dem Cluster beigetreten")),
    ),
    "member-left": EventKind(
        NODES,
        "a member left: `node`",
        "member left",
        "Mitglied gegangen",
        (EventTemplate("{node} left the cluster"), EventTemplate("{node} hat den Cluster verlassen")),
    ),
    "member-retired": EventKind(
        NODES,
        "a member was retired: `node`",
        "member retired",
        "Mitglied ausgeschieden",
        (EventTemplate("{node} was retired from the cluster"), EventTemplate("{node} wurde aus dem Cluster entfernt")),
    ),
    "alarm": EventKind(
        AGENT, "something that an operator should know: `code`; the same again within a minute is no event", "alarm", "Alarm"
    ),
    "agent-started": EventKind(
        AGENT,
        "the agent of this node started: `node`, `version`, `epoch`",
        "agent started",
        "Agent gestartet",
        (
            EventTemplate("The agent of {node} started, version {version}"),
            EventTemplate("Der Agent von {node} wurde gestartet, Version {version}"),
        ),
    ),
    AGENT_STOPPED: EventKind(
        AGENT,
        "it stopped in order: `node`",
        "agent stopped",
        "Agent beendet",
        (EventTemplate("The agent of {node} stopped"), EventTemplate("Der Agent von {node} wurde beendet")),
    ),
    "snapshot-taken": EventKind(
        AGENT,
        "this node caught up by a snapshot: `edits` (how many it brought)",
        "caught up",
        "aufgeholt",
        (
            EventTemplate(
                "A snapshot brought {edits} edits that a peer’s log no longer has",
                "A snapshot brought one edit that a peer’s log no longer has",
            ),
            EventTemplate(
                "Ein Snapshot brachte {edits} Änderungen, die ein anderer Knoten nicht mehr im Log hat",
                "Ein Snapshot brachte eine Änderung, die ein anderer Knoten nicht mehr im Log hat",
            ),
        ),
        "edits",
    ),
    "log-collected": EventKind(
        AGENT,
        "edits that all members have were compacted: `edits`, `kept`",
        "log collected",
        "Log bereinigt",
        (
            EventTemplate("{edits} edits that everybody has left the log", "One edit that everybody has left the log"),
            EventTemplate(
                "{edits} Änderungen, die alle haben, haben das Log verlassen", "Eine Änderung, die alle haben, hat das Log verlassen"
            ),
        ),
        "edits",
    ),
    "more": EventKind(
        AGENT,
        "too many events of one kind to report individually: `of`, `count`. Read the full state instead",
        "more at once",
        "mehr auf einmal",
    ),
}
"""All event kinds, grouped by category."""
