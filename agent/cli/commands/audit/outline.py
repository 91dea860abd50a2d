"""The content and order of the audit's report, which the terminal and the HTML page share."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.text import impact_entries
from agent.features.audit.report.answer_phrases import with_phrases
from agent.responses.audit import (
    AuditCheckJson,
    AuditFoldJson,
    AuditGapJson,
    AuditNoteJson,
    AuditPlaceJson,
    AuditReportJson,
    AuditWarningJson,
)
from agent.responses.problems import ListedProblemJson
from store.errors import abbreviate_list, amount
from store.wording import uncapitalized

CANNOT_SEE = "What the audit cannot see"
STEP, IF_INTENDED, IF_IT_RETURNS = "step", "if intended", "if it returns"
OTHER_PROBLEMS = "Other problems of the status, which do not affect the result"
_MAX_LISTED_GUESTS = 20
_MAX_NAMED_LUNS, _MAX_LISTED_NODES, _MAX_PLACE_CHARS = 3, 6, 60
_NOUNS = {"nodes": "node", "arrays": "array", "luns": "LUN", "maps": "map", "paths": "path", "sessions": "iSCSI session", "guests": "guest"}


class FindingSection(NamedTuple):
    """A `problem` of the status with the warnings that repeat it, or else the warnings of one check that have the same title.

    `label` is the severity, or `accepted`.
    """

    label: str
    title: str
    code: str
    warnings: list[AuditWarningJson]
    problem: ListedProblemJson | None = None


class UncheckedSection(NamedTuple):
    """One reason why something was not checked, with all checks that it affects. `ids` are the node and the ID of each layer to accept."""

    text: str
    steps: list[str]
    checks: list[AuditCheckJson]
    ids: list[tuple[str, str]]
    accept_command: str = ""
    """The one command for a folded gap, which has no `ids`."""


def answer_lines(report: AuditReportJson, *, brief: bool = False) -> Iterator[tuple[str, str, str, str]]:
    """Yield each question with its worst answer, its summary and its details."""
    answers = with_phrases(report["answers"], len(report["nodes"]), brief_place if brief else lambda place: place["where"])
    for question, answer in (("Failover", answers["failover"]), ("Reboot", answers["reboot"])):
        summary = "; ".join(phrase["text"] for phrase in answer["summary"])
        yield question, answer["answer"], f"{summary}.", " ".join(phrase["text"] for phrase in answer["details"])


def subject(report: AuditReportJson) -> str:
    """Return the name of the cluster, or of the single host."""
    return f"cluster {report['cluster']}" if report["cluster"] is not None else ", ".join(report["nodes"])


def verdict_of(report: AuditReportJson) -> str:
    """Return the report's verdict. It is `warning` also if only --strict fails."""
    return "warning" if report["summary"]["warning"] or blocking_checks(report) else report["verdict"]


def blocking_checks(report: AuditReportJson) -> list[str]:
    """Return the codes of the checks that make --strict fail although they may have no warning."""
    return report["strict"]["not_checked"] if "strict" in report else []


def verdict(report: AuditReportJson) -> str:
    """Return the verdict as a sentence."""
    return report["conclusion"]["text"]


def examined(report: AuditReportJson) -> str:
    """Return the list of what was examined, without the kinds of which there are none."""
    counts: dict[str, object] = dict(report["examined"])
    parts = [amount(count, noun) for name, noun in _NOUNS.items() if isinstance(count := counts.get(name), int) and count]
    if counts["nodes"] != len(report["nodes"]):
        parts[:1] = [f"{counts['nodes']} of {amount(len(report['nodes']), 'node')}"]
    return ", ".join(parts)


