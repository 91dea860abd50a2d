"""The storage reports: each storage's underlying LUNs, its state on each node, and its volumes."""

from collections.abc import Mapping, Sequence

from agent.cluster.diagnosis.cluster import resource_findings
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.scope import scope_to_resources
from agent.cluster.view.cluster_view import ClusterView
from agent.node import Node
from agent.responses.storages import (
    IscsiSessionsJson,
    StorageDetailsJson,
    StorageJson,
    StorageStatusJson,
    VolumeJson,
    VolumesJson,
    VolumeUseJson,
)
from apply.cells.situations import split_cell
from apply.cells.storage import PROXMOX_PREFIX, SessionsDetail, StorageDetail, VolumeGroupDetail, VolumeGroupMeasures
from apply.config.model import Storage
from apply.options.wwid import device_path
from apply.volumes.checks import no_volumes_hint, volumes_of
from store.codes.maps import NOT_REPORTED
from store.document import STORAGE_PREFIX
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, STORAGE, CellView
from store.health.detail import read_detail
from store.health.matrix import SEVERITY, CellState, EffectiveCell, Expectation, Freshness, Row, roll_up
from store.shell import shell_command

_MAP_PRESENT_STATES = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED, CellState.FAILED, CellState.UNKNOWN})


def storages_json(node: Node) -> list[StorageJson]:
    """Return all storages sorted by id: first those that Pathmesh manages, then the Proxmox VE storages on LUNs."""
    view = node.view
    model = view.config.model
    expectations = {name: Expectation(_enabled_nodes(storage, view), wanted=True) for name, storage in model.storages.items()}
    rows, luns = view.matrix.rows(STORAGE), LunRows(view.matrix.rows_by_kind()).by_wwid
    storages = [_storage_json(storage, expectations[name], rows.get(name), luns, view) for name, storage in sorted(model.storages.items())]
    storages += [_proxmox_json(name, kind, rows.get(name), luns, view) for name, kind in sorted(view.proxmox.storages.items())]
    if troubled := [storage for storage in storages if storage["id"] in rows and rows[storage["id"]].findings]:
        evidence = node.problems.of_resources()
        for storage in troubled:
            storage["findings"] = [
                finding.json() for finding in resource_findings(scope_to_resources(evidence, {STORAGE: [storage["id"]]}))
            ]
    return storages


def _proxmox_json(name: str, kind: str, row: Row | None, rows: Mapping[str, Row], view: ClusterView) -> StorageJson:
    """Return a Proxmox VE storage in the same format as a managed one. Every node that should have the storage reports it."""
    nodes = view.proxmox.nodes_of(name)
    luns = sorted({wwid for wwids in nodes.values() for wwid in wwids})
    return {
        "id": name,
        "type": kind,
        "owner": "proxmox",
        "enabled": True,
        "nodes": sorted(view.config.members.intersection(nodes)),
        "base": None,
        "state": row.state.value if row is not None else "unknown",
        "luns": [{"wwid": w, "state": rows[w].state.value if w in rows else "unknown"} for w in luns],
        "status": {node: _combine_cells(node, [cell], cell.cell, view) for node, cell in row.nodes.items()} if row is not None else {},
        "findings": [],
        "problems": [],
    }


def _storage_json(storage: Storage, expectation: Expectation, row: Row | None, rows: Mapping[str, Row], view: ClusterView) -> StorageJson:
    config = view.config
    luns = set(volumes_of(storage, config.model))
    luns |= {wwid for wwid, entry in config.expected.items() if any(storage.id in (c.storage, c.via) for c in entry.consumers)}
    if namespace := config.model.base_namespace(storage):
        luns.add(namespace)
    if (storage.base is None or namespace) and storage.enabled:  # a namespace is never configured
        group = storage.options.get("vgname")
        luns |= {wwid for wwid, groups in view.volume_groups.groups.items() if group in groups and wwid in rows} - config.expected.keys()
    status = {name: _node_status(name, storage, sorted(luns), row, rows, view) for name in sorted(expectation.nodes)}
    counted = {name: CellState(entry["state"]) for name, entry in status.items() if name not in view.maintenance()}
    return {
        "id": storage.id,
        "type": storage.type,
        "owner": "pathmesh",
        "enabled": storage.enabled,
        "nodes": sorted(storage.nodes) if storage.nodes is not None else None,
        "base": ":".join(storage.base) if storage.base else None,
        "state": roll_up(counted, expectation).value,
        "luns": [{"wwid": w, "state": rows[w].state.value if w in rows else "unknown"} for w in sorted(luns)],
        "status": status,
        "findings": [],
        "problems": [p.problem_json() for p in config.problems if p.key == STORAGE_PREFIX + storage.id],
    }


def _enabled_nodes(storage: Storage, view: ClusterView) -> frozenset[str]:
    if not storage.enabled:
        return frozenset()
    members = view.config.members
    return members if storage.nodes is None else storage.nodes & members


