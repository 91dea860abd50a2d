"""The layers of each mount, swap area, guest and storage in the report, with the results of all checks that are about them."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from agent.features.audit.checks.core.layer_results import NodeLayers, code_of, is_about
from agent.features.audit.checks.core.results import Outcome
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Warn
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditLayerJson, AuditStackJson
from apply.cells.audit.facts import reported_cure
from apply.cells.audit.layers import DOES_NOT_RETURN, NOT_CHECKED, RETURNS, USERS, Kind, LayerFacts, LayerGroup
from store.codes.advice import Advice, Step, as_advice
from store.codes.audit import boot, mounts
from store.codes.entry import Code
from store.codes.table import CONDITIONS
from store.grouping import group_by

MAX_NAMES = 32
_RULES: Mapping[str, Sequence[Code]] = {
    Kind.MOUNT: [mounts.MOUNT_WITHOUT_NETDEV],
    Kind.SWAP: [mounts.MOUNT_WITHOUT_NETDEV],
    Kind.LUKS: [mounts.MOUNT_WITHOUT_NETDEV],
    Kind.NAME: [mounts.MOUNT_SOURCE_WRONG, mounts.GUEST_DISK_UNSTABLE],
    Kind.VOLUME: [mounts.VOLUME_NOT_ACTIVATED],
    Kind.GROUP: [mounts.VG_HIDDEN],
    Kind.MAP: [boot.MAP_NOT_PERSISTENT, boot.DISK_CLAIMED_AT_BOOT],
    Kind.DISK: [boot.DISK_CLAIMED_AT_BOOT],
    Kind.SESSION: [boot.SESSION_NOT_PERSISTENT, boot.INITIATOR_NAME_CHANGED],
    Kind.SERVICE: [boot.SERVICE_NOT_ENABLED],
}
"""The checks whose rules a layer of each kind must also pass."""
_WORST_FIRST = (DOES_NOT_RETURN, NOT_CHECKED, RETURNS)
_TOP_TO_BOTTOM: Mapping[str, int] = {kind: rank for rank, kind in enumerate(Kind)}

_Objections = Mapping[tuple[str, Code], Sequence[tuple[Warn | NotChecked, bool]]]
"""`Outcome.objections` by node and check."""


class _Judged(NamedTuple):
    """Everything about a layer except its name."""

    kind: str
    result: str
    evidence: str
    cure: tuple[Step, ...] = ()
    code: str = ""
    accepted: bool = False


@dataclass
class _Members:
    """The layers or users that are folded into one entry, on all nodes."""

    names: dict[str, None] = field(default_factory=dict)
    places: set[tuple[str, int]] = field(default_factory=set)
    count: int = 0

    def add(self, node: str, position: int, group: LayerGroup) -> None:
        if (node, position) not in self.places:
            self.places.add((node, position))
            self.count += max(group.count, 0)
            self.names |= dict.fromkeys(group.names[: max(MAX_NAMES - len(self.names), 0)])


def layers_json(outcomes: Iterable[Outcome], evidence: AuditEvidence) -> list[AuditStackJson]:
    """Return the stacks of the nodes that have current facts, the worst first. Stacks that differ only in their names are folded."""
    objections: dict[tuple[str, Code], list[tuple[Warn | NotChecked, bool]]] = defaultdict(list)
    for outcome in outcomes:
        for result, is_accepted in outcome.objections:
            # A multipathd that is not installed claims no disk, so such a gap does not block `--strict` either.
            if isinstance(result, Warn) or not (outcome.check.objects.are_maps and evidence.lacks_tools(result.node)):
                objections[result.node, outcome.check.code].append((result, is_accepted))
    stacks: dict[tuple[_Judged, ...], list[_Members]] = {}
    luns: dict[tuple[_Judged, ...], set[str]] = defaultdict(set)
    for node, facts in evidence.facts(LayerFacts).items():
        if node in evidence.skipped or evidence.reading(node, LayerFacts).error:
            continue
        layers = NodeLayers(facts)
        judged = [_judge(node, layers, position, objections) for position in range(len(layers.groups))]
        for top in _tops(layers):
            rows = _rows(layers, judged, top)
            key = tuple(row for row, _ in rows)
            luns[key] |= layers.luns[top]
            for members, (_, positions) in zip(stacks.setdefault(key, [_Members() for _ in rows]), rows, strict=True):
                for position in positions:
                    members.add(node, position, layers.groups[position])
    documents = [_stack_json(rows, members, luns[rows], evidence) for rows, members in stacks.items()]
    return sorted(documents, key=lambda stack: (_WORST_FIRST.index(stack["result"]), _rank(stack["kind"])))


def _rank(kind: str) -> int:
    return _TOP_TO_BOTTOM.get(kind, _TOP_TO_BOTTOM[Kind.UNKNOWN])


def _tops(layers: NodeLayers) -> Iterator[int]:
    """Yield the users, and the layers that nothing uses."""
    used = {lower for position in range(len(layers.groups)) for lower in layers.below(position)}
    return (position for position, group in enumerate(layers.groups) if group.kind in USERS or position not in used)


def _rows(layers: NodeLayers, judged: Sequence[_Judged], top: int) -> list[tuple[_Judged, list[int]]]:
    """Return a layer and all below it, from top to bottom. Equal layers below it share a row, and services come last."""
    depths = {top: 0}
    for position in range(top, -1, -1):
        for lower in layers.below(position) if position in depths else ():
            depths[lower] = max(depths.get(lower, 0), depths[position] + 1)
    del depths[top]

    def order(position: int) -> tuple[object, ...]:
        kind = judged[position].kind
        return kind in (Kind.SERVICE, Kind.SOFTWARE) and _rank(kind), depths[position], _rank(kind), judged[position]

    rows = group_by(sorted(depths, key=order), lambda position: judged[position])
    return [(judged[top], [top]), *rows.items()]


def _judge(node: str, layers: NodeLayers, position: int, objections: _Objections) -> _Judged:
    """Return the worst of a layer's verdict and of the results that the checks have about it."""
    group = layers.groups[position]
    verdict, candidates = layers.verdict(group), []
    for code in dict.fromkeys((*_RULES.get(group.kind, ()), code_of(verdict))):
        for result, is_accepted in objections.get((node, code), ()):
            if verdict.result != RETURNS and result.verdict is not None and result.verdict.result != verdict.result:
                continue  # a layer with a fault and a doubt is listed once for each
            if is_about(result, group, code):
                judged = _from_result(group.kind, code, result, is_accepted)
                is_verdict = result.verdict == verdict  # without the name, equal layers can be folded
                candidates.append(judged._replace(evidence=verdict.evidence) if is_verdict else judged)
            elif code in _RULES.get(group.kind, ()) and not is_accepted and _may_be_about(result, group, layers.luns[position]):
                doubt = NotChecked(node, f"the warning {code} may be about one of them", settle=steps.FIX_WARNING)
                candidates.append(_from_result(group.kind, code, result if isinstance(result, NotChecked) else doubt, False))
    if candidates:
        return min(candidates, key=lambda item: (item.accepted, _WORST_FIRST.index(item.result)))
    return _Judged(
        group.kind,
        verdict.result if verdict.result in _WORST_FIRST else NOT_CHECKED,
        verdict.evidence,
        reported_cure(verdict.cure, verdict.role).steps,
    )


