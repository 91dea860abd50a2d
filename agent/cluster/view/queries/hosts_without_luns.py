"""The nodes that see no SAN LUN at all, and how far their ports get."""

from msgspec import UNSET

from agent.cluster.diagnosis.no_luns import PortStall, port_gaps
from agent.cluster.view.queries.unmapped_luns import sightings_on
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.boot import BootFacts
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.health.unconfigured_luns import is_local
from store.health.cells import AUDIT_FACTS, NVME_SUBSYSTEM


def reports_san_lun(cells: ReportedCells, node: str) -> bool:
    """Return whether a node reports a LUN or a namespace that is not local. A map counts even if it has lost its paths."""
    internal = {lun.wwid for lun in cells.port_facts(node).local_luns or () if lun.internal}
    for situation, wwids in cells.maps(node).groups.items():
        paths = len(situation.detail.path_list)
        if situation.fields.state != "missing" and any(wwid not in internal and not is_local(wwid, paths) for wwid in wwids):
            return True
    if any(cell.read(SubsystemDetail).namespace_count for cell in cells.cells_of(node, NVME_SUBSYSTEM).values()):
        return True
    return bool(cells.direct_disks(node).disks or sightings_on(cells, node).keys() - internal)


def gaps_without_luns(cells: ReportedCells, node: str, *, has_agent: bool = True) -> list[PortStall]:
    """Return the first gap of each port of a node that sees no SAN LUN. Any other node has none."""
    facts, error = read_facts(cells.cell(node, AUDIT_FACTS, ConnectionFacts.SUBJECT), ConnectionFacts)
    if facts is None or error or facts.reach is UNSET or reports_san_lun(cells, node):
        return []
    boot = read_facts(cells.cell(node, AUDIT_FACTS, BootFacts.SUBJECT), BootFacts).facts or BootFacts()
    return port_gaps(facts, boot.logins, cells.port_facts(node).host_ports, node if has_agent else None)