def faults(report: AuditReportJson, *, accepted: bool) -> list[FindingSection]:
    """Return the open or the accepted warnings: first the errors, then what is broken now, then the weaknesses."""
    warnings = [(check, warning) for check in report["checks"] for warning in check["warnings"] if bool(warning["accepted"]) == accepted]
    warnings.sort(key=lambda item: (item[1]["severity"] != "error", not item[1]["broken"]))
    grouped: dict[tuple[str, str, str], list[AuditWarningJson]] = {}
    for check, warning in warnings:
        if warning["problems"] and not accepted:
            continue
        label = "accepted" if accepted else warning["severity"]
        grouped.setdefault((label, warning["title"], check["code"]), []).append(warning)
    of_status = [] if accepted else [fault for fault in _problems(report) if fault.warnings]
    return sorted(
        [*of_status, *(FindingSection(*key, members) for key, members in grouped.items())], key=lambda fault: fault.label != "error"
    )


def other_problems(report: AuditReportJson) -> list[FindingSection]:
    """Return the problems of the status that no open warning repeats, such as an unreachable node or a planned maintenance."""
    return [fault for fault in _problems(report) if not fault.warnings]


def _problems(report: AuditReportJson) -> Iterator[FindingSection]:
    repeating: dict[str, list[AuditWarningJson]] = {}
    for warning in (warning for check in report["checks"] for warning in check["warnings"] if not warning["accepted"]):
        for name in warning["problems"]:
            repeating.setdefault(name, []).append(warning)
    for problem in report.get("problems", ()):
        codes = ", ".join(problem["codes"]) or problem["code"]
        yield FindingSection(problem["severity"], problem["message"], codes, repeating.get(problem["id"], []), problem)


def problem_texts(problem: ListedProblemJson, report: AuditReportJson) -> list[tuple[str, str]]:
    """Return the labelled texts of a problem. The check that has found it may know its consequence."""
    texts = impact_entries(problem, _MAX_LISTED_GUESTS)
    warnings = (warning for check in report["checks"] if check["code"] == problem["code"] for warning in check["warnings"])
    consequences = dict.fromkeys(warning["consequence"] for warning in warnings if problem["id"] in warning["problems"])
    texts += [("Consequence", consequence) for consequence in consequences]
    has_agent = report["cluster"] is not None  # only an agent knows the start, and accepts the ID
    texts += [("Since", f"{'before ' if problem['since_before'] else ''}{problem['since']}")] if has_agent else []
    texts += [(STEP, problem["hint"])] if problem["hint"] else []
    texts = [(uncapitalized(label), text) for label, text in texts]
    return [*texts, ("ID", problem["id"])] if has_agent else texts


def warning_texts(warning: AuditWarningJson, fold: AuditFoldJson | None) -> list[tuple[str, str]]:
    """Return the labelled texts of a warning, or of the fold that it begins."""
    texts = [("evidence", fold["text"] if fold else warning["evidence"]), ("where", (fold or warning)["where"])]
    if warning["accepted"]:
        return [*texts, ("accepted", warning["accepted"]["reason"])]
    texts.append(("consequence", warning["consequence"]))
    texts += [(STEP, step) for step in (fold["steps"] if fold else [warning["cure"]])]
    if fold and fold["accept_command"]:
        texts.append((IF_INTENDED, f"`{fold['accept_command']}`"))
    return texts


def gaps(report: AuditReportJson, *, with_explained: bool = True, folded: bool = True) -> list[UncheckedSection]:
    """Return each reason once, except the audit's limits. Without `with_explained`, omit the gaps that one of the findings explains."""
    listed = set() if with_explained else {fault.problem["id"] for fault in faults(report, accepted=False) if fault.problem}

    def is_shown(gap: AuditGapJson) -> bool:
        is_explained = "problems" in gap and listed.issuperset(gap["problems"])
        return not (gap.get("is_limit") or is_explained or (folded and gap.get("is_repeat")))

    return _by_reason(report, is_shown, folded=folded)


