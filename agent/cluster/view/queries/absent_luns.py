"""The LUNs with which a node has not come back, although another node uses them."""

from collections.abc import Iterator

from agent.cluster.view.cluster_view import ClusterView
from apply.cells.audit.boot import BootFacts, BootLunFacts
from apply.cells.audit.facts import read_facts
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.situations import split_cell
from apply.health.maps.inputs import may_carry
from apply.host.identity.path_identity import parse_path_identity
from apply.host.identity.transports import is_in_session, is_nvme
from store.health.cells import AUDIT_FACTS, MULTIPATH_MAP, CellView
from store.health.matrix import CellState, Freshness

_WITHOUT_DEVICE = (CellState.MISSING, CellState.ABSENT)


def present_luns(view: ClusterView, node: str) -> set[str]:
    """Return the LUNs for which the node's last report has a map or a namespace, or may have a map."""
    present: set[str] = set()
    for situation, wwids in view.maps(node).groups.items():
        is_expected_only = situation.fields.state == CellState.PENDING and not situation.detail.path_list
        if situation.fields.state not in _WITHOUT_DEVICE and not is_expected_only:
            present.update(wwids)
    for subsystem in view.subsystems(node).values():
        present.update(namespace.wwid for namespace in subsystem.read(SubsystemDetail).namespaces or () if namespace.wwid)
    return present


def awaited_luns(view: ClusterView, node: str) -> list[str]:
    """Return the LUNs that a node had, and that should return before it takes over the users of another node."""
    awaited = []
    for lun in view.remembered(node).absent_luns:
        configured = view.config.model.luns.get(lun)
        is_ruled_out = configured is not None and not may_carry(configured, node)
        cells = list(_used_cells(view, node, lun))
        if cells and not is_ruled_out and not _is_attached_on_demand(view, node, cells):
            awaited.append(lun)
    return awaited


def is_used_elsewhere(view: ClusterView, node: str, lun: str) -> bool:
    """Return whether another node uses the LUN, or may use it."""
    return any(_used_cells(view, node, lun))


def _used_cells(view: ClusterView, node: str, lun: str) -> Iterator[CellView]:
    """Yield the LUN's cells on the other members that are not known to leave it unused. The last report of a silent one counts."""
    for other, freshness in view.freshness_by_node().items():
        if other == node or freshness is Freshness.LEFT:
            continue
        cell = view.cell(other, MULTIPATH_MAP, lun) or view.namespaces(other).get(lun)
        if cell is not None and cell.state not in _WITHOUT_DEVICE and split_cell(cell).situation.fields.in_use is not False:
            yield cell


def _is_attached_on_demand(view: ClusterView, node: str, cells: list[CellView]) -> bool:
    """Return whether only a platform connects the node to the LUN. The `cells` of other nodes show the LUN's targets."""
    luns = read_facts(view.cell(node, AUDIT_FACTS, BootLunFacts.SUBJECT), BootLunFacts).facts
    if luns is None or not luns.platform:
        return False
    boot = read_facts(view.cell(node, AUDIT_FACTS, BootFacts.SUBJECT), BootFacts).facts or BootFacts()
    own_targets = {target.lower() for logins in boot.logins for target in logins.targets}
    paths = [path.id for cell in cells for path in cell.read(MapDetail).path_list]
    needs_connection = bool(paths) and all(is_in_session(path) or is_nvme(path) for path in paths)
    return needs_connection and own_targets.isdisjoint(parse_path_identity(path).target.lower() for path in paths)
