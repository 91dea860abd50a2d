"""`--state` and `--node`: which LUNs and nodes of the status are meant."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from agent.cli.output import CELL_SEVERITY, LUN_SEVERITY
from store.errors import UsageError

LUN_STATES = tuple(dict.fromkeys((*LUN_SEVERITY, *CELL_SEVERITY)))
NODE_STATES = (
    *("online", "suspect", "offline", "left", "retired", "maintenance"),
    *("in-sync", "teardown", "not-applicable"),
    *CELL_SEVERITY,
)
"""Those of a node, of its apply, and of its maps."""


class Selection(NamedTuple):
    """A state and a node; None means any."""

    state: str | None = None
    node: str | None = None

    @property
    def narrows(self) -> bool:
        """Whether anything may be left out."""
        return self.state is not None or self.node is not None

    def check(self, nodes: Iterable[Mapping[str, Any]]) -> None:
        """Raise UsageError if the node is none of these: an empty list would read as if all were well."""
        if self.node is not None and all(node["node"] != self.node for node in nodes):
            raise UsageError(f"no node named {self.node!r}", code="not-found", hint="see `pathmesh node ls`")

    def has_lun(self, lun: Mapping[str, Any]) -> bool:
        """Whether a LUN is in the state: on the node, else as a whole or on any node. One healthy map does not make it healthy."""
        cells = {name: cell.get("state") for name, cell in (lun.get("nodes") or {}).items()}
        if self.node is not None:
            there = cells.get(self.node, "absent")
            if self.state in CELL_SEVERITY:
                return bool(there == self.state)
            return there != "absent" and self.state in (None, lun.get("state"))
        return self.state in (None, lun.get("state")) or (self.state != "healthy" and self.state in cells.values())

    def has_node(self, node: Mapping[str, Any]) -> bool:
        """Whether it is the node, and it, its apply or one of its maps is in the state; it is healthy if all of them are well."""
        if self.node not in (None, node["node"]):
            return False
        return self.state is None or (is_well(node) if self.state == "healthy" else self.state in _states(node))

    def of_status(self, document: Mapping[str, Any]) -> dict[str, Any]:
        """The status with these LUNs and nodes, without the findings of other nodes. What it says of the whole cluster stays."""
        self.check(document["nodes"])
        findings = document.get("findings") or []
        return {
            **document,
            "luns": [self.on_node(lun) for lun in document["luns"] if self.has_lun(lun)],
            **({"subsystems": self.of_subsystems(document)} if "subsystems" in document else {}),
            "nodes": [node for node in document["nodes"] if self.has_node(node)],
            "findings": [found for found in findings if self.node is None or not found.get("nodes") or self.node in found["nodes"]],
        }

    def of_subsystems(self, document: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Return the selected NVMe subsystems of a status, each with its selected namespaces."""
        selected = []
        for subsystem in document.get("subsystems") or ():
            namespaces = [self.on_node(each) for each in subsystem["namespaces"] if self.has_lun(each)]
            if namespaces or self.has_lun(subsystem):
                selected.append({**self.on_node(subsystem), "namespaces": namespaces})
        return selected

    def on_node(self, row: Mapping[str, Any]) -> dict[str, Any]:
        """A LUN, or a row of the matrix, without the cells of other nodes."""
        return {**row, "nodes": {name: cell for name, cell in (row.get("nodes") or {}).items() if self.node in (None, name)}}


EVERYTHING = Selection()


def is_well(node: Mapping[str, Any]) -> bool:
    """Whether a node is online, has applied the configuration, and has no map in trouble."""
    return _states(node) <= {"online", "maintenance", "in-sync", "not-applicable", "healthy", "absent", "unexpected"}


def _states(node: Mapping[str, Any]) -> set[str | None]:
    maps = (state for state, count in (node.get("cells") or {}).items() if count)
    return {node.get("state"), (node.get("apply") or {}).get("state"), *maps, *(["maintenance"] if node.get("maintenance") else [])}