def _node_status(
    name: str, storage: Storage, luns: list[str], row: Row | None, rows: Mapping[str, Row], view: ClusterView
) -> StorageStatusJson:
    """Return a storage's status on one node: the worst of the storage's own cell and the cells of its LUNs."""
    cells = [rows[wwid].nodes[name] for wwid in luns if wwid in rows and name in rows[wwid].nodes]
    cell = None
    if row is not None and name in row.nodes:
        cells.append(row.nodes[name])
        cell = row.nodes[name].cell
    if not cells:  # a storage of maps may have none on a node, but any other storage should have been reported
        fresh = view.freshness_by_node()[name] is Freshness.FRESH
        absent = storage.offers_maps and fresh
        cells.append(EffectiveCell(CellState.ABSENT, (), None) if absent else EffectiveCell(CellState.UNKNOWN, (NOT_REPORTED,), None))
    return _combine_cells(name, cells, cell, view)


def _combine_cells(name: str, cells: Sequence[EffectiveCell], cell: CellView | None, view: ClusterView) -> StorageStatusJson:
    """Return the worst state among one node's cells, with the details that the node reported about the storage."""
    state = max((item.state for item in cells), key=lambda item: SEVERITY[item])
    reasons = dict.fromkeys(reason for item in cells if item.state is state for reason in item.reasons)
    return {
        "state": state.value,
        "reasons": list(reasons),
        "age_seconds": view.age_seconds(name),
        **_reported_details(cell),
    }


def _reported_details(cell: CellView | None) -> StorageDetailsJson:
    """Return the volume group or the sessions that the node last reported for the storage, or an empty dict."""
    if cell is None:
        return {}
    match cell.read(StorageDetail).type:
        case "lvm" | "lvmthin":
            group, measures = cell.read(VolumeGroupDetail), read_detail(cell.measures, VolumeGroupMeasures)
            return {
                "vg": {
                    "name": group.vg,
                    "size_bytes": group.size_bytes or None,
                    "free_bytes": group.free_bytes if group.size_bytes else None,
                    "active": group.active,
                    "missing_pvs": group.missing_pvs,
                    "on": group.on,
                    "volumes": measures.volumes,
                    "active_volumes": measures.active_volumes,
                    "active_names": group.names,
                }
            }
        case "iscsi" | "nvmeof" if not cell.id.startswith(PROXMOX_PREFIX):
            sessions = cell.read(SessionsDetail)
            errors = dict.fromkeys([*sessions.errors, *(sessions.notes or ())])
            body: IscsiSessionsJson = {
                "there": sessions.sessions,
                "expected": sessions.expected,
                "missing": sessions.missing,
                "errors": [error.json() for error in errors],
            }
            if isinstance(sessions.wait_seconds, int):
                body["wait_seconds"] = sessions.wait_seconds
            return {"sessions": body}
        case _:
            return {}


def volumes_json(node: Node, storage_id: str, name: str) -> VolumesJson:
    """Return a storage's volumes on one node, which are its allow-listed maps there. Each includes its state on the other nodes.

    Raises `UsageError`: `not-found` for an unknown storage, or `no-volumes` if the storage's volumes are not maps.
    """
    view = node.view
    model = view.config.model
    storage = model.storages.get(storage_id)
    if storage is None:
        raise UsageError(
            f"there is no storage {storage_id[:80]!r}", code="not-found", hint="Run `pathmesh storage ls` to list the storages"
        )
    if not storage.offers_maps:
        hint = (
            f"Run `{shell_command('lvs', storage.options['vgname'])}` to list its logical volumes"
            if "vgname" in storage.options
            else no_volumes_hint(storage)
        )
        raise UsageError(f"the volumes of storage {storage_id} are not multipath maps", code="no-volumes", hint=hint)
    rows, nodes = view.matrix.rows(MULTIPATH_MAP), _enabled_nodes(storage, view)
    volumes: list[VolumeJson] = []
    for wwid in volumes_of(storage, model) if name in nodes else ():
        by_node, sizes = _usage_by_node(rows.get(wwid), nodes)
        local = by_node.get(name)
        if local is not None:
            volumes.append(
                {
                    "volid": f"{storage_id}:{wwid}",
                    "wwid": wwid,
                    "alias": model.luns[wwid].alias,
                    "path": device_path(wwid),
                    "size_bytes": sizes[name],
                    "format": "raw",
                    **local,
                    "nodes": by_node,
                }
            )
    return {"storage": storage_id, "node": name, "volumes": volumes}


def _usage_by_node(row: Row | None, nodes: frozenset[str]) -> tuple[dict[str, VolumeUseJson], dict[str, int | None]]:
    """Return the known state, users and size of a LUN on each of `nodes` that has its map."""
    usage: dict[str, VolumeUseJson] = {}
    sizes: dict[str, int | None] = {}
    for name, effective in sorted(row.nodes.items()) if row is not None else ():
        if name not in nodes or effective.cell is None or effective.cell.state == CellState.MISSING:
            continue
        cell = split_cell(effective.cell)
        if effective.state in _MAP_PRESENT_STATES or (effective.state is CellState.PENDING and cell.situation.detail.path_list):
            usage[name] = {"state": effective.state.value, "used_by": list(cell.inventory.uses())}
            sizes[name] = cell.inventory.size_bytes or None
    return usage, sizes
