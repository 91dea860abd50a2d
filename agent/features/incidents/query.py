"""Queries over the archived and the current incidents. An archive that cannot be read gives an unobserved period, not an error."""

import contextlib
import math
import re
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import NamedTuple

import msgspec

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.parts import Part
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.guests import is_called, running_guests
from agent.cluster.view.queries.lun_names import resolve_lun
from agent.cluster.view.time_format import format_timestamp
from agent.features.incidents.change_words import read_change
from agent.features.incidents.list_lookups import ListLookups, cache_last_long_list
from agent.features.incidents.model import ANY, Filters, GapReason, Incident, Unobserved
from agent.features.incidents.old_names import misleading_names, without_misleading_names
from agent.features.incidents.part_terms import lasting_terms
from agent.features.incidents.recorder import IncidentRecorder
from agent.features.incidents.report import Lines, detail_json
from agent.features.incidents.selection import Figures, Selection
from agent.features.incidents.totals import Totals
from agent.features.incidents.unobserved import gaps_of_older_version, unobserved_json
from agent.responses.incidents import IncidentDetailJson, IncidentJson, IncidentRangeJson, IncidentsJson, IncidentSummaryJson
from store.errors import UnavailableError, UsageError, quote_for_message
from store.threads import run_in_worker

_GUEST_KIND = re.compile(r"\A(?:vm|ct|guest) +", re.IGNORECASE)


class Query(NamedTuple):
    """A range of Unix times, and the filters that are not empty."""

    since: float = 0.0
    until: float = math.inf
    lun: str = ""
    node: str = ""
    guest: str = ""
    part: str = ""

    def filters(self, view: ClusterView) -> Filters:
        """Return the search terms. The present name of a LUN or a part also finds it under its former names.

        A name may be written as the commands print it, such as `VM 102 (db1)` or `controller CT0`.
        """
        names = {"lun": [self.lun], "node": [self.node], "guest": [self.guest], "part": [self.part]}
        if self.lun:
            with suppress(UsageError):
                names["lun"].append(resolve_lun(view, self.lun.removeprefix("LUN ")))
            # An incident lists the namespaces of a subsystem.
            names["lun"] += [wwid for node in view.san().nodes.values() for wwid, nqn in node.subsystems.items() if nqn == self.lun]
        if self.part:
            names["part"] += [term for part in self.parts(view) for term in (part.id, *lasting_terms(part))]
        if guest := guest_in_label(self.guest):
            names["guest"].append(guest)
        return {field: frozenset(name.lower() for name in given) for field, given in names.items() if given[0]}

    def parts(self, view: ClusterView) -> list[Part]:
        """Return the present parts that the filter names."""
        san = view.san()
        return san.find_all(self.part) or [part for part in san.parts if part.title.lower() == self.part.lower()]

    def unknown_filters(self, view: ClusterView) -> Iterator[str]:
        """Yield the filters that name nothing in the cluster now."""
        for field, terms in self.filters(view).items():
            if field == "guest":
                exists = any(running_guests(view, (), partial(is_called, text=term)) for term in terms)
            elif field == "part":
                exists = bool(self.parts(view))
            else:
                names = view.node_names() if field == "node" else [name for kind in KINDS_WITH_PATHS for name in view.matrix.rows(kind)]
                exists = not terms.isdisjoint(map(str.lower, names))
            if not exists:
                yield field


def guest_in_label(label: str) -> str:
    """Return the ID or name in a guest's label, such as `102` for `VM 102 (db1)`."""
    text = _GUEST_KIND.sub("", label)
    return text.partition(" (")[0] if text.endswith(")") else text


async def list_incidents(recorder: IncidentRecorder, query: Query, max_incidents: int) -> IncidentsJson:
    """Return the latest matching incidents."""
    lines, count = Lines(query.filters(recorder.view)), 0
    listed: deque[IncidentJson] = deque(maxlen=max_incidents)

    def add(selection: Selection, figures: Figures) -> None:
        nonlocal count
        count += 1
        listed.append(lines.json(selection, figures))

    skipped, period = await scan(recorder, query, _selecting(query, recorder.view, add), max_incidents)
    if not count:
        period["unknown_filters"] = list(query.unknown_filters(recorder.view))
    return {**period, "incidents": sorted(listed, key=lambda item: item["start"]), "omitted": skipped + count - len(listed)}


