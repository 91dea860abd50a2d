"""The tables and texts of incidents, in local time."""

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from itertools import groupby
from typing import TYPE_CHECKING

from agent.base.shared_texts import SharedText
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import ColouredCell, FormattedValue, TableCell, format_table, format_value, printable_line
from agent.cluster.diagnosis.impact.text import with_mounts
from store.durations import format_duration
from store.errors import abbreviate_list, amount

if TYPE_CHECKING:
    from agent.responses.cells import GuestsJson
    from agent.responses.incidents import (
        IncidentDetailJson,
        IncidentJson,
        IncidentRangeJson,
        IncidentsJson,
        IncidentStepJson,
        IncidentSummaryJson,
        IncidentTotalJson,
        UnobservedJson,
    )

_HEADER = ("ID", "START", "DURATION", "WHAT", "LUNS", "FEWEST PATHS", "GUESTS")
_OPTIONAL_COLUMNS = ("FEWEST PATHS", "LUNS")
_MIN_FOLDED = 3
_FULL_TIME = "%Y-%m-%d %H:%M:%S"
_WEEKDAY_SECONDS = 6 * 86400
"""Up to this age, a weekday is unambiguous."""
_MAX_NAMES, _MAX_PERIODS = 20, 10
_ESTIMATED = f"`about`: {SharedText.INEXACT_TIMES}. The figures are those of whole incidents"


def print_incidents(console: Console, body: "IncidentsJson", max_periods: int = _MAX_PERIODS) -> None:
    """Print one row for each incident, and the latest unobserved periods."""
    _print_table(console, _HEADER, [_row(incident) for incident in body["incidents"]], body)
    if console.output == "table" and any(incident["estimated"] for incident in body["incidents"]):
        _explain_estimates(console)
    _print_caveats(console, body, max_periods)


def print_summary(console: Console, body: "IncidentSummaryJson") -> None:
    """Print the totals of each subject and guest, and the unobserved periods."""
    totals, rows = [*body["subjects"], *body["guests"]], []
    shows_open_time = console.output == "tsv"  # scripts keep their columns
    for total in totals:
        name = f"guest {_guest(total['id'], total['name'])}" if total["kind"] == "guest" else total["name"]
        times = [_total_time(total, total["down_seconds"]), _total_time(total, total["stopped_seconds"])]
        counts = [str(total["incidents"]), str(total["planned"]), str(total["failures"])]
        rows.append([name, *counts, *([_duration(total["seconds"])] if shows_open_time else times)])
    time_columns = ("TOTAL TIME",) if shows_open_time else ("PATHS DOWN", "I/O STOPPED")
    _print_table(console, ("SUBJECT", "INCIDENTS", "PLANNED", "FAILURES", *time_columns), rows, body)
    if not shows_open_time and any(total["estimated"] for total in totals):
        _explain_estimates(console)
    if body["incomplete_guests"]:
        console.info(f"{amount(body['incomplete_guests'], 'incident')} may have affected further guests")
    _print_caveats(console, body)


def _print_table(console: Console, header: Sequence[str], rows: Sequence[Sequence[TableCell]], body: "IncidentRangeJson") -> None:
    optional = [title for title in _OPTIONAL_COLUMNS if title in header]
    console.table(header, rows, empty=_none_recorded(body), optional=optional)


def _explain_estimates(console: Console) -> None:
    for line in wrap_lines(console, [_ESTIMATED], indent=0):
        console.info(line)


def detail_lines(incident: "IncidentDetailJson", *, verbose: bool) -> Iterator[str]:
    """Yield the plain text of an incident for a ticket."""
    most = max(len(incident["luns"]), len(incident["guests"]["running"])) if verbose else _MAX_NAMES
    is_all_down = incident["down_seconds"] == incident["seconds"]
    down = _bounded(incident, incident["down_seconds"])
    yield printable_line(f"Incident {incident['id']}, recorded by {incident['node']}: {_what(incident)}")
    facts = {
        "Start:": _local(incident["start"], f"{_FULL_TIME} %z"),
        "End:": _local(incident["end"], f"{_FULL_TIME} %z") if incident["end"] else "ongoing",
        "Duration:": down if is_all_down else f"{_duration(incident['seconds'])}, down for {down}",
        "Nodes:": ", ".join(incident["nodes"]),
        "LUNs:": abbreviate_list([lun["name"] for lun in incident["luns"]], most) or "-",
        "Fewest paths:": format_value(incident["fewest_paths"]),
        "Guests:": _guests(incident["guests"], most),
    }
    if mounts := [f"{mount['path']} on {mount['node']}" for mount in incident.get("mounts", ())]:
        facts["Mounts:"] = abbreviate_list(mounts, len(mounts) if verbose else _MAX_NAMES)
    yield from format_table(("", ""), facts.items(), color=False)
    if why := incident["hint"] or incident["reason"]:  # the next step begins with the reason
        yield from ("", printable_line(f"{why}."))
    before = incident["before"] if verbose else list(_with_folded_labels(incident["before"]))
    for title, steps in (("Changes and tasks shortly before:", before), ("Course:", incident["course"])):
        yield from ("", title if steps else f"{title} none recorded")
        rows = [(_local(step["at"], _FULL_TIME), step["kind"], step["message"]) for step in steps]
        yield from format_table(("", "", ""), rows, color=False, indent="  ")
    if incident["omitted_steps"]:
        yield f"  ({amount(incident['omitted_steps'], 'step')} in the middle omitted)"
    yield ""
    yield from _stopped_lines(incident, most)
    yield from (printable_line(f"{step}.") for step in incident["follow_up"])


