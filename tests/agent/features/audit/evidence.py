"""Evidence for the tests of the audit's checks."""

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.facts import Facts, facts_cell


def evidence_of(config=None, **nodes):
    """Return the evidence of nodes that each report a list of facts and cells."""
    cells = {name: [facts_cell(item.SUBJECT, item) if isinstance(item, Facts) else item for item in items] for name, items in nodes.items()}
    return AuditEvidence(GivenCells(cells), sorted(nodes), config=config)
