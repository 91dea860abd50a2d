"""The conversion of a host's layers to facts that fit into one cell, however many LUNs and volumes the host has.

A node with more than 150 layers folds those that return.
"""

import dataclasses
from collections.abc import Callable, Sequence

import msgspec
from msgspec.structs import replace

from agent.features.audit.layers.model import Layer, separated
from agent.features.audit.model.cell_size import room_in_cell
from apply.cells.audit.layers import RETURNS, LayerFacts, LayerGroup, Verdict

MAX_UNFOLDED = 150
"""The number of layers up to which each is listed by itself. A warning of another check can then be shown at exactly its layer."""
MAX_NAMES = 8
TOO_MANY = "more layers do not return, or are not checked, than the node can report"
_SHARE_OF_CELL = 0.75

Judge = Callable[[Layer], Verdict | None]
"""Returns the verdict to publish on a layer, or None to leave the layer out."""


def layer_facts(
    tops: Sequence[Layer], unknown: str = "", judge: Judge = lambda layer: layer.verdict, *, is_local: bool = False
) -> LayerFacts:
    """Return the facts of these layers and of all below them."""
    table = _Table(tops, judge, folds=False)
    if len(table.groups) > MAX_UNFOLDED:
        table = _Table(tops, judge, folds=True)
    facts = LayerFacts(table.groups, list(table.verdicts), unknown)
    while len(msgspec.msgpack.encode(facts)) > room_in_cell(_SHARE_OF_CELL, is_local=is_local):
        # A layer follows those below it, so each beginning of the list is complete in itself.
        groups = facts.layers[: len(facts.layers) * 3 // 4]
        facts = LayerFacts(groups, facts.verdicts[: max((group.verdict + 1 for group in groups), default=0)], TOO_MANY)
    return facts


class _Table:
    """The layers in an order from bottom to top. With `folds`, those that return share an entry if they differ only in their names."""

    def __init__(self, tops: Sequence[Layer], judge: Judge, *, folds: bool) -> None:
        self.groups: list[LayerGroup] = []
        self.verdicts: dict[Verdict, int] = {}
        self._judge = judge
        self._folds = folds
        self._visited: dict[Layer, int | None] = {}
        self._positions: dict[object, int] = {}
        self._members: set[tuple[int, str]] = set()
        for layer in tops:
            self._add(layer)

    def _add(self, layer: Layer) -> int | None:
        if layer not in self._visited:
            verdict = self._judge(layer)
            self._visited[layer] = None if verdict is None else self._insert(layer, verdict)
        return self._visited[layer]

    def _insert(self, layer: Layer, verdict: Verdict) -> int:
        verdict, *doubts = separated(verdict)
        lower = [*(dataclasses.replace(layer, verdict=doubt) for doubt in doubts), *layer.below]
        below = tuple(dict.fromkeys(position for position in map(self._add, lower) if position is not None))
        is_folded = self._folds and verdict.result == RETURNS
        key = (layer.kind, verdict, frozenset(below), "" if is_folded else layer.name)
        if key not in self._positions:
            self._positions[key] = len(self.groups)
            number = self.verdicts.setdefault(verdict, len(self.verdicts))
            self.groups.append(LayerGroup(layer.kind.value, count=0, verdict=number, below=below))
        position = self._positions[key]
        group, is_new = self.groups[position], (position, layer.name) not in self._members
        self._members.add((position, layer.name))
        self.groups[position] = replace(
            group,
            count=group.count + is_new,
            names=_extended(group.names, [layer.name]),
            luns=_extended(group.luns, [layer.lun] if layer.lun else []),
            keys=_extended(group.keys, layer.keys),
        )
        return position


def _extended(items: Sequence[str], more: Sequence[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys((*items, *more)))[:MAX_NAMES]