def _with_folded_labels(steps: "Sequence[IncidentStepJson]") -> "Iterator[IncidentStepJson]":
    """Yield the steps with one in place of each series of labels. A label changes no host, so it is rarely the cause."""
    for author, group in groupby(steps, lambda step: step.get("labelled_by")):
        series = list(group)
        if author and len(series) >= _MIN_FOLDED:
            yield {**series[-1], "message": f"{author} made {len(series)} changes of labels (see -v)"}
        else:
            yield from series


def _stopped_lines(incident: "IncidentDetailJson", most: int) -> Iterator[str]:
    if not incident["stopped_io"]:
        is_known = incident["fewest_paths"] and not incident["partly_observed"]
        yield "This failure left each LUN a working path." if is_known else "No queued or failed I/O was seen, but it is not ruled out."
    alike, at_least = defaultdict(list), "at least " if incident["partly_observed"] else ""
    for lun in incident["stopped_io"]:
        times = (("was queued", lun["queued_seconds"]), ("failed", lun["failed_seconds"]))
        outcome = " and ".join(f"{verb} for {at_least}{_duration(seconds)}" for verb, seconds in times if seconds)
        alike[outcome or "stopped", ", ".join(lun["nodes"])].append(lun["name"])
    for (outcome, nodes), names in alike.items():
        yield printable_line(f"I/O {outcome}: {abbreviate_list(names, most)} on {nodes}")
    if incident["omitted_stopped_io"]:
        yield f"I/O also stopped on {amount(incident['omitted_stopped_io'], 'other LUN')}."


def _row(incident: "IncidentJson") -> list[TableCell]:
    age = time.time() - datetime.fromisoformat(incident["start"]).timestamp()
    mounts = sorted({mount["path"] for mount in incident.get("mounts", ())})
    return [
        incident["id"],
        _local(incident["start"], "%a %H:%M" if 0 <= age < _WEEKDAY_SECONDS else "%Y-%m-%d %H:%M"),
        FormattedValue(_bounded(incident, incident["down_seconds"]), incident["seconds"]),
        ColouredCell(_what(incident), incident["severity"]),
        str(incident["lun_count"]),
        format_value(incident["fewest_paths"]),
        FormattedValue(with_mounts(_guests(incident["guests"], 2), mounts, 2), _guests(incident["guests"], _MAX_NAMES)),
    ]


def _what(incident: "IncidentJson") -> str:
    marks = {
        "planned": incident["planned"],
        "ongoing": incident["end"] is None,
        "partly unobserved": incident["partly_observed"],
        "possible match": incident["uncertain_match"],
    }
    notes = ", ".join(mark for mark, applies in marks.items() if applies)
    return f"{incident['what']} ({notes})" if notes else incident["what"]


def _guest(number: str, name: str) -> str:
    return f"{number} ({name})" if number and name and number != name else number or name


def _guests(guests: "GuestsJson", most: int) -> str:
    names = [_guest(str(guest["id"] or ""), guest["name"] or "") for guest in guests["running"][:most]]
    if more := len(guests["running"]) - len(names) + guests["omitted"]:
        names.append(f"+{more}")
    if not guests["complete"]:
        names.append("possibly others" if names else "unknown")
    return ", ".join(names) or "none"


def _none_recorded(body: "IncidentRangeJson") -> str:
    since = f" from {_local(body['since'], _FULL_TIME)}" if body["since"] else ""
    return f"{body['node']} has recorded no matching incidents{since} until {_local(body['until'], _FULL_TIME)}"


def _print_caveats(console: Console, body: "IncidentRangeJson", max_periods: int = _MAX_PERIODS) -> None:
    """Print the reasons why incidents may be missing."""
    for name in body.get("unknown_filters", ()):
        console.warn(f"--{name} matches nothing in the cluster now: check the spelling")
    periods = body["unobserved"] if console.verbose else body["unobserved"][-max_periods:]
    lines = [printable_line(f"{_period_text(period)}: {period['message']}") for period in periods]
    if console.output != "table":
        for line in lines:
            console.warn(f"incidents may be missing {line}")
    elif lines:
        title = console.paint("Incidents may be missing for these unobserved times:", "unknown")
        console.lines(wrap_lines(console, ["", title, *(f"  {line}" for line in lines)]))
    if earlier := len(body["unobserved"]) - len(periods):
        console.warn(f"incidents may also be missing in {amount(earlier, 'earlier period')}: add --verbose to list them")


def _period_text(period: "UnobservedJson") -> str:
    start, end = period["start"], period["end"]
    if start is None:
        return f"before {_local(end, _FULL_TIME)}" if end else "until now"
    if end is None:
        return f"since {_local(start, _FULL_TIME)}"
    is_same_day = _local(start, "%F") == _local(end, "%F")
    return f"from {_local(start, _FULL_TIME)} to {_local(end, '%H:%M:%S' if is_same_day else _FULL_TIME)}"


def _local(timestamp: str, layout: str) -> str:
    return FormattedValue(datetime.fromisoformat(timestamp).astimezone().strftime(layout), timestamp)


def _bounded(figures: "IncidentJson | IncidentTotalJson", seconds: int) -> str:
    """Format a duration with its accuracy."""
    if figures["estimated"]:
        return f"about {_duration(seconds)}"
    return f"at least {_duration(seconds) if seconds else '0 s'}" if figures["partly_observed"] else _duration(seconds)


def _total_time(total: "IncidentTotalJson", seconds: int | None) -> str:
    if seconds is None:
        return "not recorded"
    if not seconds:
        return "none seen" if total["partly_observed"] else "-"
    return _bounded(total, seconds)


def _duration(seconds: int) -> str:
    """Format the duration of an incident, which is never zero."""
    return FormattedValue(format_duration(seconds) if seconds else "<1 s", seconds)
