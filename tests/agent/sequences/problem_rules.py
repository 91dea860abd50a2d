"""The rules for the grouped problems. Each failure names the rule that it breaks."""

import json
import re
from collections.abc import Mapping

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.features.alerts.message import AlertMessage
from tests.agent.sequences import same_problems
from tests.agent.sequences.interfaces import SEVERITIES, UNKNOWN, Answers, Entry, Json, TheList, entries, worst
from tests.agent.sequences.one_list import same_hints
from tests.agent.sequences.truth import LUNS, RISKS_DATA, WAITING_RETIREMENT, PathState, Truth, place_of

_PLACEHOLDER = "`pathmesh accept ID"
_ID_IN_CHECK = re.compile(r"\[([0-9a-f]{8})\]")
_IDS_IN_HINT = re.compile(r"`pathmesh accept ((?:[0-9a-f]{8} )+)")
_MAX_IN_CHECK = 3
_NO_ACCESS = {"all-paths-failed", "no-paths", "not-visible", "map-vanished"}


def the_problems_follow_the_rules(truth: Truth, answers: Answers) -> None:
    problems = answers.problems
    symptoms = {problem["id"]: entries(problem["symptoms"]) for problem in problems}
    assert len(symptoms) == len(problems), f"IDs are not unique: {problems}"
    grouped = set().union(*symptoms.values())
    assert grouped == answers.listed.entries, f"not every finding is in a problem: {grouped ^ answers.listed.entries}"
    levels = [SEVERITIES[problem["severity"]] for problem in problems]
    assert levels == sorted(levels, reverse=True), f"the worst problem is not first: {levels}"
    for problem, level in zip(problems, levels, strict=True):
        assert level >= worst(symptoms[problem["id"]]), f"grouping has lowered a severity: {problem}"
        _lists_only_its_own_harm(truth, problem, symptoms[problem["id"]])
    for entry in grouped:
        if entry.code in (*RISKS_DATA, WAITING_RETIREMENT):
            leads = any(problem["code"] == entry.code and entry in symptoms[problem["id"]] for problem in problems)
            assert leads, f"a risk is only a symptom: {entry}"
    _check_has_the_same_ids(truth, answers, symptoms)
    _unknown_has_a_reason(truth, answers)
    documents = [answers.status_json, problems, answers.lun_show, answers.guests, answers.doctor_json, answers.headlines]
    _hints_have_ids(json.dumps(documents), set(symptoms))
    audit_ids = {warning["id"] for check in answers.audit["checks"] for warning in check["warnings"]}
    _hints_have_ids(json.dumps(answers.audit), audit_ids.union(symptoms))


def _hints_have_ids(text: str, known: set[str]) -> None:
    assert _PLACEHOLDER not in text, f"a hint has a placeholder: {text[max(0, text.find(_PLACEHOLDER) - 500) :][:600]}"
    offered = {name for names in _IDS_IN_HINT.findall(text) for name in names.split()}
    assert offered <= known, f"a hint has an unknown ID: {offered - known}"


def _lists_only_its_own_harm(truth: Truth, problem: Json, symptoms: set[Entry]) -> None:
    """A problem harms the LUNs of its findings. A cause also harms those whose path it takes, except a LUN that alone is dead."""
    harmed = {(node, wwid) for symptom in problem["symptoms"] for node in symptom["nodes"] for wwid in symptom["ids"]}
    for path in problem["paths"] if problem["cause"] else ():
        node, number = path["node"], int(path["id"][-1]) - 1
        for wwid in LUNS:
            lun = truth.luns[node, wwid]
            is_unwell = lun.paths[number] is not PathState.UP or number in {*lun.blocked, *lun.failures, *lun.possible_failures}
            is_dead_alone = not lun.having(PathState.UP) and any(truth.luns[node, other].usable for other in LUNS)
            if node in truth.stopped or (is_unwell and not is_dead_alone):
                harmed.add((node, wwid))
    silent_nodes = set(problem["nodes"] if problem["code"].startswith("reporter-") else ())
    guests = {place_of(guest) for guest in problem["guests"] if guest["harm"] != "unknown"}
    former_guests = {place_of(guest) for guest in problem["guests"]} - guests
    assert {node for node, _ in former_guests} <= silent_nodes, f"a problem has the harm of another: a guest of another node in {problem}"
    assert guests <= harmed, f"a problem has the harm of another: the guests on {guests - harmed} in {problem}"
    assert set(problem["ids"]) <= {wwid for _, wwid in harmed}, f"a problem has the harm of another: a LUN in {problem}"
    without_disk = {(each.node, each.wwid) for each in symptoms if each.code in _NO_ACCESS and truth.luns[each.node, each.wwid].map_size}
    marked = {place_of(guest) for guest in problem["guests"] if guest["harm"] == "no-disk"}
    assert without_disk <= marked, f"a problem omits a guest: those on {without_disk - marked} in {problem}"
    with_errors = {(each.node, each.wwid) for each in symptoms if worst({each}) == SEVERITIES["error"]}
    assert marked <= with_errors, f"a problem has the harm of another: the guests on {marked - with_errors} have their disk in {problem}"


