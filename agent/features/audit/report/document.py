"""The JSON form of the audit, from which the command line, the HTML file and the web page are made."""

import re
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import cast

from agent import __version__
from agent.base.german import german_texts
from agent.cluster.san.caveats import caveat
from agent.cluster.san.graph import San
from agent.cluster.san.listing import san_json
from agent.features.audit.acceptances.covers import Place
from agent.features.audit.checks.core.results import NEEDS_CLUSTER, FoldedWarning, Outcome
from agent.features.audit.model.check import Check, parameters_of
from agent.features.audit.model.evidence import AuditEvidence
from agent.features.audit.report.answer_phrases import with_phrases
from agent.features.audit.report.answers import blocks_reboot, failover_answer, reboot_answer
from agent.features.audit.report.blind_spots import blind_spots_json
from agent.features.audit.report.conclusion import conclusion
from agent.features.audit.report.explained_gaps import explaining_problems
from agent.features.audit.report.folds import Entry, accept_command, entry_fields
from agent.features.audit.report.inventory import examined_json, has_storage, luns_json, may_hide_storage, node_json
from agent.features.audit.report.layers import layers_json
from agent.features.audit.report.linked_problems import ProblemLinks, ShownProblems
from agent.features.audit.report.outage import outage_json
from agent.responses.audit import (
    AuditCheckJson,
    AuditGapJson,
    AuditNoteJson,
    AuditPlaceJson,
    AuditReportJson,
    AuditResultsJson,
    AuditVerdict,
    AuditWarningJson,
    CheckStatus,
)
from store.codes.advice import Advice, as_advice, steps_json
from store.codes.audit.files import HOST_PROBLEM
from store.codes.entry import Code, Effect, Severity
from store.codes.finding import Subject, finding
from store.codes.hints import fill_place
from store.codes.table import CONDITIONS
from store.errors import abbreviate_list, list_nodes

NO_STORAGE = "no LUN, multipath map or iSCSI session was found"
_MAX_LISTED_LUNS = 3
_MAX_LISTED_NODES = 6
_MAX_LISTED_PLACES = 4
DOUBT_TITLE = "a layer was not checked"
_GERMAN = german_texts("check.", "check-warning.", "code.")
_NO_PROBLEMS = ShownProblems(ProblemLinks((), ()), {})
_LOWER_CASE_NAME = re.compile(r"(multipathd|iscsid|iSCSI|systemd|udev|libvirt|open-iscsi|fstab)\b")


def report_json(
    outcomes: Sequence[Outcome],
    evidence: AuditEvidence,
    *,
    cluster: str | None,
    refreshed: bool,
    san: San | None = None,
    strict_node: str = "",
    with_inventory: bool = False,
    problems: ShownProblems | None = None,
) -> AuditReportJson:
    """Return the report, without unused acceptances. `strict_node` is the host that is about to reboot, if any."""
    san = san or San(())
    blocking = [str(outcome.check.code) for outcome in outcomes if strict_node and blocks_reboot(outcome, evidence, strict_node)]
    failover, reboot = failover_answer(outcomes, evidence), reboot_answer(outcomes, evidence)
    failover["outage"] = outage_json(evidence, lambda places: _place_json(places, evidence))
    is_empty = not any(has_storage(evidence, node) for node in evidence.nodes)
    if is_empty:
        outcomes = [_without_pass(outcome, evidence) for outcome in outcomes]
    counts, examined = Counter(map(status_of, outcomes)), examined_json(evidence, san)
    report: AuditResultsJson = {
        "cluster": cluster,
        "answers": with_phrases({"failover": failover, "reboot": reboot}, len({*evidence.nodes, *evidence.skipped})),
        "verdict": _verdict(counts, evidence, is_empty=is_empty),
        "examined": examined,
        "nodes": sorted({*evidence.nodes, *evidence.skipped}),
        "version": __version__,
        "time": time.time(),
        "refreshed": refreshed,
        "summary": {
            "passed": counts["passed"],
            "warning": counts["warning"],
            "accepted": counts["accepted"],
            "not_checked": counts["not-checked"],
        },
        "checks": [_check_json(outcome, evidence, problems or _NO_PROBLEMS, has_cluster=cluster is not None) for outcome in outcomes],
        "unused_acceptances": [],
        "layers": layers_json(outcomes, evidence),
        "cannot_see": blind_spots_json(evidence, has_guests=examined["guests"] > 0),
    }
    if problems is not None:
        report["problems"] = list(problems.documents.values())
    if strict_node:
        report["strict"] = {"node": strict_node, "not_checked": blocking}
    if with_inventory:
        nodes = [node_json(evidence, san, node) for node in evidence.nodes]
        report["inventory"] = {"nodes": nodes, "luns": luns_json(evidence, san), "san": san_json(san, ())}
    return {**report, "conclusion": conclusion(report)}


