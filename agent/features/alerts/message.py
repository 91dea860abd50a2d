"""Formatting of an alert as text and as JSON. It has the problems of the status, in their order and with their words and IDs."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.text import describe_lost_disks, impact_lines
from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outage, Outages
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL, RANK_OK, is_last_path, paths_rank
from agent.cluster.diagnosis.reasons.steps import ReasonStep
from agent.cluster.view.time_format import format_timestamp
from agent.features.alerts.problem_tracker import AlertProblem, PathSummary
from agent.features.alerts.remarks import remarks
from agent.features.alerts.schedule import AlertKind, DueAlert
from agent.features.alerts.subject import plain_subject, problem_subject
from agent.responses.cells import ImpactJson, SinceJson
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject
from store.codes.finding import finding as make_finding
from store.codes.finding_json import FindingJson
from store.codes.maps import PATH_FAILED, SINGLE_PATH
from store.codes.table import lookup_condition, worst_first
from store.errors import abbreviate_list
from store.limits import limit
from store.text_decoding import blank_unprintable

ALERT_SCHEMA_VERSION = 1
GENERAL_HINT = "Run `pathmesh doctor` for details"
_MAX_LISTED_NAMES = 8
_EXAMPLE_LUNS = 24
_SENTENCE_END = re.compile(r"\. (?=[A-Z\d])")
_OPENINGS = {
    AlertKind.PROBLEM: "Pathmesh has detected a problem.",
    AlertKind.CHANGE: "Status changed. Current problems:",
    AlertKind.REMINDER: "Reminder: the problems in the last alert are still present.",
    AlertKind.RESOLVED: "All problems are resolved. No action is required.",
    AlertKind.TEST: "This is a test alert. No action is required.",
}

AlertMessage = dict[str, Any]
"""The JSON document that a webhook or a program receives (docs/how-to/alerts.md). A mail uses its `subject` and `text`."""


class Origin(NamedTuple):
    """The sender of an alert, the nodes that it cannot reach, and the nodes in maintenance.

    `name_of` returns a LUN's full display name, and `short_name_of` its alias or, if it has none, its WWID.
    """

    cluster: str
    node: str
    cut_off_from: Sequence[str] = ()
    maintenance: Sequence[str] = ()
    name_of: Callable[[str], str] = str
    short_name_of: Callable[[str], str] = str
    aliases: Mapping[str, str] | None = None
    """The names for commands in hints, by WWID."""
    impact_of: Callable[[str, str], ImpactJson] = lambda _wwid, node: {"node": node, "storages": [], "guests": None}
    """The storages and guests that use a LUN on a node."""
    node_count: int = 0
    outages: Outages = NO_OUTAGES
    affected_by: Callable[[str], list[ImpactJson]] = lambda _cause: []
    """The storages and guests on the LUNs of the outage with this ID, for each node."""
    label_paths: Callable[[str], str] = str
    problems: ProblemList | None = None
    """The current problems. Without them, the alert's findings are grouped on their own."""
    since_of: Callable[[Problem], SinceJson | None] = lambda _problem: None


def compose(due: DueAlert, origin: Origin, wall: float) -> AlertMessage:
    """Build the document for an alert that is due. `wall` is the wall-clock time of sending."""
    max_lines = limit("alert_lines")
    luns, findings = _luns(due.problems, origin), _findings(due.problems, origin)
    problems = _problems(due.problems, origin)
    severities = {problem.finding.severity for problem in due.problems}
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
        "follow_up": _follow_up(due),
    }
    subject = blank_unprintable(_subject(message, due, problems, origin))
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
        AlertProblem(make_finding(code, about=Subject.LUN, ids=[wwid], nodes=[node]), paths)
        for wwid in aliases
        for code in (PATH_FAILED, SINGLE_PATH)
    ]
    problems = [problem._replace(finding=problem.finding._replace(advice="Nothing. This is an example")) for problem in problems]
    origin = Origin(cluster, node, name_of=lambda wwid: f"{aliases[wwid]} ({wwid})", short_name_of=aliases.__getitem__)
    return compose(DueAlert(AlertKind.TEST, {}, problems), origin, wall) | {"severity": "ok"}


def _explaining_outages(problems: Iterable[AlertProblem], origin: Origin) -> list[Outage]:
    causes = {cause for problem in problems for cause in problem.causes.values()}
    return [outage for outage in origin.outages.causes if outage.id in causes]


def _outages(problems: Sequence[AlertProblem], origin: Origin) -> list[Outage]:
    """Return the causes to list with these problems: all unplanned ones, and the planned ones that contribute to a problem."""
    if not problems:
        return []
    explaining = {outage.id for outage in _explaining_outages(problems, origin)}
    return [outage for outage in origin.outages.all_causes if not outage.planned or outage.id in explaining]


def _problems(problems: Sequence[AlertProblem], origin: Origin) -> list[Problem]:
    """Return the problems of the status, as far as the alert has their findings."""
    listed = origin.problems or ProblemList(Evidence(NO_ROWS, {}, name_of=origin.short_name_of, aliases=origin.aliases or {}))
    selected = listed.select((problem.finding for problem in problems), _outages(problems, origin))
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
    text = {"message": outage.headline, "hint": outage.finding().hint}
    if step := _reason_step(outage, origin):
        text = {"message": outage.for_reason(step.reason).headline, "hint": step.text}
    return {"id": outage.id, "parts": list(outage.parts), **text, **counts, "affects": origin.affected_by(outage.id)}


