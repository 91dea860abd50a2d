"""The cell of connections of a node that sees no SAN LUN."""

from apply.cells.connections import ConnectionFacts, Reach

REACH_FACTS = ConnectionFacts(
    reach=(Reach("fc", "2100000e1e000101", "lun", ("217000c0ff3a0000",)), Reach("fc", "2100000e1e000102", "link"))
)
