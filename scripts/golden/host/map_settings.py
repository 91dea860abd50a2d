"""The golden file of the settings that a node reports for the audit."""

from apply.cells.audit.peers import MapSettings, PeerFacts

MAP_SETTINGS = PeerFacts(
    [
        MapSettings("DellEMC", "ME5", {"no_path_retry": "18"}),
        MapSettings("DellEMC", "ME5", {"no_path_retry": "queue"}, True, ["3600c0ff0003a11112222333301000000"]),
    ]
)
