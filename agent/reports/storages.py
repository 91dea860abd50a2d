"""The storage reports: each storage's underlying LUNs, its state on each node, and its volumes."""

from collections.abc import Mapping, Sequence
from typing import Any

from agent.edits.writer import problem_json
from agent.node import Node
from agent.view.cluster_view import Picture
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import PROXMOX_PREFIX, GroupDetail, GroupMeasures, SessionsDetail, StorageDetail
from apply.config.model import Storage
from apply.options.wwid import device_path
from apply.volumes.checks import volumes_of
from store.codes.maps import NOT_REPORTED
from store.document import STORAGE_PREFIX
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, STORAGE, CellView
from store.health.detail import read
from store.health.matrix import SEVERITY, CellState, Expectation, Reporter, Row, ShownCell, roll_up

_MAP_STATES_THAT_ARE_THERE = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED, CellState.FAILED, CellState.UNKNOWN})


def storages_json(node: Node) -> list[dict[str, Any]]:
    """Return all storages sorted by id: first those that Pathmesh manages, then the Proxmox VE storages on LUNs."""
    view = node.picture
    model = view.config.model
    expectations = {name: Expectation(_nodes_of(storage, view), wanted=True) for name, storage in model.storages.items()}
    rows = view.rows(STORAGE)
    managed = [_storage_json(storage, expectations[name], rows.get(name), view) for name, storage in sorted(model.storages.items())]
    return [*managed, *(_proxmox_json(name, kind, rows.get(name), view) for name, kind in sorted(view.proxmox.storages.items()))]


def _proxmox_json(name: str, kind: str, own: Row | None, picture: Picture) -> dict[str, Any]:
    """Return a Proxmox VE storage in the same format as a managed one. Every node that should have the storage reports it."""
    rows, nodes = picture.rows(MULTIPATH_MAP), picture.proxmox.nodes_of(name)
    luns = sorted({wwid for wwids in nodes.values() for wwid in wwids})
    return {
        "id": name,
        "type": kind,
        "owner": "proxmox",
        "enabled": True,
        "nodes": sorted(picture.config.members.intersection(nodes)),
        "base": None,
        "state": own.state.value if own is not None else "unknown",
        "luns": [{"wwid": w, "state": rows[w].state.value if w in rows else "unknown"} for w in luns],
        "status": {node: _one_status(node, [cell], cell.cell, picture) for node, cell in own.nodes.items()} if own is not None else {},
        "findings": [finding.json() for finding in own.findings] if own is not None else [],
        "problems": [],
    }


def _storage_json(storage: Storage, expectation: Expectation, own: Row | None, picture: Picture) -> dict[str, Any]:
    config, rows = picture.config, picture.rows(MULTIPATH_MAP)
    luns = set(volumes_of(storage, config.model))
    luns |= {wwid for wwid, entry in config.expected.items() if any(storage.id in (c.storage, c.via) for c in entry.consumers)}
    status = {name: _status(name, storage, sorted(luns), own, rows, picture) for name in sorted(expectation.nodes)}
    counted = {name: CellState(entry["state"]) for name, entry in status.items() if name not in picture.maintenance()}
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
        "findings": [finding.json() for finding in own.findings] if own is not None else [],
        "problems": [problem_json(p) for p in config.problems if p.key == STORAGE_PREFIX + storage.id],
    }


def _nodes_of(storage: Storage, picture: Picture) -> frozenset[str]:
    if not storage.enabled:
        return frozenset()
    members = picture.config.members
    return members if storage.nodes is None else storage.nodes & members


def _status(name: str, storage: Storage, luns: list[str], own: Row | None, rows: Mapping[str, Row], picture: Picture) -> dict[str, Any]:
    """Return a storage's status on one node: the worst of the storage's own cell and the cells of its LUNs."""
    cells = [rows[wwid].nodes[name] for wwid in luns if wwid in rows and name in rows[wwid].nodes]
    cell = None
    if own is not None and name in own.nodes:
        cells.append(own.nodes[name])
        cell = own.nodes[name].cell
    if not cells:  # a storage of maps may have none on a node, but any other storage should have been reported
        fresh = picture.reporters()[name] is Reporter.FRESH
        absent = storage.offers_maps and fresh
        cells.append(ShownCell(CellState.ABSENT, (), None) if absent else ShownCell(CellState.UNKNOWN, (NOT_REPORTED,), None))
    return _one_status(name, cells, cell, picture)


