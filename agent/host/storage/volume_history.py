"""The past of the physical volumes that are on several LUNs, according to the nodes' reports."""

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.facts import read_facts
from apply.cells.audit.mounts import NeededLunFacts
from apply.volumes.boot.origins import PHYSICAL_VOLUME
from apply.volumes.vg_health import VolumeHistory
from store.health.cells import AUDIT_FACTS


def volume_history(cells: ReportedCells, own_name: str) -> dict[str, VolumeHistory]:
    """Return the history of each such volume, by its UUID without dashes. The last report of an unreachable node counts too."""
    histories: dict[str, VolumeHistory] = {}
    for node in cells.node_names():
        facts = read_facts(cells.cell(node, AUDIT_FACTS, NeededLunFacts.SUBJECT), NeededLunFacts).facts
        for content in facts.returned.copies if facts is not None and facts.returned is not None else ():
            kind, _, uuid = content.content.replace("-", "").partition(" ")
            if kind == PHYSICAL_VOLUME:
                known = histories.get(uuid, VolumeHistory())
                original = content.original if node == own_name else known.original
                histories[uuid] = VolumeHistory(original, known.used.union(content.used, content.strayed))
    return histories
