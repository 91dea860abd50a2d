"""The JSON forms of incidents. This module does no I/O."""

from collections.abc import Collection, Iterable

from agent.cluster.view.time_format import format_timestamp
from agent.features.incidents.follow_up import follow_up
from agent.features.incidents.list_lookups import cache_last_long_list, disk_of_each_guest
from agent.features.incidents.model import UNREACHABLE, Filters, GuestDisk, Incident, Level, Step, StoppedIo
from agent.features.incidents.selection import Figures, Selection
from agent.features.incidents.spans import length
from agent.responses.cells import GuestJson
from agent.responses.incidents import (
    IncidentDetailJson,
    IncidentJson,
    IncidentStepJson,
    IncidentSubjectJson,
    StoppedIoJson,
)
from store.limits import limit

_LISTED_GUESTS = 8
_LISTED_PERIODS = 32
"""The timeline of the page cannot tell more periods of one incident apart."""


def subject_of(incident: Incident) -> IncidentSubjectJson:
    """Return the part, the node or the resources that failed."""
    headline = incident.headline
    if headline.id:
        return {"kind": headline.kind, "id": headline.id, "name": headline.name}
    noun, ids = ("storage", list(incident.storages)) if headline.kind == "storage" else ("LUN", list(incident.luns))
    if len(ids) != 1:
        return {"kind": headline.kind, "id": f"{headline.kind}s", "name": f"several {noun}s"}
    return {"kind": headline.kind, "id": ids[0], "name": f"{noun} {incident.luns.get(ids[0], ids[0])}"}


def whole_seconds(seconds: float) -> int:
    """Round a duration. Only no time at all gives 0."""
    return max(1, round(seconds)) if seconds > 0 else 0


def _what(incident: Incident, subject: str, failures: int) -> str:
    headline, repeated = incident.headline, failures > 1
    if headline.level is Level.PART or headline.condition == UNREACHABLE:
        doubt = f" (or {headline.alternative})" if headline.alternative else ""
        return f"{subject}{doubt} {headline.condition}" + (f" {failures} times" if repeated else "")
    return f"{subject}: {headline.condition}" + (f" ({failures} times)" if repeated else "")


class Lines:
    """The builder of the short forms of incidents that have passed these filters."""

    def __init__(self, filters: Filters) -> None:
        self._wanted = filters.get("guest", frozenset())
        self._guests = cache_last_long_list(self._in_order)

    def _in_order(self, disks: Collection[GuestDisk]) -> list[GuestDisk]:
        """Return the distinct guests, the wanted ones first."""
        guests = disk_of_each_guest(disks).values()
        return sorted(guests, key=lambda disk: (self._wanted.isdisjoint((disk.id, disk.name.lower())), len(disk.id), disk.id))

    def json(self, selection: Selection, figures: Figures, max_guests: int = _LISTED_GUESTS) -> IncidentJson:
        """Return the short form."""
        incident = selection.incident
        subject = subject_of(incident)
        guests = self._guests(incident.guests)
        severity = "error" if figures.is_error else "warning"
        listed: list[GuestJson] = [
            {"type": guest.type, "id": int(guest.id) if guest.id else None, "name": guest.name or None} for guest in guests[:max_guests]
        ]
        line: IncidentJson = {
            "id": incident.id,
            "what": _what(incident, subject["name"], figures.failures),
            "code": incident.headline.code,
            "severity": "info" if incident.planned else severity,
            "subject": subject,
            "start": format_timestamp(figures.start),
            "end": None if figures.is_open else format_timestamp(figures.end),
            "seconds": round(figures.end - figures.start),
            "down_seconds": round(length(figures.down)),
            "stopped_seconds": None if figures.stopped is None else whole_seconds(length(figures.stopped)),
            "failures": figures.failures,
            "planned": incident.planned,
            "partly_observed": figures.partly_observed,
            "estimated": figures.estimated,
            "uncertain_match": selection.is_uncertain,
            "nodes": sorted(incident.nodes),
            "lun_count": len(incident.luns),
            "fewest_paths": figures.fewest_paths,
            "guests": {"running": listed, "omitted": len(guests) - len(listed), "complete": incident.guests_complete},
        }
        if incident.mounts:
            line["mounts"] = [{"node": node, "path": path} for node, path in incident.mounts]
        has_pauses = figures.failures > 1 and len(figures.down) > 1
        if has_pauses and incident.spans_complete and len(figures.down) <= _LISTED_PERIODS:
            line["down_periods"] = [{"start": format_timestamp(start), "end": format_timestamp(end)} for start, end in figures.down]
        return line


def detail_json(incident: Incident, node: str) -> IncidentDetailJson:
    """Return an incident with its course. `node` has recorded it."""

    def steps_json(steps: Iterable[Step]) -> list[IncidentStepJson]:
        ordered = sorted(steps, key=lambda step: (round(step.offset, 3), step.kind in ("unobserved", "recovered", "ended")))
        return [{"at": format_timestamp(incident.start + step.offset), "kind": step.kind, "message": step.message} for step in ordered]

    def stopped_json(lun: str, times: StoppedIo) -> StoppedIoJson:
        return {
            "lun": lun,
            "name": incident.luns.get(lun, lun),
            "nodes": sorted(name for name, luns in incident.stopped_on.items() if lun in luns),
            "queued_seconds": whole_seconds(times.queued),
            "failed_seconds": whole_seconds(times.failed),
        }

    stopped = sorted(incident.stopped.items(), key=lambda item: (-item[1].failed, -item[1].queued, item[0]))[: limit("incident_names")]
    course, whole = incident.steps, Selection(incident, {})
    if incident.worst:
        _, worst = incident.worst
        course = [*(step for step in course if step != Step(worst.offset, "changed", worst.message)), worst]
    return {
        **Lines({}).json(whole, whole.of_incident(), limit("incident_names")),
        "node": node,
        "reason": incident.reason or None,
        "reason_code": (incident.reason and incident.reason_code) or None,
        "hint": None,
        "steps": [],
        "before": steps_json(incident.before),
        "course": steps_json(course),
        "omitted_steps": incident.omitted_steps,
        "luns": [{"kind": "lun", "id": lun, "name": name} for lun, name in sorted(incident.luns.items(), key=lambda item: item[1])],
        "stopped_io": [stopped_json(lun, times) for lun, times in stopped],
        "omitted_stopped_io": len(incident.stopped) - len(stopped),
        "follow_up": follow_up(incident),
    }
