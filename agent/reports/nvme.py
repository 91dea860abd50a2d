"""Native NVMe subsystems and their namespaces in the status document."""

from collections.abc import Collection, Mapping

from agent.cluster.diagnosis.impact.collect import guests_json
from agent.cluster.diagnosis.rows.nvme import lacking_namespaces
from agent.cluster.diagnosis.rows.outside_problems import best_state_with
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.cell_json import cell_json, map_cell_json
from agent.responses.cells import NamespaceCellJson, NamespaceJson
from agent.responses.status import SubsystemCellJson, SubsystemJson
from apply.cells.nvme_subsystem import ListedNamespace, SubsystemDetail
from apply.host.kernel.nvme_records import controller_works
from store.health.matrix import CellState, EffectiveCell, Expectation, Row, roll_up, worst


def subsystem_json(view: ClusterView, row: Row, namespaces: Mapping[str, Row]) -> SubsystemJson:
    """Return one subsystem, given its `namespace_rows`: its identity, and the states of it and of its namespaces on each node."""
    details = {name: effective.cell.read(SubsystemDetail) for name, effective in row.nodes.items() if effective.cell is not None}
    return {
        "nqn": row.id,
        "product": next((detail.product for detail in details.values() if detail.product), None),
        "serial": next((detail.serial for detail in details.values() if detail.serial), None),
        "state": row.state.value,
        **view.matrix.state_since(row.kind, row.id).json(),
        "namespaces": _namespaces(row, namespaces, details, view.maintenance()),
        "nodes": {name: _node_json(view, row, name, effective) for name, effective in row.nodes.items()},
    }


def _node_json(view: ClusterView, row: Row, name: str, effective: EffectiveCell) -> SubsystemCellJson:
    """Return a node's cell with the same members as the cell of a LUN, whatever else that node has sent."""
    cell = cell_json(effective, view.seq(name, row.kind, row.id))
    subsystem = effective.cell.read(SubsystemDetail) if effective.cell is not None else SubsystemDetail()
    age = view.host_age_seconds(name)
    paths = map_cell_json(effective, cell["seq"])
    document: SubsystemCellJson = {
        "state": paths["state"],
        "reasons": paths["reasons"],
        "acked": paths["acked"],
        "observed_at": paths["observed_at"],
        "seq": paths["seq"],
        "redundancy": paths["redundancy"],
        "paths": paths["paths"],
        "missing_paths": paths["missing_paths"],
        "failed_paths": paths["failed_paths"],
        "queueing": paths["queueing"],
        "flags": paths["flags"],
        "controllers": [{"id": path.id, "state": path.state} for path in subsystem.path_list],
        "namespace_count": subsystem.namespace_count or 0,
        "lost_namespace_count": subsystem.lost_namespace_count or 0,
        "age_seconds": None if age is None else round(age, 1),
    }
    if isinstance(cell.get("last"), Mapping):
        document["last"] = cell["last"]
    return document


def _namespaces(
    row: Row, rows: Mapping[str, Row], details: Mapping[str, SubsystemDetail], excluded: Collection[str]
) -> list[NamespaceJson]:
    namespaces: dict[str, NamespaceJson] = {}
    lacking = lacking_namespaces(row.nodes, details)

    def add(node: str, namespace: ListedNamespace) -> None:
        if namespace.wwid not in rows or node not in rows[namespace.wwid].nodes:
            return
        entry = namespaces.setdefault(
            namespace.wwid, {"nsid": namespace.nsid, "wwid": namespace.wwid, "size_bytes": None, "nodes": {}, "state": "unknown"}
        )
        entry["size_bytes"] = entry["size_bytes"] or namespace.size_bytes
        # The ANA state of a controller that is not live is outdated, so the controller's own state is shown instead.
        down = {path.id: path.state for path in details[node].path_list if not controller_works(path.state)}
        paths = {controller: down.get(controller, state) for controller, state in namespace.paths.items()}
        effective = rows[namespace.wwid].nodes[node]
        cell: NamespaceCellJson = {"state": effective.state.value, "paths": paths | dict.fromkeys(namespace.missing_paths or (), "missing")}
        if (guests := guests_json([effective])) is not None:
            cell["guests"] = guests
        entry["nodes"][node] = cell

    for node, detail in sorted(details.items()):
        for namespace in detail.namespaces or ():
            add(node, namespace)
        for lost in detail.lost_namespaces or ():
            add(node, ListedNamespace(lost.nsid, lost.wwid))
    for entry in namespaces.values():
        for node in sorted(rows[entry["wwid"]].nodes.keys() - entry["nodes"].keys()):  # it may have lost the namespace without listing it
            add(node, ListedNamespace(entry["nsid"], entry["wwid"]))
        states = {node: CellState(cell["state"]) for node, cell in entry["nodes"].items() if node not in excluded}
        of_paths = roll_up(states, Expectation(frozenset(states), wanted=True))
        own_row = rows[entry["wwid"]]
        entry["state"] = worst([of_paths, best_state_with(own_row.findings, own_row)]).value
        if nodes := sorted(node for node, wwids in lacking.items() if entry["wwid"] in wwids):
            entry["not_visible_on"] = nodes
    return sorted(namespaces.values(), key=lambda entry: (entry["nsid"], entry["wwid"]))