async def summarize_incidents(recorder: IncidentRecorder, query: Query) -> IncidentSummaryJson:
    """Return the totals of all matching incidents."""
    totals = Totals(query.since, query.until)
    _, period = await scan(recorder, query, _selecting(query, recorder.view, totals.add))
    rows = await run_in_worker(totals.json)
    if not rows:
        period["unknown_filters"] = list(query.unknown_filters(recorder.view))
    subjects, guests = [row for row in rows if row["kind"] != "guest"], [row for row in rows if row["kind"] == "guest"]
    return {**period, "subjects": subjects, "guests": guests, "incomplete_guests": totals.incomplete_guests}


async def show_incident(recorder: IncidentRecorder, incident_id: str) -> IncidentDetailJson:
    """Return one incident. Raises UsageError `not-found`, or UnavailableError if the archive cannot be read."""
    async with recorder.reading():
        current, _ = await _current(recorder)
        incident = next((item for item in current if item.id == incident_id), None)
        incident = incident or await recorder.in_archive_thread(recorder.archive.get, incident_id)
    if incident is None:
        hint = "Run `pathmesh incidents` to list the IDs. Each node has its own"
        raise UsageError(f"this node has no incident {quote_for_message(incident_id)}", code="not-found", hint=hint)
    misleading = misleading_names(display_names(recorder.view), incident.luns)
    detail = detail_json(without_misleading_names(incident, misleading), recorder.view.own_name)
    if changes := [step for step in detail["before"] if step["kind"] == "change"]:
        san, names = await recorder.view.prepare_san(), display_names(recorder.view)
        for step in changes:
            step["message"], step["labelled_by"] = read_change(step["message"], san, names.short)
    return detail


async def scan(
    recorder: IncidentRecorder, query: Query, visit: Callable[[Incident], None], most: int = sys.maxsize
) -> tuple[int, IncidentRangeJson]:
    """Visit the matching incidents in a thread, by their start. Return the number of archived ones beyond `most`, and the range."""
    async with recorder.reading() as can_read:
        incidents, gaps = await _current(recorder)
        filters = query.filters(recorder.view)
        matching = sorted((item for item in incidents if _matches(item, query, filters)), key=lambda item: item.start)
        pending = deque(msgspec.json.decode(msgspec.json.encode(matching), type=list[Incident]))  # the thread needs a copy

        moved = {(gap.start, gap.end) for gap in recorder.moved_gaps()}
        gaps += [gap for incident in incidents for gap in gaps_of_older_version(incident)]

        def visit_in_order(archived: Incident) -> None:
            gaps.extend(gaps_of_older_version(archived))
            if archived.headline.is_unreachable and not _matches(archived, query, filters):
                return  # older versions have stored the search terms of its LUNs and guests
            while pending and pending[0].start < archived.start:
                visit(pending.popleft())
            visit(archived)

        skipped = 0
        stored = [Unobserved(0, math.inf, GapReason.STORE_FAILED)]
        if can_read:
            with contextlib.suppress(UnavailableError):
                skipped, stored = await recorder.in_archive_thread(
                    recorder.archive.scan, query.since, query.until, filters, most, visit_in_order
                )
    for incident in pending:
        visit(incident)
    node, now = recorder.view.own_name, time.time()
    gaps = [gap for gap in gaps if gap.end >= query.since and gap.start <= query.until]
    gaps += [gap for gap in stored if (gap.start, gap.end) not in moved]
    return skipped, {
        "node": node,
        "since": format_timestamp(query.since) if query.since else None,
        "until": format_timestamp(min(query.until, now)),
        "unobserved": unobserved_json(gaps, filters, node, now),
    }


def _selecting(query: Query, view: ClusterView, visit: Callable[[Selection, Figures], None]) -> Callable[[Incident], None]:
    """Return a visitor of incidents that passes on those that harmed the selection within the range."""
    filters = query.filters(view)
    misleading = cache_last_long_list(partial(misleading_names, display_names(view)))
    lookups = ListLookups()

    def select(incident: Incident) -> None:
        selection = Selection(without_misleading_names(incident, misleading(incident.luns)), filters, lookups)
        figures = selection.figures()
        if figures is not None and figures.overlaps(query.since, query.until):
            visit(selection, figures)

    return select


async def _current(recorder: IncidentRecorder) -> tuple[list[Incident], list[Unobserved]]:
    await recorder.view.prepare_diagnosis()
    recorder.observe()
    return recorder.unarchived()


def _matches(incident: Incident, query: Query, filters: Filters) -> bool:
    if incident.start > query.until or (incident.end < query.since and not incident.is_open):
        return False
    return all(incident.terms(field) & {ANY, *terms} for field, terms in filters.items())
