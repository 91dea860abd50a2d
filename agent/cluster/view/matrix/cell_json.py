"""The public JSON form of cells (one resource's health on one node) and rows (one resource on all nodes).

A cell's detail comes from another node, which may run another version or be malicious. Values that do not have the expected form
are omitted.
"""

from collections.abc import Callable
from typing import Any

from msgspec import UNSET

from agent.cluster.diagnosis.impact.collect import guests_json
from agent.cluster.view.time_format import format_timestamp
from agent.responses.cells import AcceptanceJson, CellJson
from apply.cells.apply_outcome import INTERNAL_FIELDS
from apply.cells.multipath_map import MapDetail, MapMeasures, ReportedAcceptance, listed_paths
from apply.health.classify import PathClass
from store.codes.table import HANGS_IO
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, CellView, LastKnown, last_known
from store.health.detail import read_detail
from store.health.matrix import CellState, EffectiveCell, Row
from store.replica.audit_user import sanitize_user_name


def last_known_state(effective: EffectiveCell) -> LastKnown | None:
    """Return the last known state of an unknown cell, whether the node or only its multipathd is unreachable."""
    cell = effective.cell
    if cell is None or effective.state is not CellState.UNKNOWN:
        return None
    last = last_known(cell) if cell.state == CellState.UNKNOWN else LastKnown(cell.state, cell.reasons)
    return last if last is not None and last.state else None


def failed_paths(detail: MapDetail) -> list[str]:
    """Return the identities of a map's failed paths."""
    return [path.id for path in detail.path_list if path.cls == PathClass.FAILED and path.id] if detail.paths["failed"] else []


def acceptance_json(acceptance: ReportedAcceptance | None) -> AcceptanceJson | None:
    """Return the acceptance in force on a cell's node: its edit, author, reason and expiry time (None for never)."""
    if acceptance is None or not acceptance.id:
        return None
    expires = format_timestamp(acceptance.expires) if acceptance.expires > 0 else None
    document: AcceptanceJson = {"id": acceptance.id, "by": acceptance.by, "reason": acceptance.reason, "expires": expires}
    return document | {"person": sanitize_user_name(acceptance.person)} if acceptance.person else document


def cell_json(effective: EffectiveCell, seq: int) -> dict[str, Any]:
    """Return the JSON form of a cell. The caller adds `age_seconds`, which belongs to the reporting node."""
    cell = effective.cell
    if cell is None or cell.kind == MULTIPATH_MAP:
        return dict(map_cell_json(effective, seq))
    document = {name: value for name, value in cell.detail.items() if name not in INTERNAL_FIELDS}
    document |= {"state": effective.state.value, "reasons": list(effective.reasons)}
    if cell.kind == NVME_SUBSYSTEM:
        document["acked"] = acceptance_json(cell.read(MapDetail).acked)
    document |= {"observed_at": format_timestamp(cell.observed_at), "seq": seq}
    has_last = cell.state == CellState.UNKNOWN and "last" in document
    if not has_last and (last := last_known_state(effective)) is not None:
        document["last"] = {"state": last.state, "reasons": list(last.reasons)}
    return document


def map_cell_json(effective: EffectiveCell, seq: int) -> CellJson:
    """Return the JSON form of a map's cell, or of a cell that its node has not reported."""
    cell = effective.cell
    detail = cell.read(MapDetail) if cell is not None else MapDetail()
    document: CellJson = {
        "state": effective.state.value,
        "reasons": list(effective.reasons),
        "redundancy": detail.redundancy,
        "paths": detail.paths,
        "missing_paths": detail.missing_paths,
        "failed_paths": failed_paths(detail),
        "queueing": detail.queueing,
        "flags": detail.flags,
        "acked": acceptance_json(detail.acked),
        "observed_at": format_timestamp(cell.observed_at) if cell is not None else None,
        "seq": seq,
    }
    if detail.flapping_paths:
        document["flapping_paths"] = detail.flapping_paths
    if detail.slow_paths:
        document["slow_paths"] = detail.slow_paths
    if detail.erring_paths:
        document["erring_paths"] = detail.erring_paths
    if blocked := detail.blocked_paths:
        document["blocked_paths"] = blocked
    if detail.guests is not UNSET and (guests := guests_json([effective])) is not None:
        document["guests"] = guests
    if (last := last_known_state(effective)) is not None:
        document["last"] = {"state": last.state, "reasons": list(last.reasons)}
    return document


def map_json(cell: Cell | None, *, priorities: bool = False) -> dict[str, Any]:
    """Return a map's device name and its path groups with their paths, as one node reported them.

    With `priorities`, each group also shows whether it is active, and each path has its priority.
    """
    measures = read_detail(cell.measures if cell is not None else {}, MapMeasures)
    groups: dict[int, list[dict[str, Any]]] = {}
    for path, fields in listed_paths(cell.detail) if cell is not None else ():
        priority = {"priority": measures.priorities.get(path.id)} if priorities else {}
        groups.setdefault(path.group, []).append({"dev": measures.devs.get(path.id), **fields, **priority})
    path_groups = [{"group": number, "paths": paths} for number, paths in sorted(groups.items())]
    if priorities and cell is not None:
        active = cell.read(MapDetail).active_group
        path_groups = [group | {"active": group["group"] == active} for group in path_groups]
    return {"device": measures.sysfs or None, "path_groups": path_groups}


def row_json(row: Row, seq: Callable[[str, str, str], int]) -> dict[str, Any]:
    """Return the JSON form of a matrix row."""
    nodes = {node: cell_json(effective, seq(node, row.kind, row.id)) for node, effective in row.nodes.items()}
    return {"kind": row.kind, "id": row.id, "state": row.state.value, "nodes": nodes}


def map_problem_codes(cell: Cell | CellView) -> frozenset[str] | None:
    """Return the reasons and flags of a map, or the last known ones if it is unknown. Return None if it was never known."""
    detail = cell.read(MapDetail)
    if cell.state != CellState.UNKNOWN:
        return frozenset((*cell.reasons, *detail.flags))
    last = detail.last
    return frozenset((*last.reasons, *last.flags)) if last is not UNSET and last.state else None


def blocks_io(codes: frozenset[str]) -> bool:
    """Return whether a map with these codes blocks I/O, because it is queueing without paths or is suspended."""
    return not HANGS_IO.isdisjoint(codes)