def _may_be_about(result: Warn | NotChecked, group: LayerGroup, luns: frozenset[str]) -> bool:
    if group.count > len(group.names):
        return True
    return isinstance(result, NotChecked) and not result.layer and (not result.luns or not luns.isdisjoint(result.luns))


def _from_result(kind: str, code: Code, result: Warn | NotChecked, is_accepted: bool) -> _Judged:
    if isinstance(result, Warn):
        return _Judged(kind, DOES_NOT_RETURN, result.evidence, as_advice(result.cure or CONDITIONS[code].advice).steps, code, is_accepted)
    return _Judged(kind, NOT_CHECKED, result.reason, as_advice(result.settle).steps, code, is_accepted)


def _stack_json(rows: Sequence[_Judged], members: Sequence[_Members], luns: Iterable[str], evidence: AuditEvidence) -> AuditStackJson:
    layers: list[AuditLayerJson] = [
        {
            "kind": row.kind,
            "names": list(of_row.names),
            "count": of_row.count,
            "result": row.result,
            "evidence": row.evidence,
            **evidence.cure_json(Advice.of(*row.cure), row.evidence, (node for node, _ in of_row.places)),
            "code": row.code,
            "accepted": row.accepted,
        }
        for row, of_row in zip(rows, members, strict=True)
    ]
    return {
        "nodes": sorted({node for node, _ in members[0].places}),
        "kind": rows[0].kind,
        "names": layers[0]["names"],
        "count": layers[0]["count"],
        "luns": sorted(luns),
        "result": min((row.result for row in rows), key=_WORST_FIRST.index),
        "layers": layers,
    }
