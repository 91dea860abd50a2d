"""The check of a write against LVM's autoactivation. `apply.volumes.activation.guard` has the rule.

The reachable nodes predict for themselves, in an inspection of the LUN. Each node asks its own guard again before it acts, so a
missing answer causes only a warning.
"""

import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from enum import StrEnum
from functools import partial

from agent.cluster.view.exclusive_volumes import arrival_risks, exclusive_volumes
from agent.cluster.view.reported_cells import ReportedCells
from agent.edits.renames import NameChange, Renames, map_name, name_facts
from apply.cells.multipath_map import MapDetail
from apply.cells.tasks import Answers, LunInspection
from apply.config.message_aliases import section_finding
from apply.volumes.activation.exclusive import ByLun, ExclusiveVolume, describe, elsewhere, prevention
from apply.volumes.activation.guard import activation_in, danger, doubt
from apply.volumes.activation.list_step import list_step
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import TASK_PREFIXES, WWID_PREFIX, Changes, Document
from store.errors import PathmeshError, abbreviate_list

REFUSED = "would-activate-twice"
WARNED = "may-activate"
PLAIN = "activates-volumes"
INSPECTION_SECONDS = 15.0
"""The time for all inspections of one write. Together with the new reports, it must stay below a client's timeout."""
MAX_OTHER_LUNS = 8
"""The number of LUNs without an active thin pool or snapshot that are inspected for one write."""
_LOGIN_OPTIONS = ("portals", "login", "nodes", "disable")

Inspect = Callable[[str, float], Awaitable[Answers]]
"""A function that asks all nodes to inspect a LUN within a number of seconds. Raises PathmeshError."""


class MapEvent(StrEnum):
    """The events of a map that a user's command causes. The values begin a message."""

    RENAME = "renaming the map"
    NEW_MAP = "creating the map"
    RESIZE = "resizing the map"


Events = Mapping[str, Mapping[str, MapEvent]]
"""The events of one write, by WWID and node."""


def map_events(renames: Renames, changes: Changes, cells: ReportedCells) -> Events:
    """Return the events that a write causes on LUNs with a volume group. A retirement leaves the names until it has checked the LUN."""
    if not renames.changes or any(key.startswith(TASK_PREFIXES) for key in changes):
        return {}
    guarded = exclusive_volumes(cells)
    direct = {disk.wwid for node in renames.maps for disk in cells.direct_disks(node).disks if _has_group(disk.used_by)}
    managing = [node for node in renames.maps if not cells.node_facts(node).monitor_only]
    with_groups = [item for item in renames.changes if item.wwid in guarded or item.wwid in direct or _is_in_group(renames, item.wwid)]
    aliases = {node: name_facts(cells, node).local_aliases for node in managing} if with_groups else {}
    events: dict[str, dict[str, MapEvent]] = {}
    for change in with_groups:
        for node in managing:
            if event := _event(change, map_name(renames.maps[node], change.wwid), aliases[node]):
                events.setdefault(change.wwid, {})[node] = event
    return events


async def activation_findings(events: Events, cells: ReportedCells, inspect: Inspect, *, dry_run: bool) -> list[Finding]:
    """Return the errors and warnings for a write. The first LUN with an error ends the check, because its step may change the next."""
    volumes = exclusive_volumes(cells)
    guarded = [wwid for wwid in events if wwid in volumes]
    others = [wwid for wwid in events if wwid not in volumes and (dry_run or len(events[wwid]) > 1)]
    others.sort(key=lambda wwid: len(events[wwid]) == 1)  # a dry run must inspect the LUNs that its write would
    deadline = time.monotonic() + INSPECTION_SECONDS
    findings = []
    for wwid in (*guarded, *others[:MAX_OTHER_LUNS]):
        answers = await _answers(inspect, wwid, deadline - time.monotonic())
        findings += lun_findings(wwid, events[wwid], volumes, answers)
        if any(finding.severity is Severity.ERROR for finding in findings):
            break
    return findings


def lun_findings(wwid: str, events: Mapping[str, MapEvent], volumes: ByLun, answers: Answers) -> list[Finding]:
    """Return the findings about the events of one LUN, which are by node. `volumes` are those of all nodes."""
    findings: list[Finding] = []
    for node, event in events.items():
        held = elsewhere({wwid: volumes.get(wwid, ())}, node).get(wwid, ())
        findings += _judge(wwid, node, event, held, answers.get(node, "it was not asked"))
    if any(finding.severity is Severity.ERROR for finding in findings):
        return findings
    return [*_activated_together(wwid, events, answers), *findings]


