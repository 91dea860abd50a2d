"""The steps that remain after an incident has interrupted the I/O of guests. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.impact.interrupted_io import (
    LONG_WAIT_SECONDS,
    RESUME_STEP,
    check_step,
    combined_guests,
    forbids_resuming,
    may_have_guests,
)
from agent.features.incidents.model import Incident, StoppedIo
from agent.responses.cells import GuestJson
from agent.responses.incidents import IncidentDetailJson


def follow_up(incident: Incident) -> list[str]:
    """Return the steps, or none while I/O is still stopped. Guests that used the LUNs only while they worked are left out."""
    stopped_spans = [span for span in incident.spans or () if span.is_stopped]
    if incident.is_open and any(span.is_open for span in stopped_spans):
        return []
    may_be_longer = any(span.borders_gap for span in stopped_spans)
    harmed = {
        (node, lun)
        for node, luns in incident.stopped_on.items()
        for lun in luns
        if may_be_longer or _is_harmful(incident.stopped.get(lun, StoppedIo()))
    }
    has_all_spans = incident.spans is not None and incident.spans_complete
    present = {(span.node, key) for span in stopped_spans for key in span.guests}
    guests: dict[str, list[GuestJson]] = defaultdict(list)
    luns = set()
    for disk in sorted(incident.guests, key=lambda disk: (len(disk.id), disk)):
        if (disk.node, disk.lun) in harmed and (not has_all_spans or (disk.node, disk.key) in present):
            guests[disk.node].append({"type": disk.type, "id": int(disk.id) if disk.id else None, "name": disk.name or None})
            luns.add(disk.lun)
    nodes = set(guests)
    if not incident.guests_complete:
        nodes = {node for node, _ in harmed}
        luns = {lun for _, lun in harmed}
    by_node = {node: combined_guests([{"running": guests[node], "omitted": 0, "complete": incident.guests_complete}]) for node in nodes}
    if not may_have_guests(by_node):
        return []
    names = sorted(incident.luns.get(lun, lun) for lun in luns) if incident.luns_complete else []
    return [check_step(names, by_node), RESUME_STEP]


def safe_steps(incident: IncidentDetailJson, problems: Iterable[Problem]) -> list[str]:
    """Return the incident's steps, without that to resume while a current problem puts the data on one of its LUNs at risk."""
    at_risk = {lun for problem in problems for item in problem.findings if forbids_resuming(item) for lun in (*item.ids, *item.luns)}
    is_safe = at_risk.isdisjoint(lun["id"] for lun in incident["luns"])
    return [step for step in incident.get("follow_up", ()) if is_safe or step != RESUME_STEP]


def _is_harmful(times: StoppedIo) -> bool:
    return times.failed > 0 or times.queued > LONG_WAIT_SECONDS