def _one_status(name: str, shown: Sequence[ShownCell], cell: CellView | None, picture: Picture) -> dict[str, Any]:
    """Return the worst state among one node's cells, with the details that the node reported about the storage."""
    state = max((item.state for item in shown), key=lambda item: SEVERITY[item])
    reasons = dict.fromkeys(reason for item in shown if item.state is state for reason in item.reasons)
    return {
        "state": state.value,
        "reasons": list(reasons),
        "age_seconds": picture.age_seconds(name),
        **_told(cell),
    }


def _told(cell: CellView | None) -> dict[str, Any]:
    """Return the volume group or the iSCSI sessions that the node last reported for the storage, or an empty dict."""
    if cell is None:
        return {}
    match cell.read(StorageDetail).type:
        case "lvm" | "lvmthin":
            group, measures = cell.read(GroupDetail), read(cell.measures, GroupMeasures)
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
        case "iscsi" if not cell.id.startswith(PROXMOX_PREFIX):
            sessions = cell.read(SessionsDetail)
            return {
                "sessions": {
                    "there": sessions.sessions,
                    "expected": sessions.expected,
                    "missing": sessions.missing,
                    "errors": [{"code": error.code, "message": error.message, "hint": error.hint} for error in sessions.errors],
                }
            }
        case _:
            return {}


def volumes_json(node: Node, storage_id: str, name: str) -> dict[str, Any]:
    """Return a storage's volumes on one node, which are its allow-listed maps there. Each includes its state on the other nodes.

    Raises `UsageError`: `not-found` for an unknown storage, or `no-volumes` if the storage's volumes are not maps.
    """
    view = node.picture
    model = view.config.model
    storage = model.storages.get(storage_id)
    if storage is None:
        raise UsageError(f"there is no storage {storage_id[:80]!r}", code="not-found", hint="see `pathmesh storage ls`")
    if not storage.offers_maps:
        hint = f"lvs {storage.options['vgname']}" if "vgname" in storage.options else "set `multipath 1` if they are maps"
        raise UsageError(f"the volumes of the storage {storage_id} are no maps", code="no-volumes", hint=hint)
    rows, nodes = view.rows(MULTIPATH_MAP), _nodes_of(storage, view)
    volumes = []
    for wwid in volumes_of(storage, model) if name in nodes else ():
        by_node = _uses(rows.get(wwid), nodes)
        local = by_node.get(name)
        if local is not None:
            volumes.append(
                {
                    "volid": f"{storage_id}:{wwid}",
                    "wwid": wwid,
                    "alias": model.luns[wwid].alias,
                    "path": device_path(wwid),
                    "size_bytes": local.pop("size_bytes"),
                    "format": "raw",
                    **local,
                    "nodes": {other: {"state": v["state"], "used_by": v["used_by"]} for other, v in by_node.items()},
                }
            )
    return {"storage": storage_id, "node": name, "volumes": volumes}


def _uses(row: Row | None, on: frozenset[str]) -> dict[str, dict[str, Any]]:
    """Return the known state, users and size of a LUN on each of `nodes` that has its map."""
    usage = {}
    for name, effective in sorted(row.nodes.items()) if row is not None else ():
        if name not in on or effective.cell is None or effective.cell.state == CellState.MISSING:
            continue
        detail = effective.cell.read(MapDetail)
        if effective.state in _MAP_STATES_THAT_ARE_THERE or (effective.state is CellState.PENDING and detail.path_list):
            usage[name] = {"state": effective.state.value, "used_by": detail.used_by or [], "size_bytes": detail.size_bytes or None}
    return usage