def _check_has_the_same_ids(truth: Truth, answers: Answers, symptoms: Mapping[str, set[Entry]]) -> None:
    """The whole check has the first problems of the status in their words. A narrower one has those of its LUN and node."""
    summary = answers.check_json["summary"]
    first = [problem for problem in answers.problems if problem["severity"] != "info"][:_MAX_IN_CHECK]
    assert _ID_IN_CHECK.findall(summary)[: len(first)] == [problem["id"] for problem in first], f"check has other IDs: {summary}, {first}"
    assert all(problem["message"][:100].removesuffix(".") in summary for problem in first), f"check has other words: {summary}, {first}"
    scopes = [(lun, None, lun["id"]) for lun in answers.check_json["luns"]]
    if answers.name not in truth.maintenance:
        scopes += [
            (answers.own_check_json, answers.name, None),
            *((lun, answers.name, lun["id"]) for lun in answers.own_check_json["luns"]),
        ]
    for result, node, wwid in scopes:
        shown = set(_ID_IN_CHECK.findall(result["summary"]))
        expected = {name for name, found in symptoms.items() if worst(found, node, wwid)}
        is_complete = expected <= shown or len(shown) == _MAX_IN_CHECK
        assert is_complete and shown <= symptoms.keys(), f"check has other IDs for {node, wwid}: {result['summary']}, not {expected}"


def _unknown_has_a_reason(truth: Truth, answers: Answers) -> None:
    reasons = [symptom for problem in answers.problems for symptom in problem["symptoms"]]
    for (node, wwid), cell in answers.matrix_cells.items():
        if cell["state"] in ("unknown", "pending") and node not in truth.maintenance:
            has_reason = any(node in reason["nodes"] and wwid in (reason["ids"] or [wwid]) for reason in reasons)
            assert has_reason, f"an unknown state has no reason: {node, wwid} is {cell}"
    if answers.check == UNKNOWN:
        assert _ID_IN_CHECK.search(answers.check_json["summary"]), f"an unknown state has no reason: {answers.check_json['summary']}"


def ids_are_equal_on_all_nodes(evidence_by_node: Mapping[str, Evidence]) -> None:
    """Compare the nodes that have the same findings. They notice a stopped agent at different times."""
    first_with: dict[object, list[str]] = {}
    for name, evidence in evidence_by_node.items():
        reports = (frozenset(TheList(evidence).entries), frozenset(evidence.reporters.items()))
        ids = [problem.id for problem in problem_list(evidence).problems]
        assert first_with.setdefault(reports, ids) == ids, f"IDs differ between nodes: {name} has {ids}, another {first_with[reports]}"


def an_alert_has_the_problems_of_the_status(alert: AlertMessage, evidence: Evidence) -> None:
    """Check an alert against its sender's list. It may lack findings that are too new, and keep some that have just ended."""
    listed, alerted = TheList(evidence), entries(alert["findings"])
    shown = {problem["id"]: problem for problem in alert["problems"]}
    assert len(shown) == len(alert["problems"]), f"IDs are not unique: {alert['problems']}"
    for problem in problem_list(evidence).problems:
        own = entries(item._asdict() for item in problem.findings)
        assert own.isdisjoint(alerted) or problem.id in shown, f"an alert has other IDs: {alert['problems']} lacks {problem.id}, {own}"
        if own and alerted == listed.entries:
            words = [shown[problem.id][key] for key in ("severity", "message", "hint")]
            assert words == [problem.severity, problem.message, problem.next_step], f"an alert has other words: {words}, {problem.message}"
    if alerted == listed.entries:
        same_hints("an alert", (finding for finding in alert["findings"] if "pathmesh doctor` for details" not in finding["hint"]), listed)
    _hints_have_ids(json.dumps(alert), set(shown))
    if shown:
        same_problems.in_subject(alert["problems"][0], alert)
