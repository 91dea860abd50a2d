"""Rows of the matrix in brief: what a table of all LUNs on all nodes shows, some twenty bytes a cell instead of some four hundred. Pure.

A cell is a list: its state, the usable and the expected paths (null where that is not known), and, where there is anything to say, its
reasons, what its node said last of a cell that is not known now (else null), and its flags, worst first.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from agent.diagnosis.redundancy import WITH_PATHS
from agent.view.config_view import ConfigView
from agent.view.matrix.cell_json import Since, known_last
from apply.cells.multipath_map import MapDetail
from store.codes.table import worst_first
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.matrix import Row, ShownCell

_COUNTED = 3
"""A cell's state and counts, which are always told."""
_TOLD = ("alias", "vendor", "product", "size_bytes")
"""What the nodes tell of the resource itself."""


def brief_cell(shown: ShownCell) -> list[Any]:
    """One cell in brief."""
    cell = shown.cell
    usable = expected = None
    last: str | None = None
    flags: list[str] = []
    if cell is not None:
        if cell.kind in WITH_PATHS:
            detail = cell.read(MapDetail)
            usable, expected = detail.paths["usable"], detail.paths["expected"]
            flags = sorted(detail.flags, key=worst_first)
        if (known := known_last(shown)) is not None:
            last = known.state
    brief: list[Any] = [shown.state.value, usable, expected, list(shown.reasons), last, flags]
    while len(brief) > _COUNTED and not brief[-1]:
        brief.pop()
    return brief


def configured(config: ConfigView, kind: str, name: str) -> dict[str, Any]:
    """What the configuration says of a LUN; nothing of other kinds."""
    if kind != MULTIPATH_MAP:
        return {}
    lun, expected = config.model.luns.get(name), config.expected.get(name)
    return {
        "alias": (lun.alias or None) if lun is not None else None,
        "configured": lun is not None and lun.enabled,
        "storages": [c.storage for c in expected.consumers] if expected else [],
        "expected_nodes": sorted(expected.nodes) if expected else [],
    }


def brief_row(row: Row, config: Mapping[str, Any], since: Since) -> dict[str, Any]:
    """One row in brief. `config` is what `configured` gave. With `since_before` the row reads so "since before" its `since`."""
    told = _told(row.nodes[name].cell for name in sorted(row.nodes)) if row.kind in WITH_PATHS else {}
    return {
        "kind": row.kind,
        "id": row.id,
        "state": row.state.value,
        **since.json(),
        **told,
        **{name: value for name, value in config.items() if value is not None},
        "cells": {node: brief_cell(shown) for node, shown in row.nodes.items()},
    }


def _told(cells: Iterable[CellView | None]) -> dict[str, Any]:
    """What nodes told of the resource itself: each thing as the first node told it that did. One node mostly told all of it."""
    found: dict[str, Any] = dict.fromkeys(_TOLD)
    for cell in cells:
        if cell is not None:
            detail = cell.read(MapDetail)
            for name in _TOLD:
                found[name] = found[name] or getattr(detail, name) or None
            if found["vendor"] and found["size_bytes"]:
                break
    return found
