"""The link between the missing controllers of an `nvmeof` storage and the down paths of its subsystem. This module does no I/O."""

from agent.cluster.diagnosis.outages import Rows
from agent.cluster.san.ports import normalize_port, path_ends
from agent.cluster.san.storage_ports import missing_ports
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import SessionsDetail
from apply.health.classify import USABLE
from store.health.cells import NVME_SUBSYSTEM, STORAGE, CellView


def repeated_subsystem(rows: Rows, storage: str, node: str) -> str:
    """Return the NQN of the storage's subsystem if that has a down path to each missing portal, or else an empty string.

    A portal that the node has never reached is no path of the subsystem, so only the storage can report it.
    """
    storage_cell = _cell(rows, STORAGE, storage, node)
    sessions = storage_cell.read(SessionsDetail) if storage_cell is not None else SessionsDetail()
    nqn = sessions.nqn or ""
    subsystem_cell = _cell(rows, NVME_SUBSYSTEM, nqn, node)
    if subsystem_cell is None:
        return ""
    detail = subsystem_cell.read(MapDetail)
    failed = [path.id for path in detail.path_list if path.cls not in USABLE]
    down_ports = {path_ends(path)[1] for path in (*failed, *detail.missing_paths)}
    return nqn if down_ports.issuperset(map(normalize_port, missing_ports(sessions))) else ""


def _cell(rows: Rows, kind: str, name: str, node: str) -> CellView | None:
    row = rows.get(kind, {}).get(name)
    return row.nodes[node].cell if row is not None and node in row.nodes else None
