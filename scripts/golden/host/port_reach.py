"""The cell of connections of a node that sees no SAN LUN."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.facts import facts_cell
from apply.cells.connections import ConnectionFacts, Reach

REACH_FACTS = ConnectionFacts(
    reach=(Reach("fc", "2100000e1e000101", "lun", ("217000c0ff3a0000",)), Reach("fc", "2100000e1e000102", "link"))
)


def port_reach_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "connections.cell", msgspec.msgpack.encode(facts_cell(REACH_FACTS.SUBJECT, REACH_FACTS))