def _without_pass(outcome: Outcome, evidence: AuditEvidence) -> Outcome:
    """Return the outcome for nodes without storage, on which a passed check would mean nothing."""
    if status_of(outcome) != "passed":
        return outcome
    hidden = [node for node in evidence.map_gaps if not evidence.lacks_tools(node)]
    for node in hidden:  # they may well have LUNs
        outcome = outcome.with_gap(evidence.map_gaps[node], Place((node,), ()))
    empty = tuple(node for node in evidence.nodes if node not in hidden)
    if empty or not hidden:
        outcome = outcome.with_gap(caveat("no-storage", NO_STORAGE, "Attach the LUNs, and repeat the audit as root"), Place(empty, ()))
    return outcome._replace(examined=0)


def _verdict(counts: Counter[CheckStatus], evidence: AuditEvidence, *, is_empty: bool) -> AuditVerdict:
    if counts["warning"]:
        return "warning"
    is_complete = bool(evidence.nodes) and not evidence.skipped
    if is_empty and is_complete and not any(may_hide_storage(evidence, node) for node in evidence.nodes):
        return "nothing-to-check"
    return "not-checked" if counts["not-checked"] else "passed"


def status_of(outcome: Outcome) -> CheckStatus:
    """Return the status of a check. It has passed only if it has passed everywhere."""
    if any(item.acceptance is None for item in outcome.warnings):
        return "warning"
    if outcome.not_checked:
        return "not-checked"
    return "accepted" if outcome.warnings else "passed"


def _check_json(outcome: Outcome, evidence: AuditEvidence, problems: ShownProblems, *, has_cluster: bool) -> AuditCheckJson:
    check = outcome.check
    warnings = [_warning(check, item, evidence, problems) for item in outcome.warnings]
    doubts = defaultdict(list)
    for doubt in outcome.doubts:
        doubts[doubt.warning.evidence].append(doubt)
    gaps = [_gap(outcome, reason, doubts[reason], evidence, problems) for reason in outcome.not_checked]
    of_warnings = entry_fields(check.code, [entry for _, entry in warnings], evidence, has_cluster=has_cluster)
    of_gaps = entry_fields(check.code, [entry for _, entry in gaps], evidence, has_cluster=has_cluster)
    return {
        "code": check.code,
        "title": check.title,
        "title_de": _GERMAN.get(f"check.{check.code}", check.title),
        "status": status_of(outcome),
        "warnings": [{**own, **fields} for (own, _), fields in zip(warnings, of_warnings, strict=True)],
        "not_checked": [{**own, **fields} for (own, _), fields in zip(gaps, of_gaps, strict=True)],
        "notes": [_note_json(outcome, text, evidence) for text in outcome.notes],
        "examined": outcome.examined,
        "unit": check.objects.noun,
    }


def warning_json(check: Check, item: FoldedWarning, evidence: AuditEvidence) -> AuditWarningJson:
    """Return one warning, without regard to the problems of the status."""
    return _warning(check, item, evidence, _NO_PROBLEMS)[0]


def warning_cure(check: Check, item: FoldedWarning, evidence: AuditEvidence) -> Advice:
    """Return the cure of `warning_json` with the roles of its steps."""
    return evidence.with_owners(_own_cure(check, item), item.warning.evidence, _place_json(item.places, evidence)["nodes"])


def _warning(check: Check, item: FoldedWarning, evidence: AuditEvidence, problems: ShownProblems) -> tuple[AuditWarningJson, Entry]:
    """Return one warning with its completed texts. One that repeats a problem is never folded, because it is shown as that problem."""
    warning, place = item.warning, _place_json(item.places, evidence)
    code = Code(warning.cause) if warning.cause in CONDITIONS else check.code  # a newer node may report an unknown code
    if item.is_doubt:
        title, key = DOUBT_TITLE, "check-warning.doubt"
    elif check.fault:
        title, key = check.fault, f"check-warning.{check.code}"
    else:
        title, key = CONDITIONS[code].description, f"code.{code}"
    cure = problems.cure(check, item) or evidence.cure_json(_own_cure(check, item), warning.evidence, place["nodes"])
    consequence, can_accept = problems.consequence(check, item), problems.can_accept(check, item)
    repeated = [problem["id"] for problem in problems.repeated_by(check, item)]
    document: AuditWarningJson = {
        "id": item.id,
        "title": _as_title(title),
        "title_de": _as_title(_GERMAN.get(key, title)),
        "severity": (Severity.ERROR if CONDITIONS[code].severity is Severity.ERROR else Severity.WARNING).value,
        "broken": warning.broken,
        "evidence": evidence.label_ports(warning.evidence),
        "nodes": place["nodes"],
        "luns": place["luns"],
        "where": place["where"],
        "omits_luns": place["omits_luns"],
        "consequence": consequence,
        "cure": cure["cure"],
        "steps": cure["steps"],
        "accept_command": accept_command(item.id) if can_accept else "",
        "accepted": {"reason": item.acceptance.reason} if item.acceptance else None,
        "problems": repeated,
        "parameters": dict(parameters_of(warning.text)),
    }
    traits = None if repeated else (code, item.is_doubt, warning.broken, consequence, item.acceptance and item.acceptance.reason)
    return document, Entry(warning, traits, place["nodes"], place["luns"], cure["cure"], [item.id], can_accept and not item.acceptance)


