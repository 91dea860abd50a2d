"""The cell with a node's facts. A report without a series would make the node too old."""

from store.health.cells import NODE_FACTS, Cell
from store.series import SERIES


def node_facts_cell(**facts):
    return Cell(NODE_FACTS, "node", "healthy", (), {"series": SERIES, **facts})