def _judge(wwid: str, node: str, event: MapEvent, held: Collection[ExclusiveVolume], answer: LunInspection | str) -> Iterator[Finding]:
    """Yield the finding about one event on one node. `held` are the volumes that other nodes have active on the LUN."""
    at = partial(_event_finding, wwid, node, event)
    is_new_map = event is MapEvent.NEW_MAP
    if isinstance(answer, str):
        if held:
            outcome = "may have to wait ({reason}), because LVM may activate {volumes} there"
            yield at(WARNED, outcome, prevention(node, held), reason=answer, volumes=describe(held))
    elif answer.activation is None:
        if held:
            reason = f"LVM may activate {describe(held)}, which loses data"
            yield at(WARNED if is_new_map else REFUSED, "is unsafe: {reason}", prevention(node, held), reason=reason)
    elif obstacle := danger(node, held, answer.activation):
        yield at(REFUSED, "is unsafe: {reason}", obstacle.step, reason=obstacle.reason)
    elif obstacle := doubt(node, held, answer.activation):
        if is_new_map:
            yield at(WARNED, "may be unsafe: {reason}", prevention(node, held), reason=obstacle.reason)
        else:
            yield at(WARNED, "will wait, because {reason}", obstacle.step, reason=obstacle.reason)
    elif answer.activation.volumes:
        more = f" and {answer.activation.more_volumes} more" if answer.activation.more_volumes else ""
        step = f"If another node uses one of these volumes, do not use it on {node}"
        yield at(PLAIN, "makes LVM activate {volumes}", step, volumes=", ".join(answer.activation.volumes) + more)


def _activated_together(wwid: str, events: Mapping[str, MapEvent], answers: Answers) -> Iterator[Finding]:
    """Yield an error for each node if several would activate the same idle volume. No node's own guard can see that."""
    activations = {node: activation_in(answer) for node in events if isinstance(answer := answers.get(node), LunInspection)}
    counts = Counter(name for activation in activations.values() for name in set(activation.exclusive))
    for node, activation in activations.items():
        if names := [name for name in activation.exclusive if counts[name] > 1]:
            outcome = "is unsafe: LVM would activate the thin pool or snapshot {volumes} there and on another node, which loses data"
            step = list_step(node, activation.volume_list, {name.partition("/")[0] for name in names})
            hint = f"Skip this step on the one node that uses the volume. {step}"
            yield _event_finding(wwid, node, events[node], REFUSED, outcome, hint, volumes=abbreviate_list(names, 2))


def _event_finding(wwid: str, node: str, event: MapEvent, code: str, outcome: str, step: str, **parameters: str) -> Finding:
    hint, severity = (f"{step}. Then repeat the command", Severity.ERROR) if code == REFUSED else (step, Severity.WARNING)
    return section_finding(code, WWID_PREFIX + wwid, event + " on {node} " + outcome, "", hint, severity, node=node, **parameters)


def login_warnings(before: Document, changes: Changes, cells: ReportedCells) -> Iterator[Finding]:
    """Yield the risks of the logins that a write may start. A login is never refused, because it can end an outage."""
    for key, options in changes.items():
        if not key.startswith("storage/") or options is None or "disable" in options:
            continue
        if options.get("login") == "yes" and any(options.get(name) != before.get(key, {}).get(name) for name in _LOGIN_OPTIONS):
            nodes = options["nodes"].split(",") if "nodes" in options else cells.node_names()
            for risk in arrival_risks(cells, nodes):
                yield finding_at(WARNED, key, "after the login, {reason}", hint=risk.step, severity=Severity.WARNING, reason=risk.reason)


async def _answers(inspect: Inspect, wwid: str, seconds: float) -> Answers:
    try:
        return await inspect(wwid, seconds) if seconds > 0 else {}
    except PathmeshError:  # too many requests, or a feature level without inspections
        return {}


def _event(change: NameChange, present: str, local_aliases: Mapping[str, str]) -> MapEvent | None:
    """Return the event on a node whose map has the `present` name. A removed LUN loses its alias before it loses its map."""
    if not present:
        return MapEvent.NEW_MAP if not change.old else None
    has_alias = change.new not in ("", change.wwid)
    wanted = change.new if has_alias else local_aliases.get(change.wwid, change.wwid)
    return MapEvent.RENAME if wanted != present else None


def _is_in_group(renames: Renames, wwid: str) -> bool:
    cells = (maps.cells.get(wwid) for maps in renames.maps.values())
    return any(_has_group(cell.read(MapDetail).used_by or ()) for cell in cells if cell is not None)


def _has_group(uses: Collection[str]) -> bool:
    return any(use.startswith("pv:") for use in uses)
