"""The layers of the mounts, guests and storages, as the terminal and the HTML page list them."""

from collections.abc import Iterator
from typing import NamedTuple

from agent.features.audit.layers.nouns import layer_noun
from agent.responses.audit import AuditLayerJson, AuditReportJson
from store.errors import list_nodes

TITLE = "What a reboot must restore"
_MAX_LISTED_NODES = 6
_LABELS = {"returns": "returns", "does-not-return": "fails", "not-checked": "not-checked"}
_WORST_FIRST = ("fails", "not-checked", "accepted", "returns")


class Row(NamedTuple):
    """One or more equal layers. `label` is `fails`, `not-checked`, `accepted` or `returns`."""

    label: str
    name: str
    evidence: str
    cure: str


class Stack(NamedTuple):
    """Equal users of LUNs with their layers. `repeated` names the layers that return and that an earlier stack lists."""

    label: str
    title: str
    rows: list[Row]
    repeated: str


def stacks(report: AuditReportJson, max_names: int) -> Iterator[Stack]:
    """Yield the stacks, the worst first."""
    listed: set[tuple[str, ...]] = set()
    for stack in report["layers"]:
        rows, repeated = list[Row](), list[str]()
        for layer in stack["layers"]:
            keys = {(*stack["nodes"], layer["kind"], layer["evidence"], name) for name in layer["names"]}
            name = _name(layer, max_names, len(stack["nodes"]))
            row = Row(_label(layer), name, layer["evidence"], "" if layer["accepted"] else layer["cure"])
            if rows and row.label == "returns" and keys <= listed:
                repeated.append(layer_noun(layer["kind"]))
            else:
                rows.append(row)
            listed |= keys
        title = f"{rows[0].name} on {list_nodes(stack['nodes'], len(report['nodes']), _MAX_LISTED_NODES)}"
        yield Stack(min((row.label for row in rows), key=_WORST_FIRST.index), title, rows, ", ".join(dict.fromkeys(repeated)))


def _label(layer: AuditLayerJson) -> str:
    return "accepted" if layer["accepted"] else _LABELS.get(layer["result"], "not-checked")


def _name(layer: AuditLayerJson, max_names: int, node_count: int) -> str:
    noun, names = layer_noun(layer["kind"]), layer["names"]
    listed = ", ".join(name.removeprefix(f"{noun} ") for name in sorted(names[:max_names]))
    # `count` includes a layer once for each node, so it does not give the number of further names.
    is_complete = len(names) <= max_names and layer["count"] <= len(names) * node_count
    return f"{noun} {listed}" if is_complete else f"{noun} {listed} and more"
