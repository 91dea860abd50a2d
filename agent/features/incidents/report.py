"""The JSON forms of incidents, of their totals and of unobserved periods. This module does no I/O."""

import math
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass

from agent.cluster.view.time_format import format_timestamp
from agent.features.incidents.model import UNREACHABLE, Filters, Gap, GapReason, GuestDisk, Incident, Level, Step, StoppedIo
from agent.responses.cells import GuestJson
from agent.responses.incidents import (
    IncidentDetailJson,
    IncidentJson,
    IncidentStepJson,
    IncidentSubjectJson,
    IncidentTotalJson,
    StoppedIoJson,
    UnobservedJson,
)
from store.limits import limit

_LISTED_GUESTS = 8
_GAP_MESSAGES: dict[str, str] = {
    GapReason.NOT_RECORDED: "{} has no records of this time",
    GapReason.STOPPED: "the agent on {} was stopped or could not record",
    GapReason.CUT_OFF: "{} could not reach half or more of the nodes",
    GapReason.CLOCK_JUMP: "the clock of {} skipped this time",
    GapReason.STORE_FAILED: "incidents.db on {} was damaged or could not be written",
}


def subject_of(incident: Incident) -> IncidentSubjectJson:
    """Return the part, the node or the resources that failed."""
    headline = incident.headline
    if headline.id:
        return {"kind": headline.kind, "id": headline.id, "name": headline.name}
    noun, ids = ("storage", list(incident.storages)) if headline.kind == "storage" else ("LUN", list(incident.luns))
    if len(ids) != 1:
        return {"kind": headline.kind, "id": f"{headline.kind}s", "name": f"several {noun}s"}
    return {"kind": headline.kind, "id": ids[0], "name": f"{noun} {incident.luns.get(ids[0], ids[0])}"}


def _what(incident: Incident, subject: str) -> str:
    headline, repeated = incident.headline, incident.failures > 1
    if headline.level is Level.PART or headline.condition == UNREACHABLE:
        return f"{subject} {headline.condition}" + (f" {incident.failures} times" if repeated else "")
    return f"{subject}: {headline.condition}" + (f" ({incident.failures} times)" if repeated else "")


class _GuestOrder:
    """The distinct guests of an incident, the `wanted` ones first. The last result is cached, because incidents share their lists."""

    def __init__(self, wanted: frozenset[str] = frozenset()) -> None:
        self._wanted = wanted
        self._disks: set[GuestDisk] = set()
        self._guests: list[GuestDisk] = []

    def of(self, incident: Incident) -> list[GuestDisk]:
        if incident.guests is not self._disks:
            self._disks = incident.guests
            guests = {disk.id or disk.name: disk for disk in sorted(self._disks, key=lambda disk: disk.name)}.values()
            self._guests = sorted(guests, key=lambda disk: (self._wanted.isdisjoint((disk.id, disk.name.lower())), len(disk.id), disk.id))
        return self._guests


class Lines:
    """The builder of the short forms of incidents that have passed these filters."""

    def __init__(self, filters: Filters) -> None:
        self._filters = filters
        self._guests = _GuestOrder(filters.get("guest", frozenset()))

    def json(self, incident: Incident, max_guests: int = _LISTED_GUESTS) -> IncidentJson:
        """Return the short form."""
        subject, guests = subject_of(incident), self._guests.of(incident)
        severity = "error" if incident.is_error else "warning"
        listed: list[GuestJson] = [
            {"type": guest.type, "id": int(guest.id) if guest.id else None, "name": guest.name or None} for guest in guests[:max_guests]
        ]
        return {
            "id": incident.id,
            "what": _what(incident, subject["name"]),
            "code": incident.headline.code,
            "severity": "info" if incident.planned else severity,
            "subject": subject,
            "start": format_timestamp(incident.start),
            "end": None if incident.is_open else format_timestamp(incident.end),
            "seconds": round(incident.seconds),
            "down_seconds": round(incident.seconds - incident.up_seconds),
            "failures": incident.failures,
            "planned": incident.planned,
            "partly_observed": incident.partly_observed,
            "uncertain_match": self._is_uncertain(incident),
            "nodes": sorted(incident.nodes),
            "lun_count": len(incident.luns),
            "fewest_paths": incident.fewest_paths,
            "guests": {"running": listed, "omitted": len(guests) - len(listed), "complete": incident.guests_complete},
        }

    def _is_uncertain(self, incident: Incident) -> bool:
        for field, is_complete in (("lun", incident.luns_complete), ("guest", incident.guests_complete)):
            if field in self._filters and not is_complete and self._filters[field].isdisjoint(incident.terms(field)):
                return True
        return False


