"""Formatting of an alert as text and as JSON. It has the problems of the status, in their order and with their words and IDs."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.text import impact_lines
from agent.cluster.diagnosis.outages import Outage
from agent.cluster.diagnosis.reasons.steps import ReasonStep
from agent.cluster.view.time_format import format_timestamp
from agent.features.alerts.follow_up import follow_ups, interruption_steps
from agent.features.alerts.headline import headline
from agent.features.alerts.origin import Origin, alert_urgency
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary
from agent.features.alerts.remarks import remarks
from agent.features.alerts.schedule import AlertKind, DueAlert
from agent.features.alerts.subject import subject_line
from store.codes.advice import as_advice, steps_json
from store.codes.entry import Severity
from store.codes.finding import Subject
from store.codes.finding import finding as make_finding
from store.codes.finding_json import FindingJson
from store.codes.maps import PATH_FAILED, SINGLE_PATH
from store.errors import abbreviate_list
from store.limits import limit
from store.text_decoding import blank_unprintable
from store.wording import without_full_stop

ALERT_SCHEMA_VERSION = 1
GENERAL_HINT = "Run `pathmesh doctor` for details"
_MAX_LISTED_NAMES = 8
_EXAMPLE_LUNS = 24
_OPENINGS = {
    AlertKind.PROBLEM: "Pathmesh has detected a problem.",
    AlertKind.CHANGE: "Status changed. Current problems:",
    AlertKind.REMINDER: "Reminder: the problems in the last alert are still present.",
    AlertKind.RESOLVED: "All problems are resolved. No action is required.",
    AlertKind.TEST: "This is a test alert. No action is required.",
}

AlertMessage = dict[str, Any]
"""The JSON document that a webhook or a program receives (docs/how-to/alerts.md). A mail uses its `subject` and `text`."""


def compose(due: DueAlert, origin: Origin, wall: float) -> AlertMessage:
    """Build the document for an alert that is due. `wall` is the wall-clock time of sending."""
    max_lines = limit("alert_lines")
    luns, findings = _luns(due.problems, origin), _findings(due.problems, origin)
    problems = _problems(due.problems, origin)
    severities = {problem.finding.severity for problem in due.problems}
    steps = follow_ups(due, origin.short_name_of)
    message = {
        "schema": ALERT_SCHEMA_VERSION,
        "kind": due.kind.value,
        "severity": next((severity.value for severity in Severity if severity in severities), "ok"),
        "cluster": origin.cluster,
        "node": origin.node,
        "time": format_timestamp(wall),
        "cut_off_from": list(origin.cut_off_from),
        "maintenance": list(origin.maintenance),
        "parts_in_maintenance": list(origin.outages.maintenance),
        "problems": [_problem_json(problem, origin, wall) for problem in problems[:max_lines]],
        "more_problems": len(problems[max_lines:]),
        "causes": [_cause_json(outage, origin) for outage in _outages(due.problems, origin)[:max_lines]],
        "luns": [lun | origin.impact_of(lun["wwid"], lun["node"]) for lun in luns[:max_lines]],
        "more_luns": len(luns[max_lines:]),
        "findings": findings[:max_lines],
        "more_findings": len(findings[max_lines:]),
        "passed": _findings(due.transient, origin)[:max_lines],
        "duration": _duration_json(due, origin),
        "follow_up": [
            *(_follow_up_text(step, names) for step, names in steps.items()),
            *interruption_steps(due.interruptions, origin.short_name_of),
        ],
    }
    subject = subject_line(origin.cluster, headline(message, due, problems, origin, steps), due.last_subject)
    return {
        **message,
        "subject": subject,
        "opening": _opening(message, due),
        "text": "".join(f"{blank_unprintable(line)}\n" for line in _lines(message, due, origin)),
    }


def compose_large_test(cluster: str, node: str, wall: float) -> AlertMessage:
    """Build a test alert about example LUNs that is as large as a real alert. Its severity is `ok`, like that of every test."""
    paths = PathSummary(1, 2, ("fc:0x2100000000000002>0x5000000000000002",))
    aliases = {f"3{number:032x}": f"example-{number:02}" for number in range(1, _EXAMPLE_LUNS + 1)}
    problems = [
        AlertFinding(make_finding(code, about=Subject.LUN, ids=[wwid], nodes=[node]), paths)
        for wwid in aliases
        for code in (PATH_FAILED, SINGLE_PATH)
    ]
    problems = [problem._replace(finding=problem.finding._replace(advice="Nothing. This is an example")) for problem in problems]
    origin = Origin(cluster, node, name_of=lambda wwid: f"{aliases[wwid]} ({wwid})", short_name_of=aliases.__getitem__)
    return compose(DueAlert(AlertKind.TEST, {}, problems), origin, wall) | {"severity": "ok"}


def _explaining_outages(problems: Iterable[AlertFinding], origin: Origin) -> list[Outage]:
    causes = {cause for problem in problems for cause in problem.causes.values()}
    return [outage for outage in origin.outages.causes if outage.id in causes]


def _outages(problems: Sequence[AlertFinding], origin: Origin) -> list[Outage]:
    """Return the causes to list with these problems: all unplanned ones, and the planned ones that contribute to a problem."""
    if not problems:
        return []
    explaining = {outage.id for outage in _explaining_outages(problems, origin)}
    return [outage for outage in origin.outages.all_causes if not outage.planned or outage.id in explaining]


def _problems(problems: Sequence[AlertFinding], origin: Origin) -> list[Problem]:
    """Return the problems of the status, as far as the alert has their findings."""
    selected = origin.problem_list().select((problem.finding for problem in problems), _outages(problems, origin))
    return [problem for problem in selected if problem.findings or problem.severity is not Severity.INFO]


def _problem_json(problem: Problem, origin: Origin, wall: float) -> dict[str, Any]:
    since = origin.since_of(problem) or {"since": format_timestamp(wall), "since_before": True}
    return {**problem.json(since), "codes": problem.notable_codes}


def _reason_step(outage: Outage, origin: Origin) -> ReasonStep | None:
    problems = origin.problems.problems if origin.problems else ()
    steps = (problem.reason_step for problem in problems if problem.outage is not None and problem.outage.id == outage.id)
    return next(filter(None, steps), None)


def _cause_json(outage: Outage, origin: Origin) -> dict[str, Any]:
    counts = {"paths": outage.paths, "luns": len(outage.luns), "nodes": len(outage.nodes), "paths_left": outage.paths_left}
    step = _reason_step(outage, origin)
    advice = as_advice(step.text if step else outage.finding().advice)
    text = {"message": outage.for_reason(step.reason if step else "").headline, "hint": advice.text, "steps": steps_json(advice)}
    return {"id": outage.id, "parts": list(outage.parts), **text, **counts, "affects": origin.affected_by(outage.id)}


def _duration_json(due: DueAlert, origin: Origin) -> dict[str, Any] | None:
    # A problem that the maintenance of a part silences has not ended.
    if due.duration is None or origin.outages.planned_locations():
        return None
    return due.duration._asdict()


def _follow_up_text(step: str, luns: Sequence[str]) -> str:
    return f"{abbreviate_list(luns, _MAX_LISTED_NAMES)}: {step}" if luns else step


def _findings(problems: Iterable[AlertFinding], origin: Origin) -> list[FindingJson]:
    grouped = origin.grouped(problems)
    findings = map(origin.problems.with_ids, grouped) if origin.problems else grouped
    return [finding._replace(advice=finding.advice or GENERAL_HINT).json() for finding in findings]


def _path_summaries(problems: Iterable[AlertFinding]) -> dict[tuple[str, str], PathSummary]:
    """Return the paths by WWID and node, most urgent first."""
    by_urgency = sorted(problems, key=alert_urgency)
    return {(problem.finding.ids[0], problem.node): problem.paths for problem in by_urgency if problem.paths is not None}


def _luns(problems: Iterable[AlertFinding], origin: Origin) -> list[dict[str, Any]]:
    return [
        {
            "wwid": wwid,
            "name": origin.name_of(wwid),
            "short_name": origin.short_name_of(wwid),
            "node": node,
            "usable": paths.usable,
            "expected": paths.expected,
            "gone": paths.gone,
            "io_fails": paths.io_fails,
        }
        for (wwid, node), paths in _path_summaries(problems).items()
    ]


def _describe_paths(paths: PathSummary) -> str:
    """Return a text such as `1 of 3; failed: A; lost: B`."""
    parts = [f"{paths.usable} of {paths.expected}" if paths.expected else str(paths.usable)]
    for label, ids in (("failed", [path for path in paths.gone if path not in paths.lost]), ("lost", paths.lost)):
        if ids:
            parts.append(f"{label}: {abbreviate_list(ids, _MAX_LISTED_NAMES)}")
    return "; ".join(parts)


def _opening(message: AlertMessage, due: DueAlert) -> str:
    if not due.problems and message["maintenance"] and due.kind is not AlertKind.TEST:
        return "The nodes that are not in maintenance have no problems."
    if not due.problems and message["parts_in_maintenance"] and due.kind is not AlertKind.TEST:
        return "There are no problems outside maintenance."
    if due.kind is AlertKind.RESOLVED and message["follow_up"]:
        return "No problem is reported any more, but action is required."
    return "The status has improved. Remaining problems:" if due.improved else _OPENINGS[due.kind]


def _problem_lines(message: AlertMessage) -> Iterator[str]:
    for problem in message["problems"]:
        codes = f" ({', '.join(problem['codes'])})" if problem["codes"] else ""
        yield from ("", f"{problem['severity']} {problem['id']}: {without_full_stop(problem['message'])}{codes}")
        yield from (f"  {line}" for line in impact_lines(problem, _MAX_LISTED_NAMES))
        yield f"  Next step: {problem['hint'] or GENERAL_HINT}"
    if message["more_problems"]:
        yield from ("", f"and {message['more_problems']} more")


def _path_lines(problems: Sequence[AlertFinding], origin: Origin) -> Iterator[str]:
    max_lines, summaries = limit("alert_lines"), list(_path_summaries(problems).items())
    if summaries:
        yield from ("", "Usable paths:")
    for (wwid, node), paths in summaries[:max_lines]:
        yield f"  {origin.name_of(wwid)} on {node}: {origin.label_paths(_describe_paths(paths))}"
    if len(summaries) > max_lines:
        yield f"  and {len(summaries) - max_lines} more"


def _lines(message: AlertMessage, due: DueAlert, origin: Origin) -> Iterator[str]:
    yield _opening(message, due)
    if sentences := list(remarks(message, _MAX_LISTED_NAMES)):
        yield from ("", *sentences)
    if message["cut_off_from"]:
        unreachable = abbreviate_list(message["cut_off_from"], _MAX_LISTED_NAMES)
        yield ""
        yield f"{message['node']} cannot reach {unreachable}, so the status of the LUNs there is unknown."
        yield "If the network is partitioned, the other side may send a separate alert."
    yield from _problem_lines(message)
    yield from _path_lines([problem for problem in due.problems if not problem.causes], origin)
    if message["passed"]:
        yield from ("", "Problems that occurred and cleared since the last message (see `pathmesh events` for the times):")
        yield from (f"  {finding['message']}" for finding in message["passed"])
    if message["maintenance"]:
        names_one = any(node in message["maintenance"] for problem in message["problems"] for node in problem["nodes"])
        omitted = "Other problems of the nodes" if names_one else "Nodes"
        yield from ("", f"{omitted} in maintenance are not included: {abbreviate_list(message['maintenance'], _MAX_LISTED_NAMES)}.")
    if parts := abbreviate_list(message["parts_in_maintenance"], _MAX_LISTED_NAMES):
        yield from ("", f"Problems that only the maintenance of {parts} explains are not included.")
    yield from ("", f"Sent by {message['node']} of cluster {message['cluster']} at {message['time']}.")
    details = ", and `pathmesh status ID` for the details of a problem" if message["problems"] else ""
    yield f"Run `pathmesh status` for the current status{details}."