def _duration_json(due: DueAlert, origin: Origin) -> dict[str, Any] | None:
    # A problem that the maintenance of a part silences has not ended.
    if due.duration is None or origin.outages.planned_locations():
        return None
    return due.duration._asdict()


def _follow_up(due: DueAlert) -> list[str]:
    """Return the steps that remain of the ended problems. While a problem with the same follow-up lasts, its own step comes first."""

    def steps(codes: Iterable[str]) -> set[str]:
        return {entry.follow_up for entry in map(lookup_condition, codes) if entry is not None and entry.follow_up}

    ended = steps([*due.ended_codes, *(problem.finding.code for problem in due.transient)])
    return sorted(ended - steps({problem.finding.code for problem in due.problems}))


def _urgency(problem: AlertProblem) -> tuple[object, ...]:
    finding, paths = problem.finding, problem.paths
    paths_left = (RANK_OK, RANK_OK) if paths is None else (paths_rank(paths.state, paths.usable), paths.usable)
    return (paths_left, finding.severity is not Severity.ERROR, worst_first(finding.code), not problem.io_fails, finding.ids, finding.nodes)


def _grouped(problems: Iterable[AlertProblem], origin: Origin) -> list[Finding]:
    findings = (problem.finding._replace(cause=next(iter(problem.causes.values()), "")) for problem in sorted(problems, key=_urgency))
    advised = (item for finding in findings for item in origin.outages.with_hints(finding))
    return group_findings(with_path_labels(advised, origin.label_paths), origin.short_name_of, origin.aliases, origin.node_count)


def _findings(problems: Iterable[AlertProblem], origin: Origin) -> list[FindingJson]:
    grouped = _grouped(problems, origin)
    findings = map(origin.problems.with_ids, grouped) if origin.problems else grouped
    return [finding._replace(advice=finding.advice or GENERAL_HINT).json() for finding in findings]


def _path_summaries(problems: Iterable[AlertProblem]) -> dict[tuple[str, str], PathSummary]:
    """Return the paths by WWID and node, most urgent first."""
    by_urgency = sorted(problems, key=_urgency)
    return {(problem.finding.ids[0], problem.node): problem.paths for problem in by_urgency if problem.paths is not None}


def _luns(problems: Iterable[AlertProblem], origin: Origin) -> list[dict[str, Any]]:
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


def _subject(message: AlertMessage, due: DueAlert, problems: Sequence[Problem], origin: Origin) -> str:
    if due.kind is AlertKind.TEST:
        return plain_subject(origin.cluster, f"test from {origin.node}")
    if not problems and message["follow_up"]:
        return plain_subject(origin.cluster, "problems have ended, but check the data")
    if not problems:
        in_maintenance = origin.maintenance or origin.outages.maintenance
        return plain_subject(origin.cluster, "no problems outside maintenance" if in_maintenance else "all problems resolved")
    still = "improved, but still " if due.improved else "still " if due.kind is AlertKind.REMINDER else ""
    worst = problems[0]
    outage = worst.outage.for_reason(worst.reason_step.reason if worst.reason_step else "") if worst.outage else None
    sentence, harm = _first_sentence(worst.message, outage), _harm(worst, due.problems)
    if message["problems"][0].get("guests_without_disk"):  # otherwise the sentence would be blamed for the harm of another problem
        harm = describe_lost_disks(message["problems"])
    if outage is not None and outage.unconfirmed and worst.severity is not Severity.ERROR:
        # The first sentence alone would blame one of two parts that may be the cause.
        sentence, harm = f"{harm.lower() or 'paths are down'}: {outage.unconfirmed} or {outage.name}", ""
    return problem_subject(origin.cluster, still + message["severity"].upper(), sentence, harm, len(problems) - 1)


def _first_sentence(message: str, outage: Outage | None) -> str:
    if outage is not None and outage.summary and message.startswith(outage.summary):  # a label may contain a full stop
        return outage.summary
    return _SENTENCE_END.split(message, maxsplit=1)[0].removesuffix(".")


def _harm(problem: Problem, alerted: Iterable[AlertProblem]) -> str:
    """Return the few words that say whether a problem makes I/O fail, or leaves a LUN with one path."""
    places = {node: set(names) for node, names in problem.places.items()}
    own = [item for item in alerted if item.finding.code in problem.codes and item.finding.wwid in places.get(item.node, ())]
    failing = {(item.node, item.finding.wwid) for item in own if item.io_fails}
    if failing:
        return "I/O fails" if len(failing) == sum(map(len, places.values())) else "Some I/O fails"
    has_last_path = any(item.paths is not None and is_last_path(item.paths.state, item.paths.usable) for item in own)
    return LAST_PATH_LABEL.capitalize() if has_last_path and problem.severity is not Severity.ERROR else ""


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
        yield from ("", f"{problem['severity']} {problem['id']}: {problem['message'].removesuffix('.')}{codes}")
        yield from (f"  {line}" for line in impact_lines(problem, _MAX_LISTED_NAMES))
        yield f"  Next step: {problem['hint'] or GENERAL_HINT}"
    if message["more_problems"]:
        yield from ("", f"and {message['more_problems']} more")


def _path_lines(problems: Sequence[AlertProblem], origin: Origin) -> Iterator[str]:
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
