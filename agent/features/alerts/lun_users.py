"""The users of a LUN whose I/O a problem interrupts."""

from agent.cluster.diagnosis.impact.collect import cell_guests_json, guests_json, has_guests
from agent.cluster.diagnosis.impact.interrupted_io import combined_guests
from agent.cluster.view.reported_cells import ReportedCells
from agent.features.alerts.interruptions import INTERRUPTS_IO
from agent.responses.cells import GuestsJson
from apply.cells.situations import split_cell
from apply.health.nvme.luns import disk_cells
from store.codes.finding import Finding
from store.codes.maps import DIRECT_PATH_DOWN
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, CellView
from store.health.matrix import CellState


def interrupted_users(cells: ReportedCells, item: Finding) -> GuestsJson | None:
    """Return the guests of a finding about one node, or None if it interrupts no I/O. A LUN whose use is unknown counts as used."""
    if item.code not in INTERRUPTS_IO:
        return None
    node = "".join(item.nodes)
    if item.code == DIRECT_PATH_DOWN:
        disks = [disk for disk in cells.direct_disks(node).disks if (disk.wwid or disk.dev) in item.ids]
        return combined_guests([guests_json((), disks)])
    used = [cell for name in item.ids for cell in _disks(cells, node, name, item.code) if _may_be_used(cell)]
    return combined_guests(map(cell_guests_json, used)) if used else None


def _disks(cells: ReportedCells, node: str, name: str, code: str) -> list[CellView]:
    """Return the cell of a LUN, or those of a subsystem's namespaces that have the code. A storage has none."""
    if (subsystem := cells.cell(node, NVME_SUBSYSTEM, name)) is not None:
        return [cell for cell in disk_cells(subsystem).values() if code in (*cell.reasons, *cell.detail["flags"])]
    cell = cells.cell(node, MULTIPATH_MAP, name) or cells.namespaces(node).get(name)
    return [cell] if cell is not None else []


def _may_be_used(cell: CellView) -> bool:
    in_use = split_cell(cell).situation.fields.in_use
    if in_use is None:
        return cell.state != CellState.MISSING or has_guests(cell_guests_json(cell))
    return in_use
