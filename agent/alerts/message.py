"""An alert in words and as JSON: the LUNs with the fewest usable paths first, and what to do. Pure."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from agent.alerts.problem_tracker import Trouble
from agent.alerts.schedule import Due, Occasion
from agent.diagnosis.grouping import in_brief
from agent.diagnosis.rank import LAST_PATH, PLENTY, is_last_path, paths_rank
from agent.view.matrix.cell_json import iso
from store.codes.entry import Severity
from store.codes.table import worst_first
from store.errors import listed
from store.limits import limit

SCHEMA = 1
_NAMED = 8
_SUBJECT_CHARACTERS = 200
_OPENINGS = {
    Occasion.PROBLEM: "Something needs your attention.",
    Occasion.CHANGE: "Status changed. Current problems:",
    Occasion.REMINDER: "Nothing has changed since the last message.",
    Occasion.RESOLVED: "All is well again. There is nothing to do.",
    Occasion.TEST: "This is a test: alerts arrive here. There is nothing to do.",
}

Message = dict[str, Any]
"""The document that webhook and program get (docs/alerts.md); a mail is its `subject` and `text`."""


class Origin(NamedTuple):
    """Who sends, whom it does not hear, and who is in maintenance. `name_of` gives a LUN's name for people."""

    cluster: str
    node: str
    cut_off_from: Sequence[str] = ()
    maintenance: Sequence[str] = ()
    name_of: Callable[[str], str] = str


def compose(due: Due, origin: Origin, wall: float) -> Message:
    """The message."""
    most = limit("alert_lines")
    luns, findings = _luns(due.troubles, origin), _findings(due.troubles, origin)
    severities = {each.finding.severity for each in due.troubles}
    message = {
        "schema": SCHEMA,
        "kind": due.occasion.value,
        "severity": next((each.value for each in Severity if each in severities), "ok"),
        "cluster": origin.cluster,
        "node": origin.node,
        "time": iso(wall),
        "cut_off_from": list(origin.cut_off_from),
        "maintenance": list(origin.maintenance),
        "luns": luns[:most],
        "more_luns": len(luns[most:]),
        "findings": findings[:most],
        "more_findings": len(findings[most:]),
        "passed": _findings(due.passed, origin)[:most],
    }
    subject = _printable(_subject(message, due, origin))[:_SUBJECT_CHARACTERS]
    return {**message, "subject": subject, "text": "".join(f"{_printable(line)}\n" for line in _lines(message, due))}


def _urgency(trouble: Trouble) -> tuple[object, ...]:
    found, paths = trouble.finding, trouble.paths
    left = (PLENTY, PLENTY) if paths is None else (paths_rank(paths.state, paths.usable), paths.usable)
    return (left, found.severity is not Severity.ERROR, worst_first(found.code), found.ids, found.nodes)


def _findings(troubles: Iterable[Trouble], origin: Origin) -> list[dict[str, Any]]:
    found = in_brief((each.finding for each in sorted(troubles, key=_urgency)), origin.name_of)
    return [each._replace(hint=each.hint or "Run `pathmesh doctor` for details").json() for each in found]


def _luns(troubles: Iterable[Trouble], origin: Origin) -> list[dict[str, Any]]:
    paths = {(each.finding.ids[0], each.node): each.paths for each in sorted(troubles, key=_urgency) if each.paths is not None}
    return [
        {"wwid": wwid, "name": origin.name_of(wwid), "node": node, "usable": found.usable, "expected": found.expected, "gone": found.gone}
        for (wwid, node), found in paths.items()
    ]


def _subject(message: Message, due: Due, origin: Origin) -> str:
    head = f"[pathmesh {message['cluster']}]"
    if due.occasion is Occasion.TEST:
        return f"{head} test from {message['node']}"
    if not due.troubles:
        return f"{head} no problems outside maintenance" if message["maintenance"] else f"{head} all is well again"
    still = "improved, but still " if due.improved else "still " if due.occasion is Occasion.REMINDER else ""
    return f"{head} {still}{message['severity'].upper()}: {_headline(due.troubles, message['severity'], origin)}"


def _headline(troubles: Sequence[Trouble], severity: str, origin: Origin) -> str:
    """Return the most urgent problem of this severity. "One path left" is said only of the LUNs and nodes of which it is true."""
    worst = [each for each in troubles if each.finding.severity.value == severity]
    on_last_path = [each for each in worst if each.paths is not None and is_last_path(each.paths.state, each.paths.usable)]
    last = bool(on_last_path) and min(worst, key=_urgency) in on_last_path
    first = _findings(on_last_path if last else worst, origin)[0]
    named = {(name, node) for name in first["ids"] or [""] for node in first["nodes"] or [""]}
    rest = [each for each in troubles if each.finding.code != first["code"] or (next(iter(each.finding.ids), ""), each.node) not in named]
    others = len(_findings(rest, origin))
    return f"{f'{LAST_PATH}: ' if last else ''}{first['message']}{f' (and {others} more)' if others else ''}"


def _opening(message: Message, due: Due) -> str:
    if not due.troubles and message["maintenance"] and due.occasion is not Occasion.TEST:
        return "The nodes that are not in maintenance have no problems."
    return "The status has improved. Remaining problems:" if due.improved else _OPENINGS[due.occasion]


def _lines(message: Message, due: Due) -> Iterator[str]:
    yield _opening(message, due)
    if message["cut_off_from"]:
        yield from (
            "",
            f"{message['node']} is cut off from {listed(message['cut_off_from'], _NAMED)}, and knows nothing of the LUNs there.",
        )
        yield "If the network is split, the other side may send a message of its own."
    if message["luns"]:
        yield from ("", "Usable paths:")
    for lun in message["luns"]:
        gone = f"; gone: {listed(lun['gone'], _NAMED)}" if lun["gone"] else ""
        expected = f" of {lun['expected']}" if lun["expected"] else ""
        yield f"  {lun['name']} on {lun['node']}: {lun['usable']}{expected}{gone}"
    if message["more_luns"]:
        yield f"  and {message['more_luns']} more"
    for found in message["findings"]:
        yield from ("", f"{found['severity']}: {found['message']} ({found['code']})", f"  What to do: {found['hint']}")
    if message["more_findings"]:
        yield from ("", f"and {message['more_findings']} more")
    if message["passed"]:
        yield from ("", "Meanwhile, and not seen any more (`pathmesh events` says when):")
        yield from (f"  {found['message']}" for found in message["passed"])
    if message["maintenance"]:
        yield from ("", f"In maintenance, and not counted: {listed(message['maintenance'], _NAMED)}.")
    yield from ("", f"Sent by {message['node']} of cluster {message['cluster']} at {message['time']}. How it is now: `pathmesh status`.")


def _printable(line: str) -> str:
    """Words of other nodes and of arrays begin no line and no header."""
    return "".join(char if char.isprintable() else " " for char in line)
