"""The `--state`, `--node` and `--lun` filters, which select LUNs and nodes from the status document."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from agent.cli.terminal.output import CELL_SEVERITY, LUN_SEVERITY
from store.errors import UsageError

if TYPE_CHECKING:
    from agent.cli.screens.documents import DiskRow, ShownLun, ShownStatus
    from agent.responses.cells import NamespaceJson, RowJson
    from agent.responses.problems import ClusterProblemJson
    from agent.responses.status import ClusterStatusJson, LunJson, NodeJson, OutageJson, SubsystemJson
    from store.codes.finding_json import FindingJson

    _Row = TypeVar("_Row", ShownLun, LunJson, SubsystemJson, NamespaceJson, RowJson)
    _Problem = TypeVar("_Problem", ClusterProblemJson, FindingJson)

LUN_STATES = tuple(dict.fromkeys((*LUN_SEVERITY, *CELL_SEVERITY)))
NODE_STATES = (
    *("online", "suspect", "offline", "left", "retired", "maintenance"),
    *("in-sync", "held", "teardown", "not-applicable", "monitor"),
    *CELL_SEVERITY,
)
"""The states of a node, of its apply, and of its maps."""


class StatusFilter(NamedTuple):
    """A filter by state, by node, and by the IDs of one LUN or NVMe subsystem. None matches any value."""

    state: str | None = None
    node: str | None = None
    luns: frozenset[str] | None = None

    @property
    def is_active(self) -> bool:
        """Whether the filter can exclude anything."""
        return self.state is not None or self.node is not None or self.luns is not None

    def includes(self, nodes: Iterable[str] | None, luns: Iterable[str | None]) -> bool:
        """Return whether something with these nodes and LUNs is selected. `nodes` is None if it concerns all nodes."""
        has_node = self.node is None or nodes is None or self.node in nodes
        has_lun = self.luns is None or not self.luns.isdisjoint(luns)
        return has_node and has_lun

    def require_known_node(self, nodes: "Iterable[NodeJson]") -> None:
        """Raise `UsageError` if the selected node is not among `nodes`. An empty result would wrongly suggest that all is well."""
        if self.node is not None and all(node["node"] != self.node for node in nodes):
            raise UsageError(f"no node named {self.node!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")

    def matches_lun(self, lun: "DiskRow") -> bool:
        """Return whether a LUN is in the selected state on the selected node.

        Without a node, the LUN's overall state or its state on any node may match. For `healthy`, only the overall state counts.
        """
        if self.luns is not None and (lun.get("nqn") or lun.get("wwid")) not in self.luns:
            return False
        cells = {name: cell["state"] for name, cell in lun["nodes"].items()}
        if self.node is not None:
            cell_state = cells.get(self.node, "absent")
            if self.state in CELL_SEVERITY:
                return cell_state == self.state
            return cell_state != "absent" and self.state in (None, lun["state"])
        return self.state in (None, lun["state"]) or (self.state != "healthy" and self.state in cells.values())

    def matches_node(self, node: "NodeJson") -> bool:
        """Return whether this is the selected node, and the node, its apply or one of its maps is in the selected state.

        `healthy` matches only if all of them are healthy.
        """
        if self.node not in (None, node["node"]):
            return False
        return self.state is None or (is_node_healthy(node) if self.state == "healthy" else self.state in _states(node))

    def filter_status(self, document: "ShownStatus") -> "ShownStatus":
        """Return the status with only the selected LUNs and nodes, and without other nodes' findings. Cluster-wide fields are kept."""
        self.require_known_node(document["nodes"])
        return {
            **document,
            "luns": [self.filter_cells(lun) for lun in document["luns"] if self.matches_lun(lun)],
            "subsystems": self.filter_subsystems(document),
            "drift": self._filter_drift(document),
            "nodes": [node for node in document["nodes"] if self.matches_node(node)],
            "affects": [item for item in document["affects"] if self.node in (None, item["node"])],
            "causes": self._filter_causes(document),
            "problems": self._on_node(document["problems"]),
            "findings": self._on_node(document["findings"]),
        }

    def _on_node(self, problems: "Iterable[_Problem]") -> "list[_Problem]":
        return [problem for problem in problems if self.node is None or not problem["nodes"] or self.node in problem["nodes"]]

    def _filter_causes(self, document: "ShownStatus") -> "list[OutageJson]":
        return [cause for cause in document["causes"] if self.node in (None, *(item["node"] for item in cause["affects"]))]

    def _filter_drift(self, document: "ShownStatus") -> "list[FindingJson]":
        wwids = {lun["wwid"] for lun in document["luns"] if self.matches_lun(lun)}
        return [item for item in document["drift"] if wwids.intersection(item["ids"]) and self.node in (None, *item["nodes"])]

    def filter_subsystems(self, document: "ClusterStatusJson") -> "list[SubsystemJson]":
        """Return the selected NVMe subsystems of a status, each with its selected namespaces."""
        selected: list[SubsystemJson] = []
        for subsystem in document["subsystems"]:
            namespaces = [self.filter_cells(namespace) for namespace in subsystem["namespaces"] if self.matches_lun(namespace)]
            if namespaces or self.matches_lun(subsystem):
                selected.append({**self.filter_cells(subsystem), "namespaces": namespaces})
        return selected

    def filter_cells(self, row: "_Row") -> "_Row":
        """Return a LUN or a matrix row without the cells of other nodes."""
        return {**row, "nodes": {name: cell for name, cell in row["nodes"].items() if self.node in (None, name)}}


NO_FILTER = StatusFilter()


def is_node_healthy(node: "NodeJson") -> bool:
    """Return whether a node is online, has applied the configuration, and has no unhealthy map."""
    return _states(node) <= {"online", "maintenance", "in-sync", "held", "not-applicable", "monitor", "healthy", "absent", "unexpected"}


def _states(node: "NodeJson") -> set[str]:
    maps = (state for state, count in node["cells"].items() if count)
    return {node["state"], node["apply"]["state"], *maps, *(["maintenance"] if node["maintenance"] else [])}
