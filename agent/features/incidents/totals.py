"""The totals of incidents for each subject and guest. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from agent.features.incidents.model import ACCESS, SILENT, Incident
from agent.features.incidents.part_terms import term_of_subject
from agent.features.incidents.report import subject_of, whole_seconds
from agent.features.incidents.selection import Figures, Selection
from agent.features.incidents.spans import Interval, length
from agent.responses.incidents import IncidentSubjectJson, IncidentTotalJson


class _Share(NamedTuple):
    """What one incident adds to a total, within the range. Guests with the same figures have one share in common."""

    planned: bool
    failures: int
    open: list[Interval]
    down: list[Interval]
    stopped: list[Interval] | None
    partly_observed: bool
    estimated: bool


@dataclass(slots=True)
class _Total:
    name: str = ""
    shares: list[_Share] = field(default_factory=list)


class Totals:
    """The totals of each subject and guest within a range. Time in which incidents overlap counts once."""

    def __init__(self, since: float, until: float) -> None:
        self.incomplete_guests = 0
        self._since = since
        self._until = until
        self._totals: defaultdict[tuple[str, str], _Total] = defaultdict(_Total)
        self._ids_by_term: dict[str, str] = {}

    def add(self, selection: Selection, figures: Figures) -> None:
        """Count an incident. Subjects keep the name of the incident that is added last."""
        incident = selection.incident
        subject = subject_of(incident)
        self._follow_rename(term_of_subject(incident), subject)
        is_old = incident.spans is None
        figures = figures._replace(estimated=True) if is_old else figures._replace(down=selection.subject_down())
        total = self._totals[subject["kind"], subject["id"]]
        total.name = subject["name"]
        total.shares.append(self._share(incident, figures, is_outage=incident.headline.family in (ACCESS, SILENT)))
        if not incident.headline.is_unreachable:
            self._add_guests(selection)

    def _add_guests(self, selection: Selection) -> None:
        incident = selection.incident
        self.incomplete_guests += not incident.guests_complete
        guests = selection.guests()
        for keys, figures in selection.by_guests():
            if not figures.overlaps(self._since, self._until):
                continue
            share = self._share(incident, figures, is_outage=incident.headline.family == ACCESS)
            for key in keys:
                total = self._totals["guest", key]
                total.name = guests[key].name
                total.shares.append(share)

    def _follow_rename(self, term: str, subject: IncidentSubjectJson) -> None:
        """Move the total of a part to its new ID, unless that has a total already."""
        if not term:
            return
        former = (subject["kind"], self._ids_by_term.get(term, ""))
        self._ids_by_term[term] = subject["id"]
        if former in self._totals and (subject["kind"], subject["id"]) not in self._totals:
            self._totals[subject["kind"], subject["id"]] = self._totals.pop(former)

    def _share(self, incident: Incident, figures: Figures, *, is_outage: bool) -> _Share:
        """Unless the incident is an outage, such as that of a path, only stopped I/O is down time."""
        return _Share(
            planned=incident.planned,
            failures=figures.failures,
            open=self._in_range([(figures.start, figures.end)]),
            down=self._in_range(figures.down if is_outage or figures.stopped is None else figures.stopped),
            stopped=None if figures.stopped is None else self._in_range(figures.stopped),
            partly_observed=figures.partly_observed,
            estimated=figures.estimated,
        )

    def _in_range(self, intervals: Iterable[Interval]) -> list[Interval]:
        clipped = ((max(start, self._since), min(end, self._until)) for start, end in intervals)
        return [(start, end) for start, end in clipped if start < end]

    def json(self) -> list[IncidentTotalJson]:
        """Return the totals, most incidents first."""
        rows = [_total_json(kind, key, total) for (kind, key), total in self._totals.items()]
        return sorted(rows, key=lambda row: (-row["incidents"], -row["failures"], -row["down_seconds"], row["id"]))


def _total_json(kind: str, key: str, total: _Total) -> IncidentTotalJson:
    planned, failures, open_times, down, stopped, partly_observed, estimated = zip(*total.shares, strict=True)
    return {
        "kind": kind,
        "id": key,
        "name": total.name,
        "incidents": len(total.shares),
        "planned": sum(planned),
        "failures": sum(failures),
        "seconds": _seconds(open_times),
        "down_seconds": _seconds(down),
        "stopped_seconds": None if None in stopped else _seconds(stopped),
        "partly_observed": any(partly_observed),
        "estimated": any(estimated),
    }


def _seconds(times: Iterable[list[Interval]]) -> int:
    return whole_seconds(length(chain.from_iterable(times)))
