"""The owners of each node's files, for `agent.cluster.diagnosis.file_owners`."""

from collections.abc import Iterable, Mapping

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.facts import read_facts
from apply.cells.audit.files import FileFacts
from store.health.cells import AUDIT_FACTS


def reported_owners(cells: ReportedCells, nodes: Iterable[str]) -> dict[str, Mapping[str, str]]:
    """Return the owners by node and path. Nodes that know none are omitted."""
    owners = {}
    for node in nodes:
        facts = read_facts(cells.cell(node, AUDIT_FACTS, FileFacts.SUBJECT), FileFacts).facts
        if facts is not None and facts.owners:
            owners[node] = facts.owners
    return owners
