"""The audit's report as lines for a terminal, and as records for scripts."""

from collections.abc import Iterator
from itertools import chain

from agent.base.shared_texts import SharedText
from agent.cli.commands.audit import layers, outline
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from agent.responses.audit import AuditPlaceJson, AuditReportJson
from store.codes.hints import fill_if_unique
from store.errors import abbreviate_list, amount

RECORD_FIELDS = ("CODE", "STATUS", "ID", "NODES", "LUNS", "MESSAGE", "CONSEQUENCE", "CURE", "ACCEPTED")
_COLOURS = {"error": "error", "warning": "warning", "not-checked": "unknown", "passed": "healthy"}
_COLOURS |= {"no": "error", "cannot-tell": "unknown", "yes": "healthy", "fails": "warning", "returns": "healthy"}
_LABEL_WIDTH = len("not checked")
_MAX_LISTED_CHECKS = 3
_MAX_LISTED_LAYERS = 4
_MAX_LISTED_STEPS = 8


def report_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    """Yield the report: the two answers, the verdict, what is wrong with the worst first, and then the rest."""
    for question, answer, summary, details in outline.answer_lines(report, brief=not console.verbose):
        hosts = console.paint(printable_line(summary), _COLOURS.get(answer, "unknown"))
        yield f"{question}: {hosts} {printable_line(details)}".rstrip()
    yield ""
    colour = _COLOURS.get(outline.verdict_of(report), "unknown")
    yield f"Audit of {printable_line(outline.subject(report))}: {console.paint(outline.verdict(report), colour)}"
    yield f"Examined: {outline.examined(report)}"
    if not console.verbose:
        yield from _omissions_line(report)
    if blocking := outline.blocking_checks(report):
        yield f"Not checked for the reboot of {report['strict']['node']}: {', '.join(blocking)}"
    sections = (
        *(_fault_lines(fault, report, console) for fault in outline.faults(report, accepted=False)),
        _other_problem_lines(report, console),
        chain(_gap_lines(report, console), _note_lines(report, console)),
        *(_fault_lines(fault, report, console) for fault in outline.faults(report, accepted=True)),
    )
    if console.verbose:
        ending = [_layer_lines(report, console), _passed_lines(report, console), _advice_lines(report, console), _blind_spot_lines(report)]
    else:
        ending = [_advice_lines(report, console)]
    for section in (*sections, *ending):
        if lines := list(section):
            yield from ("", *lines)


def _labelled(console: Console, label: str, text: str) -> str:
    return f"{console.paint(label.replace('-', ' ').ljust(_LABEL_WIDTH), _COLOURS.get(label, 'dim'))}  {printable_line(text)}"


def _fault_lines(fault: outline.FindingSection, report: AuditReportJson, console: Console) -> Iterator[str]:
    yield _labelled(console, fault.label, f"{fault.title} ({fault.code})")
    if fault.problem is not None:
        yield from _entry_lines(outline.problem_texts(fault.problem, report))
        return
    for warning in fault.warnings:
        if warning.get("is_repeat") and not console.verbose:
            continue
        fold = None if console.verbose else warning.get("fold")
        texts = outline.warning_texts(warning, fold)
        if report["cluster"] is not None and not (fold and fold["accept_command"]):
            texts.append(("ID", " ".join(fold["ids"]) if fold else warning["id"]))
        yield from _entry_lines(texts)


def _entry_lines(texts: list[tuple[str, str]]) -> Iterator[str]:
    steps = [index for index, (label, _) in enumerate(texts) if label == outline.STEP]
    if len(omitted := steps[_MAX_LISTED_STEPS:]) > 1:  # only a fold has several, and -v unfolds it
        texts = [*texts[: omitted[0]], (outline.STEP, f"Add -v for the other {len(omitted)} steps"), *texts[omitted[-1] + 1 :]]
    for index, (label, text) in enumerate(texts):
        yield f"  {' ' if index else '-'} {printable_line(label)}: {printable_line(text)}"


def _other_problem_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    if faults := outline.other_problems(report):
        yield f"{outline.OTHER_PROBLEMS}:"
    for fault in faults:
        yield from _fault_lines(fault, report, console)


def _gap_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    for gap in outline.gaps(report, with_explained=console.verbose, folded=not console.verbose):
        codes = abbreviate_list([check["code"] for check in gap.checks], len(gap.checks) if console.verbose else _MAX_LISTED_CHECKS)
        is_all = len(gap.checks) == len(report["checks"]) > _MAX_LISTED_CHECKS
        yield _labelled(console, "not-checked", f"{gap.text} ({'all checks' if is_all else codes})")
        yield from _entry_lines(outline.gap_texts(gap, report))