def _note_json(outcome: Outcome, text: str, evidence: AuditEvidence) -> AuditNoteJson:
    place = _place_json(outcome.notes[text], evidence)
    document = cast("AuditNoteJson", {"text": evidence.label_ports(text), **place, "detail": text in outcome.details})
    if note := outcome.advising_notes.get(text):
        advice = as_advice(note.step).rewritten(evidence.label_ports)
        document["statement"], document["hint"], document["steps"] = evidence.label_ports(note.text), advice.text, steps_json(advice)
    return document


def _own_cure(check: Check, item: FoldedWarning) -> Advice:
    if check.code == HOST_PROBLEM:  # the list of problems has completed its own hints
        return as_advice(item.warning.cure)
    nodes = [node for place in item.places for node in place.nodes]
    template = finding(check.code, hint=item.warning.cure, about=Subject.LUN, ids=item.places[0].luns, nodes=nodes)
    return template.with_problem_ids([item.id]).all_steps()


def _gap(
    outcome: Outcome, reason: str, doubts: Sequence[FoldedWarning], evidence: AuditEvidence, problems: ShownProblems
) -> tuple[AuditGapJson, Entry]:
    gap, place = outcome.gaps[reason], _place_json(outcome.not_checked[reason], evidence)
    hosts = abbreviate_list(place["nodes"], _MAX_LISTED_NODES)
    advice = as_advice(gap.settle).rewritten(lambda template: fill_place(template, hosts))
    cure = evidence.cure_json(advice, reason, place["nodes"])
    document: AuditGapJson = {
        "reason": evidence.label_ports(reason),
        "nodes": place["nodes"],
        "luns": place["luns"],
        "where": place["where"],
        "cure": cure["cure"],
        "steps": cure["steps"],
        "parameters": dict(parameters_of(gap.text)),
    }
    if gap.is_limit and Effect.NEEDED not in (outcome.check.failover, outcome.check.reboot):
        document["is_limit"] = True
    if gap.cause == NEEDS_CLUSTER.code:
        document["needs_cluster"] = True
    if doubts:
        document["accept"] = [{"node": doubt.places[0].nodes[0], "id": doubt.id, "command": accept_command(doubt.id)} for doubt in doubts]
    if explaining := explaining_problems(gap._replace(luns=place["luns"]), place["nodes"], problems.links.problems, evidence):
        document["problems"] = explaining
    ids = [doubt.id for doubt in doubts]
    return document, Entry(gap, tuple(explaining), place["nodes"], place["luns"], cure["cure"], ids, bool(ids))


def _as_title(description: str) -> str:
    first_word = description.partition(" ")[0]
    is_name = _LOWER_CASE_NAME.match(description) or not first_word.isalpha()
    return description if is_name else description[:1].upper() + description[1:]


def _place_json(places: Sequence[Place], evidence: AuditEvidence) -> AuditPlaceJson:
    texts = []
    for place in places[:_MAX_LISTED_PLACES]:
        names = [*map(evidence.name_of, place.luns[: _MAX_LISTED_LUNS + 1]), *place.luns[_MAX_LISTED_LUNS + 1 :]]
        nodes = list_nodes(place.nodes, len(evidence.cells.node_names()), _MAX_LISTED_NODES)
        texts.append(" on ".join(filter(None, (abbreviate_list(names, _MAX_LISTED_LUNS), nodes))))
    if others := [node for place in places[_MAX_LISTED_PLACES:] for node in place.nodes]:
        texts.append(f"other LUNs on {abbreviate_list(others, _MAX_LISTED_NODES)}")
    return {
        "nodes": sorted(node for place in places for node in place.nodes),
        "luns": sorted({lun for place in places for lun in place.luns}),
        "where": "; ".join(texts),
        "is_uniform": len(places) <= 1,
        "omits_luns": any(len(place.luns) > _MAX_LISTED_LUNS for place in places) or len(places) > _MAX_LISTED_PLACES,
    }
