"""The folding of equal verdicts about several objects into one finding, for the terminal, the HTML file and the web page.

Every warning and every gap stays in the report. The first of a fold gets `fold`, which describes all of them, and the others get
`is_repeat`. Results are equal if their statements differ only in their subjects.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from typing import NamedTuple

from agent.features.audit.model.check import NotChecked, Statement, Warn
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditEntryJson, AuditFoldJson
from store.codes.advice import Role, Step
from store.codes.audit.boot import SINGLE_INTERFACE
from store.codes.entry import Code
from store.codes.finding_json import StepJson
from store.errors import abbreviate_list
from store.grouping import group_by
from store.shell import shell_command

MAX_IDS = 1024
"""Of one fold, because `pathmesh accept` takes no more."""
_MAX_LISTED_NODES = 6
_MAX_NAMED_LUNS = 3
_MAX_OBJECTS_WITH_LUNS = 8
"""A larger fold lists only its objects, so that it stays readable. The verbose report has the LUNs of each."""
_STAND_INS = {SINGLE_INTERFACE: "one interface"}
"""The words that replace an object's name, for the checks whose text ends with it and would otherwise look cut off."""


class Entry(NamedTuple):
    """A warning or a gap as the report shows it. Only entries with equal `traits` are folded, and none whose traits are None."""

    result: Warn | NotChecked
    traits: Hashable
    nodes: Sequence[str]
    luns: Sequence[str]
    cure: str
    ids: Sequence[str]
    can_accept: bool

    @property
    def statement(self) -> Statement:
        """The text of the result."""
        text = self.result.text
        return text if isinstance(text, Statement) else Statement("", ())

    def parameter(self, name: str) -> str:
        """Return a parameter of the statement, or an empty string."""
        return str(dict(self.statement.parameters).get(name, ""))


def accept_command(*ids: str) -> str:
    """Return the command that accepts these IDs."""
    return shell_command("pathmesh", "accept", *ids, "--reason", "TEXT")


def _accept_step(ids: Sequence[str]) -> StepJson:
    return Step(f"If this is intended, run `{accept_command(*ids)}`", Role.ACCEPT, has_ids=True).json()


def entry_fields(code: Code, entries: Sequence[Entry], evidence: AuditEvidence, *, has_cluster: bool) -> list[AuditEntryJson]:
    """Return the fields that each of a check's warnings, or each of its gaps, has for its statement, its acceptance and its fold."""
    fields: list[AuditEntryJson] = [{"parameters": dict(entry.statement.parameters)} for entry in entries]
    for entry, own in zip(entries, fields, strict=True):
        if entry.statement.subject:
            own["subject"] = entry.statement.subject
        if entry.can_accept and has_cluster:
            own["accept_step"] = _accept_step(entry.ids)
    for fold in _equal_entries(entries):
        fields[fold[0]]["fold"] = _fold_json(code, [entries[position] for position in fold], evidence, has_cluster=has_cluster)
        for position in fold[1:]:
            fields[position]["is_repeat"] = True
    return fields


def _equal_entries(entries: Sequence[Entry]) -> Iterator[list[int]]:
    """Yield the positions of the entries in each fold."""
    folds: dict[Hashable, list[list[int]]] = defaultdict(lambda: [[]])
    for position, entry in enumerate(entries):
        template, parameters, subject = entry.statement
        if entry.traits is None or not entry.parameter(subject):
            continue
        parts = folds[template, tuple(item for item in parameters if item[0] != subject), entry.traits, entry.can_accept]
        if sum(len(entries[other].ids) for other in parts[-1]) + len(entry.ids) > MAX_IDS:
            parts.append([])
        parts[-1].append(position)
    return (fold for parts in folds.values() for fold in parts if len(fold) > 1)


def _fold_json(code: Code, members: Sequence[Entry], evidence: AuditEvidence, *, has_cluster: bool) -> AuditFoldJson:
    first = members[0]
    by_step = group_by(members, lambda member: member.cure)
    ids = list(dict.fromkeys(name for member in members for name in member.ids))
    can_accept = has_cluster and first.can_accept
    verdict = first.result.verdict
    template, parameters, subject = first.statement
    text = verdict.evidence if verdict else template.format_map({**dict(parameters), subject: _STAND_INS.get(code, "…")})
    # A layer's own name identifies the storage, unlike that of an interface or a session.
    names_luns = verdict is None and len(members) <= _MAX_OBJECTS_WITH_LUNS
    fold: AuditFoldJson = {
        "text": evidence.label_ports(text),
        "where": evidence.label_ports(_objects(members, evidence, names_luns=names_luns)),
        "omits_luns": any(evidence.name_of(lun) != member.parameter(subject) for member in members for lun in member.luns),
        "nodes": sorted({node for member in members for node in member.nodes}),
        "luns": sorted({lun for member in members for lun in member.luns}),
        "steps": [step if len(by_step) == 1 else f"{_objects(own, evidence)}: {step}" for step, own in by_step.items() if step],
        "ids": ids,
        "accept_command": accept_command(*ids) if can_accept else "",
    }
    return fold | {"accept_step": _accept_step(ids)} if can_accept else fold


def _objects(members: Sequence[Entry], evidence: AuditEvidence, *, names_luns: bool = False) -> str:
    """List all objects, each with the nodes on which it has the verdict."""
    by_nodes: dict[tuple[str, ...], set[str]] = defaultdict(set)
    for member in members:
        name = member.parameter(member.statement.subject)
        luns = [evidence.name_of(lun) for lun in member.luns] if names_luns else []
        by_nodes[tuple(member.nodes)].add(f"{name} ({abbreviate_list(luns, _MAX_NAMED_LUNS)})" if luns and name not in luns else name)
    places = (f"{', '.join(sorted(names))} on {abbreviate_list(nodes, _MAX_LISTED_NODES)}" for nodes, names in sorted(by_nodes.items()))
    return f"{members[0].parameter('noun')} {'; '.join(places)}".lstrip()