def _layer_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    """Yield the layers without their steps, which the findings above have."""
    if not report["layers"]:
        return
    yield f"{layers.TITLE}:"
    for stack in layers.stacks(report, _MAX_LISTED_LAYERS):
        yield _labelled(console, stack.label, stack.title)
        for row in stack.rows:
            yield f"  {_labelled(console, row.label, f'{row.name}: {row.evidence}')}"
        if stack.repeated:
            yield f"  {_labelled(console, 'returns', f'as above: {stack.repeated}')}"


def _note_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    for detail in (False, True) if console.verbose else (False,):
        for check, note in outline.notes(report, detail=detail):
            where = note["where"] if console.verbose else outline.brief_place(note)
            yield _labelled(console, "note", f"{': '.join(filter(None, (where, note['text'])))} ({check['code']})")


def _passed_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    for check in outline.passed(report):
        yield _labelled(console, "passed", f"{check['code']}: {check['title']} ({outline.extent(check)})")
    if idle := list(filter(outline.is_not_applicable, report["checks"])):
        yield _labelled(console, "n/a", f"not applicable: {', '.join(check['code'] for check in idle)}")


def _omissions_line(report: AuditReportJson) -> Iterator[str]:
    """Yield the one line that stands for all that only -v lists."""
    counts = [f"{amount(len(passed), 'check')} passed"] if (passed := outline.passed(report)) else []
    if idle := sum(map(outline.is_not_applicable, report["checks"])):
        counts.append(f"{amount(idle, 'check')} not applicable")
    summary = f"{', '.join(counts)}. " if counts else ""
    if any(outline.cannot_see(report, with_codes=False)):
        example = ", such as the other nodes of a cluster" if outline.cluster_checks(report) else ""
        yield f"{summary}Add -v for details and what the audit cannot see{example}."
    elif counts or any(outline.notes(report, detail=True)):
        yield f"{summary}Add -v for details."


def _advice_lines(report: AuditReportJson, console: Console) -> Iterator[str]:
    for unused in report["unused_acceptances"]:
        yield printable_line(f"accepted, but not present now: {unused['id']}: {unused['message']}")
    if not report["refreshed"]:
        yield f"{SharedText.OLD_FACTS}. To read them again, run `pathmesh audit --refresh`."
    if report["cluster"] is None:
        return
    faults = outline.faults(report, accepted=False)
    if ids := [fault.problem["id"] for fault in faults if fault.problem]:
        yield fill_if_unique("Run `pathmesh status ID` for the symptoms and paths of a problem.", "ID", ids)
    warnings = (warning for fault in faults for warning in fault.warnings)
    with_id = (warning for warning in warnings if console.verbose or not ("fold" in warning or warning.get("is_repeat")))
    if any(warning["accept_command"] for warning in with_id):
        yield "If a warning describes an intended setup, run `pathmesh accept ID --reason TEXT`."
    if any(gap.ids for gap in outline.gaps(report, folded=not console.verbose)):
        yield "If you know that a layer returns although it was not checked, run `pathmesh accept ID --reason TEXT`."


def _blind_spot_lines(report: AuditReportJson) -> Iterator[str]:
    if texts := list(outline.cannot_see(report, with_codes=True)):
        yield f"{outline.CANNOT_SEE}:"
        yield from (f"  - {printable_line(text)}" for text in texts)


def records(report: AuditReportJson) -> Iterator[list[str]]:
    """Yield one record for each result, one for each check that has passed, and one for each thing that the audit cannot see."""
    for check in report["checks"]:
        code = check["code"]
        if check["status"] == "passed":
            message = f"not applicable: {check['title']}" if outline.is_not_applicable(check) else check["title"]
            yield [code, "passed", "", ",".join(report["nodes"]), "", message, "", "", ""]
        for warning in check["warnings"]:
            status, reason = ("accepted", warning["accepted"]["reason"]) if warning["accepted"] else ("warning", "")
            yield [code, status, warning["id"], *_place(warning), warning["evidence"], warning["consequence"], warning["cure"], reason]
        for gap in check["not_checked"]:
            yield [code, "not-checked", "", *_place(gap), gap["reason"], "", gap["cure"], ""]
        for note in check["notes"]:
            yield [code, "note", "", *_place(note), note["text"], "", "", ""]
    for spot in report["cannot_see"]:
        yield ["cannot-see", "note", "", "", "", spot["text"], "", "", ""]


def _place(place: AuditPlaceJson) -> tuple[str, str]:
    return ",".join(place["nodes"]), ",".join(place["luns"])
