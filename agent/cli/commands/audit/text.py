"""The audit's report as lines for a terminal, and as records for scripts."""

from collections.abc import Iterator

from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from agent.responses.audit import AuditCheckJson, AuditPlaceJson, AuditReportJson
from store.errors import amount

RECORD_FIELDS = ("CODE", "STATUS", "ID", "NODES", "LUNS", "MESSAGE", "CONSEQUENCE", "CURE", "ACCEPTED")
STATUS_ORDER = ("warning", "not-checked", "accepted", "passed")
_COLOURS = {"warning": "warning", "not-checked": "unknown", "accepted": "dim", "passed": "healthy"}


def summary(report: AuditReportJson) -> str:
    """Return the line that counts the checks."""
    counts, nodes = report["summary"], report["nodes"]
    accepted = f", {counts['accepted']} with accepted warnings" if counts["accepted"] else ""
    return (
        f"{amount(len(report['checks']), 'check')} on {nodes[0] if len(nodes) == 1 else amount(len(nodes), 'node')}: "
        f"{counts['passed']} passed, {counts['warning']} with warnings{accepted}, {counts['not_checked']} not checked"
    )


def details(check: AuditCheckJson, *, with_ids: bool) -> Iterator[list[tuple[str, str]]]:
    """Yield each result of a check as labelled texts."""
    for warning in check["warnings"]:
        texts = [("evidence", warning["evidence"]), ("where", warning["where"])]
        if warning["accepted"]:
            texts.append(("accepted", warning["accepted"]["reason"]))
        else:
            texts += [("consequence", warning["consequence"]), ("cure", warning["cure"])]
        yield [*texts, ("ID", warning["id"])] if with_ids else texts
    for gap in check["not_checked"]:
        yield [("not checked", _located(gap["reason"], gap))]
    for note in check["notes"]:
        yield [("note", _located(note["text"], note))]


def _located(text: str, place: AuditPlaceJson) -> str:
    return f"{place['where']}: {text}" if place["where"] else text


def report_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    """Yield the report. Warnings come last, so that they stay on the screen."""
    has_agent = report["cluster"] is not None
    for check in sorted(report["checks"], key=lambda check: -STATUS_ORDER.index(check["status"])):
        status = console.paint(check["status"].replace("-", " ").ljust(11), _COLOURS[check["status"]])
        if check["warnings"]:
            yield ""
        yield f"{status}  {check['code']}: {'Expected: ' if check['warnings'] else ''}{check['title']}"
        for texts in details(check, with_ids=has_agent):
            for index, (label, text) in enumerate(texts):
                yield f"  {' ' if index else '-'} {label}: {printable_line(text)}"
    yield ""
    for unused in report["unused_acceptances"]:
        yield printable_line(f"accepted, but not present now: {unused['id']}: {unused['message']}")
    yield summary(report)
    if not report["refreshed"]:
        yield "Some facts can be several minutes old. To read them again, run `pathmesh audit --refresh`."
    if has_agent and report["summary"]["warning"]:
        yield "If a warning describes an intended setup, run `pathmesh accept ID --reason TEXT`."


def records(report: AuditReportJson) -> Iterator[list[str]]:
    """Yield one record for each result, and one for each check that has passed."""
    for check in report["checks"]:
        code = check["code"]
        if check["status"] == "passed":
            yield [code, "passed", "", ",".join(report["nodes"]), "", check["title"], "", "", ""]
        for warning in check["warnings"]:
            status, reason = ("accepted", warning["accepted"]["reason"]) if warning["accepted"] else ("warning", "")
            yield [code, status, warning["id"], *_place(warning), warning["evidence"], warning["consequence"], warning["cure"], reason]
        for gap in check["not_checked"]:
            yield [code, "not-checked", "", *_place(gap), gap["reason"], "", "", ""]
        for note in check["notes"]:
            yield [code, "note", "", *_place(note), note["text"], "", "", ""]


def _place(place: AuditPlaceJson) -> tuple[str, str]:
    return ",".join(place["nodes"]), ",".join(place["luns"])
