"""The folding of equal verdicts about several objects into one finding, for the terminal, the HTML file and the web page.

Every warning and every gap stays in the report. The first of a fold gets `fold`, which describes all of them, and the others get
`is_repeat`. A warning that repeats a problem of the status is never folded, because it is shown as that problem.
"""

import re
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import NamedTuple

from agent.features.audit.checks.core.results import Outcome
from agent.features.audit.layers.nouns import NOUNS, words_before_name
from agent.features.audit.model.check import NotChecked
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditCheckJson, AuditFoldJson, AuditGapJson, AuditReportJson, AuditWarningJson
from apply.cells.audit.layers import Verdict
from store.codes.audit.boot import SINGLE_INTERFACE
from store.codes.entry import Code
from store.errors import abbreviate_list
from store.shell import shell_command

MAX_IDS = 1024
"""Of one fold, because `pathmesh accept` takes no more."""
_MAX_LISTED_NODES = 6
_MAX_NAMED_LUNS = 3
_MAX_OBJECTS_WITH_LUNS = 8
"""A larger fold lists only its objects, so that it stays readable. The verbose report has the LUNs of each."""
_STAND_INS = {SINGLE_INTERFACE: "one interface"}
"""The words that replace an object's name, for the checks whose text ends with it and would otherwise look cut off."""
_INTRODUCTIONS = sorted(filter(None, map(words_before_name, NOUNS)), key=len, reverse=True)


class _Statement(NamedTuple):
    """A `text` without the `name` of its object. A layer's name is introduced by the words in `noun`."""

    text: str
    name: str
    noun: str = ""
    is_layer: bool = False


class _Member(NamedTuple):
    """A warning or a gap. Only members with equal `traits` are folded."""

    entry: AuditWarningJson | AuditGapJson
    statement: _Statement
    traits: Hashable
    ids: list[str]
    can_accept: bool


def fold_report(report: AuditReportJson, outcomes: Sequence[Outcome], evidence: AuditEvidence) -> None:
    """Mark the folds in a report of these outcomes. Call this last, because the links to problems change what can be accepted."""
    for outcome, check in zip(outcomes, report["checks"], strict=True):
        for members in (_warnings(outcome, check), _gaps(outcome, check, evidence)):
            for fold in _equal_members(members):
                fold[0].entry["fold"] = _fold_json(fold, evidence, has_cluster=report["cluster"] is not None)
                for member in fold[1:]:
                    member.entry["is_repeat"] = True


def _warnings(outcome: Outcome, check: AuditCheckJson) -> Iterator[_Member]:
    for item, entry in zip(outcome.warnings, check["warnings"], strict=True):
        statement = _without_object(item.warning.evidence, item.warning.key, item.warning.verdict, outcome.check.code)
        if statement is None or entry.get("problems"):
            continue
        reason = entry["accepted"]["reason"] if entry["accepted"] else None
        traits = (entry.get("title"), entry.get("severity"), entry.get("broken"), entry["consequence"], reason)
        yield _Member(entry, statement, traits, [entry["id"]], can_accept=reason is None and bool(entry["accept_command"]))


def _gaps(outcome: Outcome, check: AuditCheckJson, evidence: AuditEvidence) -> Iterator[_Member]:
    results = (objection.result for objection in outcome.objections)
    by_reason = {evidence.label_ports(result.reason): result for result in results if isinstance(result, NotChecked)}
    for entry in check["not_checked"]:
        result = by_reason.get(entry["reason"])
        if result is not None and (statement := _without_object(result.reason, result.layer, result.verdict, outcome.check.code)):
            ids = [doubt["id"] for doubt in entry.get("accept", ())]
            yield _Member(entry, statement, tuple(entry.get("problems", ())), ids, can_accept=bool(ids))


def _without_object(text: str, key: str, verdict: Verdict | None, code: Code) -> _Statement | None:
    """Separate a text from the object that it is about. Return None if it names none."""
    if verdict is not None:
        layer = text.removesuffix(f": {verdict.evidence}")
        noun = next((words for words in _INTRODUCTIONS if layer.startswith(f"{words} ")), "")
        return _Statement(verdict.evidence, layer.removeprefix(noun).strip(), noun, is_layer=True)
    # A key can continue with the kind of fault.
    for name in filter(None, (key, key.rpartition(" ")[0])):
        general, count = re.subn(rf"(?<![^\s(]){re.escape(name)}(?![^\s,:;)])", _STAND_INS.get(code, "…"), text)
        if count:
            return _Statement(general, name)
    return None


def _equal_members(members: Iterable[_Member]) -> Iterator[list[_Member]]:
    folds: dict[Hashable, list[list[_Member]]] = defaultdict(lambda: [[]])
    for member in members:
        parts = folds[member.statement.text, member.statement.noun, member.traits, member.can_accept]
        if sum(len(other.ids) for other in parts[-1]) + len(member.ids) > MAX_IDS:
            parts.append([])
        parts[-1].append(member)
    return (fold for parts in folds.values() for fold in parts if len(fold) > 1)


def _fold_json(members: Sequence[_Member], evidence: AuditEvidence, *, has_cluster: bool) -> AuditFoldJson:
    by_step: dict[str, list[_Member]] = defaultdict(list)
    for member in members:
        by_step[member.entry.get("cure", "")].append(member)
    steps = [step if len(by_step) == 1 else f"{_objects(own)}: {step}" for step, own in by_step.items() if step]
    ids = list(dict.fromkeys(name for member in members for name in member.ids))
    can_accept = has_cluster and members[0].can_accept
    return {
        "text": evidence.label_ports(members[0].statement.text),
        "where": evidence.label_ports(_objects(_with_luns(members, evidence))),
        "nodes": sorted({node for member in members for node in member.entry["nodes"]}),
        "luns": sorted({lun for member in members for lun in member.entry["luns"]}),
        "steps": steps,
        "ids": ids,
        "accept_command": shell_command("pathmesh", "accept", *ids, "--reason", "TEXT") if can_accept else "",
    }


def _with_luns(members: Sequence[_Member], evidence: AuditEvidence) -> Sequence[_Member]:
    """Add the LUNs to the names of objects such as interfaces and sessions. A layer's own name identifies the storage."""
    if len(members) > _MAX_OBJECTS_WITH_LUNS or members[0].statement.is_layer:
        return members
    named = []
    for member in members:
        name = member.statement.name
        luns = [evidence.name_of(lun) for lun in member.entry["luns"]]
        if luns and name not in luns:
            name += f" ({abbreviate_list(luns, _MAX_NAMED_LUNS)})"
        named.append(member._replace(statement=member.statement._replace(name=name)))
    return named


def _objects(members: Sequence[_Member]) -> str:
    """List all objects, each with the nodes on which it has the verdict."""
    by_nodes: dict[tuple[str, ...], set[str]] = defaultdict(set)
    for member in members:
        by_nodes[tuple(member.entry["nodes"])].add(member.statement.name)
    places = (f"{', '.join(sorted(names))} on {abbreviate_list(nodes, _MAX_LISTED_NODES)}" for nodes, names in sorted(by_nodes.items()))
    return f"{members[0].statement.noun} {'; '.join(places)}".lstrip()