def detail_json(incident: Incident, node: str) -> IncidentDetailJson:
    """Return an incident with its course. `node` has recorded it."""

    def steps_json(steps: Iterable[Step]) -> list[IncidentStepJson]:
        ordered = sorted(steps, key=lambda step: (round(step.offset, 3), step.kind in ("unobserved", "recovered")))
        return [{"at": format_timestamp(incident.start + step.offset), "kind": step.kind, "message": step.message} for step in ordered]

    def stopped_json(lun: str, times: StoppedIo) -> StoppedIoJson:
        return {
            "lun": lun,
            "name": incident.luns.get(lun, lun),
            "nodes": sorted(name for name, luns in incident.stopped_on.items() if lun in luns),
            "queued_seconds": math.ceil(times.queued),
            "failed_seconds": math.ceil(times.failed),
        }

    stopped = sorted(incident.stopped.items(), key=lambda item: (-item[1].failed, -item[1].queued, item[0]))[: limit("incident_names")]
    course = incident.steps
    if incident.worst:
        _, worst = incident.worst
        course = [*(step for step in course if step != Step(worst.offset, "changed", worst.message)), worst]
    return {
        **Lines({}).json(incident, limit("incident_names")),
        "node": node,
        "before": steps_json(incident.before),
        "course": steps_json(course),
        "omitted_steps": incident.omitted_steps,
        "luns": [{"kind": "lun", "id": lun, "name": name} for lun, name in sorted(incident.luns.items(), key=lambda item: item[1])],
        "stopped_io": [stopped_json(lun, times) for lun, times in stopped],
        "omitted_stopped_io": len(incident.stopped) - len(stopped),
    }


@dataclass(slots=True)
class _Total:
    name: str = ""
    incidents: int = 0
    planned: int = 0
    failures: int = 0
    seconds: float = 0.0
    counted_until: float = 0.0


class Totals:
    """The totals of each subject and guest within a range. Time in which incidents overlap counts once."""

    def __init__(self, since: float, until: float) -> None:
        self.incomplete_guests = 0
        self._since, self._until = since, until
        self._guests = _GuestOrder()
        self._totals: defaultdict[tuple[str, str], _Total] = defaultdict(_Total)

    def add(self, incident: Incident) -> None:
        """Count an incident. Incidents must be added in the order of their start."""
        self.incomplete_guests += not incident.guests_complete
        start, end, subject = max(incident.start, self._since), min(incident.end, self._until), subject_of(incident)
        guests = [("guest", guest.id or guest.name, guest.name) for guest in self._guests.of(incident)]
        for kind, key, name in [(subject["kind"], subject["id"], subject["name"]), *guests]:
            total = self._totals[kind, key]
            total.name = name
            total.incidents += 1
            total.planned += incident.planned
            total.failures += incident.failures
            if end > total.counted_until:
                total.seconds += max(0.0, end - max(start, total.counted_until))
                total.counted_until = end

    def json(self) -> list[IncidentTotalJson]:
        """Return the totals, most incidents first."""
        rows: list[IncidentTotalJson] = []
        for (kind, key), total in self._totals.items():
            subject: IncidentSubjectJson = {"kind": kind, "id": key, "name": total.name}
            seconds = round(total.seconds)
            rows.append({**subject, "incidents": total.incidents, "planned": total.planned, "failures": total.failures, "seconds": seconds})
        return sorted(rows, key=lambda row: (-row["incidents"], -row["failures"], -row["seconds"], row["id"]))


def unobserved_json(gaps: Iterable[Gap], node: str) -> list[UnobservedJson]:
    """Return the periods in order. Periods with the same reason are joined if they touch."""
    joined: list[Gap] = []
    for gap in sorted(gaps):
        if joined and joined[-1].reason == gap.reason and gap.start <= joined[-1].end:
            joined[-1] = Gap(joined[-1].start, max(joined[-1].end, gap.end), gap.reason)
        else:
            joined.append(gap)
    return [
        {
            "start": format_timestamp(gap.start) if gap.start else None,
            "end": format_timestamp(gap.end) if gap.end < math.inf else None,
            "reason": gap.reason,
            "message": _GAP_MESSAGES.get(gap.reason, "{} did not record").format(node),
        }
        for gap in joined
    ]
