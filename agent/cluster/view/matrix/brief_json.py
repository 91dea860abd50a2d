"""The compact JSON form of the health matrix, for tables of all LUNs on all nodes.

A cell (one LUN's health on one node) takes about 20 bytes instead of 400.

A cell is a list of: state, usable paths, expected paths, reasons, last known state, and flags (most severe first). Unknown path
counts are null. The last known state is null unless the cell is currently unknown. Trailing empty items after the path counts are
omitted.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.matrix.cell_json import last_known_state
from apply.cells.situations import split_cell
from store.codes.table import worst_first
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.matrix import EffectiveCell, Row

_REQUIRED_ITEMS = 3
"""The number of leading items that are never omitted: the state and the two path counts."""
_RESOURCE_FIELDS = ("alias", "vendor", "product", "size_bytes")
"""The attributes of the resource itself that are taken from the nodes' reports."""


def brief_cell(effective: EffectiveCell) -> list[Any]:
    """Return the compact form of a cell."""
    cell = effective.cell
    usable = expected = None
    last: str | None = None
    flags: list[str] = []
    if cell is not None:
        if cell.kind in KINDS_WITH_PATHS:
            detail = split_cell(cell).situation.detail
            usable, expected = detail.paths["usable"], detail.paths["expected"]
            flags = sorted(detail.flags, key=worst_first)
        if (last_known := last_known_state(effective)) is not None:
            last = last_known.state
    brief: list[Any] = [effective.state.value, usable, expected, list(effective.reasons), last, flags]
    while len(brief) > _REQUIRED_ITEMS and not brief[-1]:
        brief.pop()
    return brief


def configured_fields(config: ConfigView, kind: str, name: str) -> dict[str, Any]:
    """Return the configured attributes of a LUN, or an empty dict for other kinds of row."""
    if kind != MULTIPATH_MAP:
        return {}
    lun, expected = config.monitored.luns.get(name), config.expected.get(name)
    return {
        "configured": lun is not None and lun.enabled and lun.configured,
        "storages": [c.storage for c in expected.consumers] if expected else [],
        "expected_nodes": sorted(expected.nodes) if expected else [],
    }


def brief_row(row: Row, config: Mapping[str, Any], since: Mapping[str, Any], alias: str | None = None) -> dict[str, Any]:
    """Return the compact form of a row. `config` is the result of `configured_fields`, and `alias` is the name of a LUN.

    `since` is the result of `StateSince.json`. Its `since_before` means that the state began at some unknown earlier time.
    """
    reported = _reported_fields(row.nodes[name].cell for name in sorted(row.nodes)) if row.kind in KINDS_WITH_PATHS else {}
    if row.kind == MULTIPATH_MAP:
        reported["alias"] = alias
    return {
        "kind": row.kind,
        "id": row.id,
        "state": row.state.value,
        **since,
        **reported,
        **{name: value for name, value in config.items() if value is not None},
        "cells": {node: brief_cell(effective) for node, effective in row.nodes.items()},
    }


def _reported_fields(cells: Iterable[CellView | None]) -> dict[str, Any]:
    """Return the resource's attributes, each from the first node that reports it. Usually one node reports all of them."""
    fields: dict[str, Any] = dict.fromkeys(_RESOURCE_FIELDS)
    for cell in cells:
        if cell is not None:
            inventory = split_cell(cell).inventory
            for name in _RESOURCE_FIELDS:
                fields[name] = fields[name] or getattr(inventory, name) or None
            if fields["vendor"] and fields["size_bytes"]:
                break
    return fields