def cannot_see(report: AuditReportJson, *, with_codes: bool) -> Iterator[str]:
    """Yield the limits that the checks have met on these nodes, and then the general blind spots."""

    def named(checks: list[AuditCheckJson]) -> str:
        return f" ({', '.join(check['code'] for check in checks)})" if with_codes else ""

    for gap in _by_reason(report, lambda gap: gap.get("is_limit", False) and not gap.get("needs_cluster"), folded=False):
        yield ". ".join([gap.text + named(gap.checks), *gap.steps]) + "."
    if checks := cluster_checks(report):
        yield f"{amount(len(checks), 'check')} that only `pathmesh audit` with the agents of a cluster can make{named(checks)}."
    yield from (spot["text"] for spot in report["cannot_see"])


def _by_reason(report: AuditReportJson, is_shown: Callable[[AuditGapJson], bool], *, folded: bool) -> list[UncheckedSection]:
    if verdict_of(report) == "nothing-to-check":  # only the verdict matters
        return []
    by_text: dict[str, UncheckedSection] = {}
    for check in report["checks"]:
        for gap in filter(is_shown, check["not_checked"]):
            if folded and "fold" in gap:
                fold = gap["fold"]
                entry = UncheckedSection(located(fold["text"], fold), fold["steps"], [], [], fold["accept_command"])
                by_text.setdefault(entry.text, entry).checks.append(check)
                continue
            text = located(gap["reason"], gap)
            entry = by_text.setdefault(text, UncheckedSection(text, [gap["cure"]] if gap["cure"] else [], [], []))
            entry.checks.append(check)
            entry.ids.extend((item["node"], item["id"]) for item in gap.get("accept", ()))
    return list(by_text.values())


def cluster_checks(report: AuditReportJson) -> list[AuditCheckJson]:
    """Return the checks that the audit of a single host has left out. An admin can do nothing about them there."""
    if verdict_of(report) == "nothing-to-check":
        return []
    return [check for check in report["checks"] if any(gap.get("needs_cluster") for gap in check["not_checked"])]


def gap_texts(gap: UncheckedSection, report: AuditReportJson) -> list[tuple[str, str]]:
    """Return the labelled texts of a gap. Only a cluster stores acceptances."""
    texts = [(STEP, step) for step in gap.steps]
    if gap.accept_command:
        texts.append((IF_IT_RETURNS, f"`{gap.accept_command}`"))
    if gap.ids and report["cluster"] is not None:
        texts.append(("ID", gap.ids[0][1] if len(gap.ids) == 1 else ", ".join(f"{name} ({node})" for node, name in gap.ids)))
    return texts


def notes(report: AuditReportJson, *, detail: bool) -> Iterator[tuple[AuditCheckJson, AuditNoteJson]]:
    """Yield the notes that need attention, or those that describe a sound setup."""
    for check in report["checks"]:
        yield from ((check, note) for note in check["notes"] if note["detail"] == detail)


def is_not_applicable(check: AuditCheckJson) -> bool:
    """Return whether a check is known to have had no object."""
    return check["status"] == "passed" and check["examined"] == 0


def passed(report: AuditReportJson) -> list[AuditCheckJson]:
    """Return the checks that have passed, without those that are not applicable."""
    return [check for check in report["checks"] if check["status"] == "passed" and not is_not_applicable(check)]


def extent(check: AuditCheckJson) -> str:
    """Return the number and the kind of the objects that a check has examined."""
    return amount(check["examined"], check["unit"])


def brief_place(place: AuditPlaceJson) -> str:
    """Return `where`, but count the LUNs if the first names of many would fill a row, as WWIDs do."""
    if len(place["luns"]) <= _MAX_NAMED_LUNS or len(place["where"]) <= _MAX_PLACE_CHARS:
        return place["where"]
    return f"{amount(len(place['luns']), 'LUN')} on {abbreviate_list(place['nodes'], _MAX_LISTED_NODES)}"


def located(text: str, place: AuditPlaceJson) -> str:
    """Return a text with its nodes and LUNs in front."""
    return f"{place['where']}: {text}" if place["where"] else text
