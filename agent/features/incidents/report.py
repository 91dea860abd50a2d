"""The JSON forms of incidents and of their totals. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from agent.cluster.view.time_format import format_timestamp
from agent.features.incidents.follow_up import follow_up
from agent.features.incidents.model import ACCESS, SILENT, UNREACHABLE, Filters, GuestDisk, Incident, Level, Step, StoppedIo
from agent.features.incidents.part_terms import term_of_subject
from agent.features.incidents.selection import Figures, Selection
from agent.features.incidents.spans import Interval, length
from agent.responses.cells import GuestJson
from agent.responses.incidents import (
    IncidentDetailJson,
    IncidentJson,
    IncidentStepJson,
    IncidentSubjectJson,
    IncidentTotalJson,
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


def _whole_seconds(seconds: float) -> int:
    """Round a duration. Only no time at all gives 0."""
    return max(1, round(seconds)) if seconds > 0 else 0


def _what(incident: Incident, subject: str, failures: int) -> str:
    headline, repeated = incident.headline, failures > 1
    if headline.level is Level.PART or headline.condition == UNREACHABLE:
        doubt = f" (or {headline.alternative})" if headline.alternative else ""
        return f"{subject}{doubt} {headline.condition}" + (f" {failures} times" if repeated else "")
    return f"{subject}: {headline.condition}" + (f" ({failures} times)" if repeated else "")


class _GuestOrder:
    """The distinct guests of an incident, the `wanted` ones first. The last result is cached, because incidents share their lists."""

    def __init__(self, wanted: frozenset[str] = frozenset()) -> None:
        self._wanted = wanted
        self._disks: set[GuestDisk] = set()
        self._guests: list[GuestDisk] = []

    def of(self, incident: Incident) -> list[GuestDisk]:
        if incident.guests is not self._disks:
            self._disks = incident.guests
            guests = {disk.key: disk for disk in sorted(self._disks, key=lambda disk: disk.name)}.values()
            self._guests = sorted(guests, key=lambda disk: (self._wanted.isdisjoint((disk.id, disk.name.lower())), len(disk.id), disk.id))
        return self._guests


class Lines:
    """The builder of the short forms of incidents that have passed these filters."""

    def __init__(self, filters: Filters) -> None:
        self._guests = _GuestOrder(filters.get("guest", frozenset()))

    def json(self, selection: Selection, figures: Figures, max_guests: int = _LISTED_GUESTS) -> IncidentJson:
        """Return the short form."""
        incident = selection.incident
        subject, guests = subject_of(incident), self._guests.of(incident)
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
            "stopped_seconds": None if figures.stopped is None else _whole_seconds(length(figures.stopped)),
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
            "queued_seconds": _whole_seconds(times.queued),
            "failed_seconds": _whole_seconds(times.failed),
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


@dataclass(slots=True)
class _Total:
    name: str = ""
    incidents: int = 0
    planned: int = 0
    failures: int = 0
    open: list[Interval] = field(default_factory=list)
    down: list[Interval] = field(default_factory=list)
    stopped: list[Interval] = field(default_factory=list)
    lacks_stopped: bool = False
    partly_observed: bool = False
    estimated: bool = False


class Totals:
    """The totals of each subject and guest within a range. Time in which incidents overlap counts once."""

    def __init__(self, since: float, until: float) -> None:
        self.incomplete_guests = 0
        self._since, self._until = since, until
        self._totals: defaultdict[tuple[str, str], _Total] = defaultdict(_Total)
        self._ids_by_term: dict[str, str] = {}

    def add(self, selection: Selection, figures: Figures) -> None:
        """Count an incident. Subjects keep the name of the incident that is added last."""
        incident = selection.incident
        subject, family = subject_of(incident), incident.headline.family
        self._follow_rename(term_of_subject(incident), subject)
        is_old = incident.spans is None
        figures = figures._replace(estimated=True) if is_old else figures._replace(down=selection.subject_down())
        self._count(subject["kind"], subject["id"], subject["name"], incident, figures, is_outage=family in (ACCESS, SILENT))
        if incident.headline.is_unreachable:
            return
        self.incomplete_guests += not incident.guests_complete
        for guest, own in selection.by_guest():
            if own.overlaps(self._since, self._until):
                self._count("guest", guest.key, guest.name, incident, own, is_outage=family == ACCESS)

    def _follow_rename(self, term: str, subject: IncidentSubjectJson) -> None:
        """Move the total of a part to its new ID, unless that has a total already."""
        if not term:
            return
        former = (subject["kind"], self._ids_by_term.get(term, ""))
        self._ids_by_term[term] = subject["id"]
        if former in self._totals and (subject["kind"], subject["id"]) not in self._totals:
            self._totals[subject["kind"], subject["id"]] = self._totals.pop(former)

    def _count(self, kind: str, key: str, name: str, incident: Incident, figures: Figures, *, is_outage: bool) -> None:
        """Add to one total. Unless the incident is an outage, such as that of a path, only stopped I/O is down time."""
        total = self._totals[kind, key]
        total.name = name
        total.incidents += 1
        total.planned += incident.planned
        total.failures += figures.failures
        total.open.append((figures.start, figures.end))
        total.down += figures.down if is_outage or figures.stopped is None else figures.stopped
        total.stopped += figures.stopped or ()
        total.lacks_stopped |= figures.stopped is None
        total.partly_observed |= figures.partly_observed
        total.estimated |= figures.estimated

    def json(self) -> list[IncidentTotalJson]:
        """Return the totals, most incidents first."""
        rows: list[IncidentTotalJson] = [
            {
                "kind": kind,
                "id": key,
                "name": total.name,
                "incidents": total.incidents,
                "planned": total.planned,
                "failures": total.failures,
                "seconds": self._seconds(total.open),
                "down_seconds": self._seconds(total.down),
                "stopped_seconds": None if total.lacks_stopped else self._seconds(total.stopped),
                "partly_observed": total.partly_observed,
                "estimated": total.estimated,
            }
            for (kind, key), total in self._totals.items()
        ]
        return sorted(rows, key=lambda row: (-row["incidents"], -row["failures"], -row["down_seconds"], row["id"]))

    def _seconds(self, intervals: Iterable[Interval]) -> int:
        clipped = ((max(start, self._since), min(end, self._until)) for start, end in intervals)
        return _whole_seconds(length((start, end) for start, end in clipped if start < end))
