"""The golden file of the settings that a node reports for the audit."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.facts import facts_cell
from apply.cells.audit.peers import MapSettings, PeerFacts

MAP_SETTINGS = PeerFacts(
    [
        MapSettings("DellEMC", "ME5", {"no_path_retry": "18"}),
        MapSettings("DellEMC", "ME5", {"no_path_retry": "queue"}, True, ["3600c0ff0003a11112222333301000000"]),
    ]
)


def map_settings_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "facts.cell", msgspec.msgpack.encode(facts_cell(PeerFacts.SUBJECT, MAP_SETTINGS))
