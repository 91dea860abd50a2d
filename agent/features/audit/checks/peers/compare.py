"""Comparison of one property of the maps between nodes.

The property is computed once per situation, and LUNs that have the same value on each node are compared together.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from typing import TypeVar

from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.model import steps
from agent.features.audit.model.check import Examined, NotChecked
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.situations import Situation, split_cell
from apply.health.classify import USABLE, PathClass
from apply.health.unconfigured_luns import is_local
from store.codes.maps import DETACHING
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM

Value = TypeVar("Value", bound=Hashable)
_UNSETTLED = frozenset({"unknown", "pending"})
UP = frozenset({PathClass.ACTIVE.value, PathClass.STANDBY.value})
"""The classes of the paths that have a current priority."""


def has_map(situation: Situation) -> bool:
    """Return whether the map is known to exist with paths, and is not being detached."""
    fields = situation.fields
    return bool(situation.detail.path_list) and fields.state not in _UNSETTLED and DETACHING not in fields.reasons


def situations(evidence: AuditEvidence) -> Iterator[tuple[str, Situation, Sequence[str]]]:
    """Yield each situation of each checked node, with its LUNs."""
    for node in evidence.nodes:
        for situation, luns in evidence.cells.maps(node).groups.items():
            yield node, situation, luns


def is_working(situation: Situation) -> bool:
    """Return whether the map exists and has a usable path. No check passes for another map."""
    return has_map(situation) and any(path.cls in USABLE for path in situation.detail.path_list)


def up_priorities(situation: Situation) -> set[int]:
    """Return the known priorities of the paths that are up."""
    return {situation.fields.priorities.get(path.id, -1) for path in situation.detail.path_list if path.cls in UP} - {-1}


def _groups(evidence: AuditEvidence, node: str, kind: str) -> Collection[tuple[Situation, Sequence[str]]]:
    if kind == MULTIPATH_MAP:
        return evidence.cells.maps(node).groups.items()
    return [(split_cell(cell).situation, [name]) for name, cell in evidence.cells.cells_of(node, kind).items()]


def working_luns(evidence: AuditEvidence, node: str, kind: str = MULTIPATH_MAP) -> set[str]:
    """Return a node's maps or NVMe subsystems that have a usable path."""
    return {name for situation, names in _groups(evidence, node, kind) if is_working(situation) for name in names}


def unchecked_maps(evidence: AuditEvidence, *, with_native: bool = False) -> Iterator[NotChecked]:
    """Yield the maps that have no working path, or an unknown state. `Check.needs_maps` covers the nodes without multipathd."""
    for node in evidence.nodes:
        groups = list(_groups(evidence, node, NVME_SUBSYSTEM)) if with_native else []
        if evidence.cells.node_facts(node).daemon == "running":
            groups += _groups(evidence, node, MULTIPATH_MAP)
        for situation, luns in groups:
            fields = situation.fields
            if fields.state in _UNSETTLED:
                yield NotChecked(node, f"the state of the map is {fields.state}", luns, settle=steps.WAIT_FOR_STATE)
            elif not is_working(situation) and (has_map(situation) or fields.state == "failed"):
                yield NotChecked.of(node, NO_WORKING_PATH, luns)


def count_examined(evidence: AuditEvidence, checked: Mapping[str, Collection[str]], *, with_native: bool = False) -> Iterator[Examined]:
    """Count those of each node's `checked` LUNs that have a working path."""
    for node, luns in checked.items():
        working = working_luns(evidence, node) | (working_luns(evidence, node, NVME_SUBSYSTEM) if with_native else set())
        if count := len(working.intersection(luns)):
            yield Examined(node, count)


def values_by_node(evidence: AuditEvidence, value_of: Callable[[Situation], Value]) -> dict[str, dict[str, Value]]:
    """Return a property of each existing map, by node and WWID. Local disks are omitted, because their WWIDs are not unique."""
    columns: dict[str, dict[str, Value]] = {node: {} for node in evidence.nodes}
    for node, situation, luns in situations(evidence):
        if has_map(situation):
            shared = luns if len(situation.detail.path_list) > 1 else [wwid for wwid in luns if not is_local(wwid, 1)]
            columns[node].update(dict.fromkeys(shared, value_of(situation)))
    return columns


def shared_luns(columns: Mapping[str, Mapping[str, Value | None]]) -> Iterator[tuple[dict[str, Value], list[str]]]:
    """Yield each combination of values that LUNs have on two or more nodes, with these LUNs."""
    wwids = sorted(set[str]().union(*columns.values()))
    classes = defaultdict(list)
    rows = zip(*(map(column.get, wwids) for column in columns.values()), strict=True)
    for wwid, row in zip(wwids, rows, strict=True):
        classes[row].append(wwid)
    for row, luns in classes.items():
        values = {node: value for node, value in zip(columns, row, strict=True) if value is not None}
        if len(values) > 1:
            yield values, luns


def shared_by_config(
    evidence: AuditEvidence, columns: Mapping[str, Mapping[str, Value | None]]
) -> Iterator[tuple[dict[str, Value], list[str]]]:
    """Yield the result of `shared_luns` for canaries and for held nodes separately, because their settings are meant to differ."""
    held = {node for node in columns if evidence.config is not None and evidence.config.is_held(node)}
    yield from shared_luns({node: column for node, column in columns.items() if node not in held})
    yield from shared_luns({node: column for node, column in columns.items() if node in held})


def outliers(values: Mapping[str, Value]) -> Iterator[tuple[str, Value]]:
    """Yield each node that lacks the most common value, with that value. In a tie, either side may be wrong, so both are yielded."""
    counts = Counter(values.values())
    for node, own in values.items():
        others = [value for value, count in counts.most_common(2) if value != own and count >= counts[own]]
        if others:
            yield node, others[0]
